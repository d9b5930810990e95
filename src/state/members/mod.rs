//! The replicated member list: names, URLs and data directories of all members, and the ids of removed ones.

pub mod id;

use im::{OrdMap, OrdSet};

use crate::types::{Error, Member, MemberChange};

/// The member list. A clone copies pointers.
#[derive(Clone, Debug, Default)]
pub struct Members {
    /// Members by id.
    members: OrdMap<u64, Member>,
    /// Ids of removed members. Invariant: none of them is in `members`, because ids are never used again.
    removed: OrdSet<u64>,
}

impl Members {
    /// Restores the list. Errors: the first id that is repeated.
    pub fn restore(members: Vec<Member>, removed: Vec<u64>) -> Result<Members, u64> {
        let mut list = Members::default();
        for member in members {
            let id = member.id;
            if list.members.insert(id, member).is_some() {
                return Err(id);
            }
        }
        for id in removed {
            if list.members.contains_key(&id) || list.removed.insert(id).is_some() {
                return Err(id);
            }
        }
        Ok(list)
    }

    /// All members, by id.
    pub fn iter(&self) -> impl Iterator<Item = &Member> {
        self.members.values()
    }

    /// The member with this id.
    pub fn get(&self, id: u64) -> Option<&Member> {
        self.members.get(&id)
    }

    /// Whether both lists share their content. Two lists that do not may still be equal.
    pub fn is_same(&self, other: &Members) -> bool {
        self.members.ptr_eq(&other.members) && self.removed.ptr_eq(&other.removed)
    }

    /// Whether the member was removed.
    pub fn is_removed(&self, id: u64) -> bool {
        self.removed.contains(&id)
    }

    /// Ids of the removed members, in order.
    pub fn removed(&self) -> impl Iterator<Item = u64> {
        self.removed.iter().copied()
    }

    /// The id of the etcd cluster that this one has taken over. See [`id::etcd_cluster_mark`].
    pub(crate) fn etcd_cluster_id(&self) -> Option<u64> {
        self.removed().find(|found| id::etcd_cluster_mark(*found).iter().all(|id| self.is_removed(*id)))
    }

    /// Whether the change is possible. Errors: MemberNotFound, MemberExists, PeerUrlExists, MemberNotLearner.
    pub fn check(&self, change: &MemberChange) -> Result<(), Error> {
        let is_used = |urls: &[String], id: u64| {
            let others = self.iter().filter(|member| member.id != id);
            others.flat_map(|member| &member.peer_urls).any(|url| urls.contains(url))
        };
        let known = |id: u64| self.get(id).ok_or(Error::MemberNotFound);
        match change {
            MemberChange::Bootstrap(_) => Ok(()),
            MemberChange::Add(member) if self.removed.contains(&member.id) => Err(Error::MemberNotFound),
            MemberChange::Add(member) if self.members.contains_key(&member.id) => Err(Error::MemberExists),
            MemberChange::Add(member) if is_used(&member.peer_urls, member.id) => Err(Error::PeerUrlExists),
            MemberChange::Add(_) => Ok(()),
            MemberChange::Replace { lost, member } => {
                let lost = known(*lost)?;
                let is_unused = !self.removed.contains(&member.id) && !self.members.contains_key(&member.id);
                if !is_unused || is_used(&member.peer_urls, lost.id) {
                    return Err(Error::MemberExists);
                }
                Ok(())
            }
            MemberChange::Remove(id) | MemberChange::KeepOnly(id) => known(*id).map(drop),
            MemberChange::Promote(id) if known(*id)?.is_learner => Ok(()),
            MemberChange::Promote(_) => Err(Error::MemberNotLearner),
            MemberChange::Update { id, peer_urls } => {
                known(*id)?;
                if is_used(peer_urls, *id) { Err(Error::PeerUrlExists) } else { Ok(()) }
            }
        }
    }

    /// Applies a change. Errors as [`Members::check`]; the list is unchanged then.
    pub fn change(&mut self, change: &MemberChange) -> Result<(), Error> {
        self.check(change)?;
        match change {
            MemberChange::Bootstrap(members) => {
                self.members = members.iter().map(|member| (member.id, member.clone())).collect();
            }
            MemberChange::Add(member) => drop(self.members.insert(member.id, member.clone())),
            MemberChange::Remove(id) => self.remove(*id),
            MemberChange::Promote(id) => self.update(*id, |member| member.is_learner = false),
            MemberChange::Update { id, peer_urls } => {
                self.update(*id, |member| member.peer_urls.clone_from(peer_urls));
            }
            MemberChange::Replace { lost, member } => {
                self.remove(*lost);
                self.members.insert(member.id, member.clone());
            }
            MemberChange::KeepOnly(kept) => {
                let others: Vec<u64> = self.members.keys().copied().filter(|id| id != kept).collect();
                others.into_iter().for_each(|id| self.remove(id));
                self.update(*kept, |member| member.is_learner = false);
            }
        }
        Ok(())
    }

