//! etcd's member and cluster ids (etcd:CL9).

use sha1::{Digest, Sha1};

use crate::types::Digest as StateDigest;

/// A member's id: the first eight bytes, big endian, of the SHA-1 over its sorted peer URLs and the
/// cluster token.
pub fn member_id(peer_urls: &[String], token: &str) -> u64 {
    let mut urls: Vec<&str> = peer_urls.iter().map(String::as_str).collect();
    urls.sort_unstable();
    let mut hash = Sha1::new();
    hash.update(urls.concat());
    hash.update(token);
    first_eight(&hash.finalize())
}

/// The id of a member that is added to a running cluster: as [`member_id`], with the time in Unix seconds instead of
/// the token.
pub fn added_member_id(peer_urls: &[String], seconds: i128) -> u64 {
    member_id(peer_urls, &seconds.to_string())
}

/// A cluster's id: the first eight bytes, big endian, of the SHA-1 over its sorted member ids.
pub fn cluster_id(member_ids: &[u64]) -> u64 {
    let mut ids = member_ids.to_vec();
    ids.sort_unstable();
    let mut hash = Sha1::new();
    for id in ids {
        hash.update(id.to_be_bytes());
    }
    first_eight(&hash.finalize())
}

/// The id of a cluster whose first state has this digest. Differs from that of a cluster which began without data.
pub fn restored_cluster_id(member_ids: &[u64], digest: StateDigest) -> u64 {
    let mut hash = Sha1::new();
    hash.update(cluster_id(member_ids).to_be_bytes());
    hash.update(digest.to_be_bytes());
    first_eight(&hash.finalize())
}

/// Two ids that stand among the removed members of a cluster which has taken over the etcd cluster `cluster_id`. In that
/// place the id reaches every member through checkpoints and snapshots of any release, and ends with the cluster.
pub(crate) fn etcd_cluster_mark(cluster_id: u64) -> [u64; 2] {
    [cluster_id, member_id(&[], &format!("etcd cluster {cluster_id:x}"))]
}

fn first_eight(hash: &[u8]) -> u64 {
    hash.iter().take(8).fold(0, |id, byte| id << 8 | u64::from(*byte))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn ids_equal_etcds_for_a_default_member() {
        let id = member_id(&["http://localhost:2380".to_string()], "etcd-cluster");
        assert_eq!(format!("{id:x}"), "8e9e05c52164694d");
        assert_eq!(format!("{:x}", cluster_id(&[id])), "cdf818194e3a8c32");
    }
}
