//! Whether a member takes over a running cluster of etcd.

use super::values::{FlagValues, Problems};

pub const FLAG: &str = "take-over-etcd";
pub const ABORT_FLAG: &str = "abort-takeover";

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum TakeoverMode {
    /// Only a single member, or a fresh restore, is taken over.
    Unasked,
    Asked,
    /// The member lifts its bar as soon as it may, and sets no other.
    Abort,
}

/// The abort wins, so that it can be added to a configuration that has the other flag.
pub fn mode(values: &FlagValues) -> TakeoverMode {
    match (values.is_on(ABORT_FLAG), values.is_on(FLAG)) {
        (true, _) => TakeoverMode::Abort,
        (false, true) => TakeoverMode::Asked,
        (false, false) => TakeoverMode::Unasked,
    }
}

pub(super) fn check(values: &FlagValues, problems: &mut Problems) {
    if values.is_on(ABORT_FLAG) && values.is_on("force-new-cluster") {
        problems.add(format!("--{ABORT_FLAG} contradicts --force-new-cluster; remove one of them"));
    }
}
