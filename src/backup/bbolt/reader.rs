//! Reads files that anybody may have made or damaged. Memory is bounded by the longest page on the way to a record.

use std::io;

use super::page::{
    BRANCH, BUCKET_BYTES, ELEMENT_BYTES, HEAD_BYTES, Head, IS_BUCKET, LEAF, META_BYTES, Meta, u32_at, u64_at,
};

/// Lengths of pages that bbolt may choose, which are those of the operating system.
const PAGE_LENGTHS: std::ops::RangeInclusive<u32> = 1024..=65_536;
/// Maximum height of a tree. Real files have less than ten levels.
const MAX_HEIGHT: usize = 40;
/// Maximum number of buckets. etcd has twelve. Bounds the time for a file whose buckets share their pages.
const MAX_BUCKETS: usize = 100;

/// The bytes of a file.
pub trait Source {
    /// Length of the file.
    fn file_bytes(&self) -> u64;
    /// Fills `buffer` from `offset`, which with the buffer's length is inside the file.
    fn read(&self, offset: u64, buffer: &mut [u8]) -> io::Result<()>;
}

impl Source for [u8] {
    fn file_bytes(&self) -> u64 {
        self.len() as u64
    }

    fn read(&self, offset: u64, buffer: &mut [u8]) -> io::Result<()> {
        let rest = usize::try_from(offset).ok().and_then(|offset| self.get(offset..));
        let bytes = rest.and_then(|rest| rest.get(..buffer.len()));
        buffer.copy_from_slice(bytes.ok_or(io::ErrorKind::UnexpectedEof)?);
        Ok(())
    }
}

/// The reason why a file cannot be read.
#[derive(Debug, thiserror::Error)]
pub enum FileError {
    /// The operating system cannot read it.
    #[error(transparent)]
    Io(#[from] io::Error),
    /// Its content is not valid.
    #[error("{0}")]
    Damaged(String),
}

fn damaged(reason: String) -> FileError {
    FileError::Damaged(reason)
}

/// An open file.
pub struct Reader<'s, S: Source + ?Sized> {
    source: &'s S,
    meta: Meta,
}

/// A bucket of a file.
#[derive(Clone, Debug)]
pub struct Bucket(Tree);

#[derive(Clone, Debug)]
enum Tree {
    /// The number of the root page.
    Root(u64),
    /// The only page of a small bucket, which lies in the bucket's value.
    Inline(Vec<u8>),
}

/// Takes a record: its flags, key and value, and the offset of the value in the file unless its bucket is inline.
type Visit<'v> = dyn FnMut(u32, &[u8], &[u8], Option<u64>) -> Result<(), FileError> + 'v;

/// A walk through one tree.
struct Walk {
    /// Pages that may still be visited. Bounds the time for a file whose pages refer to each other in circles.
    pages_left: u64,
    /// The key of the last record.
    last_key: Option<Vec<u8>>,
}

impl<'s, S: Source + ?Sized> Reader<'s, S> {
    /// Reads the meta pages. Errors: no meta page is valid, or the file is shorter than they say.
    pub fn open(source: &'s S) -> Result<Self, FileError> {
        // The second meta page lies behind the first one, whose length is unknown if it is damaged.
        let lengths = (0..).map(|power| PAGE_LENGTHS.start() << power);
        let lengths = lengths.take_while(|length| PAGE_LENGTHS.contains(length));
        let mut newest: Option<Meta> = None;
        for offset in std::iter::once(0).chain(lengths) {
            let found = meta_at(source, u64::from(offset))?;
            let found = found.filter(|meta| offset == 0 || meta.page_bytes == offset);
            if found.is_some_and(|meta| newest.is_none_or(|newest| newest.transaction < meta.transaction)) {
                newest = found;
            }
        }
        let meta = newest.ok_or_else(|| damaged("it has no valid meta page".to_owned()))?;
        if !PAGE_LENGTHS.contains(&meta.page_bytes) || !meta.page_bytes.is_power_of_two() {
            return Err(damaged(format!("it has an invalid page size of {}", meta.page_bytes)));
        }
        let (needed, found) = (meta.pages.saturating_mul(u64::from(meta.page_bytes)), source.file_bytes());
        if needed > found {
            return Err(damaged(format!("it is truncated: only {found} of {needed} bytes are present")));
        }
        Ok(Reader { source, meta })
    }

