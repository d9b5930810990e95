//! The description of an invariant in sim/data/invariants.md.

use crate::build_info::program;
use crate::invariants::{self, Invariant};

/// Describes the invariant `name`: its rule and, on a second line, where to learn more.
pub fn describe(name: &str) -> Option<String> {
    let Invariant { rule, family, checked_in, .. } = invariants::find(name)?;
    Some(format!("{rule}\n  (\"{family}\", checked in {checked_in}; see `{} describe {name}`)", program()))
}

#[test]
fn an_invariant_is_found_with_its_section() {
    let text = describe("raft:linearizable-read").expect("described");
    assert!(text.starts_with("The read index") && text.contains("\"Consensus and storage\""), "{text}");
}
