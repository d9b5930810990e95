//! The tables of a checkpoint's database.
//!
//! Table `rows` holds records by revision, table `leases` holds leases by id, and table `meta` holds the one
//! meta row. Rows after the meta row's revision are not part of the checkpoint: an interrupted save has left them.

use redb::{ReadableTable, TableDefinition};

use super::error::failure;
use crate::store::checkpoint::CheckpointError;
use crate::store::codec::meta::{self, Meta};
use crate::store::codec::{CodecError, lease, row};
use crate::types::{KeyValue, LeaseRecord, Revision};

/// The database's file in the checkpoint's folder. As long as it exists, it is the checkpoint.
pub const FILE: &str = "state.redb";
pub(super) const ROWS: TableDefinition<'static, &'static [u8; 12], &'static [u8]> =
    TableDefinition::new("rows");
pub(super) const LEASES: TableDefinition<'static, i64, &'static [u8]> = TableDefinition::new("leases");
const META: TableDefinition<'static, &'static str, &'static [u8]> = TableDefinition::new("meta");
const META_KEY: &str = "meta";
/// The error of a database without a meta row.
pub(super) const NO_META: CheckpointError = CheckpointError::Count { recorded: 1, found: 0 };

/// The key of a record in [`ROWS`]: big-endian numbers, so that the order of keys is the order of revisions.
pub(super) fn row_key(revision: Revision) -> [u8; 12] {
    let mut key = [0; 12];
    key[..8].copy_from_slice(&revision.main.to_be_bytes());
    key[8..].copy_from_slice(&revision.sub.to_be_bytes());
    key
}

pub(super) fn decode_row(key: &[u8; 12], bytes: &[u8]) -> Result<KeyValue, CheckpointError> {
    let name = || {
        let (main, sub) = key.split_at(8);
        let number = |bytes: &[u8]| bytes.iter().fold(0u64, |sum, byte| sum << 8 | u64::from(*byte));
        format!("row {}.{}", number(main), number(sub))
    };
    let record = row::decode(bytes).map_err(|error| CheckpointError::Row { row: name(), error })?;
    if row_key(record.revision()) != *key {
        let reason = format!("holds the record of revision {:?}", record.revision());
        let error = CodecError::Malformed { subject: "record row", reason };
        return Err(CheckpointError::Row { row: name(), error });
    }
    Ok(record)
}

pub(super) fn decode_lease(id: i64, bytes: &[u8]) -> Result<LeaseRecord, CheckpointError> {
    let name = || format!("row lease {id}");
    let lease = lease::decode(bytes).map_err(|error| CheckpointError::Row { row: name(), error })?;
    if lease.id != id {
        let reason = format!("holds lease {}", lease.id);
        let error = CodecError::Malformed { subject: "lease row", reason };
        return Err(CheckpointError::Row { row: name(), error });
    }
    Ok(lease)
}

/// Decodes the meta row of one format.
pub(in crate::legacy) type DecodeMeta = fn(&[u8]) -> Result<Meta, CodecError>;

/// Reads the meta row; `None` if nothing was ever saved.
pub(super) fn read_meta(
    transaction: &redb::ReadTransaction,
    decode: DecodeMeta,
) -> Result<Option<Meta>, CheckpointError> {
    let table = match transaction.open_table(META) {
        Ok(table) => table,
        Err(redb::TableError::TableDoesNotExist(_)) => return Ok(None),
        Err(error) => return Err(failure(error)),
    };
    let Some(bytes) = table.get(META_KEY).map_err(failure)? else { return Ok(None) };
    let decoded = decode(bytes.value());
    decoded.map(Some).map_err(|error| CheckpointError::Row { row: format!("row {META_KEY}"), error })
}

pub(super) fn write_meta(transaction: &redb::WriteTransaction, meta: &Meta) -> Result<(), CheckpointError> {
    let mut table = transaction.open_table(META).map_err(failure)?;
    table.insert(META_KEY, meta::encode(meta).as_slice()).map_err(failure)?;
    Ok(())
}
