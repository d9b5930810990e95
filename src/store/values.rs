//! Reads saved values for tasks that must not block, and gets those that the disk has lost from other members.
//!
//! Values are read in batches, and neighbours with one call. What the page cache has is copied on the caller's thread, up
//! to 512 KiB per turn. The rest is read on another thread, and announced to the kernel first, so that the disk fetches
//! it in parallel. A record is identical on all members, so a corrupt value is requested from them by revision.

use std::collections::BTreeSet;
use std::marker::PhantomData;
use std::sync::atomic::{AtomicBool, AtomicUsize, Ordering};
use std::sync::{Arc, Mutex};
use std::time::Duration;

use bytes::Bytes;
use futures_util::StreamExt;
use futures_util::stream::FuturesUnordered;
use tokio::sync::Semaphore;

use super::checkpoint::{Activity, Cache, Garbage};
use super::cluster::Cluster;
use super::codec::repair::{self, Found};
use crate::metrics::Page;
use crate::runtime::{Instant, Runtime, lock, timeout, yield_to_io};
use crate::state::View;
use crate::types::{KeyValue, Reads, Revision, Unread, Value, ValueBatch};

/// Batches that are read at the same time. Each takes a thread.
const MAX_READS: usize = 16;
/// What the caller's thread copies from the operating system's cache and decompresses in one turn. Larger batches go to
/// another thread.
const TURN_BYTES: usize = 512 * 1024;
/// The values that one question asks for, unless there is only one.
const QUESTION_BYTES: usize = 512 * 1024;
const QUESTION_RECORDS: usize = 1024;
/// The time for an answer, besides that for its values on a slow link.
const QUESTION_TIMEOUT: Duration = Duration::from_secs(2);
const SLOW_LINK_BYTES_PER_SECOND: f64 = 64_000.0;
/// Time until a member that could not answer is asked again, while another one is silent.
const QUESTION_PAUSE: Duration = Duration::from_millis(100);
/// Questions of other members that are answered at the same time. Their connections may stall, so they never get all reads.
const MAX_ANSWERS: usize = MAX_READS / 2;
/// Lost values that are remembered, and that an error names.
const MAX_REMEMBERED: usize = 4096;
const MAX_NAMED: usize = 5;
/// Time between two reports of values that may yet be repaired.
const REPORT_INTERVAL: Duration = Duration::from_secs(10);

/// Whether values that are read go into the cache.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Caching {
    /// For what clients ask for.
    Fill,
    /// For what they ask for in bulk, which would displace everything else.
    Scan,
    /// The same for the member's own work, which the metrics of the cache leave out.
    Bypass,
}

/// Why values are not at hand. The text names their keys.
#[derive(Clone, Debug, thiserror::Error)]
#[error("{0}")]
pub(crate) enum LoadError {
    /// Another attempt may succeed.
    Unavailable(Arc<str>),
    /// No member has a good copy.
    Lost(Arc<str>),
    /// The others have compacted the records, which this member will do when it has caught up. Or it has done so,
    /// and revoked the reader's hold.
    Compacted(Arc<str>),
}

/// The same for one value. Of the verdicts of several members, the last in this order counts.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
enum Missing {
    Lost,
    Unavailable,
    Compacted,
}

/// A released value is not damaged, so no other member is asked for it.
fn require_held(unread: &Unread) -> Result<(), LoadError> {
    sometimes!("a reader misses a compacted value", unread.is_released());
    if unread.is_released() { Err(LoadError::Compacted(unread.to_string().into())) } else { Ok(()) }
}

/// The only way from async code to a value on the disk.
pub(crate) struct Values<R: Runtime> {
    activity: Arc<Activity>,
    cache: Arc<Cache>,
    reads: Arc<Semaphore>,
    answers: Semaphore,
    /// Counts what callers have read on their own threads.
    copied_bytes: AtomicUsize,
    peers: Arc<dyn Cluster>,
    lost: Mutex<BTreeSet<Revision>>,
    /// The corrupt values that have started a scrub. Each does so once, because the scrub finds it again.
    suspects: Mutex<BTreeSet<Revision>>,
    /// False only if `lost` is empty.
    has_lost: AtomicBool,
    last_report: Mutex<Option<Instant>>,
    runtime: PhantomData<R>,
}

