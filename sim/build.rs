//! Compiles in what the simulator needs from the checkout: scenarios, marks, buggify sites and the commit.
//!
//! Each run of this script recompiles the simulator, which takes minutes. So development builds run it only when the
//! code changes, and read scenarios from the checkout (`src/build_info.rs`).

use std::hash::{DefaultHasher, Hasher};
use std::io;
use std::path::{Path, PathBuf};

#[path = "src/git.rs"]
mod git;

fn main() -> io::Result<()> {
    let variable = |name| PathBuf::from(std::env::var_os(name).expect("set by cargo"));
    let (root, out) = (variable("CARGO_MANIFEST_DIR").join("..").canonicalize()?, variable("OUT_DIR"));
    let build = out.ancestors().find(|folder| folder.ends_with("build"));
    let target = build.and_then(Path::parent).unwrap_or(&out).canonicalize()?;
    if !target.ends_with("sim") && !target.ends_with("debug") {
        watch(&root.join("scenarios"));
        for file in ["HEAD", "logs/HEAD"] {
            git::output(&root, &["rev-parse", "--git-path", file]).inspect(|path| watch(&root.join(path)));
        }
    }

    let (mut sources, mut scenarios) = (Vec::new(), Vec::new());
    for path in ["src", "sim/src", "sim/testkit/src", "Cargo.lock"] {
        read_all(&root, path, &["rs", "lock"], &mut sources)?;
    }
    sources.retain(|(path, _)| !path.contains("/tests/") && !path.ends_with("/tests.rs"));
    read_all(&root, "scenarios", &["toml", "json"], &mut scenarios)?;
    let mut hasher = DefaultHasher::new();
    for (path, text) in &sources {
        watch(&root.join(path));
        hasher.write(text.as_bytes());
    }

    let (commit, source_hash) = (git::describe(&root), hasher.finish());
    let (marks, sites) = (labels(&sources, "sometimes!("), labels(&sources, "buggify!("));
    let code = format!(
        "BuildInfo {{ checkout: {root:?}, target: {target:?}, commit: {commit:?}, source_hash: {source_hash}, \
         scenarios: &{scenarios:?}, marks: &{marks:?}, buggify_sites: &{sites:?} }}"
    );
    std::fs::write(out.join("build_info.rs"), code)
}

fn watch(path: &Path) {
    // Cargo treats a missing file as changed.
    if path.exists() {
        println!("cargo:rerun-if-changed={}", path.display());
    }
}

/// Adds the path and text of each file at or below `path`, sorted by path.
fn read_all(
    root: &Path,
    path: &str,
    extensions: &[&str],
    files: &mut Vec<(String, String)>,
) -> io::Result<()> {
    let full = root.join(path);
    if full.is_dir() {
        let mut entries = full.read_dir()?.collect::<io::Result<Vec<_>>>()?;
        entries.sort_by_key(|entry| entry.file_name());
        for entry in entries {
            read_all(root, &format!("{path}/{}", entry.file_name().display()), extensions, files)?;
        }
    } else if full.is_file() && path.rsplit('.').next().is_some_and(|found| extensions.contains(&found)) {
        files.push((path.to_owned(), std::fs::read_to_string(full)?));
    }
    Ok(())
}

/// The file and the string literal of each call of a macro.
fn labels<'a>(sources: &'a [(String, String)], call: &str) -> Vec<(&'a str, &'a str)> {
    let mut labels = Vec::new();
    for (path, text) in sources {
        let literals = text.split(call).skip(1).filter_map(|rest| rest.trim_start().strip_prefix('"'));
        labels.extend(literals.filter_map(|rest| Some((path.as_str(), rest.split_once('"')?.0))));
    }
    labels.sort_unstable();
    labels
}
