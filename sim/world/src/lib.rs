//! The simulated world of one seed: nodes, clocks, network and disks on top of madsim's executor.
//!
//! A thread holds one world. Run each world in a fresh OS thread ([`isolated`]) or process, because
//! std seeds its hash keys once per thread. All random choices come from labelled streams ([`rng`]);
//! madsim chooses the order of ready tasks, seeded by the same seed. True time is madsim's clock in
//! nanoseconds since the start of the world. It advances 50–100 ns per poll and jumps to the next
//! event when no task is ready.
//!
//! This crate is a layer of `etched-sim`. Its API is internal and may change in any release.

#[cfg(not(madsim))]
compile_error!(
    "the simulator needs `--cfg madsim`: set RUSTFLAGS=\"--cfg madsim\", or run cargo inside the repository \
     without RUSTFLAGS, where .cargo/config.toml sets it"
);

mod activity;
mod atlas;
mod blocking;
mod buggify;
mod clock;
pub mod cost;
pub mod coverage;
mod disk;
mod disturbance;
mod driver;
mod facts;
pub mod fork;
mod memory;
mod net;
mod node;
mod observe;
mod process_id;
mod real_time;
pub mod rng;
mod runtime;
mod timers;
pub mod trace;
mod warnings;
pub mod watchdog;

pub use activity::Activity;
pub use atlas::FaultAtlas;
pub use clock::ClockControl;
pub use disk::{BadWrite, Mishaps, Volume, WriteStep};
pub use disk::{DiskControl, DiskFaults, Files, Inode, Kind, SimAppender, SimDisk, SimLock, SyncEvent, Tree};
pub use facts::{Fact, FactLog, Facts, Message};
#[doc(hidden)]
pub use memory::Accounting;
pub use memory::{MemoryLimit, OUT_OF_MEMORY};
pub use net::{NetControl, OpenConnection, SimNet};
pub use node::{Boot, Cause, Death, SIMULATOR_PANIC, panic_text, set_replay_command};
pub use observe::Seen;
pub use process_id::NodeId;
pub use real_time::RealDeadline;
pub use runtime::{SimRuntime, SimSleep};

use std::cell::RefCell;
use std::collections::BTreeMap;
use std::fmt;
use std::future::Future;
use std::hash::Hash;
use std::path::PathBuf;
use std::sync::atomic::{AtomicBool, AtomicU64, Ordering};
use std::sync::{Arc, Mutex, MutexGuard, PoisonError, TryLockError};

use madsim::time::TimeHandle;

use disturbance::Disturbance;
use rng::{Latency, RandomStream};
use trace::{EventKind, Trace};

/// An entry of the agenda ([`timers`]).
enum Event {
    /// The first segment of a pipe arrives.
    Delivery(net::PipeId),
    /// Anything else; rare.
    Call(Call),
}

type Call = Box<dyn FnOnce(&Arc<WorldState>) + Send>;

/// The initial settings of a world. Most can be changed while it runs.
#[derive(Clone, Debug)]
pub struct WorldConfig {
    /// One-way delay of every link.
    pub latency: Latency,
    /// Delays and faults of every disk.
    pub disk: DiskFaults,
    /// Upper bound of the random value at which a node's monotonic clock starts.
    pub clock_offset_max_ns: u64,
    /// Whether buggify sites may fire.
    pub buggify: bool,
    /// Chance that a read from a connection returns fewer bytes than have arrived.
    pub short_reads_ppm: u32,
    /// Changes addresses and hash keys; see [`disturbance`].
    pub disturbance: Option<u64>,
    /// Write every traced event as text to this file (slow).
    pub trace_file: Option<PathBuf>,
    /// Whether that file has the trace of an earlier world of the run.
    pub continues_trace: bool,
    /// Records what the page of a failure shows.
    pub facts: Facts,
}

impl Default for WorldConfig {
    fn default() -> Self {
        WorldConfig {
            latency: Latency::uniform_us(100, 500),
            disk: DiskFaults::default(),
            clock_offset_max_ns: 3_600_000_000_000,
            buggify: false,
            short_reads_ppm: 0,
            disturbance: None,
            trace_file: None,
            continues_trace: false,
            facts: Facts::default(),
        }
    }
}

thread_local! {
    static WORLD: RefCell<Option<Arc<WorldState>>> = const { RefCell::new(None) };
}