    /// A member has started with the name, client URLs and data directory of `published` (etcd:CL11). A removed or
    /// unknown member has no effect.
    pub fn publish(&mut self, published: &Member) {
        self.update(published.id, |member| {
            member.name.clone_from(&published.name);
            member.client_urls.clone_from(&published.client_urls);
            member.directory = published.directory;
        });
    }

    /// The member has acknowledged all log entries below `index`.
    pub fn acknowledge(&mut self, id: u64, index: u64) {
        self.update(id, |member| member.acknowledged = member.acknowledged.max(index));
    }

    fn remove(&mut self, id: u64) {
        self.members.remove(&id);
        self.removed.insert(id);
    }

    fn update(&mut self, id: u64, change: impl FnOnce(&mut Member)) {
        if let Some(member) = self.members.get_mut(&id) {
            change(member);
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn member(id: u64, url: &str) -> Member {
        Member { id, peer_urls: vec![url.to_owned()], ..Member::default() }
    }

    fn two() -> Members {
        let mut members = Members::default();
        members.change(&MemberChange::Bootstrap(vec![member(1, "a"), member(2, "b")])).expect("possible");
        members
    }

    /// etcd:CL11.
    #[test]
    fn publish_changes_only_what_the_member_knows_of_itself() {
        let mut members = two();
        let named = Member { name: "one".into(), directory: 7, ..member(1, "ignored") };
        members.publish(&named);
        members.publish(&member(9, "unknown"));
        let expected = Member { peer_urls: vec!["a".into()], ..named };
        assert_eq!(members.iter().cloned().collect::<Vec<_>>(), [expected, member(2, "b")]);
    }

    /// etcd:CL2, etcd:CL4 and etcd:CL5.
    #[test]
    fn impossible_changes_are_refused() {
        let mut members = two();
        let learner = Member { is_learner: true, ..member(3, "c") };
        members.change(&MemberChange::Add(learner)).expect("possible");
        members.change(&MemberChange::Remove(2)).expect("possible");
        let update = |id, url: &str| MemberChange::Update { id, peer_urls: vec![url.into()] };
        let cases = [
            (MemberChange::Add(member(1, "x")), Error::MemberExists),
            (MemberChange::Add(member(2, "x")), Error::MemberNotFound),
            (MemberChange::Add(member(4, "a")), Error::PeerUrlExists),
            (MemberChange::Remove(2), Error::MemberNotFound),
            (MemberChange::Promote(1), Error::MemberNotLearner),
            (MemberChange::Promote(2), Error::MemberNotFound),
            (update(3, "a"), Error::PeerUrlExists),
            (update(5, "x"), Error::MemberNotFound),
        ];
        for (change, error) in cases {
            assert_eq!(members.change(&change), Err(error), "{change:?}");
        }
        members.change(&MemberChange::Promote(3)).expect("possible");
        members.change(&update(3, "c")).expect("its own URL is free");
        assert!(members.iter().all(|member| !member.is_learner));
    }

    #[test]
    fn a_lost_member_is_replaced_by_a_new_one_at_the_same_urls() {
        let mut members = two();
        let replace = |lost, id, url| MemberChange::Replace { lost, member: member(id, url) };
        for impossible in [replace(2, 1, "b"), replace(2, 3, "a"), replace(4, 3, "b")] {
            assert!(members.change(&impossible).is_err(), "{impossible:?}");
        }
        members.change(&replace(2, 3, "b")).expect("possible");
        assert_eq!(members.iter().map(|member| member.id).collect::<Vec<_>>(), [1, 3]);
        assert!(members.is_removed(2) && members.change(&replace(3, 2, "b")).is_err());
    }

    #[test]
    fn a_member_that_lost_the_others_is_the_only_one() {
        let mut members = two();
        members.change(&MemberChange::KeepOnly(2)).expect("possible");
        assert_eq!(members.iter().map(|member| member.id).collect::<Vec<_>>(), [2]);
        assert_eq!(members.removed().collect::<Vec<_>>(), [1]);
        let restored = Members::restore(members.iter().cloned().collect(), vec![1]).expect("valid");
        assert!(restored.removed().eq(members.removed()));
        assert_eq!(Members::restore(vec![member(1, "a")], vec![1]).err(), Some(1));
    }
}
