//! Applies the log of a backup to a base, up to the wanted revision or entry.
//!
//! The digest in a mark covers all writes before it, so the marks chain the objects by their content. A state counts as
//! restored only if a mark confirms it, or one of its successors.

use std::sync::Arc;

use futures_util::{FutureExt, StreamExt, stream};

use super::chain::Piece;
use super::names::History;
use super::objects::Archive;
use super::pace::{Failure, Pace, Step};
use super::timeline::time;
use super::values::ArchivedValues;
use super::writes::WriteList;
use crate::state::{Logged, State};
use crate::store::codec::log::piece::{LogPiece, Mark};
use crate::store::codec::logged_in;
use crate::types::{KeyValue, LogEntry, LogPosition, Payload, Reads};

/// Records that one step of a compaction removes.
const REMOVAL_RECORDS: usize = 100_000;
/// Memory that the deletion of a key takes, with its event. One entry may delete all keys.
const DELETION_BYTES: u64 = 256;

/// What to restore.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Target {
    /// Everything.
    Newest,
    /// The last state with this revision, or an earlier one if there was none.
    Revision(i64),
    /// The state at this time, in milliseconds since the Unix epoch.
    Time(i64),
}

/// Where a replay ends.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Goal {
    End,
    /// The last state with this revision.
    Revision(i64),
    /// The state after the entry with this index. The log is read on to the next mark, which shows that it has no gap.
    Moment(u64),
    /// The state after the entry with this index, which the caller compares.
    Entry(u64),
}

/// The state at the goal, while the replay goes on to a mark.
struct Found {
    state: State,
    mark: Mark,
    /// Whether a mark of its own has confirmed it.
    is_confirmed: bool,
}

/// A state that grows by the log.
pub(super) struct Replay {
    goal: Goal,
    state: State,
    /// Position of the last entry in `state`.
    position: LogPosition,
    /// The last mark in `state`.
    mark: Mark,
    /// Whether the state was the member's at `mark`. A leader with wrong data writes wrong marks beside the right log
    /// until it is excluded, so a later mark may confirm the state.
    confirmed: Result<(), Failure>,
    found: Option<Found>,
    is_done: bool,
    pub values: ArchivedValues,
    /// Gets every command, if there is one.
    pub writes: Option<WriteList>,
    /// Records whose values are in memory for the next entry.
    filled: Vec<KeyValue>,
}

impl Replay {
    /// Begins with a base. `mark` and `position` are its own.
    pub fn new(goal: Goal, state: State, position: LogPosition, mark: Mark, values: ArchivedValues) -> Self {
        let mut replay = Replay {
            goal,
            state,
            position,
            mark,
            confirmed: Ok(()),
            found: None,
            is_done: false,
            values,
            writes: None,
            filled: Vec::new(),
        };
        replay.note_goal();
        replay
    }

    /// Index of the next entry.
    pub fn next(&self) -> u64 {
        self.position.index.saturating_add(1)
    }

    /// Whether the goal was reached, and nothing in the log after it can change the result.
    pub fn is_reached(&self) -> bool {
        self.is_done || matches!(self.goal, Goal::Revision(_)) && self.found.is_some()
    }

    /// The state at the goal, or else the last one, and the last mark in it.
    pub fn result(&self) -> (&State, Mark) {
        self.found.as_ref().map_or((&self.state, self.mark), |found| (&found.state, found.mark))
    }

    /// Errors: the marks contradict the result.
    pub fn confirm(&self) -> Result<(), Failure> {
        if self.found.as_ref().is_some_and(|found| found.is_confirmed) {
            Ok(())
        } else {
            self.confirmed.clone()
        }
    }

    /// The log lacks the entries from the next one to `last`.
    pub fn missing(&self, last: u64) -> Failure {
        Failure::Damaged(format!(
            "log entries {} to {last} are missing from the backup; it can be restored up to revision {} ({})",
            self.next(),
            self.state.revision(),
            time(self.mark.time_ms)
        ))
    }

    /// Applies the pieces of `chain` until the goal is reached.
    pub async fn apply_log<P: Pace>(
        mut self,
        archive: &Archive,
        history: History,
        chain: Vec<Piece>,
        pace: &P,
    ) -> Result<Replay, Failure> {
        let read = |name: Piece| {
            archive.read_piece(history, name.section, name.object()).map(move |read| (name, read))
        };
        let mut pieces = stream::iter(chain).map(read).buffered(P::READS);
        while !self.is_done
            && let Some((name, piece)) = pieces.next().await
        {
            let piece = match piece.map_err(Failure::from) {
                // Everything before a damaged piece can be restored.
                Err(Failure::Damaged(_)) if self.is_reached() => break,
                read => Arc::new(read?),
            };
            let read_bytes = piece.entries.iter().map(payload_bytes).sum();
            let mut step =
                Step { read_bytes, extra_bytes: self.state.view().key_count() as u64 * DELETION_BYTES };
            self.values.enter(name.section, name.object());
            loop {
                let piece = piece.clone();
                let lacking;
                (lacking, self) =
                    pace.run(step, move || self.apply_piece(&piece).map(|lacking| (lacking, self))).await?;
                let Some(record) = lacking else { break };
                self.values.download(archive, &record, pace).await?;
                step.read_bytes = 0;
            }
        }
        Ok(self)
    }

