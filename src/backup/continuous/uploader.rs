//! The leader's uploads: the log, and bases between them.

use std::io;
use std::sync::{Arc, Mutex};
use std::time::Duration;

use bytes::Bytes;

use super::Backup;
use super::backlog::Backlog;
use super::clock::{Clock, Reading};
use super::mount;
use super::own_backup::{self, Found};
use crate::backup::archive::{Archive, BackupSettings, End, History, Loss, Object, Saved, Seal, Section};
use crate::raft::{AppliedState, Consensus};
use crate::runtime::{Instant, Runtime, lock, yield_to_io};
use crate::store::codec::log::piece::{self, LogPiece, Mark};
use crate::store::codec::{Encoding, snapshot};
use crate::store::{Caching, LoadError, encode_rows};
use crate::types::{BackupEnd, KeyValue, LogPosition, Revision};

/// Size of a piece of the log, and of a part of a base, without compression.
const OBJECT_BYTES: usize = 4 * 1024 * 1024;
/// Time between two attempts to reach the backup.
const RETRY_PAUSE: Duration = Duration::from_secs(1);
/// Time between two looks at a backup whose key is missing.
const LOCKED_PAUSE: Duration = Duration::from_secs(30);
/// Time for which a base waits for another member's copy of a corrupt value.
const REPAIR_TIMEOUT: Duration = Duration::from_secs(60);
/// Time between two attempts to confirm the leadership.
const CONFIRM_PAUSE: Duration = Duration::from_millis(100);

/// Uploads as long as its member leads.
pub(super) struct Uploader<'a, R: Runtime> {
    consensus: &'a Consensus<R>,
    pub(super) backlog: &'a Backlog,
    pub(super) backup: &'a Backup<R>,
    pub(super) archive: &'a Archive,
    pub(super) settings: &'a BackupSettings,
    pub(super) clock: &'a Mutex<Clock>,
    /// The id under which the cluster is saved; see [`Archive::beginnings`].
    pub(super) cluster_id: u64,
    /// Where the log continues. `None` if another history has to begin.
    place: Option<Place>,
    /// Number of the next history.
    next_number: u32,
    /// Time of the last upload of the log.
    uploaded: Instant,
    /// The records at which the last base has failed, because a value could not be read.
    unreadable: Vec<Revision>,
}

/// The end of the backup.
struct Place {
    history: History,
    section: Section,
    /// Position of the last entry.
    last: LogPosition,
    /// The last mark that this member has saved there.
    own: Option<Mark>,
    /// When this member began or continued the section.
    since: Instant,
    has_base: bool,
    /// Whether the log continues an earlier base, so that it can be restored without this section's.
    has_earlier_base: bool,
    /// Uploads and uncompressed bytes of the log since the section began.
    pieces: usize,
    bytes: u64,
}

impl Place {
    fn new<R: Runtime>(history: History, section: Section, last: LogPosition) -> Place {
        Place {
            history,
            section,
            last,
            own: None,
            since: R::now(),
            has_base: false,
            has_earlier_base: false,
            pieces: 0,
            bytes: 0,
        }
    }
}

impl<'a, R: Runtime> Uploader<'a, R> {
    pub fn new(
        backup: &'a Backup<R>,
        archive: &'a Archive,
        settings: &'a BackupSettings,
        clock: &'a Mutex<Clock>,
    ) -> Self {
        Uploader {
            consensus: &backup.consensus,
            backlog: &backup.backlog,
            backup,
            archive,
            settings,
            clock,
            cluster_id: backup.cluster_id,
            place: None,
            next_number: 1,
            uploaded: R::now(),
            unreadable: Vec::new(),
        }
    }

    /// Never returns.
    pub async fn run(mut self) {
        self.resume().await;
        loop {
            self.report_end();
            if self.is_base_due() && self.can_read_base().await && self.save_base().await {
                self.remove_old().await;
            }
            self.backlog.verification.set_saved(self.saved(), self.backlog.complete_until::<R>());
            self.backlog.sampled.notified().await;
            self.give_up_lost().await;
            self.upload_log(None).await;
        }
    }

