//! `etched util log dump`: the records of the write-ahead log in the order of their writes.

mod format_1;

use std::io::{self, Write};
use std::path::Path;

use serde_json::{Value, json};

use super::host::UtilHost;
use super::to_json::command::envelope;
use super::to_json::{self, bytes, position, vote};
use super::{DumpError, Lines};
use crate::node::directory::paths;
use crate::state::Logged;
use crate::store::codec::log::sector::file_offset;
use crate::store::codec::log::{EntryRef, PayloadKind, Record, SegmentImage};
use crate::store::codec::{CodecError, membership};
use crate::store::codec::{decode_logged, envelope as envelopes};
use crate::store::wal::{DIRECTORY, Replay, WalError, is_started, parse_segment_name, segment_name};

/// Writes one line for each record, and lines for gaps, torn batches and damage. `directory` is a data directory or
/// its `wal` folder. Only damage makes the exit status non-zero: gaps and torn batches are what a crash leaves.
pub(super) fn dump<W: Write>(
    host: &impl UtilHost,
    directory: &Path,
    lines: &mut Lines<W>,
) -> Result<(), DumpError> {
    let folder = paths::folder(host, directory, DIRECTORY);
    let mut replay = Replay::default();
    let (mut previous, mut oldest): (Option<u64>, Option<u64>) = (None, None);
    let generations = generations(host, &folder)?;
    if format_1::is_used(host, &folder, &generations)? {
        return format_1::dump(host, &folder, &generations, lines);
    }
    for generation in &generations {
        let name = segment_name(*generation);
        let bytes = read(host, &folder, *generation)?;
        let (is_placeholder, image) = (bytes.is_empty(), SegmentImage::new(bytes));
        if Some(generation) == generations.last() && !is_started(*generation, &image) {
            lines.put(&empty_line(&name))?;
            break;
        }
        if is_placeholder {
            continue;
        }
        if previous.is_some_and(|previous| previous + 1 != *generation) {
            let reason = "segments before this one are missing; a starting member ignores all older segments";
            lines.put(&json!({ "file": name, "kind": "gap", "reason": reason }))?;
            (replay, oldest) = (Replay::default(), None);
        }
        previous = Some(*generation);
        oldest = oldest.or(previous);
        if !segment(&mut replay, &name, *generation, &image, lines)? {
            (replay, oldest) = (Replay::default(), None);
        }
    }
    if let Err(error) = replay.finish(&segment_name(oldest.unwrap_or(0))) {
        lines.damage(&json!({ "kind": "damage", "reason": error.to_string() }))?;
    }
    Ok(())
}

fn read(host: &impl UtilHost, folder: &Path, generation: u64) -> Result<Vec<u8>, DumpError> {
    let name = segment_name(generation);
    host.read(&folder.join(&name)).map_err(|error| DumpError::Input(format!("cannot read {name}: {error}")))
}

fn empty_line(file: &str) -> Value {
    json!({ "file": file, "kind": "empty", "reason": "a crash interrupted its creation" })
}

fn generations(host: &impl UtilHost, folder: &Path) -> Result<Vec<u64>, DumpError> {
    let failed = |error: io::Error| {
        let message = format!("cannot list {}: {error}; specify a member's data directory", folder.display());
        DumpError::Input(message)
    };
    let paths = host.list(folder).map_err(failed)?;
    let names = paths.iter().filter_map(|path| path.file_name()?.to_str());
    let mut generations: Vec<u64> = names.filter_map(parse_segment_name).collect();
    if generations.is_empty() {
        let message = format!("{} contains no log; specify a member's data directory", folder.display());
        return Err(DumpError::Input(message));
    }
    generations.sort_unstable();
    Ok(generations)
}

/// Writes the records of one segment. Returns whether the segment is undamaged.
fn segment<W: Write>(
    replay: &mut Replay,
    name: &str,
    generation: u64,
    image: &SegmentImage,
    lines: &mut Lines<W>,
) -> Result<bool, DumpError> {
    let mut written = Ok(());
    let replayed = replay.segment(name, generation, image, |offset, record| {
        if written.is_ok() {
            written = lines.put(&line(name, offset, record));
        }
    });
    written?;
    if let Err(error) = replayed {
        let offset = match &error {
            WalError::Corrupt { offset, .. } | WalError::Format { offset, .. } => json!(offset),
            WalError::Io { .. }
            | WalError::Shortened { .. }
            | WalError::Deleted { .. }
            | WalError::Missing { .. } => Value::Null,
        };
        let reason = error.to_string();
        lines.damage(&json!({ "file": name, "offset": offset, "kind": "damage", "reason": reason }))?;
        return Ok(false);
    }
    if let Some(tail) = replay.tail
        && replay.is_torn
    {
        let reason = "a crash interrupted this batch before its sync; a starting member drops it";
        lines.put(
            &json!({ "file": name, "offset": file_offset(tail.end), "kind": "torn", "reason": reason }),
        )?;
    }
    Ok(true)
}

fn line(file: &str, offset: u32, record: &Record<'_>) -> Value {
    let mut line = match record {
        Record::SegmentStart(start) => json!({ "kind": "opened", "last": start.last.map(position) }),
        Record::Incarnation(incarnation) => json!({ "kind": "started", "incarnation": incarnation }),
        Record::Vote(saved) => json!({ "kind": "vote", "vote": vote(saved) }),
        Record::Purged(at) => json!({ "kind": "purged", "up_to": position(*at) }),
        Record::Committed(at) => json!({ "kind": "committed", "up_to": at.map(position) }),
        Record::Truncated(at) => json!({ "kind": "truncated", "after": at.map(position) }),
        Record::Entry(entry) => entry_line(entry),
    };
    line["file"] = file.into();
    line["offset"] = file_offset(offset).into();
    line
}

fn entry_line(entry: &EntryRef<'_>) -> Value {
    let at = entry.position;
    let mut line = json!({ "index": at.index, "term": at.term, "leader": format!("{:x}", at.leader) });
    match entry.kind {
        PayloadKind::Blank => line["kind"] = "blank".into(),
        PayloadKind::Command => {
            line["kind"] = "command".into();
            match decode_logged(&entry.payload.to_vec().into()) {
                Ok(Logged::V3(decoded)) => envelope(&mut line, &decoded),
                Ok(Logged::V2(id, command)) => to_json::v2::command(&mut line, id, &command),
                Err(error) => undecodable(&mut line, &error, entry.payload),
            }
        }
        PayloadKind::Membership => {
            line["kind"] = "membership".into();
            match membership::decode(entry.payload) {
                Ok(decoded) => {
                    line["membership"] = to_json::membership(&decoded);
                    if !decoded.command.is_empty()
                        && let Ok(decoded) = envelopes::decode(&decoded.command)
                    {
                        envelope(&mut line, &decoded);
                    }
                }
                Err(error) => undecodable(&mut line, &error, entry.payload),
            }
        }
    }
    line
}

/// An entry with a valid checksum that does not decode, usually because a newer build wrote it. The disk is not
/// damaged.
fn undecodable(line: &mut Value, error: &CodecError, payload: &[u8]) {
    line["undecodable"] = error.to_string().into();
    line["payload"] = bytes(payload);
}
