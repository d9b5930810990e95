//! A strict reader of the bbolt files that members write. It shares no code with the product, and demands what bbolt's
//! own check does: valid meta pages, ordered keys, and every page reachable exactly once.

use std::collections::{BTreeMap, BTreeSet};

const PAGE: usize = 4096;
/// Length of a page's head, and of each of its elements.
const HEAD: usize = 16;
const BRANCH: usize = 1;
const LEAF: usize = 2;
const META: usize = 4;

/// Keys and values, in order.
pub type Records<'f> = Vec<(&'f [u8], &'f [u8])>;

/// The buckets of `file` by name.
pub fn read(file: &[u8]) -> Result<BTreeMap<&[u8], Records<'_>>, String> {
    root(file, 0)?;
    let mut walk = Walk { file, seen: BTreeSet::from([0, 1]) };
    let mut buckets = BTreeMap::new();
    for (name, value) in walk.tree(root(file, 1)?, true)? {
        buckets.insert(name, walk.tree(number(value, 0, 8)?, false)?);
    }
    match (0..file.len() / PAGE).find(|page| !walk.seen.contains(page)) {
        Some(page) => Err(format!("page {page} is unreachable")),
        None => Ok(buckets),
    }
}

/// The checksum that belongs in a meta page.
pub fn meta_checksum(page: &[u8]) -> u64 {
    let fnv = |hash: u64, byte: &u8| (hash ^ u64::from(*byte)).wrapping_mul(0x100_0000_01b3);
    page[HEAD..72].iter().fold(0xcbf2_9ce4_8422_2325, fnv)
}

/// The root that the meta page `id` names.
fn root(file: &[u8], id: usize) -> Result<usize, String> {
    let page = slice(file, id * PAGE, PAGE)?;
    let fields = [
        ("id", 0, 8, id),
        ("kind", 8, 2, META),
        ("magic number", 16, 4, 0xed0c_daed),
        ("version", 20, 4, 2),
        ("page size", 24, 4, PAGE),
        ("free list", 48, 8, usize::MAX),
        ("number of pages", 56, 8, file.len() / PAGE),
        ("checksum", 72, 8, meta_checksum(page) as usize),
    ];
    match fields.iter().find(|(_, at, length, right)| number(page, *at, *length) != Ok(*right)) {
        Some((name, ..)) => Err(format!("the {name} in meta page {id} is wrong")),
        None => number(page, 32, 8),
    }
}

struct Walk<'f> {
    file: &'f [u8],
    seen: BTreeSet<usize>,
}

impl<'f> Walk<'f> {
    fn tree(&mut self, id: usize, has_buckets: bool) -> Result<Records<'f>, String> {
        let head = slice(self.file, id.saturating_mul(PAGE), HEAD)?;
        let (kind, count, overflow) = (number(head, 8, 2)?, number(head, 10, 2)?, number(head, 12, 4)?);
        let page = slice(self.file, id * PAGE, (1 + overflow) * PAGE)?;
        let is_valid = number(head, 0, 8)? == id && (kind == LEAF || kind == BRANCH && count >= 2);
        if !is_valid || !(id..=id + overflow).all(|page| self.seen.insert(page)) {
            return Err(format!("page {id} has a wrong head or is used twice"));
        }
        let mut records = Vec::new();
        for at in (1..=count).map(|element| element * HEAD) {
            let field = |index: usize| number(page, at + 4 * index, 4);
            let is_right = if kind == LEAF {
                let key = slice(page, at + field(1)?, field(2)?)?;
                records.push((key, slice(page, at + field(1)? + key.len(), field(3)?)?));
                field(0)? == usize::from(has_buckets)
            } else {
                let child = self.tree(number(page, at + 8, 8)?, has_buckets)?;
                records.extend_from_slice(&child);
                child.first().map(|first| first.0) == Some(slice(page, at + field(0)?, field(1)?)?)
            };
            if !is_right {
                return Err(format!("the element at {at} of page {id} has wrong flags or a wrong first key"));
            }
        }
        if !records.is_sorted_by(|left, right| left.0 < right.0) {
            return Err(format!("the keys below page {id} are out of order"));
        }
        Ok(records)
    }
}

fn slice(bytes: &[u8], at: usize, length: usize) -> Result<&[u8], String> {
    bytes
        .get(at..at.saturating_add(length))
        .ok_or_else(|| format!("{length} bytes at {at} are out of bounds"))
}

fn number(bytes: &[u8], at: usize, length: usize) -> Result<usize, String> {
    Ok(slice(bytes, at, length)?.iter().rev().fold(0, |number, byte| number << 8 | usize::from(*byte)))
}
