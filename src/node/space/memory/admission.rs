//! Writes that may not fit into memory: puts wait for it, and deletes are refused.

use std::time::Duration;

use futures_util::future::BoxFuture;

use super::{Memory, Promise};
use crate::node::api::RequestContext;
use crate::node::space::guard::SpaceGuard;
use crate::runtime::{Runtime, timeout};
use crate::state::Growth;
use crate::types::{Command, Error};

/// Time between two readings while puts wait.
const PUT_POLL: Duration = Duration::from_millis(5);
/// The least time between two checks of a delete that waits for the removal of compacted records.
const REMOVAL_POLL: Duration = Duration::from_millis(50);

/// Puts that count as waiting until this is dropped.
struct Waiting<'a>(&'a Memory, u64);

impl Drop for Waiting<'_> {
    fn drop(&mut self) {
        self.0.ledger().end_waiting(self.1);
    }
}

impl<'a, R: Runtime> SpaceGuard<'a, R> {
    /// Promises memory to a command for which [`Memory::promise`] has none.
    ///
    /// The future has a box, so that other writes do not pay for its size. Errors: NoSpace; TooManyRequests; Timeout,
    /// DeadlineExceeded and those of a linearizable read.
    pub fn admit_to_memory<'c>(
        self,
        command: &'c Command,
        context: RequestContext,
    ) -> BoxFuture<'c, Result<Promise<'a>, Error>>
    where
        'a: 'c,
    {
        Box::pin(async move {
            let left = self.state.deadline(context) - R::now();
            let promise = timeout::<R, _>(left, self.find_memory(command, context)).await;
            promise.unwrap_or_else(|| Err(self.state.timed_out(context)))
        })
    }

    /// Finds space within the quota, and memory, for a command of the v2 API. Errors as those of
    /// [`SpaceGuard::admit`] and [`SpaceGuard::admit_to_memory`].
    pub async fn admit_v2(
        self,
        command: &crate::state::v2::Command,
        context: RequestContext,
    ) -> Result<Promise<'a>, Error> {
        let bytes = command.space_bytes();
        if bytes > 0 && !self.space.has_space(bytes) {
            // A member that lags may not know the lock that this renews.
            if self.state.view().is_essential_v2(command)
                || self.state.barrier(context).await?.is_essential_v2(command)
            {
                return Ok(Promise { memory: &self.space.memory, growth: Growth::default() });
            }
            self.admit(bytes, context).await?;
        }
        let left = self.state.deadline(context) - R::now();
        let promise = timeout::<R, _>(left, self.wait_for_puts(Growth::of_v2(command).puts, context)).await;
        promise.unwrap_or_else(|| Err(self.state.timed_out(context)))
    }

    async fn find_memory(self, command: &Command, context: RequestContext) -> Result<Promise<'a>, Error> {
        let memory = &self.space.memory;
        // A member that lags does not know how many keys a range has. Those of a lease have their memory anyway.
        let has_range = Growth::at_most(command).is_none()
            && !matches!(command, Command::LeaseRevoke { .. } | Command::Auth(_));
        let view = if has_range { self.state.barrier(context).await? } else { self.state.view() };
        let growth = if self.state.may_change_many(&view, command).await {
            let command = command.clone();
            self.state
                .read_slowly(context, move || view.growth(&command, context.login, context.client))
                .await?
        } else {
            { view }.growth(command, context.login, context.client)
        };
        if let Some(promise) = memory.promise_at_once(growth) {
            return Ok(promise);
        }
        let mut promise = self.wait_for_puts(growth.puts, context).await?;
        if growth.deletes > 0 {
            // Promised before the others are asked: of two members that delete at once, one sees the other.
            memory.ledger().promise(Growth { puts: 0, ..growth });
            promise.growth.deletes = growth.deletes;
            self.check_deletes(growth).await?;
        }
        Ok(promise)
    }

    /// Waits until earlier writes are applied, memory is freed, or an alarm refuses the puts.
    async fn wait_for_puts(self, puts: u64, context: RequestContext) -> Result<Promise<'a>, Error> {
        let (memory, growth) = (&self.space.memory, Growth { puts, ..Growth::default() });
        if let Some(promise) = memory.promise_at_once(growth) {
            return Ok(promise);
        }
        if !memory.ledger().begin_waiting(puts) {
            return Err(Error::TooManyRequests);
        }
        let _waiting = Waiting(memory, puts);
        let _turn = memory.turn.lock().await;
        loop {
            if self.state.view().is_out_of_space() {
                match context.client {
                    None => self.admit(0, context).await?,
                    // Only the log tells whether it is a repetition, and the alarm keeps it from taking memory.
                    Some(_) => return Ok(Promise { memory, growth: Growth::default() }),
                }
            }
            if let Some(promise) = memory.promise_at_once(growth) {
                return Ok(promise);
            }
            memory.reports.wanted.notify_one();
            self.space.read_memory::<R>().await;
            if let Some(promise) = memory.promise_at_once(growth) {
                return Ok(promise);
            }
            if memory.ledger().is_too_large(puts) {
                tracing::warn!(
                    needed_bytes = puts,
                    "a write was rejected, because it does not fit into this member's memory; write less at a time, or add memory"
                );
                return Err(Error::NoSpace);
            }
            self.consensus.save_for_memory();
            R::sleep(PUT_POLL).await;
        }
    }

    /// Whether the promised deletes of `growth` fit. Errors: NoSpace.
    async fn check_deletes(self, growth: Growth) -> Result<(), Error> {
        let memory = &self.space.memory;
        loop {
            if memory.ledger().is_on_allowance(0) {
                return Ok(());
            }
            let asks = memory.ledger().must_ask(0);
            let was_removing = self.consensus.is_removing();
            self.space.read_memory::<R>().await;
            if asks {
                self.ask_for_reports().await;
            }
            let left_bytes = memory.ledger().left_for_deletes(growth, asks);
            if growth.deletes <= left_bytes {
                return Ok(());
            }
            if !was_removing {
                tracing::warn!(
                    needed_bytes = growth.deletes,
                    left_bytes,
                    "a delete was rejected, because deleted keys take memory until they are compacted and a member \
                     has too little; delete fewer keys at a time and compact after each step \
                     (docs/operate/space.md, \"The NOSPACE alarm\")"
                );
                return Err(Error::NoSpace);
            }
            // The removal may be complete before its task has noticed, so this loop needs a pause of its own.
            R::sleep(REMOVAL_POLL).await;
            self.consensus.wait_removed_so_far().await;
        }
    }
}
