//! The manual calls releases by their versions.

use super::complain;
use super::source::{identifiers, manual};

const CHANGELOG: &str = "docs/changelog.md";
/// Length of an abbreviated commit hash.
const SHORT_HASH: usize = 7;

/// The words of `text` that look like commit hashes, abbreviated.
fn commits(text: &str) -> impl Iterator<Item = &str> {
    let is_hash = |word: &&str| {
        let digits = word.bytes().filter(u8::is_ascii_digit).count();
        word.bytes().all(|byte| byte.is_ascii_hexdigit()) && (1..word.len()).contains(&digits)
    };
    identifiers(text).map(|(_, word)| word).filter(is_hash).filter_map(|word| word.get(..SHORT_HASH))
}

#[test]
fn only_the_changelog_names_the_commits_of_releases() {
    let pages = manual();
    let changelog = pages.iter().find(|page| page.path == CHANGELOG).expect("a changelog");
    let releases: Vec<&str> = commits(&changelog.text).collect();
    assert!(!releases.is_empty(), "{CHANGELOG} names no commit");
    let mut faults = Vec::new();
    for page in pages.iter().filter(|page| page.path != CHANGELOG) {
        for (number, line) in (1..).zip(page.text.lines()) {
            for commit in commits(line).filter(|commit| releases.contains(commit)) {
                faults.push(format!("{}:{number}: write the release's version, not {commit}", page.path));
            }
        }
    }
    complain(faults);
}

#[test]
fn commits_are_found() {
    let text = "0.1.0 (`12ab34c`), old/56de78f90, 1000000 keys, defaced, e2e";
    assert_eq!(commits(text).collect::<Vec<_>>(), ["12ab34c", "56de78f"]);
}
