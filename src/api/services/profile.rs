//! `/debug/pprof/profile` (`--enable-pprof`): a CPU profile in the format of `go tool pprof`.
//!
//! The messages are those of its `profile.proto`, without what Etched does not know. Names are indexes of the table of
//! texts, whose first one must be empty.

use std::time::Duration;

use bytes::Bytes;
use http::{HeaderValue, Method, Request, Response, StatusCode, header};
use http_body_util::Full;
use prost::Message;

use super::monitoring::{PLAIN_TEXT, method_not_allowed, parameters, respond};
use crate::api::http::request_body::RequestBody;
use crate::runtime::{CpuProfile, Runtime, SideJob};

/// The only profile. Those of Go's memory, locks and goroutines have no counterpart.
pub const PATH: &str = "/debug/pprof/profile";
const DEFAULT_SECONDS: u64 = 30;
const MAX_SECONDS: u64 = 600;

#[derive(Clone, PartialEq, Message)]
struct Profile {
    #[prost(message, repeated, tag = "1")]
    sample_types: Vec<ValueType>,
    #[prost(message, repeated, tag = "2")]
    samples: Vec<Sample>,
    #[prost(message, repeated, tag = "4")]
    locations: Vec<Location>,
    #[prost(message, repeated, tag = "5")]
    functions: Vec<Function>,
    #[prost(string, repeated, tag = "6")]
    texts: Vec<String>,
    #[prost(int64, tag = "9")]
    time_ns: i64,
    #[prost(int64, tag = "10")]
    duration_ns: i64,
    #[prost(message, optional, tag = "11")]
    period_type: Option<ValueType>,
    #[prost(int64, tag = "12")]
    period: i64,
}

#[derive(Clone, Copy, PartialEq, Message)]
struct ValueType {
    #[prost(int64, tag = "1")]
    kind: i64,
    #[prost(int64, tag = "2")]
    unit: i64,
}

#[derive(Clone, PartialEq, Message)]
struct Sample {
    #[prost(uint64, repeated, tag = "1")]
    locations: Vec<u64>,
    #[prost(int64, repeated, tag = "2")]
    values: Vec<i64>,
}

/// There is one for each function, with the same number.
#[derive(Clone, PartialEq, Message)]
struct Location {
    #[prost(uint64, tag = "1")]
    id: u64,
    #[prost(message, repeated, tag = "4")]
    lines: Vec<Line>,
}

#[derive(Clone, Copy, PartialEq, Message)]
struct Line {
    #[prost(uint64, tag = "1")]
    function: u64,
}

#[derive(Clone, Copy, PartialEq, Message)]
struct Function {
    #[prost(uint64, tag = "1")]
    id: u64,
    #[prost(int64, tag = "2")]
    name: i64,
}

/// Takes a profile for as many seconds as the query says.
pub async fn serve<R: Runtime>(request: &Request<RequestBody>) -> Response<Full<Bytes>> {
    if request.method() != Method::GET {
        return method_not_allowed();
    }
    let mut parameters = parameters(request.uri().query().unwrap_or(""));
    let seconds = parameters.find(|(name, _)| *name == "seconds");
    let seconds = seconds.map_or(Ok(DEFAULT_SECONDS), |(_, value)| value.parse());
    let Some(seconds) = seconds.ok().filter(|seconds| (1..=MAX_SECONDS).contains(seconds)) else {
        let text = format!("seconds must be a number from 1 to {MAX_SECONDS}\n");
        return respond(StatusCode::BAD_REQUEST, PLAIN_TEXT, text);
    };
    let (start, duration) = (R::wall_time().0, Duration::from_secs(seconds));
    tracing::info!(seconds, "taking a CPU profile");
    let start = i64::try_from(start).unwrap_or_default();
    let taken = SideJob::Profile.attempt(async {
        let profile = R::profile_cpu(duration).await.inspect_err(|error| {
            SideJob::Profile.count_error();
            tracing::warn!(%error, "cannot take a CPU profile");
        });
        profile.map(|profile| encode(profile, start, duration)).map_err(|error| error.to_string())
    });
    match taken.await.unwrap_or_else(|panicked| Err(panicked.to_string())) {
        Ok(bytes) => {
            let mut response = Response::new(Full::new(Bytes::from(bytes)));
            let kind = HeaderValue::from_static("application/octet-stream");
            response.headers_mut().insert(header::CONTENT_TYPE, kind);
            response
        }
        Err(error) => respond(
            StatusCode::SERVICE_UNAVAILABLE,
            PLAIN_TEXT,
            format!("cannot take a CPU profile: {error}\n"),
        ),
    }
}

fn encode(profile: CpuProfile, time_ns: i64, duration: Duration) -> Vec<u8> {
    const TEXTS: [&str; 5] = ["", "samples", "count", "cpu", "nanoseconds"];
    let (count, time) = (ValueType { kind: 1, unit: 2 }, ValueType { kind: 3, unit: 4 });
    let nanoseconds = |duration: Duration| i64::try_from(duration.as_nanos()).unwrap_or(i64::MAX);
    let period = nanoseconds(profile.interval);
    // Ids begin with 1.
    let id = |index: usize| index as u64 + 1;
    let sample = |(stack, count): (Vec<usize>, u64)| {
        let count = i64::try_from(count).unwrap_or(i64::MAX);
        let locations = stack.into_iter().map(id).collect();
        Sample { locations, values: vec![count, count.saturating_mul(period)] }
    };
    let ids = || (0..profile.functions.len()).map(id);
    // A function without a system name has a readable one, which the tool leaves as it is.
    let function = |id: u64| Function { id, name: id as i64 - 1 + TEXTS.len() as i64 };
    Profile {
        sample_types: vec![count, time],
        samples: profile.stacks.into_iter().map(sample).collect(),
        locations: ids().map(|id| Location { id, lines: vec![Line { function: id }] }).collect(),
        functions: ids().map(function).collect(),
        texts: TEXTS.into_iter().map(str::to_owned).chain(profile.functions).collect(),
        time_ns,
        duration_ns: nanoseconds(duration),
        period_type: Some(time),
        period,
    }
    .encode_to_vec()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn samples_lead_to_names() {
        let names = |names: &[&str]| names.iter().map(|name| (*name).to_owned()).collect::<Vec<_>>();
        let interval = Duration::from_millis(10);
        let stacks = vec![(vec![1, 0], 3), (vec![0], 1)];
        let profile = CpuProfile { interval, functions: names(&["main", "work"]), stacks };
        let bytes = encode(profile, 7, Duration::from_secs(2));
        let decoded = Profile::decode(&bytes[..]).expect("a profile");
        let text = |index: i64| decoded.texts[index as usize].as_str();
        let kinds = decoded.sample_types.iter().map(|value| (text(value.kind), text(value.unit)));
        assert_eq!(kinds.collect::<Vec<_>>(), [("samples", "count"), ("cpu", "nanoseconds")]);
        let name = |id: &u64| {
            let location = decoded.locations.iter().find(|location| location.id == *id).expect("a location");
            let function =
                decoded.functions.iter().find(|function| function.id == location.lines[0].function);
            text(function.expect("a function").name)
        };
        let samples = decoded
            .samples
            .iter()
            .map(|sample| (sample.locations.iter().map(name).collect::<Vec<_>>(), sample.values.clone()));
        let expected = [(vec!["work", "main"], vec![3, 30_000_000]), (vec!["main"], vec![1, 10_000_000])];
        assert_eq!(samples.collect::<Vec<_>>(), expected);
        assert_eq!((text(0), decoded.time_ns, decoded.duration_ns), ("", 7, 2_000_000_000));
    }
}
