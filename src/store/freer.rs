//! The task that passes old copies of the state and large responses to another thread, which frees them.

use crate::runtime::channel::mpsc;
use crate::runtime::{Runtime, Task};
use crate::state::State;
use crate::types::{Disposal, Gauges, Unwanted};

/// Whoever drops more frees it in place. What is waiting then shares most of its memory.
const MAX_WAITING: usize = 1024;

/// Freeing a large state takes long.
pub(super) fn drop_apart<R: Runtime>(state: State) {
    R::spawn_blocking("free", move || drop(state)).detach();
}

pub(super) struct Freer {
    queue: mpsc::Sender<Unwanted>,
    _task: Task<()>,
}

impl Freer {
    pub fn start<R: Runtime>() -> Freer {
        let (queue, mut waiting) = mpsc::channel(MAX_WAITING);
        let task = R::spawn("free", async move {
            let mut batch = Vec::new();
            while waiting.recv_many(&mut batch, MAX_WAITING).await > 0 {
                sometimes!("an old view or a large response is freed on another thread");
                let batch = std::mem::take(&mut batch);
                let _ = R::spawn_blocking("free", move || drop(batch)).await;
            }
        });
        Freer { queue, _task: task }
    }

    pub fn disposal(&self) -> Disposal {
        let queue = self.queue.clone();
        Disposal::new(move |unwanted| drop(queue.try_send(unwanted)))
    }

    pub fn gauges(&self, gauges: &mut Gauges) {
        gauges.add("raft.unfreed", MAX_WAITING - self.queue.capacity()).limit(MAX_WAITING);
    }
}
