//! The last resort for a corrupt value that a committed entry needs: the put that wrote it may still be in the log.

use crate::runtime::Runtime;
use crate::store::codec::command_of;
use crate::store::wal::Wal;
use crate::types::{KeyValue, Value};

const READ_BYTES: usize = 1 << 20;

/// Makes the value of `record` readable, and has its table rewritten. False if the log lacks it.
pub(super) async fn repair_from_log<R: Runtime>(wal: &Wal<R>, record: &KeyValue) -> bool {
    let (mut next, end) =
        (wal.purged().map_or(0, |at| at.index + 1), wal.last().map_or(0, |at| at.index + 1));
    while let Some(entries) =
        wal.read(next, end, knob!(READ_BYTES, 500)).await.ok().filter(|it| !it.is_empty())
    {
        next += entries.len() as u64;
        for envelope in entries.iter().filter_map(|entry| command_of(&entry.payload).ok().flatten()) {
            if let Some(put) = envelope.command.puts().iter().find(|put| record.has_value(&put.value)) {
                record.keep(&record.loaded(Value::Borrowed(&put.value)));
                record.place().inspect(|place| place.file.note_damage());
                return true;
            }
        }
    }
    false
}
