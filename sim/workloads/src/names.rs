//! Names of members in texts, and errors for names that do not exist.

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
    known.sort_by_key(|name| (distance(given, name), *name));
    format!("unknown {what} {given:?}; known are {}", known.join(", "))
}

/// The `count` known names that are most like `given`. Those that contain it come first.
pub fn closest<'a>(given: &str, known: impl Iterator<Item = &'a str>, count: usize) -> Vec<&'a str> {
    let mut known: Vec<&str> = known.collect();
    known.sort_by_cached_key(|name| (!name.contains(given), distance(given, name), *name));
    known.truncate(count);
    known
}

/// Checks that `given` is among the labels in the source, each of which comes with its file.
pub fn check_label(what: &str, given: &str, labels: &[(&str, &str)]) -> Result<(), String> {
    if labels.iter().any(|(_, label)| *label == given) {
        return Ok(());
    }
    let closest = labels.iter().map(|(_, label)| *label).min_by_key(|label| distance(given, label));
    Err(format!("unknown {what} {given:?}; the closest is {:?}", closest.unwrap_or_default()))
}

/// The number of characters to insert, delete or replace to get from `a` to `b`.
pub fn distance(a: &str, b: &str) -> usize {
    let b: Vec<char> = b.chars().collect();
    // Distances from the first characters of `a` to every beginning of `b`.
    let mut row: Vec<usize> = (0..=b.len()).collect();
    for (deleted, a) in a.chars().enumerate() {
        let mut replaced = row[0];
        row[0] = deleted + 1;
        for (at, b) in b.iter().enumerate() {
            let best = (replaced + usize::from(a != *b)).min(row[at] + 1).min(row[at + 1] + 1);
            replaced = row[at + 1];
            row[at + 1] = best;
        }
    }
    row[b.len()]
}
