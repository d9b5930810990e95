//! `etched util checkpoint dump`: the metadata row, the leases by id, the records by revision.

use std::io::Write;
use std::path::Path;

use serde_json::{Value, json};

use super::host::UtilHost;
use super::to_json::{alarm, auth, bytes, member, membership, position};
use super::{DumpError, Lines};
use crate::legacy::format_2::FILE;
use crate::legacy::read_rows;
use crate::node::directory::paths;
use crate::runtime::Overlay;
use crate::store::checkpoint::{CheckpointError, DIRECTORY, MANIFEST, Row, read_manifest_rows};
use crate::store::codec::membership as memberships;
use crate::store::codec::meta::Meta;
use crate::types::{KeyValue, LeaseRecord};

/// Writes one line for each row. `directory` is a data directory or its `checkpoint` folder.
pub(super) fn dump<W: Write>(
    host: &impl UtilHost,
    directory: &Path,
    lines: &mut Lines<W>,
) -> Result<(), DumpError> {
    if paths::is_in_use(host, directory) {
        return Err(DumpError::Input(format!(
            "{} is in use; stop the member first, or dump a copy of the directory",
            directory.display()
        )));
    }
    let folder = paths::folder(host, directory, DIRECTORY);
    let main = if host.status(&folder.join(FILE)).is_ok() { FILE } else { MANIFEST };
    let path = folder.join(main);
    let file = host.open_file(&path).and_then(Overlay::new).map_err(|error| {
        let path = path.display();
        DumpError::Input(format!(
            "cannot read {path}: {error}; a member creates it with its first checkpoint"
        ))
    })?;
    let mut written = Ok(());
    let visit = |row| {
        if written.is_ok() {
            written = put(lines, main, row);
        }
    };
    let read = match main {
        FILE => read_rows(file, visit),
        _ => read_manifest_rows(|name| host.open_file(&folder.join(name)), visit),
    };
    written?;
    Ok(read.or_else(|error| put(lines, main, Row::Damaged(error)))?)
}

fn put<W: Write>(lines: &mut Lines<W>, main: &str, row: Row) -> std::io::Result<()> {
    match row {
        Row::Meta(meta) => lines.put(&meta_line(&meta)),
        Row::Record { record, is_valid } => lines.put(&record_line(&record, is_valid)),
        Row::Lease(LeaseRecord { id, ttl, deadline }) => {
            lines.put(&json!({ "kind": "lease", "id": id, "ttl": ttl, "deadline_ms": deadline }))
        }
        Row::Damaged(error) => {
            let file = match &error {
                CheckpointError::Io { file, .. } | CheckpointError::Row { row: file, .. }
                    if main == MANIFEST =>
                {
                    file
                }
                _ => main,
            };
            lines.damage(&json!({ "kind": "damage", "file": file, "reason": error.to_string() }))
        }
    }
}

fn meta_line(meta: &Meta) -> Value {
    let state = &meta.state;
    let voters = match memberships::decode(&meta.membership) {
        Ok(decoded) => membership(&decoded),
        Err(error) => json!({ "undecodable": error.to_string(), "bytes": bytes(&meta.membership) }),
    };
    json!({
        "kind": "meta",
        "applied": position(meta.applied),
        "revision": state.revision,
        "compact_revision": state.compact_revision,
        "level": state.level,
        "downgrade": state.downgrade.map(|downgrade| downgrade.target.to_string()),
        "lease_clock_ms": state.lease_clock,
        "lease_term": state.lease_term,
        "members": state.members.iter().map(member).collect::<Vec<_>>(),
        "auth": auth::record(&state.auth),
        "alarms": state.alarms.iter().map(alarm).collect::<Vec<_>>(),
        "membership": voters,
        "records": meta.rows,
    })
}

fn record_line(record: &KeyValue, is_valid: bool) -> Value {
    let fields = record.fields();
    let mut line = json!({
        "kind": if fields.version == 0 { "tombstone" } else { "record" },
        "revision": format!("{}.{}", fields.mod_revision, fields.sub),
        "key": bytes(record.key()),
        "create_revision": fields.create_revision,
        "mod_revision": fields.mod_revision,
        "version": fields.version,
        "lease": fields.lease,
        "value": bytes(record.value()),
    });
    if !is_valid {
        line["beyond_meta"] = true.into();
    }
    line
}
