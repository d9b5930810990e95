//! Faults. Each is declared once: a struct with its parameters and an implementation of [`Inject`], which
//! draws the parameters, begins the fault and ends it.
//!
//! To add a fault, write the struct in the file of its subject and add a line to the end of the list below.

mod ambush;
mod bad_blocks;
mod clocks;
mod damaged_file;
mod disks;
mod diverge;
mod downgrade;
mod errand;
mod event;
pub mod housekeeping;
mod hung_disk;
mod impairments;
mod lookout;
mod lost_data;
mod memory;
mod nemesis;
mod network;
mod operation;
mod processes;
mod split_data;
mod stall;
mod stops;
mod wrong_data;

use std::fmt;

use serde::{Deserialize, Serialize};
use sim_world::rng::RandomStream;

use bad_blocks::BadBlock;
use clocks::{ClockDrift, ClockFreeze, ClockJump, ClockRate};
use damaged_file::DamageFile;
use disks::{BitRot, DiskError, FullDisk, RotIndex, SlowDisk, SlowSync};
use diverge::Diverge;
use downgrade::{EnableDowngrade, InstallOlder};
use errand::Errand;
use housekeeping::Housekeeping;
use hung_disk::HungDisk;
use lost_data::{DamagedTail, OldCopy, Wipe};
use memory::ShortMemory;
use network::{ClosedPort, Isolate, Lag, NarrowLink, OneWay, Partition, Reset, ResetAll, SlowLink};
use processes::{Kill, KillFollowers, KillLeader, Pause, PauseAll, PowerCut, PowerCutAll};
use split_data::SplitData;
use stall::Stall;
use stops::{RollingRestart, Stop};
use wrong_data::{FlipBit, RotCheckpoint};

pub use ambush::{Ambush, Strike, prepare_ambushes};
pub use event::{Event, MARKS as EVENT_MARKS};
pub use impairments::Impairments;
pub use nemesis::{Continuation, FaultCounts, Reseed};
pub use nemesis::{Nemesis, TimedFault, UsualLinks, heal, limit_links};
pub use operation::Operation;

/// Member number that stands for the leader at the time of the fault. Members are numbered from 1.
const LEADER: u32 = 0;

/// A fault with its parameters.
trait Inject {
    /// Draws the parameters.
    fn draw(draw: &mut Draw<'_>) -> Self;

    /// Begins the fault and schedules its end at `until_ns` (true time). `None` if it has no effect, for example because
    /// it is meant for the leader and there is none.
    fn inject(&self, nemesis: &Nemesis, until_ns: u64) -> Option<Effect>;
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Effect {
    Struck,
    /// It calls [`Nemesis::count_struck`] if it strikes later.
    Pending,
}

/// How long a fault is active.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Lasts {
    /// It acts once, or takes as long as it takes.
    Instant,
    /// For its planned duration.
    Timed,
    /// Until all faults are healed, or another one replaces it.
    Open,
}

/// Random choices for the parameters of a fault.
pub struct Draw<'a> {
    /// Number of members.
    pub members: u32,
    pub random: &'a mut RandomStream,
}

impl Draw<'_> {
    fn member(&mut self) -> u32 {
        1 + self.random.below(u64::from(self.members)) as u32
    }

    /// The leader in half of all cases, else any member.
    fn leader_or_member(&mut self) -> u32 {
        if self.random.coin() { LEADER } else { self.member() }
    }
}

