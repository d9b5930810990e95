//! Judges the responses of the v2 API.
//!
//! Every response names an index, so no order has to be searched for. A watch of the root reveals the event at each
//! index, a model follows these events, and each response must match the model at its index. Refreshes have no event,
//! so all are alike: an index that the watch skips must be one of them.

mod model;

use std::collections::{BTreeMap, BTreeSet};

pub use model::Write;
use model::{Tree, is_below};
use serde_json::Value;

use super::violation::{Checked, violation};

/// The index of a new cluster.
pub const FIRST_INDEX: u64 = 3;

#[derive(Clone, Debug)]
pub enum Request {
    Write(Write),
    /// Recursive.
    Get {
        key: String,
        is_quorum: bool,
    },
    /// Recursive, for one event. An empty key is the root.
    Watch {
        key: String,
        since: u64,
    },
}

#[derive(Debug)]
struct Call {
    request: Request,
    sent_ns: u64,
    /// The highest index that any client had seen when it was sent.
    floor: u64,
    /// Whether an event has been put down to it, or it has failed.
    is_spent: bool,
    /// The index in its response.
    index: Option<u64>,
}

/// The history of all v2 clients. Times are those of a clock that is at least as fast as that of any member.
#[derive(Debug)]
pub struct V2History {
    calls: Vec<Call>,
    newest: u64,
    /// The model after each index from [`FIRST_INDEX`] on, with the event that has led to it.
    trees: Vec<(Tree, Option<Value>)>,
    /// Responses that are ahead of the model: index, call and body.
    unjudged: BTreeMap<(u64, usize), Value>,
    /// The indexes of the writes that have succeeded.
    taken: BTreeSet<u64>,
}

impl Default for V2History {
    fn default() -> Self {
        let (calls, unjudged, taken) = Default::default();
        V2History { calls, newest: FIRST_INDEX, trees: vec![Default::default()], unjudged, taken }
    }
}

/// Leaves only the fact that a node expires.
fn without_times(body: &mut Value) {
    match body {
        Value::Object(fields) => {
            fields.remove("ttl");
            fields.entry("expiration").and_modify(|time| *time = true.into());
            fields.values_mut().for_each(without_times);
        }
        Value::Array(items) => items.iter_mut().for_each(without_times),
        _ => {}
    }
}

impl V2History {
    /// The index up to which the model has followed.
    pub fn index(&self) -> u64 {
        FIRST_INDEX + self.trees.len() as u64 - 1
    }

    /// Whether every response has been judged, and no key is left to expire.
    pub fn is_settled(&self) -> bool {
        self.unjudged.is_empty() && !self.tree().has_ttls()
    }

    fn tree(&self) -> &Tree {
        &self.trees.last().expect("the first is never removed").0
    }

    /// Returns the number of the call.
    pub fn sent(&mut self, request: Request, now_ns: u64) -> usize {
        self.calls.push(Call { request, sent_ns: now_ns, floor: self.newest, is_spent: false, index: None });
        self.calls.len() - 1
    }

    /// A response other than error 300. `index` is that of its header, or that of a watch's event.
    pub fn answered(&mut self, number: usize, index: u64, mut body: Value, now_ns: u64) -> Checked {
        without_times(&mut body);
        let (call, is_error) = (&mut self.calls[number], body.get("errorCode").is_some());
        let least = match &call.request {
            Request::Write(_) if !is_error => call.floor + 1,
            Request::Write(_) | Request::Get { is_quorum: true, .. } => call.floor,
            Request::Get { .. } => FIRST_INDEX,
            Request::Watch { since, .. } => *since,
        };
        if index < least {
            violation!(
                "v2:linearizable",
                "{:?} has index {index}, which is before {least}: {body}",
                call.request
            );
        } else if matches!(call.request, Request::Write(_)) && !is_error && !self.taken.insert(index) {
            violation!("v2:linearizable", "{:?} has index {index}, like another write", call.request);
        }
        // A call that has failed cannot explain an event, but a twin of it may have been credited with one.
        (call.is_spent, call.index) = (call.is_spent || is_error, Some(index));
        self.newest = self.newest.max(index);
        let next = self.index() + 1;
        if matches!(&self.calls[number].request, Request::Watch { key, since } if key.is_empty() && *since <= next)
        {
            while self.index() < index {
                self.advance((self.index() + 1 == index).then_some(&body), now_ns)?;
            }
        }
        self.unjudged.insert((index, number), body);
        let known = self.index();
        while let Some(first) = self.unjudged.first_entry().filter(|first| first.key().0 <= known) {
            let ((index, number), body) = first.remove_entry();
            self.judge(&self.calls[number], index, &body)?;
        }
        Ok(())
    }

