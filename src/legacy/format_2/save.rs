//! Filling a new database. Blocking.

use redb::{Database, Durability, WriteTransaction};

use super::error::failure;
use super::tables::FILE;
use super::tables::{LEASES, ROWS, row_key, write_meta};
use crate::state::View;
use crate::store::checkpoint::CheckpointError;
use crate::store::codec::meta::Meta;
use crate::store::codec::{lease, row};
use crate::types::{KeyValue, Reads};

/// A transaction ends after the row that exceeds this length, which bounds its memory.
const TRANSACTION_BYTES: usize = 4 * 1024 * 1024;

/// Writes all of `view`. Durable on return.
pub(super) fn save(database: &Database, view: &View, meta: Meta) -> Result<(), CheckpointError> {
    let mut records = view.physical_records(0).peekable();
    while records.peek().is_some() {
        let transaction = begin(database, Durability::None)?;
        write_rows(&transaction, &mut records)?;
        transaction.commit().map_err(failure)?;
    }
    let transaction = begin(database, Durability::Immediate)?;
    // Readers expect the table even if it is empty.
    write_rows(&transaction, &mut records)?;
    let mut leases = transaction.open_table(LEASES).map_err(failure)?;
    for lease in view.lease_records() {
        leases.insert(lease.id, lease::encode(&lease).as_slice()).map_err(failure)?;
    }
    drop(leases);
    write_meta(&transaction, &Meta { rows: view.record_count() as u64, ..meta })?;
    transaction.commit().map_err(failure)
}

fn begin(database: &Database, durability: Durability) -> Result<WriteTransaction, CheckpointError> {
    let mut transaction = database.begin_write().map_err(failure)?;
    transaction.set_durability(durability).map_err(failure)?;
    transaction.set_quick_repair(true);
    Ok(transaction)
}

fn write_rows(
    transaction: &WriteTransaction,
    records: impl Iterator<Item = KeyValue>,
) -> Result<(), CheckpointError> {
    let mut table = transaction.open_table(ROWS).map_err(failure)?;
    let (mut bytes, mut buffer) = (0, Vec::new());
    for record in records {
        buffer.clear();
        let loaded =
            record.load(Reads::Blocking).map_err(|unread| CheckpointError::io(FILE, unread.error))?;
        row::encode(&loaded, &mut buffer);
        table.insert(&row_key(record.revision()), buffer.as_slice()).map_err(failure)?;
        bytes += buffer.len();
        if bytes > TRANSACTION_BYTES {
            break;
        }
    }
    Ok(())
}
