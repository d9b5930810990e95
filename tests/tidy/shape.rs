//! The shape of the tree: files have a head, functions fit a screen, and a module declares every file.

use std::collections::BTreeSet;

use super::complain;
use super::source::{SIM_LAYERS, Source, all_rust, identifiers, root, rust, without_text};

/// Lines a function may have.
const FUNCTION_LINES: usize = 60;

#[test]
fn files_have_a_head() {
    let mut faults = Vec::new();
    for source in all_rust() {
        if !source.path.ends_with("build.rs") && !source.text.starts_with("//! ") {
            faults.push(format!("{}: begins without a //! line that says what it is", source.path));
        }
    }
    complain(faults);
}

#[test]
fn functions_have_a_bounded_length() {
    let mut faults = Vec::new();
    for source in all_rust() {
        for (name, line, lines) in functions(&source.text) {
            if lines > FUNCTION_LINES {
                faults.push(format!(
                    "{}:{line}: fn {name} has {lines} lines, more than {FUNCTION_LINES}",
                    source.path
                ));
            }
        }
    }
    complain(faults);
}

/// Name, first line and number of lines of each function with a body.
fn functions(text: &str) -> Vec<(String, usize, usize)> {
    let code = without_text(text);
    let mut found = Vec::new();
    let mut is_name = false;
    for (at, word) in identifiers(&code) {
        if is_name {
            let opening = code[at..].find(['{', ';']).map(|length| at + length);
            if let Some(opening) = opening.filter(|opening| code[*opening..].starts_with('{')) {
                let end = closing(&code, opening);
                let lines = code[at..end].matches('\n').count() + 1;
                found.push((word.to_owned(), code[..at].matches('\n').count() + 1, lines));
            }
        }
        is_name = word == "fn";
    }
    found
}

/// Offset of the brace that closes the one at `opening`.
fn closing(code: &str, opening: usize) -> usize {
    let mut depth = 0;
    for (at, character) in code[opening..].char_indices() {
        match character {
            '{' => depth += 1,
            '}' if depth == 1 => return opening + at,
            '}' => depth -= 1,
            _ => {}
        }
    }
    code.len()
}

#[test]
fn nothing_is_left_for_later() {
    let marks = [["TO", "DO"], ["FIX", "ME"], ["XX", "X"]].map(|parts| parts.concat());
    let mut faults = Vec::new();
    for source in all_rust() {
        for (index, line) in source.text.lines().enumerate() {
            for (_, word) in identifiers(line).filter(|(_, word)| marks.iter().any(|mark| mark == word)) {
                faults.push(format!("{}:{}: {word}", source.path, index + 1));
            }
        }
    }
    complain(faults);
}

#[test]
fn every_file_is_in_the_module_tree() {
    let mut faults = Vec::new();
    let crates = [("src", &["lib.rs", "main.rs"][..]), ("sim/src", &["lib.rs", "main.rs"][..])];
    let layers = SIM_LAYERS.map(|layer| format!("{layer}/src"));
    let libraries = layers
        .iter()
        .map(String::as_str)
        .chain(["sim/embed/src", "sim/testkit/src", "proto/src"])
        .map(|folder| (folder, &["lib.rs"][..]));
    // Cargo does not discover these files, so an undeclared test would never run.
    let tests = ["tests", "sim/tests", "sim/embed/tests", "sim/threads/tests"]
        .map(|folder| (folder, &["main.rs"][..]));
    for (folder, tops) in crates.into_iter().chain(libraries).chain(tests) {
        let all = rust(folder);
        let mut reached: BTreeSet<String> = tops.iter().map(|top| format!("{folder}/{top}")).collect();
        let mut open: Vec<String> = reached.iter().cloned().collect();
        while let Some(path) = open.pop() {
            let Some(source) = all.iter().find(|source| source.path == path) else { continue };
            for child in children(source) {
                if all.iter().any(|source| source.path == child) && reached.insert(child.clone()) {
                    open.push(child);
                }
            }
        }
        let dead = all.iter().filter(|source| !reached.contains(&source.path));
        faults.extend(dead.map(|source| format!("{}: no module declares it", source.path)));
    }
    complain(faults);
}

#[test]
fn no_test_is_in_a_layer_that_runs_none() {
    let manifest =
        |layer: &str| std::fs::read_to_string(root().join(layer).join("Cargo.toml")).expect("readable");
    let untested = SIM_LAYERS.into_iter().filter(|layer| manifest(layer).contains("\ntest = false"));
    let ignored = untested.flat_map(rust).filter(|source| source.text.contains("#[test]"));
    complain(ignored.map(|source| format!("{}: move its tests to sim/tests/", source.path)).collect());
}

/// Paths where the modules that a file declares may lie.
fn children(source: &Source) -> Vec<String> {
    let (folder, file) = source.path.rsplit_once('/').unwrap_or(("", &source.path));
    let own = match file {
        "lib.rs" | "main.rs" | "mod.rs" => folder.to_owned(),
        _ => format!("{folder}/{}", file.trim_end_matches(".rs")),
    };
    let declared = source.text.lines().filter_map(|line| {
        let words: Vec<&str> = line.split_whitespace().collect();
        let at = words.iter().position(|word| *word == "mod")?;
        words.get(at + 1)?.strip_suffix(';')
    });
    let declared = declared.flat_map(|name| [format!("{own}/{name}.rs"), format!("{own}/{name}/mod.rs")]);
    let explicit = source.text.lines().filter_map(|line| {
        let path = line.trim().strip_prefix("#[path = \"")?.strip_suffix("\"]")?;
        let parent = folder.rsplitn(path.matches("../").count() + 1, '/').last()?;
        Some(format!("{parent}/{}", path.trim_start_matches("../")))
    });
    declared.chain(explicit).collect()
}

#[test]
fn functions_are_measured() {
    let text = "fn a();\nimpl X {\n    fn b(x: Y) -> Z {\n        { 1 }\n    }\n}\nfn c() {}";
    let expected = [("b".to_owned(), 3, 3), ("c".to_owned(), 7, 1)];
    assert_eq!(functions(text), expected);
}
