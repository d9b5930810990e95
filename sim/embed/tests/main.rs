//! Clusters in turmoil and madsim simulations.

mod cluster;
mod counter;
#[cfg(feature = "etcd-client")]
mod lost_update;
mod madsim;
