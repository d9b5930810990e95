//! Copies of the store outside the cluster: snapshot files and the continuous backup.

pub mod archive;
pub mod bbolt;
pub mod s3;
pub mod snapshot;
