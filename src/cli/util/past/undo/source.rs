//! The keys of a range at one revision, from a cluster or from a backup.

use std::collections::VecDeque;

use bytes::Bytes;

use crate::api::client::{CallError, Page};
use crate::backup::archive::{Archive, ArchivedValues, RESIDENT_BYTES, Target, restore};
use crate::cli::util::link::Link;
use crate::cli::util::past::selection::Point;
use crate::cli::util::past::testimony::ask_all;
use crate::runtime::{Runtime, WallTime};
use crate::state::View;
use crate::state::insight::pb::{HistoryRequest, Moment};
use crate::types::{Error, KeyRange, KeyValue, RangeRequest, Reads};

/// A page has about this size, judging by the one before, and at most so many keys.
const PAGE_BYTES: usize = 1 << 20;
const PAGE_KEYS: usize = 512;
const FIRST_PAGE_KEYS: usize = 16;

/// How far to go back.
#[derive(Clone, Copy)]
pub(super) enum Goal {
    /// All keys return to their state at this point.
    At(Point),
    /// What the revisions from the first to the last have changed is taken back.
    Revert(i64, i64),
}

/// Records in key order.
pub(super) struct Cursor<'a, R: Runtime> {
    read: VecDeque<KeyValue>,
    unread: Option<Unread<'a, R>>,
}

struct Unread<'a, R: Runtime> {
    link: &'a Link<R>,
    range: KeyRange,
    revision: i64,
    limit: usize,
}

impl<'a, R: Runtime> Cursor<'a, R> {
    /// Revision 0 reads each page at the newest one.
    pub fn live(link: &'a Link<R>, range: KeyRange, revision: i64) -> Self {
        Cursor {
            read: VecDeque::new(),
            unread: Some(Unread { link, range, revision, limit: FIRST_PAGE_KEYS }),
        }
    }

    fn saved(view: &View, range: &KeyRange, revision: i64) -> Result<Self, String> {
        let found = view.range(&RangeRequest { revision, ..RangeRequest::newest(range.clone()) });
        let found = found.map_err(|error| format!("the backup lacks revision {revision}: {error}"))?;
        Ok(Cursor { read: found.kvs.into(), unread: None })
    }

    /// Reads the next page if the last one is used up.
    pub async fn fill(&mut self) -> Result<(), String> {
        let Some(mut unread) = self.unread.take_if(|_| self.read.is_empty()) else { return Ok(()) };
        let Page { records, more, .. } =
            read(unread.link, &unread.range, unread.revision, unread.limit).await?;
        if let Some(last) = records.last().filter(|_| more) {
            let bytes: usize = records.iter().map(KeyValue::data_bytes).sum();
            unread.limit =
                (PAGE_BYTES * records.len() / bytes.max(1)).clamp(1, PAGE_KEYS.min(4 * unread.limit));
            unread.range.key = [last.key(), &[0]].concat().into();
            self.unread = Some(unread);
        }
        self.read = records.into();
        Ok(())
    }

    /// The next record, after [`Cursor::fill`].
    pub fn peek(&self) -> Option<&KeyValue> {
        self.read.front()
    }

    pub fn next_if(&mut self, is_wanted: impl FnOnce(&KeyValue) -> bool) -> Option<KeyValue> {
        self.read.pop_front_if(|record| is_wanted(record))
    }
}

pub(super) async fn read<R: Runtime>(
    link: &Link<R>,
    range: &KeyRange,
    revision: i64,
    limit: usize,
) -> Result<Page, String> {
    link.call(|it| it.page(range.clone(), revision, limit as i64)).await.map_err(|error| match error {
        CallError::Known(Error::Compacted) => {
            format!("revision {revision} is compacted; read it from the continuous backup with --backup=URL")
        }
        CallError::Known(Error::FutureRevision) => format!("the cluster has not reached revision {revision}"),
        other => link.explain(&other),
    })
}

/// The states that an undo compares with the present one.
pub(super) struct Past<'a, R: Runtime> {
    pub revision: i64,
    /// The keys at `revision`.
    pub wanted: Cursor<'a, R>,
    /// The keys after the revisions to revert.
    pub mistaken: Option<Cursor<'a, R>>,
    /// What the operator should check, one sentence each.
    pub doubts: Vec<String>,
}

