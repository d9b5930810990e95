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
mod event;
pub mod housekeeping;
mod hung_disk;
mod impairments;
mod lookout;
mod lost_data;
mod memory;
mod nemesis;
mod network;
mod processes;
mod split_data;
mod stops;
mod wrong_data;

use std::fmt;

use serde::{Deserialize, Serialize};

use crate::world::rng::RandomStream;

use ambush::Ambush;
use bad_blocks::BadBlock;
use clocks::{ClockDrift, ClockFreeze, ClockJump, ClockRate};
use damaged_file::DamageFile;
use disks::{BitRot, DiskError, FullDisk, SlowDisk, SlowSync};
use diverge::Diverge;
use downgrade::{EnableDowngrade, InstallOlder};
use housekeeping::Housekeeping;
use hung_disk::HungDisk;
use lost_data::{DamagedTail, OldCopy, Wipe};
use memory::ShortMemory;
use network::{ClosedPort, Isolate, NarrowLink, OneWay, Partition, Reset, ResetAll, SlowLink};
use processes::{Kill, KillLeader, Pause, PowerCut, PowerCutAll};
use split_data::SplitData;
use stops::{RollingRestart, Stop};
use wrong_data::{FlipBit, RotCheckpoint};

pub use ambush::prepare_ambushes;
pub use event::Event;
pub use impairments::Impairments;
pub use nemesis::{Nemesis, TimedFault, UsualLinks, heal, limit_links};

/// Member number that stands for the leader at the time of the fault. Members are numbered from 1.
const LEADER: u32 = 0;

/// A fault with its parameters.
trait Inject {
    /// Draws the parameters.
    fn draw(draw: &mut Draw<'_>) -> Self;

    /// Begins the fault and schedules its end at `until_ns` (true time).
    fn inject(&self, nemesis: &Nemesis, until_ns: u64);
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
    ($($name:literal: $Fault:ident,)*) => {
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

            fn inject(&self, nemesis: &Nemesis, until_ns: u64) {
                match self {
                    $(Fault::$Fault(fault) => fault.inject(nemesis, until_ns),)*
                }
            }
        }
    };
}

faults! {
    "partition": Partition,
    "isolate": Isolate,
    "one_way": OneWay,
    "kill": Kill,
    "kill_leader": KillLeader,
    "power_cut": PowerCut,
    "power_cut_all": PowerCutAll,
    "pause": Pause,
    "clock_rate": ClockRate,
    "clock_jump": ClockJump,
    "slow_disk": SlowDisk,
    "reset": Reset,
    "slow_link": SlowLink,
    "disk_error": DiskError,
    "full_disk": FullDisk,
    "bit_rot": BitRot,
    "clock_drift": ClockDrift,
    "clock_freeze": ClockFreeze,
    "stop": Stop,
    "rolling_restart": RollingRestart,
    "slow_sync": SlowSync,
    "narrow_link": NarrowLink,
    "wipe": Wipe,
    "old_copy": OldCopy,
    "damaged_tail": DamagedTail,
    "short_memory": ShortMemory,
    "diverge": Diverge,
    "flip_bit": FlipBit,
    "rot_checkpoint": RotCheckpoint,
    "damage_file": DamageFile,
    "enable_downgrade": EnableDowngrade,
    "install_older": InstallOlder,
    "split_data": SplitData,
    "housekeeping": Housekeeping,
    "ambush": Ambush,
    "reset_all": ResetAll,
    "closed_port": ClosedPort,
    "hung_disk": HungDisk,
    "bad_block": BadBlock,
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn every_fault_survives_json_and_names_its_kind() {
        let mut random = RandomStream::new(1, "test", 0, 0, 0);
        for kind in FaultKind::ALL {
            let fault = kind.draw(&mut Draw { members: 3, random: &mut random });
            let json = serde_json::to_string(&fault).expect("plain data");
            assert!(json.starts_with(&format!("{{\"{kind}\":")), "{json}");
            assert_eq!(serde_json::from_str::<Fault>(&json).expect("own text"), fault);
            assert_eq!(fault.kind(), *kind);
        }
    }

    #[test]
    fn an_unknown_fault_is_an_error_that_lists_the_known_ones() {
        let error = serde_json::from_str::<FaultKind>("\"flood\"").expect_err("unknown").to_string();
        assert!(error.contains("flood") && error.contains("`reset`, `slow_link`"), "{error}");
    }
}
