//! etcd's other flags: those that mean nothing here, and those that are refused. Both by the reason.

use super::flag::Accepts::{Anything, Duration, Number, OneOf, Switch, Text};
use super::flag::{Accepts, Flag, flag};

const COUNT: Accepts = Number(i64::MIN as i128, u64::MAX as i128);

const fn other(name: &'static str, accepts: Accepts) -> Flag {
    flag(name, accepts, "", "")
}

/// Accepted. The reason ends the sentence "--name has no effect: ...".
#[rustfmt::skip]
pub const IGNORED: &[(&str, &[Flag])] = &[
    ("the storage engine has no such settings", &[
        other("backend-batch-interval", Duration),
        other("backend-batch-limit", COUNT),
        other("backend-bbolt-freelist-type", Text),
        other("bootstrap-defrag-threshold-megabytes", COUNT),
        other("max-snapshots", COUNT),
    ]),
    ("memory is not locked; to keep it from being swapped, disable swap", &[
        other("memory-mlock", Switch),
    ]),
    ("pre-vote is always enabled", &[
        other("pre-vote", Switch),
    ]),
    ("elections follow --election-timeout from the start", &[
        other("initial-election-tick-advance", Switch),
    ]),
    ("timeouts between members follow --election-timeout", &[
        other("raft-read-timeout", Duration),
        other("raft-write-timeout", Duration),
    ]),
    ("a stopped member's port is released immediately, and ports are not shared between processes", &[
        other("socket-reuse-address", Switch),
        other("socket-reuse-port", Switch),
    ]),
    ("members compare their data every second while there are writes", &[
        other("compact-hash-check-time", Duration),
        other("corrupt-check-time", Duration),
    ]),
    ("each request to the other cluster has a timeout", &[
        other("discovery-keepalive-time", Duration),
        other("discovery-keepalive-timeout", Duration),
    ]),
    ("the member exits if it cannot discover the other members", &[
        other("discovery-fallback", OneOf(&["exit", "proxy"])),
    ]),
    ("v2 keys are not mapped to v3 keys; --enable-v2 serves them separately", &[
        other("experimental-enable-v2v3", Text),
    ]),
    ("the v2 proxy is not supported, so --proxy must be off", &[
        other("proxy", OneOf(&["off"])),
        other("proxy-dial-timeout", COUNT),
        other("proxy-failure-wait", COUNT),
        other("proxy-read-timeout", COUNT),
        other("proxy-refresh-interval", COUNT),
        other("proxy-write-timeout", COUNT),
    ]),
    ("clients are served once the member has joined its cluster", &[
        other("experimental-wait-cluster-ready-timeout", Duration),
    ]),
    (OF_ETCD_2, &[
        other("cluster-active-size", Anything),
        other("cluster-remove-delay", Anything),
        other("cluster-sync-interval", Anything),
        other("discovery-proxy", Text),
        other("force", Anything),
        other("max-result-buffer", Anything),
        other("max-retry-attempts", Anything),
        other("peer-election-timeout", Anything),
        other("peer-heartbeat-interval", Anything),
        other("retry-interval", Anything),
        other("snapshot", Anything),
        other("test.coverprofile", Anything),
        other("test.outputdir", Anything),
        other("v", Anything),
        other("v2-deprecation", Text),
        other("vv", Anything),
    ]),
];

const OF_ETCD_2: &str = "etcd 3 ignores it, too";

/// Refused, unless the value is empty or `*`. The reason ends the sentence "--name is refused: ...".
#[rustfmt::skip]
pub const REFUSED: &[(&str, &[Flag])] = &[
    ("etcd v2 discovery is not supported; use --discovery-endpoints and --discovery-token", &[
        other("discovery", Text),
    ]),
    ("it reads no configuration; use --config-file", &[
        other("config", Text),
    ]),
];
