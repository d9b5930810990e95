//! Words that this project once had for itself, and the field's words that took their places.

use crate::complain;
use crate::source::{all_rust, files};

/// Former words in lower case, and what to write instead.
const INSTEAD: &[(&str, &str)] = &[
    ("room", "module; for free space: space, capacity"),
    ("rooms", "modules"),
    ("house", "architecture"),
    ("walls", "layering rules"),
    ("door", "API layer, listener, service"),
    ("doors", "API layer, listener, services"),
    ("hall", "node"),
    ("engine", "consensus"),
    ("desk", "queue"),
    ("floor", "runtime; for a lower bound: minimum, lower bound"),
    ("ground", "production runtime"),
    ("plant", "mutant"),
    ("plants", "mutants"),
    ("planted", "mutant"),
    ("lessee", "lease holder"),
    ("lessees", "lease holders"),
    ("locker", "lock client"),
    ("guest", "auth user"),
    ("guests", "auth users"),
    ("stranger", "misconfigured member, unknown client"),
    ("strangers", "misconfigured members, unknown clients"),
    ("retrier", "retrying writer"),
    ("retriers", "retrying writers"),
];

/// Standard uses of such words.
const STANDARD: &[&str] = &["base64::engine", "Engine as _", "base64::Engine", ".floor()"];

/// Released names with such words, and the files that keep them working.
const RELEASED: &[(&str, &str)] = &[
    ("Engine", "src/deprecated/raft.rs"),
    ("Engine", "tests/api/main.rs"),
    ("--plant", "sim/src/cli.rs"),
    ("fn plant", "sim/src/fuzz/mod.rs"),
    ("plant", "sim/tests/deprecated.rs"),
    ("ETCHED_FUZZ_PLANT", "fuzz/src/lib.rs"),
];

/// The words of `line`, identifiers taken apart, in lower case.
fn words(line: &str) -> Vec<String> {
    let mut words = vec![String::new()];
    let mut was_lower = false;
    for character in line.chars() {
        if !character.is_alphabetic() || character.is_uppercase() && was_lower {
            words.push(String::new());
        }
        was_lower = character.is_lowercase();
        if character.is_alphabetic() {
            words.last_mut().expect("never empty").extend(character.to_lowercase());
        }
    }
    words.retain(|word| !word.is_empty());
    words
}

#[test]
fn the_fields_words_are_used() {
    let texts =
        ["docs", "scenarios", "fuzz"].into_iter().flat_map(|folder| files(folder, &["md", "toml", "json"]));
    let top = files("", &["md"]).into_iter().filter(|source| !source.path.contains('/'));
    let mut faults = Vec::new();
    for source in all_rust().into_iter().chain(texts).chain(top) {
        if source.path.ends_with("tidy/words.rs") {
            continue;
        }
        for (index, line) in source.text.lines().enumerate() {
            let line = STANDARD.iter().fold(line.to_owned(), |line, standard| line.replace(standard, ""));
            let released = RELEASED.iter().filter(|(_, path)| *path == source.path);
            let line = released.fold(line, |line, (name, _)| line.replace(name, ""));
            for word in words(&line) {
                if let Some((_, instead)) = INSTEAD.iter().find(|(former, _)| *former == word) {
                    faults.push(format!("{}:{}: {word:?}: write {instead}", source.path, index + 1));
                }
            }
        }
    }
    complain(faults);
}

#[test]
fn identifiers_are_taken_apart() {
    assert_eq!(words("fn run_lockStep(x: HTTPRoom2)"), ["fn", "run", "lock", "step", "x", "httproom"]);
}
