//! Saving to a checkpoint's database. Blocking.

use redb::{Database, Durability, ReadableTableMetadata};

use super::CheckpointError;
use super::tables::{LEASES, ROWS, row_key, write_meta};
use crate::codec::meta::Meta;
use crate::codec::{lease, row};
use crate::metrics::Histogram;
use crate::runtime::Runtime;
use crate::types::{KeyValue, LeaseId, LeaseRecord, Revision};

/// Maximum number of rows written in one transaction.
const TRANSACTION_ROWS: usize = 10_000;
/// A transaction ends after the row that exceeds this length.
const TRANSACTION_BYTES: usize = 4 * 1024 * 1024;

/// Changes that must be in the transaction that updates the meta row.
#[derive(Debug, Default)]
pub(super) struct FinalChanges<'a> {
    /// Records to delete.
    pub removed: &'a [Revision],
    /// Changed leases; `None` deletes the lease.
    pub leases: Vec<(LeaseId, Option<LeaseRecord>)>,
}

/// Writes `records`, in several transactions if there are many. The last one also has the changes of `last`
/// and the meta row. Counts the time of each commit.
///
/// A transaction is durable once `sync_bytes` of records were written since the last durable one. The last transaction
/// always is.
pub(super) fn save<R: Runtime>(
    database: &Database,
    records: impl Iterator<Item = KeyValue>,
    last: &FinalChanges<'_>,
    meta: Meta,
    commit_seconds: &Histogram,
    sync_bytes: usize,
) -> Result<(), CheckpointError> {
    let (mut records, mut unsynced) = (records.peekable(), 0);
    loop {
        let mut transaction = begin(database)?;
        let rows = if buggify!("short transaction of a checkpoint") { 3 } else { TRANSACTION_ROWS };
        unsynced += write_rows(&transaction, records.by_ref().take(rows))?;
        let is_last = records.peek().is_none();
        if is_last || unsynced >= sync_bytes {
            unsynced = 0;
        } else {
            transaction.set_durability(Durability::None).map_err(CheckpointError::database)?;
        }
        if is_last {
            last.write(&transaction, meta.clone())?;
        }
        let began = R::now();
        transaction.commit().map_err(CheckpointError::database)?;
        commit_seconds.observe_time(R::now() - began);
        if is_last {
            return Ok(());
        }
        if sync_bytes == 0 && buggify!("full disk inside a checkpoint") {
            return Err(CheckpointError::io(super::FILE, std::io::ErrorKind::StorageFull.into()));
        }
    }
}

/// Removes the rows after `revision`, which are not part of the checkpoint.
pub(super) fn remove_rows_after(database: &Database, revision: i64) -> Result<(), CheckpointError> {
    let transaction = begin(database)?;
    {
        let mut rows = transaction.open_table(ROWS).map_err(CheckpointError::database)?;
        let from = row_key(Revision { main: revision.saturating_add(1), sub: 0 });
        let remove = |_: &[u8; 12], _: &[u8]| {
            sometimes!("a save begins with the rows that another one has left");
            false
        };
        rows.retain_in::<&[u8; 12], _>(&from.., remove).map_err(CheckpointError::database)?;
    }
    transaction.commit().map_err(CheckpointError::database)
}

pub(super) fn begin(database: &Database) -> Result<redb::WriteTransaction, CheckpointError> {
    let mut transaction = database.begin_write().map_err(CheckpointError::database)?;
    transaction.set_durability(Durability::Immediate).map_err(CheckpointError::database)?;
    transaction.set_quick_repair(true);
    Ok(transaction)
}

/// Returns the number of written bytes.
fn write_rows(
    transaction: &redb::WriteTransaction,
    records: impl Iterator<Item = KeyValue>,
) -> Result<usize, CheckpointError> {
    let mut table = transaction.open_table(ROWS).map_err(CheckpointError::database)?;
    let (mut bytes, mut buffer) = (0, Vec::new());
    for record in records {
        buffer.clear();
        row::encode(&record, &mut buffer);
        table.insert(&row_key(record.revision()), buffer.as_slice()).map_err(CheckpointError::database)?;
        bytes += buffer.len();
        if bytes > TRANSACTION_BYTES {
            break;
        }
    }
    Ok(bytes)
}

impl FinalChanges<'_> {
    fn write(&self, transaction: &redb::WriteTransaction, meta: Meta) -> Result<(), CheckpointError> {
        let mut rows = transaction.open_table(ROWS).map_err(CheckpointError::database)?;
        for revision in self.removed {
            rows.remove(&row_key(*revision)).map_err(CheckpointError::database)?;
        }
        let mut leases = transaction.open_table(LEASES).map_err(CheckpointError::database)?;
        for (id, lease) in &self.leases {
            match lease {
                Some(lease) => drop(
                    leases.insert(id, lease::encode(lease).as_slice()).map_err(CheckpointError::database)?,
                ),
                None if mutant!(EndedLeaseSaved) => {}
                None => drop(leases.remove(id).map_err(CheckpointError::database)?),
            }
        }
        let count = rows.len().map_err(CheckpointError::database)?;
        write_meta(transaction, &Meta { rows: count, ..meta })
    }
}
