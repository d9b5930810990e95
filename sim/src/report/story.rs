//! The report of a run: the violated invariant, the members, the active faults, and the events that matter.

use std::fmt;

use etched::runtime::{Observation, Role};
use etched_proto::etcdserverpb as pb;
use sim_check::OpId;
use sim_workloads::timeline::members::{Member, Members};
use sim_workloads::timeline::operation::{client, events};
use sim_workloads::timeline::{CallEnd, Event, Recording, SCRIPT_CLIENT};
use sim_world::Cause;

use super::subject::Subject;
use super::{fault, invariant, message};

/// The reason to show an event. Of each, only the last events are shown.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Reason {
    /// The violation names it.
    Subject,
    /// A fault, a restart or a change of leader.
    Cluster,
    /// Another operation on the same keys.
    Context,
}

type Limits = [(Reason, usize); 3];

const LIMITS: Limits = [(Reason::Subject, 14), (Reason::Cluster, 10), (Reason::Context, 6)];
/// Without a violation nothing says which part of the run matters.
const PASSING_LIMITS: Limits = [(Reason::Subject, 20), (Reason::Cluster, 40), (Reason::Context, 0)];

/// One event in words.
#[derive(Debug)]
pub struct Line {
    pub time_ns: u64,
    reason: Reason,
    /// The member or the client of the event; `None` for a fault.
    pub place: Option<String>,
    pub text: String,
}

impl Line {
    /// 2 for an event that the violation names, 0 for an operation on the same keys.
    pub fn importance(&self) -> u8 {
        match self.reason {
            Reason::Subject => 2,
            Reason::Cluster => 1,
            Reason::Context => 0,
        }
    }
}

/// The explanation of a violation, or the story of a run without one.
#[derive(Debug)]
pub struct Report {
    /// The violated invariant.
    pub checker: Option<String>,
    /// How the run ended, in a sentence.
    pub headline: String,
    pub message: String,
    /// What must hold, and in a second line where that is described.
    pub rule: Option<String>,
    /// One line for each member.
    pub members: Vec<String>,
    pub active_faults: Vec<String>,
    /// The events that matter.
    pub lines: Vec<Line>,
    /// Time of the violation.
    pub end_ns: u64,
}

impl Report {
    /// Explains the violation of `checker` in the recorded run.
    pub fn new(recording: &Recording, checker: &str, violation: &str) -> Self {
        let mut subject = Subject::new(recording.events.iter().map(|(_, event)| event), checker, violation);
        subject.add_calls(|client| client == SCRIPT_CLIENT);
        let explained = Lines::of(recording, subject);
        Report {
            checker: Some(checker.to_string()),
            headline: format!("{checker} is violated"),
            message: message::shorten(violation, &explained.members, &explained.subject),
            rule: invariant::describe(checker),
            ..explained.report(LIMITS, recording.end_ns())
        }
    }

    /// The time of the earliest known cause: the fault that began at `fault_ns`, or an event that the violation
    /// names. Without a fault, the other operations on the same keys count too.
    pub(crate) fn cause_ns(&self, fault_ns: Option<u64>) -> u64 {
        let counts = |line: &&Line| {
            line.reason == Reason::Subject || line.reason == Reason::Context && fault_ns.is_none()
        };
        self.lines.iter().filter(counts).map(|line| line.time_ns).chain(fault_ns).min().unwrap_or(0)
    }

    /// Tells of the faults, the leaders, and all of these calls.
    pub(crate) fn of_calls(recording: &Recording, headline: &str, ops: &[OpId]) -> Self {
        let mut subject = Subject::default();
        subject.index(recording.events.iter().map(|(_, event)| event));
        subject.ops.extend(ops);
        let limits = [(Reason::Subject, 3 * ops.len()), PASSING_LIMITS[1], PASSING_LIMITS[2]];
        Report {
            headline: headline.to_owned(),
            ..Lines::of(recording, subject).report(limits, recording.end_ns())
        }
    }

    /// Tells of the faults, the leaders, and the calls of the clients for which `is_told` holds.
    pub(crate) fn without_violation(recording: &Recording, headline: &str, is_told: fn(u64) -> bool) -> Self {
        let mut subject = Subject::default();
        subject.index(recording.events.iter().map(|(_, event)| event));
        subject.add_calls(is_told);
        let report = Lines::of(recording, subject).report(PASSING_LIMITS, recording.end_ns());
        Report { headline: headline.to_owned(), ..report }
    }
}

impl fmt::Display for Report {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self.checker {
            Some(_) => writeln!(f, "{}: {}", self.headline, self.message)?,
            None => writeln!(f, "{}.", self.headline)?,
        }
        if let Some(description) = &self.rule {
            writeln!(f, "What must hold: {description}")?;
        }
        writeln!(f, "\nMembers at the {}:", if self.checker.is_some() { "violation" } else { "end" })?;
        self.members.iter().try_for_each(|member| writeln!(f, "  {member}"))?;
        let faults = &self.active_faults;
        let active = if faults.is_empty() { "none".to_string() } else { faults.join("; ") };
        writeln!(f, "Active faults: {active}\n\nTime (s), with members n1, n2, … and clients c1, c2, …")?;
        for line in &self.lines {
            writeln!(f, "{} {}", seconds(line.time_ns), line.text)?;
        }
        match &self.checker {
            Some(checker) => write!(f, "{} violation of {checker}", seconds(self.end_ns)),
            None => write!(f, "{} end", seconds(self.end_ns)),
        }
    }
}

