//! Files of random records are written, checked page by page and read again; damaged files give errors.

use std::collections::BTreeMap;

use proptest::prelude::*;

use super::page::{BRANCH, HEAD_BYTES, Head, PAGE_BYTES, u64_at};
use super::*;

type Records = BTreeMap<Vec<u8>, Vec<u8>>;

fn fill(writer: &mut Writer, buckets: &BTreeMap<Vec<u8>, Records>) -> Vec<u8> {
    let mut file = writer.take();
    for (name, records) in buckets {
        for (key, value) in records {
            writer.put(key, value.len(), |into| into.extend_from_slice(value));
            file.extend(writer.take());
        }
        writer.end_bucket(name);
    }
    file
}

fn written(buckets: &BTreeMap<Vec<u8>, Records>) -> Vec<u8> {
    let mut measuring = Writer::measuring();
    assert!(fill(&mut measuring, buckets).is_empty());
    let layout = measuring.finish();
    let mut writer = Writer::new(layout);
    let mut file = fill(&mut writer, buckets);
    writer.finish();
    file.extend(writer.take());
    assert_eq!(file.len() as u64, layout.file_bytes());
    file
}

fn read(file: &[u8]) -> Result<BTreeMap<Vec<u8>, Records>, FileError> {
    let reader = Reader::open(file)?;
    let mut buckets = BTreeMap::new();
    for (name, bucket) in reader.buckets()? {
        let mut records = Records::new();
        reader.for_each(&bucket, |key, value| {
            records.insert(key.to_vec(), value.to_vec());
            Ok(())
        })?;
        buckets.insert(name, records);
    }
    Ok(buckets)
}

/// Checks that branch pages have at least two children and that the pages fill the file.
fn check_pages(file: &[u8]) {
    let mut number = 2;
    while let Some(page) = file.get(number * PAGE_BYTES..).filter(|page| !page.is_empty()) {
        let head = Head::decode(page.first_chunk::<HEAD_BYTES>().expect("a whole page"));
        assert_eq!(head.number, number as u64);
        assert!(head.kind != BRANCH || head.count >= 2, "page {number} has {} children", head.count);
        number += 1 + head.overflow as usize;
    }
    assert_eq!(number * PAGE_BYTES, file.len());
}

fn numbered(count: u32, value: usize) -> Records {
    (0..count).map(|number| (number.to_be_bytes().to_vec(), vec![7; value])).collect()
}

#[test]
fn trees_of_all_heights_come_back() {
    let keys_of = |count, length: usize| -> Records {
        (0..count)
            .map(|number: u32| ([&number.to_be_bytes()[..], &vec![1; length]].concat(), vec![]))
            .collect()
    };
    // Around the number of children at which another page begins, and with keys as long as a page.
    let sizes = (0..8).chain(100..104).chain(12_000..12_003).chain([30_000]);
    let cases = sizes.map(|count| numbered(count, 100));
    for records in cases.chain((1..40).map(|count| keys_of(count, 3000))).chain([numbered(9, 100_000)]) {
        let buckets = BTreeMap::from([(b"a".to_vec(), numbered(1, 1)), (b"key".to_vec(), records)]);
        let file = written(&buckets);
        check_pages(&file);
        assert!(read(&file).expect("valid") == buckets);
    }
}

/// The first page of a file with one small bucket, as bbolt itself writes it.
#[test]
fn the_second_meta_page_is_the_newest() {
    let mut file = written(&BTreeMap::from([(b"b".to_vec(), numbered(2, 2))]));
    let root = |file: &[u8]| u64_at(file, HEAD_BYTES + 16).expect("a meta page");
    assert_eq!((root(&file), file.len()), (3, 4 * PAGE_BYTES));
    assert_eq!(file[HEAD_BYTES..HEAD_BYTES + 12], [0xed, 0xda, 0x0c, 0xed, 2, 0, 0, 0, 0, 16, 0, 0]);
    for damaged in [0, 1] {
        file[damaged * PAGE_BYTES + 20] ^= 1;
        assert_eq!(read(&file).is_ok(), damaged == 0);
    }
}

#[test]
fn circles_of_pages_end() {
    let mut file = written(&BTreeMap::from([(b"key".to_vec(), numbered(12_000, 100))]));
    let branch = (2..).find(|number| file[number * PAGE_BYTES + 8] == BRANCH as u8).expect("a branch page");
    // Its second child becomes the branch itself.
    let child = branch * PAGE_BYTES + HEAD_BYTES + 16 + 8;
    file[child..child + 8].copy_from_slice(&(branch as u64).to_le_bytes());
    let error = read(&file).expect_err("a circle").to_string();
    assert!(error.contains("cycle") || error.contains("order"), "{error}");
}

#[test]
fn the_number_of_buckets_is_bounded() {
    let buckets = |count: u8| (0..count).map(|name| (vec![name], Records::new())).collect();
    assert_eq!(read(&written(&buckets(100))).expect("valid").len(), 100);
    assert!(read(&written(&buckets(101))).expect_err("too many").to_string().contains("100 buckets"));
}

fn records() -> impl Strategy<Value = Records> {
    let key = prop::collection::vec(any::<u8>(), 0..20);
    let value = prop_oneof![9 => 0..200usize, 1 => 0..9000usize];
    let value = value.prop_map(|length| vec![length as u8; length]);
    prop::collection::btree_map(key, value, 0..200)
}

proptest! {
    #![proptest_config(ProptestConfig::with_cases(64))]

    #[test]
    fn random_records_come_back(
        buckets in prop::collection::btree_map(prop::collection::vec(any::<u8>(), 1..5), records(), 0..4),
    ) {
        let file = written(&buckets);
        check_pages(&file);
        prop_assert!(read(&file).expect("valid") == buckets);
    }

    #[test]
    fn damage_never_panics(
        records in records(),
        damage in prop::collection::vec((any::<prop::sample::Index>(), any::<u8>()), 1..20),
        length in any::<prop::sample::Index>(),
    ) {
        let mut file = written(&BTreeMap::from([(b"key".to_vec(), records)]));
        for (at, byte) in damage {
            let at = at.index(file.len());
            file[at] = byte;
        }
        let _ = read(&file);
        file.truncate(length.index(file.len()));
        prop_assert!(read(&file).is_err());
    }
}
