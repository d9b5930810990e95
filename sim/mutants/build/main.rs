//! Prepares this second compilation of the product: turns on the mutants and the buggify sites, and copies the source
//! with its counters.
//!
//! The compiler's own instrumentation cannot be enabled for a single package on stable Rust, and an installed simulator
//! would need LLVM's tools to map its counters to lines.

mod edits;
mod instrument;
mod plant;
mod syntax;

use std::io;
use std::path::{Path, PathBuf};

use edits::Edits;
use plant::Bug;

/// Code that no simulated member runs.
const NOT_COUNTED: [&str; 5] =
    ["src/os/", "src/mutants/", "src/runtime/memory/", "src/main.rs", "src/lib.rs"];

/// The accessors of records. The compiler inlines them to a few instructions, so their blocks are no steps.
const ACCESSORS: &str = "src/types/key_value";

/// Set by `sim/planted/run`: the seed of a sample of mechanical bugs, and the names of those that do not compile.
const SAMPLE_VARIABLE: &str = "ETCHED_SAMPLE";

struct Source {
    path: String,
    text: String,
    /// `None` if the file gets no counters. The compiler reports syntax errors better.
    syntax: Option<syn::File>,
}

fn main() -> io::Result<()> {
    println!("cargo:rustc-cfg=mutants");
    let out = PathBuf::from(std::env::var_os("OUT_DIR").expect("set by cargo"));
    let (mut sources, mut statics, mut arrays) = (Vec::new(), String::new(), String::new());
    read_all("src", &mut sources)?;
    let bugs = sample(&sources, &out)?;
    for Source { path, text, syntax } in &sources {
        let mut edits = Edits::default();
        if let Some(syntax) = syntax {
            add_counters(path, syntax, &mut edits, &mut statics, &mut arrays);
        }
        bugs.iter().filter(|bug| bug.file == *path).for_each(|bug| bug.plant(&mut edits));
        // The profile turns debug assertions off, because those of the standard library cost much and find nothing.
        let text = edits.apply(text).replace("debug_assert", "assert");
        write_if_changed(&out.join(path), &if path == "src/lib.rs" { includable(&text) } else { text })?;
    }
    write_if_changed(&out.join("blocks.rs"), &format!("{statics}static ARRAYS: &[Array] = &[{arrays}];"))
}

/// `include!` accepts no inner attributes, and the simulator sees all modules.
fn includable(root: &str) -> String {
    let is_inner = |line: &str| line.starts_with("//!") || line.starts_with("#![");
    let lines = root.split_inclusive('\n').map(|line| if is_inner(line) { "\n" } else { line });
    lines.collect::<String>().replace("\nmod ", "\npub mod ")
}

/// Each file has arrays of its own, so that an incremental build recompiles only what has changed.
fn add_counters(
    path: &str,
    syntax: &syn::File,
    edits: &mut Edits,
    statics: &mut String,
    arrays: &mut String,
) {
    let name = path.replace('/', "__").replace(['.', '-'], "_").to_uppercase();
    let (method, kind) = if path.starts_with(ACCESSORS) { ("hit", "Accessor") } else { ("step", "Step") };
    let tables = instrument::add_counters(syntax, &name, method, edits);
    let mut declare = |name: String, kind: &str, rows: Vec<String>, outcomes: usize| {
        let (element, zero, counters) = match outcomes {
            1 => ("Counter".to_owned(), "Counter::new()", format!("&{name}")),
            _ => (
                format!("[Counter; {outcomes}]"),
                "[const { Counter::new() }; _]",
                format!("{name}.as_flattened()"),
            ),
        };
        if !rows.is_empty() {
            let (length, table) = (rows.len() / outcomes, rows.join("\n"));
            *statics +=
                &format!("pub(crate) static {name}: [{element}; {length}] = [const {{ {zero} }}; _];\n");
            *arrays += &format!(
                "Array {{ path: {path:?}, kind: Kind::{kind}, counters: {counters}, table: {table:?} }},\n"
            );
        }
    };
    declare(name.clone(), kind, tables.blocks, 1);
    declare(format!("{name}_CONDITIONS"), "Outcome", tables.conditions, 2);
    declare(format!("{name}_COMPARISONS"), "Outcome", tables.comparisons, 3);
}

/// The bugs to plant, which it also lists in `sample.tsv`. An ordinary build has none.
fn sample(sources: &[Source], out: &Path) -> io::Result<Vec<Bug>> {
    println!("cargo:rustc-check-cfg=cfg(sample)\ncargo:rerun-if-env-changed={SAMPLE_VARIABLE}");
    let Ok(words) = std::env::var(SAMPLE_VARIABLE) else { return Ok(Vec::new()) };
    println!("cargo:rustc-cfg=sample");
    let (seed, left_out) = words.split_once(' ').unwrap_or((&words, ""));
    let files =
        sources.iter().filter_map(|it| Some((it.path.as_str(), it.text.as_str(), it.syntax.as_ref()?)));
    let mut bugs = plant::sample(seed, files);
    bugs.retain(|bug| !left_out.contains(&bug.name()));
    let row = |bug: &Bug| {
        format!("{}\t{}\t{}\t{}\t{}\n", bug.name(), bug.file, bug.lines.0, bug.lines.1, bug.about)
    };
    std::fs::write(out.join("sample.tsv"), bugs.iter().map(row).collect::<String>())?;
    Ok(bugs)
}

/// Adds the source files below `folder`, except tests, in order.
fn read_all(folder: &str, sources: &mut Vec<Source>) -> io::Result<()> {
    let mut entries = Path::new(folder).read_dir()?.collect::<io::Result<Vec<_>>>()?;
    entries.sort_by_key(|entry| entry.file_name());
    for entry in entries.iter().filter(|entry| entry.path().file_stem().is_some_and(|stem| stem != "tests")) {
        let path = format!("{folder}/{}", entry.file_name().display());
        if entry.path().is_dir() {
            read_all(&path, sources)?;
        } else if entry.path().is_file() && path.ends_with(".rs") {
            println!("cargo:rerun-if-changed={path}");
            let text = std::fs::read_to_string(&path)?;
            let is_counted = !NOT_COUNTED.iter().any(|prefix| path.starts_with(prefix));
            let syntax = is_counted.then(|| syn::parse_str(&text).ok()).flatten();
            sources.push(Source { path, text, syntax });
        }
    }
    Ok(())
}

fn write_if_changed(path: &Path, text: &str) -> io::Result<()> {
    if std::fs::read_to_string(path).is_ok_and(|old| old == text) {
        return Ok(());
    }
    std::fs::create_dir_all(path.parent().expect("below the output directory"))?;
    std::fs::write(path, text)
}
