//! Carries out the steps in order: waits for their times and events, and injects their faults.

mod outcome;

use std::num::NonZeroU16;
use std::sync::{Arc, Mutex};
use std::time::Duration;

use etched::runtime::channel::oneshot;
use futures_util::FutureExt;
use sim_workloads::faults::FaultKind;
use sim_workloads::scenario::script::{Cast, PlannedStep, Step};
use sim_workloads::script_failure::ScriptFailure;
use sim_world::rng::RandomStream;
use sim_world::{Activity, NodeId, lock};

use super::attempt::Reign;
use super::stage::{Stage, until};

/// Duration of a fault without `for_ms`.
const DEFAULT_FAULT_MS: u64 = 1000;
/// Interval at which a step looks for a member with a role.
const POLL: Duration = Duration::from_millis(5);

/// The script of one run. Cheap to clone.
#[derive(Clone)]
pub(crate) struct Player(Arc<Mutex<State>>);

#[derive(Default)]
struct State {
    cast: Cast,
    waiting: Option<Waiting>,
    /// The leader before the last fault, once there has been a fault.
    before_fault: Option<Option<Reign>>,
    /// Whether a majority has had a leader.
    has_formed: bool,
    /// The number of calls that expectations have made.
    calls: u64,
}

/// A step that waits for its trigger.
struct Waiting {
    step: Step,
    /// Occurrences that are still missing.
    missing: u16,
    subject: oneshot::Sender<NodeId>,
}

impl Player {
    pub fn new(members: Vec<NodeId>) -> Player {
        Player(Arc::new(Mutex::new(State { cast: Cast::new(members), ..State::default() })))
    }

    pub fn leader(&self) -> Option<NodeId> {
        lock(&self.0).cast.matching("leader", None).ok()?.pop()
    }

    /// Returns whether the activity has triggered a step.
    pub fn on_activity(&self, node: NodeId, activity: Activity<'_>) -> bool {
        let State { cast, waiting, .. } = &mut *lock(&self.0);
        let Some(triggered) = waiting.as_mut().filter(|waiting| waiting.step.is_triggered_by(activity))
        else {
            cast.update(node, activity);
            return false;
        };
        // An event that changes a member's role counts for both roles.
        let is_subject = |cast: &Cast| triggered.step.subjects(cast).is_ok_and(|all| all.contains(&node));
        let was_subject = is_subject(cast);
        cast.update(node, activity);
        triggered.missing -= u16::from(was_subject || is_subject(cast));
        waiting.take_if(|waiting| waiting.missing == 0).is_some_and(|it| it.subject.send(node).is_ok())
    }

    /// Plays the steps of `file` until all are decided. One that is not done at `end` fails the run.
    pub async fn play(self, stage: Arc<dyn Stage>, file: String, steps: Vec<PlannedStep>, end: Duration) {
        let mut in_background = Vec::new();
        let is_test = steps.iter().any(|planned| planned.step.has_expectation());
        for planned in steps {
            let mut turn = Turn {
                state: self.0.clone(),
                stage: stage.clone(),
                place: format!("the step at line {} of {file} ({})", planned.line, planned.step),
                random: stage.random(planned.number),
                began: stage.now(),
                end,
                is_test,
                planned,
                deadline: None,
                subject: None,
                before: None,
            };
            let acted = until(&*stage, Some(end), turn.act()).await;
            if let Err(failure) = acted.unwrap_or_else(|| Err(turn.overdue("never ran"))) {
                return stage.fail(failure);
            }
            if turn.planned.step.background {
                let (ended, done) = oneshot::channel();
                let mut task = turn.conclude().map(|_| _ = ended.send(())).boxed();
                // The request must be on its way before the next step acts.
                if (&mut task).now_or_never().is_none() {
                    stage.spawn(task);
                }
                in_background.push(done);
            } else if !turn.conclude().await {
                return;
            }
        }
        futures_util::future::join_all(in_background).await;
    }
}

/// One step while it runs.
struct Turn {
    state: Arc<Mutex<State>>,
    stage: Arc<dyn Stage>,
    planned: PlannedStep,
    /// How failures name the step.
    place: String,
    random: RandomStream,
    began: Duration,
    /// The end of the faults.
    end: Duration,
    /// Whether the script has expectations, which a step without an effect would make meaningless.
    is_test: bool,
    /// The end of `within_ms`.
    deadline: Option<Duration>,
    subject: Option<NodeId>,
    /// The leader that the expectation compares with.
    before: Option<Reign>,
}

