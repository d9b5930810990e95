//! Heads of pages, their elements, and the meta page. All numbers are little-endian.

/// Length of the pages that are written. Files with other lengths can be read.
pub const PAGE_BYTES: usize = 4096;
/// Length of a page's head.
pub(super) const HEAD_BYTES: usize = 16;
/// Length of an element, which describes one record or one child.
pub(super) const ELEMENT_BYTES: usize = 16;
/// Flag of a leaf element whose value is a bucket.
pub(super) const IS_BUCKET: u32 = 1;
/// Length of a bucket's value: the number of its root page, and a counter that etcd does not use.
pub(super) const BUCKET_BYTES: usize = 16;

/// Kinds of pages.
pub(super) const BRANCH: u16 = 1;
pub(super) const LEAF: u16 = 2;
const META: u16 = 4;

const MAGIC: u32 = 0xed0c_daed;
const VERSION: u32 = 2;
/// Stands for the number of the page with the list of free pages, if a file has none.
const NO_FREE_LIST: u64 = u64::MAX;
/// Length of a meta page's content without the checksum.
const CHECKED_BYTES: usize = 56;
/// Length of a meta page's content.
pub(super) const META_BYTES: usize = CHECKED_BYTES + 8;

/// The head of a page.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) struct Head {
    pub number: u64,
    pub kind: u16,
    /// Number of elements.
    pub count: u16,
    /// Number of further pages that this one covers.
    pub overflow: u32,
}

impl Head {
    pub fn encode(self, into: &mut Vec<u8>) {
        into.extend(self.number.to_le_bytes());
        into.extend(self.kind.to_le_bytes());
        into.extend(self.count.to_le_bytes());
        into.extend(self.overflow.to_le_bytes());
    }

    pub fn decode(bytes: &[u8; HEAD_BYTES]) -> Head {
        let [n0, n1, n2, n3, n4, n5, n6, n7, k0, k1, c0, c1, o0, o1, o2, o3] = *bytes;
        Head {
            number: u64::from_le_bytes([n0, n1, n2, n3, n4, n5, n6, n7]),
            kind: u16::from_le_bytes([k0, k1]),
            count: u16::from_le_bytes([c0, c1]),
            overflow: u32::from_le_bytes([o0, o1, o2, o3]),
        }
    }
}

/// The content of a meta page.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) struct Meta {
    pub page_bytes: u32,
    /// Root page of the tree of buckets.
    pub root: u64,
    /// Number of pages.
    pub pages: u64,
    /// Number of the transaction that wrote the page.
    pub transaction: u64,
}

impl Meta {
    /// Appends the meta page with this number.
    pub fn encode_page(&self, number: u64, into: &mut Vec<u8>) {
        let end = into.len() + PAGE_BYTES;
        Head { number, kind: META, count: 0, overflow: 0 }.encode(into);
        let start = into.len();
        for number in [MAGIC, VERSION, self.page_bytes, 0] {
            into.extend(number.to_le_bytes());
        }
        for number in [self.root, 0, NO_FREE_LIST, self.pages, self.transaction] {
            into.extend(number.to_le_bytes());
        }
        let checksum = fnv1a(&into[start..]);
        into.extend(checksum.to_le_bytes());
        into.resize(end, 0);
    }

    /// Reads the content of a meta page. `None` if it is not valid.
    pub fn decode(bytes: &[u8; META_BYTES]) -> Option<Meta> {
        let (checked, checksum) = bytes.split_first_chunk::<CHECKED_BYTES>()?;
        let is_valid = u32_at(checked, 0) == Some(MAGIC)
            && u32_at(checked, 4) == Some(VERSION)
            && u64_at(checksum, 0) == Some(fnv1a(checked));
        let meta = Meta {
            page_bytes: u32_at(checked, 8)?,
            root: u64_at(checked, 16)?,
            pages: u64_at(checked, 40)?,
            transaction: u64_at(checked, 48)?,
        };
        is_valid.then_some(meta)
    }
}

/// The 64-bit hash FNV-1a.
fn fnv1a(bytes: &[u8]) -> u64 {
    let step = |hash: u64, byte: &u8| (hash ^ u64::from(*byte)).wrapping_mul(0x0000_0100_0000_01b3);
    bytes.iter().fold(0xcbf2_9ce4_8422_2325, step)
}

/// The number at offset `at` of `bytes`, if they have it.
pub(super) fn u32_at(bytes: &[u8], at: usize) -> Option<u32> {
    bytes.get(at..)?.first_chunk().map(|bytes| u32::from_le_bytes(*bytes))
}

/// The number at offset `at` of `bytes`, if they have it.
pub(super) fn u64_at(bytes: &[u8], at: usize) -> Option<u64> {
    bytes.get(at..)?.first_chunk().map(|bytes| u64::from_le_bytes(*bytes))
}
