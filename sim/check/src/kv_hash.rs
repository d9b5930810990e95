//! `kv:equal-hashes`: members that hash the same revision have the same hash, whatever they have compacted (etcd:MA9).

use std::collections::BTreeMap;

use etched_proto::etcdserverpb::HashKvResponse;

use super::violation::{Checked, violation};

/// The hashes of HashKV responses.
#[derive(Debug, Default)]
pub struct KvHashes {
    /// The hash and the member that reported it first, by revision.
    known: BTreeMap<i64, (u32, u32)>,
}

impl KvHashes {
    /// Member `node` sent this response.
    pub fn received(&mut self, node: u32, response: &HashKvResponse) -> Checked {
        let revision = response.hash_revision;
        let (hash, first) = *self.known.entry(revision).or_insert((response.hash, node));
        if hash != response.hash {
            violation!(
                "kv:equal-hashes",
                "node {node} has the hash {:08x} at revision {revision}, node {first} had {hash:08x}",
                response.hash
            );
        }
        Ok(())
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn hashes_of_the_same_revisions_are_equal() {
        let response = |hash, hash_revision, compact_revision| HashKvResponse {
            hash,
            hash_revision,
            compact_revision,
            ..Default::default()
        };
        let mut hashes = KvHashes::default();
        assert_eq!(hashes.received(1, &response(7, 10, 5)), Ok(()));
        assert_eq!(hashes.received(2, &response(7, 10, 6)), Ok(()));
        assert_eq!(hashes.received(2, &response(9, 11, 5)), Ok(()));
        let violation = hashes.received(3, &response(8, 10, 5)).expect_err("another hash");
        assert_eq!(violation.checker, "kv:equal-hashes");
    }
}
