//! `cluster:member-list`: MemberList returns all members by id, each with its URLs. A member has its name and
//! client URLs from its first start on, and neither before (etcd:CL6, etcd:CL7). A later start may add a URL.

use etched_proto::etcdserverpb::Member;

use super::header::Headers;
use crate::violation::{Checked, violation};

impl Headers {
    /// A client received `members`. `expected` are the members of the cluster by node, without their ids, with
    /// the URLs of all their starts.
    pub fn members_listed(&self, members: &[Member], expected: &[(u32, Member)]) -> Checked {
        let is_sorted = members.is_sorted_by_key(|member| member.id);
        let is_expected = |(node, expected): &(u32, Member)| {
            let of_node = |member: &&Member| member.peer_ur_ls == expected.peer_ur_ls;
            members.iter().find(of_node).is_some_and(|member| {
                let last = Member { id: member.id, ..expected.clone() };
                let first = Member { client_ur_ls: last.client_ur_ls[..1].to_vec(), ..last.clone() };
                let unstarted = Member { name: String::new(), client_ur_ls: Vec::new(), ..last.clone() };
                let has_id = self.member_ids().all(|(other, id)| other != *node || id == member.id);
                has_id && [last, first, unstarted].contains(member)
            })
        };
        if !is_sorted || members.len() != expected.len() || !expected.iter().all(is_expected) {
            violation!("cluster:member-list", "the members are listed as {members:?}, not as {expected:?}");
        }
        Ok(())
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn member(id: u64) -> Member {
        Member {
            id,
            name: format!("n{id}"),
            peer_ur_ls: vec![format!("http://{id}:2380")],
            client_ur_ls: vec![format!("http://{id}:2379")],
            is_learner: false,
        }
    }

    #[test]
    fn lists_have_every_member_with_all_fields() {
        let headers = Headers::default();
        let expected = [(1, member(1)), (2, member(2))];
        let unstarted = Member { name: String::new(), client_ur_ls: Vec::new(), ..member(2) };
        assert_eq!(headers.members_listed(&[member(1), member(2)], &expected), Ok(()));
        assert_eq!(headers.members_listed(&[member(1), unstarted], &expected), Ok(()));
        let half = Member { name: String::new(), ..member(2) };
        let learner = Member { is_learner: true, ..member(2) };
        for wrong in
            [vec![member(1)], vec![member(2), member(1)], vec![member(1), half], vec![member(1), learner]]
        {
            assert!(headers.members_listed(&wrong, &expected).is_err(), "{wrong:?}");
        }
    }
}
