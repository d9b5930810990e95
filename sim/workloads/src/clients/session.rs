//! One client's calls: each goes to the member that the client is connected to, has a deadline, is reported
//! to the checks and counted.

use std::collections::BTreeMap;
use std::time::Duration;

use etched::mutants::marks;
use etched::runtime::timeout;
use etched::transport::tls::SecureNet;
use etched_proto::etcdserverpb as pb;
use etched_proto::etcdserverpb::kv_client::KvClient;
use etched_proto::etcdserverpb::lease_client::LeaseClient;
use etched_testkit::{Request, Response};
use sim_check::monitoring::Moment;
use sim_check::refusal::Refusal;
use sim_check::{Awaited, Caller, HeaderRevision, OpId, Outcome, PHYSICAL_COMPACTION, RANGE, Recipient};
use sim_world::{NodeId, SimRuntime};
use tonic::{Status, Streaming};

use super::exchange::Exchange;
pub use super::exchange::outcome_of;
use super::service_response::ServiceResponse;
use super::transport::{Channel, WINDOW_BYTES};
use crate::cluster::{CLIENT_PORT, certificates};
use crate::counters::Counter;
use crate::history_file::Entry;
use crate::run_context::{ExpectedResponse, RunContext};
use crate::timeline::ClientCall;

/// The probes at which a member passes on the leader's answer to a request.
const RELAYS: [&str; 3] = [
    "the leader serves a read for a member that has fallen behind",
    "the leader serves a read for a member with a full disk",
    "the leader answers a write for a member that has fallen behind",
];
/// Deadline of a call.
pub const CALL_TIMEOUT: Duration = Duration::from_millis(3000);
/// Time for which a client waits beyond the member's own limit. The checks demand an end before.
const GRACE: Duration = Duration::from_secs(2);

/// One client with its connection. It uses one member at a time.
pub struct Session {
    pub run: RunContext,
    /// Number of the client.
    pub client: u64,
    /// Machine of the client.
    node: NodeId,
    net: SecureNet<SimRuntime>,
    /// Index of the member in use.
    member: usize,
    channel: Option<Channel>,
    /// Connections that [`Session::hop`] has left open, by the index of their member.
    parked: BTreeMap<usize, Channel>,
    /// The member and its process, if the client has given up its last call to them.
    unanswered_by: Option<(NodeId, Option<u32>)>,
    /// Number of the last operation.
    sequence: u64,
}

/// Settings of one call.
pub struct CallOptions {
    /// Time after which the client gives up.
    pub timeout: Duration,
    /// The deadline that the member is told (`grpc-timeout`).
    pub deadline: Option<Duration>,
    /// Whether a member without a leader must refuse the request (etcd:M1).
    pub requires_leader: bool,
    /// Whether a range is read with RangeStream.
    pub is_streamed: bool,
    /// Client id and number of a write that may be sent again.
    pub write_number: Option<(u64, u64)>,
    /// For clients with a user: the caller, and the text of its token.
    pub user: Option<(Caller, Option<String>)>,
}

impl Default for CallOptions {
    fn default() -> Self {
        CallOptions {
            timeout: CALL_TIMEOUT,
            deadline: None,
            requires_leader: false,
            is_streamed: false,
            write_number: None,
            user: None,
        }
    }
}

impl Session {
    /// A session of client number `client`, which runs on machine `node`.
    pub fn new(run: &RunContext, node: NodeId, client: u64) -> Self {
        let (net, member) = (certificates::client_net(&run.world, node), client as usize % run.members.len());
        Session {
            run: run.clone(),
            client,
            node,
            net,
            member,
            channel: None,
            parked: BTreeMap::new(),
            unanswered_by: None,
            sequence: 0,
        }
    }

    /// A session whose operations are numbered from `sequence` on, beside others of the same client.
    pub fn numbered_from(self, sequence: u64) -> Self {
        Session { sequence, ..self }
    }

    /// In a run whose clients hop, uses the next member from now on. Its connection is ready, so a request can arrive
    /// there before the write that another member has just acknowledged.
    pub(crate) fn hop(&mut self) {
        if self.run.clients_hop {
            self.parked.extend(self.channel.take().map(|channel| (self.member, channel)));
            self.member = (self.member + 1) % self.run.members.len();
            self.channel = self.parked.remove(&self.member);
        }
    }

