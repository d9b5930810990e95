//! One request with its response. `cargo sim explain` gets both, and the checks judge the header.

use etched_testkit::Failure;
use sim_check::{HeaderRevision, OpId, Outcome, Recipient, error_code};
use sim_world::NodeId;
use tonic::Status;

use super::service_response::ServiceResponse;
use crate::run_context::RunContext;
use crate::timeline::{CallEnd, ClientCall, Event};

/// A request that was sent. Dropped without a response, it counts as one without a response.
pub struct Exchange {
    run: RunContext,
    op: OpId,
    recipient: Recipient,
    has_ended: bool,
}

impl Exchange {
    /// Client number `client` is about to send a request to `member`, as operation `op`.
    pub fn new(
        run: &RunContext,
        client: u64,
        member: NodeId,
        op: OpId,
        call: impl FnOnce() -> ClientCall,
    ) -> Self {
        run.record(|| Event::Call { op, member, call: call() });
        let recipient = run.checks().recipient(client, member.0);
        Exchange { run: run.clone(), op, recipient, has_ended: false }
    }

    /// Waits for the response.
    pub async fn response<T: ServiceResponse>(
        self,
        response: impl Future<Output = Result<T, Status>>,
    ) -> Result<T, Status> {
        let response = response.await;
        self.end(&response);
        response
    }

    /// The request ended.
    pub fn end<T: ServiceResponse>(mut self, result: &Result<T, Status>) {
        self.record(result);
        if let Ok(response) = result {
            self.judge(response, T::REVISION);
        }
    }

    /// Records how the request ended.
    pub fn record<T: ServiceResponse>(&mut self, result: &Result<T, Status>) {
        self.has_ended = true;
        let op = self.op;
        if let Err(status) = result {
            self.run.check(|checks| checks.on_error(status, T::IS_COORDINATION));
        }
        self.run.record(|| {
            let end = match result {
                Ok(response) => response.end(),
                Err(status) => match outcome_of(status) {
                    Outcome::Unknown => CallEnd::without_response(),
                    _ => CallEnd::error(status.message()),
                },
            };
            Event::Return { op, end }
        });
    }

    /// Judges the header of the response.
    pub fn judge<T: ServiceResponse>(&self, response: &T, revision: HeaderRevision) {
        self.run.check(|checks| checks.on_header(&self.recipient, response.header(), revision));
    }
}

impl Drop for Exchange {
    fn drop(&mut self) {
        if !self.has_ended {
            let op = self.op;
            self.run.record(|| Event::Return { op, end: CallEnd::without_response() });
        }
    }
}

/// The outcome of a call that failed. Only errors of the member itself are definite; any other error is a
/// broken connection.
pub fn outcome_of(status: &Status) -> Outcome {
    if !error_code::is_of_member(status.message()) {
        return Outcome::Unknown;
    }
    Outcome::Failure(Failure::from(status))
}
