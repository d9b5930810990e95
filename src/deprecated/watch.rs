//! Names that `watch` had in earlier releases.

use super::{History, SessionId};

#[doc(hidden)]
#[deprecated(note = "use `SharedEvent`")]
pub type Announced = super::SharedEvent;

#[doc(hidden)]
#[deprecated(note = "use `WatcherSpec`")]
pub type Create = super::WatcherSpec;

// Re-exports, because `use Output::Created` does not work through a type alias.
#[doc(hidden)]
pub use super::{WatchEvents as Events, WatchOutput as Output};

impl<H: History> super::Hub<H> {
    #[doc(hidden)]
    #[deprecated(note = "use `reset_history`")]
    pub fn jump(&mut self, history: H) -> Vec<SessionId> {
        self.reset_history(history)
    }

    #[doc(hidden)]
    #[deprecated(note = "use `notify_progress`")]
    pub fn tick_progress(&mut self, id: SessionId) {
        self.notify_progress(id);
    }
}