type Observer = Box<dyn FnMut(&Seen) + Send>;
type DeathHook = Box<dyn FnMut(&Death) + Send>;
type SyncHook = Box<dyn FnMut(&SyncEvent<'_>) + Send>;

/// Callbacks of the runner. A callback is not called for an event that it causes itself.
#[derive(Default)]
struct Hooks {
    observer: Option<Observer>,
    death: Option<DeathHook>,
    sync: Option<SyncHook>,
    activity: Vec<activity::ActivityHook>,
}

/// All state of a world, shared by its handles.
struct WorldState {
    seed: u64,
    config: WorldConfig,
    handle: madsim::runtime::Handle,
    time: TimeHandle,
    timers: Mutex<timers::Timers>,
    nodes: Mutex<Vec<node::Node>>,
    net: Mutex<net::NetState>,
    disks: Mutex<Vec<Arc<disk::DiskNode>>>,
    atlas: Mutex<FaultAtlas>,
    trace: Mutex<Trace>,
    hooks: Mutex<Hooks>,
    deaths: Mutex<Vec<Death>>,
    draws: Mutex<BTreeMap<(u32, u32, u64), u64>>,
    /// Files outside of the data directories, by path. All machines have the same.
    files: Mutex<BTreeMap<String, Vec<u8>>>,
    buggify: Mutex<buggify::Buggify>,
    /// Changes the random streams that processes create; see [`World::reseed`].
    salt: AtomicU64,
    spawned: AtomicU64,
    reports_steps: AtomicBool,
    /// See [`World::stall_task`].
    stall_ns: AtomicU64,
    moved_bytes: AtomicU64,
    turns: Mutex<cost::Turns>,
    turns_take_time: AtomicBool,
    overlaps: Mutex<Option<coverage::Overlaps>>,
    ended: AtomicBool,
}

/// Locks a mutex, also after a panic of another task: a panic of one node must not end the run.
///
/// # Panics
/// If a world's thread would have to wait. No other thread could release the lock, and the run would hang.
#[track_caller]
pub fn lock<T>(mutex: &Mutex<T>) -> MutexGuard<'_, T> {
    match mutex.try_lock() {
        Ok(guard) => guard,
        Err(TryLockError::Poisoned(poisoned)) => poisoned.into_inner(),
        Err(TryLockError::WouldBlock) => {
            assert!(WORLD.with_borrow(Option::is_none), "the simulator takes a lock that it holds");
            mutex.lock().unwrap_or_else(PoisonError::into_inner)
        }
    }
}

impl WorldState {
    fn count_moved(&self, bytes: usize) {
        self.moved_bytes.fetch_add(bytes as u64, Ordering::Relaxed);
    }

    fn current() -> Arc<WorldState> {
        WORLD.with_borrow(|world| world.clone()).expect("no world runs on this thread")
    }

    fn with_current<T>(use_it: impl FnOnce(&Arc<WorldState>) -> T) -> T {
        WORLD.with_borrow(|world| use_it(world.as_ref().expect("no world runs on this thread")))
    }

    fn timers(&self) -> MutexGuard<'_, timers::Timers> {
        lock(&self.timers)
    }

    fn nodes(&self) -> MutexGuard<'_, Vec<node::Node>> {
        lock(&self.nodes)
    }

    fn net(&self) -> MutexGuard<'_, net::NetState> {
        lock(&self.net)
    }

    fn disks(&self) -> MutexGuard<'_, Vec<Arc<disk::DiskNode>>> {
        lock(&self.disks)
    }

    fn disk(&self, node: u32) -> Arc<disk::DiskNode> {
        self.disks()[node as usize].clone()
    }

    fn ended(&self) -> bool {
        self.ended.load(Ordering::Relaxed)
    }

    fn true_now(&self) -> u64 {
        self.time.elapsed().as_nanos() as u64
    }

    fn local_now(&self, node: u32) -> u64 {
        self.timers().local_now(node)
    }

    fn call_at(&self, at_ns: u64, call: impl FnOnce(&Arc<WorldState>) + Send + 'static) {
        self.timers().add(at_ns, Event::Call(Box::new(call)));
    }

    fn stream(&self, label: &str, node: u32, incarnation: u32, counter: u64) -> RandomStream {
        RandomStream::new(self.seed, label, node, incarnation, counter)
    }

    fn trace<V: Hash + ?Sized>(&self, kind: EventKind, node: u32, value: &V, text: impl FnOnce(&mut String)) {
        let _outside = (etched::types::allocations::unowned(), cost::unmetered());
        lock(&self.trace).event(self.true_now(), kind, node, value, text);
    }
}

