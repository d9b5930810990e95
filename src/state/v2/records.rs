//! The store as a sequence of records, for checkpoints, snapshots and other clusters.

use std::ops::Bound::{Excluded, Unbounded};
use std::sync::Arc;

use super::access::Access;
use super::event::Event;
use super::history::History;
use super::node::{Node, Timer};
use super::path::Path;
use super::store::Store;
use super::tree::{RUN_NODES, Tree};
use super::users::{Role, User};

/// Leaves space for all writes to come.
const MAX_INDEX: u64 = u64::MAX / 4;

/// What a store has besides its records.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct Head {
    pub index: u64,
    /// The oldest index that a watch may begin at.
    pub history_start: u64,
    /// `None` until the first change of users or roles.
    pub is_auth_enabled: Option<bool>,
}

#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) enum Record {
    Node(Path, Node),
    Event(Arc<Event>),
    User(User),
    Role(Role),
}

impl Record {
    /// About its size in memory. Users and roles are small.
    pub fn bytes(&self) -> u64 {
        match self {
            Record::Node(path, node) => node.bytes(path),
            Record::Event(event) => event.bytes(),
            Record::User(_) | Record::Role(_) => super::node::OVERHEAD_BYTES,
        }
    }
}

impl Store {
    pub fn head(&self) -> Head {
        Head {
            index: self.index(),
            history_start: self.history.start,
            is_auth_enabled: self.access.is_enabled,
        }
    }

    /// All records, with directories before their entries. Holds no reference to the store.
    pub fn records(&self) -> impl Iterator<Item = Record> + Clone + Send + Sync + use<> {
        let (tree, mut from) = (self.tree.clone(), Unbounded);
        let runs = std::iter::from_fn(move || {
            let run = tree.from(from.clone()).take(knob!(RUN_NODES, 2));
            let run: Vec<_> = run.map(|(path, node)| (path.clone(), node.clone())).collect();
            from = Excluded(run.last()?.0.clone());
            Some(run)
        });
        let events: Vec<_> = self.history.from(0).cloned().collect();
        let users: Vec<_> = self.access.users().cloned().collect();
        let roles: Vec<_> = self.access.roles().cloned().collect();
        (runs.flatten().map(|(path, node)| Record::Node(path, node)))
            .chain(events.into_iter().map(Record::Event))
            .chain(users.into_iter().map(|user| Record::User(Arc::unwrap_or_clone(user))))
            .chain(roles.into_iter().map(|role| Record::Role(Arc::unwrap_or_clone(role))))
    }

    /// A store to which [`Store::add`] adds the records. Errors: what is wrong with `head`.
    pub fn begin(head: Head) -> Result<Store, String> {
        if head.index > MAX_INDEX || !(1..=head.index + 1).contains(&head.history_start) {
            return Err(format!("the v2 index {} or the start of its history is invalid", head.index));
        }
        let mut access = Access::default();
        access.is_enabled = head.is_auth_enabled;
        Ok(Store { tree: Tree::default(), history: History::new(head.history_start, head.index), access })
    }

    /// Errors: the record is repeated, or out of place.
    pub fn add(&mut self, record: Record) -> Result<(), String> {
        match record {
            Record::Node(path, node) => {
                if self.tree.get(&path).is_some()
                    || !self.tree.get(&path.parent()).is_some_and(Node::is_directory)
                {
                    return Err(format!("the v2 key {path:?} is duplicated, or has no directory"));
                }
                self.tree.insert(&path, node);
            }
            Record::Event(event) => {
                let index = event.index();
                if !(self.history.start..=self.index()).contains(&index)
                    || self.history.from(index).next().is_some()
                {
                    return Err(format!("the v2 event at index {index} is out of order"));
                }
                self.history.add(event);
            }
            Record::User(user) => self.access.set_user(&user.name.clone(), Some(user)),
            Record::Role(role) => self.access.set_role(&role.name.clone(), Some(role)),
        }
        Ok(())
    }

    /// Makes `record` share the values that this store has too, and returns their size. Otherwise a store that is read
    /// from records would need more memory than the one that they came from.
    pub fn share_values(&self, record: &mut Record) -> u64 {
        let share = |path: &Path, value: &mut Option<Arc<[u8]>>, is_of_event: bool| {
            let current = self.tree.get(path).map(|node| &node.value);
            let events = self.history.from(0).take_while(|_| is_of_event).filter(|it| it.path == *path);
            let earlier = events.last().map(|event| &event.node.value);
            let Some(Some(same)) = current.into_iter().chain(earlier).find(|own| *own == value) else {
                return 0;
            };
            value.insert(same.clone()).len() as u64
        };
        match record {
            Record::Node(path, node) => share(path, &mut node.value, false),
            Record::Event(event) => {
                let Event { path, node, previous, .. } = Arc::make_mut(event);
                previous.iter_mut().chain([node]).map(|shown| share(path, &mut shown.value, true)).sum()
            }
            Record::User(_) | Record::Role(_) => 0,
        }
    }

    /// The same store with a digest that is computed from scratch. Errors: it is corrupt.
    pub fn rebuilt(&self) -> Result<Store, String> {
        let mut store = Store::begin(self.head())?;
        self.records().try_for_each(|record| store.add(record)).map(|()| store)
    }

    /// Stops all timers at `clock`, for a cluster with another lease clock.
    pub fn paused_at(&self, clock: u64) -> Store {
        let mut paused = self.clone();
        for (_, path) in self.tree.timers_from(Timer::Running { deadline: 0 }) {
            paused
                .tree
                .set_timer(path, |expiry| Timer::Pending { ttl_ms: expiry.remaining_ms(clock).unwrap_or(0) });
        }
        paused
    }

    /// Raises the index above all that clients may have seen, and tells their watches to start anew.
    pub fn raise_index(&mut self, by: u64) {
        if by > 0 && !self.is_unused() {
            let index = self.index().saturating_add(by).min(MAX_INDEX);
            self.history = History::new(index + 1, index);
        }
    }
}
