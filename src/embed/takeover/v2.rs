//! Decides on the v2 data of an etcd member. Its clients must not find their keys gone without the operator's word.

use crate::config::v2::{DISCARD_FLAG, ENABLE_FLAG, V2Options};
use crate::etcd::import::EtcdMember;

/// Leaves in `etcd` what is to be imported, and says what becomes of the data. Errors: it would be lost or not served.
pub(crate) fn choose_v2(etcd: &mut EtcdMember, options: V2Options) -> Result<Option<String>, String> {
    let summary = etcd.v2().map(|store| store.summary());
    if options.discards {
        etcd.discard_v2();
        let left = summary.unwrap_or_else(|_| Some("data".to_owned()));
        return Ok(
            left.map(|left| format!("the v2 API's {left} remain in etcd's files and are not imported"))
        );
    }
    match summary {
        Err(error) => Err(format!(
            "the data of the v2 API cannot be imported: {error}; add --{DISCARD_FLAG} to leave it behind"
        )),
        Ok(Some(summary)) if !options.is_enabled => Err(format!(
            "etcd holds data of the v2 API: {summary}; add --{ENABLE_FLAG} to import and serve it, or --{DISCARD_FLAG} to \
             leave it behind"
        )),
        Ok(_) if options.is_enabled => Ok(None),
        // Its index alone would raise the state machine version.
        Ok(_) => {
            etcd.discard_v2();
            Ok(None)
        }
    }
}
