//! The invariants as sim/data/invariants.md describes them.

use crate::markdown::without_links;

const TABLES: &str = include_str!("../data/invariants.md");

/// One row of the tables.
pub(crate) struct Invariant {
    pub(crate) name: &'static str,
    /// The heading above its table.
    pub(crate) family: &'static str,
    /// What must hold.
    pub(crate) rule: String,
    /// The path of its checker.
    pub(crate) checked_in: &'static str,
}

/// All invariants, family by family.
pub(crate) fn all() -> Vec<Invariant> {
    let (mut family, mut invariants) = ("", Vec::new());
    for line in TABLES.lines() {
        family = line.strip_prefix("## ").unwrap_or(family);
        let cells: Vec<&str> = line.split('|').map(str::trim).collect();
        if let ["", name, rule, _, path, _, ""] = cells[..]
            && name.starts_with('`')
        {
            let (name, checked_in) = (name.trim_matches('`'), path.trim_matches('`'));
            invariants.push(Invariant { name, family, rule: without_links(rule), checked_in });
        }
    }
    invariants
}

pub(crate) fn find(name: &str) -> Option<Invariant> {
    all().into_iter().find(|invariant| invariant.name == name)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn every_row_with_a_name_is_read() {
        let names = TABLES.lines().filter_map(|line| line.strip_prefix("| `")?.split('`').next());
        let names: Vec<&str> = names.filter(|name| name.contains(':')).collect();
        assert_eq!(all().iter().map(|invariant| invariant.name).collect::<Vec<_>>(), names);
    }
}
