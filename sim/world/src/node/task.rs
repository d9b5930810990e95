//! The tasks of a process. A panic in a task ends the process instead of the run.

use std::any::Any;
use std::future::Future;
use std::panic::{AssertUnwindSafe, catch_unwind};
use std::pin::Pin;
use std::sync::Arc;
use std::sync::atomic::Ordering;
use std::task::{Context, Poll, ready};

use etched::runtime::AbortOnDrop;
use etched::types::allocations::owned_by;
use futures_util::FutureExt;
use futures_util::future::BoxFuture;

use super::panic::panic_text;
use super::{Cause, Process};
use crate::cost::{Meter, Wakeups};
use crate::memory::Account;
use crate::process_id::{ProcessId, current_process, enter};

use crate::{Activity, WorldState, lock};

/// A process whose tasks take this many steps within [`BUSY_NS`] is in a busy loop. A step takes 50 to 100 ns of
/// virtual time, so such a run would take hours.
pub(super) const BUSY_STEPS: u64 = 1 << 20;
const BUSY_NS: u64 = 250_000_000;

/// A task that runs as code of its process.
pub(super) struct NodeTask {
    world: Arc<WorldState>,
    process: Arc<Process>,
    name: &'static str,
    future: Option<BoxFuture<'static, ()>>,
    /// It takes no step before this timer is due.
    stall: Option<BoxFuture<'static, ()>>,
    wakeups: Wakeups,
}

impl Future for NodeTask {
    type Output = ();

    fn poll(mut self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<()> {
        let task = &mut *self;
        if !task.process.alive.load(Ordering::Relaxed) {
            return Poll::Ready(());
        }
        if let Some(stall) = &mut task.stall {
            ready!(Pin::new(stall).poll(cx));
        }
        let _enter = enter(task.process.id);
        let _log = task.process.log.get().map(tracing::dispatcher::set_default);
        task.count_step();
        let Some(future) = task.future.as_mut() else { return Poll::Ready(()) };
        let owned = owned_by(task.process.account.map_or(0, |account| account.number));
        let meter = Meter::start();
        let polled = catch_unwind(AssertUnwindSafe(|| future.as_mut().poll(cx)));
        drop(owned);
        task.end_turn(&meter);
        let poll = polled.unwrap_or_else(|payload| {
            task.world.task_panicked(task.process.id, payload);
            Poll::Ready(())
        });
        if task.process.alive.load(Ordering::Relaxed) {
            task.world.report_step(task.process.id.node, Activity::Yielded);
        }
        let stall_ns = task.world.stall_ns.swap(0, Ordering::Relaxed);
        task.stall = (stall_ns > 0).then(|| {
            let (world, end_ns) = (task.world.clone(), task.world.true_now() + stall_ns);
            async move { world.sleep_true(end_ns.saturating_sub(world.true_now())).await }.boxed()
        });
        if task.process.doomed.load(Ordering::Relaxed) {
            task.world.end(task.process.id, Cause::Killed);
        }
        if let Some(reason) = task.process.account.and_then(Account::excess) {
            task.world.end(task.process.id, Cause::Crashed(reason));
        }
        if poll.is_ready() {
            task.drop_future();
        }
        poll
    }
}

impl NodeTask {
    pub(super) fn new(
        world: &Arc<WorldState>,
        process: Arc<Process>,
        name: &'static str,
        future: BoxFuture<'static, ()>,
    ) -> NodeTask {
        let mut tasks = lock(&process.tasks);
        if process.is_member.load(Ordering::Relaxed) {
            world.note_overlaps(name, tasks.iter().filter(|(_, count)| **count > 0).map(|(other, _)| *other));
        }
        *tasks.entry(name).or_default() += 1;
        drop(tasks);
        NodeTask {
            world: world.clone(),
            process,
            name,
            future: Some(future),
            stall: None,
            wakeups: Wakeups::default(),
        }
    }

    fn count_step(&mut self) {
        match self.process.is_member.load(Ordering::Relaxed) {
            true => self.world.begin_turn(self.process.id.node, self.name, &mut self.wakeups),
            false => self.world.add_load(),
        }
        if self.process.steps.fetch_add(1, Ordering::Relaxed) % BUSY_STEPS == BUSY_STEPS - 1 {
            let now_ns = self.world.true_now();
            if now_ns - self.process.steps_began_ns.swap(now_ns, Ordering::Relaxed) < BUSY_NS {
                self.world.end(self.process.id, Cause::Panicked("its tasks are in a busy loop".to_owned()));
            }
        }
    }

    fn end_turn(&self, meter: &Meter) {
        // A process that has ended drops everything at once, which costs a real one nothing.
        if self.process.alive.load(Ordering::Relaxed) && !self.world.ended() {
            self.process.cost.fetch_add(meter.all_steps(), Ordering::Relaxed);
            if self.process.is_member.load(Ordering::Relaxed) {
                self.world.end_turn(self.process.id.node, self.name, meter.turn_steps());
            }
        }
    }

    fn drop_future(&mut self) {
        let (future, meter) = (self.future.take(), Meter::start());
        if let Err(payload) = catch_unwind(AssertUnwindSafe(|| drop(future))) {
            self.world.task_panicked(self.process.id, payload);
        }
        self.end_turn(&meter);
    }
}

impl Drop for NodeTask {
    fn drop(&mut self) {
        let _enter = enter(self.process.id);
        self.drop_future();
        lock(&self.process.tasks).entry(self.name).and_modify(|count| *count -= 1);
    }
}

/// The panic payload that unwinds the task of a crashing process.
struct CrashPayload;

/// Spawns a task of the current process.
pub(crate) fn spawn_here(
    world: &Arc<WorldState>,
    name: &'static str,
    future: BoxFuture<'static, ()>,
) -> AbortOnDrop {
    let process = current_process();
    if world.ended() {
        return AbortOnDrop::new(|| ());
    }
    if process.node == 0 {
        let abort = madsim::task::spawn(future).abort_handle();
        return AbortOnDrop::new(move || abort.abort());
    }
    world.spawn_in(process, name, future)
}

/// Ends the current process; see `Runtime::crash`.
pub(crate) fn crash(world: &Arc<WorldState>, reason: &str) -> ! {
    let process = current_process();
    if process.node == 0 {
        panic!("the supervisor crashed: {reason}");
    }
    world.end(process, Cause::Crashed(reason.to_string()));
    std::panic::resume_unwind(Box::new(CrashPayload));
}

impl WorldState {
    fn task_panicked(self: &Arc<Self>, process: ProcessId, payload: Box<dyn Any + Send>) {
        if payload.is::<CrashPayload>() {
            return; // `crash` has ended the process already.
        }
        let text = panic_text(&*payload);
        self.end(process, Cause::Panicked(text));
    }
}
