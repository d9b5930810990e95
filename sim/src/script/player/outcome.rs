//! The second half of a step: sends its request, and tries its expectation until that is decided.

use std::time::Duration;

use futures_util::StreamExt;
use futures_util::stream::FuturesUnordered;
use sim_workloads::clients::session::CALL_TIMEOUT;
use sim_workloads::scenario::script::{Expectation, ExpectedLeader, MAX_STEPS};
use sim_workloads::script_failure::ScriptFailure;
use sim_world::{NodeId, lock};

use super::{Turn, millis};
use crate::script::attempt::{Attempt, Poll};
use crate::script::question::{Answer, Order, Question};
use crate::script::stage::until;

/// Pause between two attempts.
const RETRY: Duration = Duration::from_millis(100);
const STATUS_TIMEOUT: Duration = Duration::from_secs(1);
/// The same while a leader is awaited: a paused member must not use up `within_ms`.
const HASTY_TIMEOUT: Duration = Duration::from_millis(200);

impl Turn {
    /// Returns whether the script goes on.
    pub(super) async fn conclude(mut self) -> bool {
        let (stage, step) = (self.stage.clone(), &self.planned.step);
        let end = (step.has_expectation() || !step.background).then_some(self.end);
        let decided = until(&*stage, end, self.decide()).await;
        let decided = decided.unwrap_or_else(|| Err(self.overdue("did not finish")));
        decided.map_err(|failure| stage.fail(failure)).is_ok()
    }

    async fn decide(&mut self) -> Result<(), ScriptFailure> {
        let (step, began) = (&self.planned.step, self.stage.now());
        let request = step.request().map_err(|error| self.impossible(&error))?;
        if let Some(expected) = step.expectation().map_err(|error| self.impossible(&error))? {
            let first = self.reach(&expected).await?;
            let (line, took_ms) = (self.planned.line, (self.stage.now() - began).as_millis());
            self.hold(&expected).await?;
            let held = self.planned.step.holds_ms.map_or(String::new(), |ms| format!(", and for {ms} ms"));
            self.stage.note(began, format!("{first} (line {line}: as expected after {took_ms} ms{held})"));
        } else if let Some((question, member)) = request.map(Question::Request).zip(self.subject) {
            let (call, sequence) = (question.call().text, self.planned.number);
            let answer = self.stage.send(Order { sequence, member, question, timeout: self.timeout() }).await;
            self.stage.note(began, format!("{call} at {member}: {}", answer.unwrap_or(Answer::NONE)));
        }
        Ok(())
    }

    /// Tries until the expectation is met or `within_ms` has passed. Returns what has met it.
    async fn reach(&mut self, expected: &Expectation) -> Result<String, ScriptFailure> {
        let (stage, deadline) = (self.stage.clone(), self.deadline);
        let mut last = match (expected, self.subject) {
            (Expectation::Request(..), Some(member)) => format!("no response from {member}"),
            _ => "no majority has named a leader".to_owned(),
        };
        while let Some(attempt) = until(&*stage, deadline, self.attempt(expected, deadline.is_some())).await {
            last = attempt.text;
            match (attempt.is_met, deadline) {
                (true, _) => return Ok(last),
                (false, None) => return Err(self.unmet(&last)),
                (false, _) if until(&*stage, deadline, self.prepare_retry()).await.is_none() => break,
                (false, _) => {}
            }
        }
        Err(self.unmet(&format!("its time is up, and the last result was: {last}")))
    }

    /// Every attempt must meet the expectation until `holds_ms` has passed.
    async fn hold(&mut self, expected: &Expectation) -> Result<(), ScriptFailure> {
        let (since, time) = (self.stage.now(), self.planned.step.holds_ms.map_or(Duration::ZERO, millis));
        while self.stage.now() < since + time {
            let held_ms = (self.stage.now() - since).as_millis();
            self.prepare_retry().await;
            let Attempt { is_met, text } = self.attempt(expected, false).await;
            if !is_met {
                return Err(self.unmet(&format!("it held for {held_ms} ms, and then: {text}")));
            }
        }
        Ok(())
    }

    /// Pauses, and chooses the member anew, as a client with several endpoints does.
    async fn prepare_retry(&mut self) {
        self.stage.sleep(RETRY).await;
        let step = &self.planned.step;
        if !step.has_trigger() && step.name.is_none() {
            let subjects = step.subjects(&lock(&self.state).cast).unwrap_or_default();
            self.subject = self.random.pick(&subjects).copied().or(self.subject);
        }
    }

    async fn attempt(&self, expected: &Expectation, may_retry: bool) -> Attempt {
        match expected {
            Expectation::Request(request, outcome) => {
                let question = Question::Request(request.clone());
                let member = self.subject.expect("a step with a request has a member");
                let call = format!("{} at {member}", question.call().text);
                Attempt::of_request(outcome, &call, &self.ask(member, question, self.timeout()).await.1)
            }
            Expectation::Leader(leader) => {
                let named = match leader {
                    ExpectedLeader::Named(name) => lock(&self.state).cast.matching(name, None).ok(),
                    _ => None,
                };
                let is_hasty = may_retry && *leader != ExpectedLeader::None;
                let poll = self.poll(if is_hasty { HASTY_TIMEOUT } else { STATUS_TIMEOUT }).await;
                poll.judge(leader, named.and_then(|mut nodes| nodes.pop()), self.before)
            }
        }
    }

    /// Asks all members for their status, until those that have answered agree on a leader.
    async fn poll(&self, timeout: Duration) -> Poll {
        let mut poll = Poll { size: lock(&self.state).cast.size(), answers: Default::default() };
        let mut pending: FuturesUnordered<_> =
            (1..=poll.size).map(|number| self.ask(NodeId(number), Question::Status, timeout)).collect();
        while poll.leader().is_none()
            && let Some((member, answer)) = pending.next().await
        {
            poll.answers.insert(member, answer);
        }
        poll
    }

    /// Waits for the first leader, unless a fault may prevent it. Before that, any request fails.
    pub(super) async fn await_cluster(&self) {
        while !lock(&self.state).has_formed {
            if lock(&self.state).before_fault.is_some() {
                return;
            }
            let poll = self.poll(STATUS_TIMEOUT).await;
            match poll.leader() {
                Some(_) => lock(&self.state).has_formed = true,
                None => self.stage.sleep(RETRY).await,
            }
        }
    }

    async fn ask(&self, member: NodeId, question: Question, timeout: Duration) -> (NodeId, Answer) {
        let sequence = {
            let mut state = lock(&self.state);
            state.calls += 1;
            MAX_STEPS as u64 + state.calls
        };
        let answer = self.stage.send(Order { sequence, member, question, timeout });
        let answer = until(&*self.stage, Some(self.stage.now() + timeout), answer).await;
        (member, answer.and_then(Result::ok).unwrap_or(Answer::NONE))
    }

    fn timeout(&self) -> Duration {
        self.planned.step.timeout_ms.map_or(CALL_TIMEOUT, millis)
    }
}