fn millis(ms: impl Into<u32>) -> Duration {
    Duration::from_millis(ms.into().into())
}

impl Turn {
    /// Does not yield if there is nothing to wait for, so consecutive steps act at the same instant.
    async fn act(&mut self) -> Result<(), ScriptFailure> {
        let (stage, step) = (self.stage.clone(), self.planned.step.clone());
        let wait = millis(step.at_ms).saturating_sub(stage.now()).max(millis(step.after_ms));
        if !wait.is_zero() {
            stage.sleep(wait).await;
        }
        if (step.has_expectation() || self.is_test && self.planned.number == 1) && !step.has_trigger() {
            self.await_cluster().await;
        }
        self.deadline = step.within_ms.map(|ms| stage.now() + millis(ms));
        let missing =
            if step.has_trigger() { "the event has not occurred" } else { "no member has the role" };
        let struck = until(&*stage, self.deadline, self.strike(&step)).await;
        struck.ok_or_else(|| self.unmet(missing))?.map_err(|reason| self.impossible(&reason))?;
        let state = lock(&self.state);
        self.before = state.before_fault.unwrap_or(state.cast.last_elected());
        Ok(())
    }

    /// Finds the step's member and injects its faults.
    async fn strike(&mut self, step: &Step) -> Result<(), String> {
        let subject = match (step.has_trigger(), step.has_subject()) {
            (true, _) => Some(self.trigger().await?),
            (false, true) => {
                let subjects = self.first_of(|cast, _| step.subjects(cast)).await?;
                self.random.pick(&subjects).copied()
            }
            (false, false) => None,
        };
        self.subject = subject;
        self.stage.begin(&self.planned, subject);
        if let Some((name, node)) = step.name.as_ref().zip(subject) {
            lock(&self.state).cast.bind(name, node)?;
        }
        if step.fault.is_none() {
            return Ok(());
        }
        if self.is_test && matches!(step.fault, Some(FaultKind::KillLeader | FaultKind::KillFollowers)) {
            self.first_of(|cast, _| cast.matching("leader", None)).await?;
        }
        let faults = self.first_of(|cast, random| step.faults(cast, subject, random)).await?;
        let before = lock(&self.state).cast.last_elected();
        lock(&self.state).before_fault = Some(before);
        let for_ms = step.for_ms.map_or(DEFAULT_FAULT_MS, u64::from);
        faults.into_iter().try_for_each(|fault| self.stage.inject(self.planned.number, fault, for_ms))
    }

    /// Waits for the step's event. Returns the member that had it.
    async fn trigger(&self) -> Result<NodeId, String> {
        let ((subject, triggered), step) = (oneshot::channel(), self.planned.step.clone());
        let missing = step.count.map_or(1, NonZeroU16::get);
        lock(&self.state).waiting = Some(Waiting { step, missing, subject });
        triggered.await.map_err(|_| "the run has ended".to_owned())
    }

    /// The first result of `find` that is not empty.
    async fn first_of<T>(
        &mut self,
        find: impl Fn(&Cast, &mut RandomStream) -> Result<Vec<T>, String>,
    ) -> Result<Vec<T>, String> {
        loop {
            let found = find(&lock(&self.state).cast, &mut self.random)?;
            if !found.is_empty() {
                return Ok(found);
            }
            self.stage.sleep(POLL).await;
        }
    }

    fn impossible(&self, reason: &str) -> ScriptFailure {
        ScriptFailure::Unfinished(format!("{} never ran: {reason}", self.place))
    }

    fn overdue(&self, verdict: &str) -> ScriptFailure {
        let (place, from, to) = (&self.place, self.began.as_millis(), self.end.as_millis());
        ScriptFailure::Unfinished(format!(
            "{place} {verdict}: it waited from {from} ms until the faults ended at {to} ms (`duration_ms`)"
        ))
    }

    fn unmet(&self, happened: &str) -> ScriptFailure {
        ScriptFailure::Unmet(format!(
            "{} failed at {} ms: {happened}",
            self.place,
            self.stage.now().as_millis()
        ))
    }
}
