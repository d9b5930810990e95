//! Revisions and the records of the store.

use std::borrow::Borrow;
use std::cmp::Ordering;
use std::fmt;

use triomphe::ThinArc;

/// The position of a change in the store's history.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct Revision {
    /// The revision that clients see (`mod_revision`). Each write request that changes something
    /// takes the next one.
    pub main: i64,
    /// Position among the changes of one request, from 0.
    pub sub: u32,
}

/// The numeric fields of a [`KeyValue`].
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Hash)]
pub struct KeyValueFields {
    /// Revision of the put that created the key; 0 in a tombstone.
    pub create_revision: i64,
    /// Main revision of this change.
    pub mod_revision: i64,
    /// Sub-revision of this change.
    pub sub: u32,
    /// 1 for a created key, plus one with each put; 0 in a tombstone.
    pub version: i64,
    /// The attached lease, 0 for none.
    pub lease: i64,
    /// Main revision of the key's previous record, tombstones included; 0 for none. Clients do not
    /// see it. It links the records of one key into a list, newest first.
    pub previous: i64,
    /// Sub-revision of the key's previous record.
    pub previous_sub: u32,
}

/// Records up to this size are assembled on the stack.
const STACK_BYTES: usize = 512;

/// Values from this size on get an allocation of their own, of exactly their size. Allocators round
/// sizes up, and values of exactly 8 or 10 KiB are more frequent than slightly longer ones.
const LARGE_VALUE_BYTES: usize = 4096;

/// The fixed part of a record, followed in memory by [`ExtraFields`] if `has_extra`, the key, and a
/// small value. The variant follows from the value's length, so equal records have equal headers.
#[derive(Clone, PartialEq, Eq, Hash)]
enum Header {
    Small { key_length: u32, has_extra: bool, checksum: u16, mod_revision: i64 },
    Large { key_length: u32, has_extra: bool, checksum: u16, large: Box<Large> },
}

/// Boxed, so that it does not enlarge the header of small records.
#[derive(Clone, PartialEq, Eq, Hash)]
struct Large {
    mod_revision: i64,
    value: Box<[u8]>,
}

const _: () = assert!(size_of::<Header>() == 16);

/// Fields that are stored only if they differ from those of a key's first put without a lease, which
/// is the most frequent kind of record.
#[derive(Clone, Copy, PartialEq, Eq)]
struct ExtraFields {
    create_revision: i64,
    version: i64,
    lease: i64,
    previous: i64,
    sub: u32,
    previous_sub: u32,
}

impl ExtraFields {
    const BYTES: usize = 40;

