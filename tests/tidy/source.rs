//! The repository's own Rust source, with comments and quoted text taken out.

use std::path::{Path, PathBuf};

/// One file.
pub struct Source {
    /// Path from the repository's root, with `/`.
    pub path: String,
    /// The whole file.
    pub text: String,
}

/// The packages of the simulator below its tools, lowest first.
pub const SIM_LAYERS: [&str; 5] = ["sim/world", "sim/check", "sim/member", "sim/workloads", "sim/drills"];

/// The repository's root.
pub fn root() -> &'static Path {
    Path::new(env!("CARGO_MANIFEST_DIR"))
}

/// All files below `folder` whose extension is one of `extensions`, sorted. Build output and links are left out.
pub fn files(folder: &str, extensions: &[&str]) -> Vec<Source> {
    let mut paths = Vec::new();
    collect(&root().join(folder), extensions, &mut paths);
    paths.sort();
    let read = |path: PathBuf| {
        let text = std::fs::read_to_string(&path).expect("readable");
        let path = path.strip_prefix(root()).expect("below the root").to_string_lossy().replace('\\', "/");
        Source { path, text }
    };
    paths.into_iter().map(read).collect()
}

fn collect(folder: &Path, extensions: &[&str], into: &mut Vec<PathBuf>) {
    let Ok(entries) = std::fs::read_dir(folder) else { return };
    for entry in entries {
        let path = entry.expect("readable").path();
        if path.is_symlink() {
            continue;
        }
        if path.is_dir() {
            if path.file_name().is_some_and(|name| name != "target" && name != "failures") {
                collect(&path, extensions, into);
            }
        } else if path.extension().is_some_and(|own| extensions.iter().any(|extension| own == *extension)) {
            into.push(path);
        }
    }
}

/// The pages of the manual.
pub fn manual() -> Vec<Source> {
    let read = |path: &str| Source {
        path: path.to_owned(),
        text: std::fs::read_to_string(root().join(path)).expect("readable"),
    };
    files("docs", &["md"]).into_iter().chain(["README.md", "CONTRIBUTING.md"].map(read)).collect()
}

/// The manual, and the tables of rules that the simulator reads.
pub fn documents() -> Vec<Source> {
    manual().into_iter().chain(files("sim/data", &["md"])).collect()
}

/// The Rust files below `folder`.
pub fn rust(folder: &str) -> Vec<Source> {
    files(folder, &["rs"])
}

/// All Rust files of the workspace's own crates.
pub fn all_rust() -> Vec<Source> {
    ["src", "sim", "proto", "tests", "benches", "fuzz"].into_iter().flat_map(rust).collect()
}

impl Source {
    /// The module's path below `src/`, with slashes. `None` for `lib.rs` and `main.rs`. The wrong behaviour in
    /// `src/mutants/a.rs` belongs to the module that includes it, and is not judged.
    pub fn module(&self) -> Option<String> {
        let module = self.path.strip_prefix("src/")?.trim_end_matches(".rs").trim_end_matches("/mod");
        let is_shared = ["blocks", "buggify", "marks", "registry"].iter().any(|name| module.contains(name));
        let is_included = module.starts_with("mutants/") && !is_shared;
        (!is_included && !["lib", "main"].contains(&module)).then(|| module.to_owned())
    }

    /// Whether the file holds only tests or what tests need.
    pub fn is_test(&self) -> bool {
        self.path.ends_with("/tests.rs") || self.path.contains("/tests/") || self.path.contains("/memory/")
    }

    /// The file without comments, quoted text and the test module at its end. Lines keep their numbers.
    pub fn code(&self) -> String {
        let product = self.text.split("#[cfg(test)]\nmod tests {").next().unwrap_or("");
        without_text(product)
    }

    /// The lines of [`Source::code`], numbered from 1.
    pub fn code_lines(&self) -> Vec<(usize, String)> {
        self.code().lines().enumerate().map(|(index, line)| (index + 1, line.to_owned())).collect()
    }
}

/// `text` without comments, string literals and character literals. Line breaks stay.
pub fn without_text(text: &str) -> String {
    let mut code = String::with_capacity(text.len());
    let mut rest = text;
    while let Some(character) = rest.chars().next() {
        let length = literal_length(rest, code.chars().next_back());
        if length == 0 {
            code.push(character);
            rest = &rest[character.len_utf8()..];
        } else {
            code.extend(rest[..length].chars().filter(|character| *character == '\n'));
            rest = &rest[length..];
        }
    }
    code
}

/// Length of the comment or literal that `rest` begins with, 0 if it begins with code.
fn literal_length(rest: &str, previous: Option<char>) -> usize {
    let is_in_name = previous.is_some_and(|character| character.is_alphanumeric() || character == '_');
    let raw = rest.strip_prefix('r').map(|after| after.trim_start_matches('#'));
    if rest.starts_with("//") {
        rest.find('\n').unwrap_or(rest.len())
    } else if !is_in_name && raw.is_some_and(|after| after.starts_with('"')) {
        let hashes = rest.len() - 1 - raw.map_or(0, str::len);
        let end = format!("\"{}", "#".repeat(hashes));
        let start = hashes + 2;
        rest[start..].find(&end).map_or(rest.len(), |at| start + at + end.len())
    } else if rest.starts_with('"') {
        quoted_length(rest, '"')
    } else if rest.starts_with("'\\") || rest.chars().nth(2) == Some('\'') && rest.starts_with('\'') {
        quoted_length(rest, '\'')
    } else {
        0
    }
}

fn quoted_length(rest: &str, quote: char) -> usize {
    let mut is_escaped = false;
    for (at, character) in rest.char_indices().skip(1) {
        if is_escaped {
            is_escaped = false;
        } else if character == '\\' {
            is_escaped = true;
        } else if character == quote {
            return at + 1;
        }
    }
    rest.len()
}

/// The identifiers and keywords of `code` with their offsets.
pub fn identifiers(code: &str) -> impl Iterator<Item = (usize, &str)> {
    let is_part = |character: char| character.is_alphanumeric() || character == '_';
    let mut rest = 0;
    std::iter::from_fn(move || {
        let start = rest + code[rest..].find(is_part)?;
        let end =
            code[start..].find(|character| !is_part(character)).map_or(code.len(), |length| start + length);
        rest = end;
        Some((start, &code[start..end]))
    })
}

#[test]
fn text_is_taken_out_of_code() {
    assert_eq!(without_text("a \"b \\\" // c\" d // e\nf"), "a  d \nf");
    assert_eq!(without_text("r#\"a\nb\"# 'x' '\\'' &'a str for_r\"s\""), "\n   &'a str for_r");
    let found: Vec<&str> = identifiers("use a_b::c;").map(|(_, identifier)| identifier).collect();
    assert_eq!(found, ["use", "a_b", "c"]);
}
