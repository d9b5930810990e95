//! `etched util export`: a snapshot file for etcd 3.5, 3.6 or 3.7, from the directories of stopped members.

use std::io::{self, BufWriter, Write};
use std::path::Path;

use super::flags::Given;
use super::host::UtilHost;
use super::survivors::read_all;
use crate::backup::snapshot::{SnapshotStream, StreamStep};
use crate::config::v2::DISCARD_FLAG;
use crate::types::Reads;

const OUTPUT: &str = "output";
/// The file has password hashes and secrets.
const PRIVATE: u32 = 0o600;

/// The text to print. Errors: one line with the remedy.
pub(super) async fn run(host: &impl UtilHost, given: Given) -> Result<String, String> {
    let Some(output) = given.text(OUTPUT).filter(|_| !given.paths.is_empty()) else {
        return Err(format!(
            "specify the directories of stopped members: etched util export DIR... --{OUTPUT}=FILE"
        ));
    };
    if exists(host, Path::new(output)) {
        return Err(format!("--{OUTPUT}: {output} already exists; specify a new file"));
    }
    let survivors = read_all(host, &given.paths, false).await?;
    if survivors.has_losses() {
        return Err(
            "a part of the data is corrupt; add the directory of another member, or salvage the rest first \
                    (docs/operate/recover.md, \"Salvage\")"
                .to_owned(),
        );
    }
    if let (Some(summary), false) = (survivors.newest().v2().summary(), given.is_on(DISCARD_FLAG)?) {
        return Err(format!(
            "etcd cannot restore the data of the v2 API: {summary}; add --{DISCARD_FLAG} to leave it behind"
        ));
    }
    write(host, Path::new(output), survivors.newest().snapshot_for_etcd())
        .map_err(|error| format!("cannot write {output}: {error}"))?;
    let verdict = match survivors.are_quorum() {
        true => "These members form a quorum, so the export contains every acknowledged write.",
        false => {
            "These members do not form a quorum. Export a majority of the voters, and use the file with the \
             highest term and, among those, the highest entry."
        }
    };
    Ok(format!("{}{output} contains the data of {}. {verdict}\n", survivors.list(), survivors.found[0].0))
}

fn exists(host: &impl UtilHost, path: &Path) -> bool {
    host.link_status(path).is_ok()
}

/// The file has its name only once it is complete. No other file is replaced or removed.
fn write(host: &impl UtilHost, path: &Path, stream: SnapshotStream) -> io::Result<()> {
    let _progress = host.progress("writing the snapshot", None);
    let absolute = host.absolute(path)?;
    let mut names = (1..).map(|number: u32| absolute.with_added_extension(format!("{number}.part")));
    let partial = names.find(|name| !exists(host, name)).unwrap_or_default();
    let (file, 0) = host.append(&partial, PRIVATE)? else { return Err(io::ErrorKind::AlreadyExists.into()) };
    let written = fill(BufWriter::new(file), stream).and_then(|()| host.sync_file(&partial));
    // Reading and writing may have taken minutes.
    let named = written.and_then(|()| match exists(host, path) {
        true => Err(io::ErrorKind::AlreadyExists.into()),
        false => host.rename(&partial, path),
    });
    named.inspect_err(|_| drop(host.remove_file(&partial)))?;
    partial.parent().map_or(Ok(()), |folder| host.sync_folder(folder))
}

fn fill(mut file: impl Write, mut stream: SnapshotStream) -> io::Result<()> {
    loop {
        let loaded: Result<_, _> =
            stream.needed().iter().map(|record| record.load(Reads::Blocking)).collect();
        stream.supply(loaded.map_err(|unread| io::Error::other(format!("{unread}; export another member")))?);
        match stream.step() {
            StreamStep::Working => {}
            StreamStep::Chunk { data, .. } => file.write_all(&data)?,
            StreamStep::End => return file.flush(),
        }
    }
}
