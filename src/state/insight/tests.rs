//! The reports against plain models, and their bounds.

use std::collections::BTreeMap;

use proptest::prelude::*;

use super::*;
use crate::os::counting_allocator::Growth;
use crate::state::State;
use crate::types::limits::{EMPTY_STORE_BYTES, RECORD_OVERHEAD_BYTES};
use crate::types::{
    Command, CompactionRequest, DeleteRangeRequest, Envelope, KeyRange, PutRequest, RequestOp, TxnRequest,
};

fn change(state: &mut State, kind: u8, key: String, number: usize) {
    let put = PutRequest { key: key.clone().into(), value: vec![7; number].into(), ..PutRequest::default() };
    let delete = DeleteRangeRequest { range: KeyRange::single(key), prev_kv: false };
    let command = match kind {
        0 => return drop(state.remove_compacted(number % 4)),
        1 => Command::Compaction(CompactionRequest {
            revision: state.revision() - number as i64 % 3,
            physical: false,
        }),
        2 | 3 => Command::DeleteRange(delete),
        4 => Command::Txn(TxnRequest {
            success: vec![RequestOp::DeleteRange(delete), RequestOp::Put(put)],
            ..TxnRequest::default()
        }),
        _ => Command::Put(put),
    };
    state.apply(&Envelope { request_id: Default::default(), caller: None, client: None, command });
}

/// The space of each prefix, from the records in revision order.
fn model(state: &State, grouping: &Grouping) -> BTreeMap<Vec<u8>, pb::Space> {
    let records: Vec<_> = state.view().records().filter(|record| grouping.includes(record.key())).collect();
    let mut all = BTreeMap::<_, pb::Space>::new();
    for (at, record) in records.iter().enumerate() {
        let is_live = !record.is_tombstone() && records[at + 1..].iter().all(|it| it.key() != record.key());
        for prefix in grouping.prefixes(record.key()) {
            let space = all.entry(prefix.to_vec()).or_default();
            (space.keys, space.versions) = (space.keys + u64::from(is_live), space.versions + 1);
            let bytes = if is_live { &mut space.live_bytes } else { &mut space.history_bytes };
            *bytes += RECORD_OVERHEAD_BYTES + record.data_bytes() as u64;
        }
    }
    all
}

proptest! {
    #[test]
    fn printed_names_can_be_typed(name in prop::collection::vec(prop_oneof![Just(b'\\'), Just(b'x'), any::<u8>()], 0..12)) {
        prop_assert_eq!(unescaped(&Escaped(&name).to_string()), name);
    }

    #[test]
    fn usage_is_exact_at_any_stage_of_a_compaction(
        steps in prop::collection::vec((0..9u8, "[a/-]{1,4}", 0..900usize), 0..80),
        (prefix, depth, limit) in ("[a/]{0,2}", 1..4usize, 1..30usize),
    ) {
        let mut state = State::new();
        for (kind, key, number) in steps {
            change(&mut state, kind, key, number);
            let whole = usage(&state.view(), &Grouping::default());
            prop_assert_eq!(whole.total.map(total_bytes), Some(whole.db_size - EMPTY_STORE_BYTES));
        }
        let grouping = Grouping { prefix: prefix.into(), depth, limit, ..Grouping::default() };
        let (rows, mut expected) = (usage(&state.view(), &grouping).prefixes, model(&state, &grouping));
        prop_assert_eq!(rows.len(), limit.min(expected.len()));
        for (at, row) in rows.iter().enumerate() {
            prop_assert_eq!(row.space, expected.remove(&row.name[..]));
            let parent = rows[..at].iter().rfind(|above| above.depth < row.depth);
            prop_assert!(parent.map_or(row.depth == 1, |it| row.name.starts_with(&it.name)));
        }
        let smallest = rows.iter().filter_map(|row| row.space.map(total_bytes)).min();
        prop_assert!(expected.into_values().map(total_bytes).max() <= smallest);
    }
}

#[test]
fn prefixes_end_at_separators() {
    let prefixes = |prefix: &str, key: &str| {
        let grouping = Grouping { prefix: prefix.into(), ..Grouping::default() };
        Vec::from_iter(grouping.prefixes(key.as_bytes()).map(String::from_utf8_lossy)).join(" ")
    };
    assert_eq!(prefixes("", "/a/b/c/d"), "/a/ /a/b/");
    assert_eq!([prefixes("", "a/b"), prefixes("", "/flat"), prefixes("/a/", "/a/")], ["a/", "/flat", "/a/"]);
    assert_eq!([prefixes("/a/", "/a/b/c"), prefixes("/a", "/a/b/c")], ["/a/b/", "/a/b/"]);
}

#[test]
fn a_million_prefixes_take_little_memory_and_hide_no_heavy_one() {
    let (growth, mut tally) = (Growth::begin(), Tally::new(Grouping::default()));
    let (sender, padding) = (Sender { host: "h", address: "h:1", user: "" }, "x".repeat(300));
    for number in 0..1_000_000 {
        let (key, sent_bytes) = match number {
            7 => ("/large/key".to_owned(), 1 << 30),
            500_000.. if number % 50 == 0 => ("/frequent/key".to_owned(), 1),
            _ => (format!("/{number}{padding}/key"), 1),
        };
        tally.add(
            sender,
            Api::V3,
            key.as_bytes(),
            pb::Load { requests: 1, sent_bytes, ..pb::Load::default() },
        );
    }
    let report = tally.report();
    assert!(growth.peak() < 1_200_000, "{} bytes", growth.peak());
    let requests =
        |name: &str| report.prefixes.iter().find(|row| row.name == name)?.load.map(|it| it.requests);
    assert_eq!([requests("/large/"), requests("/frequent/")], [Some(1), Some(10_000)]);
    assert_eq!(report.total.map(|it| it.requests), Some(1_000_000));
}

#[test]
fn text_cannot_control_a_terminal_or_forge_a_field() {
    let key = ["é键\x1b[2J\n\u{9b}\u{202e}\\\"".as_bytes(), &[0xff]].concat();
    assert_eq!(Quoted(key).to_string(), r#""é键\x1b[2J\x0a\xc2\x9b\xe2\x80\xae\\\"\xff""#);
    assert_eq!(Quoted("k".repeat(9000)).to_string(), format!("\"{}…\"", "k".repeat(256)));
}