macro_rules! faults {
    ($($name:literal: $Fault:ident $lasts:ident,)*) => {
        /// A kind of fault, by its name in scenarios and plans.
        #[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
        pub enum FaultKind {
            $(#[serde(rename = $name)] $Fault,)*
        }

        /// One fault of a plan; as JSON `{"pause": {"member": 2}}`.
        #[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
        pub enum Fault {
            $(#[serde(rename = $name)] $Fault($Fault),)*
        }

        impl FaultKind {
            /// All kinds. The position of a kind is part of the meaning of a seed.
            pub const ALL: &[FaultKind] = &[$(FaultKind::$Fault,)*];

            /// Whether the member must be rebuilt from the others afterwards.
            pub fn needs_rebuild(self) -> bool {
                matches!(self, FaultKind::Wipe | FaultKind::OldCopy | FaultKind::DamagedTail | FaultKind::Diverge | FaultKind::SplitData)
            }

            /// Whether it makes no sense at a random time.
            pub fn needs_script(self) -> bool {
                matches!(self, FaultKind::EnableDowngrade | FaultKind::InstallOlder)
            }

            pub fn lasts(self) -> Lasts {
                match self {
                    $(FaultKind::$Fault => Lasts::$lasts,)*
                }
            }

            /// Draws a fault of this kind.
            pub fn draw(self, draw: &mut Draw<'_>) -> Fault {
                match self {
                    $(FaultKind::$Fault => Fault::$Fault($Fault::draw(draw)),)*
                }
            }
        }

        impl fmt::Display for FaultKind {
            fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
                f.pad(match self {
                    $(FaultKind::$Fault => $name,)*
                })
            }
        }

        /// The name and the parameters: `pause {"member":2}`.
        impl fmt::Display for Fault {
            fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
                let parameters = match self {
                    $(Fault::$Fault(fault) => serde_json::to_string(fault),)*
                };
                write!(f, "{} {}", self.kind(), parameters.map_err(|_| fmt::Error)?)
            }
        }

        impl Fault {
            pub fn kind(&self) -> FaultKind {
                match self {
                    $(Fault::$Fault(_) => FaultKind::$Fault,)*
                }
            }

            fn inject(&self, nemesis: &Nemesis, until_ns: u64) -> Option<Effect> {
                match self {
                    $(Fault::$Fault(fault) => fault.inject(nemesis, until_ns),)*
                }
            }
        }
    };
}

faults! {
    "partition": Partition Timed,
    "isolate": Isolate Timed,
    "one_way": OneWay Timed,
    "kill": Kill Timed,
    "kill_leader": KillLeader Timed,
    "power_cut": PowerCut Timed,
    "power_cut_all": PowerCutAll Timed,
    "pause": Pause Timed,
    "clock_rate": ClockRate Open,
    "clock_jump": ClockJump Instant,
    "slow_disk": SlowDisk Timed,
    "reset": Reset Instant,
    "slow_link": SlowLink Timed,
    "disk_error": DiskError Timed,
    "full_disk": FullDisk Timed,
    "bit_rot": BitRot Timed,
    "clock_drift": ClockDrift Open,
    "clock_freeze": ClockFreeze Timed,
    "stop": Stop Timed,
    "rolling_restart": RollingRestart Instant,
    "slow_sync": SlowSync Timed,
    "narrow_link": NarrowLink Timed,
    "wipe": Wipe Timed,
    "old_copy": OldCopy Instant,
    "damaged_tail": DamagedTail Timed,
    "short_memory": ShortMemory Timed,
    "diverge": Diverge Instant,
    "flip_bit": FlipBit Instant,
    "rot_checkpoint": RotCheckpoint Instant,
    "damage_file": DamageFile Timed,
    "enable_downgrade": EnableDowngrade Instant,
    "install_older": InstallOlder Instant,
    "split_data": SplitData Instant,
    "housekeeping": Housekeeping Instant,
    "ambush": Ambush Instant,
    "reset_all": ResetAll Instant,
    "closed_port": ClosedPort Timed,
    "hung_disk": HungDisk Timed,
    "bad_block": BadBlock Instant,
    "lag": Lag Timed,
    "kill_followers": KillFollowers Timed,
    "pause_all": PauseAll Timed,
    "stall": Stall Timed,
    "rot_index": RotIndex Timed,
    "errand": Errand Instant,
}
