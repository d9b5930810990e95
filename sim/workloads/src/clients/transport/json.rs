//! The gateway's JSON (etcd:H8), read strictly: only the canonical form of a message is accepted.

use std::sync::LazyLock;

use prost_reflect::{DescriptorPool, DynamicMessage, MessageDescriptor, MethodDescriptor, SerializeOptions};
use serde::Deserialize;
use serde_json::Value;
use tonic::{Code, Status};

use super::plain::Reply;

/// grpc-gateway's HTTP status for each gRPC code.
const HTTP_STATUS: [u16; 17] =
    [200, 499, 500, 400, 504, 404, 409, 403, 429, 400, 409, 400, 501, 500, 503, 500, 401];
/// The form of responses.
pub const CANONICAL: SerializeOptions = SerializeOptions::new().use_proto_field_name(true);

static POOL: LazyLock<DescriptorPool> =
    LazyLock::new(|| DescriptorPool::decode(etched_proto::DESCRIPTORS).expect("compiled descriptors"));

#[derive(Deserialize)]
#[serde(deny_unknown_fields)]
struct ErrorBody {
    code: i32,
    message: String,
}

/// The method with this gRPC path.
pub fn method(path: &str) -> Option<MethodDescriptor> {
    let (service, name) = path.strip_prefix('/')?.split_once('/')?;
    POOL.get_service_by_name(service)?.methods().find(|method| method.name() == name)
}

/// All methods of the API.
pub fn methods() -> impl Iterator<Item = MethodDescriptor> {
    POOL.services().flat_map(|service| service.methods().collect::<Vec<_>>())
}

pub fn write(message: &DynamicMessage, form: &SerializeOptions) -> Vec<u8> {
    let mut json = serde_json::Serializer::new(Vec::new());
    message.serialize_with_options(&mut json, form).expect("writing to memory");
    json.into_inner()
}

/// Reads a message. The error says what is wrong with the JSON.
pub fn read(json: &[u8], kind: MessageDescriptor) -> Result<DynamicMessage, String> {
    let message = DynamicMessage::deserialize(kind, &mut serde_json::Deserializer::from_slice(json));
    let message = message.map_err(|error| format!("{error} in {}", excerpt(json)))?;
    let canonical = write(&message, &CANONICAL);
    // The order of fields and the escapes are free.
    let value = |json: &[u8]| serde_json::from_slice::<Value>(json).ok();
    if canonical != json && value(&canonical) != value(json) {
        return Err(format!("{} instead of {}", excerpt(json), excerpt(&canonical)));
    }
    Ok(message)
}

/// Reads a line of a stream: a message, or the error that ends the stream.
pub fn read_line(line: &[u8], kind: MessageDescriptor) -> Result<Result<DynamicMessage, Status>, String> {
    match unwrap(line, "result") {
        Ok(json) => read(json, kind).map(Ok),
        Err(_) => read_status(unwrap(line, "error")?).map(Err),
    }
}

/// Reads the response to a call that failed before its first message.
pub fn read_error(reply: &Reply, is_stream: bool) -> Result<Status, String> {
    let status = read_status(if is_stream { unwrap(&reply.body, "error")? } else { &reply.body })?;
    let asks_for_login = status.code() == Code::Unauthenticated && !is_stream;
    let challenge = if asks_for_login { status.message() } else { "" };
    let expected = (HTTP_STATUS[status.code() as usize], "application/json", challenge);
    let head = (reply.status, reply.header("content-type"), reply.header("www-authenticate"));
    if head != expected {
        return Err(format!("{} with the head {head:?} instead of {expected:?}", reply.text()));
    }
    Ok(status)
}

fn read_status(json: &[u8]) -> Result<Status, String> {
    match serde_json::from_slice(json) {
        Ok(ErrorBody { code: code @ 1..=16, message }) => Ok(Status::new(Code::from_i32(code), message)),
        _ => Err(format!("the malformed error {}", excerpt(json))),
    }
}

/// The value of the only field of a line.
fn unwrap<'a>(line: &'a [u8], field: &str) -> Result<&'a [u8], String> {
    let value = line.strip_prefix(format!("{{\"{field}\":").as_bytes());
    value.and_then(|value| value.strip_suffix(b"}\n")).ok_or_else(|| format!("the line {}", excerpt(line)))
}

fn excerpt(json: &[u8]) -> String {
    format!("`{}`", String::from_utf8_lossy(&json[..json.len().min(400)]))
}
