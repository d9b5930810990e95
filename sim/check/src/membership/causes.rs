//! The reasons to refuse a change of the membership (etcd:CL1 to etcd:CL5, etcd:CL10, etcd:MA12).

use std::collections::BTreeSet;

use super::{Attempt, Change, List, Membership};
use crate::circumstances::SECOND;

const BAD_URLS: &str = "etcdserver: given member URLs are invalid";
const ID_EXISTS: &str = "etcdserver: member ID already exist";
const URL_EXISTS: &str = "etcdserver: Peer URLs already exists";
const NOT_FOUND: &str = "etcdserver: member not found";
const NOT_LEARNER: &str = "etcdserver: can only promote a learner member";
const NOT_READY: &str = "etcdserver: can only promote a learner member which is in sync with leader";
const TOO_MANY_LEARNERS: &str = "etcdserver: too many learner members in cluster";
const NOT_STARTED: &str = "etcdserver: re-configuration failed due to not enough started members";
const UNHEALTHY: &str = "etcdserver: unhealthy cluster";
const NOT_LEADER: &str = "etcdserver: not leader";
const BAD_TRANSFEREE: &str = "etcdserver: bad leader transferee";
pub const NOT_FOR_LEARNER: &str = "etcdserver: rpc not supported for learner";

/// Time for which a member must have been connected to count as healthy.
const HEALTHY_NS: u64 = 5 * SECOND;
/// Time in which the leader notices that a process has ended. It sends a ping every second.
const NOTICE_NS: u64 = 3 * SECOND / 2;

/// Whether the error says that the request has no effect.
pub fn is_refusal(error: &str) -> bool {
    [BAD_URLS, ID_EXISTS, URL_EXISTS, NOT_FOUND, NOT_LEARNER, NOT_READY].contains(&error)
        || [TOO_MANY_LEARNERS, NOT_STARTED, UNHEALTHY, NOT_LEADER, BAD_TRANSFEREE, NOT_FOR_LEARNER]
            .contains(&error)
}

/// Whether something held when the request was decided. `min` is "and".
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
enum Truth {
    No,
    Maybe,
    Yes,
}

impl Truth {
    fn new(is_proven: bool, is_refuted: bool) -> Truth {
        match (is_proven, is_refuted) {
            (true, _) => Truth::Yes,
            (_, true) => Truth::No,
            _ => Truth::Maybe,
        }
    }

    fn negated(self) -> Truth {
        Truth::new(self == Truth::No, self == Truth::Yes)
    }

    /// Whether fewer than `needed` of `members` have a property.
    fn fewer(needed: usize, members: &[u64], property: impl Fn(u64) -> Truth) -> Truth {
        let count = |least| members.iter().filter(|id| property(**id) >= least).count();
        Truth::new(count(Truth::Maybe) < needed, count(Truth::Yes) >= needed)
    }
}

impl From<bool> for Truth {
    fn from(holds: bool) -> Truth {
        Truth::new(holds, !holds)
    }
}

/// The errors that a request may get, and those of them that rule out its success.
#[derive(Debug, Default)]
pub(super) struct Causes {
    pub possible: BTreeSet<&'static str>,
    pub certain: BTreeSet<&'static str>,
}

fn quorum(voters: usize) -> usize {
    voters / 2 + 1
}

fn is_url(url: &str) -> bool {
    let Some(("http" | "https", rest)) = url.split_once("://") else { return false };
    rest.parse::<http::uri::Authority>().is_ok_and(|authority| authority.port().is_some())
}

impl Membership {
    pub(super) fn causes(&self, attempt: &Attempt) -> Causes {
        let leader = attempt.after.steady_leader(attempt.before.now_ns);
        let decision = Decision { model: self, attempt, leader };
        let mut causes = Causes::default();
        // A deposed leader refuses by the list that it has. It cannot change that list.
        let stale = self.earlier.iter().filter(|_| leader.is_none());
        let stale =
            stale.flat_map(|list| decision.causes(list)).map(|(error, it)| (error, it.min(Truth::Maybe)));
        for (error, truth) in stale.chain(decision.causes(&self.list)) {
            causes.possible.extend((truth >= Truth::Maybe).then_some(error));
            causes.certain.extend((truth == Truth::Yes).then_some(error));
        }
        causes
    }
}

struct Decision<'a> {
    model: &'a Membership,
    attempt: &'a Attempt,
    /// The member that has decided, if that is known.
    leader: Option<u64>,
}

