//! Reads a log as a start does, but writes nothing.

use std::io::ErrorKind;

use crate::runtime::Runtime;
use crate::store::codec::log::Record;
use crate::types::LogEntry;

use super::log_state::next_index;
use super::open::{load, newest_run};
use super::replay::Replay;
use super::segment::{list, segment_name};
use super::{Recovered, WalError, newest_segment};

/// The content of a log.
pub(crate) struct Scan {
    /// What the next start finds.
    pub recovered: Recovered,
    /// The entries that were asked for, in order.
    pub entries: Vec<LogEntry>,
    /// False if the log was never opened, or is gone without a trace.
    pub has_segments: bool,
}

/// Reads the log in `folder`, which belongs to the data directory `root`, and keeps its entries from index `from` on.
pub(crate) async fn read<R: Runtime>(root: &R::Disk, folder: &R::Disk, from: u64) -> Result<Scan, WalError> {
    let segments = match list(folder).await {
        Err(WalError::Io { error, .. }) if error.kind() == ErrorKind::NotFound => Vec::new(),
        listed => listed?.segments,
    };
    let segments = newest_run::<R>(folder, segments).await?.current;
    newest_segment::verify(root, segments.last().copied().unwrap_or(0)).await?;
    let (mut replay, mut entries) = (Replay::default(), Vec::<LogEntry>::new());
    for generation in &segments {
        let name = segment_name(*generation);
        replay.segment(&name, *generation, &load::<R>(folder, &name).await?.1, |_, record| match record {
            Record::Entry(entry) if entry.position.index >= from => entries.push(entry.to_entry()),
            Record::Truncated(after) => entries.retain(|entry| entry.position.index < next_index(*after)),
            _ => {}
        })?;
    }
    let state = replay.finish(&segment_name(segments.first().copied().unwrap_or(0)))?.state;
    let recovered = Recovered {
        vote: state.vote,
        committed: state.committed,
        purged: state.purged,
        last: state.last,
        incarnation: state.incarnation + 1,
    };
    Ok(Scan { recovered, entries, has_segments: !segments.is_empty() })
}
