//! Chooses the moment of an ambush among the activities of the members.

use std::collections::BTreeMap;

use etched::mutants::blocks::Counter;
use sim_world::rng::{RandomStream, label_hash};
use sim_world::{Activity, NodeId};

use super::event::Event;

/// Chance that an ambush strikes when a kind of activity happens for the first time in the run.
const FIRST_PPM: u64 = 500_000;

#[derive(Clone, Copy, Debug)]
pub enum Trigger {
    /// Any activity, the more likely the rarer it has been.
    Rare,
    Event(Event),
    /// A block of the product, with its count after the last step.
    Code(&'static Counter, u64),
    /// This member has met the trigger, and only its disk operations are left to wait for.
    Met(NodeId),
}

impl Trigger {
    pub fn code(counter: &'static Counter) -> Trigger {
        Trigger::Code(counter, counter.get())
    }
}

/// An ambush that waits.
pub struct Armed {
    pub trigger: Trigger,
    /// Occurrences of the trigger that are left to pass.
    pub skip: u64,
    /// Changes of the disk that are left to pass after them.
    pub operations: Option<u32>,
    /// End of the wait.
    pub until_ns: u64,
    pub strike: Box<dyn FnOnce(NodeId) + Send>,
}

impl Armed {
    /// Whether it strikes now. `member` is `None` for a client.
    fn see(
        &mut self,
        member: Option<NodeId>,
        activity: Activity<'_>,
        is_rare: impl FnOnce() -> bool,
    ) -> bool {
        let occurrences = match &mut self.trigger {
            Trigger::Rare => is_rare().into(),
            Trigger::Event(event) => (Event::of(activity) == Some(*event)).into(),
            Trigger::Code(counter, last) if matches!(activity, Activity::Yielded | Activity::ChangesDisk) => {
                counter.get() - std::mem::replace(last, counter.get())
            }
            Trigger::Code(..) | Trigger::Met(_) => 0,
        };
        let Some(member) = member else { return false };
        match self.skip.checked_sub(occurrences) {
            Some(left) => self.skip = left,
            None => self.trigger = Trigger::Met(member),
        }
        match (self.trigger, self.operations, activity) {
            (Trigger::Met(node), None, _) | (Trigger::Met(node), Some(0), Activity::ChangesDisk) => {
                node == member
            }
            (Trigger::Met(node), Some(left), Activity::ChangesDisk) if node == member => {
                self.operations = Some(left - 1);
                false
            }
            _ => false,
        }
    }
}

pub struct Lookout {
    members: Vec<NodeId>,
    /// How often each kind of activity has happened.
    counts: BTreeMap<u64, u64>,
    /// At most one for each event.
    armed: Vec<Armed>,
    random: RandomStream,
}

/// Files of one kind differ in their numbers only.
fn kind(activity: Activity<'_>) -> Option<u64> {
    let file = |path: &str| {
        label_hash(
            path.rsplit('/').next().unwrap_or(path).trim_start_matches(|it: char| it.is_ascii_hexdigit()),
        )
    };
    match activity {
        Activity::Marked(mark) => Some(label_hash(mark)),
        Activity::Synced(path) => Some(file(path)),
        Activity::Renamed(path) => Some(!file(path)),
        Activity::Observed(_) | Activity::Created => Event::of(activity).map(|event| event as u64),
        Activity::Warned { .. }
        | Activity::Removed(_)
        | Activity::Exited
        | Activity::ChangesDisk
        | Activity::Yielded => None,
    }
}

impl Lookout {
    pub fn new(members: Vec<NodeId>, random: RandomStream) -> Self {
        Lookout { members, counts: BTreeMap::new(), armed: Vec::new(), random }
    }

    /// Replaces an ambush that waits for the same event.
    pub fn arm(&mut self, armed: Armed) {
        self.armed.retain(|earlier| match (earlier.trigger, armed.trigger) {
            (Trigger::Rare, Trigger::Rare) => false,
            (Trigger::Event(earlier), Trigger::Event(event)) => earlier != event,
            _ => true,
        });
        self.armed.push(armed);
    }

    /// The ambush that strikes at this activity.
    pub fn see(&mut self, node: NodeId, activity: Activity<'_>, now_ns: impl Fn() -> u64) -> Option<Armed> {
        let member =
            Some(node).filter(|node| self.members.contains(node) && !matches!(activity, Activity::Exited));
        let count = member
            .and(kind(activity))
            .map(|kind| *self.counts.entry(kind).and_modify(|count| *count += 1).or_insert(1));
        let mut is_rare =
            || count.is_some_and(|count| self.random.chance_ppm((FIRST_PPM / count / count.isqrt()) as u32));
        self.armed.retain(|armed| now_ns() < armed.until_ns);
        let striking = self.armed.iter_mut().position(|armed| armed.see(member, activity, &mut is_rare));
        Some(self.armed.remove(striking?))
    }
}
