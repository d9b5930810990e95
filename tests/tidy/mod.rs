//! The architecture's rules, held against the source: which module may use which, where each crate may be
//! named, and that every named rule or invariant is documented.

mod imports;
mod layers;
mod links;
mod manual;
mod monitoring;
mod portability;
mod references;
mod shape;
mod source;

/// Fails with all `faults`, one a line.
fn complain(faults: Vec<String>) {
    assert!(faults.is_empty(), "\n{}\n", faults.join("\n"));
}
