//! Encodes the events whose values may be on the disk, before the stream's writer gets them.

use std::sync::Arc;

use crate::api::convert::response_encoder::event_field;
use crate::node::api::{RequestContext, SharedEvent, WatchOutput};
use crate::node::{Caching, Node, ValueError};
use crate::runtime::Runtime;
use crate::types::KeyValue;

/// Values that are loaded at a time. They are freed once their events are encoded.
const BATCH_BYTES: usize = 256 * 1024;

/// An event, and whether its watcher wants the previous record.
type Wanted<'a> = (&'a Arc<SharedEvent>, bool);

fn records<'a>((event, prev_kv): Wanted<'a>) -> impl Iterator<Item = &'a KeyValue> {
    std::iter::once(event.kv()).chain(event.previous().filter(|_| prev_kv))
}

/// The events of `outputs` that need [`encode`].
pub fn find(outputs: &[WatchOutput]) -> Vec<Wanted<'_>> {
    let mut found = Vec::new();
    for output in outputs {
        if let WatchOutput::Events { events, prev_kv, .. } = output {
            let wanted = events.as_slice().iter().map(|event| (event, *prev_kv));
            found
                .extend(wanted.filter(|it| !it.0.is_encoded(it.1) && !records(*it).all(KeyValue::is_loaded)));
        }
    }
    found
}

/// The memory of the encodings must be charged.
pub async fn encode<R: Runtime>(node: &Node<R>, mut events: &[Wanted<'_>]) -> Result<(), ValueError> {
    while !events.is_empty() {
        let (mut bytes, mut wanted, mut batch) = (0, Vec::new(), Vec::new());
        while bytes < knob!(BATCH_BYTES, 100)
            && let Some(&event) = events.split_off_first()
        {
            // Many watchers of a stream may have the same event.
            if !event.0.is_encoded(event.1) {
                batch.extend(records(event).inspect(|record| bytes += record.data_bytes()).cloned());
                wanted.push(event);
            }
        }
        // The stream's own deadline ends it elsewhere.
        let mut loaded =
            node.load_values(&batch, Caching::Scan, RequestContext::default()).await?.into_iter();
        for event in wanted {
            let own: Vec<KeyValue> = loaded.by_ref().take(records(event).count()).collect();
            event.0.encoded(event.1, |_, _| event_field(&own[0], own.get(1)));
        }
    }
    Ok(())
}
