//! Facts that only the page of a failure shows: messages, disk writes, clocks and cut links. Without a page
//! nothing is recorded. Recording does not change the run.

use std::collections::VecDeque;
use std::sync::{Arc, Mutex};

use super::{NodeId, lock};

/// Messages that are kept. Older ones are dropped.
const MAX_MESSAGES: usize = 100_000;

/// Bytes on their way from one machine to another.
#[derive(Clone, Debug)]
pub struct Message {
    pub from: NodeId,
    pub to: NodeId,
    /// Number of the connection.
    pub connection: u64,
    pub sent_ns: u64,
    /// Time at which it arrives if the link is open.
    pub due_ns: u64,
    /// `None` if it has not arrived.
    pub arrived_ns: Option<u64>,
    pub data: Vec<u8>,
}

/// Any other fact.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Fact {
    /// There is a machine of this name.
    Machine { node: NodeId, name: String },
    /// A file has bytes that a power cut may take.
    Written { node: NodeId, path: String },
    /// A file has another name, which a power cut may take.
    Renamed { node: NodeId, path: String },
    /// The names of all files in a folder are durable.
    FolderSynced { node: NodeId, path: String },
    /// All bytes of a file are durable.
    Synced { node: NodeId, path: String },
    /// A sync failed: some sectors are durable, some are not.
    SyncFailed { node: NodeId, path: String },
    /// A power cut met the disk. `lost` says which unsynced changes it took.
    PowerCut { node: NodeId, lost: &'static str },
    /// A clock was changed. Its monotonic time before and after, its new rate, and the jump of the wall clock.
    Clock { node: NodeId, before_ns: u64, after_ns: u64, rate_ppm: i64, wall_jump_ns: i64 },
    /// All cut directions between two machines, after a change.
    CutLinks(Vec<(u32, u32)>),
    /// A process was paused, or goes on.
    Paused { node: NodeId, is_paused: bool },
}

/// All facts of a run.
#[derive(Debug, Default)]
pub struct FactLog {
    pub messages: VecDeque<Message>,
    /// Number of messages that were dropped from the front.
    pub dropped: usize,
    /// Facts with their true time.
    pub facts: Vec<(u64, Fact)>,
}

/// The recorder. The default records nothing. Cheap to clone.
#[derive(Clone, Debug, Default)]
pub struct Facts(Option<Arc<Mutex<FactLog>>>);

impl Facts {
    /// A recorder that records.
    pub fn recording() -> Self {
        Facts(Some(Arc::default()))
    }

    /// Adds the fact that `fact` returns. It is called only while recording.
    pub fn add(&self, time_ns: u64, fact: impl FnOnce() -> Fact) {
        let Some(log) = &self.0 else { return };
        let _unowned = etched::types::allocations::unowned();
        let fact = fact();
        lock(log).facts.push((time_ns, fact));
    }

    /// Adds a message that was sent. Returns its number.
    pub(super) fn sent(&self, message: impl FnOnce() -> Message) -> Option<usize> {
        let mut log = lock(self.0.as_ref()?);
        let _unowned = etched::types::allocations::unowned();
        if log.messages.len() == MAX_MESSAGES {
            log.messages.pop_front();
            log.dropped += 1;
        }
        log.messages.push_back(message());
        Some(log.dropped + log.messages.len() - 1)
    }

    /// Changes the message of this number, if it is still kept.
    pub(super) fn update(&self, number: Option<usize>, change: impl FnOnce(&mut Message)) {
        if let (Some(log), Some(number)) = (&self.0, number) {
            let _unowned = etched::types::allocations::unowned();
            let mut log = lock(log);
            let at = number.checked_sub(log.dropped);
            if let Some(message) = at.and_then(|at| log.messages.get_mut(at)) {
                change(message);
            }
        }
    }

    /// The facts so far. Later ones are recorded anew.
    pub fn take(&self) -> FactLog {
        self.0.as_ref().map_or_else(FactLog::default, |log| std::mem::take(&mut *lock(log)))
    }
}

#[test]
fn a_message_is_updated_by_its_number() {
    let facts = Facts::recording();
    let message = |sent_ns| Message {
        from: NodeId(1),
        to: NodeId(2),
        connection: 1,
        sent_ns,
        due_ns: sent_ns + 5,
        arrived_ns: None,
        data: Vec::new(),
    };
    let numbers: Vec<_> = (0..MAX_MESSAGES as u64 + 2).map(|time| facts.sent(|| message(time))).collect();
    facts.update(numbers[0], |_| unreachable!("it was dropped"));
    facts.update(numbers[2], |message| message.arrived_ns = Some(9));
    let log = facts.take();
    assert_eq!(log.messages[0].sent_ns, 2);
    assert_eq!((log.messages[0].arrived_ns, log.messages[1].arrived_ns), (Some(9), None));
    assert_eq!(Facts::default().sent(|| unreachable!("nothing is recorded")), None);
}