    /// Closes the connections that [`Session::hop`] has left open.
    pub(crate) fn close_parked(&mut self) {
        self.parked.clear();
    }

    /// The member in use.
    pub fn member(&self) -> NodeId {
        self.run.members[self.member]
    }

    /// The member in use, and the number of its running process.
    fn process(&self) -> (NodeId, Option<u32>) {
        (self.member(), self.run.world.incarnation(self.member()))
    }

    /// Drops the connection, so that the next call dials the same member again.
    pub(crate) fn disconnect(&mut self) {
        self.channel = None;
    }

    /// Drops the connection and uses the next member from now on.
    pub fn next_member(&mut self) {
        self.channel = None;
        self.member = (self.member + 1) % self.run.members.len();
    }

    /// Uses this member from now on, by its index, with a new connection.
    pub fn use_member(&mut self, member: usize) {
        (self.member, self.channel) = (member, None);
    }

    /// The connection to the member in use. If it cannot be made, the next member is used from now on.
    pub async fn connect(&mut self) -> Option<Channel> {
        // The unanswered request may have filled the TCP window. If the machine has lost power since, the next
        // zero-window probe may be minutes away. A real client finds out sooner by its keepalive pings.
        let (member, process) = self.process();
        if self.unanswered_by.take_if(|silent| silent.0 == member && silent.1 != process).is_some() {
            self.disconnect();
        }
        if self.channel.is_none() {
            let address = certificates::address(&self.run.world, self.member(), CLIENT_PORT);
            self.channel = Channel::connect(&self.run, self.node, &self.net, &address, WINDOW_BYTES).await;
            if self.channel.is_none() {
                self.next_member();
            }
        }
        self.channel.clone()
    }

    /// Number of the last operation.
    pub fn sequence(&self) -> u64 {
        self.sequence
    }

    /// Operators raise their clients' usual timeout for slow disks.
    fn stretch(&self, timeout: Duration) -> Duration {
        timeout + Duration::from_nanos(if timeout == CALL_TIMEOUT { 3 * self.run.timing.sync_ns } else { 0 })
    }

    /// A new operation id.
    pub fn next_op(&mut self) -> OpId {
        self.sequence += 1;
        self.client << 32 | self.sequence
    }

    /// Sends `request` and waits for its outcome. `None` if there is no connection.
    pub async fn call(&mut self, request: Request) -> Option<Outcome> {
        self.call_with(request, CallOptions::default()).await
    }

    /// The same with other settings.
    pub async fn call_with(&mut self, request: Request, options: CallOptions) -> Option<Outcome> {
        let channel = self.connect().await?;
        let op = self.next_op();
        let CallOptions { deadline, requires_leader, is_streamed, .. } = options;
        let mut metadata = Metadata::new(op).deadline(deadline).requires_leader(requires_leader);
        if let Some((client, number)) = options.write_number {
            metadata = metadata.write_number(client, number);
            self.run.checks().on_numbered_call(op, client, number, request.clone());
        } else if let Some((user, token)) = options.user {
            metadata = metadata.token(token.as_deref());
            self.run.checks().on_authenticated_call(op, self.client, request.clone(), user);
        } else {
            self.run.checks().on_call(op, self.client, request.clone());
        }
        let mut exchange = self.exchange(op, || (&request).into());
        self.run.export(|| Entry::Call { op, member: self.member().0, request: request.clone() });
        self.run.world.log(self.node, || format!("call {op} at {}: {request:?}", self.member()));
        let is_write = !request.is_read();
        // Some clients wait until the member gives up.
        let is_patient =
            self.run.judges_silence && op % 16 == 1 && options.timeout == CALL_TIMEOUT && deadline.is_none();
        let limit = is_patient.then(|| Duration::from_nanos(self.run.timing.request_ns())).or(deadline);
        let patience = limit.filter(|_| is_patient).map_or(self.stretch(options.timeout), |it| it + GRACE);
        let expected = self.expect_end(name_of(&request), limit);
        let (sent, process, relays) = (self.run.moment(self.member()), self.process(), self.suspect_relays());
        let response = send(channel, request.clone(), is_streamed, &metadata);
        let result = timeout::<SimRuntime, _>(patience, response).await;
        self.run.check(|checks| match &result {
            Some(Ok(_)) if is_write => checks.on_written(self.run.world.now_ns(), expected.request),
            Some(Err(status)) if status.message().ends_with("server stopped") => {
                checks.on_stopped(expected.request)
            }
            _ => Ok(()),
        });
        drop(expected);
        self.unanswered_by = result.is_none().then_some(process);
        if let Some(result) = &result {
            exchange.record(result);
        }
        let outcome = match result {
            _ if self.suspect_relays() > relays => Outcome::Unknown,
            Some(Ok(response)) => Outcome::Response(response),
            Some(Err(status)) => outcome_of(&status),
            None => Outcome::Unknown,
        };
        if let Outcome::Failure(failure) = &outcome {
            self.judge_refusal(&Refusal { request: &request, deadline, requires_leader, failure }, &sent);
        }
        if is_write {
            self.run.checks().on_write_end(self.run.world.now_ns(), &outcome);
        }
        self.report_return(op, &request, &outcome);
        if let Outcome::Response(response) = &outcome {
            // The response to a repeated write is that of the first attempt.
            let revision =
                if options.write_number.is_some() { HeaderRevision::Other } else { HeaderRevision::Current };
            exchange.judge(response, revision);
        }
        Some(outcome)
    }

