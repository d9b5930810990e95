//! The numbers in the message of a violation: revisions, log indexes, leases and operations.

use std::collections::BTreeSet;

/// The numbers outside of braces, and log indexes. The others belong to records inside of responses.
pub fn numbers(message: &str) -> BTreeSet<u64> {
    let mut depth = 0;
    let mut outside = String::new();
    for part in message.split_inclusive(['{', '}']) {
        if depth == 0 {
            outside += part;
        } else if let Some((_, index)) = part.split_once("index: ") {
            outside += index;
        }
        depth += i32::from(part.ends_with('{')) - i32::from(part.ends_with('}'));
    }
    let words: Vec<&str> = outside.split(|c: char| !c.is_ascii_alphanumeric()).collect();
    let is_name = |at: usize| at > 0 && ["client", "watch", "term"].contains(&words[at - 1]);
    let numbers = words.iter().enumerate().filter(|(at, _)| !is_name(*at));
    numbers.filter_map(|(_, word)| word.parse().ok()).collect()
}
