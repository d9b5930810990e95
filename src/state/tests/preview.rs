//! Whatever a preview answers, the real state answers alike.

use proptest::prelude::*;

use super::quotas::quota;
use super::random::command;
use super::*;
use crate::state::{Preview, ReadSet};
use crate::types::limits::{MAX_LEVEL, MAX_TICK_EXPIRED_KEYS};
use crate::types::{
    Compare, CompareResult, CompareTarget, KeyValue, KeyValueFields, LeaseTick, RangeResponse, Reads,
    RequestOp, ResponseOp, TxnRequest, TxnResponse,
};

const KEYS: [&str; 5] = ["a", "b", "c", "d", "e"];

fn envelope(command: Command) -> Envelope {
    Envelope { request_id: RequestId::default(), caller: None, client: None, command }
}

fn begin(state: &State, envelope: &Envelope) -> Option<(Preview, Applied)> {
    Preview::begin(state.clone(), envelope, &state.resolve(envelope, Reads::Cached).expect("in memory"))
}

fn if_exists(key: &str, end: &str, op: RequestOp) -> TxnRequest {
    let compare = Compare {
        range: range_of(key, end),
        result: CompareResult::Greater,
        target: CompareTarget::Version(0),
    };
    TxnRequest { compare: vec![compare], success: vec![op], failure: Vec::new() }
}

fn any_command() -> impl Strategy<Value = Command> {
    let key = || prop::sample::select(&KEYS[..]);
    prop_oneof![
        6 => command(),
        1 => (key(), 0..2_u64, 200..900_u64).prop_map(|(key, keys, bytes)| quota(key, Some(bytes), Some(keys + 1))),
        1 => key().prop_map(|key| Command::Put(PutRequest { lease: 3, ..put_request(key, "v") })),
        1 => key().prop_map(|key| Command::Put(PutRequest { prev_kv: true, ..put_request(key, "v") })),
        1 => (key(), key(), key()).prop_map(|(a, b, c)| {
            let mut txn = if_exists(a, "", RequestOp::Put(put_request(b, "v")));
            txn.success.push(RequestOp::Range(read(c, "")));
            Command::Txn(txn)
        }),
        1 => (key(), key()).prop_map(|(a, b)| Command::Txn(if_exists(a, "", RequestOp::Put(put_request(b, "v"))))),
        1 => (key(), key(), key())
            .prop_map(|(a, b, end)| Command::Txn(if_exists(a, "", RequestOp::DeleteRange(delete_request(b, end))))),
    ]
}

/// What a client sees. Sub-revisions are not part of that, and differ after an abridged delete.
fn shown(range: Result<RangeResponse, Error>) -> Result<String, Error> {
    let RangeResponse { kvs, count, more, .. } = range?;
    let fields: Vec<_> =
        kvs.iter().map(|kv| KeyValueFields { sub: 0, previous_sub: 0, ..kv.fields() }).collect();
    Ok(format!("{} {fields:?} {count} {more}", show(&kvs)))
}

fn shown_txn(mut txn: TxnResponse) -> Option<Result<String, Error>> {
    let ResponseOp::Range(_, range) = txn.responses.pop()? else { panic!("it has only a range") };
    Some(shown(Ok(range)))
}

/// A response as its client sees it.
fn shown_response(applied: &Applied) -> Result<String, Error> {
    fn records(kvs: &[KeyValue]) -> String {
        let range = RangeResponse { kvs: kvs.to_vec(), ..RangeResponse::default() };
        shown(Ok(range)).expect("no error")
    }
    fn results(txn: &TxnResponse) -> String {
        let result = |op: &ResponseOp| match op {
            ResponseOp::Range(revision, range) => format!("{revision} {:?}", shown(Ok(range.clone()))),
            ResponseOp::Put(revision, put) => format!("{revision} {}", records(put.prev_kv.as_slice())),
            ResponseOp::DeleteRange(revision, it) => {
                format!("{revision} {} {}", it.deleted, records(&it.prev_kvs))
            }
            ResponseOp::Txn(_, nested) => results(nested),
        };
        format!("{} {:?}", txn.succeeded, txn.responses.iter().map(result).collect::<Vec<_>>())
    }
    let mut applied = applied.clone();
    applied.read_ranges();
    applied.response.map(|response| match response {
        Response::Put(put) => records(put.prev_kv.as_slice()),
        Response::DeleteRange(delete) => format!("{} {}", delete.deleted, records(&delete.prev_kvs)),
        Response::Txn(txn) => results(&txn),
        other => format!("{other:?}"),
    })
}

