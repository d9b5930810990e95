//! A model of the member list, for a cluster with one operator.
//!
//! - `cluster:reconfiguration`: a change is refused if it must be, and only for a cause that may hold.
//! - `cluster:member-list`: each list in a response is that of the model.

mod causes;

use std::collections::{BTreeMap, BTreeSet};
use std::ops::RangeInclusive;

use aws_lc_rs::digest::{SHA1_FOR_LEGACY_USE_ONLY, digest};
use etched_proto::etcdserverpb as pb;

use super::circumstances::{Circumstances, SECOND};
use super::violation::{Checked, violation};
pub use causes::{NOT_FOR_LEARNER, is_refusal};

/// A request of the operator.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Change {
    Add { urls: Vec<String>, is_learner: bool },
    Remove(u64),
    Update(u64, Vec<String>),
    Promote(u64),
    MoveLeader(u64),
}

/// What changes say about a member.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Entry {
    pub urls: Vec<String>,
    pub is_learner: bool,
}

/// The members by id.
pub type List = BTreeMap<u64, Entry>;

/// The flags that restrict changes.
#[derive(Clone, Copy, Debug)]
pub struct Rules {
    pub is_strict: bool,
    pub max_learners: usize,
}

/// A request with the circumstances at both of its ends.
#[derive(Debug)]
pub struct Attempt {
    pub change: Change,
    /// The member that was asked.
    pub recipient: u64,
    /// Its wall clock meanwhile, in Unix seconds.
    pub seconds: RangeInclusive<i64>,
    pub before: Circumstances,
    pub after: Circumstances,
}

/// See the head of this file.
#[derive(Debug)]
pub struct Membership {
    rules: Rules,
    list: List,
    earlier: Vec<List>,
    /// When the entry of each member last changed.
    changed_ns: BTreeMap<u64, u64>,
    /// The members that a list has shown with their name.
    started: BTreeSet<u64>,
    /// The client URLs that each node has advertised, with the time from which on its processes do.
    advertised: BTreeMap<u32, Vec<(u64, Vec<String>)>>,
}

/// The id of a member (etcd:CL9). `salt` is the cluster's token, or the time at which the member is added.
pub fn member_id(urls: &[String], salt: &str) -> u64 {
    let hash = digest(&SHA1_FOR_LEGACY_USE_ONLY, (sorted(urls).concat() + salt).as_bytes());
    u64::from_be_bytes(*hash.as_ref().first_chunk().expect("20 bytes"))
}

fn sorted(urls: &[String]) -> Vec<String> {
    let mut urls = urls.to_vec();
    urls.sort();
    urls
}

fn list_of(members: &[pb::Member]) -> List {
    let entry = |it: &pb::Member| Entry { urls: it.peer_ur_ls.clone(), is_learner: it.is_learner };
    members.iter().map(|member| (member.id, entry(member))).collect()
}

impl Attempt {
    /// The ids that the changed member may have.
    fn ids(&self) -> Vec<u64> {
        match &self.change {
            Change::Add { urls, .. } => {
                self.seconds.clone().map(|at| member_id(urls, &at.to_string())).collect()
            }
            Change::Remove(id) | Change::Update(id, _) | Change::Promote(id) | Change::MoveLeader(id) => {
                vec![*id]
            }
        }
    }

    fn applied_to(&self, mut list: List, id: u64) -> List {
        match (&self.change, list.get_mut(&id)) {
            (Change::Add { urls, is_learner }, _) => {
                list.insert(id, Entry { urls: sorted(urls), is_learner: *is_learner });
            }
            (Change::Remove(_), _) => drop(list.remove(&id)),
            (Change::Update(_, urls), Some(entry)) => entry.urls = sorted(urls),
            (Change::Promote(_), Some(entry)) => entry.is_learner = false,
            _ => {}
        }
        list
    }
}

impl Membership {
    pub fn new(rules: Rules, list: List) -> Self {
        let (earlier, changed_ns, started, advertised) = Default::default();
        Membership { rules, list, earlier, changed_ns, started, advertised }
    }

    pub fn list(&self) -> &List {
        &self.list
    }

    /// The ids of the members that were removed.
    pub fn removed(&self) -> BTreeSet<u64> {
        self.earlier.iter().flat_map(List::keys).copied().filter(|id| !self.list.contains_key(id)).collect()
    }

    /// Processes of `node` that start after `time_ns` advertise these client URLs.
    pub fn advertises(&mut self, time_ns: u64, node: u32, urls: &[String]) {
        let all = self.advertised.entry(node).or_default();
        all.push((time_ns, sorted(urls)));
        all.dedup_by(|next, last| next.1 == last.1);
    }

