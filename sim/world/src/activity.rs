//! What processes do, as it happens. The steps of a script and ambushes wait for it.

use std::sync::atomic::Ordering;

use etched::runtime::Observation;

use super::process_id::current_process;
use super::{NodeId, WORLD, World, WorldState, lock};

/// Something that a process has just done.
#[derive(Clone, Copy, Debug)]
pub enum Activity<'a> {
    Observed(&'a Observation),
    /// It reached this `sometimes!` mark.
    Marked(&'static str),
    /// It logged a warning or an error, and has no log of its own.
    Warned {
        is_error: bool,
        message: &'a str,
    },
    /// It renamed a file to this path.
    Renamed(&'a str),
    /// It removed the file with this path.
    Removed(&'a str),
    /// It synced the file with this path.
    Synced(&'a str),
    Exited,
    /// It is about to change its disk. Reported only after [`World::report_steps`].
    ChangesDisk,
    /// It is about to create a file.
    Created,
    /// One of its tasks has reached an await, or its end. Reported only after [`World::report_steps`].
    Yielded,
}

pub(super) type ActivityHook = Box<dyn FnMut(NodeId, Activity<'_>) + Send>;

impl WorldState {
    /// Reports an activity that is too frequent to report to everybody.
    pub(super) fn report_step(&self, node: u32, activity: Activity<'_>) {
        if self.reports_steps.load(Ordering::Relaxed) {
            self.report(NodeId(node), activity);
        }
    }

    pub(super) fn report(&self, node: NodeId, activity: Activity<'_>) {
        let _outside = (etched::types::allocations::unowned(), super::cost::unmetered());
        let mut hooks = std::mem::take(&mut lock(&self.hooks).activity);
        if !hooks.is_empty() && !self.ended() {
            hooks.iter_mut().for_each(|hook| hook(node, activity));
            lock(&self.hooks).activity = hooks;
        }
    }
}

impl World {
    /// Reports each step of a task and of a disk from now on.
    pub fn report_steps(&self) {
        self.state.reports_steps.store(true, Ordering::Relaxed);
    }

    /// Holds the running task for `ns` at its next await, while the others run on. For activity hooks.
    pub fn stall_task(&self, ns: u64) {
        self.state.stall_ns.store(ns, Ordering::Relaxed);
    }

    /// Adds a callback for all activity. It runs inside the process, which may hold locks.
    pub fn add_activity_hook(&self, hook: ActivityHook) {
        lock(&self.state.hooks).activity.push(hook);
        etched::mutants::marks::set_listener(|mark| report_here(Activity::Marked(mark)));
    }
}

/// Reports an activity of the current process.
pub(super) fn report_here(activity: Activity<'_>) {
    let process = current_process();
    // Destructors run after the end of their process or thread, too.
    let world = WORLD.try_with(|world| world.borrow().clone()).ok().flatten();
    if let Some(world) = world.filter(|world| world.is_alive(process)) {
        world.report(NodeId(process.node), activity);
    }
}