/// Where the values of the wanted keys are.
pub(super) enum Source<'a, R: Runtime> {
    History(&'a Link<R>, i64),
    Backup(&'a Archive, Box<ArchivedValues>),
}

impl<'a, R: Runtime> Source<'a, R> {
    pub async fn history(
        link: &'a Link<R>,
        range: &KeyRange,
        goal: Goal,
    ) -> Result<(Self, Past<'a, R>), String> {
        let (revision, last) = match goal {
            Goal::At(Point::Revision(revision)) => (revision, None),
            Goal::At(Point::Time(time_ms)) => (revision_at(link, range, time_ms).await?, None),
            Goal::Revert(first, last) => (first - 1, Some(last)),
        };
        let cursor = |revision| Cursor::live(link, range.clone(), revision);
        let mut past =
            Past { revision, wanted: cursor(revision), mistaken: last.map(cursor), doubts: Vec::new() };
        // A revision that does not exist yet is then reported as the operator has typed it.
        past.mistaken.as_mut().unwrap_or(&mut past.wanted).fill().await?;
        Ok((Source::History(link, revision), past))
    }

    /// Of the restored state, only the records in `range` stay in memory.
    pub async fn backup(
        archive: &'a Archive,
        cluster_id: Option<u64>,
        range: &KeyRange,
        goal: Goal,
    ) -> Result<(Self, Past<'a, R>), String> {
        let replay = async |target| restore(archive, cluster_id, target, RESIDENT_BYTES).await;
        let mut replayed = match goal {
            Goal::At(Point::Revision(revision)) | Goal::Revert(_, revision) => {
                replay(Target::Revision(revision)).await?
            }
            Goal::At(Point::Time(time_ms)) => replay(Target::Time(time_ms)).await?,
        };
        let (mut revision, mut mistaken) = (replayed.0.view.revision(), None);
        if let Goal::Revert(first, _) = goal {
            mistaken = Some(Cursor::saved(&replayed.0.view, range, revision)?);
            revision = revision.min(first - 1);
            if revision < replayed.0.view.compact_revision() {
                drop(replayed);
                replayed = replay(Target::Revision(revision)).await?;
                revision = replayed.0.view.revision();
            }
        }
        let (restored, doubts, values) = replayed;
        let past =
            Past { revision, wanted: Cursor::saved(&restored.view, range, revision)?, mistaken, doubts };
        Ok((Source::Backup(archive, Box::new(values)), past))
    }

    /// The value of a wanted record. Without the record, the history is read again.
    pub async fn value(&mut self, key: Bytes, record: Option<&KeyValue>) -> Result<Bytes, String> {
        let copy = |record: &KeyValue| {
            record
                .fetch(Reads::Cached)
                .map(|value| Bytes::copy_from_slice(&value))
                .map_err(|unread| unread.to_string())
        };
        match (self, record) {
            (Source::History(..), Some(record)) => copy(record),
            (Source::History(link, revision), None) => {
                let page = read(link, &KeyRange::single(key), *revision, 1).await?;
                copy(page.records.first().ok_or("a key has vanished from the history")?)
            }
            (Source::Backup(archive, values), record) => {
                let record = record.expect("records of a backup are kept, because they hold no large value");
                values.fill(archive, std::slice::from_ref(record)).await?;
                let value = copy(record);
                record.place().inspect(|_| record.evict());
                value
            }
        }
    }
}

async fn revision_at<R: Runtime>(link: &Link<R>, range: &KeyRange, time_ms: i64) -> Result<i64, String> {
    let request =
        HistoryRequest { key: range.key.clone(), limit: 1, times_ms: vec![time_ms], ..Default::default() };
    let time = WallTime::from_milliseconds(time_ms);
    match ask_all(link, request).await?.moments.first().copied().unwrap_or_default() {
        Moment { earliest: 0, .. } => Err(format!(
            "the members know no write from before {time}; use --backup=URL, or give --at a revision"
        )),
        Moment { earliest, latest } if earliest < latest => Err(format!(
            "at {time}, the cluster had a revision from {earliest} to {latest}, but no member knows which; give --at one of them"
        )),
        Moment { latest, .. } => Ok(latest),
    }
}
