//! Revisions and the records of the store.

mod batch;
mod extra;
#[cfg(any(test, mutants))]
mod inspect;
mod large;
mod read_ahead;
mod values;

pub(crate) use batch::ValueBatch;
#[cfg(any(test, mutants))]
pub use inspect::set_inline_bytes;
pub(crate) use large::{Pack, PackCache, PackId, PackSummary, Place, RELEASED, Summary, Value, ValueFile};
pub(crate) use read_ahead::read_ahead;
pub(crate) use values::{Reads, Unread, is_unreadable};

use std::borrow::Borrow;
use std::cmp::Ordering;
use std::fmt;
use std::hash::Hash;

use triomphe::ThinArc;

use super::{Digest, Hasher, Subject};
use extra::{ExtraFields, Layout};
use large::Large;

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

/// Values below this size are part of their record, and always in memory. Larger ones can be left on the disk.
const INLINE_BYTES: u16 = 512;

/// The fixed part of a record, followed in memory by its [`ExtraFields`], the key, and an inline value.
/// `checksum` covers all of that, and the summary of a large value.
enum Header {
    Inline { layout: Layout, value_length: u16, checksum: u32, mod_revision: i64 },
    Large { layout: Layout, checksum: u32, large: Box<Large> },
}

const _: () = assert!(size_of::<Header>() == 16);

/// One record: a put or a tombstone. Immutable and reference-counted: index, history, readers and
/// watchers share one allocation, and a clone copies a pointer.
#[derive(Clone)]
pub struct KeyValue(ThinArc<Header, u8>);

/// The CRC-32C of a record. `shape` tells how `slice` is divided.
fn checksum(mod_revision: i64, shape: u32, slice: &[u8]) -> u32 {
    let revision = mod_revision.cast_unsigned();
    crc32c::crc32c_append(revision as u32 ^ (revision >> 32) as u32 ^ shape, slice)
}

fn inline_shape(layout: Layout, value_length: u16) -> u32 {
    u32::from(value_length) | (layout as u32) << 24
}

fn large_shape(layout: Layout, summary: Summary) -> u32 {
    summary.checksum_of_itself() ^ (layout as u32) << 24
}

/// The hash of a record in the state's digest.
fn digest(fields: KeyValueFields, key: &[u8], value: &[u8]) -> Digest {
    let mut hasher = Hasher::new(Subject::Record);
    hasher.number(fields.create_revision);
    hasher.number(fields.mod_revision);
    hasher.word(u64::from(fields.sub));
    hasher.number(fields.version);
    hasher.number(fields.lease);
    hasher.bytes(key);
    mutant!(DigestIgnoresValues => return hasher.finish());
    hasher.bytes(value);
    hasher.finish()
}

/// Begin of the message with which a member ends that has found a damaged record.
pub const DAMAGED_RECORD: &str = "a record was corrupted in memory, so this machine's RAM may be faulty; \
                                  restart this member to reload its data from disk";

impl KeyValue {
    /// Creates a record. The request limit keeps values below 4 GiB.
    pub fn new(fields: KeyValueFields, key: &[u8], value: &[u8]) -> Self {
        let inline_bytes = INLINE_BYTES;
        #[cfg(any(test, mutants))]
        let inline_bytes = inspect::inline_bytes().unwrap_or(inline_bytes);
        let mod_revision = fields.mod_revision;
        let Some(value_length) = u16::try_from(value.len()).ok().filter(|length| *length < inline_bytes)
        else {
            let summary = Summary::of(value, digest(fields, key, value));
            #[cfg(mutants)]
            inspect::remember(summary, value);
            return KeyValue::with_large(fields, key, Large::unsaved(mod_revision, summary, value));
        };
        KeyValue::assemble(fields, key, value, |layout, slice| {
            let checksum = checksum(mod_revision, inline_shape(layout, value_length), slice);
            Header::Inline { layout, value_length, checksum, mod_revision }
        })
    }

    /// Creates a record whose value is on the disk.
    pub(crate) fn stored(fields: KeyValueFields, key: &[u8], summary: Summary, place: Place) -> Self {
        KeyValue::with_large(fields, key, Large::stored(fields.mod_revision, summary, place))
    }

    fn with_large(fields: KeyValueFields, key: &[u8], large: Large) -> Self {
        KeyValue::assemble(fields, key, &[], |layout, slice| {
            let checksum = checksum(fields.mod_revision, large_shape(layout, large.summary), slice);
            Header::Large { layout, checksum, large: Box::new(large) }
        })
    }