fn assert_exact(
    (preview, previewed): &(Preview, Applied),
    state: &State,
    (envelope, applied): (&Envelope, &Applied),
) {
    assert_eq!(preview.revision(), state.revision());
    assert_eq!(previewed.response.as_ref().err(), applied.response.as_ref().err());
    if preview.has_exact_response(envelope) {
        assert_eq!(shown_response(previewed), shown_response(applied), "{:?}", envelope.command);
    }
    for (key, end) in KEYS.into_iter().flat_map(|key| ["", "c", "\0"].map(|end| (key, end))) {
        for revision in [0, state.revision() - 1] {
            let request = RangeRequest { revision, limit: 1, ..read(key, end) };
            if let Some(view) = preview.view_for(ReadSet::Range(&request)) {
                assert_eq!(shown(view.range(&request)), shown(state.view().range(&request)), "{request:?}");
            }
        }
        let txn = if_exists(key, end, RequestOp::Range(read("d", "")));
        if let Some(view) = preview.view_for(ReadSet::Txn(&txn)) {
            assert_eq!(view.txn(&txn).map(shown_txn), state.view().txn(&txn).map(shown_txn), "{txn:?}");
        }
    }
}

proptest! {
    #![proptest_config(ProptestConfig { cases: 100, failure_persistence: None, ..ProptestConfig::default() })]

    #[test]
    fn agrees_with_the_real_state(commands in prop::collection::vec(any_command(), 1..80), level in 1..=MAX_LEVEL + 3) {
        let (mut state, mut previews) = (State::new(), Vec::<(Preview, Applied)>::new());
        state.raise_level(level.min(MAX_LEVEL));
        for envelope in commands.into_iter().map(envelope) {
            previews = previews.into_iter().filter_map(|(preview, _)| preview.then(&envelope)).collect();
            let new = begin(&state, &envelope);
            let applied = state.apply(&envelope);
            previews.extend(new.filter(|_| applied.events.len() > 1));
            previews.iter().for_each(|preview| assert_exact(preview, &state, (&envelope, &applied)));
        }
    }
}

#[test]
fn only_the_quota_of_the_deleted_keys_stops_a_preview() {
    let mut state = State::new();
    state.raise_level(MAX_LEVEL);
    for command in [quota("a", None, Some(9)), quota("b", None, Some(3))] {
        apply(&mut state, command);
    }
    ["b1", "b2", "b3"].into_iter().for_each(|key| _ = put(&mut state, key, "v"));
    let (preview, _) =
        begin(&state, &envelope(Command::DeleteRange(delete_request("b1", "b4")))).expect("a preview");
    let goes_on = |key| preview.clone().then(&envelope(Command::Put(put_request(key, "v")))).is_some();
    assert_eq!(["a", "b5", "c"].map(goes_on), [true, false, true]);
}

#[test]
fn each_kind_of_delete_is_abridged() {
    let (mut state, all) = (State::new(), delete_request("b", "c"));
    let tick = |clock_ms| Command::LeaseTick(LeaseTick { term: 1, clock_ms, renewed: Vec::new() });
    for command in [Command::LeaseGrant { id: 3, ttl: 1 }, Command::LeaseGrant { id: 4, ttl: 2 }, tick(1)] {
        apply(&mut state, command);
    }
    apply(&mut state, Command::Put(PutRequest { lease: 4, ..put_request("a", "v") }));
    for number in 0..MAX_TICK_EXPIRED_KEYS + 10 {
        apply(&mut state, Command::Put(PutRequest { lease: 3, ..put_request(&format!("b{number}"), "v") }));
    }
    let txn = Command::Txn(if_exists("a", "", RequestOp::DeleteRange(all.clone())));
    for delete in [Command::DeleteRange(all), txn, Command::LeaseRevoke { id: 3 }, tick(9000)].map(envelope) {
        let (previewed, mut real) = (begin(&state, &delete).expect("a preview"), state.clone());
        let applied = real.apply(&delete);
        assert!(previewed.1.events.len() < applied.events.len());
        assert_exact(&previewed, &real, (&delete, &applied));
        let count =
            |request| Some(previewed.0.view_for(ReadSet::Range(&request))?.range(&request).ok()?.count);
        assert_eq!([read("a", "b"), read("b999", ""), read("a", "z")].map(count), [Some(1), Some(0), None]);
    }
}
