//! The numeric fields of a record in memory, in as few bytes as their values allow.

use super::KeyValueFields;

/// How a record stores its [`ExtraFields`]. The number is the length in bytes.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
#[repr(u8)]
pub(super) enum Layout {
    None = 0,
    /// An update or a delete that is alone in its revision and has no lease.
    Short = 12,
    Full = 40,
}

/// Fields that are stored only if they differ from those of a key's first put without a lease, which
/// is the most frequent kind of record.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) struct ExtraFields {
    pub create_revision: i64,
    pub version: i64,
    pub lease: i64,
    pub previous: i64,
    pub sub: u32,
    pub previous_sub: u32,
}

impl ExtraFields {
    pub const BYTES: usize = Layout::Full as usize;

    pub fn of(fields: KeyValueFields) -> ExtraFields {
        let KeyValueFields { create_revision, mod_revision: _, sub, version, lease, previous, previous_sub } =
            fields;
        ExtraFields { create_revision, version, lease, previous, sub, previous_sub }
    }

    /// The fields of a key's first put at `mod_revision`, without a lease.
    fn of_first_put(mod_revision: i64) -> ExtraFields {
        ExtraFields {
            create_revision: mod_revision,
            version: 1,
            lease: 0,
            previous: 0,
            sub: 0,
            previous_sub: 0,
        }
    }

    /// The shortest layout, and its bytes at the start of the array.
    pub fn encode(self, mod_revision: i64) -> (Layout, [u8; ExtraFields::BYTES]) {
        let mut bytes = [0; ExtraFields::BYTES];
        if self == ExtraFields::of_first_put(mod_revision) {
            return (Layout::None, bytes);
        }
        let age = |revision: i64| mod_revision.wrapping_sub(revision) as u32;
        let short = [age(self.create_revision), self.version as u32, age(self.previous)];
        if self != ExtraFields::of_short(short, mod_revision) {
            return (Layout::Full, self.to_bytes());
        }
        bytes[..Layout::Short as usize].copy_from_slice(short.map(u32::to_ne_bytes).as_flattened());
        (Layout::Short, bytes)
    }

    /// `bytes` begin with what [`ExtraFields::encode`] has returned.
    pub fn decode(layout: Layout, bytes: &[u8], mod_revision: i64) -> ExtraFields {
        match (layout, bytes.as_chunks().0, bytes.first_chunk()) {
            (Layout::Short, [a, b, c, ..], _) => {
                ExtraFields::of_short([*a, *b, *c].map(u32::from_ne_bytes), mod_revision)
            }
            (Layout::Full, _, Some(bytes)) => ExtraFields::from_bytes(bytes),
            _ => ExtraFields::of_first_put(mod_revision),
        }
    }

    fn of_short([create_age, version, previous_age]: [u32; 3], mod_revision: i64) -> ExtraFields {
        ExtraFields {
            create_revision: mod_revision.wrapping_sub(create_age.into()),
            version: version.into(),
            previous: mod_revision.wrapping_sub(previous_age.into()),
            ..ExtraFields::of_first_put(mod_revision)
        }
    }

    fn to_bytes(self) -> [u8; ExtraFields::BYTES] {
        let mut bytes = [0; ExtraFields::BYTES];
        let words = [self.create_revision, self.version, self.lease, self.previous];
        for (word, bytes) in words.iter().zip(bytes.as_chunks_mut().0) {
            *bytes = word.to_ne_bytes();
        }
        bytes[32..36].copy_from_slice(&self.sub.to_ne_bytes());
        bytes[36..].copy_from_slice(&self.previous_sub.to_ne_bytes());
        bytes
    }

    fn from_bytes(bytes: &[u8; ExtraFields::BYTES]) -> ExtraFields {
        let read_i64 = |at: usize| i64::from_ne_bytes(bytes.as_chunks().0[at / 8]);
        let read_u32 = |at: usize| u32::from_ne_bytes(bytes.as_chunks().0[at / 4]);
        ExtraFields {
            create_revision: read_i64(0),
            version: read_i64(8),
            lease: read_i64(16),
            previous: read_i64(24),
            sub: read_u32(32),
            previous_sub: read_u32(36),
        }
    }
}
