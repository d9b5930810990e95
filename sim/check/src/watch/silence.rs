//! `watch:no-silence`: in a calm cluster a client that reads its stream soon receives all it waits for: events,
//! responses to its requests, and progress notifications (etcd:W1, etcd:W13, etcd:W18, etcd:W19). The limits are in
//! [`crate::silence::limits`].

use etched_testkit::model::Model;

use super::{Stream, Watch, WatchContext, Watches};
use crate::silence::limits::{EVENT_NS, LARGE_EVENT_NS, NOTIFICATION_NS};
use crate::silence::{ActiveFaults, AwaitedItems};
use crate::violation::{Checked, violation};

/// Errors with which a member may end a watch stream (etcd:W23, etcd:M1).
const LAWFUL_ENDS: [&str; 2] = ["etcdserver: server stopped", "etcdserver: no leader"];
/// The error of a member that cannot get an event's value. Its code makes clients resume, possibly on another member.
const TIMED_OUT: &str = "etcdserver: request timed out";

/// A message that the client of a stream waits for.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
enum Awaited {
    /// The response to the next create request. The number counts the responses before it.
    Created(u64),
    /// The response to a cancel request for this watch.
    Canceled(i64),
    /// The event of a revision, for this watch.
    Event(i64, i64),
    /// The response to a progress request at this revision.
    Progress(i64),
    /// Any message for this watch. The number counts the messages before it.
    Notification(i64, u64),
}

/// The member and the client of a stream, and what the client waits for.
#[derive(Debug, Default)]
pub(super) struct StreamWaits {
    /// The node of the member and the time when the stream was opened; `None` for streams that are not judged.
    opened: Option<(u32, u64)>,
    is_paused: bool,
    /// Create requests that were answered.
    pub created: u64,
    /// The newest revision when the client last requested progress. All events up to it had arrived. `None` after
    /// the response, and after a change of the stream's watches.
    pub progress: Option<i64>,
    awaited: AwaitedItems<Awaited>,
}

impl Watches {
    /// A client opened `stream` at the member of `node`.
    pub fn open(&mut self, time_ns: u64, stream: u64, node: u32) {
        self.streams.entry(stream).or_default().waits.opened = Some((node, time_ns));
    }

    /// The client stopped reading, or continues.
    pub fn pause(&mut self, stream: u64, is_paused: bool) {
        if let Some(stream) = self.streams.get_mut(&stream) {
            stream.waits.is_paused = is_paused;
        }
    }

    /// A client requests progress. Members respond only if all watches are current (etcd:W19).
    pub fn request_progress(&mut self, model: &Model, stream: u64) {
        let Some(stream) = self.streams.get_mut(&stream) else { return };
        let is_current = stream.pending.is_empty()
            && stream.watches.values_mut().all(|watch| !watch.is_cancel_requested && watch.is_current(model));
        let revision = model.revision();
        stream.waits.progress = (is_current && !stream.watches.is_empty()).then_some(revision);
    }

    /// A member ended `stream`. It may do so only when it stops, has no leader, cannot get a value, or no longer
    /// trusts the client.
    pub fn broken(&self, faults: &ActiveFaults, stream: u64, error: Option<&str>) -> Checked {
        let Some(state) = self.streams.get(&stream) else { return Ok(()) };
        let Some((node, opened_ns)) = state.waits.opened else { return Ok(()) };
        let lacks_value = error == Some(TIMED_OUT)
            && faults.may_have_lacked_value(node, opened_ns)
            && !etched::mutants::in_simulator("stream-never-times-out");
        let is_lawful = lacks_value
            || faults.may_be_distrusted(node, opened_ns)
            || error.is_some_and(|error| LAWFUL_ENDS.contains(&error));
        if !is_lawful && faults.has_run_since(node, opened_ns) {
            violation!(
                "watch:no-silence",
                "stream {stream} of client {} was ended by member {node}, which still runs, with {error:?}",
                stream >> 32
            );
        }
        Ok(())
    }

    /// True time is now `time_ns`: no message is overdue.
    pub fn check_silence(&mut self, model: &Model, faults: &ActiveFaults, time_ns: u64) -> Checked {
        let calm_ns = faults.calm_since().filter(|calm_ns| *calm_ns <= time_ns && !faults.has_buggify());
        let limit_ns = |item| match item {
            _ if faults.has_large_values() => LARGE_EVENT_NS,
            Awaited::Notification(..) => NOTIFICATION_NS,
            _ => EVENT_NS,
        };
        let limit_ns = |item| limit_ns(item) + faults.timing().delay_ns();
        for (number, stream) in &mut self.streams {
            let Some((node, opened_ns)) = stream.waits.opened else { continue };
            // A stream that was opened while its member started counts from its first response on.
            let is_accepted = stream.waits.created > 0 && faults.has_lived_since(node, opened_ns);
            let is_served = !stream.waits.is_paused && (is_accepted || faults.has_run_since(node, opened_ns));
            let Some(calm_ns) = calm_ns.filter(|_| is_served) else {
                stream.waits.awaited = AwaitedItems::default();
                continue;
            };
            let awaited = stream.awaited(model);
            stream.waits.awaited.update(time_ns, awaited);
            if let Some((item, waited_ns)) = stream.waits.awaited.overdue(time_ns, calm_ns, limit_ns) {
                violation!(
                    "watch:no-silence",
                    "stream {number} of client {} at member {node} has waited for {} for {:.3} s",
                    number >> 32,
                    item.describe(),
                    waited_ns as f64 / 1e9
                );
            }
        }
        Ok(())
    }
}

impl Awaited {
    fn describe(self) -> String {
        match self {
            Awaited::Created(number) => format!("the response to create request {}", number + 1),
            Awaited::Canceled(id) => format!("the response to the cancel request for watch {id}"),
            Awaited::Event(id, revision) => format!("the event of revision {revision} for watch {id}"),
            Awaited::Progress(revision) => format!("the progress that it requested at revision {revision}"),
            Awaited::Notification(id, _) => format!("an event or a progress notification for watch {id}"),
        }
    }
}

impl Stream {
    /// All that the client waits for now.
    fn awaited(&mut self, model: &Model) -> Vec<Awaited> {
        let mut awaited = Vec::new();
        if !self.pending.is_empty() {
            awaited.push(Awaited::Created(self.waits.created));
        }
        for (id, watch) in &mut self.watches {
            if watch.is_cancel_requested {
                awaited.push(Awaited::Canceled(*id));
            } else if let Some(revision) = watch.first_missing(model) {
                awaited.push(Awaited::Event(*id, revision));
            } else if watch.create.progress_notify && watch.create.start_revision <= model.revision() {
                awaited.push(Awaited::Notification(*id, watch.messages));
            }
        }
        // After a new revision a watch may lag, and members ignore the request.
        let progress = self.waits.progress.filter(|revision| *revision == model.revision());
        awaited.extend(progress.map(Awaited::Progress));
        awaited
    }
}

impl Watch {
    /// Whether every event was delivered and the start revision is reached.
    fn is_current(&mut self, model: &Model) -> bool {
        self.create.start_revision <= model.revision() && self.first_missing(model).is_none()
    }

    /// The first revision with an event that was not delivered.
    fn first_missing(&mut self, model: &Model) -> Option<i64> {
        self.examined = self.examined.max(self.next);
        let context = WatchContext { model, name: "", watch: self };
        let missing = context.missing_from(self.examined, model.revision());
        self.examined = missing.unwrap_or(model.revision() + 1);
        missing
    }
}