    /// Takes the model to the next index, which has `event`.
    fn advance(&mut self, event: Option<&Value>, now_ns: u64) -> Checked {
        let (index, mut tree) = (self.index() + 1, self.tree().clone());
        if let Some(event) = event.filter(|event| event["action"] == "expire") {
            match tree.expire(event["node"]["key"].as_str().unwrap_or_default(), index) {
                Some((_, due_ns)) if now_ns < due_ns => {
                    violation!("v2:no-early-expiry", "{event} is {} ms early", (due_ns - now_ns) / 1_000_000)
                }
                Some((expected, _)) if expected == *event => {}
                Some((expected, _)) => {
                    violation!("v2:linearizable", "the event {event} should be {expected}")
                }
                None => violation!("v2:no-early-expiry", "{event} removes a key without a TTL"),
            }
            self.trees.push((tree, Some(event.clone())));
            return Ok(());
        }
        // Twins have equal TTLs, so the oldest call that fits expires first, and leaves the most for later events.
        let is_open =
            |call: &Call| !call.is_spent && call.floor < index && call.index.is_none_or(|own| own == index);
        for call in self.calls.iter_mut().filter(|call| is_open(call)) {
            let Request::Write(write) = &call.request else { continue };
            let mut next = tree.clone();
            let result = next.write(write, index, call.sent_ns);
            if result.is_ok_and(|own| if write.is_refresh { event.is_none() } else { event == Some(&own) }) {
                // Others may be its twins.
                call.is_spent = write.value.is_some();
                self.trees.push((next, event.cloned()));
                return Ok(());
            }
        }
        match event {
            Some(event) => {
                violation!("v2:linearizable", "no request that was still open explains the event {event}")
            }
            None => violation!("v2:watch-without-gaps", "a watch of the root has skipped index {index}"),
        }
    }

    fn judge(&self, call: &Call, index: u64, body: &Value) -> Checked {
        let at = |index: u64| &self.trees[(index - FIRST_INDEX) as usize];
        let found = body["errorCode"].as_u64().map_or(Ok(body.clone()), Err);
        let expected = match &call.request {
            Request::Get { key, .. } => at(index).0.get(key),
            Request::Write(write) if found.is_err() => at(index).0.clone().write(write, index + 1, 0),
            Request::Write(write) => {
                let expected = at(index - 1).0.clone().write(write, index, 0);
                if at(index).1.as_ref() != (!write.is_refresh).then_some(body) {
                    violation!("v2:watch-without-gaps", "watches see {:?} in place of {body}", at(index).1);
                }
                expected
            }
            Request::Watch { key, since } => {
                let is_inside = |own: &str| own == key || is_below(own, key);
                let mut earlier = (*since.max(&FIRST_INDEX)..index).filter_map(|index| at(index).1.as_ref());
                if let Some(skipped) =
                    earlier.find(|event| event["node"]["key"].as_str().is_some_and(is_inside))
                {
                    violation!(
                        "v2:watch-without-gaps",
                        "a watch of {key:?} from index {since} has skipped {skipped}"
                    );
                }
                at(index).1.clone().ok_or(0)
            }
        };
        if found != expected {
            violation!(
                "v2:linearizable",
                "{:?} has {found:?} at index {index}, not {expected:?}",
                call.request
            );
        }
        Ok(())
    }
}