    /// Length of the used part of the file.
    pub fn used_bytes(&self) -> u64 {
        self.meta.pages * u64::from(self.meta.page_bytes)
    }

    /// All buckets with their names, in order.
    pub fn buckets(&self) -> Result<Vec<(Vec<u8>, Bucket)>, FileError> {
        let mut buckets = Vec::new();
        self.walk(&Tree::Root(self.meta.root), &mut |flags, name, value, _| {
            let root = u64_at(value, 0).filter(|_| flags & IS_BUCKET != 0 && value.len() >= BUCKET_BYTES);
            let tree = match root {
                None => {
                    return Err(damaged(format!("{:?} is not a bucket", name.escape_ascii().to_string())));
                }
                Some(0) => Tree::Inline(value[BUCKET_BYTES..].to_vec()),
                Some(root) => Tree::Root(root),
            };
            if buckets.len() == MAX_BUCKETS {
                return Err(damaged(format!("it has more than {MAX_BUCKETS} buckets")));
            }
            buckets.push((name.to_vec(), Bucket(tree)));
            Ok(())
        })?;
        Ok(buckets)
    }

    /// Passes key and value of each record to `visit`, in the order of the keys.
    pub fn for_each(
        &self,
        bucket: &Bucket,
        mut visit: impl FnMut(&[u8], &[u8]) -> Result<(), FileError>,
    ) -> Result<(), FileError> {
        self.walk(&bucket.0, &mut |_, key, value, _| visit(key, value))
    }

    /// The same, with the offset of the value in the file, if it is known.
    pub(crate) fn for_each_at(
        &self,
        bucket: &Bucket,
        mut visit: impl FnMut(&[u8], &[u8], Option<u64>) -> Result<(), FileError>,
    ) -> Result<(), FileError> {
        self.walk(&bucket.0, &mut |_, key, value, offset| visit(key, value, offset))
    }

    /// The number of the commit that has written the file.
    pub(crate) fn transaction(&self) -> u64 {
        self.meta.transaction
    }

    /// Reads the pages on the way to the last record, which are those that appending replaces.
    pub(crate) fn read_last_leaf(&self, bucket: &Bucket) -> Result<(), FileError> {
        let Tree::Root(mut number) = bucket.0 else { return Ok(()) };
        for _ in 0..MAX_HEIGHT {
            let (head, page) = self.page(number)?;
            let Some(last) = usize::from(head.count).checked_sub(1).filter(|_| head.kind == BRANCH) else {
                return Ok(());
            };
            number =
                u64_at(&page, HEAD_BYTES + ELEMENT_BYTES * last + 8).ok_or_else(|| outside(head, last))?;
        }
        Err(damaged(format!("page {number} is part of a page cycle")))
    }

    fn walk(&self, tree: &Tree, visit: &mut Visit<'_>) -> Result<(), FileError> {
        let mut walk = Walk { pages_left: self.meta.pages, last_key: None };
        match tree {
            Tree::Root(root) => self.walk_page(&mut walk, *root, MAX_HEIGHT, visit),
            Tree::Inline(page) => {
                let head = page.first_chunk().map(Head::decode);
                let head = head.filter(|head| head.kind == LEAF);
                let head = head.ok_or_else(|| damaged("an inline bucket has no leaf page".to_owned()))?;
                walk.visit_leaf(head, page, None, visit)
            }
        }
    }

