//! Matches a key against the patterns of a role with two binary searches, however many there are.

use super::users::List;

/// Positions in a list of patterns, in the order of their keys.
#[derive(Debug)]
pub(super) struct Patterns {
    exact: Vec<usize>,
    /// Invariant: none begins with another. So only the last one that does not sort after a key can match it.
    prefixes: Vec<usize>,
}

fn prefix(pattern: &str) -> Option<&[u8]> {
    pattern.strip_suffix('*').map(str::as_bytes)
}

impl Patterns {
    pub fn of(list: &List) -> Patterns {
        let list = list.as_deref().unwrap_or_default();
        let stem = |at: usize| prefix(&list[at]).unwrap_or(list[at].as_bytes());
        let mut sorted: Vec<usize> = (0..list.len()).collect();
        sorted.sort_by_key(|at| stem(*at));
        let (mut prefixes, exact): (Vec<usize>, _) =
            sorted.into_iter().partition(|at| prefix(&list[*at]).is_some());
        prefixes.dedup_by(|later, kept| stem(*later).starts_with(stem(*kept)));
        Patterns { exact, prefixes }
    }

    /// `list` is the one that they are of. Only a prefix covers a recursive request.
    pub fn matches(&self, list: &List, key: &[u8], is_recursive: bool) -> bool {
        let list = list.as_deref().unwrap_or_default();
        let stem = |at: &usize| prefix(&list[*at]).expect("it is among the prefixes");
        let before = &self.prefixes[..self.prefixes.partition_point(|at| stem(at) <= key)];
        before.last().is_some_and(|at| key.starts_with(stem(at)))
            || !is_recursive && self.exact.binary_search_by_key(&key, |at| list[*at].as_bytes()).is_ok()
    }
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;

    use super::*;

    proptest! {
        #[test]
        fn a_search_finds_what_a_scan_finds(
            list in proptest::collection::vec("[!*a]{0,3}", 0..8),
            key in "[!*a]{0,4}",
            is_recursive: bool,
        ) {
            let scanned = list.iter().any(|pattern| match pattern.strip_suffix('*') {
                Some(prefix) => key.starts_with(prefix),
                None => !is_recursive && key == *pattern,
            });
            let list = Some(list);
            prop_assert_eq!(Patterns::of(&list).matches(&list, key.as_bytes(), is_recursive), scanned);
        }
    }
}
