//! Applies the log of a backup to a base, up to the wanted revision or time.

use crate::codec::command_of;
use crate::codec::log::piece::{LogPiece, Mark};
use crate::state::State;
use crate::types::{LogEntry, LogPosition};

/// Records that one step of a compaction removes.
const REMOVAL_RECORDS: usize = 100_000;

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

/// A state that grows by the log.
pub(super) struct Replay {
    target: Target,
    pub state: State,
    /// Position of the last entry in `state`.
    position: LogPosition,
    /// The last mark that is not after the target.
    pub mark: Mark,
    /// The state at `mark`.
    marked: State,
    /// Whether the state was the member's at the last mark. A leader with wrong data writes wrong marks beside the right
    /// log until it is excluded, so a later mark may confirm the state.
    pub confirmed: Result<(), String>,
}

impl Replay {
    /// Begins with a base. `mark` and `position` are its own.
    pub fn new(target: Target, state: State, position: LogPosition, mark: Mark) -> Self {
        let marked = state.clone();
        Replay { target, state, position, mark, marked, confirmed: Ok(()) }
    }

    /// Index of the next entry.
    pub fn next(&self) -> u64 {
        self.position.index + 1
    }

    /// Applies a piece of the log, which may begin before the next entry. Returns whether the target is reached.
    pub fn apply_piece(&mut self, piece: LogPiece) -> Result<bool, String> {
        let done = self.position;
        if piece.previous != done && !piece.entries.iter().any(|entry| entry.position == done) {
            return Err(format!(
                "log entry {} of the backup does not follow entry {} of term {}: it was written by members \
                 of different clusters",
                piece.previous.index + 1,
                self.position.index,
                self.position.term
            ));
        }
        let mut marks = piece.marks.iter().filter(|mark| mark.index > done.index).peekable();
        for entry in piece.entries.iter().filter(|entry| entry.position.index > done.index) {
            // The state of a revision is found entry by entry, but only where it is near.
            let is_near = match self.target {
                Target::Revision(revision) => marks.peek().is_none_or(|mark| mark.revision > revision),
                Target::Newest | Target::Time(_) => false,
            };
            let before = is_near.then(|| self.state.clone());
            self.apply(entry)?;
            if let (Target::Revision(revision), Some(before)) = (self.target, before)
                && self.state.revision() > revision
            {
                self.state = before;
                return Ok(true);
            }
            self.position = entry.position;
            let Some(mark) = marks.next_if(|mark| mark.index == entry.position.index) else { continue };
            self.confirmed = self.check(mark);
            if matches!(self.target, Target::Time(time_ms) if mark.time_ms > time_ms) {
                mutant!(RestoreOvershootsTime => return Ok(true));
                self.return_to_mark();
                return Ok(true);
            }
            (self.mark, self.marked) = (*mark, self.state.clone());
        }
        while self.state.remove_compacted(REMOVAL_RECORDS).more {}
        Ok(false)
    }

    /// Leaves out the entries after the last mark, whose time is not known.
    pub fn return_to_mark(&mut self) {
        self.state = self.marked.clone();
    }

    fn apply(&mut self, entry: &LogEntry) -> Result<(), String> {
        let command = command_of(&entry.payload)
            .map_err(|error| format!("log entry {} cannot be applied: {error}", entry.position.index))?;
        if let Some(command) = command {
            self.state.apply_deferring(&command);
            self.state.take_touched_leases();
        }
        Ok(())
    }

    /// The state must be what the member had.
    fn check(&self, mark: &Mark) -> Result<(), String> {
        let (revision, digest) = (self.state.revision(), self.state.digest());
        if (revision, digest) == (mark.revision, mark.digest) {
            return Ok(());
        }
        let Mark { index, revision: marked, .. } = mark;
        Err(format!(
            "the state after log entry {index} does not match the member's: it has revision {revision} \
             instead of {marked}, or different data; choose a different restore point with --at"
        ))
    }
}
