//! `election:campaign-value`: a candidate that wins has its value in its key by then.

use crate::history::History;
use crate::lock::AcquireRequest;
use crate::violation::{Checked, violation};

pub(super) fn check(history: &History, request: &AcquireRequest, value: &[u8]) -> Checked {
    let model = history.model();
    let created = history.joined(request.op()).map_or(i64::MAX, |(created, _)| created);
    let mut changes = model.changes(created, model.revision()).flat_map(|(_, changes)| changes);
    let has_value = changes.any(|change| {
        !change.is_delete
            && change.kv.key == request.key()
            && change.kv.create_revision == created
            && change.kv.value == value
    });
    if !has_value {
        violation!(
            "election:campaign-value",
            "{request:?} won, but its key never had the value {}",
            value.escape_ascii()
        );
    }
    Ok(())
}