    /// Applies a piece of the log, which may begin before the next entry. Stops at an entry that needs a value from
    /// the backup, and returns its record.
    fn apply_piece(&mut self, piece: &LogPiece) -> Result<Option<KeyValue>, Failure> {
        let done = self.position;
        if piece.previous != done && !piece.entries.iter().any(|entry| entry.position == done) {
            return Err(Failure::Mismatch(format!(
                "log entry {} of the backup does not follow entry {} of term {}: it was written by members \
                 of different clusters",
                piece.previous.index.saturating_add(1),
                done.index,
                done.term
            )));
        }
        let mut marks = piece.marks.iter().filter(|mark| mark.index > done.index).peekable();
        for entry in piece.entries.iter().filter(|entry| entry.position.index > done.index) {
            if let Some(lacking) = self.apply(entry, marks.peek().map(|mark| mark.revision))? {
                return Ok(Some(lacking));
            }
            if let Some(mark) = marks.next_if(|mark| mark.index == entry.position.index) {
                (self.confirmed, self.mark) = (self.check(mark), *mark);
                self.writes.iter_mut().for_each(|writes| writes.date(mark.time_ms));
                self.is_done |= self.found.is_some() && self.confirm().is_ok();
            }
            self.note_goal();
            if self.is_done {
                return Ok(None);
            }
        }
        while self.state.remove_compacted(knob!(REMOVAL_RECORDS, 8)).more {}
        Ok(None)
    }

    /// `marked` is the revision of the next mark.
    fn apply(&mut self, entry: &LogEntry, marked: Option<i64>) -> Result<Option<KeyValue>, Failure> {
        let command = logged_in(&entry.payload).map_err(|error| {
            Failure::Damaged(format!("log entry {} cannot be applied: {error}", entry.position.index))
        })?;
        // The state of a revision is found entry by entry, but only where it is near.
        let before = match self.goal {
            Goal::Revision(revision) if self.found.is_none() && marked.is_none_or(|it| it > revision) => {
                Some((revision, self.state.clone()))
            }
            _ => None,
        };
        if let Some(Err(lacking)) = command.map(|command| self.execute(&command)) {
            return Ok(Some(lacking));
        }
        self.position = entry.position;
        if let Some((_, state)) = before.filter(|(revision, _)| self.state.revision() > *revision) {
            self.is_done = self.confirmed.is_ok() && self.mark.revision == state.revision();
            self.found = Some(Found { state, mark: self.mark, is_confirmed: self.is_done });
        }
        Ok(None)
    }

    /// Errors: the record whose value must be downloaded first.
    fn execute(&mut self, command: &Logged) -> Result<(), KeyValue> {
        let envelope = match command {
            Logged::V3(envelope) => envelope,
            Logged::V2(_, command) => {
                let _ = self.state.apply_v2(command);
                return Ok(());
            }
        };
        let resolved = loop {
            match self.state.resolve(envelope, Reads::Cached) {
                Ok(resolved) => break resolved,
                Err(unread) if self.values.fill_for(&envelope.command, &unread.record) => {
                    self.filled.push(unread.record)
                }
                Err(unread) => return Err(unread.record),
            }
        };
        let applied = self.state.apply_resolved(envelope, &resolved);
        self.state.take_touched_leases();
        self.writes.iter_mut().for_each(|writes| writes.add(&self.state, envelope, &applied));
        self.values.release_written(&envelope.command, &applied.events);
        self.filled.drain(..).for_each(|record| record.evict());
        Ok(())
    }

    fn note_goal(&mut self) {
        let index = self.position.index;
        self.is_done |= self.goal == Goal::Entry(index);
        if self.goal == Goal::Moment(index) {
            let is_confirmed = self.confirmed.is_ok() && self.mark.index == index;
            self.found = Some(Found { state: self.state.clone(), mark: self.mark, is_confirmed });
        }
    }

    /// The state must be what the member had.
    fn check(&self, mark: &Mark) -> Result<(), Failure> {
        let (revision, digest) = (self.state.revision(), self.state.digest());
        if (revision, digest) == (mark.revision, mark.digest) {
            return Ok(());
        }
        let Mark { index, revision: marked, .. } = mark;
        Err(Failure::Mismatch(format!(
            "the state after log entry {index} does not match the member's: it has revision {revision} \
             instead of {marked}, or different data; choose a different restore point with --at"
        )))
    }
}

pub(super) fn payload_bytes(entry: &LogEntry) -> u64 {
    match &entry.payload {
        Payload::Blank => 0,
        Payload::Command(bytes) | Payload::Membership(bytes) => bytes.len() as u64,
    }
}