    /// The request ended with an error. Unless that [`is_refusal`], [`Membership::resolved`] must follow.
    pub fn failed(&self, attempt: &Attempt, error: &str) -> Checked {
        let Attempt { change, recipient, before, after, .. } = attempt;
        let has_cause = if is_refusal(error) {
            self.causes(attempt).possible.contains(error)
        } else {
            after.has_large_values
                || !(after.is_settled_since(before.now_ns)
                    && after.is_reachable_since(*recipient, before.now_ns))
        };
        if !has_cause {
            violation!(
                "cluster:reconfiguration",
                "{recipient:x} ended {change:x?} with `{error}` without a cause; {:?}, members {:x?}",
                self.rules,
                self.list
            );
        }
        Ok(())
    }

    /// The request succeeded. `members` is the list in its response.
    pub fn succeeded(&mut self, attempt: &Attempt, members: &[pb::Member]) -> Checked {
        let Attempt { change, recipient, before, after, .. } = attempt;
        if let Some(error) = self.causes(attempt).certain.first() {
            violation!(
                "cluster:reconfiguration",
                "{recipient:x} accepted {change:x?} instead of `{error}`; {:?}, members {:x?}",
                self.rules,
                self.list
            );
        }
        if let Change::MoveLeader(id) = change {
            if !after.has_led_since(*id, before.now_ns) {
                violation!("cluster:reconfiguration", "the move to {id:x} succeeded, but it has not led");
            }
            return Ok(());
        }
        // A member does not apply its own removal, so it responds from the list that it has.
        let stale = self.earlier.iter().filter(|_| *change == Change::Remove(*recipient));
        let shown = list_of(members);
        let fits = |id: &u64| {
            stale.clone().chain([&self.list]).any(|it| attempt.applied_to(it.clone(), *id) == shown)
        };
        let Some(id) = attempt.ids().into_iter().find(fits) else {
            violation!("cluster:member-list", "{change:x?} has turned {:x?} into {shown:x?}", self.list);
        };
        let next = attempt.applied_to(self.list.clone(), id);
        self.earlier.push(std::mem::replace(&mut self.list, next));
        self.changed_ns.insert(id, after.now_ns);
        Ok(())
    }

    /// A request without an outcome can no longer take effect, and `members` is the list now.
    pub fn resolved(&mut self, attempt: &Attempt, members: &[pb::Member]) -> Checked {
        if list_of(members) == self.list { Ok(()) } else { self.succeeded(attempt, members) }
    }

    /// A MemberList that was sent at `called_ns` returned.
    pub fn listed(
        &mut self,
        members: &[pb::Member],
        is_linearizable: bool,
        called_ns: u64,
        now: &Circumstances,
    ) -> Checked {
        let shown = list_of(members);
        let is_known = shown == self.list || !is_linearizable && self.earlier.contains(&shown);
        if !is_known || !members.is_sorted_by(|one, next| one.id < next.id) {
            violation!(
                "cluster:member-list",
                "the members are listed as {members:x?}, not as {:x?}",
                self.list
            );
        }
        for member in members {
            let is_right = if member.name.is_empty() {
                let has_started =
                    self.started.contains(&member.id) || now.has_served_since(member.id, called_ns);
                member.client_ur_ls.is_empty() && !(is_linearizable && has_started)
            } else {
                self.started.insert(member.id);
                self.has_published(member, is_linearizable.then_some(called_ns), now)
            };
            if !is_right {
                violation!("cluster:member-list", "{member:x?} is not what that member has published");
            }
        }
        Ok(())
    }

    /// Whether name and client URLs are the member's own (etcd:CL11). A list that was current at `current_ns` has those
    /// of the running process, if that had time to publish them.
    fn has_published(&self, member: &pb::Member, current_ns: Option<u64>, now: &Circumstances) -> bool {
        let Some(life) = now.life(member.id) else { return false };
        // A proposal that is lost with its leader is repeated after its time limit.
        let had_time = current_ns
            .map(|at| at.saturating_sub(8 * SECOND))
            .is_some_and(|at| now.is_settled_since(at) && now.is_reachable_since(member.id, at));
        let all = self.advertised.get(&life.node).map_or(&[][..], Vec::as_slice);
        let first = all.iter().rposition(|(since_ns, _)| had_time && Some(*since_ns) <= life.started_ns);
        member.name == format!("n{}", life.node)
            && all[first.unwrap_or(0)..].iter().any(|(_, urls)| *urls == sorted(&member.client_ur_ls))
    }
}
