//! `lease:atomic`: all keys of a lease are deleted in one revision, and until then TimeToLive lists exactly
//! these keys. The replay of the log ([`crate::history`]) checks the deletion, this file the list.

use crate::history::History;
use crate::violation::{Checked, violation};

/// `keys` were listed as the keys of lease `id` at `revision`.
pub(super) fn check_keys(history: &History, id: i64, revision: i64, keys: &[bytes::Bytes]) -> Checked {
    let expected: Vec<&[u8]> = history.model().keys_of(id, revision).collect();
    if keys != expected {
        violation!("lease:atomic", "lease {id} lists {keys:?} at revision {revision}, it has {expected:?}");
    }
    Ok(())
}
