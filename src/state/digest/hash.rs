//! Hashes of the parts of the state.
//!
//! The hash function is our own and not cryptographic: two lanes of multiply and mix. Members of
//! different builds compare digests, so neither the function nor the order of fields may change.

use crate::types::{
    Alarm, AlarmCause, Digest, Downgrade, KeyValue, LeaseRecord, Member, Outcome, RetryRecord, Role, User,
};

const SEEDS: [u64; 2] = [0x9e37_79b9_7f4a_7c15, 0xc2b2_ae3d_27d4_eb4f];
const FACTORS: [u64; 2] = [0xff51_afd7_ed55_8ccd, 0xd6e8_feb8_6659_fd93];

/// The type of a hashed value. Part of the hash, so that equal bytes of different types differ.
#[derive(Clone, Copy)]
#[repr(u64)]
pub(super) enum Subject {
    Record = 1,
    Lease = 2,
    Member = 3,
    Event = 4,
    Compaction = 5,
    State = 6,
    Retry = 7,
    User = 8,
    Role = 9,
    Auth = 10,
    RemovedMember = 11,
    Alarm = 12,
    Downgrade = 13,
}

/// Hashes a sequence of numbers and byte strings.
pub(super) struct Hasher([u64; 2]);

impl Hasher {
    pub fn new(subject: Subject) -> Self {
        let mut hasher = Hasher(SEEDS);
        hasher.word(subject as u64);
        hasher
    }

    pub fn word(&mut self, word: u64) {
        for (lane, factor) in self.0.iter_mut().zip(FACTORS) {
            let mixed = (*lane ^ word).wrapping_mul(factor);
            *lane = mixed ^ (mixed >> 29);
            *lane = lane.rotate_left(23);
        }
    }

    pub fn number(&mut self, number: i64) {
        self.word(number.cast_unsigned());
    }

    /// The length comes first, so that two sequences of strings never have the same words.
    pub fn bytes(&mut self, bytes: &[u8]) {
        self.word(bytes.len() as u64);
        let (words, rest) = bytes.as_chunks::<8>();
        for word in words {
            self.word(u64::from_le_bytes(*word));
        }
        let mut last = [0; 8];
        last[..rest.len()].copy_from_slice(rest);
        self.word(u64::from_le_bytes(last));
    }

    pub fn finish(mut self) -> Digest {
        self.word(SEEDS[1]);
        self.word(SEEDS[0]);
        u128::from(self.0[0]) << 64 | u128::from(self.0[1])
    }

    pub fn digest(&mut self, digest: Digest) {
        self.word((digest >> 64) as u64);
        self.word(digest as u64);
    }
}

pub(in crate::state) fn record(record: &KeyValue) -> Digest {
    let fields = record.fields();
    let mut hasher = Hasher::new(Subject::Record);
    hasher.number(fields.create_revision);
    hasher.number(fields.mod_revision);
    hasher.word(u64::from(fields.sub));
    hasher.number(fields.version);
    hasher.number(fields.lease);
    hasher.bytes(record.key());
    mutant!(DigestIgnoresValues => return hasher.finish());
    hasher.bytes(record.value());
    hasher.finish()
}

pub(in crate::state) fn lease(lease: &LeaseRecord) -> Digest {
    let mut hasher = Hasher::new(Subject::Lease);
    hasher.number(lease.id);
    hasher.number(lease.ttl);
    // A deadline is never 0, because it includes `LEASE_GRACE_MS`.
    hasher.word(lease.deadline.unwrap_or(0));
    hasher.finish()
}

pub(in crate::state) fn retry(record: &RetryRecord) -> Digest {
    let mut hasher = Hasher::new(Subject::Retry);
    for word in [record.user, record.client, record.sequence, record.used] {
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

pub(super) fn member(member: &Member) -> Digest {
    let mut hasher = Hasher::new(Subject::Member);
    hasher.word(member.id);
    hasher.bytes(member.name.as_bytes());
    for urls in [&member.peer_urls, &member.client_urls] {
        hasher.word(urls.len() as u64);
        for url in urls {
            hasher.bytes(url.as_bytes());
        }
    }
    hasher.word(u64::from(member.is_learner));
    hasher.word(member.directory);
    hasher.word(member.acknowledged);
    hasher.finish()
}

pub(super) fn removed_member(id: u64) -> Digest {
    let mut hasher = Hasher::new(Subject::RemovedMember);
    hasher.word(id);
    hasher.finish()
}

pub(in crate::state) fn user(user: &User) -> Digest {
    let mut hasher = Hasher::new(Subject::User);
    hasher.word(user.id);
    hasher.bytes(user.name.as_bytes());
    hasher.bytes(&user.password_hash);
    hasher.word(u64::from(user.no_password));
    hasher.word(user.password_revision);
    hasher.word(user.roles.len() as u64);
    for role in &user.roles {
        hasher.bytes(role.as_bytes());
    }
    hasher.finish()
}

pub(in crate::state) fn role(role: &Role) -> Digest {
    let mut hasher = Hasher::new(Subject::Role);
    hasher.bytes(role.name.as_bytes());
    hasher.word(role.permissions.len() as u64);
    for permission in &role.permissions {
        hasher.word(u64::from(permission.access.reads()) | u64::from(permission.access.writes()) << 1);
        hasher.bytes(&permission.range.key);
        mutant!(DigestIgnoresRangeEnds => continue);
        hasher.bytes(&permission.range.range_end);
    }
    hasher.finish()
}

pub(in crate::state) fn alarm(alarm: &Alarm) -> Digest {
    let mut hasher = Hasher::new(Subject::Alarm);
    hasher.number(i64::from(alarm.kind.0));
    hasher.word(alarm.member);
    hasher.word(match alarm.cause {
        AlarmCause::Operator => 1,
        AlarmCause::Quota => 2,
        AlarmCause::Memory => 3,
        AlarmCause::Disk => 4,
    });
    hasher.finish()
}

pub(super) fn auth(enabled: bool, enabled_revision: u64, revision: u64) -> Digest {
    let mut hasher = Hasher::new(Subject::Auth);
    hasher.word(u64::from(enabled));
    hasher.word(enabled_revision);
    hasher.word(revision);
    hasher.finish()
}

pub(super) fn downgrade(downgrade: Downgrade) -> Digest {
    let mut hasher = Hasher::new(Subject::Downgrade);
    hasher.word(downgrade.target.major);
    hasher.word(downgrade.target.minor);
    hasher.word(u64::from(downgrade.newer_level));
    hasher.finish()
}

#[cfg(test)]
mod tests {
    use super::lease;
    use crate::types::LeaseRecord;

    /// Members of different builds compare digests, so this value must never change.
    #[test]
    fn hash_is_fixed() {
        let of = |id, ttl, deadline| lease(&LeaseRecord { id, ttl, deadline });
        assert_eq!(of(1, 2, None), of(1, 2, None));
        assert_ne!(of(1, 2, None), of(2, 1, None));
        assert_ne!(of(1, 2, None), of(1, 2, Some(1)));
        assert_eq!(format!("{:032x}", of(7, 60, Some(60_050))), "57c38e2c2c5fb16f578578837fca4148");
    }
}
