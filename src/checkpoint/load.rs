//! Loading a checkpoint into memory. Blocking.

use redb::{Database, ReadableDatabase, ReadableTableMetadata};

use super::CheckpointError;
use super::tables::{DecodeMeta, LEASES, ROWS, decode_lease, decode_row, read_meta_with, row_key};
use crate::codec::meta::{self, Meta};
use crate::state::State;
use crate::types::{LeaseRecord, Revision};

/// The content of a database.
pub(super) struct Content {
    pub(super) meta: Meta,
    pub(super) state: State,
    /// Whether an interrupted save left rows, which must go before the next save.
    pub(super) has_leftovers: bool,
}

/// Loads the whole database. `None` if nothing was ever saved.
pub(super) fn load(database: &Database) -> Result<Option<Content>, CheckpointError> {
    load_with(database, meta::decode)
}

/// As [`load`], for the meta row of any format.
pub(super) fn load_with(database: &Database, decode: DecodeMeta) -> Result<Option<Content>, CheckpointError> {
    let transaction = database.begin_read().map_err(CheckpointError::database)?;
    let Some(meta) = read_meta_with(&transaction, decode)? else { return Ok(None) };
    let rows = transaction.open_table(ROWS).map_err(CheckpointError::database)?;
    let end = row_key(Revision { main: meta.state.revision, sub: u32::MAX });
    let (mut failed, mut found) = (None, 0);
    let records = rows.range::<&[u8; 12]>(..=&end).map_err(CheckpointError::database)?.map_while(|entry| {
        found += 1;
        let record = entry
            .map_err(CheckpointError::database)
            .and_then(|(key, bytes)| decode_row(key.value(), bytes.value()));
        record.map_err(|error| failed = Some(error)).ok()
    });
    let restored = State::restore(meta.state.clone(), read_leases(&transaction)?, records);
    if let Some(error) = failed {
        return Err(error);
    }
    if found != meta.rows {
        return Err(CheckpointError::Count { recorded: meta.rows, found });
    }
    let state = restored.map_err(CheckpointError::State)?;
    let has_leftovers = rows.len().map_err(CheckpointError::database)? > found;
    Ok(Some(Content { meta, state, has_leftovers }))
}

fn read_leases(transaction: &redb::ReadTransaction) -> Result<Vec<LeaseRecord>, CheckpointError> {
    let mut leases = Vec::new();
    let table = transaction.open_table(LEASES).map_err(CheckpointError::database)?;
    for entry in table.range::<i64>(..).map_err(CheckpointError::database)? {
        let (id, bytes) = entry.map_err(CheckpointError::database)?;
        leases.push(decode_lease(id.value(), bytes.value())?);
    }
    Ok(leases)
}
