//! Dropped messages that have too many events to be freed at once.

use std::sync::Arc;

use super::allowance::Steps;
use super::shared_event::{SharedEvent, WatchEvents};

/// Shorter messages are freed at once. The limits of a queue bound their sum.
const MANY_EVENTS: usize = 4096;

#[derive(Debug, Default)]
pub(super) struct Trash(Vec<Vec<Arc<SharedEvent>>>);

impl Trash {
    pub fn len(&self) -> usize {
        self.0.len()
    }

    /// Takes the events of a message that is about to be dropped, if they are many.
    pub fn take(&mut self, events: &mut WatchEvents) {
        if let WatchEvents::Many(events) = events
            && events.len() >= knob!(MANY_EVENTS, 3)
        {
            self.0.push(std::mem::take(events));
        }
    }

    pub fn free(&mut self, steps: &mut Steps) {
        while let Some(events) = self.0.last_mut()
            && steps.spend(2)
        {
            if events.pop().is_none() {
                self.0.pop();
            }
        }
    }
}
