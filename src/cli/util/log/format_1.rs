//! `etched util log dump` on a log of format 1.

use std::io::Write;
use std::path::Path;

use serde_json::{Value, json};

use super::{empty_line, line, read};
use crate::cli::util::{DumpError, Lines, UtilHost};
use crate::legacy::format_1::codec::batch::Segment;
use crate::legacy::format_1::codec::{convert_entry, decode_envelope};
use crate::legacy::format_1::{LogReader, interrupted_migration};
use crate::store::codec::log::{EntryRef, PayloadKind, Record, batch_at};
use crate::store::codec::{CodecError, envelope};
use crate::store::wal::{WalError, segment_name};

/// Whether the segments `generations` in `folder` have format 1.
pub(super) fn is_used(host: &impl UtilHost, folder: &Path, generations: &[u64]) -> Result<bool, DumpError> {
    let (mut has_old, mut has_new) = (false, false);
    for &generation in generations {
        let bytes = read(host, folder, generation)?;
        // A first batch of format 2 ends before the first sector stamp.
        if batch_at(generation, &bytes, 0).is_ok() {
            has_new = true;
        } else {
            has_old |= Segment { generation, bytes: &bytes }.is_started();
        }
    }
    if has_old && has_new {
        return Err(DumpError::Input(interrupted_migration(&folder.display().to_string()).into()));
    }
    Ok(has_old)
}

/// Writes the same kinds of lines as for format 2.
pub(super) fn dump<W: Write>(
    host: &impl UtilHost,
    folder: &Path,
    generations: &[u64],
    lines: &mut Lines<W>,
) -> Result<(), DumpError> {
    let (mut reader, mut oldest) = (LogReader::default(), None);
    for (at, &generation) in generations.iter().enumerate() {
        let (name, bytes) = (segment_name(generation), read(host, folder, generation)?);
        let segment = Segment { generation, bytes: &bytes };
        if at + 1 == generations.len() && !segment.is_started() {
            lines.put(&empty_line(&name))?;
            break;
        }
        if at > 0 && generation - generations[at - 1] != 1 {
            lines.put(
                &json!({ "file": name, "kind": "gap", "reason": "segments before this one are missing" }),
            )?;
            (reader, oldest) = (LogReader::default(), None);
        }
        oldest = oldest.or(Some(generation));
        let mut written = Ok(());
        let outcome = reader.segment(segment, |offset, records| {
            for record in records {
                if written.is_ok() {
                    written = lines.put(&old_line(&name, offset, record)?);
                }
            }
            Ok(())
        });
        written?;
        if let Err(error) = outcome {
            lines.damage(&damage_line(&error))?;
            (reader, oldest) = (LogReader::default(), None);
        } else if let Some(offset) = reader.torn_at {
            let reason = "this batch is incomplete; a starting member drops it";
            lines.put(&json!({ "file": name, "offset": offset, "kind": "torn", "reason": reason }))?;
        }
    }
    if let Err(error) = reader.finish(oldest.unwrap_or(0)) {
        lines.damage(&damage_line(&error))?;
    }
    Ok(())
}

fn damage_line(error: &WalError) -> Value {
    let mut line = json!({ "kind": "damage", "reason": error.to_string() });
    if let WalError::Corrupt { file, offset, .. } = error {
        (line["file"], line["offset"]) = (json!(file), json!(offset));
    }
    line
}

fn old_line(file: &str, offset: usize, record: &Record<'_>) -> Result<Value, CodecError> {
    let mut line = match record {
        Record::Entry(entry) if entry.kind == PayloadKind::Command => {
            let payload = &envelope::encode(&decode_envelope(entry.payload)?);
            line(file, 0, &Record::Entry(EntryRef { payload, ..*entry }))
        }
        Record::Entry(entry) => line(file, 0, &Record::Entry(EntryRef::new(&convert_entry(entry, &[])?))),
        other => line(file, 0, other),
    };
    line["offset"] = offset.into();
    Ok(line)
}
