//! `cluster:graceful-stop`: in a cluster without faults, a stop keeps the promises of docs/operate/configure.md.

use tonic::{Code, Status};

use super::operation::Outcome;
use super::silence::limits::Timing;
use super::violation::{Checked, Violation};

const STOPPED: &str = "etcdserver: server stopped";
const TIMEOUT: &str = "etcdserver: request timed out";
const MS: u64 = 1_000_000;

/// A put or a linearizable read around a stop.
#[derive(Clone, Debug)]
pub struct WitnessedCall {
    pub member: u32,
    pub is_write: bool,
    pub sent_ns: u64,
    pub took_ns: u64,
    pub outcome: Outcome,
    /// Whether its member installed a snapshot meanwhile.
    pub met_snapshot: bool,
}

/// A call of Lock or Campaign that was behind another key in its queue.
#[derive(Clone, Debug)]
pub struct Waiter {
    pub key: String,
    pub end: Result<(), Status>,
    /// Whether its key exists after the stop.
    pub is_queued: bool,
}

impl Waiter {
    /// Whether the stop ended the call.
    pub fn was_stopped(&self) -> bool {
        self.end.as_ref().is_err_and(is_stopped)
    }
}

/// What clients saw of one stop.
#[derive(Clone, Debug)]
pub struct WitnessedStop {
    pub member: u32,
    pub signal_ns: u64,
    /// Time from the signal until the process exited without an error, if it did.
    pub exit_ns: Option<u64>,
    /// Whether it led until then, although another member could have.
    pub kept_leadership: bool,
    pub calls: Vec<WitnessedCall>,
    pub waiters: Vec<Waiter>,
    pub watch_end: Status,
    /// Whether a watch of the health service went from SERVING to NOT_SERVING.
    pub reported_not_serving: bool,
}

/// Whether a call ended so that client libraries turn to another member.
pub fn is_stopped(status: &Status) -> bool {
    status.code() == Code::Unavailable && status.message() == STOPPED
}

impl WitnessedStop {
    /// The violation for a broken promise.
    pub fn violation(&self, what: &str) -> Violation {
        let (member, seconds) = (self.member, self.signal_ns as f64 / 1e9);
        Violation::new(
            "cluster:graceful-stop",
            format!("n{member} was told to stop at {seconds:.3} s, and {what}"),
        )
    }

    pub fn check(&self, timing: Timing) -> Checked {
        let broken = self.calls.iter().find_map(|call| self.broken_call(call, timing));
        let broken = broken.or_else(|| self.broken_stream()).or_else(|| match self.exit_ns {
            None => Some("did not exit cleanly".to_owned()),
            Some(_) if self.kept_leadership => Some("exited as the leader".to_owned()),
            Some(ns) => (ns > timing.exit_ns()).then(|| format!("took {} ms to exit", ns / MS)),
        });
        broken.map_or(Ok(()), |what| Err(self.violation(&what)))
    }

    fn broken_call(&self, call: &WitnessedCall, timing: Timing) -> Option<String> {
        let is_here = call.member == self.member;
        let had_arrived = call.sent_ns + 4 * timing.latency_ns < self.signal_ns;
        let what = match &call.outcome {
            _ if call.took_ns > timing.handover_ns() => format!("took {} ms", call.took_ns / MS),
            Outcome::Response(_) if is_here && call.sent_ns > self.signal_ns + timing.delay_ns() => {
                "was still accepted".to_owned()
            }
            Outcome::Response(_) => return None,
            // A late request may only be refused by HTTP/2, because then the client can repeat it.
            Outcome::Failure(failure) if failure.text == STOPPED => format!("failed: {STOPPED}"),
            _ if is_here && !had_arrived => return None,
            // A snapshot does not tell the outcomes of the writes in it.
            Outcome::Failure(failure) if call.is_write && call.met_snapshot && failure.text == TIMEOUT => {
                return None;
            }
            Outcome::Failure(failure) => format!("failed: {}", failure.text),
            Outcome::Unknown => "got no response".to_owned(),
        };
        let kind = if call.is_write { "put" } else { "read" };
        Some(format!("a {kind} sent to n{} at {:.3} s {what}", call.member, call.sent_ns as f64 / 1e9))
    }

    fn broken_stream(&self) -> Option<String> {
        if !self.reported_not_serving {
            return Some("its health did not change from SERVING to NOT_SERVING".to_owned());
        }
        if !is_stopped(&self.watch_end) {
            return Some(format!(
                "a watch ended with {:?}: {}",
                self.watch_end.code(),
                self.watch_end.message()
            ));
        }
        self.waiters.iter().find_map(|waiter| match &waiter.end {
            Err(_) if waiter.is_queued => Some(format!("left {} in its queue", waiter.key)),
            Err(status) if !is_stopped(status) && !status.message().contains("session is expired") => Some(
                format!("the wait of {} ended with {:?}: {}", waiter.key, status.code(), status.message()),
            ),
            // Another client has deleted the key ahead, or the waiter's own.
            _ => None,
        })
    }
}

#[cfg(test)]
mod tests {
    use etched_testkit::Failure;

    use super::*;

    #[test]
    fn each_broken_promise_is_a_violation() {
        let stopped = Status::unavailable(STOPPED);
        let refused = WitnessedCall {
            member: 1,
            is_write: true,
            sent_ns: 9,
            took_ns: 1,
            outcome: Outcome::Unknown,
            met_snapshot: false,
        };
        let good = WitnessedStop {
            member: 1,
            signal_ns: 5,
            exit_ns: Some(MS),
            kept_leadership: false,
            calls: vec![refused],
            waiters: vec![Waiter { key: "a/1".to_owned(), end: Err(stopped.clone()), is_queued: false }],
            watch_end: stopped,
            reported_not_serving: true,
        };
        assert_eq!(good.check(Timing::default()), Ok(()));
        let changes: [fn(&mut WitnessedStop); 9] = [
            |stop| stop.kept_leadership = true,
            |stop| stop.exit_ns = Some(500 * MS),
            |stop| stop.calls[0].member = 2,
            |stop| stop.calls[0].sent_ns = 1,
            |stop| stop.calls[0].outcome = Outcome::Failure(Failure::new(Code::Unavailable, STOPPED)),
            |stop| stop.calls[0].took_ns = 500 * MS,
            |stop| stop.waiters[0].is_queued = true,
            |stop| stop.watch_end = Status::cancelled(STOPPED),
            |stop| stop.reported_not_serving = false,
        ];
        for change in changes {
            let mut stop = good.clone();
            change(&mut stop);
            assert!(stop.check(Timing::default()).is_err(), "{stop:?}");
        }
    }
}
