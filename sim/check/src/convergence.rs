//! `cluster:convergence`: at the end of a run all healthy members have the same state.

use super::violation::{Checked, violation};

/// The state of one member at the end of a run.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct EndState {
    /// The member's node.
    pub node: u32,
    /// Index of the last applied entry.
    pub applied: Option<u64>,
    /// The store's revision.
    pub revision: i64,
    /// Digest of the replicated state.
    pub digest: u128,
    /// 0, or the hash of the records. Unlike the digest, it covers all records that are not
    /// compacted, so members differ if one of them keeps a compacted record or loses another.
    pub records_hash: u32,
    /// Size of the records in memory. Equal only after every member has removed all compacted records.
    pub bytes: usize,
    /// The compact revision to which `size` belongs. A later compaction may follow before the run ends.
    pub compact_revision: i64,
    /// Size of the store as the member counts it for the quota, less a recount of its v2 data.
    pub size: u64,
}

/// Checks that the members in `ends` have converged.
pub fn check_convergence(ends: &[EndState]) -> Checked {
    let Some(first) = ends.first() else { return Ok(()) };
    for other in &ends[1..] {
        if (EndState { node: first.node, ..*other }) != *first {
            violation!("cluster:convergence", "after the heal {first:x?} and {other:x?} differ");
        }
    }
    Ok(())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn members_must_end_equal() {
        let end = |node, digest| EndState {
            node,
            applied: Some(9),
            revision: 4,
            digest,
            records_hash: 5,
            bytes: 6,
            compact_revision: 2,
            size: 7,
        };
        assert_eq!(check_convergence(&[end(1, 7), end(2, 7), end(3, 7)]), Ok(()));
        assert_eq!(check_convergence(&[end(1, 7), end(2, 8)]).unwrap_err().checker, "cluster:convergence");
        let kept_record = EndState { records_hash: 0, ..end(2, 7) };
        assert_eq!(check_convergence(&[end(1, 7), kept_record]).unwrap_err().checker, "cluster:convergence");
    }
}
