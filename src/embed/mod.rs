//! Runs a member inside a program, like etcd's package `embed`. The `etched` binary and the simulators start and stop
//! theirs with the same [`Member`]; they differ in the [`Host`].

mod advertised;
mod config;
pub(crate) mod directories;
mod end;
mod host;
mod lifecycle;
mod listeners;
mod member;
mod os_host;
mod outputs;
pub(crate) mod takeover;

pub use crate::config::options::Options;
#[doc(inline)]
pub use crate::node::Imported;
pub use crate::os::OsHost;
pub use config::Config;
pub use directories::{Claim, check as check_directories, knows_its_cluster};
pub use end::{Error, Exit};
pub use host::{DataDirectory, Host, PlainDirectory, Takeover, Workers};
pub(crate) use lifecycle::{GIT_SHA, VERSION};
pub use member::Member;
