//! Names of members in texts, and errors for names that do not exist.

use strsim::levenshtein;

/// Replaces ids of the etcd API by the names of the members, which are given as node and id.
pub fn name_members(text: &str, ids: impl IntoIterator<Item = (u32, u64)>) -> String {
    ids.into_iter().filter(|(_, id)| *id != 0).fold(text.to_string(), |text, (node, id)| {
        let name = format!("n{node}");
        text.replace(&format!("{id:x}"), &name).replace(&id.to_string(), &name)
    })
}

/// Known names that an error lists.
const MAX_LISTED: usize = 24;

/// An error that lists the known names, the most similar first. Of many, it lists only the closest.
pub fn unknown<'a>(what: &str, given: &str, known: impl IntoIterator<Item = &'a str>) -> String {
    let mut known: Vec<&str> = known.into_iter().collect();
    if known.len() > MAX_LISTED {
        let closest = closest(given, known.iter().copied(), 5).join(", ");
        return format!("unknown {what} {given:?}; known are {closest} and {} others", known.len() - 5);
    }
    known.sort_by_key(|name| (levenshtein(given, name), *name));
    format!("unknown {what} {given:?}; known are {}", known.join(", "))
}

/// The `count` known names that are most like `given`. Those that contain it come first.
pub fn closest<'a>(given: &str, known: impl Iterator<Item = &'a str>, count: usize) -> Vec<&'a str> {
    let mut known: Vec<&str> = known.collect();
    known.sort_by_cached_key(|name| (!name.contains(given), levenshtein(given, name), *name));
    known.truncate(count);
    known
}

/// Checks that `given` is among the labels in the source, each of which comes with its file.
pub fn check_label(what: &str, given: &str, labels: &[(&str, &str)]) -> Result<(), String> {
    if labels.iter().any(|(_, label)| *label == given) {
        return Ok(());
    }
    let closest = labels.iter().map(|(_, label)| *label).min_by_key(|label| levenshtein(given, label));
    Err(format!("unknown {what} {given:?}; the closest is {:?}", closest.unwrap_or_default()))
}
