//! Several tenants on three members under faults: their quotas and limits, and the history and undo of their keys.

mod client;
pub mod history;
pub mod limits;
mod model;
pub mod quotas;
pub mod roles;
mod site;
pub mod undo;
mod workload;
