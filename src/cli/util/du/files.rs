//! Measures a data directory or a snapshot file, of Etched or of etcd. Large values stay on the disk.

use std::path::Path;

use super::output::Report;
use crate::backup::bbolt::Source;
use crate::backup::snapshot::{Content, Data, read_v2};
use crate::cli::util::host::UtilHost;
use crate::cli::util::survivors;
use crate::etcd::import::{DATABASE, EtcdMember, ImportError, InputFile};
use crate::node::directory::paths::{self, EtcdFolders};
use crate::node::{NodeConfig, Survivor};
use crate::state::insight::pb::UsageResponse;
use crate::state::insight::{Grouping, usage};
use crate::state::v2;
use crate::store::checkpoint::peek_table_bytes;

/// etcd may change its files while they are read.
const READ_ATTEMPTS: usize = 5;

pub(super) async fn measure<H: UtilHost>(
    host: &H,
    path: &str,
    grouping: &Grouping,
) -> Result<Report, String> {
    let etcd = EtcdFolders::usual(Path::new(path));
    if !host.is_dir(Path::new(path)) {
        let file = InputFile::open(host, Path::new(path)).map_err(|error| {
            format!(
                "{error}; specify an endpoint, a data directory or a snapshot file, and keys with --prefix"
            )
        })?;
        return measure_snapshot(host, &file, path, grouping);
    }
    let _progress = host.progress("reading the data directory", None);
    if host.is_dir(&etcd.snap) {
        return measure_etcd(host, path, etcd, grouping);
    }
    if paths::is_in_use(host, Path::new(path)) {
        return Err(format!("{path} is in use; ask its member instead, with --endpoints"));
    }
    let disk = survivors::open(host, path)?;
    let survivor = Survivor::read::<H::Runtime>(&disk).await.map_err(|error| error.to_string())?;
    Ok(Report {
        source: path.to_owned(),
        usage: UsageResponse { table_bytes: peek_table_bytes(&disk), ..usage(&survivor.view(), grouping) },
        file_bytes: None,
        note: None,
    })
}

pub(super) fn measure_snapshot<H: UtilHost>(
    host: &H,
    file: &InputFile<H::File>,
    source: &str,
    grouping: &Grouping,
) -> Result<Report, String> {
    let (data, _progress) = (Data::of(file), host.progress("reading the snapshot", Some(file.file_bytes())));
    let content = Content::read_into(&data, Some(file.values()), None)
        .and_then(|(content, _)| Ok((content, read_v2(&data)?)))
        .map_err(|error| format!("{source} is not an intact snapshot: {error}"))?;
    report(source, content, data.file_bytes(), grouping)
}

fn measure_etcd(
    host: &impl UtilHost,
    path: &str,
    EtcdFolders { snap, log }: EtcdFolders,
    grouping: &Grouping,
) -> Result<Report, String> {
    let (database, mut note) = (snap.join(DATABASE), None);
    let content = |etcd: EtcdMember| {
        let config = NodeConfig { quota_bytes: -1, ..NodeConfig::new("du", Vec::new()) };
        Ok::<_, String>((etcd.content(host, &config)?, etcd.v2()?.clone()))
    };
    let content = if host.is_locked(&database) {
        let read = || content(EtcdMember::read_running(host, &snap, &log)?);
        let read = (1..READ_ATTEMPTS).fold(read(), |result, _| result.or_else(|_| read()));
        read.map_err(|error| format!("{error}; etcd is running, so try --endpoints instead"))?
    } else {
        content(match EtcdMember::read(host, &snap, &log) {
            Err(ImportError::Log(error)) => {
                note = Some(format!("The last writes may be missing: {error}"));
                EtcdMember::read_database(host, &snap, &log)?
            }
            etcd => etcd?,
        })?
    };
    Ok(Report { note, ..report(path, content, InputFile::open(host, &database)?.file_bytes(), grouping)? })
}

fn report(
    source: &str,
    (content, v2): (Content, v2::Store),
    file_bytes: u64,
    grouping: &Grouping,
) -> Result<Report, String> {
    let state = content.into_state(Vec::new()).map_err(|error| format!("{source} is corrupt: {error}"))?;
    let usage = usage(&state.with_v2(v2).view(), grouping);
    Ok(Report { source: source.to_owned(), usage, file_bytes: Some(file_bytes), note: None })
}
