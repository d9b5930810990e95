//! `cargo sim chaos`: the plan of a seed, run against real processes of the product on this machine. The traces of the
//! members and the histories of the clients are judged afterwards. With a command, that program is the
//! client instead, and its exit status is the verdict.
//!
//! The seed decides the faults and the requests. Time is real, so a run cannot be repeated exactly.

mod client_faults;
mod clients;
mod command;
mod context;
mod exposure;
mod faults;
mod fit;
mod folders;
mod keeper;
mod lent_links;
mod links;
mod owners;
mod processes;
mod program;
mod proxy;
mod run;
mod script;
mod security;
mod shrink;
mod trace_file;
mod traces;
mod verdict;
mod watcher;

pub use command::{ChaosCommand, chaos};
pub(crate) use lent_links::lend_links;
