//! `--feature-gates`: etcd's gates. Most turn on or off what Etched always or never does.

/// Names of gates, and why they have no effect. `None` for those that have one.
const GATES: &[(&str, Option<&str>)] = &[
    ("AllAlpha", Some("no gate of this group has one")),
    ("AllBeta", Some("no gate of this group has one")),
    ("CompactHashCheck", Some("members compare their data every second while there are writes")),
    ("FastLeaseKeepAlive", Some("keep-alives are logged before they are acknowledged")),
    (INITIAL_CORRUPT_CHECK, None),
    ("LeaseCheckpoint", Some("the remaining time of leases is always replicated")),
    ("LeaseCheckpointPersist", Some("the remaining time of leases is always replicated")),
    ("PriorityRequest", Some("leases expire without requests")),
    ("SetMemberLocalAddr", Some("the operating system chooses the address for connections to members")),
    ("StopGRPCServiceOnDefrag", Some("no defragmentation is needed")),
    ("TxnModeWriteWithSharedBuffer", Some("transactions read from a snapshot")),
];

const INITIAL_CORRUPT_CHECK: &str = "InitialCorruptCheck";

/// A gate with its reason, and whether it is on.
type Gate = (&'static str, Option<&'static str>, bool);

/// The gates in `value`, which has the form `GATE=true,GATE=false`. `None` for an unknown gate or state.
fn gates(value: &str) -> Option<Vec<Gate>> {
    let parts = value.split(',').filter(|part| !part.is_empty());
    let gate = |part: &str| {
        let (name, state) = part.split_once('=')?;
        let is_on = match state.trim().to_ascii_lowercase().as_str() {
            "1" | "t" | "true" => true,
            "0" | "f" | "false" => false,
            _ => return None,
        };
        let (name, reason) = GATES.iter().find(|(known, _)| *known == name.trim())?;
        Some((*name, *reason, is_on))
    };
    parts.map(gate).collect()
}

/// Whether a member serves clients only once the others have confirmed its data. The last mention of the gate counts.
pub fn checks_data_first(value: &str) -> bool {
    let gates = gates(value).unwrap_or_default();
    gates.iter().rev().find(|(name, ..)| *name == INITIAL_CORRUPT_CHECK).is_some_and(|(.., is_on)| *is_on)
}

/// Whether `value` names known gates only.
pub fn are_gates(value: &str) -> bool {
    gates(value).is_some()
}

/// What [`are_gates`] accepts.
pub fn expected() -> String {
    let names: Vec<&str> = GATES.iter().map(|(name, _)| *name).collect();
    format!("a list such as InitialCorruptCheck=true,AllBeta=false of the gates {}", names.join(", "))
}

/// A line for the log about each gate in `value` without an effect.
pub fn warnings(value: &str) -> Vec<String> {
    let gates = gates(value).unwrap_or_default();
    let mut without: Vec<_> =
        gates.iter().filter_map(|(name, reason, _)| Some((*name, (*reason)?))).collect();
    without.sort_unstable();
    without.dedup();
    let line = |(name, reason): (&str, &str)| format!("the feature gate {name} has no effect: {reason}");
    without.into_iter().map(line).collect()
}