/// The handle of a world. Cheap to clone.
#[derive(Clone)]
pub struct World {
    state: Arc<WorldState>,
    runtime: Arc<Mutex<Option<madsim::runtime::Runtime>>>,
}

impl fmt::Debug for World {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "World(seed {:#x})", self.state.seed)
    }
}

/// Runs `work` in a fresh OS thread, which every world needs, and passes a panic on.
pub fn isolated<T: Send + 'static>(work: impl FnOnce() -> T + Send + 'static) -> T {
    #[expect(clippy::disallowed_methods, reason = "a world needs a thread of its own")]
    let thread = std::thread::spawn(work);
    thread.join().unwrap_or_else(|payload| std::panic::resume_unwind(payload))
}

impl World {
    /// A new world of `seed`, installed on this thread.
    ///
    /// # Panics
    /// When the trace file cannot be created.
    pub fn new(seed: u64, config: WorldConfig) -> World {
        node::install_panic_hook();
        let runtime = madsim::runtime::Runtime::with_seed_and_config(seed, madsim::Config::default());
        let time = runtime.block_on(async { TimeHandle::current() });
        let mut trace = Trace::new(config.disturbance.map(Disturbance::new));
        if let Some(path) = &config.trace_file {
            trace
                .write_text_to(path, config.continues_trace)
                .unwrap_or_else(|e| panic!("cannot create trace file {}: {e}", path.display()));
        }
        let state = Arc::new(WorldState {
            seed,
            handle: runtime.handle().clone(),
            timers: Mutex::new(timers::Timers::new(time.clone())),
            time,
            nodes: Mutex::new(Vec::new()),
            net: Mutex::new(net::NetState::new(seed, &config)),
            disks: Mutex::new(Vec::new()),
            atlas: Mutex::new(FaultAtlas::default()),
            trace: Mutex::new(trace),
            hooks: Mutex::new(Hooks::default()),
            deaths: Mutex::new(Vec::new()),
            draws: Mutex::default(),
            files: Mutex::default(),
            buggify: Mutex::new(buggify::Buggify::new(seed, config.buggify)),
            salt: AtomicU64::new(0),
            spawned: AtomicU64::new(0),
            reports_steps: AtomicBool::new(false),
            stall_ns: AtomicU64::new(0),
            moved_bytes: AtomicU64::new(0),
            turns: Mutex::default(),
            turns_take_time: AtomicBool::new(false),
            overlaps: Mutex::default(),
            ended: AtomicBool::new(false),
            config,
        });
        WORLD.set(Some(state.clone()));
        buggify::install();
        let world = World { state, runtime: Arc::new(Mutex::new(Some(runtime))) };
        world.add_node("supervisor");
        world
    }

    /// Runs the supervisor's `main` in virtual time until it returns. The world ends with it: tasks
    /// that still run are dropped without effect.
    ///
    /// # Panics
    /// When called twice, when `main` panics, and when no task is ready and no event is pending.
    pub fn run<F: Future>(&self, main: F) -> F::Output {
        let runtime = lock(&self.runtime).take().expect("a world runs once");
        let state = self.state.clone();
        let _log = tracing::subscriber::set_default(warnings::Warnings);
        let result = runtime.block_on(async move {
            driver::start(state);
            main.await
        });
        self.state.ended.store(true, Ordering::Relaxed);
        lock(&self.state.trace).flush();
        drop(runtime);
        result
    }

    /// The seed.
    pub fn seed(&self) -> u64 {
        self.state.seed
    }

    /// Adds a machine: powered on, with an empty disk and no process.
    pub fn add_node(&self, name: &str) -> NodeId {
        let state = &self.state;
        let id = state.nodes().len() as u32;
        state.nodes().push(node::Node::new(name));
        let offset = match id {
            0 => 0,
            _ => state.stream("clock.offset", id, 0, 0).below(state.config.clock_offset_max_ns),
        };
        state.timers().add_node(clock::NodeClock::new(offset));
        state.net().add_node(name);
        state.disks().push(Arc::new(disk::DiskNode::new(state, id)));
        state.config.facts.add(0, || Fact::Machine { node: NodeId(id), name: name.to_string() });
        NodeId(id)
    }

