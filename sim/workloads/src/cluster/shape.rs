//! Number and settings of the members of a run.

use std::collections::BTreeMap;

use etched::types::limits;
use serde::{Deserialize, Serialize};

/// Number and settings of the members of one run. All members have the same settings.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
#[serde(deny_unknown_fields, default)]
pub struct ClusterShape {
    pub members: u32,
    pub max_request_bytes: usize,
    /// Storage quota.
    pub quota_bytes: i64,
    /// Size of a log segment.
    pub segment_bytes: u64,
    /// Records that one step of a compaction examines.
    pub compaction_batch_limit: usize,
    /// The revisions that automatic compaction keeps.
    pub retention: Retention,
    /// Smaller bounds than those of production.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub bounds: Option<Bounds>,
    /// The memory of each machine, if the members can read it.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub memory_bytes: Option<u64>,
    /// Further flags, by their names without dashes.
    #[serde(skip_serializing_if = "BTreeMap::is_empty")]
    pub flags: BTreeMap<String, String>,
}

/// The revisions that automatic compaction keeps.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum Retention {
    /// There is no automatic compaction.
    #[default]
    All,
    /// Those of the last milliseconds.
    Milliseconds(u64),
    /// This number of revisions.
    Revisions(i64),
}

/// Bounds of a member that have no flag.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct Bounds {
    /// The machine's limit of open files.
    pub open_files: u64,
    pub read_budget_bytes: usize,
    pub request_budget_bytes: usize,
    pub transfer_timeout_ms: u64,
}

impl Default for Bounds {
    fn default() -> Self {
        Bounds {
            open_files: 1024,
            read_budget_bytes: limits::READ_BUDGET_BYTES,
            request_budget_bytes: limits::REQUEST_BUDGET_BYTES,
            transfer_timeout_ms: limits::TRANSFER_TIMEOUT_MS,
        }
    }
}

impl Retention {
    /// The number of revisions, if it is configured.
    pub fn kept_revisions(self) -> Option<i64> {
        match self {
            Retention::Revisions(kept) => Some(kept),
            Retention::All | Retention::Milliseconds(_) => None,
        }
    }
}

impl Default for ClusterShape {
    fn default() -> Self {
        ClusterShape {
            members: 3,
            max_request_bytes: limits::MAX_REQUEST_BYTES,
            quota_bytes: limits::QUOTA_BYTES,
            segment_bytes: sim_member::host::SEGMENT_BYTES,
            compaction_batch_limit: limits::COMPACTION_BATCH_LIMIT,
            retention: Retention::All,
            bounds: None,
            memory_bytes: None,
            flags: BTreeMap::new(),
        }
    }
}
