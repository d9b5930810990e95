//! Clients that watch all keys. When a stream breaks, the watch continues at another member.

use std::time::Duration;

use etched::os::OsRuntime;
use etched::runtime::channel::mpsc;
use etched::runtime::{Either, Runtime, select, timeout};
use etched_proto::etcdserverpb as pb;
use etched_proto::etcdserverpb::watch_client::WatchClient;
use etched_proto::etcdserverpb::watch_request::RequestUnion;
use futures_util::stream::poll_fn;
use sim_workloads::history_file::{Create, Entry};
use sim_world::rng::RandomStream;

use super::context::ChaosRun;

/// Time between two requests for progress.
const PROGRESS_INTERVAL: Duration = Duration::from_millis(300);
const OPEN_TIMEOUT: Duration = Duration::from_secs(4);
/// Longest wait for the last events.
const LAST_TIMEOUT: Duration = Duration::from_secs(30);

/// Watches until the last revision has arrived.
pub async fn run(run: ChaosRun, seed: u64, number: u64) {
    let mut random = RandomStream::new(seed, "chaos watcher", number as u32, 0, 0);
    let members: Vec<u32> = run.processes.numbers().collect();
    let (mut streams, mut next, mut deadline) = (0, 1, None);
    loop {
        if run.last_revision().is_some() {
            let deadline = *deadline.get_or_insert_with(|| OsRuntime::now() + LAST_TIMEOUT);
            if OsRuntime::now() > deadline {
                return run.fail(format!("watch:no-silence: c{number} does not receive the last events"));
            }
        }
        streams += 1;
        let stream = number << 32 | streams;
        let member = members[(number + streams) as usize % members.len()];
        // Some streams end early, so that watches continue from history.
        let lifetime = if random.coin() { random.below(6000) + 500 } else { 3_600_000 };
        let followed = follow(&run, stream, member, &mut next);
        if timeout::<OsRuntime, _>(Duration::from_millis(lifetime), followed).await == Some(true) {
            return;
        }
        run.record(Entry::WatchEnded { stream });
        OsRuntime::sleep(Duration::from_millis(random.below(200))).await;
    }
}

/// Reads one stream. Returns whether the last revision has arrived. `next` is the first revision that has not.
async fn follow(run: &ChaosRun, stream: u64, member: u32, next: &mut i64) -> bool {
    let Some(connection) = run.connect(member).await else { return false };
    let (requests, mut receiver) = mpsc::channel(16);
    let request = |union| pb::WatchRequest { request_union: Some(union) };
    let create = pb::WatchCreateRequest {
        key: vec![0].into(),
        range_end: vec![0].into(),
        start_revision: *next,
        prev_kv: stream.is_multiple_of(2),
        ..Default::default()
    };
    run.record(Entry::WatchOpened { stream, member, creates: vec![Create(create.clone())] });
    let _ = requests.try_send(request(RequestUnion::CreateRequest(create)));
    let mut client = WatchClient::new(connection.channel.clone()).max_decoding_message_size(usize::MAX);
    let opened = client.watch(connection.request(poll_fn(move |cx| receiver.poll_recv(cx))));
    let Some(Ok(responses)) = timeout::<OsRuntime, _>(OPEN_TIMEOUT, opened).await else { return false };
    let mut responses = responses.into_inner();
    // A watch that begins behind the last revision gets no response any more.
    while run.last_revision().is_none_or(|last| *next <= last) {
        match select(Box::pin(responses.message()), OsRuntime::sleep(PROGRESS_INTERVAL)).await {
            Either::First(Ok(Some(response))) => {
                let revision = response.header.as_ref().map_or(0, |header| header.revision);
                let (created, canceled) = (response.created, response.canceled);
                let last =
                    response.events.last().and_then(|event| event.kv.as_ref()).map(|kv| kv.mod_revision);
                let compacted = response.compact_revision;
                run.record(Entry::WatchResponse { stream, response });
                *next = match last {
                    Some(last) => last + 1,
                    None if canceled => compacted.max(*next),
                    None if created => *next,
                    None => revision + 1,
                };
                if canceled {
                    return false;
                }
            }
            Either::First(_) => return false,
            Either::Second(()) => {
                let _ =
                    requests.try_send(request(RequestUnion::ProgressRequest(pb::WatchProgressRequest {})));
            }
        }
    }
    true
}