fn seconds(ns: u64) -> String {
    format!("{:8.4}", ns as f64 / 1e9)
}

/// The last lines of each reason, in order of time.
fn select(lines: Vec<Line>, mut left: Limits) -> Vec<Line> {
    let mut selected: Vec<Line> = lines
        .into_iter()
        .rev()
        .filter(|line| {
            let limit = left.iter_mut().find(|(reason, _)| *reason == line.reason);
            limit.is_some_and(|(_, left)| {
                let is_free = *left > 0;
                *left = left.saturating_sub(1);
                is_free
            })
        })
        .collect();
    selected.reverse();
    selected.sort_by_key(|line| line.time_ns);
    selected
}

struct Lines<'a> {
    subject: Subject<'a>,
    /// The members before the next event.
    members: Members,
    lines: Vec<Line>,
    /// Faults that are active at the violation.
    faults: Vec<String>,
    /// Index of the first log entry that no member has applied yet.
    next_index: u64,
}

impl<'a> Lines<'a> {
    fn of(recording: &Recording, subject: Subject<'a>) -> Self {
        let members = recording.members.clone();
        let mut lines = Lines { subject, members, lines: Vec::new(), faults: Vec::new(), next_index: 0 };
        // First, so that a fault precedes the events that it causes at the same instant.
        fault::spans(recording).iter().for_each(|span| lines.add_fault(span, recording.end_ns()));
        lines.add_events(recording);
        lines.lines.sort_by_key(|line| line.time_ns);
        lines
    }

    /// A report without a verdict.
    fn report(self, limits: Limits, end_ns: u64) -> Report {
        Report {
            checker: None,
            headline: String::new(),
            message: String::new(),
            rule: None,
            members: self.members.describe(),
            active_faults: self.faults,
            lines: select(self.lines, limits),
            end_ns,
        }
    }

    fn add_events(&mut self, recording: &Recording) {
        for (time_ns, event) in &recording.events {
            if let Some((reason, text)) = self.describe(event)
                && self.lines.last().is_none_or(|last| last.text != text)
            {
                self.lines.push(Line { time_ns: *time_ns, reason, place: event.place(), text });
            }
            self.members.update(event);
            if let Event::Observation { observation: Observation::Applied { position, .. }, .. } = event {
                self.next_index = self.next_index.max(position.index + 1);
            }
        }
    }

    fn add_fault(&mut self, span: &fault::Span<'_>, end_ns: u64) {
        let text = &span.text;
        let mut push = |time_ns, text| {
            self.lines.push(Line { time_ns, reason: Reason::Cluster, place: None, text });
        };
        push(span.begin_ns, format!("fault: {text}"));
        match span.end_ns {
            Some(until_ns) if until_ns > end_ns => {
                self.faults.push(format!("{text} (since {} s)", seconds(span.begin_ns).trim()));
            }
            Some(until_ns) if !span.ends_with_start() => push(until_ns, format!("end of fault: {text}")),
            _ => {}
        }
    }

    fn describe(&self, event: &Event) -> Option<(Reason, String)> {
        match event {
            Event::Call { op, member, call } if self.subject.ops.contains(op) => {
                Some((Reason::Subject, format!("{} calls {member}: {}", client(*op), call.text)))
            }
            Event::Return { op, end } => self.describe_return(*op, end),
            Event::WatchOpened { stream, member } if self.is_watched(*stream) => {
                Some((Reason::Subject, format!("{} opens the watch stream to {member}", client(*stream))))
            }
            Event::WatchResponse { stream, response } => self.describe_watch(*stream, response),
            Event::Observation { node, observation } => {
                let (reason, text) = self.describe_observation(node.0, observation)?;
                Some((reason, format!("{node} {text}")))
            }
            Event::Death { node, cause } if self.members.get(node.0).is_some() => {
                let cause = match cause {
                    Cause::Killed => "is killed".to_string(),
                    Cause::PowerCut => "loses power".to_string(),
                    Cause::Exited => "exits".to_string(),
                    Cause::Crashed(reason) => format!("stops: {reason}"),
                    Cause::Panicked(reason) => format!("panics: {reason}"),
                };
                Some((Reason::Cluster, format!("{node} {cause}")))
            }
            _ => None,
        }
    }

    fn is_watched(&self, stream: u64) -> bool {
        self.subject.watch.is_some_and(|(watched, _)| watched == stream)
    }

    fn describe_return(&self, op: OpId, end: &CallEnd) -> Option<(Reason, String)> {
        let call = self.subject.calls.get(&op)?;
        let client = client(op);
        if self.subject.ops.contains(&op) {
            let text = format!("{client} receives from {}: {}", call.member, end.text);
            return Some((Reason::Subject, text));
        }
        let is_named = end.granted.is_some_and(|id| self.subject.leases.contains(&id));
        let is_context = end.has_response && (is_named || self.subject.concerns(call.call));
        let text = || format!("{client} {} through {}: {}", call.call.text, call.member, end.text);
        is_context.then(|| (Reason::Context, text()))
    }

