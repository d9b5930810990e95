//! Copies of the store outside the cluster: snapshot files and the continuous backup.

pub mod archive;
pub mod bbolt;
pub(crate) mod continuous;
pub mod s3;
pub mod snapshot;
