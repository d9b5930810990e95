//! Clients that watch. A stream has several watches with random ranges, start revisions and options. When it
//! ends, the watches continue at another member.

pub mod stream;

use std::collections::{BTreeMap, VecDeque};
use std::time::Duration;

use etched::runtime::{Runtime, timeout};
use etched_proto::etcdserverpb as pb;
use sim_world::rng::RandomStream;
use sim_world::{NodeId, SimRuntime};

use crate::run_context::RunContext;
use stream::{WatchStream, connect};

/// Flow-control window of a client that stalls. The member soon has to queue events.
const SMALL_WINDOW_BYTES: u32 = 2 * 1024;
pub const WINDOW_BYTES: u32 = 1024 * 1024;
/// Lifetime of a stream that only its member or the end of the run closes.
const ENDLESS: Duration = Duration::from_secs(3600);
/// The lowest watch id that a client chooses itself.
const FIRST_CHOSEN_ID: i64 = 1;

/// Ranges that overlap and contain each other.
const RANGES: [(&str, &str); 8] =
    [("a", "c"), ("\0", "\0"), ("a", ""), ("", "\0"), ("b", "z"), ("a/", "a0"), ("a", "b"), ("b", "\0")];

/// One watch over all streams and members.
struct Watch {
    create: pb::WatchCreateRequest,
    /// The first revision that was not received yet; 0 if nothing was received so far.
    next: i64,
}

impl Watch {
    fn draw(random: &mut RandomStream, number: usize, is_passive: bool) -> Self {
        let (key, range_end) = *random.pick(&RANGES).unwrap_or(&RANGES[0]);
        let filters = match random.below(8) {
            0 => vec![0],
            1 => vec![1],
            _ => Vec::new(),
        };
        let create = pb::WatchCreateRequest {
            key: key.as_bytes().to_vec().into(),
            range_end: range_end.as_bytes().to_vec().into(),
            prev_kv: random.coin(),
            filters,
            fragment: random.coin(),
            progress_notify: random.coin() && !is_passive,
            watch_id: if random.below(4) == 0 { FIRST_CHOSEN_ID + number as i64 } else { 0 },
            start_revision: 0,
        };
        Watch { create, next: 0 }
    }

    /// The request that starts or continues the watch.
    fn create_request(&self, run: &RunContext, random: &mut RandomStream) -> pb::WatchCreateRequest {
        let (revision, compact_revision) = {
            let checks = run.checks();
            (checks.revision(), checks.history().model().compact_revision())
        };
        let start_revision = match random.below(6) {
            _ if self.next > 0 => self.next,
            0 => 1 + random.below(20) as i64,
            1 => revision + 1 + random.below(40) as i64,
            2 => revision + 1 + random.below(400) as i64,
            3 => compact_revision.max(1),
            _ => 0,
        };
        pb::WatchCreateRequest { start_revision, ..self.create.clone() }
    }

    /// Becomes another watch under the id that was just cancelled. It must get nothing that was queued for the old one.
    fn replace(
        &mut self,
        watch_id: i64,
        number: usize,
        run: &RunContext,
        random: &mut RandomStream,
    ) -> pb::WatchCreateRequest {
        *self = Watch::draw(random, number, false);
        pb::WatchCreateRequest { watch_id, ..self.create_request(run, random) }
    }

    /// Updates the next revision after a response.
    fn advance(&mut self, response: &pb::WatchResponse) {
        let header = response.header.as_ref().map_or(0, |header| header.revision);
        let last = response.events.last().and_then(|event| event.kv.as_ref()).map(|kv| kv.mod_revision);
        self.next = match last {
            // Further fragments have more events of this revision.
            Some(last) if response.fragment => last,
            Some(last) => last + 1,
            None if response.canceled => response.compact_revision,
            None if response.created => self.next,
            None => self.next.max(header + 1),
        };
    }
}

/// Longest wait for the beginning of a stream.
const OPEN_TIMEOUT: Duration = Duration::from_secs(4);

/// Behaviour of a client on one stream.
struct Habits {
    /// Wants no progress of any kind. Nothing but events wakes its stream, so a lost wake-up shows.
    is_passive: bool,
    requests_progress: bool,
    stalls: bool,
    cancels: bool,
    /// Requests a watch with an invalid range.
    errs: bool,
    /// Requests progress and cancels a watch in one frame while events arrive.
    hasty: bool,
    requires_leader: bool,
    /// Closes its side of the stream after the creation of the watches.
    half_closes: bool,
}

