//! Reports the events of a run to the checks, and to the timeline that explains a violation.

use std::collections::{BTreeMap, BTreeSet};
use std::fmt;

use etched::runtime::Observation;
use etched_proto::etcdserverpb as pb;
use sim_check::{CheckConfig, Checked, Checks, HeaderRevision, OpId, Outcome, Recipient, Violation};
use sim_workloads::history_file::{Create, Entry};
use sim_workloads::timeline::{self, CallEnd, ClientCall, Timeline};
use sim_world::{Cause, Fact, NodeId};
use tonic::Status;

use super::input::Event;

/// Machines of clients have numbers from here on.
const FIRST_CLIENT: u32 = 1000;

/// Time for which a busy machine may keep a member from running.
const REPORT_DELAY_NS: u64 = 1_000_000_000;

/// Judges one run.
pub struct Judge {
    checks: Checks,
    timeline: Timeline,
    /// Whether all requests of all clients are in histories, and the traces begin with the cluster.
    knows_clients: bool,
    /// The members whose state is known.
    known: BTreeSet<u32>,
    clients: BTreeSet<u64>,
    /// The recipients of requests without a response, and those of streams.
    recipients: BTreeMap<OpId, Recipient>,
    streams: BTreeMap<u64, Recipient>,
    pub counts: Counts,
}

/// Numbers of judged events.
#[derive(Debug, Default)]
pub struct Counts {
    pub observations: u64,
    pub requests: u64,
    pub unknown: u64,
    pub watch_events: u64,
    pub entries: u64,
    pub terms: BTreeSet<u64>,
}

impl fmt::Display for Counts {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let Counts { observations, entries, terms, requests, unknown, watch_events } = self;
        write!(
            f,
            "Judged: {observations} events of members, {entries} log entries of {} terms",
            terms.len()
        )?;
        if *requests > 0 {
            write!(
                f,
                ", {requests} requests ({unknown} without a known outcome), {watch_events} watch events"
            )?;
        }
        Ok(())
    }
}

impl Judge {
    pub fn new(members: &[u32], knows_clients: bool, timeline: Timeline) -> Self {
        let config = CheckConfig {
            voters: members.to_vec(),
            cross_check: true,
            report_delay_ns: REPORT_DELAY_NS,
            ..CheckConfig::default()
        };
        for member in members {
            let machine = || Fact::Machine { node: NodeId(*member), name: format!("n{member}") };
            timeline.facts().add(0, machine);
        }
        let mut checks = Checks::new(&config);
        // Nothing is known of the load of the machine, so no check expects an event in time.
        members.iter().for_each(|member| checks.on_node_health(0, *member, false));
        Judge {
            checks,
            timeline,
            knows_clients,
            known: BTreeSet::new(),
            clients: BTreeSet::new(),
            recipients: BTreeMap::new(),
            streams: BTreeMap::new(),
            counts: Counts::default(),
        }
    }

    /// Judges the next event.
    pub fn event(&mut self, time_ns: u64, event: Event) -> Checked {
        let checked = match event {
            Event::Started { member, is_new: true } => {
                if !self.known.insert(member) {
                    // The member began anew, because its data was lost.
                    self.checks.on_disk_replaced(member, Vec::new());
                }
                Ok(())
            }
            Event::Started { .. } | Event::Lost(..) => Ok(()),
            Event::Observed(member, observation) if self.known.contains(&member) => {
                self.observed(time_ns, member, &observation)
            }
            // Nothing is known of a member before its first state.
            Event::Observed(member, state @ Observation::Recovered { .. })
            | Event::Continued(member, state) => {
                self.known.insert(member);
                self.record_observation(time_ns, member, &state);
                self.checks.on_first_state(member, &state);
                Ok(())
            }
            Event::Observed(..) => Ok(()),
            Event::Client(Entry::ScriptFailed(failure)) => Err(failure.into()),
            Event::Client(entry) => {
                self.tell(time_ns, &entry);
                if self.knows_clients { self.client(entry) } else { Ok(()) }
            }
        };
        if checked.is_err() {
            self.timeline.violated(|| time_ns);
        }
        checked
    }

    fn record(&self, time_ns: u64, event: impl FnOnce() -> timeline::Event) {
        self.timeline.record(|| (time_ns, event()));
    }

    fn observed(&mut self, time_ns: u64, member: u32, observation: &Observation) -> Checked {
        self.counts.observations += 1;
        if let Observation::Applied { position, .. } = observation {
            self.counts.entries = self.counts.entries.max(position.index + 1);
            self.counts.terms.insert(position.term);
        }
        self.record_observation(time_ns, member, observation);
        if self.knows_clients {
            self.checks.on_report(time_ns, member, observation)
        } else {
            self.checks.on_report_without_clients(member, observation)
        }
    }

