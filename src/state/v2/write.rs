//! Writes and expiries of keys.

use std::sync::Arc;

use super::command::{IN_ORDER_DIGITS, Method, Write};
use super::event::{Action, Change, Code, Event, KeyError};
use super::node::{Node, Shown, Timer};
use super::path::Path;
use super::store::Store;
use crate::types::limits::{LEASE_GRACE_MS, MAX_TICK_EXPIRIES};

/// Timers that one command starts. The next one continues.
const MAX_STARTED: usize = 4096;
/// The paths of all directories that one write creates: 255 levels with the shortest names.
const MAX_NEW_PATH_BYTES: usize = 64 * 1024;
/// See [`Store::is_essential`]. All members must agree on these.
const ESSENTIAL_WRITE_BYTES: usize = 8 * 1024;
const ESSENTIAL_TREE_BYTES: u64 = 1 << 20;
/// The part of a value that an error quotes. Each failed compare in a batch has a copy.
const QUOTED_BYTES: usize = 4096;

fn quoted(value: &[u8]) -> &[u8] {
    &value[..value.len().min(QUOTED_BYTES)]
}

impl Store {
    /// Executes a write at the lease clock `clock`, whoever has sent it. An error means that nothing has changed.
    pub fn write(
        &mut self,
        write: &Write,
        clock: u64,
        changes: &mut Vec<Change>,
    ) -> Result<Arc<Event>, KeyError> {
        let (action, index) = (write.action(), self.index() + 1);
        let path = match write.method {
            Method::Post => write.path.join(format!("{index:0IN_ORDER_DIGITS$}").as_bytes()),
            Method::Put | Method::Delete => write.path.clone(),
        };
        let old = self.check(write, &path)?;
        if action.removes() {
            return Ok(self.remove(action, path, clock, changes));
        }
        let is_new = matches!(action, Action::Set | Action::Create);
        let is_directory =
            if is_new { write.is_directory } else { old.as_ref().is_some_and(Node::is_directory) };
        let kept = old.as_ref().and_then(|old| old.value.clone()).filter(|_| write.refreshes());
        let created = old.as_ref().filter(|_| !is_new).map_or(index, |old| old.created);
        let value = (!is_directory).then(|| kept.unwrap_or_else(|| write.value.clone()));
        let mut node = Node { value, created, modified: index, expiry: write.expiry };
        let previous = old.as_ref().map(|old| old.shown(clock));
        let event = Arc::new(Event { action, path: path.clone(), node: node.shown(clock), previous });
        match old {
            // Only the event has the new index.
            Some(old) if old.is_directory() => node.modified = old.modified,
            Some(_) => {}
            None => self.create_ancestors(&path, index),
        }
        self.tree.insert(&path, node);
        self.history.advance();
        if !write.refreshes() {
            self.history.add(event.clone());
            changes.push(Change { event: event.clone(), removed: Vec::new() });
        }
        Ok(event)
    }

    /// The node that `write` replaces or removes. The order of the checks is etcd's.
    fn check(&self, write: &Write, path: &Path) -> Result<Option<Node>, KeyError> {
        let (action, fail) = (write.action(), |code| Err(self.error(code, path.as_bytes())));
        if path.is_root() && action != Action::CompareAndDelete {
            return Err(self.error(Code::RootIsReadOnly, b"/"));
        }
        let may_create = action == Action::Create || action == Action::Set && !write.is_refresh;
        let old = match self.tree.find(path) {
            Ok(old) => old,
            Err((Code::KeyNotFound, _)) if may_create => return Ok(None),
            Err((code, cause)) => return Err(self.error(code, cause.as_bytes())),
        };
        match (action, &old.value) {
            (Action::Create, _) => fail(Code::KeyExists),
            (Action::CompareAndSwap | Action::CompareAndDelete, Some(value)) => {
                let differs = |expected: &[u8], found: &[u8]| [b"[", expected, b" != ", found, b"]"].concat();
                let by_value = (!write.prev_value.is_empty() && write.prev_value != **value)
                    .then(|| differs(quoted(&write.prev_value), quoted(value)));
                let by_index = (write.prev_index != 0 && write.prev_index != old.modified)
                    .then(|| format!("[{} != {}]", write.prev_index, old.modified).into_bytes());
                match by_value.into_iter().chain(by_index).collect::<Vec<_>>().join(&b' ') {
                    cause if cause.is_empty() => Ok(Some(old.clone())),
                    cause => Err(self.error(Code::CompareFailed, &cause)),
                }
            }
            (_, Some(_)) => Ok(Some(old.clone())),
            (Action::Update, None) if write.value.is_empty() => Ok(Some(old.clone())),
            (Action::Delete, None) if write.is_recursive => Ok(Some(old.clone())),
            (Action::Delete, None) if write.is_directory => match self.tree.below(path).next() {
                None => Ok(Some(old.clone())),
                Some(_) => fail(Code::DirectoryNotEmpty),
            },
            (_, None) => fail(Code::NotAFile),
        }
    }

