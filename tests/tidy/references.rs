//! Names of rules and invariants: every name that a comment, a test or a verdict uses is defined in
//! the documentation.

use std::collections::BTreeSet;

use super::complain;
use super::source::{all_rust, documents, root, rust};

const INVARIANTS: &str = "sim/data/invariants.md";
const API: &str = "sim/data/api.md";
/// Its pages on limits and metrics continue the rules of the API.
const REFERENCE: &str = "docs/reference";

/// Areas of invariants: the part of a name before the colon.
const AREAS: [&str; 9] = ["v2", "raft", "kv", "watch", "lease", "lock", "election", "auth", "cluster"];

/// Names in the first column of the tables of a page, or of a folder's pages: rows that begin with "| `area:name` |".
fn defined(document: &str) -> BTreeSet<String> {
    let pages = documents().into_iter().filter(|page| page.path.starts_with(document));
    let text: String = pages.map(|page| page.text).collect();
    let name = |line: &str| Some(line.strip_prefix("| `")?.split_once("` |")?.0.to_owned());
    text.lines().filter_map(name).filter(|name| name.contains(':')).collect()
}

/// References to invariants in a line: `area:some-name`, but no paths such as `area::item`.
fn invariants(line: &str) -> Vec<String> {
    let in_area = |area: &'static str| {
        line.match_indices(area).filter_map(move |(at, _)| {
            let is_word = line[..at].ends_with(|c: char| c.is_alphanumeric() || "_:-/{".contains(c));
            let name = line[at + area.len()..].strip_prefix(':').filter(|_| !is_word)?;
            let end = name.find(|c: char| !c.is_ascii_lowercase() && c != '-').unwrap_or(name.len());
            let name = name[..end].trim_end_matches('-');
            (!name.is_empty()).then(|| format!("{area}:{name}"))
        })
    };
    AREAS.into_iter().flat_map(in_area).collect()
}

/// References to rules of the API in a line: `etcd:W9`, and both ends of `etcd:W9–W11`.
fn rules(line: &str) -> Vec<String> {
    let mut codes = Vec::new();
    for (at, prefix) in line.match_indices("etcd:") {
        let mut rest = &line[at + prefix.len()..];
        loop {
            let letters = rest.find(|c: char| !c.is_ascii_uppercase()).unwrap_or(rest.len());
            let digits = rest[letters..].find(|c: char| !c.is_ascii_digit()).unwrap_or(rest.len() - letters);
            if letters == 0 || digits == 0 {
                break;
            }
            codes.push(format!("etcd:{}", &rest[..letters + digits]));
            let Some(end) = rest[letters + digits..].strip_prefix('–') else { break };
            rest = end;
        }
    }
    codes
}

/// The name with which the code reports a violation, if it is written out.
fn reported(text: &str) -> impl Iterator<Item = &str> {
    let calls = ["violation!(", "Violation::new("].into_iter().flat_map(|call| text.split(call).skip(1));
    calls.filter_map(|arguments| arguments.trim_start().strip_prefix('"')?.split('"').next())
}

#[test]
fn every_reference_is_defined() {
    let known: BTreeSet<String> = [INVARIANTS, API, REFERENCE].into_iter().flat_map(defined).collect();
    let mut faults = Vec::new();
    for source in all_rust().into_iter().chain(documents()) {
        // The examples below are not defined.
        if source.path == "tests/tidy/references.rs" {
            continue;
        }
        for (number, line) in source.text.lines().enumerate() {
            let (invariants, rules) = (invariants(line), rules(line));
            let named =
                invariants.iter().map(|name| (name, INVARIANTS)).chain(rules.iter().map(|name| (name, API)));
            for (name, document) in named.filter(|(name, _)| !known.contains(*name)) {
                faults.push(format!("{}:{}: {name} is not defined in {document}", source.path, number + 1));
            }
        }
        for name in reported(&source.text).filter(|name| !known.contains(*name)) {
            faults.push(format!("{}: the verdict {name} is not defined in {INVARIANTS}", source.path));
        }
    }
    complain(faults);
}

#[test]
fn every_invariant_is_checked() {
    let sources: String = all_rust().into_iter().map(|source| source.text).collect();
    let is_reported = |name: &String| sources.contains(&format!("\"{name}\""));
    let unused = defined(INVARIANTS).into_iter().filter(|name| !is_reported(name));
    complain(unused.map(|name| format!("{INVARIANTS}: no checker reports {name}")).collect());
}

/// The invariants that the mutant `id` breaks, as the registry lists them.
fn broken_by<'a>(registry: &'a str, id: &str) -> Option<&'a str> {
    registry.split(&format!("=> \"{id}\",")).nth(1)?.split(']').next()
}

#[test]
fn documented_files_and_mutants_exist() {
    let document = std::fs::read_to_string(root().join(INVARIANTS)).expect("readable");
    let registry: String = rust("src/mutants/registry").into_iter().map(|source| source.text).collect();
    let mut faults = Vec::new();
    for row in document.lines().filter(|line| line.starts_with("| `")) {
        let mut quoted = row.split('`').skip(1).step_by(2);
        let invariant = quoted.next().unwrap_or("");
        for name in quoted.filter(|name| !name.contains(':')) {
            let is_right = match name.contains('/') {
                true => root().join(name).exists(),
                false => {
                    broken_by(&registry, name).is_some_and(|all| all.contains(&format!("\"{invariant}\"")))
                }
            };
            if !is_right {
                faults.push(format!(
                    "{INVARIANTS}: {invariant} names {name}, which does not exist or break it"
                ));
            }
        }
    }
    complain(faults);
}

#[test]
fn references_are_found() {
    assert_eq!(invariants("a `raft:log-matching`, raft::Raft, lease: i64"), ["raft:log-matching"]);
    assert_eq!(rules("(etcd:W9–W11, etcd:MA2)"), ["etcd:W9", "etcd:W11", "etcd:MA2"]);
    assert_eq!(reported("violation!(\n  \"made-up\", x)").collect::<Vec<_>>(), ["made-up"]);
}
