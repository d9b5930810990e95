//! Downgrades: the cluster goes back to a level that members of the older version support (etcd:MA13).

use super::auth_commands::revoke_empty_keys;
use super::{State, digest};
use crate::types::limits::{DELEGATION_LEVEL, DOWNGRADE_LEVEL, SAFEGUARDS_LEVEL, V2_LEVEL};
use crate::types::{Downgrade, DowngradeStep, Error, Response, Safeguards};

impl State {
    /// The downgrade in progress.
    pub fn downgrade(&self) -> Option<Downgrade> {
        self.downgrade
    }

    /// The newest level whose commands members may propose. During a downgrade these are only the commands that the
    /// older version knows, already before the state's level is lowered.
    pub fn usable_level(&self) -> u32 {
        self.downgrade.map_or(self.level, |downgrade| downgrade.older_level().min(self.level))
    }

    /// All members support `level`. Without an effect during a downgrade.
    pub(crate) fn raise_level(&mut self, level: u32) {
        if self.downgrade.is_none() {
            if self.level < SAFEGUARDS_LEVEL && level >= SAFEGUARDS_LEVEL {
                self.change_auth(revoke_empty_keys);
            }
            self.level = self.level.max(level);
            self.rehash_auth();
        }
    }

    /// Errors: DowngradeInProgress; InvalidDowngradeTarget, if it would lose v2 data, a quota or a limit.
    pub(super) fn step_downgrade(&mut self, step: DowngradeStep) -> Result<Response, Error> {
        let next = match (step, self.downgrade) {
            (DowngradeStep::Enable(_), Some(_)) => return Err(Error::DowngradeInProgress),
            (DowngradeStep::Enable(_), None) if self.downgrade_loses_v2() || self.has_rules() => {
                return Err(Error::InvalidDowngradeTarget);
            }
            (DowngradeStep::Enable(target), None) => Some(Downgrade { target, newer_level: self.level }),
            (DowngradeStep::LowerLevel, downgrade) => {
                if self.usable_level() < SAFEGUARDS_LEVEL {
                    self.change_safeguards(|safeguards| *safeguards = Safeguards::default());
                    self.accumulators.remove(std::mem::take(&mut self.lease_owners).hash());
                }
                let newer = self.level;
                self.level = self.usable_level();
                if newer >= DELEGATION_LEVEL && self.level < DELEGATION_LEVEL {
                    self.end_delegations();
                    // The cluster may have skipped the version of the v2 API, which not every release knows.
                    if self.v2.summary().is_none() {
                        self.level = DOWNGRADE_LEVEL;
                    }
                }
                if self.level < SAFEGUARDS_LEVEL {
                    self.forget_fingerprints();
                    self.rehash_auth();
                }
                if self.level < V2_LEVEL {
                    assert_eq!(
                        self.v2.summary(),
                        None,
                        "a downgrade drops only the index and the history of v2"
                    );
                    self.v2 = Default::default();
                }
                downgrade
            }
            (DowngradeStep::End, _) => None,
        };
        self.accumulators.remove(digest::downgrade(self.downgrade));
        self.accumulators.add(digest::downgrade(next));
        self.downgrade = next;
        Ok(Response::Done)
    }
}