    fn record_observation(&self, time_ns: u64, member: u32, observation: &Observation) {
        let (node, observation) = (NodeId(member), observation.clone());
        self.record(time_ns, || timeline::Event::Observation { node, observation });
    }

    /// Adds an event of the clients to the timeline.
    fn tell(&mut self, time_ns: u64, entry: &Entry) {
        use timeline::Event::{Call, Death, Fault, Healed, Return, WatchOpened, WatchResponse};
        let event = match entry {
            Entry::Call { op, member, request } => {
                Call { op: *op, member: NodeId(*member), call: request.into() }
            }
            Entry::Return { op, outcome } => Return { op: *op, end: outcome.into() },
            Entry::ProgramCall { op, member, text } => {
                Call { op: *op, member: NodeId(*member), call: ClientCall::new(text) }
            }
            Entry::ProgramReturn { op, text } => Return { op: *op, end: CallEnd::response(text.clone()) },
            Entry::WatchOpened { stream, member, .. } => {
                WatchOpened { stream: *stream, member: NodeId(*member) }
            }
            Entry::WatchResponse { stream, response } => {
                WatchResponse { stream: *stream, response: response.clone() }
            }
            Entry::Fault { fault, for_ms } => Fault {
                fault: fault.clone(),
                until_ns: (*for_ms > 0).then(|| time_ns.saturating_add(for_ms.saturating_mul(1_000_000))),
            },
            Entry::Killed { member } => Death { node: NodeId(*member), cause: Cause::Killed },
            Entry::Healed => Healed,
            Entry::WatchEnded { .. }
            | Entry::HashKv { .. }
            | Entry::KeepAlive { .. }
            | Entry::ScriptFailed(_) => return,
        };
        if let Call { op, .. } | WatchOpened { stream: op, .. } = event {
            self.name_client(op);
        }
        self.record(time_ns, || event);
    }

    fn client(&mut self, entry: Entry) -> Checked {
        match entry {
            Entry::Call { op, member, request } => {
                self.counts.requests += 1;
                self.recipients.insert(op, self.checks.recipient(op >> 32, member));
                self.checks.on_call(op, op >> 32, request);
            }
            Entry::Return { op, outcome } => self.returned(op, outcome)?,
            Entry::WatchOpened { stream, member, creates } => {
                self.streams.insert(stream, self.checks.recipient(stream >> 32, member));
                creates.into_iter().for_each(|Create(create)| self.checks.on_watch_create(stream, create));
            }
            Entry::WatchResponse { stream, response } => self.watched(stream, &response)?,
            Entry::WatchEnded { stream } => self.checks.on_watch_stream_end(stream),
            Entry::HashKv { member, response } => self.checks.on_hash_kv(member, &response)?,
            Entry::KeepAlive { lease } => _ = self.checks.on_keep_alive_call(lease),
            Entry::Fault { .. }
            | Entry::Killed { .. }
            | Entry::Healed
            | Entry::ScriptFailed(_)
            | Entry::ProgramCall { .. }
            | Entry::ProgramReturn { .. } => {}
        }
        Ok(())
    }

    fn returned(&mut self, op: OpId, outcome: Outcome) -> Checked {
        self.counts.unknown += u64::from(outcome.is_unknown());
        if let Outcome::Failure(failure) = &outcome {
            self.checks.on_error(&Status::new(failure.code, &failure.text), false)?;
        }
        self.checks.on_return(op, outcome.clone())?;
        match (self.recipients.remove(&op), &outcome) {
            (Some(recipient), Outcome::Response(response)) => {
                self.checks.on_header(&recipient, response.header(), HeaderRevision::Current)
            }
            _ => Ok(()),
        }
    }

    fn watched(&mut self, stream: u64, response: &pb::WatchResponse) -> Checked {
        self.counts.watch_events += response.events.len() as u64;
        self.checks.on_watch_response(stream, response)?;
        let Some(recipient) = self.streams.get_mut(&stream) else { return Ok(()) };
        let checked = self.checks.on_header(recipient, response.header.as_ref(), HeaderRevision::Current);
        recipient.advance(response.header.as_ref());
        checked
    }

    fn name_client(&mut self, op: OpId) {
        let client = op >> 32;
        if self.clients.insert(client) {
            let node = NodeId(FIRST_CLIENT + client as u32);
            self.timeline.facts().add(0, || Fact::Machine { node, name: format!("c{client}") });
        }
    }

    /// The run is over. Streams that are still open have had the time to receive everything.
    pub fn finish(self) -> Option<Violation> {
        self.checks.finish(&[]).into_iter().next()
    }
}
