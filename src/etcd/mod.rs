//! The way in from etcd: reading its data directories.

pub mod files;
pub(crate) mod import;
