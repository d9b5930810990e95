//! Writes bbolt files with what bbolt itself leaves in them: any page size, inline buckets, half-empty pages, and an
//! outdated meta page. It shares no code with the product.

use std::collections::BTreeMap;

use sim_check::restored::meta_checksum;

pub type Records = BTreeMap<Vec<u8>, Vec<u8>>;
pub type Buckets = BTreeMap<String, Records>;

const BRANCH: u16 = 1;
const LEAF: u16 = 2;
const META: u16 = 4;

pub struct File {
    pub bytes: Vec<u8>,
    /// The offsets of the page that lists the buckets, and of the root page of the bucket `key`.
    pub buckets_at: usize,
    pub keys_at: usize,
    page_bytes: usize,
}

fn head(number: usize, kind: u16, count: usize, overflow: usize) -> Vec<u8> {
    let (number, count, overflow) = (number as u64, count as u16, overflow as u32);
    [&number.to_le_bytes()[..], &kind.to_le_bytes(), &count.to_le_bytes(), &overflow.to_le_bytes()].concat()
}

/// A leaf page without its head.
fn leaf(records: &[(&Vec<u8>, &Vec<u8>)], flags: usize) -> Vec<u8> {
    let (mut elements, mut data) = (Vec::new(), Vec::new());
    for (at, (key, value)) in records.iter().enumerate() {
        let numbers = [flags, 16 * (records.len() - at) + data.len(), key.len(), value.len()];
        elements.extend(numbers.into_iter().flat_map(|number| (number as u32).to_le_bytes()));
        data.extend_from_slice(key);
        data.extend_from_slice(value);
    }
    [elements, data].concat()
}

impl File {
    /// `newer` is the meta page that counts. The other one leads to no buckets.
    pub fn write(buckets: &Buckets, page_bytes: usize, newer: usize) -> File {
        let mut file = File { bytes: vec![0; 2 * page_bytes], buckets_at: 0, keys_at: 0, page_bytes };
        let (outdated, mut listed) = (file.page(LEAF, 0, &[]), Records::new());
        for (name, records) in buckets {
            let records = Vec::from_iter(records);
            let inline = [head(0, LEAF, records.len(), 0), leaf(&records, 0)].concat();
            let is_inline = records.is_empty() || inline.len() <= page_bytes / 4 && name != "key";
            let (root, page) = if is_inline { (0, inline) } else { (file.tree(&records), Vec::new()) };
            listed.insert(name.clone().into(), [&(root as u64).to_le_bytes()[..], &[0; 8], &page].concat());
            if name == "key" {
                file.keys_at = root * page_bytes;
            }
        }
        let root = file.page(LEAF, listed.len(), &leaf(&Vec::from_iter(&listed), 1));
        file.buckets_at = root * page_bytes;
        file.meta(1 - newer, outdated, outdated + 1, 6 + (1 - newer));
        file.meta(newer, root, file.bytes.len() / page_bytes, 8 - newer);
        file
    }

    fn page(&mut self, kind: u16, count: usize, body: &[u8]) -> usize {
        let (number, pages) =
            (self.bytes.len() / self.page_bytes, (16 + body.len()).div_ceil(self.page_bytes));
        self.bytes.extend(head(number, kind, count, pages - 1));
        self.bytes.extend_from_slice(body);
        self.bytes.resize((number + pages) * self.page_bytes, 0);
        number
    }

    /// A binary tree, so that it is deep. Returns its root.
    fn tree(&mut self, records: &[(&Vec<u8>, &Vec<u8>)]) -> usize {
        let leaves = records.chunks(records.len().div_ceil((65_536 / self.page_bytes).max(2)));
        let mut level: Vec<(&Vec<u8>, usize)> =
            leaves.map(|records| (records[0].0, self.page(LEAF, records.len(), &leaf(records, 0)))).collect();
        while level.len() > 1 {
            level = level.chunks(2).map(|children| (children[0].0, self.branch(children))).collect();
        }
        level[0].1
    }

    fn branch(&mut self, children: &[(&Vec<u8>, usize)]) -> usize {
        let (mut elements, mut keys) = (Vec::new(), Vec::new());
        for (at, (key, page)) in children.iter().enumerate() {
            elements.extend(((16 * (children.len() - at) + keys.len()) as u32).to_le_bytes());
            elements.extend((key.len() as u32).to_le_bytes());
            elements.extend((*page as u64).to_le_bytes());
            keys.extend_from_slice(key);
        }
        self.page(BRANCH, children.len(), &[elements, keys].concat())
    }

    fn meta(&mut self, number: usize, root: usize, pages: usize, transaction: usize) {
        let mut page = head(number, META, 0, 0);
        page.extend([0xed0c_daed, 2, self.page_bytes as u32, 0].into_iter().flat_map(u32::to_le_bytes));
        page.extend(
            [root, 0, usize::MAX, pages, transaction].into_iter().flat_map(|it| (it as u64).to_le_bytes()),
        );
        page.extend(meta_checksum(&page).to_le_bytes());
        self.bytes[number * self.page_bytes..][..page.len()].copy_from_slice(&page);
    }

    /// The file with a number in both meta pages replaced, and their checksums right.
    pub fn with_meta(&self, at: usize, number: u32) -> Vec<u8> {
        let mut bytes = self.bytes.clone();
        for page in bytes.chunks_mut(self.page_bytes).take(2) {
            page[at..at + 4].copy_from_slice(&number.to_le_bytes());
            let checksum = meta_checksum(page);
            page[72..80].copy_from_slice(&checksum.to_le_bytes());
        }
        bytes
    }
}
