//! Nodes and their processes: start, kill, power cut, crash, pause.
//!
//! Each process is a madsim node of its own, so that the tasks of an old process never run in a new one.

mod panic;
mod task;

pub(super) use panic::install_panic_hook;
pub use panic::{SIMULATOR_PANIC, panic_text, set_replay_command};
pub(super) use task::{crash, spawn_here};

use std::collections::BTreeMap;
use std::future::Future;
use std::sync::atomic::{AtomicBool, AtomicU64, Ordering};
use std::sync::{Arc, Mutex, OnceLock};

use etched::runtime::{AbortOnDrop, MachineMemory};
use futures_util::future::BoxFuture;
use madsim::runtime::NodeHandle;
use tracing::Dispatch;

use super::memory::{Account, MemoryLimit};
use super::process_id::{ProcessId, current_process, enter};
use super::trace::EventKind;
use super::{Fact, NodeId, World, WorldState, lock};
use task::NodeTask;

/// Why a process ended.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub enum Cause {
    /// Killed as by SIGKILL: written data stays.
    Killed,
    /// The machine lost power: unsynced data is subject to the crash model.
    PowerCut,
    /// The main future returned.
    Exited,
    /// The program called `Runtime::crash` with this reason.
    Crashed(String),
    /// A task panicked; message and source location.
    Panicked(String),
}

impl Cause {
    /// The frames of a panic depend on what the compiler has inlined, so a run's digest must not cover them.
    fn without_frames(&self) -> Cause {
        match self {
            Cause::Panicked(text) => Cause::Panicked(text.lines().next().unwrap_or_default().to_owned()),
            other => other.clone(),
        }
    }
}

/// The end of one process.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Death {
    /// True time.
    pub time_ns: u64,
    /// The node of the process.
    pub node: NodeId,
    /// Starts of the node up to this process.
    pub incarnation: u32,
    /// Why the process ended.
    pub cause: Cause,
}

/// Creates the main future of a node, for every start.
pub type Boot = Arc<dyn Fn() -> BoxFuture<'static, ()> + Send + Sync>;

/// A running process, shared with its tasks.
struct Process {
    id: ProcessId,
    alive: AtomicBool,
    /// Its disk has interrupted it, so it ends at its next yield.
    doomed: AtomicBool,
    /// The number of tasks that have not ended, by name.
    tasks: Mutex<BTreeMap<&'static str, usize>>,
    /// Steps of its tasks, and the true time at which the last [`task::BUSY_STEPS`] of them began.
    steps: AtomicU64,
    steps_began_ns: AtomicU64,
    /// Whether it has recovered a member's data, so that its turns hold up Raft.
    is_member: AtomicBool,
    /// That of its node.
    cost: Arc<AtomicU64>,
    /// Receives what its tasks log.
    log: OnceLock<Dispatch>,
    /// `None` on a machine without a limit.
    account: Option<Account>,
}

/// One node of the world.
pub(super) struct Node {
    pub(super) name: String,
    pub(super) incarnation: u32,
    process: Option<(Arc<Process>, NodeHandle)>,
    paused: bool,
    /// Whether it waits for a CPU.
    throttled: bool,
    boot: Option<Boot>,
    /// What the machine reports of its memory, whatever is used.
    memory: Option<MachineMemory>,
    memory_limit: Option<MemoryLimit>,
    /// The [steps](crate::cost) of all its processes.
    cost: Arc<AtomicU64>,
}

impl Node {
    pub(super) fn new(name: &str) -> Node {
        Node {
            name: name.to_string(),
            incarnation: 0,
            process: None,
            paused: false,
            throttled: false,
            boot: None,
            memory: None,
            memory_limit: None,
            cost: Arc::default(),
        }
    }

    fn account(&self) -> Option<Account> {
        self.process.as_ref()?.0.account
    }

    /// What a process reads; `None` if there is enough.
    pub(super) fn memory(&self) -> Option<MachineMemory> {
        self.memory.or_else(|| self.account()?.reading())
    }

    pub(super) fn alive(&self) -> bool {
        self.process.is_some()
    }
}

impl WorldState {
    /// Whether `process` still runs.
    pub(super) fn is_alive(&self, process: ProcessId) -> bool {
        let nodes = self.nodes();
        let node = &nodes[process.node as usize];
        node.alive() && node.incarnation == process.incarnation
    }

