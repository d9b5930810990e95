//! The way in from etcd.

pub(crate) mod import;