    /// The number of answers that members have passed on, or 0 while no fault has given a member wrong data. That fault
    /// drops the member's responses, which no model predicts, but not those that it gives as the leader through others.
    fn suspect_relays(&self) -> u64 {
        if !self.run.checks().divergence().has_any_wrong_outcomes() {
            return 0;
        }
        let hits = marks::hits();
        RELAYS.iter().filter_map(|mark| hits.get(mark)).sum()
    }

    fn report_return(&self, op: OpId, request: &Request, outcome: &Outcome) {
        self.run.world.log(self.node, || format!("return {op}: {outcome:?}"));
        self.run.export(|| Entry::Return { op, outcome: outcome.clone() });
        self.run.note_outcome(request, outcome);
        self.observe_clock();
        self.run.check(|checks| checks.on_return(op, outcome.clone()));
    }

    /// Checks the cause of an error that the member in use has just returned.
    fn judge_refusal(&self, refusal: &Refusal<'_>, sent: &Moment) {
        let received = self.run.moment(self.member());
        let judged = self.run.checks().on_refusal(self.run.world.now_ns(), refusal, sent, &received);
        self.run.count(Counter::RefusalsJudged, u64::from(judged == Ok(true)));
        self.run.judge(judged.map(drop));
    }

    /// Reports the clock of the member in use to the checks.
    pub fn observe_clock(&self) {
        let member = self.member();
        self.run.checks().on_local_clock(member.0, self.run.world.clock(member).now_ns());
    }

    /// Reports that the client waits for the response to `request`, until the returned guard is dropped. The member
    /// must end the request after `limit`.
    fn expect_end(&self, request: &'static str, limit: Option<Duration>) -> ExpectedResponse {
        let end_ns = |limit: Duration| self.run.world.now_ns() + limit.as_nanos() as u64;
        let awaited = match limit {
            Some(limit) => Awaited::Deadline(request, end_ns(limit)),
            None => Awaited::Response(request),
        };
        self.run.expect(self.client, self.member(), awaited)
    }

    /// The member in use with its state now, for the checks of a response.
    pub fn recipient(&self) -> Recipient {
        self.run.checks().recipient(self.client, self.member().0)
    }

    /// Operation `op` is about to be sent to the member in use.
    pub fn exchange(&self, op: OpId, call: impl FnOnce() -> ClientCall) -> Exchange {
        Exchange::new(&self.run, self.client, self.member(), op, call)
    }

    /// Sends a request of another service than KV, as operation `op`. `None` at the deadline.
    pub async fn service_call<T: ServiceResponse>(
        &self,
        op: OpId,
        call: impl FnOnce() -> ClientCall,
        response: impl Future<Output = Result<tonic::Response<T>, Status>>,
    ) -> Option<Result<T, Status>> {
        let response = self.exchange(op, call).response(response);
        let _expected = self.expect_end("a request", None);
        let response = timeout::<SimRuntime, _>(CALL_TIMEOUT, response).await;
        response.map(|response| response.map(tonic::Response::into_inner))
    }