impl<R: Runtime> Values<R> {
    pub(super) fn new(activity: Arc<Activity>, cache: Arc<Cache>, peers: Arc<dyn Cluster>) -> Self {
        let (reads, (lost, has_lost, last_report)) =
            (Arc::new(Semaphore::new(MAX_READS)), Default::default());
        let answers = Semaphore::new(MAX_ANSWERS);
        Values {
            activity,
            cache,
            reads,
            answers,
            copied_bytes: AtomicUsize::new(0),
            peers,
            lost,
            suspects: Mutex::default(),
            has_lost,
            last_report,
            runtime: PhantomData,
        }
    }

    pub fn cache(&self) -> &Arc<Cache> {
        &self.cache
    }

    /// For a response of `bytes`.
    pub fn caching_for(&self, bytes: usize) -> Caching {
        if bytes as u64 > self.cache.capacity() / 2 { Caching::Scan } else { Caching::Fill }
    }

    pub fn garbage(&self) -> &Garbage {
        &self.activity.garbage
    }

    /// The disk space of the tables in the manifest.
    pub fn table_bytes(&self) -> u64 {
        let (live, garbage) = self.activity.live_and_garbage_bytes();
        live + garbage
    }

    /// Has the held tables removed soon if the disk is short of space.
    pub fn sweep_soon(&self) {
        self.activity.rewrite_due.notify_one();
    }

