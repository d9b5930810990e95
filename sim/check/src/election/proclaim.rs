//! `election:proclaim`: a proclaimed value is in the leader's key at the revision of the response. A
//! client that is not leader any more, or has resigned, has no key.

use etched_proto::etcdserverpb as pb;
use etched_testkit::{Request, Response};

use crate::history::History;
use crate::violation::{Checked, violation};

pub(super) fn check_value(
    history: &History,
    key: &[u8],
    created: i64,
    value: &[u8],
    revision: i64,
) -> Checked {
    let is_stored = history.model().events(revision).iter().any(|change| {
        !change.is_delete
            && change.kv.key == key
            && change.kv.create_revision == created
            && change.kv.value == value
    });
    if !is_stored {
        violation!(
            "election:proclaim",
            "{} of {created} proclaimed {} at revision {revision}, which does not contain it",
            key.escape_ascii(),
            value.escape_ascii()
        );
    }
    Ok(())
}

pub(super) fn check_no_leader(history: &History, key: &[u8], created: i64) -> Checked {
    let model = history.model();
    let get = Request::Range(pb::RangeRequest { key: key.to_vec().into(), ..Default::default() });
    let exists = match model.read_at(&get, model.revision()) {
        Some(Ok(Response::Range(range))) => range.kvs.iter().any(|kv| kv.create_revision == created),
        _ => false,
    };
    if exists {
        violation!(
            "election:proclaim",
            "{} of {created} is not leader, but its key still exists",
            key.escape_ascii()
        );
    }
    Ok(())
}
