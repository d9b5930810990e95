//! Request metadata: deadline, leader requirement, client API version, trace number and auth token.

use std::time::Duration;

use http::{HeaderMap, HeaderName, HeaderValue, header};
use tonic::metadata::MetadataMap;
use tonic::{Code, Status};

use super::status::status;
use crate::node::Node;
use crate::node::api::RequestContext;
use crate::runtime::Runtime;
use crate::types::Error;

// Looking up a string would parse it for each request.
static TOKEN: HeaderName = HeaderName::from_static("token");
pub(super) static CLIENT_VERSION: HeaderName = HeaderName::from_static("client-api-version");
static TIMEOUT: HeaderName = HeaderName::from_static("grpc-timeout");
static TRACE: HeaderName = HeaderName::from_static("etched-trace");
static GATEWAY: HeaderName = HeaderName::from_static("grpcgateway-accept");
static CLIENT_ID: HeaderName = HeaderName::from_static("etched-client-id");
static CLIENT_SEQUENCE: HeaderName = HeaderName::from_static("etched-client-sequence");
static HAS_LEADER: HeaderName = HeaderName::from_static("hasleader");

fn get<'a>(metadata: &'a MetadataMap, name: &HeaderName) -> Option<&'a HeaderValue> {
    optional_header(metadata.as_ref(), name)
}

/// A header that most requests lack. They have few, so a scan is faster than hashing the name.
pub(super) fn optional_header<'a>(headers: &'a HeaderMap, name: &HeaderName) -> Option<&'a HeaderValue> {
    headers.keys().any(|key| key == name).then(|| headers.get(name))?
}

/// Reads a unary request's metadata, authenticates its token, if it has one, and counts it for its user.
///
/// Errors: InvalidAuthToken (etcd:A5), and those of [`anonymous_context`] and [`Node::admit`].
pub async fn context<R: Runtime>(node: &Node<R>, metadata: &MetadataMap) -> Result<RequestContext, Status> {
    let context = anonymous_context(node, metadata)?;
    let context = match token(metadata) {
        None => context,
        Some(token) => authenticate(node, context, &token).await?,
    };
    node.admit(context).await.map_err(status)?;
    Ok(context)
}

/// Like [`context`], for the Lock and Election services. Like in etcd, a refused token has the code Unknown
/// there (etcd:E6).
pub async fn embedded_client_context<R: Runtime>(
    node: &Node<R>,
    metadata: &MetadataMap,
) -> Result<RequestContext, Status> {
    let without_code = |error: Status| match error.code() {
        Code::Unauthenticated => Status::new(Code::Unknown, error.message()),
        _ => error,
    };
    context(node, metadata).await.map_err(without_code)
}

/// Adds the user of `token` to `context`. Errors: InvalidAuthToken (etcd:A5).
pub async fn authenticate<R: Runtime>(
    node: &Node<R>,
    context: RequestContext,
    token: &str,
) -> Result<RequestContext, Status> {
    let login = node.identify(token, context).await.map_err(status)?;
    Ok(RequestContext { login, ..context })
}

/// The auth token of a request (etcd:M3).
pub fn token(metadata: &MetadataMap) -> Option<String> {
    let value = get(metadata, &TOKEN).or_else(|| get(metadata, &header::AUTHORIZATION))?;
    // A token that is not text is unknown, like the empty one.
    let text = value.to_str().unwrap_or("");
    Some(text.strip_prefix("Bearer ").unwrap_or(text).to_string())
}

/// Reads a request's metadata, except for the token. The user is that of the client's certificate, if it has one.
///
/// Errors: NoLeader if the client requires a leader and none is active (etcd:M1), InvalidClientApiVersion
/// (etcd:M2), DeadlineExceeded for a deadline that has passed, Internal for a malformed one (etcd:M11).
pub fn anonymous_context<R: Runtime>(
    node: &Node<R>,
    metadata: &MetadataMap,
) -> Result<RequestContext, Status> {
    if let Some(version) = get(metadata, &CLIENT_VERSION)
        && std::str::from_utf8(version.as_bytes()).is_err()
    {
        return Err(status(Error::InvalidClientApiVersion));
    }
    if requires_leader(metadata) && !node.admits_leader_requests() {
        return Err(status(Error::NoLeader));
    }
    let deadline = match get(metadata, &TIMEOUT) {
        None => None,
        Some(value) => {
            let timeout = value.to_str().ok().and_then(parse_timeout);
            Some(R::now() + timeout.ok_or_else(|| malformed_timeout(value.as_bytes()))?)
        }
    };
    if deadline.is_some_and(|deadline| deadline <= R::now()) {
        return Err(status(Error::DeadlineExceeded));
    }
    let trace = get(metadata, &TRACE).and_then(|number| number.to_str().ok()?.parse().ok());
    // A gateway sends requests of many clients with its own certificate (etcd:A16).
    let login = if is_from_gateway(metadata) { None } else { node.certificate_login() };
    Ok(RequestContext { deadline, trace, login, ..RequestContext::default() })
}

