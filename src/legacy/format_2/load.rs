//! Loading a checkpoint into memory. Blocking.

use redb::{Database, ReadableDatabase, ReadableTable};

use super::error::failure;
use super::tables::{DecodeMeta, LEASES, NO_META, ROWS, decode_lease, decode_row, read_meta, row_key};
use crate::state::State;
use crate::store::checkpoint::{CheckpointError, Loaded};
use crate::types::{KeyValue, LeaseRecord, Revision};

/// Loads the whole database, whose meta row `decode` reads. Calls `each` with the records in revision order.
pub(super) fn load(
    database: &Database,
    decode: DecodeMeta,
    mut each: impl FnMut(&KeyValue) -> Result<(), CheckpointError>,
) -> Result<Loaded, CheckpointError> {
    let transaction = database.begin_read().map_err(failure)?;
    let meta = read_meta(&transaction, decode)?.ok_or(NO_META)?;
    let rows = transaction.open_table(ROWS).map_err(failure)?;
    let end = row_key(Revision { main: meta.state.revision, sub: u32::MAX });
    let (mut failed, mut found) = (None, 0);
    let records = rows.range(..=&end).map_err(failure)?.map_while(|entry| {
        found += 1;
        let record = entry
            .map_err(failure)
            .and_then(|(key, bytes)| decode_row(key.value(), bytes.value()))
            .and_then(|record| each(&record).map(|()| record));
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
    Ok(Loaded { state, applied: meta.applied, membership: meta.membership })
}

fn read_leases(transaction: &redb::ReadTransaction) -> Result<Vec<LeaseRecord>, CheckpointError> {
    let mut leases = Vec::new();
    let table = transaction.open_table(LEASES).map_err(failure)?;
    for entry in table.range(..).map_err(failure)? {
        let (id, bytes) = entry.map_err(failure)?;
        leases.push(decode_lease(id.value(), bytes.value())?);
    }
    Ok(leases)
}
