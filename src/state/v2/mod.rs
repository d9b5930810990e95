//! The replicated state of etcd's v2 API: a tree of keys, its last events, and its users and roles.
//!
//! It has its own index, and shares only the lease clock with the rest of the state. Results are those of etcd 3.4.

mod access;
mod command;
mod cost;
mod event;
mod history;
mod listing;
mod node;
mod path;
mod patterns;
mod records;
mod store;
#[cfg(test)]
pub(crate) mod tests;
mod tree;
mod users;
mod write;

pub(crate) use access::Access;
pub(crate) use command::{Command, Method, Outcome, Read, Refusal, Reply, Write};
pub(crate) use event::{Action, Change, Event};
pub(crate) use listing::{Listing, Step};
pub(crate) use node::{Expiry, Node, Shown, Timer};
pub(crate) use path::Path;
pub(crate) use records::{Head, Record};
pub(crate) use store::Store;
pub(crate) use users::{AuthChange, Caller, List, Need, Permissions, Role, User};
