//! Real processes as the stage of a script.

use std::path::Path;
use std::sync::{Arc, Mutex};
use std::time::Duration;

use etched::os::OsRuntime;
use etched::runtime::channel::oneshot;
use etched::runtime::{Instant, Runtime, lock, select, timeout};
use etched_testkit::transcript::StepRequest;
use futures_util::FutureExt;
use futures_util::future::BoxFuture;
use sim_workloads::clients::session::Metadata;
use sim_workloads::clients::transport::Channel;
use sim_workloads::faults::Fault;
use sim_workloads::history_file::Entry;
use sim_workloads::scenario::script::PlannedStep;
use sim_workloads::script_failure::ScriptFailure;
use sim_workloads::timeline::SCRIPT_CLIENT;
use sim_world::NodeId;
use sim_world::rng::RandomStream;

use super::context::ChaosRun;
use super::traces::Traces;
use super::{clients, faults};
use crate::script::{Answer, Order, Player, Question, Stage, renew, status};

/// Time between two looks at the members' traces.
const POLL: Duration = Duration::from_millis(5);

pub struct RealScript {
    run: ChaosRun,
    seed: u64,
    began: Instant,
    player: Player,
    traces: Mutex<Traces>,
    progress: Mutex<Progress>,
}

#[derive(Clone, Default)]
pub struct Progress {
    pub is_done: bool,
    pub failure: Option<ScriptFailure>,
    /// What the steps have done, and when.
    pub notes: Vec<(Duration, String)>,
}

impl RealScript {
    /// `folder` has the members' traces.
    pub fn new(run: &ChaosRun, seed: u64, folder: &Path) -> Arc<RealScript> {
        Arc::new(RealScript {
            run: run.clone(),
            seed,
            began: OsRuntime::now(),
            player: Player::new(run.processes.numbers().map(NodeId).collect()),
            traces: Mutex::new(Traces::new(folder, &run.processes)),
            progress: Mutex::default(),
        })
    }

    pub async fn play(self: Arc<Self>, file: String, steps: Vec<PlannedStep>, end: Duration) {
        // As in a simulation, a first step that waits for an event sees those of the cluster's start.
        if steps.first().is_some_and(|first| !first.step.has_trigger()) {
            self.observe();
        }
        let observe = async {
            loop {
                OsRuntime::sleep(POLL).await;
                self.observe();
            }
        };
        select(Box::pin(self.player.clone().play(self.clone(), file, steps, end)), Box::pin(observe)).await;
        lock(&self.progress).is_done = true;
    }

    pub fn is_done(&self) -> bool {
        lock(&self.progress).is_done
    }

    pub fn has_failed(&self) -> bool {
        lock(&self.progress).failure.is_some()
    }

    pub fn progress(&self) -> Progress {
        lock(&self.progress).clone()
    }

    fn observe(&self) {
        let read = lock(&self.traces).read(|node, activity| _ = self.player.on_activity(node, activity));
        if let Err(error) = read {
            self.run.fail(error);
        }
    }
}

impl Stage for RealScript {
    fn now(&self) -> Duration {
        OsRuntime::now() - self.began
    }

    fn sleep(&self, time: Duration) -> BoxFuture<'_, ()> {
        OsRuntime::sleep(time).boxed()
    }

    fn spawn(&self, task: BoxFuture<'static, ()>) {
        OsRuntime::spawn_detached("step", task);
    }

    fn random(&self, step: u64) -> RandomStream {
        RandomStream::new(self.seed, "script", 0, 0, step)
    }

    fn inject(&self, _: u64, fault: Fault, for_ms: u64) -> Result<(), String> {
        faults::begin(&self.run, &fault, for_ms, self.player.leader().map(|node| node.0))?;
        self.note(self.now(), fault.to_string());
        // The next step must not choose a member that this one has killed.
        self.observe();
        Ok(())
    }

    fn send(&self, order: Order) -> oneshot::Receiver<Answer> {
        let ((done, answer), run) = (oneshot::channel(), self.run.clone());
        OsRuntime::spawn_detached("step", async move {
            // The step may have stopped waiting.
            let _ = done.send(perform(&run, order).await);
        });
        answer
    }

    fn note(&self, began: Duration, text: String) {
        lock(&self.progress).notes.push((began, text));
    }

    fn fail(&self, failure: ScriptFailure) {
        self.run.record(Entry::ScriptFailed(failure.clone()));
        lock(&self.progress).failure.get_or_insert(failure);
    }
}

async fn perform(run: &ChaosRun, order: Order) -> Answer {
    let (op, member) = (SCRIPT_CLIENT << 32 | order.sequence, order.member.0);
    let Some(connection) = run.connect(member).await else { return Answer::NoConnection };
    let channel = Channel::Grpc(connection.channel.clone());
    let metadata = Metadata::new(op).token(connection.token.as_deref());
    match &order.question {
        Question::Request(StepRequest::Store(request)) => {
            Answer::Ended(clients::call(run, connection, op, member, request, order.timeout).await)
        }
        Question::Request(StepRequest::Renew(id)) => {
            run.record(Entry::KeepAlive { lease: *id });
            run.record(Entry::ProgramCall { op, member, text: order.question.call().text });
            let result = timeout::<OsRuntime, _>(order.timeout, renew(channel, *id, metadata)).await;
            let answer = result.map_or(Answer::NONE, Answer::of_renewal);
            run.record(Entry::ProgramReturn { op, text: answer.to_string() });
            answer
        }
        Question::Status => {
            timeout::<OsRuntime, _>(order.timeout, status(channel, metadata)).await.unwrap_or(Answer::NONE)
        }
    }
}
