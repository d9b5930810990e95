//! The simulated cluster as the stage of a script.

use std::sync::{Arc, Mutex};
use std::time::Duration;

use etched::runtime::Runtime;
use etched::runtime::channel::oneshot;
use futures_util::FutureExt;
use futures_util::future::BoxFuture;
use sim_workloads::faults::{Fault, Nemesis, TimedFault};
use sim_workloads::scenario::script::PlannedStep;
use sim_workloads::script_failure::ScriptFailure;
use sim_world::rng::RandomStream;
use sim_world::{NodeId, SimRuntime, lock};

use super::script_client::ScriptClient;
use super::verdict::{ScriptedFault, ScriptedRequest};
use crate::script::{Answer, Order, Player, Stage};

/// What the script of one run has done. Cheap to clone.
#[derive(Clone, Default)]
pub struct Script {
    file: String,
    injected: Arc<Mutex<Vec<ScriptedFault>>>,
    requests: Arc<Mutex<Vec<ScriptedRequest>>>,
}

impl Script {
    pub fn of(file: &str) -> Script {
        Script { file: file.to_owned(), ..Script::default() }
    }

    /// Starts the steps, before any member runs.
    pub fn start(&self, nemesis: &Nemesis, steps: &[PlannedStep]) {
        if steps.is_empty() {
            return;
        }
        let player = Player::new(nemesis.cluster.members.clone());
        let (observer, world) = (player.clone(), nemesis.run.world.clone());
        nemesis.run.world.add_activity_hook(Box::new(move |node, activity| {
            if observer.on_activity(node, activity) {
                // No fault can be injected from inside the member, so it stands still until the script's task runs.
                world.pause(node);
            }
        }));
        let (script, nemesis, steps) = (self.clone(), nemesis.clone(), steps.to_vec());
        SimRuntime::spawn_detached("script", async move {
            let has_calls = steps.iter().any(|it| it.step.has_request() || it.step.has_expectation());
            let client = has_calls.then(|| ScriptClient::start(&nemesis.run));
            let (file, end) = (script.file.clone(), Duration::from_nanos(nemesis.run.until_ns));
            player.play(Arc::new(Simulated { script, nemesis, client }), file, steps, end).await;
        });
    }

    /// The faults that the steps have injected.
    pub fn injected(&self) -> Vec<ScriptedFault> {
        lock(&self.injected).clone()
    }

    /// The requests and expectations of steps that have ended.
    pub fn requests(&self) -> Vec<ScriptedRequest> {
        lock(&self.requests).clone()
    }
}

struct Simulated {
    script: Script,
    nemesis: Nemesis,
    client: Option<ScriptClient>,
}

impl Stage for Simulated {
    fn now(&self) -> Duration {
        Duration::from_nanos(self.nemesis.run.world.now_ns())
    }

    fn sleep(&self, time: Duration) -> BoxFuture<'_, ()> {
        self.nemesis.run.world.sleep(time).boxed()
    }

    fn spawn(&self, task: BoxFuture<'static, ()>) {
        SimRuntime::spawn_detached("step", task);
    }

    fn random(&self, step: u64) -> RandomStream {
        self.nemesis.run.world.stream("script", step)
    }

    fn begin(&self, PlannedStep { line, step, .. }: &PlannedStep, subject: Option<NodeId>) {
        let world = &self.nemesis.run.world;
        if let Some(node) = subject.filter(|_| step.has_trigger()) {
            world.resume(node);
        }
        world.log(subject.unwrap_or(NodeId::SUPERVISOR), || format!("step at line {line}: {step}"));
    }

    fn inject(&self, step: u64, fault: Fault, for_ms: u64) -> Result<(), String> {
        self.nemesis.inject(&fault, for_ms);
        let timed = TimedFault { at_ms: self.now().as_millis() as u64, for_ms, fault };
        lock(&self.script.injected).push(ScriptedFault { step, timed });
        Ok(())
    }

    fn send(&self, order: Order) -> oneshot::Receiver<Answer> {
        self.client.as_ref().expect("a script with calls has a client").send(order)
    }

    fn note(&self, began: Duration, text: String) {
        lock(&self.script.requests).push(ScriptedRequest { at_ms: began.as_millis() as u64, text });
    }

    fn fail(&self, failure: ScriptFailure) {
        self.nemesis.run.judge(Err(failure.into()));
    }
}
