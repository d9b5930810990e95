//! The values that the client writes. Each names its write, and can be found in any file that is not encrypted.

use std::collections::BTreeSet;
use std::io::BufRead;

use sim_world::Files;

use crate::readable::readable;

const PREFIX: &str = "secret-";
const DIGITS: usize = 6;

/// The secret is there twice, because the log interrupts its records at the end of each sector.
pub fn of(write: u64) -> String {
    format!("<{PREFIX}{write:0DIGITS$}>").repeat(2)
}

/// Each secret in `file`, as its offset and its write.
pub fn positions(file: &[u8]) -> Vec<(usize, u64)> {
    let (mut rest, mut found) = (file, Vec::new());
    let write = |text: &[u8]| {
        let digits = text.strip_prefix(PREFIX.as_bytes())?.get(..=DIGITS)?.strip_suffix(b">")?;
        str::from_utf8(digits).ok()?.parse::<u64>().ok()
    };
    while rest.skip_until(b'<').is_ok_and(|skipped| skipped > 0) {
        found.extend(write(rest).map(|write| (file.len() - rest.len() - 1, write)));
    }
    found
}

/// The writes whose secrets are in `files`.
pub fn in_files(files: &Files) -> BTreeSet<u64> {
    files.values().flat_map(|file| positions(&readable(file))).map(|(_, write)| write).collect()
}
