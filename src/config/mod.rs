//! A member's configuration: etcd's flags, variables and configuration file, and what they mean.

pub mod arguments;
pub mod backup;
pub mod config_file;
pub mod discovery;
pub(crate) mod duration;
mod feature_gates;
pub mod flags;
pub mod log;
pub mod member_list;
pub mod options;
mod protections;
pub mod spans;
pub mod takeover;
#[cfg(test)]
mod tests;
pub mod tls;
pub mod urls;
pub(crate) mod v2;
pub mod values;
