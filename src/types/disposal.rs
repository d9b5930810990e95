//! Frees large things on another thread.
//!
//! A copy of the state shares everything with it at first. The more the state changes, the more only the copy has, and
//! whoever drops it last would have to free all that.

use std::fmt;
use std::sync::Arc;
use std::sync::atomic::{AtomicUsize, Ordering};

use super::Steps;

/// Something to drop.
pub(crate) type Unwanted = Box<dyn Send>;

/// Each copy of a member's state has a clone, which tells its age. The default is for a state outside a member, which is
/// freed in place.
#[derive(Clone, Default)]
pub(crate) struct Disposal {
    shared: Option<Arc<Shared>>,
    /// [`Shared::steps`] when the copy was made.
    steps: usize,
}

struct Shared {
    /// The steps that have changed the member's state.
    steps: AtomicUsize,
    take: Box<dyn Fn(Unwanted) + Send + Sync>,
}

impl Disposal {
    /// `take` may be called on any thread and under any lock.
    pub fn new(take: impl Fn(Unwanted) + Send + Sync + 'static) -> Disposal {
        let shared = Shared { steps: AtomicUsize::new(0), take: Box::new(take) };
        Disposal { shared: Some(Arc::new(shared)), steps: 0 }
    }

    /// Notes that the state which has this has changed. Its earlier copies grow older.
    pub fn advance(&mut self, steps: usize) {
        self.steps = self.steps.wrapping_add(steps);
        self.shared.iter().for_each(|shared| shared.steps.store(self.steps, Ordering::Relaxed));
    }

    /// Whether the copy that has this may take long to free.
    pub fn is_old(&self) -> bool {
        let age = |shared: &Arc<Shared>| shared.steps.load(Ordering::Relaxed).wrapping_sub(self.steps);
        self.shared.as_ref().map_or(0, age) >= Steps::LONG
    }

    pub fn free(&self, unwanted: impl Send + 'static) {
        if let Some(shared) = &self.shared {
            (shared.take)(Box::new(unwanted));
        }
    }
}

impl fmt::Debug for Disposal {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("Disposal")
    }
}
