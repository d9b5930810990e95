//! The list of flags, held against etcd's, against bad values and against the documentation.

use std::io;

use super::super::{arguments, options};
use super::flag::Accepts;
use super::*;
use crate::runtime::memory::transcript;

/// All flags of etcd 3.7.1.
const ETCD: &str = "\
    advertise-client-urls auth-token auth-token-ttl auto-compaction-mode auto-compaction-retention auto-tls \
    backend-batch-interval backend-batch-limit backend-bbolt-freelist-type bcrypt-cost \
    bootstrap-defrag-threshold-megabytes cert-file cipher-suites client-cert-allowed-hostname client-cert-auth \
    client-cert-file client-crl-file client-key-file cluster-active-size cluster-remove-delay cluster-sync-interval \
    compact-hash-check-time compaction-batch-limit compaction-sleep-interval config config-file corrupt-check-time \
    cors data-dir discovery-cacert discovery-cert discovery-dial-timeout discovery-endpoints discovery-fallback \
    discovery-insecure-skip-tls-verify discovery-insecure-transport discovery-keepalive-time \
    discovery-keepalive-timeout discovery-key discovery-password discovery-request-timeout discovery-srv \
    discovery-srv-name discovery-token discovery-user distributed-tracing-address distributed-tracing-instance-id \
    distributed-tracing-sampling-rate distributed-tracing-service-name downgrade-check-time election-timeout \
    enable-distributed-tracing enable-grpc-gateway enable-log-rotation enable-pprof feature-gates force \
    force-new-cluster grpc-keepalive-interval grpc-keepalive-min-time grpc-keepalive-timeout heartbeat-interval \
    host-whitelist initial-advertise-peer-urls initial-cluster initial-cluster-state initial-cluster-token \
    initial-election-tick-advance key-file listen-client-http-urls listen-client-urls listen-metrics-urls \
    listen-peer-urls log-format log-level log-outputs log-rotation-config-json logger max-concurrent-streams \
    max-learners max-request-bytes max-result-buffer max-retry-attempts max-snapshots max-txn-ops max-wals \
    memory-mlock metrics name peer-auto-tls peer-cert-allowed-cn peer-cert-allowed-hostname peer-cert-file \
    peer-client-cert-auth peer-client-cert-file peer-client-key-file peer-crl-file peer-election-timeout \
    peer-heartbeat-interval peer-key-file peer-skip-client-san-verification peer-trusted-ca-file pre-vote \
    quota-backend-bytes raft-read-timeout raft-write-timeout retry-interval self-signed-cert-validity snapshot \
    snapshot-catchup-entries snapshot-count socket-reuse-address socket-reuse-port strict-reconfig-check \
    test.coverprofile test.outputdir tls-max-version tls-min-version trusted-ca-file unsafe-no-fsync v \
    v2-deprecation version vv wal-dir warning-apply-duration warning-unary-request-duration \
    watch-progress-notify-interval";

fn problems(arguments: Vec<String>) -> Vec<String> {
    let values = arguments::read(arguments, [], |_| Err(io::ErrorKind::NotFound.into()));
    options::parse(&values, |_| false).err().unwrap_or_default()
}

#[test]
fn all_flags_of_etcd_are_known() {
    let unknown: Vec<&str> = ETCD.split(' ').filter(|name| find(name).is_none()).collect();
    assert!(unknown.is_empty(), "{unknown:?}");
}

#[test]
fn old_names_are_accepted() {
    for current in EXPERIMENTAL {
        assert_eq!(find(&format!("experimental-{current}")).map(|flag| flag.name), Some(*current));
    }
    assert_eq!(find("h").map(|flag| flag.name), Some("help"));
    assert!(find("no-such-flag").is_none() && find("experimental-name").is_none());
}

/// Every flag with a value that it does not accept, all in one command line.
#[test]
fn each_bad_value_is_told_with_what_is_allowed() {
    let takes_anything = |flag: &Flag| {
        use Accepts::{Anything, File, List, Secret, Text};
        matches!(flag.accepts, Text | Secret | File | List | Anything)
    };
    let flags: Vec<&Flag> = all().filter(|flag| !takes_anything(flag)).collect();
    let problems = problems(flags.iter().map(|flag| format!("--{}=?", flag.name)).collect());
    assert_eq!(problems.len(), flags.len(), "{problems:#?}");
    for (flag, problem) in flags.iter().zip(&problems) {
        let (start, end) = (format!("--{} must be ", flag.name), ", not \"?\"");
        assert!(problem.starts_with(&start) && problem.ends_with(end), "{problem}");
        assert!(problem.len() > start.len() + end.len(), "says what is allowed: {problem}");
    }
}

/// Flags whose values only the options understand.
#[test]
fn bad_values_with_a_form_of_their_own_are_told() {
    let flags = [
        ("auth-token", "simple"),
        ("auto-compaction-retention", "30m"),
        ("backup-url", "file:///"),
        ("cipher-suites", "TLS_"),
        ("initial-cluster", "name=http://HOST:PORT"),
        ("log-rotation-config-json", "maxsize"),
    ];
    for (flag, allowed) in flags {
        let more = ["--enable-log-rotation".to_owned(), "--log-outputs=x".to_owned()];
        let problems = problems([&more[..], &[format!("--{flag}=?")]].concat());
        let [problem] = &problems[..] else { panic!("one problem: {problems:?}") };
        let parts = [&format!("--{flag}"), "\"?\"", allowed];
        assert!(parts.iter().all(|part| problem.contains(*part)), "{problem}");
    }
}

/// The options can hold all numbers that the flags accept.
#[test]
fn bounds_of_numbers_are_accepted() {
    for flag in all() {
        let (Accepts::Number(low, high) | Accepts::Clamped(low, high)) = flag.accepts else { continue };
        for bound in [low, high] {
            let problems = problems(vec![format!("--{}={bound}", flag.name)]);
            assert!(!problems.iter().any(|problem| problem.contains(" must be ")), "{problems:?}");
        }
    }
}

/// `text` as code in a cell of a Markdown table.
fn code(text: &str) -> String {
    if text.is_empty() { String::new() } else { format!("`{}`", text.replace('|', "\\|")) }
}

fn offered_table(title: &str, flags: &[Flag]) -> String {
    let row = |flag: &Flag| {
        let help = flag.help.replace('|', "\\|").replace('<', "&lt;").replace('*', "\\*");
        format!("| `--{}` | {} | {help} |\n", flag.name, code(flag.default))
    };
    format!(
        "\n## {title}\n\n| Flag | Default | Meaning |\n|---|---|---|\n{}",
        String::from_iter(flags.iter().map(row))
    )
}

fn reasons_table(title: &str, groups: &[(&str, &[Flag])]) -> String {
    let row = |(reason, flags): &(&str, &[Flag])| {
        let names: Vec<String> = flags.iter().map(|flag| format!("`--{}`", flag.name)).collect();
        format!("| {} | {reason} |\n", names.join(", "))
    };
    format!("\n## {title}\n\n| Flags | Reason |\n|---|---|\n{}", String::from_iter(groups.iter().map(row)))
}

#[test]
fn the_reference_page_is_current() {
    transcript::check("docs/reference/flags.md", |page| {
        let introduction = page.split("\n## ").next().unwrap_or_default();
        let offered: String = SECTIONS.iter().map(|(title, flags)| offered_table(title, flags)).collect();
        let (ignored, refused) =
            (reasons_table("Ignored flags", IGNORED), reasons_table("Rejected flags", REFUSED));
        format!("{introduction}{offered}{ignored}{refused}")
    });
}
