//! Writes a file front to back in bounded memory.
//!
//! The meta pages come first and hold the root page and the number of pages. So the same records pass through two
//! writers: the first one only measures, the second one writes.

use super::page::{BRANCH, BUCKET_BYTES, ELEMENT_BYTES, HEAD_BYTES, Head, IS_BUCKET, LEAF, Meta, PAGE_BYTES};

/// Minimum number of children of a branch page. bbolt panics at a branch with fewer when it removes keys.
const MIN_CHILDREN: usize = 2;
/// Number of the first page after the meta pages.
const FIRST_PAGE: u64 = 2;

/// The measure of a file.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Layout {
    /// Root page of the tree of buckets.
    root: u64,
    /// Number of pages.
    pages: u64,
    /// Length of the longest page.
    longest_page: usize,
}

impl Layout {
    /// Length of the file in bytes.
    pub fn file_bytes(&self) -> u64 {
        self.pages * PAGE_BYTES as u64
    }

    /// Maximum memory of a writer whose output is taken after each record.
    pub fn writer_bytes(&self) -> usize {
        // The records of a page, the finished page, and the page before it.
        3 * self.longest_page
    }
}

/// Measures or writes a file.
///
/// Buckets come in the order of their names, and the records of a bucket in the order of their keys.
#[derive(Debug)]
pub struct Writer {
    /// The finished pages that were not taken yet. `None` while the file is measured.
    output: Option<Vec<u8>>,
    /// What the file was measured to be. Only for a writer with `output`.
    expected: Layout,
    next_page: u64,
    longest_page: usize,
    leaf: Leaf,
    /// Children that have no branch page yet, by their height above the leaves.
    branches: Vec<Vec<Child>>,
    /// Names and root pages of the finished buckets.
    buckets: Vec<(Vec<u8>, u64)>,
}

/// The leaf page that is being filled.
#[derive(Debug, Default)]
struct Leaf {
    first_key: Vec<u8>,
    /// Flags, length of the key and length of the value of each record.
    elements: Vec<(u32, usize, usize)>,
    /// Keys and values. Empty while the file is measured.
    data: Vec<u8>,
    /// Length of elements, keys and values.
    bytes: usize,
}

/// A finished page and its first key.
#[derive(Debug)]
struct Child {
    first_key: Vec<u8>,
    page: u64,
}

impl Writer {
    /// A writer that only measures. It never reads a value.
    pub fn measuring() -> Writer {
        Writer::with(None, Layout::default())
    }

    /// A writer for the file that a measuring writer has returned as `layout`.
    pub fn new(layout: Layout) -> Writer {
        let mut output = Vec::new();
        for number in [0, 1] {
            let Layout { root, pages, .. } = layout;
            let meta = Meta { page_bytes: PAGE_BYTES as u32, root, pages, transaction: number };
            meta.encode_page(number, &mut output);
        }
        Writer::with(Some(output), layout)
    }

    fn with(output: Option<Vec<u8>>, expected: Layout) -> Writer {
        Writer {
            output,
            expected,
            next_page: FIRST_PAGE,
            longest_page: PAGE_BYTES,
            leaf: Leaf::default(),
            branches: Vec::new(),
            buckets: Vec::new(),
        }
    }

    /// Adds a record to the current bucket. `write` appends the value, which has `length` bytes.
    pub fn put(&mut self, key: &[u8], length: usize, write: impl FnOnce(&mut Vec<u8>)) {
        self.add(0, key, length, write);
    }

    /// Ends the current bucket.
    pub fn end_bucket(&mut self, name: &[u8]) {
        debug_assert!(self.buckets.last().is_none_or(|(last, _)| last.as_slice() < name));
        let root = self.end_tree();
        self.buckets.push((name.to_vec(), root));
    }

    /// Ends the file.
    ///
    /// # Panics
    ///
    /// If the file is not what it was measured to be.
    pub fn finish(&mut self) -> Layout {
        for (name, root) in std::mem::take(&mut self.buckets) {
            self.add(IS_BUCKET, &name, BUCKET_BYTES, |value| {
                value.extend(root.to_le_bytes());
                value.extend([0; 8]);
            });
        }
        let root = self.end_tree();
        let layout = Layout { root, pages: self.next_page, longest_page: self.longest_page };
        assert!(self.output.is_none() || layout == self.expected, "both passes over the records are equal");
        layout
    }

    /// Takes the bytes that were finished since the last call.
    pub fn take(&mut self) -> Vec<u8> {
        self.output.as_mut().map(std::mem::take).unwrap_or_default()
    }

    fn add(&mut self, flags: u32, key: &[u8], length: usize, write: impl FnOnce(&mut Vec<u8>)) {
        let bytes = ELEMENT_BYTES + key.len() + length;
        if !self.leaf.elements.is_empty() && HEAD_BYTES + self.leaf.bytes + bytes > PAGE_BYTES {
            let child = self.end_leaf();
            self.add_child(0, child);
        }
        let leaf = &mut self.leaf;
        if leaf.elements.is_empty() {
            leaf.first_key.extend_from_slice(key);
        }
        leaf.elements.push((flags, key.len(), length));
        leaf.bytes += bytes;
        if self.output.is_some() {
            leaf.data.extend_from_slice(key);
            let start = leaf.data.len();
            write(&mut leaf.data);
            debug_assert_eq!(leaf.data.len() - start, length, "a value has the length that was announced");
        }
    }

