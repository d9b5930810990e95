//! The flags for distributed tracing.

use super::values::{FlagValues, Problems};
use crate::server::SpanSettings;

const RATE: &str = "distributed-tracing-sampling-rate";

/// `None` without tracing.
pub fn settings(values: &FlagValues, problems: &mut Problems) -> Option<SpanSettings> {
    if !values.is_on("enable-distributed-tracing") {
        return None;
    }
    let address = values.text("distributed-tracing-address");
    if address.is_empty() || address.contains(|it: char| !it.is_ascii_graphic()) {
        problems.add(format!("--distributed-tracing-address must be HOST:PORT, not {address:?}"));
    }
    let rate = values.text(RATE).parse().ok().filter(|rate| *rate <= 1_000_000);
    let fault = || format!("--{RATE} is per million, so {} is out of range", values.text(RATE));
    Some(SpanSettings {
        collector: address.to_owned(),
        service_name: values.text("distributed-tracing-service-name").to_owned(),
        instance_id: values.text("distributed-tracing-instance-id").to_owned(),
        rate_per_million: problems.keep(&[], rate.ok_or_else(fault))?,
    })
}