    fn create_ancestors(&mut self, path: &Path, index: u64) {
        for length in self.tree.missing_ancestors(path) {
            self.tree.insert(&path.cut(length), Node::directory(index));
        }
    }

    /// Whether `write` would create so many directories that it holds up other writes. Each has its whole path.
    pub fn is_too_deep(&self, write: &Write) -> bool {
        let missing = self.tree.missing_ancestors(&write.path);
        matches!(write.action(), Action::Set | Action::Create)
            && missing.iter().sum::<usize>() > MAX_NEW_PATH_BYTES
    }

    /// Whether a full store accepts `write`, because a lock may depend on it: it is small, and either replaces a value by
    /// one that is no longer, or has a TTL and goes into a small tree.
    pub fn is_essential(&self, write: &Write) -> bool {
        let old = self.tree.get(&write.path).and_then(|node| node.value.as_ref());
        let replaces = old.is_some_and(|old| write.value.len() <= old.len());
        write.space_bytes() <= ESSENTIAL_WRITE_BYTES
            && (replaces || write.expiry.is_some() && self.tree.bytes < ESSENTIAL_TREE_BYTES)
    }

    fn remove(&mut self, action: Action, path: Path, clock: u64, changes: &mut Vec<Change>) -> Arc<Event> {
        let previous = self.tree.get(&path).expect("it was found").shown(clock);
        let removed = self.tree.remove(&path);
        self.history.advance();
        let (is_directory, created) = (previous.is_directory, previous.created);
        let node = Shown { is_directory, created, modified: self.index(), ..Shown::default() };
        let event = Arc::new(Event { action, path, node, previous: Some(previous) });
        self.history.add(event.clone());
        changes.push(Change { event: event.clone(), removed });
        event
    }
}

/// Timers.
impl Store {
    /// The timer that needs the leader's attention first.
    pub fn first_timer(&self) -> Option<Timer> {
        self.tree.timers_from(Timer::Imported).next().map(|(timer, _)| *timer)
    }

    /// The lease clock at which the next node expires.
    pub fn next_deadline(&self) -> Option<u64> {
        self.due(u64::MAX).next().map(|(deadline, _)| deadline)
    }

    /// Whether a tick to `clock` has a timer to start or to end.
    pub fn needs_tick(&self, clock: u64) -> bool {
        self.pending().next().is_some() || self.due(clock).next().is_some()
    }

    /// The nodes whose timers a tick to `clock` starts, and those that it may remove.
    pub(super) fn ticking(&self, clock: u64) -> (impl Iterator<Item = &Path>, impl Iterator<Item = &Path>) {
        let started = self.pending().take(knob!(MAX_STARTED, 1)).map(|(_, path)| path);
        (started, self.due(clock).take(knob!(MAX_TICK_EXPIRIES, 1)).map(|(_, path)| path))
    }

    fn pending(&self) -> impl Iterator<Item = (u64, &Path)> {
        self.tree.timers_from(Timer::Pending { ttl_ms: 0 }).map_while(|(timer, path)| match timer {
            Timer::Pending { ttl_ms } => Some((*ttl_ms, path)),
            _ => None,
        })
    }

    fn due(&self, clock: u64) -> impl Iterator<Item = (u64, &Path)> {
        self.tree.timers_from(Timer::Running { deadline: 0 }).map_while(move |(timer, path)| match timer {
            Timer::Running { deadline } if *deadline <= clock => Some((*deadline, path)),
            _ => None,
        })
    }

    /// Follows the lease clock: starts pending timers, and expires the nodes that are due, the earliest first.
    pub fn tick(&mut self, clock: u64, changes: &mut Vec<Change>) {
        let pending = self.pending().take(knob!(MAX_STARTED, 1)).map(|(ttl_ms, path)| (ttl_ms, path.clone()));
        for (ttl_ms, path) in pending.collect::<Vec<_>>() {
            let deadline = clock.saturating_add(ttl_ms).saturating_add(LEASE_GRACE_MS);
            self.tree.set_timer(&path, |_| Timer::Running { deadline });
        }
        for _ in 0..knob!(MAX_TICK_EXPIRIES, 1) {
            let Some(path) = self.due(clock).next().map(|(_, path)| path.clone()) else { break };
            self.remove(Action::Expire, path, clock, changes);
        }
    }

    pub(super) fn start_imported(&mut self, now_ns: i64) {
        let imported =
            self.tree.timers_from(Timer::Imported).take_while(|(timer, _)| *timer == Timer::Imported);
        for (_, path) in imported.take(knob!(MAX_STARTED, 1)).cloned().collect::<Vec<_>>() {
            self.tree.set_timer(&path, |expiry| expiry.pending_from(now_ns));
        }
    }
}
