//! Prepares this second compilation of the product: turns on the mutants and the buggify sites, and copies the source
//! with a counter in each block.
//!
//! The compiler's own instrumentation cannot be enabled for a single package on stable Rust, and an installed simulator
//! would need LLVM's tools to map its counters to lines.

mod instrument;

use std::io;
use std::path::{Path, PathBuf};

/// Code that no simulated member runs.
const NOT_COUNTED: [&str; 4] = ["src/os/", "src/mutants/", "src/runtime/memory/", "src/main.rs"];

/// The accessors of records. The compiler inlines them to a few instructions, so their blocks are no steps.
const ACCESSORS: &str = "src/types/key_value";

fn main() -> io::Result<()> {
    println!("cargo:rustc-cfg=mutants");
    let out = PathBuf::from(std::env::var_os("OUT_DIR").expect("set by cargo"));
    let (mut paths, mut statics, mut files) = (Vec::new(), String::new(), String::new());
    list("src", &mut paths)?;
    for path in &paths {
        println!("cargo:rerun-if-changed={path}");
        let mut text = std::fs::read_to_string(path)?;
        if path == "src/lib.rs" {
            // `include!` accepts no inner attributes.
            let is_inner = |line: &str| line.starts_with("//!") || line.starts_with("#![");
            text = text.split_inclusive('\n').map(|line| if is_inner(line) { "\n" } else { line }).collect();
            // The simulator sees all modules.
            text = text.replace("\nmod ", "\npub mod ");
        } else if !NOT_COUNTED.iter().any(|prefix| path.starts_with(prefix)) {
            // One array for each file, so that an incremental build recompiles only what has changed.
            let name = path.replace('/', "__").replace(['.', '-'], "_").to_uppercase();
            let blocks;
            let has_steps = !path.starts_with(ACCESSORS);
            (text, blocks) = instrument::add_counters(
                &text,
                &format!("crate::mutants::blocks::{name}"),
                if has_steps { "step" } else { "hit" },
            );
            let count = blocks.len();
            statics +=
                &format!("pub(crate) static {name}: [Counter; {count}] = [const {{ Counter::new() }}; _];\n");
            let table = blocks.join("\n");
            files += &format!(
                "File {{ path: {path:?}, has_steps: {has_steps}, counters: &{name}, table: {table:?} }},\n"
            );
        }
        write_if_changed(&out.join(path), &text)?;
    }
    write_if_changed(&out.join("blocks.rs"), &format!("{statics}static FILES: &[File] = &[{files}];"))
}

/// Adds the source files below `folder`, except tests, in order.
fn list(folder: &str, paths: &mut Vec<String>) -> io::Result<()> {
    let mut entries = Path::new(folder).read_dir()?.collect::<io::Result<Vec<_>>>()?;
    entries.sort_by_key(|entry| entry.file_name());
    for entry in entries.iter().filter(|entry| entry.path().file_stem().is_some_and(|stem| stem != "tests")) {
        let path = format!("{folder}/{}", entry.file_name().display());
        if entry.path().is_dir() {
            list(&path, paths)?;
        } else if entry.path().is_file() && path.ends_with(".rs") {
            paths.push(path);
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
