//! Paths of source files in messages, without the folders of the machine that built the program.

/// `path` from the name of its library on, or unchanged for Etched's own files.
pub fn shortened(path: &str) -> &str {
    // The simulator compiles a copy of the source, whose place must not affect a run.
    #[cfg(mutants)]
    let path = path.strip_prefix(concat!(env!("OUT_DIR"), "/")).unwrap_or(path);
    // .cargo/registry/src/REGISTRY/LIBRARY/src/lib.rs
    match path.split_once("/registry/src/").and_then(|(_, path)| path.split_once('/')) {
        Some((_, path)) => path,
        None => path,
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_libraries_have_folders_before_their_name() {
        let library = "/home/x/.cargo/registry/src/index.crates.io-1949cf8c/openraft-0.10.0/src/lib.rs";
        assert_eq!(shortened(library), "openraft-0.10.0/src/lib.rs");
        assert_eq!(shortened(file!()), "src/cli/logging/source_path.rs");
    }
}