    /// Runs `work`, which reads values, on another thread.
    async fn blocking<T: Send + 'static>(&self, work: impl FnOnce() -> T + Send + 'static) -> T {
        let permit = self.reads.clone().acquire_owned().await.expect("the semaphore stays open");
        // The permit ends with the work, also if the caller is cancelled.
        let done = R::spawn_blocking("values", move || (work(), permit).0).await;
        done.unwrap_or_else(|_| R::crash("reading values panicked"))
    }

    /// Loaded copies of `records`, whose size the caller must bound.
    pub async fn load(&self, records: &[KeyValue], caching: Caching) -> Result<Vec<KeyValue>, LoadError> {
        self.load_each(records, caching).await.into_iter().collect()
    }

    pub(super) async fn load_each(
        &self,
        records: &[KeyValue],
        caching: Caching,
    ) -> Vec<Result<KeyValue, LoadError>> {
        let in_memory = |record: &KeyValue| match caching {
            _ if record.is_loaded() => Some(record.clone()),
            Caching::Fill | Caching::Scan => record.cached().map(|value| record.loaded(value)),
            Caching::Bypass => record.load(Reads::Cached).ok(),
        };
        let found: Vec<Option<KeyValue>> = records.iter().map(in_memory).collect();
        let missing = records.iter().zip(&found).filter(|(_, found)| found.is_none());
        let mut read =
            self.read(missing.map(|(record, _)| record.clone()).collect(), caching).await.into_iter();
        found.into_iter().map(|found| found.map_or_else(|| read.next().expect("one for each"), Ok)).collect()
    }

    async fn read(&self, records: Vec<KeyValue>, caching: Caching) -> Vec<Result<KeyValue, LoadError>> {
        if records.is_empty() {
            return Vec::new();
        }
        let began = R::now();
        let read = self.read_batch(records, caching).await;
        if caching != Caching::Bypass {
            sometimes!("a request waits for a value on the disk");
            self.activity.misses.add_size(read.len());
            self.activity.read_seconds.observe_time(R::now() - began);
        }
        let unread: Vec<&Unread> =
            read.iter().filter_map(|read| read.as_ref().err()).filter(|it| !it.is_released()).collect();
        let mut repaired =
            if unread.is_empty() { Vec::new() } else { Box::pin(self.repair(&unread)).await }.into_iter();
        let mut repair = |unread| require_held(&unread).and_then(|()| repaired.next().expect("one for each"));
        read.into_iter().map(|read| read.or_else(&mut repair)).collect()
    }

    async fn read_batch(&self, records: Vec<KeyValue>, caching: Caching) -> Vec<Result<KeyValue, Unread>> {
        let bytes: usize = records.iter().map(KeyValue::value_len).sum();
        let (cache, wanted) =
            (self.cache.clone(), if caching == Caching::Fill { records.clone() } else { Vec::new() });
        let finish = move |batch: ValueBatch| {
            let read = batch.finish();
            cache.yield_to_packs();
            for (record, loaded) in wanted.iter().zip(&read) {
                loaded.iter().for_each(|loaded| cache.offer(record, loaded));
            }
            read
        };
        let read = |mut batch: ValueBatch| {
            batch.read_cached();
            batch
        };
        if bytes > TURN_BYTES {
            return self.blocking(move || finish(read(ValueBatch::new(records)))).await;
        }
        let mut batch = ValueBatch::new(records);
        let bytes = bytes + batch.packed_bytes();
        if bytes > TURN_BYTES {
            return self.blocking(move || finish(read(batch))).await;
        }
        // Callers read batch after batch.
        if self.copied_bytes.fetch_add(bytes, Ordering::Relaxed) % TURN_BYTES + bytes >= TURN_BYTES {
            yield_to_io::<R>().await;
        }
        if batch.read_cached() { finish(batch) } else { self.blocking(move || finish(batch)).await }
    }

    /// Runs `work` on another thread, and again after each value that it has failed to read is repaired.
    pub async fn with<T: Send + 'static>(
        &self,
        work: impl Fn() -> Result<T, Unread> + Send + Sync + 'static,
    ) -> Result<T, LoadError> {
        let work = Arc::new(work);
        loop {
            let attempt = work.clone();
            match self.blocking(move || attempt()).await {
                Ok(result) => return Ok(result),
                Err(unread) => self.recover(&unread).await?,
            }
        }
    }

    /// Makes the value readable for as long as its record is needed.
    pub async fn recover(&self, unread: &Unread) -> Result<(), LoadError> {
        require_held(unread)?;
        let loaded = self.repair(&[unread]).await.pop().expect("one for each")?;
        unread.record.keep(&loaded);
        Ok(())
    }

    /// Gets the values from other members, and has the tables with corrupt ones rewritten.
    async fn repair(&self, unread: &[&Unread]) -> Vec<Result<KeyValue, LoadError>> {
        let mut copies = Vec::with_capacity(unread.len());
        while copies.len() < unread.len() {
            let (rest, mut bytes) = (&unread[copies.len()..], 0);
            let fits = |unread: &&&Unread| {
                bytes += unread.record.value_len();
                bytes <= QUESTION_BYTES
            };
            let count = rest.iter().take(knob!(QUESTION_RECORDS, 2)).take_while(fits).count().max(1);
            copies.extend(self.ask(&rest[..count]).await);
        }
        let unrepaired =
            unread.iter().zip(&copies).filter(|(unread, copy)| unread.is_damage() && copy.is_err());
        self.suspect(unrepaired.map(|(unread, _)| unread.record.revision()));
        let with = |is_lost: bool| {
            let failed = unread
                .iter()
                .zip(&copies)
                .filter(move |(_, copy)| matches!(copy, Err(why) if (*why == Missing::Lost) == is_lost));
            failed.map(|(unread, _)| *unread).collect::<Vec<&Unread>>()
        };
        let (lost, unavailable) = (self.report_lost(&with(true)), self.report_unavailable(&with(false)));
        let outcome = |(unread, copy): (&&Unread, Result<KeyValue, Missing>)| match copy {
            Ok(loaded) => {
                sometimes!("a value is repaired with another member's copy");
                lock(&self.lost).remove(&loaded.revision());
                lock(&self.suspects).remove(&loaded.revision());
                self.activity.repaired_values.increment();
                unread
                    .record
                    .place()
                    .filter(|_| unread.is_damage())
                    .inspect(|place| place.file.note_damage());
                Ok(loaded)
            }
            Err(Missing::Lost) => Err(LoadError::Lost(lost.clone())),
            Err(Missing::Compacted) if unread.is_damage() => Err(LoadError::Compacted(unavailable.clone())),
            Err(_) => Err(LoadError::Unavailable(unavailable.clone())),
        };
        unread.iter().zip(copies).map(outcome).collect()
    }

    /// Starts a scrub, which repairs these values if it can, and finds what else the damage has hit.
    fn suspect(&self, corrupt: impl IntoIterator<Item = Revision>) {
        let mut suspects = lock(&self.suspects);
        for revision in corrupt {
            if suspects.len() < MAX_REMEMBERED && suspects.insert(revision) {
                self.activity.scrub_due.notify_one();
            }
        }
    }

    /// Whether the store has a value of which no member has a good copy.
    pub fn has_lost(&self) -> bool {
        !lock(&self.lost).is_empty()
    }

    /// Loaded copies from other members. Ends when all are there, or when the first question to each member has ended.
    /// Those that fail are asked again meanwhile, so a silent member does not hold up the retry.
    async fn ask(&self, unread: &[&Unread]) -> Vec<Result<KeyValue, Missing>> {
        let own =
            |unread: &&Unread| Err(if unread.is_damage() { Missing::Lost } else { Missing::Unavailable });
        let mut copies: Vec<_> = unread.iter().map(own).collect();
        let peers = &self.peers;
        let question = repair::encode_question(unread.iter().map(|unread| unread.record.revision()));
        let bytes: usize = unread.iter().map(|unread| unread.record.value_len()).sum();
        let limit = QUESTION_TIMEOUT + Duration::from_secs_f64(bytes as f64 / SLOW_LINK_BYTES_PER_SECOND);
        let ask = async |member: u64, is_retry: bool| {
            if is_retry {
                R::sleep(QUESTION_PAUSE).await;
            }
            (member, timeout::<R, _>(limit, peers.ask_for_values(member, question.clone())).await.flatten())
        };
        let mut awaited = peers.others();
        let mut answers: FuturesUnordered<_> = awaited.iter().map(|member| ask(*member, false)).collect();
        while !awaited.is_empty() && copies.iter().any(Result::is_err) {
            let (member, answer) = answers.next().await.expect("each awaited member has a question");
            awaited.retain(|other| *other != member);
            let found =
                answer.as_deref().and_then(|answer| repair::decode_answer(answer).ok()).unwrap_or_default();
            if take_copies(&mut copies, unread, &found) && !mutant!(SilentPeerDelaysRepair) {
                answers.push(ask(member, true));
            }
        }
        copies
    }

    fn report_lost(&self, unread: &[&Unread]) -> Arc<str> {
        let Some(cause) = describe(unread) else { return Arc::default() };
        let text = format!(
            "{cause}, and no other member has a good copy; restore the cluster from a backup, or put or delete these \
             keys and compact (docs/operate/recover.md, \"Lost values\")"
        );
        let mut lost = lock(&self.lost);
        for unread in unread {
            if lost.len() < MAX_REMEMBERED && lost.insert(unread.record.revision()) {
                sometimes!("all copies of a value are corrupt");
                self.has_lost.store(true, Ordering::Relaxed);
                let text = format!("{unread}, and no other member has a good copy");
                tracing::error!(
                    error = text,
                    "a value is lost; see docs/operate/recover.md, \"Lost values\""
                );
            }
        }
        text.into()
    }

    fn report_unavailable(&self, unread: &[&Unread]) -> Arc<str> {
        let Some(cause) = describe(unread) else { return Arc::default() };
        let mut last = lock(&self.last_report);
        if last.is_none_or(|last| R::now() - last >= REPORT_INTERVAL) {
            *last = Some(R::now());
            tracing::error!(
                error = cause,
                "values cannot be read until another member sends its copy; check the disk"
            );
        }
        cause.into()
    }

    /// The first of `records` whose values were found to be lost.
    pub fn known_lost<'a>(&self, records: impl Iterator<Item = &'a KeyValue>) -> Vec<KeyValue> {
        // The test takes no lock, because every response passes here.
        if !self.has_lost.load(Ordering::Relaxed) {
            return Vec::new();
        }
        let lost = lock(&self.lost);
        records.filter(|record| lost.contains(&record.revision())).take(MAX_NAMED + 1).cloned().collect()
    }

    /// Forgets the lost values that compaction has removed.
    pub(super) fn forget_removed(&self, view: &View) {
        lock(&self.suspects).retain(|revision| view.record_at(*revision).is_some());
        let mut lost = lock(&self.lost);
        lost.retain(|revision| view.record_at(*revision).is_some());
        self.has_lost.store(!lost.is_empty(), Ordering::Relaxed);
    }

    /// Answers another member's question for the values at `revisions`. `None` if it must ask again later.
    pub async fn answer(&self, view: View, revisions: Vec<Revision>) -> Option<Bytes> {
        let _turn = self.answers.try_acquire().ok()?;
        let answer = move || {
            let mut bytes = 0;
            let records =
                revisions.iter().take(knob!(QUESTION_RECORDS, 2)).map(|at| (at.main, view.record_at(*at)));
            let fits = |(_, record): &(i64, Option<&KeyValue>)| {
                let before = bytes;
                bytes += record.map_or(0, KeyValue::value_len);
                before < QUESTION_BYTES
            };
            let read =
                |(main, record): (i64, Option<&KeyValue>)| match record.map(|it| it.load(Reads::Blocking)) {
                    Some(Ok(loaded)) => Ok(loaded),
                    Some(Err(unread)) if unread.is_damage() => Err(Found::Corrupt),
                    None if main <= view.revision() => Err(Found::Compacted),
                    Some(Err(_)) | None => Err(Found::NotNow),
                };
            let read: Vec<Result<KeyValue, Found<'_>>> = records.take_while(fits).map(read).collect();
            let corrupt = revisions.iter().zip(&read).filter(|(_, read)| matches!(read, Err(Found::Corrupt)));
            let found =
                read.iter().map(|read| read.as_ref().map_or_else(|why| *why, |it| Found::Value(it.value())));
            (repair::encode_answer(found), corrupt.map(|(at, _)| *at).collect::<Vec<_>>())
        };
        let (answer, corrupt) = self.blocking(answer).await;
        self.suspect(corrupt);
        Some(answer)
    }

    pub(super) fn metrics(&self, page: &mut Page) {
        self.activity.metrics(page);
        self.cache.metrics(page);
        page.gauge("etched_storage_lost_values", "Corrupt values of which no member has a good copy.")
            .value(lock(&self.lost).len());
    }
}

