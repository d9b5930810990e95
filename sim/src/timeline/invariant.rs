//! The description of an invariant in sim/data/invariants.md.

const INVARIANTS: &str = include_str!("../../data/invariants.md");

/// Describes the invariant `name`: its rule, the section of the document, and the file of the check.
pub fn describe(name: &str) -> Option<String> {
    let mut section = "";
    for line in INVARIANTS.lines() {
        section = line.strip_prefix("## ").unwrap_or(section);
        let cells: Vec<&str> = line.split('|').map(str::trim).collect();
        if let [_, first, rule, _, file, ..] = cells[..]
            && first.trim_matches('`') == name
        {
            let file = file.trim_matches('`');
            return Some(format!("{rule}\n  (sim/data/invariants.md, \"{section}\"; checked in {file})"));
        }
    }
    None
}

#[test]
fn an_invariant_is_found_with_its_section() {
    let text = describe("raft:linearizable-read").expect("described");
    assert!(text.starts_with("The read index") && text.contains("\"Consensus and storage\""), "{text}");
}
