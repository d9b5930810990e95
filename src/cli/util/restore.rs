//! `etched util snapshot restore`: a data directory from a snapshot file.

use std::path::Path;

use super::flags::{Given, Takes};
use super::host::UtilHost;
use super::new_directory;
use crate::backup::{Content, DEFAULT_BUMP, Data, read_v2};
use crate::import::InputFile;

const SKIP_HASH_CHECK: &str = "skip-hash-check";
const FLAGS: [(&str, Takes); 2] =
    [(SKIP_HASH_CHECK, Takes::Switch), ("initial-memory-map-size", Takes::Value)];

/// The text to print. Errors: one line for each problem.
pub(super) async fn run(host: &impl UtilHost, arguments: &[&str]) -> Result<String, String> {
    let given = Given::read(arguments, &new_directory::flags(&FLAGS))?;
    let [path] = &given.paths[..] else {
        return Err("specify one file: etched util snapshot restore FILE --data-dir DIR".to_owned());
    };
    let bump = new_directory::bump(&given, DEFAULT_BUMP)?;
    let options = new_directory::options(host, &given)?;
    let file = InputFile::open(host, Path::new(path))?;
    let data = Data::of(&file);
    if !given.is_on(SKIP_HASH_CHECK)? {
        data.check_hash().map_err(|error| {
            format!(
                "{path} is corrupt, or is a copy of a database file: {error}; for a copy, pass \
                 --{SKIP_HASH_CHECK}"
            )
        })?;
    }
    let content = Content::read_with_originals(&data, Some(file.values()))
        .and_then(|(content, _)| Ok((content, read_v2(&data)?)))
        .map_err(|error| format!("{path} cannot be restored: {error}"))?;
    new_directory::write(host, content, bump, &options).await
}