    /// The same for a request that the checks of the store know as a write. They take its outcome from the log.
    pub async fn write_by_service<T: ServiceResponse>(
        &self,
        op: OpId,
        call: impl FnOnce() -> ClientCall,
        response: impl Future<Output = Result<tonic::Response<T>, Status>>,
    ) -> Option<Result<T, Status>> {
        let response = self.service_call(op, call, response).await;
        self.run.check(|checks| checks.on_return(op, Outcome::Unknown));
        if let Some(Ok(response)) = &response {
            let revision = response.header().map_or(0, |header| header.revision);
            self.run.check(|checks| checks.on_write_confirmed(op, revision));
        }
        response
    }
}

fn name_of(request: &Request) -> &'static str {
    match request {
        Request::Range(_) => RANGE,
        Request::Put(_) => "a put",
        Request::DeleteRange(_) => "a delete",
        Request::Txn(_) => "a transaction",
        Request::Compact(compaction) if compaction.physical => PHYSICAL_COMPACTION,
        Request::Compact(_) => "a compaction",
        Request::LeaseGrant(_) => "a grant of a lease",
        Request::LeaseRevoke(_) => "a revocation of a lease",
    }
}

/// Metadata of a request.
#[derive(Clone, Debug)]
pub struct Metadata(Vec<(&'static str, String)>);

impl Metadata {
    /// The operation's id, by which the checks find the request in the log.
    pub fn new(op: OpId) -> Self {
        Metadata(vec![("etched-trace", op.to_string())])
    }

    pub fn token(mut self, token: Option<&str>) -> Self {
        self.0.extend(token.map(|token| ("token", token.to_string())));
        self
    }

    pub fn deadline(mut self, deadline: Option<Duration>) -> Self {
        self.0.extend(deadline.map(|deadline| ("grpc-timeout", format!("{}m", deadline.as_millis()))));
        self
    }

    pub fn requires_leader(mut self, is_required: bool) -> Self {
        self.0.extend(is_required.then(|| ("hasleader", "true".to_string())));
        self
    }

    /// Identifies a write, so that its retries are applied once.
    fn write_number(mut self, client: u64, number: u64) -> Self {
        self.0.push(("etched-client-id", client.to_string()));
        self.0.push(("etched-client-sequence", number.to_string()));
        self
    }

    /// `message` as a request with this metadata.
    pub fn request<T>(&self, message: T) -> tonic::Request<T> {
        let mut request = tonic::Request::new(message);
        for (name, value) in &self.0 {
            request.metadata_mut().insert(*name, value.parse().expect("letters and digits"));
        }
        request
    }
}

/// Sends a request and waits for its response.
pub async fn send(
    channel: Channel,
    request: Request,
    is_streamed: bool,
    metadata: &Metadata,
) -> Result<Response, Status> {
    // The gateway has no RangeStream.
    let is_streamed = is_streamed && matches!(channel, Channel::Grpc(_));
    let mut lease = LeaseClient::new(channel.clone());
    let mut kv = KvClient::new(channel).max_decoding_message_size(usize::MAX);
    macro_rules! call {
        ($client:ident.$method:ident($message:expr) -> $Response:ident) => {
            $client.$method(metadata.request($message)).await.map(|it| Response::$Response(it.into_inner()))
        };
    }
    match request {
        Request::Range(message) if is_streamed => {
            let chunks = kv.range_stream(metadata.request(message)).await?.into_inner();
            join_chunks(chunks).await.map(Response::Range)
        }
        Request::Range(message) => call!(kv.range(message) -> Range),
        Request::Put(message) => call!(kv.put(message) -> Put),
        Request::DeleteRange(message) => call!(kv.delete_range(message) -> DeleteRange),
        Request::Txn(message) => call!(kv.txn(message) -> Txn),
        Request::Compact(message) => call!(kv.compact(message) -> Compact),
        Request::LeaseGrant(message) => call!(lease.lease_grant(message) -> LeaseGrant),
        Request::LeaseRevoke(message) => call!(lease.lease_revoke(message) -> LeaseRevoke),
    }
}

/// The response to a RangeStream as one message. Only the last chunk has a header and counts (etcd:RS3).
async fn join_chunks(mut chunks: Streaming<pb::RangeStreamResponse>) -> Result<pb::RangeResponse, Status> {
    let mut joined = pb::RangeResponse::default();
    while let Some(chunk) = chunks.message().await? {
        let chunk = chunk.range_response.unwrap_or_default();
        joined.kvs.extend(chunk.kvs);
        joined.count += chunk.count;
        joined.more |= chunk.more;
        joined.header = chunk.header;
    }
    Ok(joined)
}