    fn describe_watch(&self, stream: u64, response: &pb::WatchResponse) -> Option<(Reason, String)> {
        let (id, compacted) = (response.watch_id, response.compact_revision);
        if self.subject.watch != Some((stream, id)) {
            let is_told = compacted > 0 && self.subject.ops.iter().any(|op| client(*op) == client(stream));
            let text =
                format!("{} loses watch {id} to the compaction to revision {compacted}", client(stream));
            return is_told.then_some((Reason::Subject, text));
        }
        let client = client(stream);
        let revisions: Vec<i64> =
            response.events.iter().filter_map(|event| Some(event.kv.as_ref()?.mod_revision)).collect();
        let text = match response {
            _ if !revisions.is_empty() => events(&response.events),
            _ if response.canceled => format!("its cancellation: {}", response.cancel_reason),
            _ if response.created => "its creation".to_string(),
            _ => format!(
                "progress at revision {}",
                response.header.as_ref().map_or(0, |header| header.revision)
            ),
        };
        let is_named = revisions.iter().any(|revision| self.subject.numbers.contains(&(*revision as u64)));
        let reason = if is_named || response.created { Reason::Subject } else { Reason::Context };
        Some((reason, format!("{client} receives on watch {id}: {text}")))
    }

    fn describe_observation(&self, node: u32, observation: &Observation) -> Option<(Reason, String)> {
        let unknown = Member::default();
        let before = self.members.get(node).unwrap_or(&unknown);
        let subject = &self.subject;
        let text = match observation {
            Observation::Recovered { incarnation, last_log, .. } if *incarnation > 1 => {
                let index = last_log.map_or(0, |position| position.index);
                format!("starts (start {incarnation}), its log ends at index {index}")
            }
            Observation::RoleChanged { term, role: Role::Leader, .. }
                if (before.role, before.term) != (Some(Role::Leader), *term) =>
            {
                format!("becomes leader of term {term}")
            }
            Observation::RoleChanged { term, role: Role::Candidate, .. }
                if subject.is_about_log && before.role != Some(Role::Candidate) =>
            {
                format!("starts an election, term {term}")
            }
            Observation::RoleChanged { term, role: Role::Follower, .. }
                if before.role == Some(Role::Leader) =>
            {
                format!("is no longer leader, term {term}")
            }
            Observation::SnapshotInstalled { position, .. } => {
                format!("installs a snapshot up to index {}", position.index)
            }
            Observation::VoteGranted { term, candidate } if subject.is_about_log => {
                format!("votes for {} in term {term}", self.members.name(*candidate))
            }
            observation => return Some((Reason::Subject, self.describe_named(node, before, observation)?)),
        };
        Some((Reason::Cluster, text))
    }

    /// Describes an observation of an index, a revision, a lease or a read that the violation names.
    fn describe_named(&self, node: u32, before: &Member, observation: &Observation) -> Option<String> {
        let subject = &self.subject;
        let is_named = |number: u64| subject.numbers.contains(&number);
        let is_read = |read: u64| subject.node == Some(node) && subject.read == Some(read);
        match observation {
            Observation::Committed(position) if subject.is_about_log => {
                let is_new = subject.numbers.range(before.commit + 1..=position.index.max(before.commit + 1));
                let is_new = position.index > before.commit && is_new.count() > 0;
                is_new.then(|| format!("has committed up to index {}", position.index))
            }
            Observation::Applied { position, revision, .. } => {
                let is_shown = match subject.is_about_log {
                    true => is_named(position.index) && subject.read.is_none(),
                    false => {
                        subject.node == Some(node)
                            && *revision > before.revision
                            && is_named(*revision as u64)
                    }
                };
                is_shown.then(|| format!("applies index {}, now at revision {revision}", position.index))
            }
            Observation::ReadBegan { read } if is_read(*read) => {
                Some("begins a linearizable read".to_string())
            }
            Observation::ReadIndex { read, index } if is_read(*read) => {
                Some(format!("takes read index {} for it", index.unwrap_or(0)))
            }
            // The members apply the same entries, so the first one speaks for all.
            Observation::LeaseGranted { index, id } if *index >= self.next_index => {
                subject.leases.contains(id).then(|| format!("grants lease {id}"))
            }
            Observation::LeaseTicked { index, renewed, expired, clock_ms, .. }
                if *index >= self.next_index =>
            {
                let named = |change: &str, ids: &[i64]| {
                    let ids = ids.iter().filter(|id| subject.leases.contains(id));
                    ids.map(|id| format!("{change} lease {id}, ")).collect::<String>()
                };
                let changes = named("renews", sim_check::tick::lists(renewed).0) + &named("expires", expired);
                (!changes.is_empty()).then(|| format!("{changes}at {clock_ms} ms of the lease clock"))
            }
            _ => None,
        }
    }
}
