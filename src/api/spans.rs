//! A span of OpenTelemetry for each gRPC call (`--enable-distributed-tracing`), named as etcd names it.

use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;

use http::HeaderMap;
use opentelemetry::propagation::{Extractor, TextMapPropagator};
use opentelemetry::trace::{Span as _, SpanKind, Status, Tracer as _, TracerProvider as _};
use opentelemetry::{Context, KeyValue};
use opentelemetry_otlp::{SpanExporter, WithExportConfig};
use opentelemetry_sdk::Resource;
use opentelemetry_sdk::error::OTelSdkResult;
use opentelemetry_sdk::propagation::TraceContextPropagator;
use opentelemetry_sdk::trace::{Sampler, SdkTracer, SdkTracerProvider, SpanData, TracerProviderBuilder};
use tonic::Code;

use crate::runtime::{Machine, Runtime, SideJob};

/// Time for the last spans when the member stops.
const FLUSH_TIMEOUT: Duration = Duration::from_secs(1);

/// What the flags say about spans.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct SpanSettings {
    /// `HOST:PORT` or `unix://PATH` of a collector that takes OTLP over gRPC without TLS.
    pub collector: String,
    pub service_name: String,
    /// Empty for none.
    pub instance_id: String,
    /// Calls in a million that get a span, unless their client has decided.
    pub rate_per_million: u32,
}

/// Makes spans and sends them in batches. If the collector is slow, they are dropped.
#[derive(Clone)]
pub struct Spans {
    provider: SdkTracerProvider,
    tracer: SdkTracer,
}

impl Spans {
    /// `None` on a machine that cannot reach a collector.
    pub(crate) fn start(machine: &impl Machine, settings: &SpanSettings) -> Result<Option<Spans>, String> {
        let Some(provider) = exporting(machine, &settings.collector)? else { return Ok(None) };
        let instance = Some(settings.instance_id.clone()).filter(|id| !id.is_empty());
        let resource = Resource::builder().with_service_name(settings.service_name.clone());
        let share = Sampler::TraceIdRatioBased(f64::from(settings.rate_per_million) / 1e6);
        let provider = provider
            .with_resource(
                resource.with_attributes(instance.map(|id| KeyValue::new("service.instance.id", id))).build(),
            )
            .with_sampler(Sampler::ParentBased(Box::new(share)))
            .build();
        Ok(Some(Spans { tracer: provider.tracer("etched"), provider }))
    }

    /// Sends the last spans.
    pub async fn stop<R: Runtime>(self) {
        let flush = move || SideJob::Tracing.call(move || self.provider.shutdown_with_timeout(FLUSH_TIMEOUT));
        let _ = R::spawn_blocking("last spans", flush).await;
    }

    /// The span of a call of the method at `path`, unless it is not sampled.
    pub(super) fn begin(&self, path: &str, headers: &HeaderMap) -> Option<Box<Span>> {
        SideJob::Tracing.call(|| self.sampled(path, headers)).ok()?
    }

    fn sampled(&self, path: &str, headers: &HeaderMap) -> Option<Box<Span>> {
        let parent = TraceContextPropagator::new().extract_with_context(&Context::new(), &Headers(headers));
        let name = path.trim_start_matches('/');
        let span = self.tracer.span_builder(name.to_owned()).with_kind(SpanKind::Server);
        let mut span =
            Some(span.start_with_context(&self.tracer, &parent)).filter(|span| span.is_recording())?;
        let (service, method) = name.split_once('/')?;
        let attributes = [("rpc.system", "grpc"), ("rpc.service", service), ("rpc.method", method)];
        span.set_attributes(attributes.map(|(key, value)| KeyValue::new(key, value.to_owned())));
        Some(Box::new(Span(span)))
    }
}

/// A provider whose spans go to `collector`.
fn exporting(machine: &impl Machine, collector: &str) -> Result<Option<TracerProviderBuilder>, String> {
    #[cfg(mutants)]
    if let Some(provider) = machine.span_provider(collector) {
        return Ok(Some(provider));
    }
    let failed = |error: &dyn std::fmt::Display| {
        format!("cannot send spans to --distributed-tracing-address {collector:?}: {error}")
    };
    let Some(thread) = machine.library_thread(SideJob::Tracing.name()).map_err(|error| failed(&error))?
    else {
        return Ok(None);
    };
    let _connections = thread.enter();
    let scheme = if collector.starts_with("unix://") { "" } else { "http://" };
    let exporter = SpanExporter::builder().with_tonic().with_endpoint(format!("{scheme}{collector}"));
    let exporter = exporter.build().map_err(|error| failed(&error))?;
    Ok(Some(
        SdkTracerProvider::builder().with_batch_exporter(Exporter { exporter, is_failing: false.into() }),
    ))
}

/// Exports as a side job, and reports the errors that the library would drop.
#[derive(Debug)]
struct Exporter {
    exporter: SpanExporter,
    is_failing: AtomicBool,
}

impl opentelemetry_sdk::trace::SpanExporter for Exporter {
    async fn export(&self, batch: Vec<SpanData>) -> OTelSdkResult {
        // The library has started this thread by itself.
        SideJob::Tracing.adopt_thread();
        let sent =
            SideJob::Tracing.attempt(async { self.exporter.export(batch).await }).await.unwrap_or(Ok(()));
        let was_failing = self.is_failing.swap(sent.is_err(), Ordering::Relaxed);
        sent.inspect_err(|error| {
            SideJob::Tracing.count_error();
            if !was_failing {
                tracing::warn!(%error, "dropping spans until --distributed-tracing-address responds");
            }
        })
    }

    fn shutdown_with_timeout(&self, timeout: Duration) -> OTelSdkResult {
        self.exporter.shutdown_with_timeout(timeout)
    }

    fn set_resource(&mut self, resource: &Resource) {
        self.exporter.set_resource(resource);
    }
}

/// The span of a call.
pub(super) struct Span(opentelemetry_sdk::trace::Span);

impl Span {
    pub fn end(self, code: Code) {
        let _ = SideJob::Tracing.call(|| self.record(code));
    }

    fn record(mut self, code: Code) {
        use Code::{DataLoss, DeadlineExceeded, Internal, Unavailable, Unimplemented, Unknown};
        self.0.set_attribute(KeyValue::new("rpc.grpc.status_code", code as i64));
        mutant!(ClientErrorFailsSpan if code != Code::Ok => let code = Unknown);
        // By OpenTelemetry's conventions the other codes are faults of the client.
        if matches!(code, DataLoss | DeadlineExceeded | Internal | Unavailable | Unimplemented | Unknown) {
            self.0.set_status(Status::error(code.description()));
        }
        self.0.end();
    }
}

struct Headers<'a>(&'a HeaderMap);

impl Extractor for Headers<'_> {
    fn get(&self, key: &str) -> Option<&str> {
        self.0.get(key)?.to_str().ok()
    }

    fn keys(&self) -> Vec<&str> {
        self.0.keys().map(http::HeaderName::as_str).collect()
    }
}
