//! Signed tokens (etcd:A15). Every member accepts one until it expires by that member's clock, or its key is replaced.
//!
//! `auth:signed-tokens`: the token of a login is signed with a key in use, and has the right user, revision and expiry.

use std::collections::BTreeMap;
use std::ops::RangeInclusive;
use std::sync::Arc;

use serde_json::Value;

use super::{Caller, Permissions};
use crate::credentials::jwt::Key;

/// The keys of a run whose members sign their tokens. They go from the first to the second at most once.
#[derive(Debug)]
pub struct SigningKeys {
    keys: Arc<[Key; 2]>,
    /// The keys that some member may use now.
    in_use: RangeInclusive<usize>,
    ttl_seconds: u64,
    /// The Unix time at which each member's monotonic clock showed 0.
    epochs_ns: BTreeMap<u32, u64>,
}

impl SigningKeys {
    pub fn new(keys: Arc<[Key; 2]>, ttl_seconds: u64, epochs_ns: BTreeMap<u32, u64>) -> Self {
        SigningKeys { keys, in_use: 0..=0, ttl_seconds, epochs_ns }
    }

    /// The Unix time on `node` when its monotonic clock shows `local_ns`.
    fn seconds(&self, node: u32, local_ns: u64) -> u64 {
        (self.epochs_ns.get(&node).copied().unwrap_or(0) + local_ns) / 1_000_000_000
    }

    /// The expiry of a token that `node` signs at that time.
    pub(super) fn expiry(&self, node: u32, local_ns: u64) -> u64 {
        self.seconds(node, local_ns) + self.ttl_seconds
    }

    /// The key that has signed `token`, from `oldest` on, and the claims.
    pub(super) fn read(&self, token: &str, oldest: usize) -> Option<(usize, Value)> {
        (oldest..=*self.in_use.end()).find_map(|key| Some((key, self.keys[key].claims(token)?)))
    }
}

impl Permissions {
    pub(crate) fn sign_with(&mut self, keys: SigningKeys) {
        self.signing = Some(keys);
    }

    pub(crate) fn use_keys(&mut self, in_use: RangeInclusive<usize>) {
        if let Some(signing) = &mut self.signing {
            signing.in_use = in_use;
        }
    }

    pub fn signing_keys(&self) -> Option<Arc<[Key; 2]>> {
        Some(self.signing.as_ref()?.keys.clone())
    }

    pub(super) fn oldest_key(&self) -> usize {
        self.signing.as_ref().map_or(0, |signing| *signing.in_use.start())
    }

    /// The keys that the member may have verified the token of `caller` with.
    pub(super) fn possible_keys(&self, caller: &Caller) -> RangeInclusive<usize> {
        caller.oldest_key..=self.signing.as_ref().map_or(0, |signing| *signing.in_use.end())
    }

    /// Whether the clock of `node` has reached this Unix time.
    pub(super) fn has_passed(&self, node: u32, seconds: u64) -> bool {
        self.signing.as_ref().is_some_and(|signing| signing.seconds(node, self.tokens.now(node)) >= seconds)
    }
}
