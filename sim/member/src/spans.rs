//! The collectors of OpenTelemetry spans. They keep what they receive in the world's files.

use std::collections::BTreeMap;
use std::fmt;
use std::sync::Mutex;
use std::sync::atomic::{AtomicBool, AtomicU64, Ordering};
use std::time::Duration;

use etched::runtime::Runtime;
use opentelemetry::Context;
use opentelemetry::trace::{SpanId, Status, TraceId};
use opentelemetry_sdk::Resource;
use opentelemetry_sdk::error::OTelSdkResult;
use opentelemetry_sdk::trace::{IdGenerator, Span, SpanData, SpanProcessor, TracerProviderBuilder};
use serde::de::DeserializeOwned;
use sim_world::rng::RandomStream;
use sim_world::{SimRuntime, World, lock};

/// The name, kind, parent and attributes of a span, with those of its resource.
pub type Fields = BTreeMap<String, String>;

/// A provider that sends each span to `collector` as it ends.
pub fn provider(world: &World, collector: &str) -> TracerProviderBuilder {
    let exporter = Exporter {
        world: world.clone(),
        collector: collector.to_owned(),
        resource: Fields::new(),
        sent: AtomicU64::new(0),
        is_shut_down: AtomicBool::new(false),
    };
    let ids = Ids(Mutex::new(world.stream("span IDs", 0)));
    TracerProviderBuilder::default().with_span_processor(exporter).with_id_generator(ids)
}

/// The last span in a client's trace that `collector` has received.
pub fn of_trace(collector: &str, trace_id: &str) -> Option<Fields> {
    read(&format!("spans/{collector}/{trace_id}"))
}

/// The number of spans that `collector` has received from the process that sent the last one.
pub fn count(collector: &str) -> u64 {
    read(&format!("spans/{collector}/count")).unwrap_or(0)
}

fn read<T: DeserializeOwned>(path: &str) -> Option<T> {
    serde_json::from_slice(&SimRuntime::read_file(path).ok()?).ok()
}

struct Exporter {
    world: World,
    collector: String,
    resource: Fields,
    sent: AtomicU64,
    is_shut_down: AtomicBool,
}

impl fmt::Debug for Exporter {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "Exporter(to {})", self.collector)
    }
}

impl SpanProcessor for Exporter {
    fn on_start(&self, _: &mut Span, _: &Context) {}

    fn on_end(&self, span: SpanData) {
        if self.is_shut_down.load(Ordering::Relaxed) {
            return;
        }
        let (folder, sent) = (format!("spans/{}", self.collector), self.sent.fetch_add(1, Ordering::Relaxed));
        self.world.write_file(&format!("{folder}/count"), (sent + 1).to_string().into_bytes());
        if !span.parent_span_is_remote {
            return;
        }
        let mut fields = self.resource.clone();
        fields.extend(span.attributes.iter().map(|it| (it.key.to_string(), it.value.to_string())));
        let own = [
            ("name", span.name.to_string()),
            ("kind", format!("{:?}", span.span_kind)),
            ("parent", span.parent_span_id.to_string()),
            ("failed", matches!(span.status, Status::Error { .. }).to_string()),
        ];
        fields.extend(own.map(|(name, value)| (name.to_owned(), value)));
        let path = format!("{folder}/{}", span.span_context.trace_id());
        self.world.write_file(&path, serde_json::json!(fields).to_string().into_bytes());
    }

    fn force_flush(&self) -> OTelSdkResult {
        Ok(())
    }

    fn shutdown_with_timeout(&self, _: Duration) -> OTelSdkResult {
        self.is_shut_down.store(true, Ordering::Relaxed);
        Ok(())
    }

    fn set_resource(&mut self, resource: &Resource) {
        self.resource = resource.iter().map(|(key, value)| (key.to_string(), value.to_string())).collect();
    }
}

/// The trace ID decides whether a call is sampled, so it must follow from the seed.
struct Ids(Mutex<RandomStream>);

impl fmt::Debug for Ids {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("Ids")
    }
}

impl IdGenerator for Ids {
    fn new_trace_id(&self) -> TraceId {
        u128::from(lock(&self.0).word()).into()
    }

    fn new_span_id(&self) -> SpanId {
        lock(&self.0).word().into()
    }
}
