//! Events and listings as JSON.

use std::iter::Peekable;

use super::json::Json;
use super::response::CHUNK_BYTES;
use crate::runtime::WallTime;
use crate::state::v2::{Event, Listing, Node, Path, Shown, Step, Timer};

/// An expiration that is further than this from the end of its TTL is replaced by that: the lease clock has paused, or
/// a wall clock is wrong.
const TOLERANCE_NS: u64 = 2_000_000_000;

/// The fields before the entries of a directory.
fn begin(json: &mut Json, path: &Path, node: &Shown) {
    json.open('{');
    if !path.is_root() {
        json.field("key").string(path.as_bytes());
    }
    node.value.iter().for_each(|value| json.field("value").value(value));
    if node.is_directory {
        json.field("dir").literal(true);
    }
    node.expiration_ns.into_iter().for_each(|at| json.field("expiration").time(WallTime(at.into())));
    if node.ttl_s > 0 {
        json.field("ttl").literal(node.ttl_s);
    }
}

fn end(json: &mut Json, modified: u64, created: u64) {
    for (name, index) in [("modifiedIndex", modified), ("createdIndex", created)] {
        if index > 0 {
            json.field(name).literal(index);
        }
    }
    json.close('}');
}

pub(super) fn event(event: &Event, has_nodes: bool) -> Json {
    let nodes = [("node", Some(&event.node)), ("prevNode", event.previous.as_ref())];
    let mut json = Json::of(|json| {
        json.field("action").string(event.action.name());
        for (name, node) in
            nodes.into_iter().filter_map(|(name, node)| Some((name, node.filter(|_| has_nodes)?)))
        {
            begin(json.field(name), &event.path, node);
            end(json, node.modified, node.created);
        }
    });
    json.end_line();
    json
}

/// The chunks of the response to a get.
pub(super) struct Chunks {
    steps: Peekable<Listing>,
    json: Json,
    /// The lease clock and the wall time of the request.
    now: (u64, i64),
    /// Whether the last step has left a node, so that the next one to be left has entries.
    has_left: bool,
    /// Since the caller has last reset it.
    pub written_nodes: u32,
}

impl Chunks {
    pub fn new(listing: Listing, clock: u64, now: WallTime) -> Chunks {
        let mut json = Json::default();
        json.open('{');
        json.field("action").string("get");
        json.field("node");
        Chunks {
            steps: listing.peekable(),
            json,
            now: (clock, i64::try_from(now.0).unwrap_or(0)),
            has_left: false,
            written_nodes: 0,
        }
    }

    /// The whole response if it has few nodes, so that it need not keep the store.
    pub fn whole(&mut self) -> Option<Json> {
        self.write_nodes();
        self.steps.peek().is_none().then(|| std::mem::take(&mut self.json))
    }

    fn shown(&self, mut node: Node) -> Shown {
        let (clock, now_ns) = self.now;
        if let Some(expiry) = &mut node.expiry {
            if expiry.timer == Timer::Imported {
                expiry.timer = expiry.pending_from(now_ns);
            }
            let end_ns = now_ns
                .saturating_add_unsigned(expiry.remaining_ms(clock).unwrap_or(0).saturating_mul(1_000_000));
            if end_ns.abs_diff(expiry.wall_ns) > TOLERANCE_NS {
                expiry.wall_ns = end_ns;
            }
        }
        node.shown(clock)
    }

    fn write_nodes(&mut self) {
        if self.steps.peek().is_none() {
            return;
        }
        // A node without entries is always finished.
        while let Some(step) = self.steps.next_if(|step| {
            self.json.len() < CHUNK_BYTES || !self.has_left && matches!(step, Step::Leave { .. })
        }) {
            let has_left = std::mem::replace(&mut self.has_left, matches!(step, Step::Leave { .. }));
            match step {
                Step::Enter(path, node) => {
                    self.written_nodes += 1;
                    let shown = self.shown(node);
                    begin(&mut self.json, &path, &shown);
                    if matches!(self.steps.peek(), Some(Step::Enter(..))) {
                        self.json.field("nodes").open('[');
                    }
                }
                Step::Leave { modified, created } => {
                    if has_left {
                        self.json.close(']');
                    }
                    end(&mut self.json, modified, created);
                }
            }
        }
        if self.steps.peek().is_none() {
            self.json.close('}');
            self.json.end_line();
        }
    }
}

impl Iterator for Chunks {
    type Item = String;

    fn next(&mut self) -> Option<String> {
        self.write_nodes();
        self.json.next_chunk(CHUNK_BYTES)
    }
}
