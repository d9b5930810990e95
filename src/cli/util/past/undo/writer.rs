//! Carries a plan out, in transactions that overwrite nothing but what the plan has seen. Only one is under way at a time,
//! which leaves the cluster to its other clients.

use std::collections::VecDeque;

use bytes::Bytes;

use super::plan::{Choices, Plan, Step};
use super::source::{Source, read};
use crate::api::client::{CallError, GuardedWrite};
use crate::cli::util::link::Link;
use crate::cli::util::report::printable;
use crate::runtime::Runtime;
use crate::state::insight::shortened;
use crate::types::limits::MAX_TXN_OPS;
use crate::types::{Error, KeyRange};

/// A third of etcd's default limit for a request.
const BATCH_BYTES: usize = 512 * 1024;

pub(super) struct Writer<'a, R: Runtime> {
    pub link: &'a Link<R>,
    pub source: Source<'a, R>,
    /// The prefix in the source, and the one that is written.
    pub prefixes: [Bytes; 2],
    pub choices: Choices,
    /// A revision of the cluster from before the next write.
    pub seen: i64,
    /// The first and the last revision that were written.
    pub written: Option<(i64, i64)>,
}

impl<R: Runtime> Writer<'_, R> {
    /// Corrects the counts of `plan` for what others do meanwhile. Errors: one line.
    pub async fn run(&mut self, plan: &mut Plan) -> Result<(), String> {
        let mut steps = std::mem::take(&mut plan.steps).into_iter().peekable();
        let (mut loaded, mut max_keys) = (VecDeque::new(), knob!(MAX_TXN_OPS, 3));
        let mut keys = max_keys;
        while !loaded.is_empty() || steps.peek().is_some() {
            let mut bytes = 0;
            while loaded.is_empty() || bytes > 0 && loaded.len() < max_keys {
                let size = |step: &Step| {
                    2 * (self.prefixes[1].len() + step.suffix.len())
                        + step.wanted.as_ref().map_or(0, |it| it.value_bytes)
                };
                let Some(step) = steps.next_if(|step| bytes == 0 || bytes + size(step) <= BATCH_BYTES) else {
                    break;
                };
                bytes += size(&step).max(1);
                loaded.push_back((self.load(&step).await?, step));
            }
            let batch = Vec::from_iter(loaded.iter().take(keys).map(|(write, _)| write.clone()));
            match (self.link.call(|it| it.write_guarded(batch.clone())).await, batch.len()) {
                (Ok(Some(revision)), length) => {
                    self.note_written(revision, revision);
                    loaded.drain(..length);
                    keys = max_keys.min(2 * keys);
                }
                (Err(CallError::Known(Error::TooManyOps | Error::RequestTooLarge)), length @ 2..) => {
                    (max_keys, keys) = (length / 2, length / 2);
                }
                (Ok(None) | Err(CallError::Known(Error::LeaseNotFound)), length @ 2..) => keys = length / 2,
                (refused, _) => {
                    let (write, step) = loaded.pop_front().expect("the batch has one key");
                    let retry = self.settle(write, &step, refused.err(), plan).await?;
                    retry.into_iter().zip([step]).for_each(|again| loaded.push_front(again));
                }
            }
        }
        Ok(())
    }

    async fn load(&mut self, step: &Step) -> Result<GuardedWrite, String> {
        let [old_key, key] =
            self.prefixes.each_ref().map(|prefix| Bytes::from([&prefix[..], &step.suffix].concat()));
        let put = match &step.wanted {
            Some(wanted) => Some((self.source.value(old_key, wanted.record.as_ref()).await?, wanted.lease)),
            None => None,
        };
        Ok(GuardedWrite { key, expected: step.present, put })
    }

    fn note_written(&mut self, first: i64, last: i64) {
        let (earliest, latest) = self.written.unwrap_or((first, last));
        (self.written, self.seen) = (Some((earliest.min(first), latest.max(last))), self.seen.max(last));
    }

    /// Decides on a batch that has failed with `error`, or else on one key that has changed. Returns what to send instead.
    async fn settle(
        &mut self,
        write: GuardedWrite,
        step: &Step,
        error: Option<CallError>,
        plan: &mut Plan,
    ) -> Result<Option<GuardedWrite>, String> {
        match (error, write.put) {
            (Some(CallError::Known(Error::LeaseNotFound)), Some((value, lease))) if lease != 0 => {
                plan.gone_leases.insert(lease);
                plan.counts.without_lease += 1;
                if self.choices.drops_leases {
                    return Ok(Some(GuardedWrite { put: Some((value, 0)), ..write }));
                }
            }
            (Some(error), _) => {
                return Err(format!(
                    "cannot write {}: {}",
                    printable(shortened(&write.key)),
                    self.link.explain(&error)
                ));
            }
            (None, put) => {
                let page = read(self.link, &KeyRange::single(write.key), 0, 1).await?;
                let present = page.records.first();
                // An attempt whose response was lost may have succeeded.
                if present.map(|it| (it.value(), it.fields().lease))
                    == put.as_ref().map(|(value, lease)| (&value[..], *lease))
                {
                    let revision = present.map(|it| it.revision().main);
                    self.note_written(
                        revision.unwrap_or((self.seen + 1).min(page.revision)),
                        revision.unwrap_or(page.revision),
                    );
                    return Ok(None);
                }
                plan.counts.written_since += u64::from(!step.is_later);
            }
        }
        *plan.counts.of_step(step) -= 1;
        Ok(None)
    }
}
