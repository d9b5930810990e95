"""Shows on a small crate that the comparison reports each kind of break, and accepts compatible changes."""

import tempfile
from pathlib import Path

import listing
import rustdoc

SAMPLE = """
mod inner {
    #[derive(Clone)] pub struct Open { pub a: u32 }
    pub struct Closed { b: u8 }
    pub struct Unnamed;
    impl Unnamed { pub fn c(&self) {} }
    impl Closed { pub const fn new() -> Self { loop {} } }
}
pub use inner::{Closed, Open};
pub enum Choice { A(i8), B }
pub trait Task { fn run(&self); }
pub fn call<T: Copy>(first: T, open: &Open) -> Option<inner::Unnamed> { None }
"""
BREAKS = [
    ("pub fn call", "fn call"),
    ("&Open", "&mut Open"),
    ("-> Option", "-> Vec"),
    ("T: Copy", "T: Copy + Send"),
    ("a: u32", "a: u64"),
    ("a: u32", "a: u32, pub z: u8"),
    ("a: u32", "a: u32, z: u8"),
    ("b: u8", "b: *const u8"),
    ("#[derive(Clone)]", ""),
    ("const fn", "fn"),
    ("c(&self)", "c(self)"),
    ("A(i8)", "A(i16)"),
    ("B }", "B, C }"),
    ("pub enum", "#[non_exhaustive] pub enum"),
    ("run(&self);", "run(&self); fn stop(&self);"),
]
COMPATIBLE = [
    ("inner", "moved"),
    ("first", "renamed"),
    ("-> Self", "-> Closed"),
    ("b: u8", "b: u8, z: u8"),
    ("Open};", "Open, Open as O, Unnamed};"),
    ("pub fn call", "pub fn more() {} #[doc(hidden)] #[deprecated] pub fn call"),
    ("run(&self);", "run(&self); fn stop(&self) {}"),
]


def run() -> None:
    with tempfile.TemporaryDirectory() as folder:
        source = Path(folder, "sample.rs")
        source.write_text(SAMPLE)
        released = listing.read(listing.write(listing.Crate(rustdoc.document(str(source), [], {})).listing()))
        for change in BREAKS + COMPATIBLE:
            assert change[0] in SAMPLE, change
            source.write_text(SAMPLE.replace(*change))
            document = rustdoc.document(str(source), [], {})
            assert ("more" in listing.additions([released], document)) == ("fn more" in change[1]), change
            reports = listing.breaks(released, document)
            assert bool(reports) == (change in BREAKS), f"the comparison misjudges {change}: {reports}"
