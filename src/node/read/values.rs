//! Values on the disk, for requests: each read ends with the request's deadline, and tries a repair until then.

use std::sync::Arc;
use std::time::Duration;

use crate::node::Node;
use crate::node::api::RequestContext;
use crate::runtime::{Runtime, timeout};
use crate::store::codec::snapshot::next_batch;
use crate::store::{Caching, LoadError};
use crate::types::{Command, Error, Hold, KeyValue, ResponseOp, Steps, TxnResponse, Unread};

/// Time between attempts to get a copy from another member.
const REPAIR_PAUSE: Duration = Duration::from_millis(100);

/// Why a request does not get its values.
#[derive(Debug)]
pub(crate) struct ValueError {
    pub error: Error,
    /// For lost values: their keys, and the way back.
    pub advice: Option<Arc<str>>,
}

impl<R: Runtime> Node<R> {
    /// Keeps the values of all records that a request gets from now on.
    pub(crate) fn hold(&self) -> Hold {
        let current = self.inner.published.hub().history().hold().clone();
        self.inner.consensus.values().garbage().holds.extend(&current)
    }

    /// Lets `records` own their values, for a caller that may keep them for any time. A write has taken effect by now,
    /// so a value that cannot be read is no error.
    pub(in crate::node) async fn own_values(&self, records: &mut [KeyValue], context: RequestContext) {
        if !records.iter().all(KeyValue::is_loaded)
            && let Ok(loaded) = Box::pin(self.load_values(records, Caching::Fill, context)).await
        {
            records.clone_from_slice(&loaded);
        }
    }

    /// The same for all records in `response`.
    pub(in crate::node) async fn own_txn_values(&self, response: &mut TxnResponse, context: RequestContext) {
        let mut ops: Vec<&mut ResponseOp> = response.responses.iter_mut().collect();
        while let Some(op) = ops.pop() {
            match op {
                ResponseOp::Range(_, range) if range.keys_only => {}
                ResponseOp::Range(_, range) => self.own_values(&mut range.kvs, context).await,
                ResponseOp::Put(_, put) => self.own_values(put.prev_kv.as_mut_slice(), context).await,
                ResponseOp::DeleteRange(_, delete) => self.own_values(&mut delete.prev_kvs, context).await,
                ResponseOp::Txn(_, nested) => ops.extend(&mut nested.responses),
            }
        }
    }

    /// Copies of `records` that have their values in memory. The caller bounds and charges their size.
    ///
    /// Errors: Corrupt; Timeout, DeadlineExceeded.
    pub(crate) async fn load_values(
        &self,
        records: &[KeyValue],
        caching: Caching,
        context: RequestContext,
    ) -> Result<Vec<KeyValue>, ValueError> {
        self.until_deadline(context, || self.inner.consensus.values().load(records, caching)).await
    }

    /// How the values of a response of `bytes` are loaded.
    pub(crate) fn caching_for(&self, bytes: usize) -> Caching {
        self.inner.consensus.values().caching_for(bytes)
    }

    /// [`Node::load_values`] for one record.
    pub(crate) async fn load_value(
        &self,
        record: &KeyValue,
        context: RequestContext,
    ) -> Result<KeyValue, Error> {
        let loaded = self.load_values(std::slice::from_ref(record), Caching::Fill, context).await;
        Ok(loaded.map_err(|failure| failure.error)?.into_iter().next().expect("one for each"))
    }

    /// The first of `records` whose values were lost when they were last read.
    pub(crate) fn known_lost<'a>(&self, records: impl Iterator<Item = &'a KeyValue>) -> Vec<KeyValue> {
        self.inner.consensus.values().known_lost(records)
    }

    async fn until_deadline<T, F: Future<Output = Result<T, LoadError>>>(
        &self,
        context: RequestContext,
        attempt: impl Fn() -> F,
    ) -> Result<T, ValueError> {
        let attempts = async {
            loop {
                match attempt().await {
                    Ok(result) => return Ok(result),
                    Err(LoadError::Lost(text)) => {
                        return Err(ValueError { error: Error::Corrupt, advice: Some(text) });
                    }
                    // No copy will come, but the client's retry gets a newer view.
                    Err(LoadError::Compacted(_)) => {
                        return Err(ValueError { error: Error::Timeout, advice: None });
                    }
                    Err(LoadError::Unavailable(_)) => R::sleep(REPAIR_PAUSE).await,
                }
            }
        };
        let in_time = timeout::<R, _>(self.deadline(context) - R::now(), attempts).await;
        in_time.unwrap_or_else(|| Err(ValueError { error: self.timed_out(context), advice: None }))
    }

    /// [`Node::read_slowly`] for work that compares or sorts values, and can be repeated.
    pub(super) async fn read_with_values<S: Send + 'static, T: Send + 'static>(
        &self,
        context: RequestContext,
        mut subject: S,
        work: fn(&mut S) -> Result<T, Unread>,
    ) -> Result<(T, S), Error> {
        loop {
            let (keys, step) = (self.view().key_count(), move || (work(&mut subject), subject));
            let running = self.inner.slow_reads.run_with::<R, _, _>(
                context.origin(),
                self.inner.scratch.take(keys),
                step,
            );
            let result;
            (result, subject) = Box::pin(running).await?;
            match result {
                Ok(result) => return Ok((result, subject)),
                Err(unread) => self
                    .until_deadline(context, || self.inner.consensus.values().recover(&unread))
                    .await
                    .map_err(|it| it.error)?,
            }
        }
    }

    /// Runs `work`, which reads few values, on another thread. Unlike [`Node::read_with_values`], it waits for no scan.
    pub(super) async fn read_few_values<S: Send + Sync + 'static, T: Send + 'static>(
        &self,
        context: RequestContext,
        subject: S,
        work: fn(&S) -> Result<T, Unread>,
    ) -> Result<T, Error> {
        let subject = Arc::new(subject);
        let attempt = || {
            let subject = subject.clone();
            self.inner.consensus.values().with(move || work(&subject))
        };
        self.until_deadline(context, attempt).await.map_err(|it| it.error)
    }

    /// Refuses a write that may depend on a value which this member cannot get. Once it is committed, it would stop the
    /// members that cannot. The write has no memory yet, so each batch goes to the cache or is freed.
    pub(in crate::node) async fn require_values(
        &self,
        command: &Command,
        context: RequestContext,
    ) -> Result<(), Error> {
        let (view, login, values) = (self.view(), context.login, self.inner.consensus.values());
        let cold = match self.read_briefly(0, |steps| view.cold_values_for(command, login, steps)).await {
            Some(cold) => cold,
            None => {
                let found = self.read_with_values(context, (view.clone(), command.clone(), login), |it| {
                    Ok(it.0.cold_values_for(&it.1, it.2, &mut Steps::unlimited()))
                });
                found.await?.0
            }
        };
        let attempt = || async {
            let mut cold = cold.iter().filter(|record| record.is_cold()).cloned();
            loop {
                let batch = next_batch(&mut cold);
                if batch.is_empty() {
                    return Ok(());
                }
                values.load(&batch, Caching::Fill).await?;
            }
        };
        self.until_deadline(context, attempt).await.map_err(|it| it.error)
    }
}
