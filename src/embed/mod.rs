//! Runs a member inside a program, like etcd's package `embed`. The `etched` binary and the simulators start and stop
//! theirs with the same [`Member`]; they differ in the [`Host`].

mod advertised;
mod client_ports;
mod config;
mod directories;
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
#[doc(inline)]
pub use crate::node::directory::paths::{Claim, knows_its_cluster};
#[doc(inline)]
pub use crate::node::directory::{DataDirectory, PlainDirectory};
pub use crate::os::OsHost;
pub use config::Config;
pub use directories::check as check_directories;
pub use end::{Error, Exit};
pub use host::{Host, Takeover, Workers};
pub(crate) use lifecycle::{GIT_SHA, VERSION};
pub use member::Member;
