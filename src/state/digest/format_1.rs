//! The digest of format 1, whose members and clients had fewer fields.

use super::hash;
use crate::types::{Digest, Hasher, Member, Outcome, RetryRecord, Subject};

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
    match &record.outcome {
        Outcome::Put => hasher.word(1),
        Outcome::DeleteRange(deleted) => {
            hasher.word(2);
            hasher.number(*deleted);
        }
        Outcome::Txn { succeeded, deleted } => {
            hasher.word(3 + u64::from(*succeeded));
            hasher.word(deleted.len() as u64);
            deleted.iter().for_each(|deleted| hasher.number(*deleted));
        }
    }
    hasher.finish()
}
