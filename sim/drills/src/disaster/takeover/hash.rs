//! etcd's answer to a request for its `HashKV` on the peer port. The model never compacts.

use serde_json::{Value, json};

use super::files::stored;
use super::store::Store;

pub const HASH_PATH: &str = "/members/hashkv";

/// The response to the JSON `request`.
pub fn hash_page(store: &Store, request: &str) -> String {
    let newest = store.history.last().map_or(1, |last| last.revision.0);
    let asked = serde_json::from_str::<Value>(request).unwrap_or_default()["revision"].as_i64();
    let revision = asked.filter(|asked| *asked > 0).unwrap_or(newest);
    if revision > newest {
        return "mvcc: required revision is a future revision".to_owned();
    }
    let records = store.history.iter().filter(|record| record.revision.0 <= revision).cloned().map(stored);
    let hash = records.fold(crc32c::crc32c(b"key"), |hash, (key, value)| {
        crc32c::crc32c_append(crc32c::crc32c_append(hash, &key), &value)
    });
    json!({ "header": { "revision": newest }, "hash": hash, "compact_revision": -1 }).to_string()
}
