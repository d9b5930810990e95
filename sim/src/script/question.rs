//! What a script asks of a member, and the answer.

use std::fmt;
use std::time::Duration;

use etched_proto::etcdserverpb as pb;
use etched_proto::etcdserverpb::lease_client::LeaseClient;
use etched_proto::etcdserverpb::maintenance_client::MaintenanceClient;
use etched_testkit::Failure;
use etched_testkit::transcript::StepRequest;
use futures_util::stream;
use sim_check::Outcome;
use sim_workloads::clients::session::{Metadata, outcome_of};
use sim_workloads::clients::transport::Channel;
use sim_workloads::timeline::{CallEnd, ClientCall};
use sim_world::NodeId;
use tonic::{Code, Status};

pub(crate) struct Order {
    /// Unique among the calls of the script, from 1.
    pub sequence: u64,
    pub member: NodeId,
    pub question: Question,
    pub timeout: Duration,
}

#[derive(Clone)]
pub(crate) enum Question {
    Request(StepRequest),
    Status,
}

impl Question {
    pub fn call(&self) -> ClientCall {
        match self {
            Question::Request(StepRequest::Store(request)) => request.into(),
            Question::Request(StepRequest::Renew(id)) => {
                ClientCall::new(format!("keep lease {id} alive")).with_lease(*id)
            }
            Question::Status => ClientCall::new("status"),
        }
    }
}

pub(crate) enum Answer {
    NoConnection,
    Ended(Outcome),
    Renewed { ttl: i64 },
    Status(View),
}

/// Who leads, according to one member. Members are given by their IDs, and no leader by 0.
#[derive(Clone, Copy)]
pub(crate) struct View {
    pub member: u64,
    pub leader: u64,
    pub term: u64,
}

impl Answer {
    pub const NONE: Answer = Answer::Ended(Outcome::Unknown);

    /// A lease that has ended is an error, as it is for etcd's clients.
    pub fn of_renewal(result: Result<pb::LeaseKeepAliveResponse, Status>) -> Answer {
        let ended = Failure::new(Code::NotFound, "etcdserver: requested lease not found");
        match result {
            Ok(response) if response.ttl > 0 => Answer::Renewed { ttl: response.ttl },
            Ok(_) => Answer::Ended(Outcome::Failure(ended)),
            Err(status) => Answer::Ended(outcome_of(&status)),
        }
    }
}

impl fmt::Display for Answer {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Answer::NoConnection => f.write_str("no connection"),
            Answer::Ended(outcome) => f.write_str(&CallEnd::from(outcome).text),
            Answer::Renewed { ttl } => write!(f, "TTL {ttl} s"),
            Answer::Status(View { leader: 0, .. }) => f.write_str("knows no leader"),
            Answer::Status(view) if view.leader == view.member => write!(f, "leads in term {}", view.term),
            Answer::Status(view) => write!(f, "follows in term {}", view.term),
        }
    }
}

pub(crate) async fn renew(
    channel: Channel,
    id: i64,
    metadata: Metadata,
) -> Result<pb::LeaseKeepAliveResponse, Status> {
    let requests = metadata.request(stream::iter([pb::LeaseKeepAliveRequest { id }]));
    let mut responses = LeaseClient::new(channel).lease_keep_alive(requests).await?.into_inner();
    responses.message().await?.ok_or_else(|| Status::unavailable("the stream has ended"))
}

pub(crate) async fn status(channel: Channel, metadata: Metadata) -> Answer {
    match MaintenanceClient::new(channel).status(metadata.request(pb::StatusRequest {})).await {
        Ok(response) => {
            let pb::StatusResponse { header, leader, raft_term: term, .. } = response.into_inner();
            Answer::Status(View { member: header.map_or(0, |header| header.member_id), leader, term })
        }
        Err(status) => Answer::Ended(outcome_of(&status)),
    }
}