    pub(super) fn mark_as_member(&self, node: u32) {
        if let Some((process, _)) = &self.nodes()[node as usize].process {
            process.is_member.store(true, Ordering::Relaxed);
        }
    }

    /// The process for which a handle of `node` acts: the current one if it is of `node`, else the latest.
    pub(super) fn acting_process(&self, node: u32) -> ProcessId {
        self.owner_process(node).unwrap_or_else(|| self.latest_process(node))
    }

    /// The current process, if it is of `node`.
    pub(super) fn owner_process(&self, node: u32) -> Option<ProcessId> {
        Some(current_process()).filter(|process| process.node == node)
    }

    /// Spawns a task of `process`. Does nothing if the process has ended.
    fn spawn_in(
        self: &Arc<Self>,
        process: ProcessId,
        name: &'static str,
        future: BoxFuture<'static, ()>,
    ) -> AbortOnDrop {
        let (process, handle) = match &self.nodes()[process.node as usize].process {
            Some((running, handle)) if running.id == process => (running.clone(), handle.clone()),
            _ => return AbortOnDrop::new(|| ()),
        };
        self.prune_task_lists();
        let task = NodeTask::new(self, process, name, future);
        let abort = handle.spawn(task).abort_handle();
        AbortOnDrop::new(move || abort.abort())
    }

    /// madsim keeps a weak reference to every task that a node ever spawned. Asking for their number drops
    /// the dead ones.
    fn prune_task_lists(&self) {
        let spawned = self.spawned.fetch_add(1, Ordering::Relaxed);
        if spawned % 10_000 == 9_999 {
            self.handle.metrics().num_tasks();
        }
    }

    /// The disk has interrupted `process`, which ends at its next yield.
    pub(super) fn doom(self: &Arc<Self>, process: ProcessId) {
        if let Some((running, _)) = &self.nodes()[process.node as usize].process
            && running.id == process
        {
            running.doomed.store(true, Ordering::Relaxed);
        }
        // Covers disk operations that no task of the node does.
        self.call_at(self.true_now(), move |world| world.end(process, Cause::Killed));
    }

    /// Ends a process, unless it has ended already. What has interrupted it inside a disk operation takes the place of
    /// `cause`, unless that is a power cut.
    pub(super) fn end(self: &Arc<Self>, process: ProcessId, cause: Cause) {
        let (handle, paused) = {
            let mut nodes = self.nodes();
            let node = &mut nodes[process.node as usize];
            if node.incarnation != process.incarnation {
                return;
            }
            let Some((running, handle)) = node.process.take() else { return };
            running.alive.store(false, Ordering::Relaxed);
            node.throttled = false;
            (handle, std::mem::take(&mut node.paused))
        };
        let interruption = self.disk(process.node).interruption();
        let cause = interruption.filter(|_| cause != Cause::PowerCut).unwrap_or(cause);
        let power_cut = cause == Cause::PowerCut;
        super::net::node_died(self, process.node, power_cut);
        self.disk(process.node).node_died(power_cut, self.true_now());
        self.trace(EventKind::Node, process.node, &(process.incarnation, cause.without_frames()), |line| {
            line.push_str(&format!("incarnation {} ended: {cause:?}", process.incarnation));
        });
        if paused {
            let fact = || Fact::Paused { node: NodeId(process.node), is_paused: false };
            self.config.facts.add(self.true_now(), fact);
            // madsim drops the tasks of a node when it schedules them.
            self.handle.resume(handle.id());
        }
        self.handle.kill(handle.id());
        let time_ns = self.true_now();
        let incarnation = process.incarnation;
        self.record_death(Death { time_ns, node: NodeId(process.node), incarnation, cause });
    }
}

