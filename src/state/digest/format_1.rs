//! The digest of format 1, whose members and clients had fewer fields.

use super::hash;
use crate::types::{Digest, Hasher, Member, RetryRecord, Subject};

/// Replaces the hashes of members and clients in a stored sum by today's. A wrong sum stays wrong.
pub(crate) fn convert_sum(sum: Digest, members: &[Member], retries: &[RetryRecord]) -> Digest {
    let members = members.iter().map(|one| hash::member(one).wrapping_sub(member(one)));
    let retries = retries.iter().map(|one| hash::retry(one).wrapping_sub(retry(one)));
    members.chain(retries).fold(sum, Digest::wrapping_add)
}

fn member(member: &Member) -> Digest {
    let mut hasher = Hasher::new(Subject::Member);
    hasher.word(member.id);
    hasher.bytes(member.name.as_bytes());
    for urls in [&member.peer_urls, &member.client_urls] {
        hasher.word(urls.len() as u64);
        urls.iter().for_each(|url| hasher.bytes(url.as_bytes()));
    }
    hasher.word(u64::from(member.is_learner));
    hasher.finish()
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
