//! `etched util snapshot restore`: a data directory from a snapshot file.

use std::path::Path;

use super::flags::Given;
use super::host::UtilHost;
use super::new_directory;
use crate::backup::bbolt::Source;
use crate::backup::snapshot::{Content, Data, read_v2};
use crate::etcd::import::InputFile;

const SKIP_HASH_CHECK: &str = "skip-hash-check";

/// The text to print. Errors: one line for each problem.
pub(super) async fn run(host: &impl UtilHost, given: Given) -> Result<String, String> {
    let [path] = &given.paths[..] else {
        return Err("specify one file: etched util snapshot restore FILE --data-dir DIR".to_owned());
    };
    let raise = new_directory::raise(&given, false)?;
    let options = new_directory::options(host, &given)?;
    let file = InputFile::open(host, Path::new(path))?;
    let data = Data::of(&file);
    if !given.is_on(SKIP_HASH_CHECK)? {
        let _progress = host.progress("verifying the snapshot", Some(file.file_bytes()));
        data.check_hash().map_err(|error| {
            format!(
                "{path} is corrupt, or is a copy of a database file: {error}; for a copy, pass \
                 --{SKIP_HASH_CHECK}"
            )
        })?;
    }
    let progress = host.progress("reading the snapshot", Some(file.file_bytes()));
    let content = Content::read_into(&data, Some(file.values()), None)
        .and_then(|(content, _)| Ok((content, read_v2(&data)?)))
        .map_err(|error| format!("{path} cannot be restored: {error}"))?;
    drop(progress);
    new_directory::write(host, content, None, raise, &options).await
}
