//! The journal: who has caused each revision that is not compacted, and when (docs/operate/tenants.md).
//!
//! It is no part of the replicated state. Each member notes what it applies, with its own clock, and writes that to a
//! file once a second without a sync. So a member may lack notes, or have late times, and `etched util history` asks all.

mod notes;

use std::io;
use std::sync::Arc;
use std::time::Duration;

use notes::{Chronicle, Notes};

use super::Node;
use super::api::{Header, RequestContext};
use crate::runtime::channel::Notify;
use crate::runtime::sync::Mutex;
use crate::runtime::sync::atomic::{AtomicBool, Ordering};
use crate::runtime::{BlockFile, Disk, Either, OpenMode, Runtime, SideJob, lock, select, timeout};
use crate::state::insight::history::{Author, Inquiry};
use crate::state::insight::pb::HistoryResponse;
use crate::state::{Applied, State, View};
use crate::store::codec::journal::{Block, SLOT_BYTES, decode, encode};
use crate::types::{Envelope, Error};

const FILE: &str = "journal";
const SAVE_PAUSE: Duration = Duration::from_secs(1);

pub(super) struct Journal {
    /// The id of the data directory.
    directory: u64,
    notes: Mutex<Notes>,
    /// False until the member has caught up after its start. Before that, it applies entries of any age.
    is_on_time: AtomicBool,
    /// Notified after a batch with notes.
    changed: Notify,
    /// Held during a save, so that an older copy of a block does not overtake a newer one.
    saving: tokio::sync::Mutex<()>,
}

impl Journal {
    /// Begins without notes if the file cannot be read.
    pub async fn open<R: Runtime>(disk: &R::Disk, directory: u64) -> Journal {
        let disk = disk.clone();
        let slots = R::spawn_blocking(FILE, move || read(&disk, directory)).await;
        Journal {
            directory,
            notes: Mutex::new(Notes::load(slots.ok().and_then(Result::ok).unwrap_or_default())),
            is_on_time: AtomicBool::new(false),
            changed: Notify::new(),
            saving: Default::default(),
        }
    }

    pub fn has_caught_up(&self) {
        self.is_on_time.store(true, Ordering::Relaxed);
    }

    /// Notes the revisions of a command that has led to `state`.
    pub fn note<R: Runtime>(&self, state: &State, envelope: &Envelope, applied: &Applied) {
        let Some((author, event)) = Author::of(envelope).zip(applied.events.first()) else { return };
        let time_ms = self.is_on_time.load(Ordering::Relaxed).then(|| R::wall_time().milliseconds());
        let (first, mut notes) = (event.kv.revision().main, lock(&self.notes));
        // A start applies entries again, and keeps their notes. Later, only an unsynced log can have lost revisions.
        if time_ms.is_some() && first < notes.end() {
            notes.truncate(first);
        }
        for revision in first.max(notes.end())..=applied.revision {
            notes.push(revision, author, time_ms, || author.user_name(state));
        }
    }

    /// Follows a batch. Frees what a compaction has made useless.
    pub fn published(&self, view: &View, has_events: bool) {
        if has_events {
            self.changed.notify_one();
        }
        lock(&self.notes).forget_before(view.compact_revision());
    }

    async fn save<R: Runtime>(&self, disk: &R::Disk) -> io::Result<()> {
        let _one_at_a_time = self.saving.lock().await;
        let (blocks, disk, directory) = (lock(&self.notes).unsaved(), disk.clone(), self.directory);
        let Some(end) = blocks.last().map(|(_, block)| block.end()) else { return Ok(()) };
        R::spawn_blocking(FILE, move || write(&disk, directory, &blocks))
            .await
            .map_err(io::Error::other)??;
        lock(&self.notes).note_saved(end);
        Ok(())
    }
}

fn read(disk: &impl Disk, directory: u64) -> io::Result<Vec<Option<Block>>> {
    let (file, mut slot) = (disk.block_file(FILE, OpenMode::Read)?, [0; SLOT_BYTES]);
    let offsets = (0..file.len()?).step_by(SLOT_BYTES);
    Ok(offsets
        .map(|offset| file.read_exact_at(offset, &mut slot).ok().and_then(|()| decode(directory, &slot)))
        .collect())
}

fn write(disk: &impl Disk, directory: u64, blocks: &[(usize, Arc<Block>)]) -> io::Result<()> {
    let file = disk.block_file(FILE, OpenMode::Create)?;
    blocks.iter().try_for_each(|(slot, block)| {
        file.write_all_at((slot * SLOT_BYTES) as u64, &encode(directory, block))
    })
}

/// Saves new notes until the node stops.
pub(super) async fn run<R: Runtime>(node: Node<R>) {
    let journal = &node.inner.journal;
    let due = || async {
        journal.changed.notified().await;
        R::sleep(SAVE_PAUSE).await;
    };
    while let Either::Second(()) = select(node.stopping(), due()).await {
        // A full disk has its alarm. The next write tries again.
        if journal.save::<R>(&node.inner.disk).await.is_err() {
            SideJob::Maintenance.count_error();
        }
    }
}

impl<R: Runtime> Node<R> {
    /// Saves the last notes of a member that has stopped applying.
    pub(super) async fn close_journal(&self) {
        let _ = timeout::<R, _>(SAVE_PAUSE, self.inner.journal.save::<R>(&self.inner.disk)).await;
    }

    /// Insight.History. Errors: TooManyRequests, Stopped; as those of a linearizable read of the range.
    pub(crate) async fn history(
        &self,
        inquiry: Inquiry,
        times_ms: Vec<i64>,
        context: RequestContext,
    ) -> Result<(HistoryResponse, Header), Error> {
        self.read_barrier(context).await?.permit_range(context.login, &inquiry.range)?;
        let (_scan, journal) = (self.begin_scan(None, context).await?, self.inner.journal.clone());
        let survey = self.survey(context, move |view| {
            view.permit_range(context.login, &inquiry.range)?;
            let chronicle = lock(&journal.notes).copy();
            Ok((answer(view, &chronicle, &inquiry, &times_ms), view.revision()))
        });
        let ((response, examined), revision) = survey.await??;
        self.note_scan(examined, response.writes.len() as i64);
        Ok((HistoryResponse { members: self.member_states(), ..response }, self.header(revision)))
    }
}

/// With the number of records that were examined.
fn answer(view: &View, chronicle: &Chronicle, inquiry: &Inquiry, times_ms: &[i64]) -> (HistoryResponse, u64) {
    let (mut writes, examined) = inquiry.writes(view);
    let more = writes.len() > inquiry.limit;
    writes.drain(..usize::from(more));
    for write in &mut writes {
        if let Some((author, user, time_ms)) = chronicle.get(write.revision) {
            author.sign(write, user.to_owned(), view.member_list());
            write.time_ms = time_ms;
        }
    }
    let moments = times_ms.iter().map(|time_ms| chronicle.moment(*time_ms, view.revision())).collect();
    let first_revision = view.compact_revision().max(1);
    (HistoryResponse { writes, more, first_revision, moments, ..HistoryResponse::default() }, examined)
}