    fn of(fields: KeyValueFields) -> ExtraFields {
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

    fn to_bytes(self) -> [u8; ExtraFields::BYTES] {
        let mut bytes = [0; ExtraFields::BYTES];
        let words = [self.create_revision, self.version, self.lease, self.previous];
        for (word, bytes) in words.iter().zip(bytes.chunks_exact_mut(8)) {
            bytes.copy_from_slice(&word.to_ne_bytes());
        }
        bytes[32..36].copy_from_slice(&self.sub.to_ne_bytes());
        bytes[36..].copy_from_slice(&self.previous_sub.to_ne_bytes());
        bytes
    }

    fn from_bytes(bytes: &[u8; ExtraFields::BYTES]) -> ExtraFields {
        let read_i64 = |at: usize| {
            let mut word = [0; 8];
            word.copy_from_slice(&bytes[at..at + 8]);
            i64::from_ne_bytes(word)
        };
        let read_u32 = |at: usize| {
            let mut half = [0; 4];
            half.copy_from_slice(&bytes[at..at + 4]);
            u32::from_ne_bytes(half)
        };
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

/// One record: a put or a tombstone. Immutable and reference-counted: index, history, readers and
/// watchers share one allocation, and a clone copies a pointer.
#[derive(Clone, PartialEq, Eq, Hash)]
pub struct KeyValue(ThinArc<Header, u8>);

/// The checksum of a record's parts: CRC-32C, whose halves are combined. It finds every odd number of changed bits,
/// because such a change also changes an odd number of the CRC's bits. Of other changes it misses one in 65,536.
fn checksum(mod_revision: i64, key_length: u32, has_extra: bool, slice: &[u8], large: &[u8]) -> u16 {
    let revision = mod_revision.cast_unsigned();
    let start = revision as u32 ^ (revision >> 32) as u32 ^ key_length ^ u32::from(has_extra) << 31;
    let mut crc = crc32c::crc32c_append(start, slice);
    if !large.is_empty() {
        crc = crc32c::crc32c_append(crc, large);
    }
    (crc ^ crc >> 16) as u16
}

/// Begin of the message with which a member ends that has found a damaged record.
pub const DAMAGED_RECORD: &str = "a record was corrupted in memory, so this machine's RAM may be faulty; \
                                  restart this member to reload its data from disk";

impl KeyValue {
    /// Creates a record. The request limit keeps keys below 4 GiB.
    pub fn new(fields: KeyValueFields, key: &[u8], value: &[u8]) -> Self {
        let key_length = u32::try_from(key.len()).expect("keys are bounded by the request size");
        let extra = ExtraFields::of(fields);
        let has_extra = extra != ExtraFields::of_first_put(fields.mod_revision);
        let extra_bytes = extra.to_bytes();
        let extra = if has_extra { &extra_bytes[..] } else { &[] };
        let mod_revision = fields.mod_revision;
        let (small, large) =
            if value.len() < LARGE_VALUE_BYTES { (value, &[][..]) } else { (&[][..], value) };
        let header = |slice: &[u8]| {
            let checksum = checksum(mod_revision, key_length, has_extra, slice, large);
            if large.is_empty() {
                return Header::Small { key_length, has_extra, checksum, mod_revision };
            }
            let large = Box::new(Large { mod_revision, value: large.into() });
            Header::Large { key_length, has_extra, checksum, large }
        };
        // `ThinArc` copies one contiguous slice.
        let mut stack = [0; STACK_BYTES];
        let length = extra.len() + key.len() + small.len();
        let Some(joined) = stack.get_mut(..length) else {
            let joined = [extra, key, small].concat();
            return KeyValue(ThinArc::from_header_and_slice(header(&joined), &joined));
        };
        let (first, rest) = joined.split_at_mut(extra.len());
        first.copy_from_slice(extra);
        rest[..key.len()].copy_from_slice(key);
        rest[key.len()..].copy_from_slice(small);
        KeyValue(ThinArc::from_header_and_slice(header(joined), joined))
    }

    /// Whether the record is in memory as it was created.
    pub fn is_intact(&self) -> bool {
        let (key_length, has_extra, stored, large) = match &self.0.header.header {
            Header::Small { key_length, has_extra, checksum, .. } => {
                (*key_length, *has_extra, *checksum, &[][..])
            }
            Header::Large { key_length, has_extra, checksum, large } => {
                (*key_length, *has_extra, *checksum, &*large.value)
            }
        };
        stored == checksum(self.mod_revision(), key_length, has_extra, &self.0.slice, large)
    }

    /// Panics if the record has changed in memory, so that nobody receives it. Everything that leaves the member, or
    /// decides what is written, is verified first.
    pub fn verify(&self) {
        let is_intact = self.is_intact();
        mutant!(RecordsNotVerified if !is_intact => return);
        assert!(is_intact, "{DAMAGED_RECORD} (revision {})", self.mod_revision());
    }

    /// Creates a tombstone (etcd:D5), which has only a key and revisions. `previous` is the revision
    /// of the deleted record, the default for none.
    pub fn tombstone(key: &[u8], revision: Revision, previous: Revision) -> Self {
        let fields = KeyValueFields {
            mod_revision: revision.main,
            sub: revision.sub,
            previous: previous.main,
            previous_sub: previous.sub,
            ..KeyValueFields::default()
        };
        KeyValue::new(fields, key, &[])
    }

    /// The record with one other bit, as a fault of the memory would leave it. Bits count from the end of the value. For
    /// tests.
    #[cfg(any(test, mutants))]
    pub fn with_flipped_bit(&self, bit: usize) -> KeyValue {
        let mut header = self.0.header.header.clone();
        let mut slice = self.0.slice.to_vec();
        let large = match &mut header {
            Header::Large { large, .. } => &mut large.value[..],
            Header::Small { .. } => &mut [],
        };
        let (byte, mask) = (bit / 8, 1 << (bit % 8));
        match byte.checked_sub(large.len()) {
            None => large.iter_mut().rev().skip(byte).take(1).for_each(|byte| *byte ^= mask),
            Some(byte) => slice.iter_mut().rev().skip(byte).take(1).for_each(|byte| *byte ^= mask),
        }
        KeyValue(ThinArc::from_header_and_slice(header, &slice))
    }

    /// Whether nothing else keeps the record in memory.
    #[cfg(test)]
    pub(crate) fn is_unshared(&self) -> bool {
        ThinArc::strong_count(&self.0) == 1
    }

    fn mod_revision(&self) -> i64 {
        match &self.0.header.header {
            Header::Small { mod_revision, .. } => *mod_revision,
            Header::Large { large, .. } => large.mod_revision,
        }
    }

    fn has_extra(&self) -> bool {
        let (Header::Small { has_extra, .. } | Header::Large { has_extra, .. }) = &self.0.header.header;
        *has_extra
    }

    fn extra(&self) -> ExtraFields {
        match self.0.slice.first_chunk() {
            Some(bytes) if self.has_extra() => ExtraFields::from_bytes(bytes),
            _ => ExtraFields::of_first_put(self.mod_revision()),
        }
    }

    fn key_length(&self) -> usize {
        let (Header::Small { key_length, .. } | Header::Large { key_length, .. }) = &self.0.header.header;
        *key_length as usize
    }

    /// The key, followed by a small value.
    fn data(&self) -> &[u8] {
        &self.0.slice[if self.has_extra() { ExtraFields::BYTES } else { 0 }..]
    }

    /// The key.
    pub fn key(&self) -> &[u8] {
        &self.data()[..self.key_length()]
    }

    /// The value; empty in a tombstone.
    pub fn value(&self) -> &[u8] {
        match &self.0.header.header {
            Header::Small { .. } => &self.data()[self.key_length()..],
            Header::Large { large, .. } => &large.value,
        }
    }

    /// The numeric fields.
    pub fn fields(&self) -> KeyValueFields {
        let ExtraFields { create_revision, version, lease, previous, sub, previous_sub } = self.extra();
        let mod_revision = self.mod_revision();
        KeyValueFields { create_revision, mod_revision, sub, version, lease, previous, previous_sub }
    }

    /// The revision of this change.
    pub fn revision(&self) -> Revision {
        Revision { main: self.mod_revision(), sub: self.extra().sub }
    }

    /// The revision of the key's previous record, if it had one.
    pub fn previous(&self) -> Option<Revision> {
        let ExtraFields { previous, previous_sub, .. } = self.extra();
        (previous != 0).then_some(Revision { main: previous, sub: previous_sub })
    }

    /// Whether this is a delete.
    pub fn is_tombstone(&self) -> bool {
        self.extra().version == 0
    }

    /// Whether this put created its key (etcd:W25).
    pub fn is_create(&self) -> bool {
        let extra = self.extra();
        extra.version != 0 && extra.create_revision == self.mod_revision()
    }

    /// Size of key and value.
    pub fn data_bytes(&self) -> usize {
        self.key().len() + self.value().len()
    }
}

impl fmt::Debug for KeyValue {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let fields = self.fields();
        write!(
            f,
            "{}@{}.{} v{} ({} B)",
            self.key().escape_ascii(),
            fields.mod_revision,
            fields.sub,
            fields.version,
            self.value().len()
        )
    }
}

/// A record that is compared by its key alone. An ordered set of these is a map from key to record
/// without a second copy of the key.
#[derive(Clone, Debug)]
pub struct ByKey(pub KeyValue);

impl Borrow<[u8]> for ByKey {
    fn borrow(&self) -> &[u8] {
        self.0.key()
    }
}

impl PartialEq for ByKey {
    fn eq(&self, other: &Self) -> bool {
        self.0.key() == other.0.key()
    }
}

impl Eq for ByKey {}

impl PartialOrd for ByKey {
    fn partial_cmp(&self, other: &Self) -> Option<Ordering> {
        Some(self.cmp(other))
    }
}

impl Ord for ByKey {
    fn cmp(&self, other: &Self) -> Ordering {
        self.0.key().cmp(other.0.key())
    }
}

/// One change as watchers see it.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Event {
    /// The new record: a put or a tombstone.
    pub kv: KeyValue,
    /// The record that it replaced, unless that was a tombstone.
    pub prev_kv: Option<KeyValue>,
}

#[cfg(test)]
mod tests;
