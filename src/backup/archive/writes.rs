//! Lists the writes of a range of keys, as the replay of a backup finds them.

use std::collections::VecDeque;
use std::ops::RangeInclusive;

use crate::state::insight::history::{Author, Inquiry, count};
use crate::state::insight::pb::Write;
use crate::state::{Applied, State};
use crate::types::Envelope;

/// The newest writes so far that an inquiry asks for.
#[derive(Clone)]
pub(super) struct WriteList {
    inquiry: Inquiry,
    /// In milliseconds since 1970.
    times: RangeInclusive<i64>,
    /// One more than the limit at most.
    dated: VecDeque<Write>,
    /// Those since the last mark.
    undated: VecDeque<Write>,
}

impl WriteList {
    pub fn new(inquiry: Inquiry, times: RangeInclusive<i64>) -> WriteList {
        WriteList { inquiry, times, dated: VecDeque::new(), undated: VecDeque::new() }
    }

    /// Takes a command that has led to `state`.
    pub fn add(&mut self, state: &State, envelope: &Envelope, applied: &Applied) {
        let Some(author) = Author::of(envelope) else { return };
        for events in
            applied.events.chunk_by(|left, right| left.kv.revision().main == right.kv.revision().main)
        {
            let records =
                events.iter().map(|event| &event.kv).filter(|it| self.inquiry.range.contains(it.key()));
            if records.clone().any(|record| self.inquiry.selects(record)) {
                let mut write = Write { revision: events[0].kv.revision().main, ..Write::default() };
                records.for_each(|record| count(&mut write, record));
                author.sign(&mut write, author.user_name(state), state.members());
                self.undated.push_back(write);
            }
        }
    }

    /// Takes the time of a mark, by which all commands so far had been applied.
    pub fn date(&mut self, time_ms: i64) {
        let dated = self.undated.drain(..).map(|write| Write { time_ms: Some(time_ms), ..write });
        self.dated.extend(dated.filter(|_| self.times.contains(&time_ms)));
        self.dated.drain(..self.dated.len().saturating_sub(self.inquiry.limit + 1));
    }

    /// Oldest first.
    pub fn finish(mut self) -> Vec<Write> {
        self.dated.append(&mut self.undated);
        self.dated.into()
    }
}
