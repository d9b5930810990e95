//! The `etched` program from its command line to its end. Each exercise runs processes on machines of its own, and sees
//! only what an operator sees: their ports, files, logs, notifications and exits.

pub mod absences;
pub mod discovery;
pub mod embedded;
pub mod insight;
pub mod joins;
pub mod learners;
pub mod logs;
pub mod memory;
pub mod pods;
pub mod program;
pub mod request_log;
pub mod restarts;
pub mod salvage;
pub mod scaling;
pub mod settings;
pub mod starts;
pub mod tenants;
pub mod volumes;
pub mod writer;
