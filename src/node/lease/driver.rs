//! The task that owns the lease keeper: it turns leadership, queued requests and timers into events, and runs the jobs.

use std::collections::BTreeSet;
use std::convert::Infallible;
use std::future::pending;
use std::pin::{Pin, pin};
use std::time::Duration;

use futures_util::future::BoxFuture;
use futures_util::stream::FuturesUnordered;

use super::super::api::RequestContext;
use super::super::handles::{Proposer, Reader};
use super::keeper::{Action, Confirmed, Event, Job, KeepAlive, Keeper, Surroundings};
use super::leader::{KeepAliveOutcome, KeepAlives, Lessor};
use crate::raft::Consensus;
use crate::runtime::channel::batch_queue::respond_to_all;
use crate::runtime::channel::{Pace, oneshot};
use crate::runtime::{Either, Instant, Runtime, select, yield_now};
use crate::state::v2;
use crate::store::codec::peer::Refusal;
use crate::types::limits::MAX_TICK_RENEWALS;
use crate::types::{Command, Error, LeaseId, Response};

/// Time after which keep-alives stop waiting for committed entries to be applied.
const APPLY_WAIT: Duration = Duration::from_millis(20);

type Waiter = oneshot::Sender<KeepAliveOutcome>;
type JobOutcome = Result<Vec<i64>, Refusal>;

/// What the keeper's task may use of its member.
#[derive(Clone, Copy)]
pub(super) struct Handles<'a, R: Runtime> {
    pub lessor: &'a Lessor,
    pub consensus: &'a Consensus<R>,
    pub state: Reader<'a, R>,
    pub log: Proposer<'a, R>,
}

struct Driver<'a, R: Runtime> {
    member: Handles<'a, R>,
    keeper: Keeper<Waiter>,
    /// Empty between two steps.
    actions: Vec<Action<Waiter>>,
    job: Option<BoxFuture<'a, JobOutcome>>,
    timer: Option<(Instant, Pin<Box<R::Sleep>>)>,
}

pub(super) async fn run<R: Runtime>(member: Handles<'_, R>) -> Infallible {
    let Lessor { keep_alives, questions, .. } = member.lessor;
    let mut driver =
        Driver { member, keeper: Keeper::default(), actions: Vec::new(), job: None, timer: None };
    let (mut pace, mut rounds) = (Pace::new(1), FuturesUnordered::new());
    let mut new_role = pin!(member.role_after(None));
    loop {
        let confirm = || member.confirm(keep_alives.take_queued(MAX_TICK_RENEWALS));
        let confirmed = pace.next_ended::<R, _, _, _>(keep_alives, &mut rounds, confirm);
        // The role comes first, so that no job is polled after its term. Keep-alives go before a tick that is due.
        let urgent = select(new_role.as_mut(), confirmed);
        match select(urgent, select(driver.next_event(), questions.wait_for(1))).await {
            Either::First(Either::First(term)) => {
                driver.step(term.map_or(Event::Deposed, Event::Elected));
                new_role.set(member.role_after(term));
            }
            Either::First(Either::Second(None)) => {}
            Either::First(Either::Second(Some(confirmed))) => {
                driver.keeper.forget_abandoned(Waiter::is_closed);
                driver.step(Event::KeepAlives(confirmed));
            }
            Either::Second(Either::First(event)) => driver.step(event),
            Either::Second(Either::Second(())) => {
                driver.answer_questions();
                if !questions.is_empty() {
                    yield_now().await;
                }
            }
        }
    }
}

