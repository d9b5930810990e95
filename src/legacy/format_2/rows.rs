//! Reading a checkpoint row by row, even if it is damaged. Used by `etched util checkpoint dump`.

use redb::{ReadableDatabase, ReadableTable, TableError};

use super::backend::open;
use super::error::failure;
use super::panic_guard::guarded;
use super::tables::{DecodeMeta, LEASES, ROWS, decode_lease, decode_row, read_meta, row_key};
use crate::runtime::BlockFile;
use crate::store::checkpoint::{CheckpointError, Row};
use crate::store::codec::meta;
use crate::types::Revision;

/// Calls `visit` for every row of the database of format 1 or 2 in `file`. If the database was not closed, redb repairs it,
/// which writes to `file`. `older` decodes the meta row of format 1.
pub(in crate::legacy) fn read_rows<F: BlockFile>(
    file: F,
    older: DecodeMeta,
    visit: impl FnMut(Row),
) -> Result<(), CheckpointError> {
    guarded(|| read(file, older, visit))
}

fn read<F: BlockFile>(file: F, older: DecodeMeta, mut visit: impl FnMut(Row)) -> Result<(), CheckpointError> {
    let database = open(file)?;
    let transaction = database.begin_read().map_err(failure)?;
    let (mut recorded, mut end) = (None, None);
    match read_meta(&transaction, older).or_else(|_| read_meta(&transaction, meta::decode)) {
        Ok(Some(meta)) => {
            end = Some(row_key(Revision { main: meta.state.revision, sub: u32::MAX }));
            recorded = Some(meta.rows);
            visit(Row::Meta(Box::new(meta)));
        }
        Ok(None) => {}
        Err(error) => visit(Row::Damaged(error)),
    }
    read_leases(&transaction, &mut visit)?;
    let rows = match transaction.open_table(ROWS) {
        Ok(rows) => rows,
        Err(TableError::TableDoesNotExist(_)) => return Ok(()),
        Err(error) => return Err(failure(error)),
    };
    let mut found = 0;
    for entry in rows.range(..).map_err(failure)? {
        let (key, bytes) = entry.map_err(failure)?;
        let is_valid = end.is_some_and(|end| *key.value() <= end);
        found += u64::from(is_valid);
        visit(match decode_row(key.value(), bytes.value()) {
            Ok(record) => Row::Record { record, is_valid },
            Err(error) => Row::Damaged(error),
        });
    }
    match recorded {
        Some(recorded) if recorded != found => Err(CheckpointError::Count { recorded, found }),
        _ => Ok(()),
    }
}

fn read_leases(
    transaction: &redb::ReadTransaction,
    visit: &mut impl FnMut(Row),
) -> Result<(), CheckpointError> {
    let leases = match transaction.open_table(LEASES) {
        Ok(leases) => leases,
        Err(TableError::TableDoesNotExist(_)) => return Ok(()),
        Err(error) => return Err(failure(error)),
    };
    for entry in leases.range(..).map_err(failure)? {
        let (id, bytes) = entry.map_err(failure)?;
        visit(decode_lease(id.value(), bytes.value()).map_or_else(Row::Damaged, Row::Lease));
    }
    Ok(())
}