/// Client id and sequence number of a write that its client may retry (docs/reference/coordination.md).
/// Errors: RetryNumbers.
pub fn client_sequence(metadata: &MetadataMap) -> Result<Option<(u64, u64)>, Error> {
    let number = |name: &HeaderName| {
        let Some(value) = get(metadata, name) else { return Ok(None) };
        let number = value.to_str().ok().and_then(|text| text.parse().ok()).filter(|number| *number > 0);
        number.map(Some).ok_or(Error::RetryNumbers)
    };
    match (number(&CLIENT_ID)?, number(&CLIENT_SEQUENCE)?) {
        (None, None) => Ok(None),
        (Some(client), Some(sequence)) => Ok(Some((client, sequence))),
        _ => Err(Error::RetryNumbers),
    }
}

/// Whether a JSON gateway has made the request.
pub fn is_from_gateway(metadata: &MetadataMap) -> bool {
    get(metadata, &GATEWAY).is_some()
}

/// Whether the client requires a leader (etcd:M1).
pub fn requires_leader(metadata: &MetadataMap) -> bool {
    get(metadata, &HAS_LEADER).is_some_and(|value| value.as_bytes() == b"true")
}

fn malformed_timeout(value: &[u8]) -> Status {
    Status::internal(format!("malformed grpc-timeout: {:?}", String::from_utf8_lossy(value)))
}

/// Parses a `grpc-timeout`: at most eight digits and a unit.
pub fn parse_timeout(text: &str) -> Option<Duration> {
    let split = text.len().checked_sub(1)?;
    let (digits, unit) = (text.get(..split)?, text.get(split..)?);
    mutant!(LongTimeoutAccepted if digits.len() == 9 => let digits = &digits[..8]);
    if digits.is_empty() || digits.len() > 8 || !digits.bytes().all(|byte| byte.is_ascii_digit()) {
        return None;
    }
    let amount: u64 = digits.parse().ok()?;
    Some(match unit {
        "H" => Duration::from_secs(amount * 3600),
        "M" => Duration::from_secs(amount * 60),
        "S" => Duration::from_secs(amount),
        "m" => Duration::from_millis(amount),
        "u" => Duration::from_micros(amount),
        "n" => Duration::from_nanos(amount),
        _ => return None,
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn client_id_and_sequence_come_together() {
        let parse = |id: &str, sequence: &str| {
            let mut metadata = MetadataMap::new();
            for (name, value) in [("etched-client-id", id), ("etched-client-sequence", sequence)] {
                if !value.is_empty() {
                    metadata.insert(name, value.parse().expect("ascii"));
                }
            }
            client_sequence(&metadata)
        };
        assert_eq!(parse("", ""), Ok(None));
        assert_eq!(parse("7", "18446744073709551615"), Ok(Some((7, u64::MAX))));
        for (id, sequence) in [("7", ""), ("", "1"), ("0", "1"), ("7", "0"), ("-1", "1"), ("x", "1")] {
            assert_eq!(parse(id, sequence), Err(Error::RetryNumbers), "{id:?} {sequence:?}");
        }
    }

    #[test]
    fn grpc_timeouts() {
        assert_eq!(parse_timeout("5S"), Some(Duration::from_secs(5)));
        assert_eq!(parse_timeout("250m"), Some(Duration::from_millis(250)));
        assert_eq!(parse_timeout("99999999H"), Some(Duration::from_secs(99_999_999 * 3600)));
        for bad in ["", "S", "5", "123456789S", "5x", "-5S", "5 S", "é"] {
            assert_eq!(parse_timeout(bad), None, "{bad:?}");
        }
    }
}