    /// `header` gets the layout of the extra fields, and the bytes that follow it.
    fn assemble(
        fields: KeyValueFields,
        key: &[u8],
        inline: &[u8],
        header: impl FnOnce(Layout, &[u8]) -> Header,
    ) -> Self {
        let (layout, extra_bytes) = ExtraFields::of(fields).encode(fields.mod_revision);
        let extra = &extra_bytes[..layout as usize];
        // `ThinArc` copies one contiguous slice.
        let mut stack = [0; STACK_BYTES];
        let length = extra.len() + key.len() + inline.len();
        let Some(joined) = stack.get_mut(..length) else {
            let joined = [extra, key, inline].concat();
            return KeyValue(ThinArc::from_header_and_slice(header(layout, &joined), &joined));
        };
        let (first, rest) = joined.split_at_mut(extra.len());
        first.copy_from_slice(extra);
        rest[..key.len()].copy_from_slice(key);
        rest[key.len()..].copy_from_slice(inline);
        KeyValue(ThinArc::from_header_and_slice(header(layout, joined), joined))
    }

    /// Whether what is in memory of the record is as it was created.
    pub fn is_intact(&self) -> bool {
        let is_whole = |large: &Large| large.in_memory().is_none_or(|value| large.summary.matches(&value));
        self.has_intact_head() && self.large().is_none_or(is_whole)
    }

    /// The same without a large value.
    fn has_intact_head(&self) -> bool {
        let (shape, stored) = match &self.0.header.header {
            Header::Inline { layout, value_length, checksum, .. } => {
                (inline_shape(*layout, *value_length), *checksum)
            }
            Header::Large { layout, checksum, large } => (large_shape(*layout, large.summary), *checksum),
        };
        stored == checksum(self.mod_revision(), shape, &self.0.slice)
    }

    /// Panics if the record has changed in memory, so that nobody receives it. Everything that leaves the member, or
    /// decides what is written, is verified first.
    pub fn verify(&self) {
        self.require(self.is_intact());
    }

    /// The same without a large value.
    pub(crate) fn verify_head(&self) {
        self.require(self.has_intact_head());
    }

    fn require(&self, is_intact: bool) {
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

    /// Whether nothing else keeps the record in memory.
    pub(crate) fn is_unshared(&self) -> bool {
        ThinArc::strong_count(&self.0) == 1
    }

    fn large(&self) -> Option<&Large> {
        match &self.0.header.header {
            Header::Inline { .. } => None,
            Header::Large { large, .. } => Some(large),
        }
    }

    fn mod_revision(&self) -> i64 {
        match &self.0.header.header {
            Header::Inline { mod_revision, .. } => *mod_revision,
            Header::Large { large, .. } => large.mod_revision,
        }
    }

    fn layout(&self) -> Layout {
        let (Header::Inline { layout, .. } | Header::Large { layout, .. }) = &self.0.header.header;
        *layout
    }

    fn extra(&self) -> ExtraFields {
        ExtraFields::decode(self.layout(), &self.0.slice, self.mod_revision())
    }

    /// The key and an inline value.
    fn data(&self) -> (&[u8], &[u8]) {
        let data = &self.0.slice[self.layout() as usize..];
        match &self.0.header.header {
            Header::Inline { value_length, .. } => data.split_at(data.len() - usize::from(*value_length)),
            Header::Large { .. } => (data, &[]),
        }
    }

    /// The key.
    pub fn key(&self) -> &[u8] {
        self.data().0
    }

    /// The length of the value.
    pub(crate) fn value_len(&self) -> usize {
        self.large().map_or_else(|| self.data().1.len(), |large| large.summary.length as usize)
    }

    /// The hash of the record in the state's digest.
    pub(crate) fn digest(&self) -> Digest {
        let (key, inline) = self.data();
        self.large().map_or_else(|| digest(self.fields(), key, inline), |large| large.summary.digest())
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
        self.key().len() + self.value_len()
    }
}

/// May read large values, like [`KeyValue::value`].
impl PartialEq for KeyValue {
    fn eq(&self, other: &Self) -> bool {
        let head = |record: &KeyValue| (record.fields(), record.value_len());
        self.0.heap_ptr() == other.0.heap_ptr()
            || (head(self), self.key()) == (head(other), other.key())
                && *self.read_or_panic() == *other.read_or_panic()
    }
}

impl Eq for KeyValue {}

impl Hash for KeyValue {
    fn hash<H: std::hash::Hasher>(&self, state: &mut H) {
        (self.fields(), self.key(), self.value_len()).hash(state);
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
            self.value_len()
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