/// Adds what one member has `found` to the `copies` of `unread`. Returns whether it may have a missing one later.
fn take_copies(copies: &mut [Result<KeyValue, Missing>], unread: &[&Unread], found: &[Found<'_>]) -> bool {
    let mut may_have_more = false;
    for (at, (copy, Unread { record, .. })) in copies.iter_mut().zip(unread).enumerate() {
        let Err(so_far) = *copy else { continue };
        *copy = match found.get(at) {
            Some(Found::Value(value)) if record.has_value(value) => Ok(record.loaded(Value::Borrowed(value))),
            Some(Found::Value(_) | Found::Corrupt) => Err(so_far),
            Some(Found::NotNow) | None => {
                may_have_more = true;
                Err(so_far.max(Missing::Unavailable))
            }
            Some(Found::Compacted) => Err(Missing::Compacted),
        };
    }
    may_have_more
}

/// `None` if there are no records.
fn describe(unread: &[&Unread]) -> Option<String> {
    let (first, others) = unread.split_first()?;
    if others.is_empty() {
        return Some(first.to_string());
    }
    let named = others.iter().take(MAX_NAMED - 1).map(|unread| unread.quoted_key());
    let more = others.len().checked_sub(MAX_NAMED).map(|more| format!("{} more", more + 1));
    Some(format!("{first}; the same holds for {}", named.chain(more).collect::<Vec<_>>().join(", ")))
}
