//! What the clients have been told, and what the log must therefore show.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use etched::runtime::Instant;
use etched::state::View;
use etched::types::LeaseId;

/// Names a keep-alive.
pub type RequestId = usize;

/// A committed tick.
#[derive(Clone, Copy)]
pub struct Tick {
    pub term: u64,
    pub proposed: Instant,
    /// Whether its leader has finished a quorum round since its previous tick.
    pub follows_round: bool,
}

struct Request {
    lease: LeaseId,
    sent: Instant,
    /// The commit index at that time.
    index: usize,
}

/// A lease from its grant to its end. Its ID may be granted again.
struct Life {
    ttl: i64,
    granted_index: usize,
    ended_index: Option<usize>,
    expired_by: Option<Tick>,
    /// When the grant or the last acknowledged keep-alive was sent.
    renewed: Instant,
    /// When the leader of each term last acknowledged a keep-alive.
    answered: BTreeMap<u64, Instant>,
}

impl Life {
    fn ttl(&self) -> Duration {
        Duration::from_secs(self.ttl.cast_unsigned())
    }

    /// Within a term the TTL even counts from the answer. A deposed leader's answer can come after its successor's tick.
    fn check(&self, id: LeaseId) {
        let Some(tick) = self.expired_by else { return };
        let lived =
            tick.proposed - self.answered.get(&tick.term).map_or(self.renewed, |at| self.renewed.max(*at));
        assert!(lived >= self.ttl(), "lease {id} of {} s expired {lived:?} after its renewal", self.ttl);
    }
}

#[derive(Default)]
pub struct Promises {
    lives: BTreeMap<LeaseId, Vec<Life>>,
    open: BTreeMap<RequestId, Request>,
    abandoned: BTreeSet<RequestId>,
    requests: usize,
    /// The leases that ticks have delegated since this was last cleared.
    pub last_delegated: BTreeSet<LeaseId>,
}

impl Promises {
    pub fn granted(&mut self, id: LeaseId, ttl: i64, sent: Instant, index: usize) {
        let (ended_index, expired_by, answered) = Default::default();
        let life = Life { ttl, granted_index: index, ended_index, expired_by, renewed: sent, answered };
        self.lives.entry(id).or_default().push(life);
    }

    /// By a revoke, or by `tick`.
    pub fn ended(&mut self, id: LeaseId, index: usize, tick: Option<Tick>) {
        let life = self.lives.get_mut(&id).and_then(|lives| lives.last_mut()).expect("it was granted");
        (life.ended_index, life.expired_by) = (Some(index), tick);
        life.check(id);
        assert!(tick.is_none_or(|tick| tick.follows_round), "lease {id} expired without a quorum round");
    }

    pub fn sent(&mut self, lease: LeaseId, now: Instant, index: usize) -> RequestId {
        self.requests += 1;
        self.open.insert(self.requests, Request { lease, sent: now, index });
        self.requests
    }

    /// The clients of `lease` give up.
    pub fn abandon(&mut self, lease: LeaseId) {
        self.abandoned.extend(self.open.iter().filter(|(_, it)| it.lease == lease).map(|(id, _)| id));
    }

    pub fn is_abandoned(&self, request: RequestId) -> bool {
        self.abandoned.contains(&request)
    }

    /// `ttl` is `None` for a refusal, and `term` for a member that does not lead.
    pub fn answered(&mut self, request: RequestId, ttl: Option<i64>, term: Option<u64>, now: Instant) {
        let Request { lease: id, sent, index } = self.open.remove(&request).expect("one answer to each");
        let Some(ttl) = ttl else { return };
        let lives = self.lives.entry(id).or_default().iter_mut();
        let mut met: Vec<_> = lives.filter(|life| life.ended_index.is_none_or(|end| end > index)).collect();
        if ttl == 0 {
            let is_safe = |life: &Life| life.ended_index.is_none() && now < life.renewed + life.ttl();
            assert!(
                !met.iter().any(|it| it.granted_index <= index && is_safe(it)),
                "lease {id} was not found"
            );
            return;
        }
        met.retain(|life| life.ttl == ttl);
        assert!(!met.is_empty(), "lease {id} was renewed for {ttl} s, but no such lease existed");
        if let [life] = &mut met[..] {
            life.renewed = life.renewed.max(sent);
            life.answered.extend(term.map(|term| (term, now)));
            life.check(id);
        }
    }

    /// A leader that sees `view` proposes to delegate `leases`. That must extend none without a client.
    pub fn delegated(&mut self, leases: &[LeaseId], view: &View) {
        for id in leases {
            let is_new = view.leases().get(*id).is_some_and(|lease| lease.record(*id).deadline.is_none());
            assert!(is_new || self.open.values().any(|it| it.lease == *id), "nobody has renewed lease {id}");
        }
        self.last_delegated.extend(leases);
    }

    pub fn assert_all_answered(&self) {
        let waiting = self.open.iter().find(|(id, _)| !self.is_abandoned(**id));
        assert_eq!(waiting.map(|(_, it)| it.lease), None, "a keep-alive for this lease has no answer");
    }
}
