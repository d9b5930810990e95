//! Transcripts of the watch hub. Besides the requests of other transcripts, which change the store, they
//! have requests for watch streams. A stream is opened by its first request:
//!
//! ```text
//! watch s a z rev=3 id=7 prev_kv     create a watcher on stream s
//! cancel s 7                         cancel a watcher
//! progress s                         request progress of the whole stream
//! interval s                         end an interval of periodic progress notifications
//! read s                             read all that the hub has for the stream
//! fill a 700000                      put a value of 700,000 bytes
//! ```
//! The response to `read` has all messages of the stream in order. `catch up` is a step in which lagging
//! watchers read the store's history instead of published events.

use std::collections::BTreeMap;
use std::fmt::Write;

use bytes::Bytes;
use etched::internals::View;
use etched::internals::convert;
use etched::internals::watch::{Filters, Hub, SessionId, WatchOutput, WatcherSpec};
use etched::node::api::Header;
use etched::types::{Command, KeyRange, PutRequest};
use etched_proto::mvccpb::{KeyValue, event::EventType};
use etched_testkit::transcript::{parse_request, record, render, replay};

use super::check;
use crate::store::{Store, failure};

/// Bytes that one step of `read` takes from the hub.
const READ_BYTES: usize = 64 * 1024;

#[test]
fn watch() {
    check("watch", |text| {
        let mut streams = Streams::new();
        replay("watch", text, |line, request| streams.respond(line, request))
    });
}

#[test]
fn watch_slow() {
    check("watch-slow", |text| {
        let mut streams = Streams::new();
        replay("watch-slow", text, |line, request| streams.respond(line, request))
    });
}

/// A store with a watch hub and its streams by name.
struct Streams {
    store: Store,
    hub: Hub<View>,
    open: BTreeMap<String, SessionId>,
}

impl Streams {
    fn new() -> Self {
        let store = Store::default();
        let hub = Hub::new(store.state.view());
        Streams { store, hub, open: BTreeMap::new() }
    }

    fn respond(&mut self, line: usize, request: &str) -> Result<String, String> {
        let words: Vec<&str> = request.split_whitespace().collect();
        let number = |word: &str| word.parse().map_err(|_| format!("{line}: `{word}` is no number"));
        match words[..] {
            ["watch", stream, ref spec @ ..] => {
                let spec = watcher_spec(line, spec)?;
                let stream = self.stream(stream);
                self.hub.create(stream, spec);
            }
            ["cancel", stream, id] => {
                let (stream, id) = (self.stream(stream), number(id)?);
                self.hub.cancel(stream, id);
            }
            ["progress", stream] => {
                let stream = self.stream(stream);
                self.hub.request_progress(stream);
            }
            ["interval", stream] => {
                let stream = self.stream(stream);
                self.hub.notify_progress(stream);
            }
            ["read", stream] => {
                let stream = self.stream(stream);
                return Ok(self.read(stream));
            }
            ["fill", key, bytes] => {
                let length = usize::try_from(number(bytes)?).map_err(|error| format!("{line}: {error}"))?;
                let value = vec![b'x'; length].into();
                let put = PutRequest { key: key.to_owned().into(), value, ..PutRequest::default() };
                let applied = self.store.apply(Command::Put(put));
                self.hub.publish(self.store.state.view(), &applied.events, &|_| true);
                return Ok(format!("= rev {}\n", applied.revision));
            }
            _ => {
                let (response, applied) = self.store.respond(&parse_request(line, request)?);
                let events = applied.map(|applied| applied.events).unwrap_or_default();
                self.hub.publish(self.store.state.view(), &events, &|_| true);
                return Ok(render(&response.map_err(failure)));
            }
        }
        Ok(String::new())
    }

    fn stream(&mut self, name: &str) -> SessionId {
        *self.open.entry(name.to_owned()).or_insert_with(|| self.hub.open())
    }

    fn read(&mut self, stream: SessionId) -> String {
        let mut text = String::new();
        while !self.hub.is_idle(stream) {
            let mut outputs = Vec::new();
            self.hub.take(stream, READ_BYTES, &mut outputs);
            outputs.iter().for_each(|output| text.push_str(&message(output)));
            if outputs.is_empty() && self.hub.catch_up_now(&|_| true) {
                text.push_str("= catch up\n");
            }
        }
        text
    }
}

/// `<key> [<range end>] [rev=<revision>] [id=<watch id>]` and flags. `\\0` is a zero byte.
fn watcher_spec(line: usize, words: &[&str]) -> Result<WatcherSpec, String> {
    let mut spec = WatcherSpec {
        range: KeyRange::single(""),
        start_revision: 0,
        watch_id: 0,
        filters: Filters::default(),
        prev_kv: false,
        progress_notify: false,
        fragment: false,
    };
    for word in words {
        let number = |text: &str| text.parse().map_err(|_| format!("{line}: `{word}` has no number"));
        match word.split_once('=') {
            Some(("rev", revision)) => spec.start_revision = number(revision)?,
            Some(("id", id)) => spec.watch_id = number(id)?,
            Some(_) => return Err(format!("{line}: `{word}` is no option of `watch`")),
            None if *word == "prev_kv" => spec.prev_kv = true,
            None if *word == "progress_notify" => spec.progress_notify = true,
            None if *word == "no_put" => spec.filters.no_put = true,
            None if *word == "no_delete" => spec.filters.no_delete = true,
            None if spec.range.key.is_empty() => spec.range.key = key(word),
            None => spec.range.range_end = key(word),
        }
    }
    Ok(spec)
}

fn key(word: &str) -> Bytes {
    word.replace("\\0", "\0").into()
}

/// A message to a stream, as it is on the wire but without the header's constant fields.
fn message(output: &WatchOutput) -> String {
    let response = convert::watch_response(output, &Header::default());
    let revision = response.header.as_ref().map_or(0, |header| header.revision);
    let mut text = format!("= watch {} rev {revision}", response.watch_id);
    if response.created {
        text.push_str(" created");
    }
    if response.canceled {
        text.push_str(" canceled");
    }
    if !response.created && !response.canceled && response.events.is_empty() {
        text.push_str(" progress");
    }
    if response.compact_revision != 0 {
        let _ = write!(text, " compacted {}", response.compact_revision);
    }
    if !response.cancel_reason.is_empty() {
        let _ = write!(text, " {:?}", response.cancel_reason);
    }
    text.push('\n');
    for event in &response.events {
        let kind = if event.r#type() == EventType::Put { "put" } else { "del" };
        let _ = writeln!(text, "=   {kind} {}", event.kv.as_ref().map_or(String::new(), short_record));
        if let Some(previous) = &event.prev_kv {
            let _ = writeln!(text, "=     prev {}", short_record(previous));
        }
    }
    text
}

/// A record as text, with only the length of a long value.
fn short_record(kv: &KeyValue) -> String {
    match kv.value.len() {
        0..=64 => record(kv),
        length => record(&KeyValue { value: format!("{length} bytes").into(), ..kv.clone() }),
    }
}
