//! Carries out the steps of a script.

use std::num::NonZeroU16;
use std::sync::{Arc, Mutex};
use std::time::Duration;

use etched::runtime::channel::oneshot;
use etched::runtime::{Runtime, timeout};
use sim_check::Violation;
use sim_workloads::faults::{Nemesis, TimedFault};
use sim_workloads::scenario::script::{Cast, PlannedStep, Step};
use sim_world::{Activity, NodeId, SimRuntime, World, lock};

use super::script_client::ScriptClient;
use super::verdict::{ScriptedFault, ScriptedRequest, UNFINISHED_SCRIPT};

/// Duration of a fault without `for_ms`.
const DEFAULT_FAULT_MS: u64 = 1000;
/// Interval at which a step looks for a member with a role.
const POLL: Duration = Duration::from_millis(5);

/// The script of one run. Cheap to clone.
#[derive(Clone, Default)]
pub struct Script(Arc<Mutex<State>>);

#[derive(Default)]
struct State {
    cast: Cast,
    waiting: Option<Waiting>,
    injected: Vec<ScriptedFault>,
    requests: Arc<Mutex<Vec<ScriptedRequest>>>,
}

/// A step that waits for its trigger.
struct Waiting {
    step: Step,
    /// Occurrences that are still missing.
    missing: u16,
    subject: oneshot::Sender<NodeId>,
}

impl Script {
    /// Starts the steps, before any member runs. A step that is not done when the faults end fails the run.
    pub fn start(&self, nemesis: &Nemesis, steps: &[PlannedStep]) {
        if steps.is_empty() {
            return;
        }
        lock(&self.0).cast = Cast::new(nemesis.cluster.members.clone());
        let (state, world) = (self.0.clone(), nemesis.run.world.clone());
        nemesis.run.world.add_activity_hook(Box::new(move |node, activity| {
            lock(&state).on_activity(&world, node, activity);
        }));
        SimRuntime::spawn("script", self.clone().run(nemesis.clone(), steps.to_vec())).detach();
    }

    /// The faults that the steps have injected.
    pub fn injected(&self) -> Vec<ScriptedFault> {
        lock(&self.0).injected.clone()
    }

    /// The requests of steps that have ended.
    pub fn requests(&self) -> Vec<ScriptedRequest> {
        lock(&lock(&self.0).requests).clone()
    }

    async fn run(self, nemesis: Nemesis, steps: Vec<PlannedStep>) {
        let (run, requests) = (&nemesis.run, lock(&self.0).requests.clone());
        let has_requests = steps.iter().any(|planned| planned.step.has_request());
        let client = has_requests.then(|| ScriptClient::start(run, steps.len(), requests));
        for planned in steps {
            let began_ns = run.world.now_ns();
            let limit = Duration::from_nanos(run.until_ns.saturating_sub(began_ns));
            let outcome =
                timeout::<SimRuntime, _>(limit, self.perform(&nemesis, client.as_ref(), &planned)).await;
            let (from, to) = (began_ns / 1_000_000, run.until_ns / 1_000_000);
            let late = || Err(format!("it waited from {from} ms until the faults ended at {to} ms"));
            if let Err(reason) = outcome.unwrap_or_else(late) {
                let message =
                    format!("the step at line {} ({}) never ran: {reason}", planned.line, planned.step);
                return run.judge(Err(Violation::new(UNFINISHED_SCRIPT, message)));
            }
        }
    }

    /// Does not yield if there is nothing to wait for, so consecutive steps act at the same instant.
    async fn perform(
        &self,
        nemesis: &Nemesis,
        client: Option<&ScriptClient>,
        planned: &PlannedStep,
    ) -> Result<(), String> {
        let (world, step) = (&nemesis.run.world, &planned.step);
        let mut random = world.stream("script", planned.number);
        let until_due =
            Duration::from_millis(step.at_ms.into()).saturating_sub(Duration::from_nanos(world.now_ns()));
        world.sleep(until_due.max(Duration::from_millis(step.after_ms.into()))).await;
        let subject = match (step.has_trigger(), step.has_subject()) {
            (true, _) => Some(self.trigger(world, step).await?),
            (false, true) => random.pick(&self.first_of(world, |cast| step.subjects(cast)).await?).copied(),
            (false, false) => None,
        };
        if let Some((name, node)) = step.name.as_ref().zip(subject) {
            lock(&self.0).cast.bind(name, node)?;
        }
        world.log(subject.unwrap_or(NodeId::SUPERVISOR), || format!("step at line {}: {step}", planned.line));
        if let (Some(request), Some(client), Some(member)) = (step.request()?, client, subject) {
            let ended = client.send(planned.number, member, request);
            return if step.background {
                Ok(())
            } else {
                ended.await.map_err(|_| "the run has ended".to_owned())
            };
        }
        if step.fault.is_none() {
            return Ok(());
        }
        for fault in self.first_of(world, |cast| step.faults(cast, subject, &mut random)).await? {
            let for_ms = step.for_ms.map_or(DEFAULT_FAULT_MS, u64::from);
            nemesis.inject(&fault, for_ms);
            let timed = TimedFault { at_ms: world.now_ns() / 1_000_000, for_ms, fault };
            lock(&self.0).injected.push(ScriptedFault { step: planned.number, timed });
        }
        Ok(())
    }

    /// Waits for the step's event. Returns the member that had it.
    async fn trigger(&self, world: &World, step: &Step) -> Result<NodeId, String> {
        let (subject, triggered) = oneshot::channel();
        let missing = step.count.map_or(1, NonZeroU16::get);
        lock(&self.0).waiting = Some(Waiting { step: step.clone(), missing, subject });
        let node = triggered.await.map_err(|_| "the run has ended")?;
        world.resume(node);
        Ok(node)
    }

    /// The first result of `find` that is not empty.
    async fn first_of<T>(
        &self,
        world: &World,
        mut find: impl FnMut(&Cast) -> Result<Vec<T>, String>,
    ) -> Result<Vec<T>, String> {
        loop {
            let found = find(&lock(&self.0).cast)?;
            if !found.is_empty() {
                return Ok(found);
            }
            world.sleep(POLL).await;
        }
    }
}

impl State {
    fn on_activity(&mut self, world: &World, node: NodeId, activity: Activity<'_>) {
        let Some(waiting) = self.waiting.as_mut().filter(|waiting| waiting.step.is_triggered_by(activity))
        else {
            return self.cast.update(node, activity);
        };
        // An event that changes a member's role counts for both roles.
        let is_subject = |cast: &Cast| waiting.step.subjects(cast).is_ok_and(|all| all.contains(&node));
        let was_subject = is_subject(&self.cast);
        self.cast.update(node, activity);
        waiting.missing -= u16::from(was_subject || is_subject(&self.cast));
        if let Some(waiting) = self.waiting.take_if(|waiting| waiting.missing == 0)
            && waiting.subject.send(node).is_ok()
        {
            // No fault can be injected from inside the member, so it stands still until the script's task runs.
            world.pause(node);
        }
    }
}