    /// Uploads the log from the backup's `end`, which a successor may have moved on, up to the entry `upto`. Returns
    /// whether the backup has that.
    pub async fn finish(mut self, end: BackupEnd, upto: u64) -> bool {
        let history = History { cluster_id: end.cluster_id, number: end.history };
        let End { section, position, .. } = loop {
            match self.archive.end_of(history).await {
                Ok(end) => break end,
                Err(error) => self.failed(&error).await,
            }
        };
        let Some(last) = position else { return false };
        if last.index < upto && self.consensus.has_position(last) {
            sometimes!("a stopping member uploads the rest of its log");
            self.place = Some(Place { has_earlier_base: true, ..Place::new::<R>(history, section, last) });
            self.upload_log(Some(upto)).await;
        }
        self.place.map_or(last, |place| place.last).index >= upto
    }

    /// Tells the members how far the backup restores.
    fn report_end(&self) {
        match self.place.as_ref().filter(|place| place.has_base || place.has_earlier_base) {
            Some(Place { history, last, own, .. }) => {
                let end =
                    BackupEnd { cluster_id: history.cluster_id, history: history.number, index: last.index };
                // The writes that an earlier leader has left may be older than all of this member's marks.
                self.backup.health.saved(end, own.map(|_| self.backlog.complete_until::<R>()));
            }
            None => self.backup.health.doubt_end(),
        }
    }

    /// What can be restored, as far as this member knows.
    fn saved(&self) -> Option<(Saved, Option<Mark>)> {
        let Place { history, section, last, own, .. } = self.place.as_ref().filter(|place| place.has_base)?;
        assert!(
            own.is_none_or(|mark| mark.index <= last.index),
            "the backup has the entry of each saved mark"
        );
        Some((Saved { history: *history, section: *section, last: last.index }, *own))
    }

    /// Makes a new base due if the current one or its log was found lost, or hidden.
    async fn give_up_lost(&mut self) {
        let Some((lost, loss)) = self.backlog.verification.take_lost() else { return };
        let Some(place) = self.place.as_mut().filter(|place| place.section == lost.section) else { return };
        match loss {
            Loss::Base => (place.has_base, place.has_earlier_base) = (false, false),
            Loss::Log => self.place = None,
            Loss::Shared => {
                self.backlog.failures.increment();
                self.backup.health.doubt_end();
                tracing::error!(
                    "another cluster with the same ID writes to the backup; give each its own --backup-url"
                );
                return self.resume().await;
            }
            Loss::Hidden { by } => {
                (place.has_base, self.next_number) = (false, by.number.saturating_add(1));
                tracing::warn!(%by, "a deposed leader has written to the backup; saving the full state again");
                return;
            }
        }
        self.backlog.failures.increment();
        sometimes!("the backup has lost objects");
        tracing::error!(lost = ?loss, "backup objects were removed or corrupted; saving the full state again");
    }

    async fn write(
        &self,
        history: History,
        section: Section,
        object: Object,
        content: Vec<u8>,
    ) -> io::Result<()> {
        self.check_mount().await?;
        self.archive.write::<R>(history, section, object, content).await?;
        self.backup.health.clear_obstacle();
        Ok(())
    }

    async fn check_mount(&self) -> io::Result<()> {
        mount::check(&self.backup.disk, &*self.settings.store, self.backup.health.end().is_some()).await
    }

    /// Reports a failure, and waits.
    async fn failed(&self, error: &io::Error) {
        self.backlog.failures.increment();
        self.backup.health.note_failure(R::now());
        tracing::warn!(%error, "the backup cannot be reached; will retry");
        R::sleep(RETRY_PAUSE).await;
    }

    /// Finds the cluster's backup. If its last base has another key, that does not count as a base.
    async fn find(&self) -> io::Result<Found> {
        self.check_mount().await?;
        let known = self.backup.health.end().map(|end| end.cluster_id);
        let mut found = own_backup::find(self.consensus, self.archive, self.backup.cluster_id, known).await?;
        if let Found::Own(end) = &mut found
            && !self.settings.other_keys.is_empty()
            && self.archive.seal_of(end.history, end.section).await? != Some(Seal::Current)
        {
            sometimes!("the key of the backup is rotated");
            end.has_base = false;
        }
        Ok(found)
    }

