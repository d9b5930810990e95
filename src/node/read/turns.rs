//! Long reads share one allowance per round of their thread. If each took a step in every round, a thousand of them would
//! make the round as long as one that never yields.

use std::sync::Mutex;

use crate::runtime::channel::{mpsc, oneshot};
use crate::runtime::sync::{ThreadId, this_thread};
use crate::runtime::{Runtime, lock, yield_to_io};
use crate::types::Gauges;

/// Turns in a round. Each takes some hundred microseconds.
const ROUND_TURNS: usize = 16;
/// More than the memory budgets admit requests.
const MAX_WAITING: usize = 1 << 24;

/// Completes when its turn has come, with an error. One that is no longer polled holds up nobody.
pub(crate) type ReadTurn = oneshot::Receiver<()>;

type Queue = mpsc::Sender<oneshot::Sender<()>>;

/// A queue for each thread. Its task ends when nobody waits.
#[derive(Default)]
pub(in crate::node) struct Turns(Mutex<Vec<(ThreadId, Queue)>>);

impl Turns {
    /// A turn in a later round, after all that were asked for earlier on this thread.
    pub fn next<R: Runtime>(&self) -> ReadTurn {
        let ((ticket, turn), thread) = (oneshot::channel(), this_thread());
        let mut queues = lock(&self.0);
        queues.retain(|(_, queue)| !queue.is_closed());
        if let Some((_, queue)) = queues.iter().find(|(owner, _)| *owner == thread) {
            let _ = queue.try_send(ticket);
            return turn;
        }
        let (queue, waiting) = mpsc::channel(MAX_WAITING);
        let _ = queue.try_send(ticket);
        queues.push((thread, queue));
        drop(queues);
        R::spawn_detached("turns", give_turns::<R>(waiting));
        turn
    }

    pub fn gauges(&self, gauges: &mut Gauges) {
        let queues = lock(&self.0);
        let open = queues.iter().filter(|(_, queue)| !queue.is_closed());
        gauges.add("node.reads_waiting_for_turn", open.map(|(_, it)| MAX_WAITING - it.capacity()).sum());
    }
}

/// Dropping a ticket begins its turn.
async fn give_turns<R: Runtime>(mut waiting: mpsc::Receiver<oneshot::Sender<()>>) {
    loop {
        yield_to_io::<R>().await;
        if std::iter::from_fn(|| waiting.try_recv().ok()).take(knob!(ROUND_TURNS, 1)).count() == 0 {
            return;
        }
        sometimes!("a long read waits for a later round", !waiting.is_empty());
    }
}

#[cfg(test)]
mod tests {
    use std::sync::Arc;
    use std::sync::atomic::{AtomicUsize, Ordering};

    use super::*;
    use crate::tests::{TestRuntime, block_on};

    #[test]
    fn a_round_has_few_turns_however_many_wait() {
        block_on(async {
            let (turns, taken) = (Arc::new(Turns::default()), Arc::new(AtomicUsize::new(0)));
            let _never_polled: Vec<ReadTurn> =
                (0..2 * ROUND_TURNS).map(|_| turns.next::<TestRuntime>()).collect();
            let scan = |_| {
                let (turns, taken) = (turns.clone(), taken.clone());
                TestRuntime::spawn("scan", async move {
                    for _ in 0..5 {
                        let _ = turns.next::<TestRuntime>().await;
                        taken.fetch_add(1, Ordering::Relaxed);
                    }
                })
            };
            let _scans: Vec<_> = (0..200).map(scan).collect();
            let bystander = TestRuntime::spawn("bystander", async move {
                let mut total = 0;
                while total < 1000 {
                    yield_to_io::<TestRuntime>().await;
                    let in_round = taken.swap(0, Ordering::Relaxed);
                    assert!(in_round <= 2 * ROUND_TURNS, "{in_round}");
                    total += in_round;
                }
            });
            bystander.await.expect("short rounds");
        });
    }
}
