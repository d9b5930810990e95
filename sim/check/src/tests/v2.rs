//! Violations of each invariant of the v2 API.

use serde_json::{Value, json};

use crate::v2::{Request, V2History, Write};

const SECOND: u64 = 1_000_000_000;

fn node(index: u64) -> Value {
    json!({ "key": "/k", "value": "v", "expiration": "soon", "createdIndex": index, "modifiedIndex": index })
}

fn set(index: u64) -> Value {
    json!({ "action": "set", "node": node(index) })
}

/// `/k` is set at time 0 with a TTL of 2 s. Its response has index 4.
fn history() -> V2History {
    let mut history = V2History::default();
    let write = Write {
        method: "PUT",
        key: "/k".into(),
        value: Some("v".into()),
        ttl_s: Some(2),
        ..Write::default()
    };
    let call = history.sent(Request::Write(write), 0);
    history.answered(call, 4, set(4), 0).expect("a valid write");
    history
}

fn answer(
    history: &mut V2History,
    request: Request,
    index: u64,
    body: Value,
    now_ns: u64,
) -> Result<(), &'static str> {
    let call = history.sent(request, now_ns);
    history.answered(call, index, body, now_ns).map_err(|violation| violation.checker)
}

fn root(since: u64) -> Request {
    Request::Watch { key: String::new(), since }
}

#[test]
fn only_a_plain_read_may_be_stale() {
    let read = |is_quorum| {
        answer(
            &mut history(),
            Request::Get { key: "/k".into(), is_quorum },
            3,
            json!({ "errorCode": 100 }),
            0,
        )
    };
    assert_eq!((read(false), read(true)), (Ok(()), Err("v2:linearizable")));
}

#[test]
fn a_read_must_match_its_index_and_a_write_happens_once() {
    let mut history = history();
    assert_eq!(answer(&mut history, root(4), 4, set(4), 0), Ok(()));
    let get = Request::Get { key: "/k".into(), is_quorum: false };
    assert_eq!(answer(&mut history, get, 4, json!({ "errorCode": 100 }), 0), Err("v2:linearizable"));
    let again = json!({ "action": "set", "node": node(5), "prevNode": node(4) });
    assert_eq!(answer(&mut history, root(5), 5, again, 0), Err("v2:linearizable"));
}

#[test]
fn an_expiry_is_neither_early_nor_after_a_gap() {
    let gone = json!({ "key": "/k", "createdIndex": 4, "modifiedIndex": 5 });
    let expiry = json!({ "action": "expire", "node": gone, "prevNode": node(4) });
    let at = |now_ns| {
        let mut history = history();
        answer(&mut history, root(4), 4, set(4), 0)
            .and_then(|()| answer(&mut history, root(5), 5, expiry.clone(), now_ns))
    };
    assert_eq!((at(2 * SECOND), at(2 * SECOND - 1)), (Ok(()), Err("v2:no-early-expiry")));
    assert_eq!(answer(&mut history(), root(4), 5, expiry, 3 * SECOND), Err("v2:watch-without-gaps"));
}
