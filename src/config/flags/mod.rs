//! All flags of etcd 3.7 and those of Etched, by what happens with them.

mod flag;
mod offered;
#[cfg(test)]
mod tests;
mod without_effect;

pub use flag::{Flag, switch};
use offered::SECTIONS;
use without_effect::{IGNORED, REFUSED};

/// Flags with the prefix `experimental-` in etcd 3.6, which kubeadm and old unit files still write.
const EXPERIMENTAL: &[&str] = &[
    "backend-bbolt-freelist-type",
    "bootstrap-defrag-threshold-megabytes",
    "compact-hash-check-time",
    "compaction-batch-limit",
    "compaction-sleep-interval",
    "corrupt-check-time",
    "distributed-tracing-address",
    "distributed-tracing-instance-id",
    "distributed-tracing-sampling-rate",
    "distributed-tracing-service-name",
    "downgrade-check-time",
    "enable-distributed-tracing",
    "max-learners",
    "memory-mlock",
    "peer-skip-client-san-verification",
    "snapshot-catchup-entries",
    "warning-apply-duration",
    "warning-unary-request-duration",
    "watch-progress-notify-interval",
];

/// Switches of etcd 3.6 that are feature gates in 3.7.
const FORMER_SWITCHES: &[(&str, &str)] = &[
    ("experimental-compact-hash-check-enabled", "CompactHashCheck"),
    ("experimental-enable-lease-checkpoint", "LeaseCheckpoint"),
    ("experimental-enable-lease-checkpoint-persist", "LeaseCheckpointPersist"),
    ("experimental-initial-corrupt-check", "InitialCorruptCheck"),
    ("experimental-stop-grpc-service-on-defrag", "StopGRPCServiceOnDefrag"),
    ("experimental-txn-mode-write-with-shared-buffer", "TxnModeWriteWithSharedBuffer"),
];

/// What happens with a flag that was given.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Effect {
    /// It does what it says.
    Full,
    /// It is ignored, for this reason.
    None(&'static str),
    /// It is refused for this reason, unless the value is empty or `*`.
    Refused(&'static str),
}

/// All flags.
pub fn all() -> impl Iterator<Item = &'static Flag> {
    [SECTIONS, IGNORED, REFUSED].into_iter().flatten().flat_map(|(_, flags)| flags.iter())
}

/// The flag with that name, current or old.
pub fn find(name: &str) -> Option<&'static Flag> {
    let current = name.strip_prefix("experimental-").filter(|current| EXPERIMENTAL.contains(current));
    let name = match name {
        "h" => "help",
        "experimental-snapshot-catch-up-entries" => "snapshot-catchup-entries",
        name => current.unwrap_or(name),
    };
    all().find(|flag| flag.name == name)
}

/// The name that etcd 3.5 and older may have for the flag `name`.
pub fn experimental_name(name: &str) -> Option<String> {
    EXPERIMENTAL.contains(&name).then(|| format!("experimental-{name}"))
}

/// The switch that those releases have in place of a feature gate.
pub fn switch_instead_of(gate: &str) -> Option<&'static str> {
    FORMER_SWITCHES.iter().find(|(_, other)| *other == gate).map(|(switch, _)| *switch)
}

/// Whether etcd lacks the flag, and its variable or key may be meant for another program.
pub fn may_be_foreign(name: &str) -> bool {
    ["backup-interval", "backup-retention", "connection-threads"].contains(&name)
}

/// The feature gate that has replaced the switch `name`.
pub fn gate_instead_of(name: &str) -> Option<&'static str> {
    FORMER_SWITCHES.iter().find(|(switch, _)| *switch == name).map(|(_, gate)| *gate)
}

/// What happens with the flag `name`.
pub fn effect(name: &str) -> Effect {
    let reason = |groups: &[(&'static str, &[Flag])]| {
        groups.iter().find(|(_, flags)| flags.iter().any(|flag| flag.name == name)).map(|(reason, _)| *reason)
    };
    let refused = reason(REFUSED).map(Effect::Refused);
    refused.or(reason(IGNORED).map(Effect::None)).unwrap_or(Effect::Full)
}

/// The flag whose name is most similar to `name`, if at most half of `name` differs.
pub fn nearest(name: &str) -> Option<&'static str> {
    let flags = all().filter(|flag| flag.name.len() > 2);
    let limit = name.chars().count() / 2;
    let near = flags.filter_map(|flag| Some((edit_distance(name, flag.name, limit)?, flag.name)));
    near.min().map(|(_, nearest)| nearest)
}

/// The number of letters that are added, dropped, replaced or swapped with their neighbour between `a` and `b`, if it is
/// at most `limit`.
pub fn edit_distance(a: &str, b: &str, limit: usize) -> Option<usize> {
    if a.chars().count().abs_diff(b.chars().count()) > limit {
        return None;
    }
    Some(strsim::osa_distance(a, b)).filter(|distance| *distance <= limit)
}

/// The text of `--help`. `commands` has a line for each other way to run the program.
pub fn help(commands: &str) -> String {
    let mut text = format!(
        "Etched is an etcd-compatible replicated key-value store.\n\nUsage:\n  {:38}Start a member\n{commands}",
        "etched [flags]"
    );
    for (title, flags) in SECTIONS {
        text.push_str(&format!("\n{title}:\n"));
        text.extend(flags.iter().map(Flag::help));
    }
    text.push_str(
        "\nEtched accepts etcd's other flags and logs why they have no effect.\n\
         Each flag except --version, --help and --check-config is also read from the environment: --data-dir is \
         ETCD_DATA_DIR.\n",
    );
    text
}
