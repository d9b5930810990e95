//! The names that earlier releases exported from the world.

use etched::runtime::{Disk, Net};
pub use sim_world::{
    Accounting, Cause, ClockControl, Death, DiskControl, DiskFaults, Fact, FactLog, Facts, FaultAtlas, Files,
    Inode, Kind, Message, NetControl, NodeId, OpenConnection, RealDeadline, SIMULATOR_PANIC, Seen,
    SimAppender, SimDisk, SimLock, SimNet, SimRuntime, SimSleep, SyncEvent, Tree, World, WorldConfig,
    isolated, panic_text, rng, set_replay_command,
};

pub mod trace {
    pub use sim_world::trace::{EventKind, Hash128, Trace};
}

#[doc(hidden)]
#[deprecated(note = "now internal")]
pub type Boot = sim_world::Boot;

#[doc(hidden)]
#[deprecated(note = "now internal")]
pub type SimFile = <SimDisk as Disk>::File;

#[doc(hidden)]
#[deprecated(note = "now internal")]
pub type SimBlockFile = <SimDisk as Disk>::BlockFile;

#[doc(hidden)]
#[deprecated(note = "now internal")]
pub type SimListener = <SimNet as Net>::Listener;

#[doc(hidden)]
#[deprecated(note = "now internal")]
pub type SimStream = <SimNet as Net>::Stream;

#[doc(hidden)]
#[deprecated(note = "use `rng`")]
pub mod streams {
    pub use sim_world::rng::{Latency, RandomStream as Stream, chacha, label_hash};
}