impl World {
    /// Starts a process with `main` as its program on a node that has none. The process exits when `main`
    /// returns.
    ///
    /// # Panics
    /// When the node is alive.
    pub fn start(&self, node: NodeId, main: impl Future<Output = ()> + Send + 'static) -> u32 {
        let state = &self.state;
        let (id, name) = {
            let mut nodes = state.nodes();
            let node_state = &mut nodes[node.0 as usize];
            assert!(!node_state.alive(), "{node} is alive: kill it before starting it again");
            node_state.incarnation += 1;
            let incarnation = node_state.incarnation;
            (ProcessId { node: node.0, incarnation }, format!("{}#{incarnation}", node_state.name))
        };
        let handle = state.handle.create_node().name(name).build();
        let cost = state.nodes()[node.0 as usize].cost.clone();
        let process = Arc::new(Process {
            id,
            alive: AtomicBool::new(true),
            doomed: AtomicBool::new(false),
            tasks: Mutex::default(),
            steps: AtomicU64::new(0),
            steps_began_ns: AtomicU64::new(state.true_now()),
            is_member: AtomicBool::new(false),
            cost,
            log: OnceLock::new(),
            account: state.nodes()[node.0 as usize].memory_limit.map(Account::open),
        });
        state.nodes()[node.0 as usize].process = Some((process, handle));
        state.disk(node.0).node_started(id.incarnation);
        super::net::node_started(state, node.0, id.incarnation);
        state.trace(EventKind::Node, node.0, &id.incarnation, |line| {
            line.push_str(&format!("incarnation {} started", id.incarnation));
        });
        let exits = state.clone();
        let main = async move {
            main.await;
            exits.end(id, Cause::Exited);
        };
        state.spawn_in(id, "main", Box::pin(main)).detach();
        id.incarnation
    }