    /// True time in nanoseconds since the start of the world.
    pub fn now_ns(&self) -> u64 {
        self.state.true_now()
    }

    /// Waits in true time.
    pub async fn sleep(&self, duration: std::time::Duration) {
        self.state.sleep_true(duration.as_nanos() as u64).await;
    }

    /// A random stream for the runner.
    pub fn stream(&self, label: &str, counter: u64) -> RandomStream {
        self.state.stream(label, 0, 0, counter)
    }

    /// From now on, networks, disks and processes make other random choices. What has happened stays as it is.
    pub fn reseed(&self, salt: u64) {
        self.state.salt.fetch_xor(salt, Ordering::Relaxed);
        self.state.net().reseed(salt);
        self.state.disks().iter().for_each(|disk| disk.reseed(salt));
    }

    /// Runs `call` at a true time, outside of any node.
    pub fn call_at(&self, at_ns: u64, call: impl FnOnce(&World) + Send + 'static) {
        self.state.call_at(at_ns, move |state| {
            call(&World { state: state.clone(), runtime: Arc::default() });
        });
    }

    /// Controls a node's clock.
    pub fn clock(&self, node: NodeId) -> ClockControl {
        ClockControl { world: self.state.clone(), node }
    }

    /// The number of timers that run on a node.
    pub fn timers(&self, node: NodeId) -> usize {
        self.state.timers().sleepers(node.0)
    }

    /// Controls the network.
    pub fn net(&self) -> NetControl {
        NetControl { world: self.state.clone() }
    }

    /// Controls a node's disk.
    pub fn disk(&self, node: NodeId) -> DiskControl {
        DiskControl { disk: self.state.disk(node.0) }
    }

    /// The network as a program of `node` sees it: give it to `Node::open`.
    pub fn net_of(&self, node: NodeId) -> SimNet {
        SimNet { world: self.state.clone(), node: node.0 }
    }

    /// The disk as a program of `node` sees it: give it to `Node::open`.
    pub fn disk_of(&self, node: NodeId) -> SimDisk {
        SimDisk::root(self.state.clone(), self.state.disk(node.0))
    }

    /// Writes a file that all machines can read (`Runtime::read_file`).
    pub fn write_file(&self, path: &str, content: Vec<u8>) {
        lock(&self.state.files).insert(path.to_owned(), content);
    }

    /// Whether there is such a file.
    pub fn has_file(&self, path: &str) -> bool {
        lock(&self.state.files).contains_key(path)
    }

    /// The account of damaged members.
    pub fn atlas(&self) -> MutexGuard<'_, FaultAtlas> {
        lock(&self.state.atlas)
    }

    /// Adds an event of the runner to the trace hash.
    pub fn note<V: Hash + fmt::Debug + ?Sized>(&self, node: NodeId, value: &V) {
        self.state.trace(EventKind::Note, node.0, value, |line| line.push_str(&format!("{value:?}")));
    }

    /// Adds a line to the text of the trace, but not to its hash.
    pub fn log(&self, node: NodeId, text: impl FnOnce() -> String) {
        lock(&self.state.trace).line(self.state.true_now(), EventKind::Log, node.0, |line| {
            line.push_str(&text());
        });
    }

    /// The trace hash so far.
    pub fn trace_hash(&self) -> u128 {
        lock(&self.state.trace).hash()
    }

    /// Events in the trace so far.
    pub fn trace_events(&self) -> u64 {
        lock(&self.state.trace).events()
    }

    /// The bytes that were sent, and read from or written to a disk.
    pub fn moved_bytes(&self) -> u64 {
        self.state.moved_bytes.load(Ordering::Relaxed)
    }
}

impl WorldState {
    /// Waits in true time, whatever the clock of the calling node.
    async fn sleep_true(self: &Arc<Self>, ns: u64) {
        if ns > 0 {
            let deadline = self.true_now() + ns;
            SimSleep::new(self.clone(), NodeId::SUPERVISOR.0, deadline).await;
        }
    }
}

#[test]
#[should_panic = "takes a lock that it holds"]
fn a_deadlock_is_a_panic() {
    isolated(|| {
        let (_world, mutex) = (World::new(1, WorldConfig::default()), Mutex::new(()));
        let _held = lock(&mutex);
        drop(lock(&mutex));
    });
}
