//! The settings that only the leader acts on (docs/operate/configure.md, "Cluster settings").
//!
//! Once per second the leader asks all members what their flags say (`leader`), derives the cluster's settings from the
//! answers (`choice`), and records a change in the replicated state. Its question carries the result and the backup's
//! health, so members know both below state machine version 5 too, as long as they run.

mod choice;
mod leader;
mod member;
mod metrics;

use choice::can_continue;
pub(super) use leader::run;

use crate::runtime::Runtime;
use crate::runtime::channel::watch;
use crate::types::ClusterSettings;

/// The cluster's settings as far as a member knows them.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(super) struct Agreed {
    pub settings: Option<ClusterSettings>,
    /// The last term in which this member has led and found them current. Only then may it act on them.
    pub term: Option<u64>,
}

#[derive(Default)]
pub(super) struct Settings {
    agreed: watch::Sender<Agreed>,
}

impl Settings {
    pub fn agreed(&self) -> Agreed {
        self.agreed.borrow().clone()
    }

    /// Completes once `part` of what is agreed no longer equals `known`.
    pub async fn changed<T: PartialEq>(&self, known: &T, part: impl Fn(&Agreed) -> T) {
        // The sender lives as long as `self`.
        let _ = self.agreed.subscribe().wait_for(|agreed| part(agreed) != *known).await;
    }
}

fn wall_ms<R: Runtime>() -> i64 {
    i64::try_from(R::wall_time().0 / 1_000_000).unwrap_or(i64::MAX)
}
