//! Reports of etcd's robustness tests. They have no traces of members, so the order of the writes follows from the
//! revisions in the responses, and from the watch events for writes without a response.

mod convert;
mod format;
mod replay;
#[cfg(test)]
mod tests;

use std::path::{Path, PathBuf};

use serde::de::DeserializeOwned;
use sim_check::Violation;
use sim_workloads::timeline::Timeline;

use format::{Operation, Watch};
use replay::Replay;

/// One client of a report.
#[derive(Default)]
struct Client {
    number: u64,
    operations: Vec<Operation>,
    watches: Vec<Watch>,
}

/// Whether a folder is a report.
pub fn is_report(folder: &Path) -> bool {
    client_folders(folder).is_ok_and(|folders| !folders.is_empty())
}

/// Judges a report. Prints what was judged if nothing is violated.
pub fn judge(folder: &Path, timeline: Timeline) -> Result<Option<Violation>, String> {
    let clients: Result<Vec<Client>, String> =
        client_folders(folder)?.into_iter().map(|(number, folder)| read_client(number, &folder)).collect();
    let clients = clients?;
    let operations: usize = clients.iter().map(|client| client.operations.len()).sum();
    let watches: usize = clients.iter().map(|client| client.watches.len()).sum();
    if operations + watches == 0 {
        return Err(format!(
            "{} has no request and no watch, so there is nothing to check",
            folder.display()
        ));
    }
    match Replay::new(&clients, timeline).run() {
        Err(violation) => Ok(Some(violation)),
        Ok(revision) => {
            let clients = clients.len();
            println!(
                "No violation. Judged: {operations} requests and {watches} watches of {clients} clients, {revision} revisions"
            );
            Ok(None)
        }
    }
}

/// The folders of clients with their numbers.
fn client_folders(folder: &Path) -> Result<Vec<(u64, PathBuf)>, String> {
    let failed = |error| format!("cannot read {}: {error}", folder.display());
    let mut folders = Vec::new();
    for entry in std::fs::read_dir(folder).map_err(failed)? {
        let path = entry.map_err(failed)?.path();
        let name =
            path.file_name().and_then(|name| name.to_str()).and_then(|name| name.strip_prefix("client-"));
        if let Some(number) = name.and_then(|number| number.parse().ok())
            && path.is_dir()
        {
            folders.push((number, path));
        }
    }
    folders.sort();
    Ok(folders)
}

fn read_client(number: u64, folder: &Path) -> Result<Client, String> {
    let (operations, watches) =
        (objects(&folder.join("operations.json"))?, objects(&folder.join("watch.json"))?);
    Ok(Client { number, operations, watches })
}

/// The JSON objects in a file. None if there is no file.
fn objects<T: DeserializeOwned>(path: &Path) -> Result<Vec<T>, String> {
    if !path.exists() {
        return Ok(Vec::new());
    }
    let failed = |error: &dyn std::fmt::Display| format!("{}: {error}", path.display());
    let text = std::fs::read_to_string(path).map_err(|error| failed(&error))?;
    let objects = serde_json::Deserializer::from_str(&text).into_iter();
    objects.collect::<Result<_, _>>().map_err(|error| failed(&error))
}