impl Decision<'_> {
    fn causes(&self, list: &List) -> Vec<(&'static str, Truth)> {
        let Attempt { change, recipient, before, after, .. } = self.attempt;
        let is_learner = |id: &u64| list.get(id).is_some_and(|entry| entry.is_learner);
        let unknown = |id: &u64| (NOT_FOUND, Truth::from(!list.contains_key(id)));
        let malformed =
            |urls: &[String]| (BAD_URLS, Truth::from(urls.is_empty() || !urls.iter().all(|it| is_url(it))));
        let taken = |urls: &[String], own: Option<&u64>| {
            let mut used = list.iter().filter(|(id, _)| Some(*id) != own).flat_map(|(_, entry)| &entry.urls);
            (URL_EXISTS, Truth::from(used.any(|url| urls.contains(url))))
        };
        let mut causes = match change {
            Change::Add { urls, is_learner: adds_learner } => {
                let (ids, removed) = (self.attempt.ids(), self.model.removed());
                let all = |has: &dyn Fn(&u64) -> bool| Truth::new(ids.iter().all(has), !ids.iter().any(has));
                let is_full =
                    list.keys().filter(|id| is_learner(id)).count() >= self.model.rules.max_learners;
                vec![
                    malformed(urls),
                    taken(urls, None),
                    (ID_EXISTS, all(&|id| list.contains_key(id))),
                    (NOT_FOUND, all(&|id| removed.contains(id))),
                    (TOO_MANY_LEARNERS, (*adds_learner && is_full).into()),
                ]
            }
            Change::Remove(id) => vec![unknown(id)],
            Change::Update(id, urls) => vec![unknown(id), malformed(urls), taken(urls, Some(id))],
            Change::Promote(id) if is_learner(id) => vec![(NOT_READY, self.lags(*id))],
            Change::Promote(id) => vec![unknown(id), (NOT_LEARNER, list.contains_key(id).into())],
            Change::MoveLeader(id) => {
                let has_led = after.has_led_since(*recipient, before.now_ns);
                let leads = self.leader == Some(*recipient) && after.is_settled_since(before.now_ns);
                let votes = Truth::from(list.contains_key(id) && !is_learner(id)).min(self.is_started(*id));
                vec![
                    (NOT_LEADER, Truth::new(!has_led, leads)),
                    (BAD_TRANSFEREE, votes.negated().min(has_led.into())),
                ]
            }
        };
        let was_learner =
            self.model.earlier.iter().any(|it| it.get(recipient).is_some_and(|it| it.is_learner));
        let knows_role = !was_learner || self.is_linked_since(*recipient, before.now_ns);
        causes.push((NOT_FOR_LEARNER, Truth::new(is_learner(recipient), knows_role)));
        if self.model.rules.is_strict {
            let (too_few, unhealthy) = self.dangers(list);
            causes.extend([(NOT_STARTED, too_few), (UNHEALTHY, unhealthy.min(too_few.negated()))]);
        }
        causes
    }

    /// Whether the next quorum lacks started members, and whether it lacks connected ones.
    fn dangers(&self, list: &List) -> (Truth, Truth) {
        let voters: Vec<u64> =
            list.iter().filter(|(_, entry)| !entry.is_learner).map(|(id, _)| *id).collect();
        let unstarted = |needed, members: &[u64]| Truth::fewer(needed, members, |id| self.is_started(id));
        let unhealthy = |needed| Truth::fewer(needed, &voters, |id| self.is_healthy(id));
        let grown = quorum(voters.len() + 1);
        match &self.attempt.change {
            Change::Add { is_learner, .. } => {
                let needed = if voters.len() == 1 { 1 } else { grown };
                (unstarted(needed, &voters).min((!is_learner).into()), unhealthy(needed))
            }
            Change::Promote(_) => (unstarted(grown - 1, &voters), Truth::No),
            Change::Remove(id) if voters.contains(id) => {
                let rest: Vec<u64> = voters.iter().copied().filter(|voter| voter != id).collect();
                let needed = quorum(rest.len());
                (unstarted(needed, &rest), unhealthy(needed + 1).min(self.is_connected(*id, 0)))
            }
            _ => (Truth::No, Truth::No),
        }
    }

    /// Whether the member has published itself and caught up.
    fn is_started(&self, id: u64) -> Truth {
        let votes = self.leader.is_some_and(|leader| self.attempt.before.counts_vote(leader, id));
        Truth::new(votes && self.model.started.contains(&id), self.attempt.after.life(id).is_none())
    }

    fn is_healthy(&self, id: u64) -> Truth {
        self.is_connected(id, HEALTHY_NS)
    }

    /// Whether the leader has been connected to the member for `for_ns`.
    fn is_connected(&self, id: u64, for_ns: u64) -> Truth {
        let Attempt { before, after, .. } = self.attempt;
        let Some(life) = after.life(id) else { return Truth::No };
        // A leader that removes itself has stepped down by the time of the response.
        let removed_leader = before.steady_leader(before.now_ns).filter(|leader| {
            self.attempt.change == Change::Remove(*leader) && after.now_ns < before.now_ns + SECOND / 2
        });
        let Some(leader) = self.leader.or(removed_leader) else { return Truth::Maybe };
        // A jump of the leader's clock makes its connections look older.
        let is_new = life
            .started_ns
            .is_none_or(|at| at + for_ns > after.now_ns + SECOND / 4 && after.clock_jump_ns < Some(at));
        let is_linked = self.is_linked_since(id, before.now_ns.saturating_sub(for_ns));
        Truth::new(id == leader || is_linked, is_new && life.exited_ns + NOTICE_NS <= before.now_ns)
    }

    /// Whether the leader must have had one connection to the member since `time_ns`.
    fn is_linked_since(&self, id: u64, time_ns: u64) -> bool {
        let is_reachable = |id| self.attempt.after.is_reachable_since(id, time_ns);
        let is_unchanged = self.model.changed_ns.get(&id).is_none_or(|at| at + NOTICE_NS <= time_ns);
        is_unchanged && is_reachable(id) && self.leader.is_some_and(is_reachable)
    }

    /// Whether the learner lacks more than a tenth of the leader's log, give or take the rounding.
    fn lags(&self, id: u64) -> Truth {
        let Attempt { before, after, .. } = self.attempt;
        let Some(life) = after.life(id) else { return Truth::Yes };
        let Some(leader) = self.leader.and_then(|leader| before.life(leader)) else { return Truth::Maybe };
        let is_close =
            life.last_index * 100 >= leader.last_index * 95 && self.is_linked_since(id, before.now_ns);
        Truth::new((life.last_index + 10) * 10 < leader.last_index * 9, is_close)
    }
}
