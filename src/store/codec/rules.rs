//! Wire forms of quotas and limits.

use super::blob::Blob;
use super::mirror::{Mirror, mirror};
use super::{CodecError, decode_exact, encoded};
use crate::types::{Quota, RuleChange, Rules, Standing, UserLimits};

mirror! {
    /// Wire form of [`RuleChange`]. New variants are only added at the end.
    pub(super) enum RuleChangeV1<'a> for RuleChange {
        Quota { #[serde(borrow)] prefix: Blob<'a>, bytes: Option<u64>, keys: Option<u64> },
        Limits {
            user: &'a str,
            requests: Option<u64>,
            bytes: Option<u64>,
            leases: Option<u64>,
            watchers: Option<u64>,
            standing: Option<StandingV1>
        },
    }
}

mirror! {
    pub(super) enum StandingV1 for Standing {
        Full,
        ReadOnly,
        Suspended,
    }
}

mirror! {
    struct QuotaV1 for Quota {
        bytes: u64,
        keys: u64,
    }
}

mirror! {
    struct LimitsV1 for UserLimits {
        requests: u64,
        bytes: u64,
        leases: u64,
        watchers: u64,
        standing: StandingV1,
    }
}

mirror! {
    struct RulesV1<'a> for Rules {
        #[serde(borrow)]
        quotas: Vec<(Blob<'a>, QuotaV1)>,
        #[serde(borrow)]
        users: Vec<(&'a str, LimitsV1)>,
        #[serde(borrow)]
        lease_owners: Vec<(i64, &'a str)>,
    }
}

/// No bytes if there is no rule.
pub(crate) fn encode(rules: &Rules) -> Vec<u8> {
    if *rules == Rules::default() { Vec::new() } else { encoded(&RulesV1::of(rules)) }
}

pub(crate) fn decode(bytes: &[u8]) -> Result<Rules, CodecError> {
    if bytes.is_empty() {
        return Ok(Rules::default());
    }
    decode_exact::<RulesV1<'_>>("quotas and limits", bytes).map(Mirror::restore)
}
