//! Names that `runtime` had in earlier releases.

use super::channel::oneshot;
use super::{AbortOnDrop, Runtime};

#[doc(hidden)]
#[deprecated(note = "use `yield_to_io`")]
pub async fn step_aside<R: Runtime>() {
    super::yield_to_io::<R>().await;
}

impl<T> super::Task<T> {
    #[doc(hidden)]
    #[deprecated(note = "use `new`")]
    pub fn from_parts(result: oneshot::Receiver<T>, guard: AbortOnDrop) -> Self {
        Self::new(result, guard)
    }
}

impl super::memory::MemoryDisk {
    #[doc(hidden)]
    #[deprecated(note = "use `lose_sync`")]
    pub fn forget(&self, path: &str) {
        self.lose_sync(path);
    }
}
