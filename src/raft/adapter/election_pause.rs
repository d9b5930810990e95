//! Time for an election on disks that have become slow since the start.
//!
//! An election takes three syncs in a row: the candidate's vote, a voter's, and the new leader's. openraft's timeout is
//! fixed, so the next election would begin before that. Therefore a member neither asks for pre-votes nor grants them
//! while it saves a vote, and for a multiple of that time afterwards.
//!
//! Tested by the scenario `slowing-disks`.

use std::future::Future;
use std::sync::Mutex;
use std::time::Duration;

use crate::runtime::{Instant, Runtime, lock};

/// Length of the pause, in syncs.
const SYNCS: u32 = 3;
/// Maximum length of the pause. A single sync that stalls must not delay an election for long.
pub const MAX_PAUSE: Duration = Duration::from_secs(3);

/// The end of the last pause.
#[derive(Default)]
pub struct ElectionPause(Mutex<Option<Instant>>);

impl ElectionPause {
    /// Pauses while `saving` makes a vote durable, and afterwards.
    pub async fn around<R: Runtime, T>(&self, saving: impl Future<Output = T>) -> T {
        let began = R::now();
        *lock(&self.0) = Some(began + MAX_PAUSE);
        let saved = saving.await;
        let now = R::now();
        *lock(&self.0) = Some(now + MAX_PAUSE.min((now - began) * SYNCS));
        saved
    }

    /// Refuses a pre-vote during a pause.
    pub fn check<R: Runtime>(&self) -> Result<(), String> {
        match *lock(&self.0) {
            Some(end) if R::now() < end && !mutant!(ElectionsOvertakeSlowDisks) => {
                Err("an election is in progress".to_owned())
            }
            _ => Ok(()),
        }
    }
}