    fn end_leaf(&mut self) -> Child {
        let leaf = std::mem::take(&mut self.leaf);
        let page = self.write_page(LEAF, leaf.elements.len(), leaf.bytes, |page| {
            let mut offset = ELEMENT_BYTES * leaf.elements.len();
            for (flags, key, value) in leaf.elements {
                // The offset counts from the element.
                for number in [flags as usize, offset, key, value] {
                    page.extend(number_of(number).to_le_bytes());
                }
                offset = offset + key + value - ELEMENT_BYTES;
            }
            page.extend(leaf.data);
        });
        Child { first_key: leaf.first_key, page }
    }

    /// Adds a child at `height` above the leaves. Writes a branch page as soon as enough children for the next one
    /// remain.
    fn add_child(&mut self, height: usize, child: Child) {
        if self.branches.len() == height {
            self.branches.push(Vec::new());
        }
        let children = &mut self.branches[height];
        children.push(child);
        let full = fitting(children);
        if children.len() >= full + MIN_CHILDREN {
            let rest = children.split_off(full);
            let full = std::mem::replace(children, rest);
            let branch = self.write_branch(full);
            self.add_child(height + 1, branch);
        }
    }

    fn write_branch(&mut self, children: Vec<Child>) -> Child {
        let bytes = children.iter().map(Child::bytes).sum();
        let page = self.write_page(BRANCH, children.len(), bytes, |page| {
            let mut offset = ELEMENT_BYTES * children.len();
            for child in &children {
                page.extend(number_of(offset).to_le_bytes());
                page.extend(number_of(child.first_key.len()).to_le_bytes());
                page.extend(child.page.to_le_bytes());
                offset = offset + child.first_key.len() - ELEMENT_BYTES;
            }
            children.iter().for_each(|child| page.extend_from_slice(&child.first_key));
        });
        let first_key = children.into_iter().next().map(|child| child.first_key).unwrap_or_default();
        Child { first_key, page }
    }

    /// Writes the unfinished pages of the current tree and returns its root.
    fn end_tree(&mut self) -> u64 {
        if self.branches.is_empty() {
            return self.end_leaf().page;
        }
        let last = self.end_leaf();
        self.add_child(0, last);
        let mut height = 0;
        loop {
            let mut children = std::mem::take(&mut self.branches[height]);
            if let [root] = &children[..]
                && height + 1 == self.branches.len()
            {
                let root = root.page;
                self.branches.clear();
                return root;
            }
            while !children.is_empty() {
                let rest = children.split_off(last_pages(&children));
                let branch = self.write_branch(children);
                self.add_child(height + 1, branch);
                children = rest;
            }
            height += 1;
        }
    }

    /// Writes a page whose elements, keys and values have `bytes` bytes, which `fill` appends.
    fn write_page(&mut self, kind: u16, count: usize, bytes: usize, fill: impl FnOnce(&mut Vec<u8>)) -> u64 {
        let (number, pages) = (self.next_page, (HEAD_BYTES + bytes).div_ceil(PAGE_BYTES));
        self.next_page += pages as u64;
        self.longest_page = self.longest_page.max(pages * PAGE_BYTES);
        if let Some(output) = &mut self.output {
            let end = output.len() + pages * PAGE_BYTES;
            output.reserve_exact(end - output.len());
            let count = u16::try_from(count).expect("a page has few elements, because each has 16 bytes");
            Head { number, kind, count, overflow: number_of(pages - 1) }.encode(output);
            fill(output);
            output.resize(end, 0);
        }
        number
    }
}

impl Child {
    /// Length of its element and key in a branch page.
    fn bytes(&self) -> usize {
        ELEMENT_BYTES + self.first_key.len()
    }
}

/// Number of children at the front that fit into a page of normal length, at least [`MIN_CHILDREN`].
fn fitting(children: &[Child]) -> usize {
    let mut free = PAGE_BYTES - HEAD_BYTES;
    let fits = |child: &&Child| {
        let left = free.checked_sub(child.bytes());
        free = left.unwrap_or(0);
        left.is_some()
    };
    children.iter().take_while(fits).count().max(MIN_CHILDREN)
}

/// Number of children for the next branch page if no others follow. None of the pages gets a single child.
fn last_pages(children: &[Child]) -> usize {
    let full = fitting(children);
    match children.len().saturating_sub(full) {
        0 => children.len(),
        1 if full > MIN_CHILDREN => full - 1,
        1 => children.len(),
        _ => full,
    }
}

fn number_of(length: usize) -> u32 {
    u32::try_from(length).expect("records are bounded by the request size")
}