    fn walk_page(
        &self,
        walk: &mut Walk,
        number: u64,
        height: usize,
        visit: &mut Visit<'_>,
    ) -> Result<(), FileError> {
        let (head, page) = self.page(number)?;
        let covered = 1 + u64::from(head.overflow);
        let left = walk.pages_left.checked_sub(covered).filter(|_| height > 0);
        walk.pages_left = left.ok_or_else(|| damaged(format!("page {number} is part of a page cycle")))?;
        match head.kind {
            LEAF => walk.visit_leaf(head, &page, Some(number * u64::from(self.meta.page_bytes)), visit),
            BRANCH => {
                for element in 0..usize::from(head.count) {
                    let at = HEAD_BYTES + ELEMENT_BYTES * element;
                    let child = u64_at(&page, at + 8).ok_or_else(|| outside(head, element))?;
                    self.walk_page(walk, child, height - 1, visit)?;
                }
                Ok(())
            }
            other => Err(damaged(format!("page {number} has unexpected type {other}"))),
        }
    }

    /// Reads a page with those that it covers.
    fn page(&self, number: u64) -> Result<(Head, Vec<u8>), FileError> {
        let page_bytes = u64::from(self.meta.page_bytes);
        let beyond = || damaged(format!("page {number} is beyond the end of {} pages", self.meta.pages));
        if number >= self.meta.pages {
            return Err(beyond());
        }
        let mut head = [0; HEAD_BYTES];
        self.source.read(number * page_bytes, &mut head)?;
        let head = Head::decode(&head);
        if head.number != number {
            return Err(damaged(format!("page {number} has the number {}", head.number)));
        }
        let covered = 1 + u64::from(head.overflow);
        if number + covered > self.meta.pages {
            return Err(beyond());
        }
        let length = usize::try_from(covered * page_bytes).map_err(|_| beyond())?;
        let mut page = vec![0; length];
        self.source.read(number * page_bytes, &mut page)?;
        Ok((head, page))
    }
}

fn outside(head: Head, element: usize) -> FileError {
    damaged(format!("record {element} of page {} lies outside the page", head.number))
}

/// The meta page at `offset`, if there is a valid one.
fn meta_at<S: Source + ?Sized>(source: &S, offset: u64) -> Result<Option<Meta>, FileError> {
    let start = offset + HEAD_BYTES as u64;
    let mut content = [0; META_BYTES];
    if start + META_BYTES as u64 > source.file_bytes() {
        return Ok(None);
    }
    source.read(start, &mut content)?;
    Ok(Meta::decode(&content))
}

impl Walk {
    fn visit_leaf(
        &mut self,
        head: Head,
        page: &[u8],
        page_offset: Option<u64>,
        visit: &mut Visit<'_>,
    ) -> Result<(), FileError> {
        // Records that share bytes would make a small file into much data.
        let mut free_from = HEAD_BYTES + ELEMENT_BYTES * usize::from(head.count);
        for element in 0..usize::from(head.count) {
            let at = HEAD_BYTES + ELEMENT_BYTES * element;
            let number = |offset: usize| u32_at(page, at + offset).ok_or_else(|| outside(head, element));
            let flags = number(0)?;
            let [offset, key, value] = [number(4)?, number(8)?, number(12)?].map(|number| number as usize);
            let start = at + offset;
            let end = start + key + value;
            let record = page.get(start..end).filter(|_| start >= free_from);
            let (key, value) = record.ok_or_else(|| outside(head, element))?.split_at(key);
            free_from = end;
            if self.last_key.as_deref().is_some_and(|last| last >= key) {
                return Err(damaged(format!("the records of page {} are not in order", head.number)));
            }
            visit(flags, key, value, page_offset.map(|offset| offset + (end - value.len()) as u64))?;
            let last_key = self.last_key.get_or_insert_default();
            last_key.clear();
            last_key.extend_from_slice(key);
        }
        Ok(())
    }
}