/// A client that watches until nothing is written any more and all events had time to arrive.
pub async fn run(context: RunContext, node: NodeId, number: u64, hasty: bool, may_require_leader: bool) {
    let mut random = RandomStream::new(context.world.seed(), "watcher", node.0, 0, 0);
    let is_passive = !hasty && random.below(3) == 0;
    let mut watches: Vec<Watch> = (0..1 + random.below(4) as usize)
        .map(|number| Watch::draw(&mut random, number, is_passive))
        .collect();
    let (mut streams, mut member) = (0, number as usize);
    while !context.is_finished() {
        SimRuntime::sleep(Duration::from_millis(1 + random.below(50))).await;
        let habits = Habits {
            is_passive,
            requests_progress: random.below(3) == 0,
            stalls: random.below(3) == 0,
            cancels: random.below(5) == 0,
            errs: random.below(4) == 0,
            hasty,
            requires_leader: may_require_leader && random.coin(),
            half_closes: RandomStream::new(context.world.seed(), "half close", node.0, 0, streams).below(8)
                == 0,
        };
        let lifetime = draw_lifetime(&context, &mut random);
        let has_small_window = lifetime != ENDLESS && (habits.stalls || habits.hasty);
        let window_bytes = if has_small_window { SMALL_WINDOW_BYTES } else { WINDOW_BYTES };
        let address = context.members[member % context.members.len()];
        member += 1;
        let Some(channel) = connect(&context, node, address, window_bytes).await else { continue };
        streams += 1;
        let stream_number = number << 32 | streams;
        if !has_small_window {
            context.checks().on_watch_open(context.world.now_ns(), stream_number, address.0);
        }
        let follow = async {
            let creates = create_requests(&context, &watches, &habits, &mut random);
            let opened = WatchStream::open(
                &context,
                node,
                address,
                channel,
                stream_number,
                creates,
                habits.requires_leader,
            );
            // The member may have lost its power: then no response ever comes.
            if let Some(Ok(stream)) = timeout::<SimRuntime, _>(OPEN_TIMEOUT, opened).await {
                follow(&context, stream, &mut watches, &habits, &mut random).await;
            }
        };
        timeout::<SimRuntime, _>(lifetime, follow).await;
        context.checks().on_watch_stream_end(stream_number);
        for (number, watch) in watches.iter_mut().enumerate() {
            if random.below(4) == 0 && !context.is_over() {
                *watch = Watch::draw(&mut random, number, is_passive);
            }
        }
    }
}

/// Time after which the client closes a stream. Some streams live through all faults, and the last ones stay open
/// until every event has arrived.
fn draw_lifetime(run: &RunContext, random: &mut RandomStream) -> Duration {
    let lifetime = Duration::from_millis(500 + random.below(8000));
    let is_last = run.world.now_ns() + lifetime.as_nanos() as u64 >= run.until_ns;
    if random.below(6) == 0 || is_last { ENDLESS } else { lifetime }
}

/// The first requests of a stream: one for each watch, then perhaps invalid ones.
fn create_requests(
    run: &RunContext,
    watches: &[Watch],
    habits: &Habits,
    random: &mut RandomStream,
) -> Vec<pb::WatchCreateRequest> {
    let mut creates: Vec<pb::WatchCreateRequest> =
        watches.iter().map(|watch| watch.create_request(run, random)).collect();
    if habits.errs {
        let (key, range_end) = (b"b".as_slice().into(), b"a".as_slice().into());
        creates.push(pb::WatchCreateRequest { key, range_end, ..Default::default() });
        // A compaction may have freed the id, and a later cancel would then be ambiguous.
        creates.extend(creates.iter().find(|create| create.watch_id != 0 && !habits.cancels).cloned());
    }
    creates
}

/// Reads a stream until it ends.
async fn follow(
    run: &RunContext,
    mut stream: WatchStream<'_>,
    watches: &mut [Watch],
    habits: &Habits,
    random: &mut RandomStream,
) {
    // Watches by index whose creation has no response yet, in order. The invalid ones come last.
    let mut uncreated: VecDeque<usize> = (0..watches.len()).collect();
    // Indexes of created watches by watch id.
    let mut ids: BTreeMap<i64, usize> = BTreeMap::new();
    while !run.is_finished() {
        let Ok(response) = stream.next().await else { return };
        let Some(response) = response else {
            if !habits.is_passive && (habits.requests_progress || run.is_over()) {
                stream.request_progress();
            }
            let id = pick_id(&ids, random).filter(|_| !run.is_over());
            if let Some(id) = id.filter(|_| habits.cancels && random.below(4) == 0)
                && stream.cancel(id)
            {
                ids.remove(&id);
            }
            continue;
        };
        if response.created
            && let Some(watch) = uncreated.pop_front()
            && !response.canceled
        {
            ids.insert(response.watch_id, watch);
        }
        if habits.half_closes && uncreated.is_empty() {
            stream.half_close();
        }
        let is_for_all = response.watch_id == -1 && !response.created;
        for (_, watch) in ids.iter().filter(|(id, _)| **id == response.watch_id || is_for_all) {
            watches[*watch].advance(&response);
        }
        if response.canceled {
            ids.remove(&response.watch_id);
        }
        if run.is_over() {
            continue;
        }
        if habits.hasty && random.below(10) == 0 {
            stream.pause(Duration::from_millis(20 + random.below(600))).await;
            stream.request_progress();
            let cancelled = pick_id(&ids, random).filter(|id| stream.cancel(*id));
            if let Some((id, watch)) = cancelled.and_then(|id| ids.remove_entry(&id)).filter(|_| !habits.errs)
            {
                uncreated
                    .extend(stream.create(watches[watch].replace(id, watch, run, random)).then_some(watch));
            }
        }
        if habits.stalls && random.below(12) == 0 {
            stream.pause(Duration::from_millis(500 + random.below(4500))).await;
        }
    }
}

/// One of the first four watch ids, or `None` if there are fewer.
fn pick_id(ids: &BTreeMap<i64, usize>, random: &mut RandomStream) -> Option<i64> {
    ids.keys().nth(random.below(4) as usize).copied()
}
