//! Requests without a response: `cluster:response-time`, `cluster:definite-answer`, `lease:keep-alive-answered`,
//! `lock:handed-on` and `election:observers-informed`.

use std::collections::BTreeMap;

use super::definite_answer::{Doubts, Overtaken};
use super::limits::{DEADLINE_NS, HAND_OVER_NS, RESPONSE_NS};
use super::removal::Removal;
use super::{ActiveFaults, AwaitedItems};
use crate::history::History;
use crate::lock::AcquireRequest;
use crate::violation::{Checked, violation};
use crate::{election, lock};

/// Time after which a member has closed the connections of a CA that was removed.
const DISTRUST_NS: u64 = 2_500_000_000;
/// The name of a read of keys in [`Awaited`].
pub const RANGE: &str = "a range";
/// The name of a compaction whose response waits until the records are removed, while later writes go on (etcd:C3).
pub const PHYSICAL_COMPACTION: &str = "a physical compaction";
/// Longest time between two writes of a member that serves without a gap.
const GAP_NS: u64 = 1_000_000_000;
/// Time after which a request counts as late.
const LATE_NS: u64 = 300_000_000;

/// What a client waits for.
#[derive(Clone, Debug)]
pub enum Awaited {
    /// The response to a request.
    Response(&'static str),
    /// The end of a request at its deadline, if no response came before.
    Deadline(&'static str, u64),
    /// The response to a keep-alive of a lease.
    KeepAlive(i64),
    /// A lock, or the leadership of an election. The wait begins once nobody is ahead in the queue.
    Acquire(AcquireRequest),
    /// The end of a place in a queue. The client has given up while another one was ahead.
    Leave(AcquireRequest),
    /// The next leader or value of an election, on an open stream.
    Leader {
        /// The election.
        name: Vec<u8>,
        /// Modification revision of the last value that the observer received.
        seen: i64,
    },
}

/// Identifies a request until it has ended.
pub type RequestNumber = u64;

#[derive(Debug)]
struct OpenRequest {
    client: u64,
    member: u32,
    sent_ns: u64,
    awaited: Awaited,
    /// The first and the last end of later writes at the same member that have succeeded without a gap.
    overtaken_ns: Option<(u64, u64)>,
    /// Those of them that were sent one after the other.
    overtaken: Overtaken,
    /// The first check after the client has given up.
    given_up_ns: Option<u64>,
    /// For a physical compaction: the pauses for all that was written before its first check.
    pauses_ns: Option<u64>,
}

impl OpenRequest {
    /// Whether its member has had no fault since it was sent.
    fn has_healthy_member(&self, faults: &ActiveFaults) -> bool {
        faults.is_healthy(self.member)
            && faults.node_changed_ns(self.member) < self.sent_ns
            && faults.has_run_since(self.member, self.sent_ns)
    }
}

/// The requests that have not ended for their clients.
#[derive(Debug, Default)]
pub struct Requests {
    open: BTreeMap<RequestNumber, OpenRequest>,
    last: RequestNumber,
    /// Requests whose response is due, each with a revision that tells two waits of one request apart.
    due: AwaitedItems<(RequestNumber, i64)>,
    pub(crate) doubts: Doubts,
    removal: Removal,
}

impl Requests {
    /// A client sent a request to `member`.
    pub fn began(&mut self, time_ns: u64, client: u64, member: u32, awaited: Awaited) -> RequestNumber {
        self.last += 1;
        self.open.insert(
            self.last,
            OpenRequest {
                client,
                member,
                sent_ns: time_ns,
                awaited,
                overtaken_ns: None,
                overtaken: Overtaken::default(),
                given_up_ns: None,
                pauses_ns: None,
            },
        );
        self.last
    }

    /// An observer of an election received the value of revision `mod_revision`.
    pub fn observed(&mut self, request: RequestNumber, mod_revision: i64) {
        if let Some(OpenRequest { awaited: Awaited::Leader { seen, .. }, .. }) = self.open.get_mut(&request) {
            *seen = mod_revision;
        }
    }

    /// The member that has received an open request.
    pub fn member_of(&self, request: RequestNumber) -> Option<u32> {
        self.open.get(&request).map(|open| open.member)
    }

    /// The write `request` succeeded, so its member reaches a leader. Earlier requests at that member cannot go on
    /// waiting, whatever faults are active.
    pub fn written(&mut self, faults: &ActiveFaults, time_ns: u64, request: RequestNumber) -> Checked {
        self.check_overtaken_reads(faults, time_ns, request)?;
        let Some(&OpenRequest { member, sent_ns, .. }) = self.open.get(&request) else { return Ok(()) };
        for (_, earlier) in self.open.range_mut(..request).filter(|(_, earlier)| earlier.member == member) {
            let is_overdue = earlier.awaited.is_prompt()
                && earlier.overtaken.by(
                    sent_ns,
                    time_ns,
                    faults.timing().large_delay_ns() + faults.dial_delay_ns(earlier.sent_ns),
                );
            // A wrong clock stretches the pauses between attempts.
            let is_healthy =
                faults.is_healthy(member) && faults.node_changed_ns(member) < earlier.overtaken.first_ns;
            // Unlike a write, a keep-alive waits for the leader to apply entries.
            let is_excused = self.doubts.excuse(member, earlier.sent_ns)
                || matches!(earlier.awaited, Awaited::KeepAlive(_)) && faults.may_stretch_pauses();
            if is_overdue && is_healthy && faults.has_run_since(member, earlier.sent_ns) && !is_excused {
                violation!(
                    "cluster:definite-answer",
                    "client {} waits at member {member} for {}, sent at {:.3} s, although that member has served later \
                     writes since {:.3} s",
                    earlier.client,
                    earlier.awaited.describe(),
                    earlier.sent_ns as f64 / 1e9,
                    earlier.overtaken.first_ns as f64 / 1e9
                );
            }
        }
        Ok(())
    }

    /// Whether a request at `member` has waited for longer than one in a calm cluster does.
    pub(crate) fn has_late(&self, faults: &ActiveFaults, time_ns: u64, member: u32) -> bool {
        let is_late =
            |open: &OpenRequest| time_ns > open.sent_ns + LATE_NS + faults.timing().large_delay_ns();
        self.open.values().any(|open| open.member == member && open.awaited.is_prompt() && is_late(open))
    }

    /// Neither snapshots nor versions excuse a read.
    fn check_overtaken_reads(
        &mut self,
        faults: &ActiveFaults,
        time_ns: u64,
        request: RequestNumber,
    ) -> Checked {
        let Some(member) = self.member_of(request) else { return Ok(()) };
        for (_, read) in self.open.range_mut(..request) {
            let is_read = matches!(read.awaited, Awaited::Response(RANGE) | Awaited::Deadline(RANGE, _));
            if !is_read || read.member != member || !faults.has_run_since(member, read.sent_ns) {
                continue;
            }
            // A faulty disk delays each of the many blocks of a large read.
            let recent = read.overtaken_ns.filter(|(_, last_ns)| {
                time_ns - last_ns <= GAP_NS && (faults.is_healthy(member) || !faults.has_large_values())
            });
            let first_ns = recent.map_or(time_ns, |(first_ns, _)| first_ns);
            read.overtaken_ns = Some((first_ns, time_ns));
            if time_ns - first_ns > RESPONSE_NS + faults.timing().large_delay_ns() {
                violation!(
                    "cluster:response-time",
                    "client {} waits at member {member} for a range that it sent at {:.3} s, although that member has \
                     served later writes since {:.3} s",
                    read.client,
                    read.sent_ns as f64 / 1e9,
                    first_ns as f64 / 1e9
                );
            }
        }
        Ok(())
    }

    /// The member responded that it has stopped. A healthy member does not.
    pub fn stopped(&self, faults: &ActiveFaults, request: RequestNumber) -> Checked {
        let Some(open) = self.open.get(&request).filter(|open| open.has_healthy_member(faults)) else {
            return Ok(());
        };
        let OpenRequest { client, member, .. } = open;
        violation!(
            "cluster:availability",
            "member {member} is healthy, but tells client {client} that it has stopped"
        );
    }

    /// The request ended, with a response or because its client gave up.
    pub fn ended(&mut self, history: &History, request: RequestNumber) {
        let Some(mut open) = self.open.remove(&request) else { return };
        if let Awaited::Acquire(acquire) = &open.awaited
            && !lock::is_wait_over(history, acquire)
        {
            open.awaited = Awaited::Leave(acquire.clone());
            self.open.insert(request, open);
        }
    }

    /// The member ended the stream of the request without a response. It may do so only when it stops or during
    /// faults.
    pub fn failed(&self, faults: &ActiveFaults, request: RequestNumber) -> Checked {
        let Some(OpenRequest { client, member, sent_ns, awaited, .. }) = self.open.get(&request) else {
            return Ok(());
        };
        let was_calm = faults.calm_since().is_some_and(|calm_ns| calm_ns <= *sent_ns);
        // The connection may be older than the request.
        let connected_ns = sent_ns.saturating_sub(DISTRUST_NS);
        if was_calm
            && faults.has_run_since(*member, *sent_ns)
            && !faults.may_be_distrusted(*member, connected_ns)
        {
            violation!(
                awaited.invariant(),
                "member {member} ended the stream of client {client} without {}, requested at {:.3} s",
                awaited.describe(),
                *sent_ns as f64 / 1e9
            );
        }
        Ok(())
    }

    /// True time is now `time_ns`: no response is overdue.
    pub fn check(&mut self, history: &History, faults: &ActiveFaults, time_ns: u64) -> Checked {
        self.check_deadlines(faults, time_ns)?;
        self.allow_for_removal(history, faults, time_ns);
        self.open.retain(|_, open| match &open.awaited {
            Awaited::Leave(acquire) => {
                // The member may grant the lock before the cancellation arrives. The key then stays, as in etcd.
                let is_recent =
                    time_ns <= *open.given_up_ns.get_or_insert(time_ns) + faults.timing().delay_ns();
                lock::is_queued(history, acquire) && !(is_recent && lock::is_wait_over(history, acquire))
            }
            _ => true,
        });
        let Some(calm_ns) = faults.calm_since().filter(|calm_ns| *calm_ns <= time_ns) else {
            self.due = AwaitedItems::default();
            // A member that cannot remove the key leaves it to the expiry of the lease.
            self.open.retain(|_, open| !matches!(open.awaited, Awaited::Leave(_)));
            return Ok(());
        };
        let is_served = |request: &OpenRequest| faults.has_run_since(request.member, request.sent_ns);
        let served = self.open.iter().filter(|(_, request)| is_served(request));
        let due =
            served.filter_map(|(number, request)| Some((*number, request.awaited.due(history, faults)?)));
        self.due.update(time_ns, due.collect::<Vec<_>>());
        let delay_ns = faults.timing().large_delay_ns();
        let limit_ns = |(number, _)| {
            self.open
                .get(&number)
                .map_or(u64::MAX, |open| open.awaited.limit_ns() + open.pauses_ns.unwrap_or(0) + delay_ns)
        };
        let Some(((number, _), waited_ns)) = self.due.overdue(time_ns, calm_ns, limit_ns) else {
            return Ok(());
        };
        let Some(OpenRequest { client, member, sent_ns, awaited, .. }) = self.open.get(&number) else {
            return Ok(());
        };
        violation!(
            awaited.invariant(),
            "client {client} waits at member {member} for {}, requested at {:.3} s and due for {:.3} s",
            awaited.describe(),
            *sent_ns as f64 / 1e9,
            waited_ns as f64 / 1e9
        );
    }

    fn allow_for_removal(&mut self, history: &History, faults: &ActiveFaults, time_ns: u64) {
        let (model, timing) = (history.model(), faults.timing());
        self.removal.follow(model, timing, time_ns);
        for open in self.open.values_mut() {
            if let Awaited::Response(PHYSICAL_COMPACTION) | Awaited::Deadline(PHYSICAL_COMPACTION, _) =
                open.awaited
            {
                open.pauses_ns
                    .get_or_insert_with(|| self.removal.pauses_ns(model, model.revision(), timing, time_ns));
            }
        }
    }

    /// `cluster:deadline`: a healthy member ends a request at its deadline, whatever happens to the others.
    fn check_deadlines(&self, faults: &ActiveFaults, time_ns: u64) -> Checked {
        // A response whose transfer has begun may outlast the deadline.
        let limit_ns = DEADLINE_NS + faults.timing().transfer_ns;
        for open @ OpenRequest { client, member, sent_ns, awaited, .. } in self.open.values() {
            let Awaited::Deadline(request, deadline_ns) = awaited else { continue };
            if open.has_healthy_member(faults) && time_ns > deadline_ns + limit_ns {
                violation!(
                    "cluster:deadline",
                    "client {client} waits at member {member} for the response to {request}, sent at {:.3} s with a \
                     deadline at {:.3} s",
                    *sent_ns as f64 / 1e9,
                    *deadline_ns as f64 / 1e9
                );
            }
        }
        Ok(())
    }
}

impl Awaited {
    /// Whether the response depends on no other client.
    fn is_prompt(&self) -> bool {
        match self {
            Awaited::Response(name) | Awaited::Deadline(name, _) => *name != PHYSICAL_COMPACTION,
            other => matches!(other, Awaited::KeepAlive(_)),
        }
    }

    /// Whether the response is due. The number differs between two waits of one request.
    fn due(&self, history: &History, faults: &ActiveFaults) -> Option<i64> {
        match self {
            Awaited::Response(_) | Awaited::Deadline(..) | Awaited::KeepAlive(_) | Awaited::Leave(_) => {
                Some(0)
            }
            // Both wait for events of the watch hub.
            Awaited::Acquire(_) | Awaited::Leader { .. } if faults.has_buggify() => None,
            Awaited::Acquire(request) => lock::is_wait_over(history, request).then_some(0),
            Awaited::Leader { name, seen } => {
                election::newest_value(history.model(), name).filter(|revision| revision != seen)
            }
        }
    }

    fn invariant(&self) -> &'static str {
        match self {
            Awaited::Response(_) | Awaited::Deadline(..) => "cluster:response-time",
            Awaited::KeepAlive(_) => "lease:keep-alive-answered",
            Awaited::Acquire(_) => "lock:handed-on",
            Awaited::Leave(_) => "lock:queue-left",
            Awaited::Leader { .. } => "election:observers-informed",
        }
    }

    fn limit_ns(&self) -> u64 {
        match self {
            Awaited::Response(_) | Awaited::Deadline(..) | Awaited::KeepAlive(_) => RESPONSE_NS,
            Awaited::Acquire(_) | Awaited::Leave(_) | Awaited::Leader { .. } => HAND_OVER_NS,
        }
    }

    fn describe(&self) -> String {
        match self {
            Awaited::Response(request) | Awaited::Deadline(request, _) => {
                format!("the response to {request}")
            }
            Awaited::KeepAlive(id) => format!("the response to a keep-alive of lease {id}"),
            Awaited::Acquire(request) => {
                format!("{}, which is the oldest key of its queue or deleted", request.key().escape_ascii())
            }
            Awaited::Leave(request) => {
                format!("the removal of {}, whose client has given up", request.key().escape_ascii())
            }
            Awaited::Leader { name, seen } => {
                format!("the newest leader or value of {} (last: revision {seen})", name.escape_ascii())
            }
        }
    }
}
