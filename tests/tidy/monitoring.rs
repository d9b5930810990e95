//! The shipped alerts and dashboard use only metrics that the server exports, and the manual lists them all.
//! `tests/monitoring/run` evaluates them against running members.

use std::collections::BTreeSet;

use super::complain;
use super::source::{files, root, rust};

const REFERENCE: &str = "docs/reference/metrics.md";
const MANUAL: &str = "docs/operate/monitor.md";
const PREFIXES: [&str; 5] = ["etcd_", "etched_", "grpc_server_", "process_", "os_fd_"];

fn read(path: &str) -> String {
    std::fs::read_to_string(root().join(path)).expect("readable")
}

fn is_name(word: &str) -> bool {
    PREFIXES.iter().any(|prefix| word.strip_prefix(prefix).is_some_and(|rest| !rest.is_empty()))
        && word.chars().all(|one| one.is_ascii_lowercase() || one == '_')
}

fn names(text: &str) -> impl Iterator<Item = &str> {
    text.split(|one: char| !one.is_ascii_alphanumeric() && one != '_').filter(|word| is_name(word))
}

/// The names in the string literals of the files that write to the page.
fn exported() -> BTreeSet<String> {
    let sources = rust("src").into_iter().filter(|it| !it.is_test() && it.text.contains("page: &mut Page"));
    let literals = |text: &str| {
        let code = text.split("#[cfg(test)]\nmod tests {").next().unwrap_or_default();
        Vec::from_iter(code.split('"').filter(|part| is_name(part)).map(str::to_owned))
    };
    sources.flat_map(|source| literals(&source.text)).collect()
}

#[test]
fn alerts_and_dashboard_use_only_exported_metrics() {
    let (exported, shipped) = (exported(), files("deploy/monitoring", &["yml", "json"]));
    let is_exported = |name: &str| {
        let suffixes = ["", "_bucket", "_sum", "_count"];
        suffixes.iter().filter_map(|suffix| name.strip_suffix(suffix)).any(|name| exported.contains(name))
    };
    assert!(shipped.iter().filter(|file| names(&file.text).count() > 0).count() >= 2);
    let unknown = shipped.iter().flat_map(|file| {
        let unknown = names(&file.text).filter(|name| !is_exported(name));
        unknown.map(|name| format!("{}: no member exports {name}", file.path))
    });
    complain(unknown.collect());
}

#[test]
fn the_reference_has_exactly_the_exported_metrics() {
    let (exported, reference) = (exported(), read(REFERENCE));
    let rows = reference.lines().filter_map(|line| line.strip_prefix("| ")?.split(" | ").next());
    let listed: BTreeSet<String> = rows.flat_map(names).map(str::to_owned).collect();
    let missing = exported.difference(&listed).map(|name| format!("{REFERENCE}: {name} is missing"));
    let stale = listed.difference(&exported).map(|name| format!("{REFERENCE}: no member exports {name}"));
    complain(missing.chain(stale).collect());
}

#[test]
fn the_manual_has_exactly_the_shipped_alerts() {
    let (rules, manual) = (read("deploy/monitoring/alerts.yml"), read(MANUAL));
    let shipped: BTreeSet<&str> =
        rules.lines().filter_map(|line| line.trim().strip_prefix("- alert: ")).collect();
    let rows = manual.lines().filter_map(|line| line.strip_prefix("| `")?.split('`').next());
    assert_eq!(rows.filter(|name| name.starts_with("Etched")).collect::<BTreeSet<_>>(), shipped);
}