    /// Reports that the backup of `cluster_id` needs another key, and waits.
    async fn locked_out(&self, cluster_id: u64) {
        self.backlog.failures.increment();
        self.backup.health.note_locked();
        tracing::error!(
            backup = format!("{cluster_id:x}"),
            "the backup is encrypted with a key that this member lacks, so it uploads nothing; add that key to \
             --backup-key-file, or choose another --backup-url"
        );
        R::sleep(LOCKED_PAUSE).await;
    }

    /// Finds the place where the backup ends, if this member's log continues there.
    async fn resume(&mut self) {
        self.place = None;
        self.backlog.verification.set_saved(None, R::now());
        let (cluster_id, end) = loop {
            match self.find().await {
                Ok(Found::Own(end)) => break (end.history.cluster_id, Some(end)),
                Ok(Found::Free(cluster_id)) => break (cluster_id, None),
                Ok(Found::Locked(cluster_id)) => self.locked_out(cluster_id).await,
                Err(error) => self.failed(&error).await,
            }
        };
        self.backup.health.clear_obstacle();
        self.cluster_id = cluster_id;
        self.next_number = end.map_or(1, |end| end.history.number.saturating_add(1));
        if self.cluster_id != self.backup.cluster_id {
            tracing::warn!(
                own = format!("{:x}", self.cluster_id),
                "this cluster is saved under a different ID"
            );
        }
        let Some(End { history, section, position, has_base, pieces }) = end else { return };
        let is_known = |end: BackupEnd| (end.cluster_id, end.history) == (history.cluster_id, history.number);
        let has_earlier_base = self.backup.health.end().is_some_and(is_known);
        match position.filter(|last| self.consensus.has_position(*last)) {
            Some(last) => {
                sometimes!("a new leader continues the backup");
                // A stopping leader may have saved this term's first entry too, and no other may follow.
                let mark =
                    self.consensus.applied_state().map(|applied| self.backlog.sample::<R>(&applied, true));
                let own = mark.filter(|mark| mark.index == last.index);
                self.backlog.saved(last.index);
                self.place = Some(Place {
                    own,
                    has_base,
                    has_earlier_base,
                    pieces,
                    ..Place::new::<R>(history, section, last)
                });
            }
            None => tracing::warn!("the log does not continue the backup, so there is a gap between them"),
        }
    }

    fn is_base_due(&self) -> bool {
        let Some(place) = &self.place else { return true };
        let limits = &self.settings.bases;
        // The section's own time may be wrong, too.
        let age_ms = lock(self.clock).earliest_ms(Reading::take::<R>()).saturating_sub(place.section.time_ms);
        let age = Duration::from_millis(age_ms.max(0).cast_unsigned()).max(R::now() - place.since);
        let is_old = place.pieces > 0 && age > Duration::from_millis(limits.age_ms);
        // The size of the state matters only if the log is long.
        let is_long = || {
            let state = self.consensus.applied_state().map_or(0, |applied| applied.view.size_bytes());
            place.bytes > state.saturating_mul(2)
        };
        !place.has_base
            || place.pieces >= limits.pieces
            || is_old
            || (place.bytes > limits.bytes && is_long())
    }

