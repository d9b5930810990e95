//! The records of a snapshot that is being received. They go straight to tables, and outlast a broken connection or a
//! restart, so that the next transfer continues behind them (`codec/resume`).

use std::io::ErrorKind;
use std::sync::Arc;

use super::error::CheckpointError;
use super::folder::Folder;
use super::layout::Table;
use super::reader::{Named, load_tables};
use super::tables::{Staged, Tables, temporary, write_temporary};
use super::writer::TableWriter;
use crate::runtime::{Departure, Disk, OpenMode, Runtime};
use crate::store::codec::Encoding;
use crate::store::codec::manifest::{self, TableRef};
use crate::types::{KeyValue, Revision};

/// The file that lists the full tables.
pub(super) const FILE: &str = "incoming";

/// After an error it must be [reset](Incoming::reset).
pub(crate) struct Incoming<R: Runtime> {
    folder: Arc<Folder<R>>,
    /// The records up to this main revision are those of the member's checkpoint.
    base: i64,
    /// The later ones, in revision order.
    records: Vec<KeyValue>,
    /// Those of an earlier process, or of an earlier end.
    earlier: Vec<Table>,
    writer: TableWriter<R>,
    /// Number of tables in [`FILE`].
    listed: usize,
}

impl<R: Runtime> Incoming<R> {
    pub(super) fn new(folder: Arc<Folder<R>>) -> Self {
        let writer = TableWriter::for_bulk(folder.clone());
        Incoming { folder, base: 0, records: Vec::new(), earlier: Vec::new(), writer, listed: 0 }
    }

    /// What the last process has left, unless it is corrupt or outdated. `installed` are the numbers of the tables in the
    /// manifest. Blocks.
    pub(super) fn resume(own: &Tables<R>, installed: &[u64]) -> Option<Self> {
        let folder = &own.folder;
        let bytes = Named(FILE, &folder.disk.block_file(FILE, OpenMode::Read).ok()?).read_all().ok()?;
        let (base, tables) = manifest::decode_incoming(&bytes).ok()?;
        // The process may have ended just after it has installed them.
        if base > own.layout.revision || tables.iter().any(|table| installed.contains(&table.number)) {
            return None;
        }
        let (mut records, listed) = (Vec::new(), tables.len());
        let earlier = load_tables(folder, tables, &mut records).ok()?;
        let incoming = Incoming { base, records, earlier, listed, ..Incoming::new(folder.clone()) };
        sometimes!("a start finds a part of a snapshot");
        (incoming.held().main > own.layout.revision).then_some(incoming)
    }

    /// The revision up to which the member has received all records that a snapshot can have.
    pub fn held(&self) -> Revision {
        self.records.last().map_or(Revision { main: self.base, sub: u32::MAX }, KeyValue::revision)
    }

    pub fn base(&self) -> i64 {
        self.base
    }

    pub fn is_empty(&self) -> bool {
        self.records.is_empty()
    }

    /// The received record at `revision`.
    pub fn record_at(&self, revision: Revision) -> Option<&KeyValue> {
        self.records.binary_search_by_key(&revision, KeyValue::revision).ok().map(|at| &self.records[at])
    }

    /// Drops all records, and begins behind those of the checkpoint up to main revision `base`.
    pub async fn reset(&mut self, base: i64) -> Result<(), CheckpointError> {
        let old = std::mem::replace(self, Incoming { base, ..Incoming::new(self.folder.clone()) });
        if old.is_empty() {
            return Ok(());
        }
        R::spawn_blocking("snapshot", move || drop(old)).await.map_err(|_| CheckpointError::Stopped)?;
        if let Err(error) = self.folder.placeholders.vacate(FILE, Departure::Remove).await
            && error.kind() != ErrorKind::NotFound
        {
            return Err(CheckpointError::io(FILE, error));
        }
        self.folder.sweep().await;
        Ok(())
    }

    /// Removes the table that is not full, which a later process would not find.
    pub async fn suspend(self) {
        let (folder, _listed) = (self.folder.clone(), [&self.earlier[..], self.writer.full()].concat());
        drop(self);
        folder.sweep().await;
    }

    /// Appends records, which must be in order and follow [`Incoming::held`]. Their large values leave memory. Blocks.
    pub fn add(&mut self, records: &[KeyValue], encoding: Encoding) -> Result<(), CheckpointError> {
        for record in records {
            assert!(record.revision() > self.held(), "a snapshot continues behind what the member holds");
            self.records.push(record.clone());
        }
        self.writer.add_all(records, encoding)?;
        self.evict_written();
        Ok(())
    }

    /// They bypass the cache, which has what clients read.
    fn evict_written(&mut self) {
        for (record, place) in std::mem::take(&mut self.writer.placed) {
            record.settle(place);
            if !mutant!(SnapshotHeldInMemory) {
                record.evict();
            }
        }
    }

    /// Lets a later process find the tables that have become full.
    pub async fn list_full_tables(&mut self) -> Result<(), CheckpointError> {
        let full = || self.earlier.iter().chain(self.writer.full());
        if full().count() == self.listed {
            return Ok(());
        }
        let tables: Vec<_> = full().map(Table::to_ref).collect();
        let count = tables.len();
        write_list(&self.folder, self.base, tables).await?;
        self.listed = count;
        Ok(())
    }

    /// Makes all records durable, for [`Tables::install`]. Blocks.
    pub fn stage(&mut self) -> Result<Staged, CheckpointError> {
        self.earlier.extend(self.writer.finish()?);
        self.evict_written();
        Ok(Staged { base: self.base, tables: self.earlier.clone() })
    }
}

/// Replaces [`FILE`]. The content of the `tables` must be durable.
pub(super) async fn write_list<R: Runtime>(
    folder: &Folder<R>,
    base: i64,
    tables: Vec<TableRef>,
) -> Result<(), CheckpointError> {
    let (disk, bytes) = (folder.disk.clone(), manifest::encode_incoming(base, &tables));
    let written = R::spawn_blocking("snapshot", move || write_temporary(&disk, FILE, &bytes));
    written.await.map_err(|_| CheckpointError::Stopped)??;
    // The names need not be durable: a start that misses a file gives up the others.
    let renamed = folder.placeholders.vacate(&temporary(FILE), Departure::Rename(FILE)).await;
    renamed.map_err(|error| CheckpointError::io(FILE, error))
}
