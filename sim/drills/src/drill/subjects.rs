//! The rare branches that exercises exist for. Right answers prove nothing if the member has taken another path.

/// Exercises, each with a coverage probe that it must hit.
pub const ALL: &[(&str, &str)] = &[("tables::resumed_snapshot", "a snapshot continues an interrupted one")];

pub(super) fn of(exercise: &str) -> impl Iterator<Item = &'static str> {
    ALL.iter().filter(move |(name, _)| *name == exercise).map(|(_, mark)| *mark)
}
