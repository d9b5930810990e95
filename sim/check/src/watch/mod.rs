//! Invariants of watches (`watch:` in sim/data/invariants.md), checked online against the model's history; one
//! file for each.
//!
//! Each watch has a cursor: every matching event below it was delivered. The model is ahead of every
//! event, because an entry is applied before it is visible.

mod atomic;
mod bookmarkable;
mod cancel;
mod created;
mod filter;
mod fragments;
mod future_start;
mod is_create;
mod ordered;
mod prev_kv;
mod reliable;
mod resumable;
mod silence;
mod unique;

use std::collections::{BTreeMap, VecDeque};

use etched_proto::etcdserverpb as pb;
use etched_proto::mvccpb::Event;
use etched_testkit::model::{Change, Model};

use super::violation::{Checked, violation};
use silence::StreamWaits;

const DELETE: i32 = 1;

/// One gRPC watch stream of a client.
#[derive(Debug, Default)]
struct Stream {
    /// Create requests without a response, in order.
    pending: VecDeque<PendingCreate>,
    watches: BTreeMap<i64, Watch>,
    /// The first watch id that the member has not chosen yet.
    next_id: i64,
    /// Watch id and header revision of a response that lacks fragments.
    unfinished: Option<(i64, i64)>,
    waits: StreamWaits,
}

/// A create request without a response.
#[derive(Debug)]
struct PendingCreate {
    create: pb::WatchCreateRequest,
    /// The ids in the cancel requests that were sent after it.
    cancels: Vec<i64>,
}

/// One watch of a stream.
#[derive(Debug)]
struct Watch {
    create: pb::WatchCreateRequest,
    /// Whether the client has requested to cancel it.
    is_cancel_requested: bool,
    start: i64,
    /// Whether the start revision was in the future when the watch was created.
    started_in_future: bool,
    /// The cursor: every matching event below this revision was delivered.
    next: i64,
    /// Highest revision of a delivered event.
    last: i64,
    /// Highest revision of a progress notification.
    bookmark: i64,
    /// Messages for this watch alone.
    messages: u64,
    /// Revisions below this one have no event that is missing. Speeds up the search for the first.
    examined: i64,
    /// Events of the fragments of an incomplete response.
    fragments_so_far: Vec<Event>,
}

/// A watch with the model's history and a name for messages.
#[derive(Clone, Copy)]
struct WatchContext<'a> {
    model: &'a Model,
    name: &'a str,
    watch: &'a Watch,
}

/// The checker; see the head of this file. The caller numbers the streams.
#[derive(Debug, Default)]
pub struct Watches {
    streams: BTreeMap<u64, Stream>,
}

impl Watches {
    /// A client sends a create request on `stream`.
    pub fn create(&mut self, stream: u64, create: pb::WatchCreateRequest) {
        let stream = self.streams.entry(stream).or_default();
        stream.pending.push_back(PendingCreate { create, cancels: Vec::new() });
        stream.waits.progress = None;
    }

    /// A client requests to cancel a watch.
    pub fn cancel(&mut self, stream: u64, watch_id: i64) {
        let stream = self.streams.entry(stream).or_default();
        if let Some(watch) = stream.watches.get_mut(&watch_id) {
            watch.is_cancel_requested = true;
        }
        stream.pending.iter_mut().for_each(|pending| pending.cancels.push(watch_id));
        stream.waits.progress = None;
    }

    /// The stream has ended.
    pub fn end(&mut self, stream: u64) {
        self.streams.remove(&stream);
    }

    /// A client received `response` on `stream`.
    pub fn response(&mut self, model: &Model, stream: u64, response: &pb::WatchResponse) -> Checked {
        let Some(state) = self.streams.get_mut(&stream) else { return Ok(()) };
        let revision = response.header.as_ref().map_or(0, |header| header.revision);
        if revision > model.revision() {
            violation!(
                "watch:bookmarkable",
                "stream {stream}: a header has revision {revision}, the newest is {}",
                model.revision()
            );
        }
        state.check_fragments(stream, response, revision)?;
        if let Some(watch) = state.watches.get_mut(&response.watch_id) {
            watch.messages += 1;
        }
        if response.created {
            return state.created(stream, response, revision);
        }
        if response.canceled {
            return state.canceled(model, stream, response);
        }
        if response.events.is_empty() && !response.fragment {
            let all = response.watch_id == -1;
            if all {
                state.waits.progress = None;
            }
            for (id, watch) in state.watches.iter_mut().filter(|(id, _)| all || **id == response.watch_id) {
                watch.progress(model, &name(stream, *id), revision)?;
            }
            return Ok(());
        }
        let name = name(stream, response.watch_id);
        let Some(watch) = state.watches.get_mut(&response.watch_id) else {
            violation!("watch:unique", "{name}: events for a watch that does not exist");
        };
        watch.fragments_so_far.extend(response.events.iter().cloned());
        if response.fragment {
            return Ok(());
        }
        let events = std::mem::take(&mut watch.fragments_so_far);
        watch.events(model, &name, &events, revision)
    }

