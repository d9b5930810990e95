//! The gRPC services of the client port, a file or a folder for each, and its plain HTTP.

pub(super) mod auth;
pub(super) mod call;
pub(super) mod cluster;
pub(super) mod election;
mod election_leader;
pub(super) mod health;
pub(super) mod http_endpoints;
pub(super) mod insight;
pub(super) mod kv;
pub(super) mod lease;
pub(super) mod lock;
pub(super) mod maintenance;
pub(super) mod monitoring;
pub(super) mod notes;
pub(super) mod profile;
mod snapshot;
pub(super) mod tenants;
pub(super) mod watch;