impl<R: Runtime> Driver<'_, R> {
    /// The end of the job, or what the keeper waits for.
    async fn next_event(&mut self) -> Event<Waiter> {
        let granted = self.keeper.awaits_grant().then(|| self.member.lessor.granted.notified());
        let timer = self.timer.as_mut().map(|(_, sleep)| sleep);
        match select(if_any(self.job.as_mut()), select(if_any(granted), if_any(timer))).await {
            Either::First(outcome) => {
                self.job = None;
                Event::Done(outcome)
            }
            Either::Second(Either::First(())) => Event::Granted,
            Either::Second(Either::Second(())) => {
                self.timer = None;
                Event::Timer
            }
        }
    }

    fn step(&mut self, event: Event<Waiter>) {
        let Handles { lessor, consensus, state, .. } = self.member;
        // In this order, so that the view has the applied entry.
        let (applied, view) = (consensus.status().applied_index, state.view());
        let (committed, fixed_delay) = (consensus.committed_index(), consensus.fixed_delay());
        let at = Surroundings { now: R::now(), view: &view, applied, committed, fixed_delay };
        self.keeper.step(at, event, &mut self.actions);
        for action in self.actions.drain(..) {
            match action {
                Action::Start(job) => {
                    let earlier = self.job.replace(Box::pin(self.member.run(job)));
                    assert!(earlier.is_none(), "the keeper has one job at a time");
                }
                Action::Cancel => self.job = None,
                Action::Answer(KeepAlive { lease, waiter }, outcome) => {
                    if let Ok(ttl) = outcome {
                        lessor.count_answer::<R>(lease, ttl);
                    }
                    // Sending fails if the client gave up at its deadline.
                    let _ = waiter.send(outcome);
                }
            }
        }
        let due = self.keeper.next_timer();
        if due != self.timer.as_ref().map(|(at, _)| *at) {
            self.timer = due.map(|at| (at, Box::pin(R::sleep_until(at))));
        }
        lessor.note_sizes(self.keeper.sizes());
    }

    /// Looks up about as many leases as a tick may have.
    fn answer_questions(&self) {
        let mut leases = 0;
        let fits = |ids: &Vec<LeaseId>| {
            let has_space = leases < MAX_TICK_RENEWALS;
            leases += ids.len().max(1);
            has_space
        };
        for question in self.member.lessor.questions.take_while(fits) {
            let _ = question.response.send(self.keeper.renewals(R::now(), &question.request));
        }
    }
}

impl<R: Runtime> Handles<'_, R> {
    /// Waits until `term`, the one that this member leads, changes. Returns the new one.
    async fn role_after(self, term: Option<u64>) -> Option<u64> {
        let leadership = self.consensus.leadership();
        let Some(term) = term else { return Some(leadership.elected().await) };
        leadership.deposed(term).await;
        None
    }

    /// Runs a quorum round for `batch`, and refuses it if that fails.
    async fn confirm(self, batch: KeepAlives) -> Option<Confirmed<Waiter>> {
        match self.round().await {
            Ok((term, unapplied_revokes)) => {
                let keep_alives =
                    batch.into_iter().map(|it| KeepAlive { lease: it.request, waiter: it.response });
                Some(Confirmed { term, keep_alives: keep_alives.collect(), unapplied_revokes })
            }
            Err(refusal) => {
                respond_to_all(batch, &Err(refusal));
                None
            }
        }
    }

    /// Returns the term, and [`Confirmed::unapplied_revokes`].
    async fn round(self) -> Result<(u64, Option<BTreeSet<LeaseId>>), Refusal> {
        let confirmed = self.consensus.confirm_leadership().await?;
        if self.consensus.wait_applied(confirmed.index, R::now() + APPLY_WAIT).await.is_ok() {
            return Ok((confirmed.term, None));
        }
        sometimes!("keep-alives pass entries that wait to be applied");
        let revoked = self.consensus.unapplied_revokes(confirmed.index).await.ok_or(Refusal::NotLeader)?;
        Ok((confirmed.term, Some(revoked)))
    }

    async fn run(self, job: Job) -> JobOutcome {
        let refusal =
            |error| if matches!(error, Error::Stopped) { Refusal::Stopped } else { Refusal::NotLeader };
        match job {
            Job::CatchUp => drop(self.state.barrier(RequestContext::default()).await.map_err(refusal)?),
            Job::Round => drop(self.consensus.read_index_here().await?),
            Job::ExpiryRound => {
                #[cfg(mutants)]
                let began = R::now();
                let outcome = self.consensus.read_index_here().await;
                #[cfg(mutants)]
                R::observe(crate::runtime::Observation::ExpiryRoundEnded {
                    took_ms: (R::now() - began).as_millis() as u64,
                });
                outcome?;
            }
            Job::Tick(tick) => {
                let applied = self.log.propose_as_leader(Command::LeaseTick(tick)).await;
                return match applied.and_then(|it| it.response).map_err(refusal)? {
                    Response::LeaseTick(response) => Ok(response.ttls),
                    other => super::super::api::unexpected(&other),
                };
            }
            Job::StartImported => {
                let now_ns = i64::try_from(R::wall_time().0).unwrap_or(0);
                self.log
                    .propose_v2_as_leader(v2::Command::StartImported { now_ns })
                    .await
                    .map_err(refusal)?;
            }
        }
        Ok(Vec::new())
    }
}

/// Never completes without a future.
async fn if_any<F: Future>(future: Option<F>) -> F::Output {
    match future {
        Some(future) => future.await,
        None => pending().await,
    }
}
