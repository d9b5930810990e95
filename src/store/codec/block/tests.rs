//! Blocks, as tables and snapshots have them.

use rand_chacha::ChaCha8Rng;
use rand_chacha::rand_core::{Rng, SeedableRng};

use super::*;
use crate::store::codec::block_chunk::{self, Packing};
use crate::store::codec::frame::{self, Kind};
use crate::store::codec::{Encoding, compressed, encoded, snapshot, table};
use crate::types::compression::{Effort, MAX_PLAIN_BYTES, compress};
use crate::types::{KeyValue, KeyValueFields, Reads};

fn record(revision: i64, key: &str, value: &[u8]) -> KeyValue {
    KeyValue::new(
        KeyValueFields { mod_revision: revision, version: 1, ..Default::default() },
        key.as_bytes(),
        value,
    )
}

fn random(seed: u64, length: usize) -> Vec<u8> {
    let mut bytes = vec![0; length];
    ChaCha8Rng::seed_from_u64(seed).fill_bytes(&mut bytes);
    bytes
}

/// Sixty keys take turns. The versions of each are alike, and unlike those of the others.
fn versions(count: i64) -> Vec<KeyValue> {
    let version = |revision: i64| {
        let mut value: Vec<u8> =
            random(revision as u64 % 60, 4000).iter().map(|byte| b'0' + byte % 64).collect();
        value.extend(revision.to_le_bytes());
        record(revision, &format!("key-{}", revision % 60), &value)
    };
    (2..count + 2).map(version).collect()
}

fn chunks_of(records: &[KeyValue]) -> Vec<u8> {
    let whole = WholePacks::read(records);
    let others = (0..records.len()).filter(|at| whole.place_of(*at).is_none());
    let loaded: Vec<_> = others.map(|at| records[at].load(Reads::Blocking).expect("intact")).collect();
    block_chunk::encode(records, &whole, &loaded).concat()
}

/// As a member receives them.
fn in_packs(records: &[KeyValue]) -> Vec<KeyValue> {
    snapshot::decode_rows(&chunks_of(records)).expect("one intact chunk").0
}

/// Other versions of zstd may write other bytes, so this only reads.
#[test]
fn golden() {
    let hex = "45746368010018008a00000055e051c228b52ffd60b0036d0000180808070200544025a654000b0000000008000117fbb004fc3cbd\
               6cc50200fb5802000004000002000000016202fb5802fcf987b79afdcd1be6d81a5e0645fd29a5e93a81e8e41906000002000000\
               05736d616c6c00017608000002000000016102fb5802fca0f66afafd5e8c99d456b261aafd5ff1160a1205b86e6f000000";
    let stored = data_encoding::HEXLOWER.decode(hex.as_bytes()).expect("hexadecimal");
    let records = [record(2, "b", &[7; 600]), record(3, "small", b"v"), record(4, "a", &[8; 600])];
    assert_eq!(snapshot::rows_in(&stored), Ok(records.to_vec()));
}

#[test]
fn values_of_every_kind_come_back() {
    let (huge, mut records) = (MAX_PLAIN_BYTES + 1, versions(100));
    let values = [vec![], vec![1; 511], random(1, 3000), vec![2; 200_000], vec![3; huge], random(2, 512)];
    records.extend((200..).zip(values).map(|(revision, value)| record(revision, "key-7", &value)));
    assert_eq!(snapshot::rows_in(&chunks_of(&records)), Ok(records));
}

#[test]
fn sorting_by_key_brings_the_versions_of_a_key_together() {
    let records = versions(1200);
    let plain_bytes: usize = records.iter().map(KeyValue::value_len).sum();
    // In revision order, no pack would have a key twice.
    assert!(chunks_of(&records).len() < plain_bytes / 8, "{}", chunks_of(&records).len());
}

#[test]
fn random_values_stay_raw_and_cost_little() {
    let records: Vec<_> =
        (2..50).map(|revision| record(revision, "key", &random(revision as u64, 4000))).collect();
    assert!(chunks_of(&records).len() < snapshot::rows_chunk(&records).len() * 101 / 100);
    assert!(in_packs(&records).iter().all(|record| record.pack_id().is_none()));
}

#[test]
fn a_pack_is_copied_only_if_all_its_values_are_wanted() {
    let mut records = in_packs(&versions(100));
    let whole = WholePacks::read(&records);
    assert!(whole.packs().len() > 2 && (0..100).all(|at| whole.place_of(at).is_some()));
    let compacted = records.remove(17).pack_id();
    let whole = WholePacks::read(&records);
    for (at, record) in records.iter().enumerate() {
        assert_eq!(whole.place_of(at).is_none(), record.pack_id() == compacted);
    }
    assert_eq!(snapshot::rows_in(&chunks_of(&records)), Ok(records));
}

#[test]
fn a_changed_pack_is_refused_although_its_chunk_is_intact() {
    let mut payload = chunks_of(&versions(20)).split_off(frame::HEAD_BYTES);
    payload[100] ^= 1;
    for packing in [Packing::Keep, Packing::Unpack] {
        let error = block_chunk::decode(&payload, packing).expect_err("it is corrupt");
        assert!(error.to_string().contains("checksum is wrong"), "{error}");
    }
}

/// The error for a block whose `packs` each claim a plain length, and have values of 600 bytes at these `places`.
fn refusal(packs: &[u32], places: &[(u32, u32)]) -> String {
    let pack = compress(&[7; 600], Effort::Fast);
    let listed: Vec<_> =
        packs.iter().map(|plain| (pack.len() as u32, *plain, crc32c::crc32c(&pack))).collect();
    let mut plain = encoded(&((9_i64, 0_u32), listed, places));
    places.iter().for_each(|_| table::encode_entry(&record(9, "key", &[7; 600]), true, &mut plain));
    let (mut payload, mut index) = (pack.repeat(packs.len()), Vec::new());
    compressed::encode_into(&mut index, &plain, Effort::Fast);
    payload.extend([&index[..], &(index.len() as u32).to_le_bytes()].concat());
    let decoded = snapshot::rows_in(&frame::encode(Kind::SnapshotBlock, &payload));
    decoded.map_or_else(|error| error.to_string(), |_| String::new())
}

#[test]
fn a_block_cannot_claim_more_than_the_limits() {
    assert_eq!(refusal(&[600], &[(0, 0)]), "");
    for (packs, places, expected) in [
        (&[u32::MAX][..], &[(0, 0)][..], "pack 0 has an impossible length"),
        (&[8 << 20; 4], &[(0, 0)], "exceeds the limit"),
        (&[1200], &[(0, 0), (0, 600)], "600 bytes instead of 1200"),
        (&[600], &[(0, 1)], "outside its block"),
        (&[600], &[(1, 0)], "outside its block"),
        (&[600], &[(0, 0), (0, 0)], "do not add up"),
    ] {
        assert!(refusal(packs, places).contains(expected), "{expected}: {}", refusal(packs, places));
    }
}

#[test]
fn a_run_of_a_snapshot_ends_with_a_block_of_packs() {
    let all = versions(400);
    let mut records = all.chunks(200).flat_map(in_packs).collect::<Vec<_>>().into_iter();
    let runs = std::iter::from_fn(|| Some(snapshot::next_run(&mut records, Encoding::Compressed).len()));
    assert_eq!(runs.take(3).collect::<Vec<_>>(), [200, 200, 0]);
}
