//! Chooses the moment of an ambush among the activities of the members.

use std::collections::BTreeMap;

use serde::{Deserialize, Serialize};
use sim_world::Activity;
use sim_world::rng::{RandomStream, label_hash};

use super::event::Event;

/// Chance that an ambush strikes when a kind of activity happens for the first time in the run.
const FIRST_PPM: u64 = 500_000;

#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum Strike {
    Kill,
    PowerCut,
    PowerCutAll,
    Pause,
    Isolate,
    ResetAll,
}

/// An ambush that waits.
pub struct Armed {
    pub strike: Strike,
    pub event: Option<Event>,
    /// Duration of the fault.
    pub for_ms: u64,
    /// End of the wait.
    pub until_ns: u64,
}

pub struct Lookout {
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
        Activity::Observed(_) => Event::of(activity).map(|event| event as u64),
        Activity::Removed(_) | Activity::Exited => None,
    }
}

impl Lookout {
    pub fn new(random: RandomStream) -> Self {
        Lookout { counts: BTreeMap::new(), armed: Vec::new(), random }
    }

    /// Replaces an ambush that waits for the same event.
    pub fn arm(&mut self, armed: Armed) {
        self.armed.retain(|earlier| earlier.event != armed.event);
        self.armed.push(armed);
    }

    /// The ambush that strikes at this activity.
    pub fn see(&mut self, activity: Activity<'_>, now_ns: u64) -> Option<Armed> {
        let count = *self.counts.entry(kind(activity)?).and_modify(|count| *count += 1).or_insert(1);
        let striking = self.armed.iter().position(|armed| match armed.event {
            _ if now_ns >= armed.until_ns => false,
            Some(event) => Event::of(activity) == Some(event),
            None => self.random.chance_ppm((FIRST_PPM / count / count.isqrt()) as u32),
        });
        Some(self.armed.remove(striking?))
    }
}
