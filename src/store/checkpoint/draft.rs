//! Tables that are written while records are imported, before their state exists. That saves a second pass over the
//! values. They are plain, because clients wait for the import; rewrites compress them later.

use std::sync::Arc;

use super::error::CheckpointError;
use super::folder::Folder;
use super::incoming;
use super::layout::{Layout, Table};
use super::tables::{Drafted, Tables};
use super::writer::TableWriter;
use crate::runtime::Runtime;
use crate::types::{KeyValue, Revision, Value};

/// It leaves the places of the records' values as they are, so it can be given up at any time.
pub(crate) struct Draft<R: Runtime> {
    folder: Arc<Folder<R>>,
    /// `None` once it is discarded. The import goes on after an error, which [`Draft::finish`] reports.
    writer: Result<Option<TableWriter<R>>, CheckpointError>,
    last: Option<Revision>,
}

impl<R: Runtime> Tables<R> {
    pub fn begin_draft(&self) -> Draft<R> {
        let writer = Ok(Some(TableWriter::for_bulk(self.folder.clone())));
        Draft { folder: self.folder.clone(), writer, last: None }
    }
}

impl<R: Runtime> Draft<R> {
    /// Appends a record with its `value`. Blocks.
    pub fn add(&mut self, record: &KeyValue, value: &[u8]) {
        // Building the state reports such a record.
        if self.last.replace(record.revision()) >= Some(record.revision()) {
            self.discard();
        }
        if let Ok(Some(writer)) = &mut self.writer
            && let Err(error) = writer.push(record, Value::Borrowed(value))
        {
            self.writer = Err(error);
        }
    }

    /// Gives up all records, and ignores further ones.
    pub fn discard(&mut self) {
        if let Ok(writer) = &mut self.writer {
            *writer = None;
        }
    }

    /// The records must end with a whole revision. Blocks.
    pub fn finish(self) -> Result<Drafted, CheckpointError> {
        let Some(mut writer) = self.writer? else { return Ok(Drafted::default()) };
        let (tables, revision) = (writer.finish()?, self.last.map_or(0, |last| last.main));
        Ok(Drafted { layout: Layout { tables, revision }, placed: writer.placed })
    }

    /// Leaves the records as the part of a snapshot that has arrived, for the process that opens the folder next.
    pub async fn leave_as_incoming(self) -> Result<(), CheckpointError> {
        let folder = self.folder.clone();
        let finished = R::spawn_blocking("checkpoint", move || self.finish().map(|it| it.layout.tables));
        let tables = finished.await.map_err(|_| CheckpointError::Stopped)??;
        incoming::write_list(&folder, 0, tables.iter().map(Table::to_ref).collect()).await
    }
}