    /// Uploads the log up to index `upto`, or up to the newest sample.
    async fn upload_log(&mut self, upto: Option<u64>) {
        let Some(upto) = upto.or(self.backlog.newest()) else { return };
        self.uploaded = R::now();
        while let Some(place) = &self.place
            && place.last.index < upto
        {
            let (history, section, previous) = (place.history, place.section, place.last);
            let max_bytes = if buggify!("short piece of the backup's log") { 1 } else { OBJECT_BYTES };
            let first = previous.index + 1;
            let entries = match self.consensus.read_log(first, upto, max_bytes).await {
                Ok(entries) if !entries.is_empty() => entries,
                read => {
                    let error = read.err().map(|error| error.to_string());
                    tracing::warn!(first, error, "the log does not continue the backup, so it has a gap");
                    self.place = None;
                    return;
                }
            };
            let mut piece = LogPiece { previous, marks: Vec::new(), entries };
            let last = piece.last();
            assert_eq!(
                last.index,
                previous.index + piece.entries.len() as u64,
                "a piece continues the log without a gap"
            );
            assert!(last.index <= upto, "only applied entries are uploaded");
            piece.marks = self.backlog.marks(previous.index, last.index);
            let own = piece.marks.last().copied();
            let indexes = piece.marks.iter().map(|mark| mark.index);
            assert!(
                [previous.index]
                    .into_iter()
                    .chain(indexes)
                    .chain([last.index + 1])
                    .is_sorted_by(|a, b| a < b),
                "a piece marks only its own entries, in order"
            );
            let (content, bytes) = self.encode_log(piece).await;
            self.store(history, section, Object::Log { first, last: last.index }, content).await;
            self.backlog.saved(last.index);
            self.consensus.keep_log(Some(self.backlog.first_needed()));
            if let Some(place) = &mut self.place {
                (place.last, place.pieces, place.bytes) = (last, place.pieces + 1, place.bytes + bytes);
                place.own = own.or(place.own);
            }
            self.report_end();
        }
    }

    /// The object with `piece`, and its size without compression.
    async fn encode_log(&self, piece: LogPiece) -> (Vec<u8>, u64) {
        let encoding = self.consensus.applied_state().map(|applied| Encoding::of(&applied.view));
        let encode = move || {
            let plain = piece::encode(&piece);
            let bytes = plain.len() as u64;
            (if encoding == Some(Encoding::Compressed) { piece::compress(&plain) } else { plain }, bytes)
        };
        // Besides other work: a piece of a busy log has thousands of entries.
        R::spawn_blocking("encode log", encode).await.expect("the log is encoded")
    }

    /// Uploads the log if it is time. Called between other uploads.
    pub(super) async fn upload_log_if_due(&mut self) {
        if R::now() - self.uploaded >= Duration::from_millis(self.settings.interval_ms) {
            self.upload_log(None).await;
        }
    }

    /// Stores an object, however often it takes.
    async fn store(&self, history: History, section: Section, object: Object, content: Vec<u8>) {
        while let Err(error) = self.write(history, section, object, content.clone()).await {
            self.failed(&error).await;
        }
    }

    /// False while a base would fail where the last one has. Each attempt would leave its parts in the backup.
    async fn can_read_base(&mut self) -> bool {
        let Some(applied) = self.consensus.applied_state() else { return false };
        let left: Vec<KeyValue> =
            self.unreadable.iter().filter_map(|at| applied.view.record_at(*at)).cloned().collect();
        drop(applied);
        let is_readable = self.consensus.values().load(&left, Caching::Bypass).await.is_ok();
        if is_readable {
            self.unreadable.clear();
        } else {
            self.backlog.failures.increment();
        }
        is_readable
    }

    /// Begins the section whose base is `applied`.
    async fn begin_base(&mut self, applied: &AppliedState) -> (History, Section) {
        let (mark, position) = (self.backlog.sample::<R>(applied, true), applied.position);
        // The section before has the log up to here.
        self.upload_log(Some(position.index)).await;
        assert!(
            self.place.as_ref().is_none_or(|place| place.last.index >= position.index),
            "the log of a section reaches the next base"
        );
        let section = Section { index: mark.index, revision: mark.revision, time_ms: mark.time_ms };
        let head = LogPiece { previous: position, marks: vec![mark], entries: Vec::new() };
        let history = self.begin_section(section, piece::encode(&head)).await;
        assert_eq!(history.number.saturating_add(1), self.next_number, "a base goes into the newest history");
        self.backlog.saved(position.index);
        let is_restorable =
            |place: &Place| place.history == history && (place.has_base || place.has_earlier_base);
        let has_earlier_base = self.place.as_ref().is_some_and(is_restorable);
        self.place =
            Some(Place { own: Some(mark), has_earlier_base, ..Place::new::<R>(history, section, position) });
        sometimes!("a base of the backup has its head and nothing else");
        (history, section)
    }

