//! The result of an import, with what a rehearsal needs to judge it.

use crate::backup::snapshot::Originals;
use crate::node::NodeConfig;
use crate::state::View;
use crate::types::AlarmKind;

/// From this percentage of the quota on, a takeover comes with a warning.
const TIGHT_PERCENT: u64 = 80;

/// An imported state that is only examined.
pub(crate) struct Trial {
    pub(super) view: View,
    pub(super) originals: Originals,
    /// The revision after the last entry that is known to be committed. etcd may replace later entries.
    pub committed_revision: i64,
}

impl Trial {
    /// What etcd's `HashKV` must return at `revision`, if it has compacted up to `compacted`. `None` if that cannot be
    /// told. Blocks.
    pub fn etcd_hash(&self, compacted: i64, revision: i64) -> Option<u32> {
        self.originals
            .etcd_hash(&self.view, compacted, revision)
            .filter(|_| revision <= self.committed_revision)
    }

    pub fn size_bytes(&self) -> u64 {
        self.view.size_bytes()
    }

    /// See [`check_quota`].
    pub fn check_quota(&self, config: &NodeConfig) -> Result<Option<String>, String> {
        check_quota(&self.view, config)
    }
}

/// A warning if the data leaves little of the quota. Errors: the takeover would end the writes that etcd accepts.
pub(super) fn check_quota(view: &View, config: &NodeConfig) -> Result<Option<String>, String> {
    let (size, quota) = (view.size_bytes(), u64::try_from(config.quota_bytes).unwrap_or(0));
    if quota == 0 || size < quota / 100 * TIGHT_PERCENT {
        return Ok(None);
    }
    let finding = format!(
        "the data takes {size} bytes of the quota of {quota} in Etched, which counts small records as larger than \
         etcd does; set --quota-backend-bytes to {} or more on all members, or compact etcd",
        size + size / 2
    );
    if size < quota || view.alarms().has(AlarmKind::NO_SPACE) { Ok(Some(finding)) } else { Err(finding) }
}
