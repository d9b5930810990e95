//! The flags for distributed tracing.

use super::values::{FlagValues, Problems};
use crate::api::SpanSettings;
use crate::types::Url;

const RATE: &str = "distributed-tracing-sampling-rate";

/// `None` without tracing.
pub fn settings(values: &FlagValues, problems: &mut Problems) -> Option<SpanSettings> {
    if !values.is_on("enable-distributed-tracing") {
        return None;
    }
    let address = values.text("distributed-tracing-address");
    let collector = collector(address).unwrap_or_else(|| {
        problems.add(format!("--distributed-tracing-address must be HOST:PORT, dns:///HOST:PORT or unix:///PATH, not {address:?}"));
        String::new()
    });
    let rate = values.text(RATE).parse().ok().filter(|rate| *rate <= 1_000_000);
    let fault = || format!("--{RATE} is per million, so {} is out of range", values.text(RATE));
    Some(SpanSettings {
        collector,
        service_name: values.text("distributed-tracing-service-name").to_owned(),
        instance_id: values.text("distributed-tracing-instance-id").to_owned(),
        rate_per_million: problems.keep(&[], rate.ok_or_else(fault))?,
    })
}

/// `HOST:PORT` or `unix://PATH` for one of gRPC's targets. `None` for those that need a resolver of gRPC's own.
fn collector(target: &str) -> Option<String> {
    if let Some(path) = target.strip_prefix("unix:") {
        // Behind two slashes, anything but a third would be a host.
        let path =
            path.strip_prefix("//").map_or(Some(path), |path| path.starts_with('/').then_some(path))?;
        return (!path.is_empty()).then(|| format!("unix://{path}"));
    }
    let schemes = ["dns:///", "passthrough:///", "dns:", "passthrough:"];
    let place = schemes.iter().find_map(|scheme| target.strip_prefix(scheme)).unwrap_or(target);
    let place = match Url::of_address(place).port() {
        _ if place.is_empty() => return None,
        // gRPC's defaults.
        Some(_) if place.starts_with(':') => format!("localhost{place}"),
        Some(_) => place.to_owned(),
        None => format!("{place}:443"),
    };
    let url = format!("http://{place}");
    let is_valid = Url::parse(&url).is_some_and(|url| url.place == place && url.port() > Some(0));
    (is_valid && url.parse::<http::Uri>().is_ok()).then_some(place)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_target_of_grpc_is_dialed_or_refused() {
        for (target, place) in [
            ("a.test:4317", "a.test:4317"),
            (":4317", "localhost:4317"),
            ("dns:///[::1]:4317", "[::1]:4317"),
            ("dns:a.test", "a.test:443"),
            ("passthrough:///10.0.0.1:4317", "10.0.0.1:4317"),
            ("unix:///run/otlp", "unix:///run/otlp"),
            ("unix:otlp.sock", "unix://otlp.sock"),
        ] {
            assert_eq!(collector(target).as_deref(), Some(place));
        }
        let foreign = ["dns://10.0.0.2/a.test:4317", "xds:///a", "unix-abstract:a", "http://a.test:4317"];
        for target in
            foreign.into_iter().chain(["", "a b", "a:", "a:70000", "dns:///", "unix:", "unix://a/b"])
        {
            assert_eq!(collector(target), None, "{target}");
        }
    }
}
