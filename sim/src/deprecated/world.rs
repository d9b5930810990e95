//! Names that `world` had in earlier releases.

use etched::runtime::{Disk, Net};

#[doc(hidden)]
#[deprecated(note = "now internal")]
pub type Boot = super::node::Boot;

#[doc(hidden)]
#[deprecated(note = "now internal")]
pub type SimFile = <super::SimDisk as Disk>::File;

#[doc(hidden)]
#[deprecated(note = "now internal")]
pub type SimBlockFile = <super::SimDisk as Disk>::BlockFile;

#[doc(hidden)]
#[deprecated(note = "now internal")]
pub type SimListener = <super::SimNet as Net>::Listener;

#[doc(hidden)]
#[deprecated(note = "now internal")]
pub type SimStream = <super::SimNet as Net>::Stream;

#[doc(hidden)]
#[deprecated(note = "use `rng`")]
pub mod streams {
    pub use super::super::rng::{Latency, RandomStream as Stream, chacha, label_hash};
}
