//! The replicated rules that contain a tenant (docs/operate/tenants.md).
//!
//! Apply decides what depends on the state: the quotas of prefixes, and the number of a user's leases. The other limits of
//! a user are stored with its account, and each member enforces them by itself (`node/tenants`).

mod lease_owners;
mod prefixes;
mod quotas;
mod room;

pub(super) use lease_owners::LeaseOwners;
pub(crate) use quotas::{QuotaUse, Quotas};

use super::auth::ROOT;
use super::{RestoreError, State, View};
use crate::types::limits::{MAX_QUOTA_PREFIX_BYTES, MAX_QUOTAS, SAFEGUARDS_LEVEL};
use crate::types::{
    Caller, Digest, Error, LeaseId, Quota, Response, RuleChange, Rules, UNLIMITED, UserLimits,
};

impl State {
    /// Errors: NotCapable; EmptyKey, RequestTooLarge or TooManyRequests for a quota beyond the limits; UserNotFound;
    /// InvalidAuthMgmt for the user root, or a rate of 0.
    pub(super) fn change_rule(&mut self, change: &RuleChange) -> Result<Response, Error> {
        if self.usable_level() < SAFEGUARDS_LEVEL {
            return Err(Error::NotCapable);
        }
        self.accumulators.remove(self.rules_hash());
        let changed = self.set_rule(change);
        self.accumulators.add(self.rules_hash());
        changed.map(|()| Response::Done)
    }

    fn set_rule(&mut self, change: &RuleChange) -> Result<(), Error> {
        match change {
            RuleChange::Quota { prefix, bytes, keys } => {
                let old = self.quotas.get(prefix).map_or(Quota::NONE, |it| it.quota);
                self.set_quota(
                    prefix,
                    Quota { bytes: bytes.unwrap_or(old.bytes), keys: keys.unwrap_or(old.keys) },
                )
            }
            RuleChange::Limits { user, requests, bytes, leases, watchers, standing } => {
                let old = self.auth.user(user).ok_or(Error::UserNotFound)?.limits();
                let limits = UserLimits {
                    requests: requests.unwrap_or(old.requests),
                    bytes: bytes.unwrap_or(old.bytes),
                    leases: leases.unwrap_or(old.leases),
                    watchers: watchers.unwrap_or(old.watchers),
                    standing: standing.unwrap_or(old.standing),
                };
                self.set_limits(user, limits)
            }
        }
    }

    fn set_quota(&mut self, prefix: &[u8], quota: Quota) -> Result<(), Error> {
        let is_new = quota != Quota::NONE && self.quotas.get(prefix).is_none();
        match prefix.len() {
            0 => return Err(Error::EmptyKey),
            length if length > MAX_QUOTA_PREFIX_BYTES => return Err(Error::RequestTooLarge),
            _ if is_new && self.quotas.len() >= MAX_QUOTAS => return Err(Error::TooManyRequests),
            _ => self.quotas.set(prefix, quota, &self.store),
        }
        Ok(())
    }

    fn set_limits(&mut self, user: &str, limits: UserLimits) -> Result<(), Error> {
        let id = self.auth.user(user).ok_or(Error::UserNotFound)?.id;
        if user == ROOT || limits.requests == 0 || limits.bytes == 0 {
            return Err(Error::InvalidAuthMgmt);
        }
        self.auth.set_limits(id, limits);
        Ok(())
    }

    /// Notes who was granted a lease, if that user may have only so many.
    pub(super) fn own_lease(&mut self, id: LeaseId, caller: Option<Caller>) {
        if let Some(user) = self.auth.limited_user(caller).filter(|user| user.limits().leases != UNLIMITED) {
            self.accumulators.add(self.lease_owners.insert(id, user.name.clone()));
        }
    }

    /// Whether any quota or limit is set.
    pub(super) fn has_rules(&self) -> bool {
        self.quotas.len() > 0 || self.auth.limited_users().next().is_some()
    }

    /// Their part of the digest's sum.
    pub(super) fn rules_hash(&self) -> Digest {
        self.quotas.hash().wrapping_add(self.lease_owners.hash()).wrapping_add(self.auth.limits_hash())
    }

    pub(super) fn rules(&self) -> Rules {
        Rules {
            quotas: self.quotas.iter().map(|(prefix, it)| (prefix.to_vec(), it.quota)).collect(),
            users: self.auth.limited_users().map(|user| (user.name.to_string(), user.limits())).collect(),
            lease_owners: self.lease_owners.iter().map(|(id, user)| (id, user.to_owned())).collect(),
        }
    }

    /// Adds `rules` to a state that has its users and records. Leaves the digest to the caller.
    pub(super) fn restore_rules(&mut self, rules: Rules) -> Result<(), RestoreError> {
        for (prefix, quota) in rules.quotas {
            self.set_quota(&prefix, quota)
                .map_err(|_| RestoreError::Rule(prefix.escape_ascii().to_string()))?;
        }
        for (user, limits) in rules.users {
            self.set_limits(&user, limits).map_err(|_| RestoreError::Rule(user))?;
        }
        // Salvaged data may lack a lease.
        for (id, user) in rules.lease_owners.into_iter().filter(|(id, _)| self.leases.get(*id).is_some()) {
            self.lease_owners.remove(id);
            self.lease_owners.insert(id, user.into());
        }
        Ok(())
    }
}

impl View {
    pub(crate) fn quotas(&self) -> &Quotas {
        &self.0.quotas
    }

    /// The leases that count towards the limit of the user called `name`.
    pub(crate) fn leases_of(&self, name: &str) -> u64 {
        self.0.lease_owners.count(name)
    }

    /// Whether any quota or limit is set.
    pub(crate) fn has_rules(&self) -> bool {
        self.0.has_rules()
    }
}
