//! A member's data directory, in whatever state an operator, a crash, etcd's tools or an older release has left it.
//!
//! A start and the offline commands learn what it is in the same two steps. Both only read.
//!
//! 1. [`paths`] finds the member's folder and its log, and tells them from etcd's files and from copies. A host without a
//!    file system skips this step.
//! 2. `survey` reads that folder into an [`inventory`].
//!
//! The pure [`plan`] then turns the inventory, the [`flags`] and the answers of the other members (`peers`) into the next
//! step or a refusal, whose words are in `node/advice`. `startup` carries the steps out, and surveys again after each change.
//! It writes nothing before the first plan that is no question, so a refused start leaves the directory as it was. At
//! last `storage` opens log and checkpoint. An offline command takes its data from the same survey (`stopped`).
//!
//! No member is created over data, and nothing is deleted unless its content exists elsewhere. Each change can be repeated
//! after a crash. A new member makes its identity durable before it contacts its peers, and removes the files that it
//! has created if they reject it.

pub mod flags;
mod hold;
pub mod inventory;
pub(crate) mod paths;
mod peers;
pub mod plan;
mod pull;
pub mod recovery;
mod startup;
mod stopped;
pub(super) mod storage;
mod survey;

pub use hold::{DataDirectory, PlainDirectory};
pub(crate) use startup::{Ready, Startup};
pub(crate) use stopped::{read_whole, survey_stopped};
pub(crate) use survey::{Data, Survey};