    /// Saves the whole state, and begins a section of the log with it. Returns whether the base is complete: it is not
    /// if there was a gap in the log meanwhile.
    async fn save_base(&mut self) -> bool {
        let Some(applied) = self.consensus.applied_state() else { return false };
        let (history, section) = self.begin_base(&applied).await;
        let applied = applied.without_compacted::<R>().await;
        let view = &applied.view;
        let (mut head, mut records) = (applied.head_chunks::<R>().await, view.records());
        let (mut content, mut part, mut rows, mut is_last) = (Vec::new(), 0, 0, false);
        // A reader may decompress a whole part.
        let (mut plain_bytes, encoding) = (0, Encoding::of(view));
        while !is_last {
            let chunks = match head.next() {
                Some(chunk) => vec![chunk],
                None => {
                    let run = snapshot::next_run(&mut records, encoding);
                    (rows, is_last) = (rows + run.len() as u64, run.is_empty());
                    plain_bytes += run.iter().map(KeyValue::data_bytes).sum::<usize>();
                    if is_last {
                        vec![snapshot::end_chunk(rows, view.digest())]
                    } else {
                        let Some(chunks) = self.encode_rows(run.into(), encoding).await else { return false };
                        chunks
                    }
                }
            };
            chunks.iter().for_each(|chunk| content.extend_from_slice(chunk));
            if is_last || content.len().max(plain_bytes) >= OBJECT_BYTES || buggify!("short part of a base") {
                (part, plain_bytes) = (part + 1, 0);
                self.store_part(history, section, Object::Base { part, is_last }, &content).await;
                content.clear();
            }
            if self.place.as_ref().is_none_or(|place| place.section != section) {
                return false;
            }
            // Requests come first.
            yield_to_io::<R>().await;
        }
        if let Some(place) = &mut self.place {
            assert!(part > 0 && content.is_empty(), "a base counts only once all of it is stored");
            place.has_base = true;
        }
        self.report_end();
        tracing::info!(revision = section.revision, "saved the full state to the backup");
        true
    }

    /// The chunks of `records`. `None` if a value is lost, or missing for a minute. The log is uploaded meanwhile.
    async fn encode_rows(&mut self, records: Arc<[KeyValue]>, encoding: Encoding) -> Option<Vec<Bytes>> {
        let began = R::now();
        let error = loop {
            match encode_rows(self.consensus.values(), records.clone(), encoding).await {
                Ok(chunks) => return Some(chunks),
                Err(LoadError::Unavailable(_)) if R::now() - began < REPAIR_TIMEOUT => {
                    R::sleep(RETRY_PAUSE).await
                }
                Err(error) => break error,
            }
            self.upload_log_if_due().await;
        };
        self.backlog.failures.increment();
        tracing::error!(%error, "the backup gets only the log until this value is repaired or compacted");
        self.unreadable = records.iter().map(KeyValue::revision).collect();
        None
    }

    /// Stores the `head` of a base. Returns its history, which is a new one after a gap or if another hides it.
    ///
    /// A restore takes the newest history that has a complete base, so a deposed leader must not complete one. If this
    /// member still leads once the head is stored, every successor finds it. The first check only avoids useless heads.
    async fn begin_section(&mut self, section: Section, head: Vec<u8>) -> History {
        let object = Object::Base { part: 0, is_last: false };
        if let Some(Place { history, .. }) = self.place
            && history.number.saturating_add(1) == self.next_number
        {
            self.store(history, section, object, head).await;
            return history;
        }
        let history = History { cluster_id: self.cluster_id, number: self.next_number };
        self.next_number = self.next_number.saturating_add(1);
        self.confirm_leadership().await;
        sometimes!("a leader begins a history of the backup after a gap", history.number > 1);
        self.store(history, section, object, head).await;
        self.confirm_leadership().await;
        history
    }

    /// Never completes if this member has a successor.
    async fn confirm_leadership(&self) {
        mutant!(DeposedLeaderBeginsHistory => return);
        while self.consensus.read_index_here().await.is_err() {
            R::sleep(CONFIRM_PAUSE).await;
        }
    }

    /// Stores a part of a base. The log goes on meanwhile.
    async fn store_part(&mut self, history: History, section: Section, object: Object, content: &[u8]) {
        while let Err(error) = self.write(history, section, object, content.to_vec()).await {
            self.failed(&error).await;
            self.upload_log_if_due().await;
        }
        self.upload_log_if_due().await;
    }
}