    /// At the end of the run, when every event had time to arrive, no event is missing on open streams.
    pub fn finish(&self, model: &Model) -> Checked {
        for (stream, state) in &self.streams {
            for (id, watch) in &state.watches {
                WatchContext { model, name: &name(*stream, *id), watch }.check_all_delivered()?;
            }
        }
        Ok(())
    }
}

fn name(stream: u64, id: i64) -> String {
    format!("watch {id} of stream {stream}")
}

impl Stream {
    fn created(&mut self, stream: u64, response: &pb::WatchResponse, revision: i64) -> Checked {
        let Some(PendingCreate { create, cancels }) = self.pending.pop_front() else { return Ok(()) };
        self.waits.created += 1;
        if response.canceled {
            return self.check_refused(stream, &create, response);
        }
        self.check_created(stream, &create, response)?;
        let start = if create.start_revision > 0 { create.start_revision } else { revision + 1 };
        let started_in_future = create.start_revision > revision;
        let watch = Watch {
            create,
            is_cancel_requested: cancels.contains(&response.watch_id),
            start,
            started_in_future,
            next: start,
            last: 0,
            bookmark: 0,
            messages: 0,
            examined: start,
            fragments_so_far: Vec::new(),
        };
        self.watches.insert(response.watch_id, watch);
        Ok(())
    }

    fn canceled(&mut self, model: &Model, stream: u64, response: &pb::WatchResponse) -> Checked {
        self.waits.progress = None;
        let Some(watch) = self.watches.remove(&response.watch_id) else { return Ok(()) };
        let name = name(stream, response.watch_id);
        WatchContext { model, name: &name, watch: &watch }.check_cancel(response)
    }
}

impl Watch {
    fn events(&mut self, model: &Model, name: &str, events: &[Event], header: i64) -> Checked {
        WatchContext { model, name, watch: self }.check_response_order(events)?;
        for group in events.chunk_by(|before, after| revision_of(before) == revision_of(after)) {
            let context = WatchContext { model, name, watch: self };
            let revision = revision_of(&group[0]);
            context.check_filter(group)?;
            context.check_not_early(revision)?;
            context.check_start(revision)?;
            context.check_after_bookmark(revision)?;
            context.check_new(revision, group)?;
            context.check_no_gap(revision)?;
            context.check_complete_revision(revision, group)?;
            (self.next, self.last) = (revision + 1, revision);
        }
        WatchContext { model, name, watch: self }.check_header(header)
    }

    /// etcd:W18–W20.
    fn progress(&mut self, model: &Model, name: &str, revision: i64) -> Checked {
        let context = WatchContext { model, name, watch: self };
        context.check_not_early(revision)?;
        context.check_bookmark(revision)?;
        self.bookmark = self.bookmark.max(revision);
        self.next = self.next.max(revision + 1);
        Ok(())
    }
}

impl<'a> WatchContext<'a> {
    /// The first revision from the cursor to `upto` with an event that must have been delivered.
    fn missing(&self, upto: i64) -> Option<i64> {
        self.missing_from(self.watch.next, upto)
    }

    /// The same from revision `from` on.
    fn missing_from(&self, from: i64, upto: i64) -> Option<i64> {
        let mut revisions = self.model.changes(from, upto);
        revisions.find(|(_, changes)| self.expected(changes).next().is_some()).map(|(revision, _)| revision)
    }

    fn expected(&self, changes: &'a [Change]) -> impl Iterator<Item = &'a Change> {
        let watch = self.watch;
        changes.iter().filter(move |change| watch.matches(change.is_delete, &change.kv.key))
    }
}

fn revision_of(event: &Event) -> i64 {
    event.kv.as_ref().map_or(0, |kv| kv.mod_revision)
}

fn key_of(event: &Event) -> &[u8] {
    event.kv.as_ref().map_or(&[], |kv| kv.key.as_ref())
}
