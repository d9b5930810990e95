//! The digest of format 1, whose members and clients had fewer fields.

use super::hash;
use crate::types::{Digest, Hasher, Member, RetryRecord, Subject};

/// Replaces the hashes of members and clients in a stored sum by today's. A wrong sum stays wrong.
pub(crate) fn convert_sum(sum: Digest, members: &[Member], retries: &[RetryRecord]) -> Digest {
    let members =
        members.iter().map(|one| hash::member(one).wrapping_sub(hash::member_of_format_1(one).finish()));
    let retries = retries.iter().map(|one| hash::retry(one).wrapping_sub(retry(one)));
    members.chain(retries).fold(sum, Digest::wrapping_add)
}

fn retry(record: &RetryRecord) -> Digest {
    let mut hasher = Hasher::new(Subject::Retry);
    for word in [record.client, record.sequence, record.used] {
        hasher.word(word);
    }
    hasher.number(record.revision);
    hash::add_outcome(&mut hasher, &record.outcome);
    hasher.finish()
}
