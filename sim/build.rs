//! Compiles in what the simulator needs from the checkout: scenarios, marks, buggify sites and the commit.
//!
//! Each run of this script recompiles the simulator's tools. So development builds run it only when the
//! code changes, and read scenarios from the checkout (`src/build_info.rs`).
//!
//! `repository/` has links to all files that the simulator uses from outside its directory. `cargo package` follows them.

use std::io;
use std::path::{Path, PathBuf};

#[path = "src/git.rs"]
mod git;

/// The code that determines a run: each path in the repository, and the same from this directory.
const SOURCES: [(&str, &str); 9] = [
    ("src", "repository/src"),
    ("sim/world/src", "repository/world"),
    ("sim/check/src", "repository/check"),
    ("sim/member/src", "repository/member"),
    ("sim/workloads/src", "repository/workloads"),
    ("sim/drills/src", "repository/drills"),
    ("sim/src", "src"),
    ("sim/testkit/src", "repository/testkit"),
    ("Cargo.lock", "repository/dependencies.lock"),
];

fn main() -> io::Result<()> {
    let variable = |name| PathBuf::from(std::env::var_os(name).expect("set by cargo"));
    let (package, out) = (variable("CARGO_MANIFEST_DIR"), variable("OUT_DIR"));
    let (root, scenarios_path) = (package.join("..").canonicalize()?, package.join("repository/scenarios"));
    let build = out.ancestors().find(|folder| folder.ends_with("build"));
    let target = build.and_then(Path::parent).unwrap_or(&out).canonicalize()?;
    if !["sim", "debug", "quick", "checked"].iter().any(|profile| target.ends_with(profile)) {
        watch(&scenarios_path.canonicalize()?);
        for file in ["HEAD", "logs/HEAD"] {
            git::output(&root, &["rev-parse", "--git-path", file]).inspect(|path| watch(&root.join(path)));
        }
    }

    let (mut sources, mut scenarios) = (Vec::new(), Vec::new());
    for (name, path) in SOURCES {
        let mut files = Vec::new();
        read_all(&package.join(path), name, &["rs", "lock"], &mut files)?;
        files.retain(|(file, _)| !file.contains("/tests/") && !file.ends_with("/tests.rs"));
        files.iter().for_each(|(file, _)| watch(&package.join(file.replacen(name, path, 1))));
        sources.append(&mut files);
    }
    read_all(&scenarios_path, "scenarios", &["toml", "json"], &mut scenarios)?;
    // FNV-1a. The standard library's hash may change with the compiler.
    let add = |hash: u64, byte| (hash ^ u64::from(byte)).wrapping_mul(0x0100_0000_01b3);
    let source_hash = sources.iter().flat_map(|(_, text)| text.bytes()).fold(0xcbf2_9ce4_8422_2325, add);

    let commit = git::describe(&root);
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

/// Adds the path and text of each file at or below `full`, sorted by path. `path` is its name in the repository.
fn read_all(
    full: &Path,
    path: &str,
    extensions: &[&str],
    files: &mut Vec<(String, String)>,
) -> io::Result<()> {
    if full.is_dir() {
        let mut entries = full.read_dir()?.collect::<io::Result<Vec<_>>>()?;
        entries.sort_by_key(|entry| entry.file_name());
        for entry in entries {
            read_all(&entry.path(), &format!("{path}/{}", entry.file_name().display()), extensions, files)?;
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
