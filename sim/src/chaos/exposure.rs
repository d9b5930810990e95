//! What the clients of a run were exposed to, from its history: which faults they met, and which requests suffered.

use std::collections::BTreeMap;

use serde_json::Value;
use sim_check::OpId;
use sim_workloads::history_file::Entry;
use sim_workloads::timeline::SCRIPT_CLIENT;

/// A request that takes this long during a fault counts as delayed by it.
const SLOW_NS: u64 = 300_000_000;
/// The time for which a cluster may still recover from a fault.
const AFTERMATH_NS: u64 = 3_000_000_000;
/// How the proxy's text for a lost response begins.
pub const LOST_RESPONSE: &str = "no response; the lost one had";

#[derive(Default)]
struct Call<'a> {
    began_ns: u64,
    /// `None` if it was still waiting at the end.
    ended_ns: Option<u64>,
    is_watch: bool,
    outcome: &'a str,
}

struct Fault<'a> {
    began_ns: u64,
    ended_ns: u64,
    fault: &'a Value,
}

#[derive(Default)]
pub struct Exposure<'a> {
    calls: BTreeMap<OpId, Call<'a>>,
    faults: Vec<Fault<'a>>,
    /// When the command ended.
    exit_ns: u64,
}

impl<'a> Exposure<'a> {
    /// The calls of a script are not the command's, and do not count.
    pub fn of(history: &'a [(u64, Entry)], exit_ns: u64) -> Self {
        let mut this = Exposure { exit_ns, ..Exposure::default() };
        for &(now_ns, ref entry) in history {
            match entry {
                Entry::ProgramCall { op, text, .. } if op >> 32 != SCRIPT_CLIENT => {
                    let is_watch = ["watch ", "Watch", "Observe"].iter().any(|it| text.starts_with(it));
                    this.calls.insert(*op, Call { began_ns: now_ns, is_watch, ..Call::default() });
                }
                Entry::ProgramReturn { op, text } => {
                    if let Some(call) = this.calls.get_mut(op) {
                        (call.ended_ns, call.outcome) = (Some(now_ns), text);
                    }
                }
                Entry::Fault { fault, for_ms } => {
                    let ended_ns = now_ns.saturating_add(for_ms.saturating_mul(1_000_000));
                    this.faults.push(Fault { began_ns: now_ns, ended_ns, fault });
                }
                Entry::Healed => this.faults.iter_mut().for_each(|it| it.ended_ns = it.ended_ns.min(now_ns)),
                _ => {}
            }
        }
        this
    }

    pub fn requests(&self) -> usize {
        self.calls.len()
    }

    /// The number of faults between the first request and the end of the last one. A watch lasts until the exit.
    pub fn faults_met(&self) -> usize {
        let end = |call: &Call<'_>| call.ended_ns.filter(|_| !call.is_watch).unwrap_or(self.exit_ns);
        let first_ns = self.calls.values().map(|call| call.began_ns).min().unwrap_or(u64::MAX);
        let last_ns = self.calls.values().map(end).max().unwrap_or(0);
        self.faults.iter().filter(|fault| fault.began_ns <= last_ns && fault.ended_ns >= first_ns).count()
    }

    /// The requests that faults have disturbed. Those that a fault was aimed at come first.
    pub fn disturbed(&self) -> Vec<OpId> {
        let aimed: Vec<OpId> = self.faults.iter().flat_map(|fault| self.around(fault)).collect();
        let rank = |op: &OpId, call: &Call<'_>| {
            let ended_ns = call.ended_ns.unwrap_or(self.exit_ns);
            let overlaps = |fault: &Fault<'_>| {
                fault.began_ns <= ended_ns && call.began_ns <= fault.ended_ns.saturating_add(AFTERMATH_NS)
            };
            match call.outcome {
                outcome if outcome.starts_with(LOST_RESPONSE) || aimed.contains(op) => Some(0),
                _ if !self.faults.iter().any(overlaps) => None,
                outcome if ["no response", "error", "status 5"].iter().any(|it| outcome.starts_with(it)) => {
                    Some(1)
                }
                _ => (ended_ns >= call.began_ns + SLOW_NS).then_some(2),
            }
        };
        let mut ranked: Vec<_> =
            self.calls.iter().filter_map(|(op, call)| Some((rank(op, call)?, call.began_ns, *op))).collect();
        ranked.sort_unstable();
        ranked.into_iter().map(|(.., op)| op).collect()
    }

    /// For each client that a fault pauses or whose watch it breaks, the requests on both sides of the fault.
    fn around(&self, Fault { began_ns, ended_ns, fault }: &Fault<'_>) -> Vec<OpId> {
        let paused = fault["pause_client"]["client"].as_u64();
        let breaks_watches = fault.get("broken_watch").or(fault.get("compacted_watch")).is_some();
        let (mut before, mut after) = (BTreeMap::new(), BTreeMap::new());
        for (op, call) in &self.calls {
            let is_hit = paused == Some(op >> 32) || breaks_watches && call.is_watch;
            if is_hit && call.began_ns <= *began_ns {
                before.insert(op >> 32, *op);
            } else if is_hit && call.began_ns >= *ended_ns {
                after.entry(op >> 32).or_insert(*op);
            }
        }
        before.into_values().chain(after.into_values()).collect()
    }

    /// All requests, the newest first.
    pub fn latest(&self) -> Vec<OpId> {
        let mut ops: Vec<OpId> = self.calls.keys().copied().collect();
        ops.sort_by_key(|op| std::cmp::Reverse(self.calls[op].began_ns));
        ops
    }
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    const SECOND: u64 = 1_000_000_000;

    /// A fault from 10 to 12 s, and calls of client 0 with their beginning and end in seconds.
    fn history(fault: Value, calls: &[(u64, u64, &str, &str)]) -> Vec<(u64, Entry)> {
        let mut history = vec![(10 * SECOND, Entry::Fault { fault, for_ms: 2000 })];
        for (op, &(began, ended, call, outcome)) in (1..).zip(calls) {
            history.push((began * SECOND, Entry::ProgramCall { op, member: 1, text: call.to_owned() }));
            history.push((ended * SECOND, Entry::ProgramReturn { op, text: outcome.to_owned() }));
        }
        history
    }

    #[test]
    fn a_fault_counts_only_while_the_command_uses_the_cluster() {
        let met = |calls: &[_], exit| Exposure::of(&history(json!({}), calls), exit * SECOND).faults_met();
        assert_eq!(met(&[], 30), 0);
        assert_eq!(met(&[(1, 1, "put", "")], 30), 0);
        assert_eq!(met(&[(20, 20, "put", "")], 30), 0);
        assert_eq!(met(&[(1, 1, "put", ""), (20, 20, "get", "")], 30), 1);
        assert_eq!(met(&[(1, 1, "watch k", "")], 30), 1);
        assert_eq!(met(&[(1, 1, "watch k", "")], 5), 0);
    }

    #[test]
    fn disturbed_requests_are_told_from_the_others() {
        let calls = [
            (1, 3, "put", "error"),
            (4, 4, "watch k", ""),
            (9, 12, "put", ""),
            (11, 11, "put", "no response"),
            (13, 13, "put", ""),
            (20, 20, "put", ""),
        ];
        let disturbed = |fault| Exposure::of(&history(fault, &calls), 30 * SECOND).disturbed();
        assert_eq!(disturbed(json!({ "kill": {} })), [4, 3]);
        assert_eq!(disturbed(json!({ "broken_watch": {} })), [2, 4, 3]);
        assert_eq!(disturbed(json!({ "pause_client": { "client": 0 } })), [3, 5, 4]);
    }
}
