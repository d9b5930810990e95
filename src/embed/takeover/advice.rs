//! What the operator can do about a switch that does not end (docs/operate/move-from-etcd.md).

use crate::config::takeover::ABORT_FLAG;

const MIGRATE: &str = "stop all members, copy the data directories of the others to each machine, and there run \
                       'etched util migrate OWN_DIR OTHER_DIRS --data-dir=NEW'";

pub(super) const UNREADABLE_RECORD: &str = "cannot read the record of the takeover, so members that still wait for \
    the switch cannot learn of it from this one; if there are any, repair the file and restart this member";

pub(super) fn silent_proposer(proposer: u64) -> String {
    format!(
        "member {proposer:x} may have completed the takeover, and does not respond; start Etched on it, with \
         --{ABORT_FLAG} if you want to go back to etcd; if it is lost for good, {MIGRATE}"
    )
}

pub(super) fn awaited_data(proposer: u64) -> String {
    format!(
        "this member waits for the data that member {proposer:x} has imported; if that member is lost for good \
         before another one has the data, {MIGRATE}"
    )
}

pub(super) fn foreign_decision(member: u64) -> String {
    format!(
        "member {member:x} has completed a takeover, but this member's log does not show that it was of the same \
         data; if that member's directory is left from an earlier cluster, stop it and go on with the others; \
         otherwise start the other members of its cluster, or recover that cluster from its directory"
    )
}

pub(super) fn late_abort() -> String {
    format!(
        "--{ABORT_FLAG} has no effect, because the takeover is complete or the data directory was never etcd's; \
         remove the flag, and start Etched on all members"
    )
}