    /// Sets the program that [`World::boot`] starts.
    pub fn set_boot<F>(&self, node: NodeId, boot: impl Fn() -> F + Send + Sync + 'static)
    where
        F: Future<Output = ()> + Send + 'static,
    {
        let boot: Boot = Arc::new(move || Box::pin(boot()));
        self.state.nodes()[node.0 as usize].boot = Some(boot);
    }

    /// Starts a dead node with the program of [`World::set_boot`].
    ///
    /// # Panics
    /// When the node is alive or has no program.
    pub fn boot(&self, node: NodeId) -> u32 {
        let boot = self.state.nodes()[node.0 as usize].boot.clone();
        let boot = boot.unwrap_or_else(|| panic!("{node} has no program: call set_boot first"));
        self.start(node, async move { boot().await })
    }

    /// Kills the process: tasks dropped, connections closed where the link is up, written data
    /// stays. No effect on a dead node.
    pub fn kill(&self, node: NodeId) {
        self.state.end(self.state.latest_process(node.0), Cause::Killed);
    }

    /// Ends the process as if its program had returned.
    pub fn exit(&self, node: NodeId) {
        self.state.end(self.state.latest_process(node.0), Cause::Exited);
    }

    /// Gives the node's process a subscriber, from the next step of each task on.
    pub fn set_log(&self, node: NodeId, log: Dispatch) {
        if let Some((process, _)) = &self.state.nodes()[node.0 as usize].process {
            process.log.get_or_init(|| log);
        }
    }

    /// Cuts the machine's power: no resets are sent, unsynced data is subject to the crash model, and
    /// the machine is unreachable until the node is started again.
    pub fn power_cut(&self, node: NodeId) {
        if self.is_alive(node) {
            self.state.end(self.state.latest_process(node.0), Cause::PowerCut);
        } else {
            super::net::node_died(&self.state, node.0, true);
            self.state.disk(node.0).node_died(true, self.state.true_now());
        }
    }

    /// The name of the node: `n1` for a member, `c1` for a client.
    pub fn name(&self, node: NodeId) -> String {
        self.state.nodes()[node.0 as usize].name.clone()
    }

    /// Stops all tasks of the node. Its clock, its disk and its connections go on.
    pub fn pause(&self, node: NodeId) {
        self.set_paused(node, true);
    }

    /// Continues a paused node.
    pub fn resume(&self, node: NodeId) {
        self.set_paused(node, false);
    }

    /// Lets the node run for only `run_ms` after each `stop_ms`, as under a CPU quota, until true time `until_ns`.
    pub fn starve(&self, node: NodeId, stop_ms: u64, run_ms: u64, until_ns: u64) {
        assert!(run_ms > 0, "a starved node makes progress");
        let resumed_ns = self.now_ns() + stop_ms * 1_000_000;
        if resumed_ns < until_ns {
            self.set_throttled(node, true);
            self.call_at(resumed_ns, move |world| world.set_throttled(node, false));
            self.call_at(resumed_ns + run_ms * 1_000_000, move |world| {
                world.starve(node, stop_ms, run_ms, until_ns)
            });
        }
    }

    fn set_throttled(&self, node: NodeId, throttled: bool) {
        let mut nodes = self.state.nodes();
        let node = &mut nodes[node.0 as usize];
        let Some(id) = node.process.as_ref().map(|(_, handle)| handle.id()) else { return };
        if !node.paused && std::mem::replace(&mut node.throttled, throttled) != throttled {
            drop(nodes);
            if throttled { self.state.handle.pause(id) } else { self.state.handle.resume(id) }
        }
    }

    /// Whether the node is paused.
    pub fn is_paused(&self, node: NodeId) -> bool {
        self.state.nodes()[node.0 as usize].paused
    }

    fn set_paused(&self, node: NodeId, paused: bool) {
        let id = {
            let mut nodes = self.state.nodes();
            let node_state = &mut nodes[node.0 as usize];
            let Some((_, handle)) = &node_state.process else { return };
            if node_state.paused == paused {
                return;
            }
            let id = handle.id();
            (node_state.paused, node_state.throttled) = (paused, false);
            id
        };
        if paused {
            self.state.handle.pause(id);
        } else {
            self.state.handle.resume(id);
        }
        let fact = || Fact::Paused { node, is_paused: paused };
        self.state.config.facts.add(self.state.true_now(), fact);
        self.state.trace(EventKind::Node, node.0, &paused, |line| {
            line.push_str(if paused { "paused" } else { "resumed" });
        });
    }

    /// Sets the memory of the machine; `None` if there is enough.
    pub fn set_memory(&self, node: NodeId, memory: Option<MachineMemory>) {
        self.state.nodes()[node.0 as usize].memory = memory;
    }

    /// Kills the processes that start on the machine from now on once they take more than `limit`.
    pub fn limit_memory(&self, node: NodeId, limit: MemoryLimit) {
        self.state.nodes()[node.0 as usize].memory_limit = Some(limit);
    }

    /// The memory that the running process has now.
    pub fn used_memory(&self, node: NodeId) -> Option<u64> {
        Some(self.state.nodes()[node.0 as usize].account()?.used().0)
    }

    /// The most memory that the running process has had.
    pub fn peak_memory(&self, node: NodeId) -> Option<u64> {
        Some(self.state.nodes()[node.0 as usize].account()?.used().1)
    }

    /// The [steps](crate::cost) that all processes of the node have taken, with those of blocking work.
    pub fn cost(&self, node: NodeId) -> u64 {
        self.state.nodes()[node.0 as usize].cost.load(Ordering::Relaxed)
    }

    /// Runs `look` as code of `node`: its clock is the node's.
    pub fn look<T>(&self, node: NodeId, look: impl FnOnce() -> T) -> T {
        if etched::mutants::in_simulator("inspected-by-true-time") {
            return look();
        }
        let _enter = enter(self.state.latest_process(node.0));
        look()
    }

    /// The number of tasks of the node's process that have not ended.
    pub fn tasks(&self, node: NodeId) -> usize {
        let nodes = self.state.nodes();
        let process = nodes[node.0 as usize].process.as_ref();
        process.map_or(0, |(process, _)| lock(&process.tasks).values().sum())
    }

    /// The same by name.
    pub fn tasks_by_name(&self, node: NodeId) -> BTreeMap<&'static str, usize> {
        let process =
            self.state.nodes()[node.0 as usize].process.as_ref().map(|(process, _)| process.clone());
        let mut tasks = process.map(|process| lock(&process.tasks).clone()).unwrap_or_default();
        tasks.retain(|_, count| *count > 0);
        tasks
    }

    /// The number of the node's running process.
    pub fn incarnation(&self, node: NodeId) -> Option<u32> {
        self.state.nodes()[node.0 as usize].process.as_ref().map(|(process, _)| process.id.incarnation)
    }

    /// Whether the node has a process, running or paused.
    pub fn is_alive(&self, node: NodeId) -> bool {
        self.state.nodes()[node.0 as usize].alive()
    }
}

impl WorldState {
    /// The last process of `node` that was started.
    fn latest_process(&self, node: u32) -> ProcessId {
        ProcessId { node, incarnation: self.nodes()[node as usize].incarnation }
    }
}
