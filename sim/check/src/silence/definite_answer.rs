//! `cluster:definite-answer`: a member that serves later writes has also answered the requests before them, whatever
//! happened to the leader or the connections meanwhile. Together with `cluster:availability`: no request to a member of
//! the leader's healthy majority ends with an unknown outcome.
//!
//! Only a snapshot that its member has installed since excuses a write.

use std::collections::BTreeMap;

use etched::runtime::Observation;

/// Writes, each sent after the one before has succeeded, that may overtake a request. Finding out that it was lost and
/// sending it again takes fewer round trips.
const WRITES: u32 = 8;
/// Time for which they may do so, for the pauses between attempts.
const LIMIT_NS: u64 = 700_000_000;
/// Longest time between two of them. After a longer one the cluster may have failed again.
const GAP_NS: u64 = 600_000_000;

/// Writes in a row that have succeeded at a member while an earlier request waits there.
#[derive(Clone, Copy, Debug, Default)]
pub struct Overtaken {
    pub first_ns: u64,
    last_ns: u64,
    writes: u32,
}

impl Overtaken {
    /// A write that was sent at `sent_ns` has succeeded. Returns whether the request is overdue.
    pub fn by(&mut self, sent_ns: u64, time_ns: u64, delay_ns: u64) -> bool {
        if self.writes == 0 || time_ns - self.last_ns > GAP_NS {
            *self = Overtaken { first_ns: time_ns, last_ns: time_ns, writes: 1 };
        } else if sent_ns >= self.last_ns {
            (self.last_ns, self.writes) = (time_ns, self.writes + 1);
        }
        self.writes > WRITES && time_ns - self.first_ns > LIMIT_NS + delay_ns
    }
}

/// When members could not find out what became of a write.
#[derive(Debug, Default)]
pub struct Doubts {
    /// The last snapshot of each node.
    last_ns: BTreeMap<u32, u64>,
}

impl Doubts {
    pub fn observe(&mut self, time_ns: u64, node: u32, observation: &Observation) {
        if let Observation::SnapshotInstalled { .. } = observation {
            self.last_ns.insert(node, time_ns);
        }
    }

    /// Whether the outcome of a write that was sent to `node` at `sent_ns` may stay unknown.
    pub fn excuse(&self, node: u32, sent_ns: u64) -> bool {
        self.last_ns.get(&node).is_some_and(|last_ns| *last_ns >= sent_ns)
    }
}
