//! Protobuf messages as JSON with the fields' names in the `.proto` files, written while the messages arrive. So
//! large responses need little memory.

use std::io::Write as _;
use std::sync::LazyLock;

use base64::Engine as _;
use base64::engine::{self, general_purpose::PAD};
use prost::bytes::Buf;
use prost::encoding::decode_varint;
use prost_reflect::{FieldDescriptor, Kind, MessageDescriptor};

#[cfg(any(target_arch = "x86_64", target_arch = "aarch64"))]
static BASE64: LazyLock<engine::Simd> = LazyLock::new(|| engine::Simd::standard(PAD));
#[cfg(not(any(target_arch = "x86_64", target_arch = "aarch64")))]
static BASE64: LazyLock<engine::Scalar> =
    LazyLock::new(|| engine::Scalar::new(&base64::alphabet::STANDARD, PAD));

/// The JSON of one message.
pub struct JsonWriter {
    /// The messages that have begun, the innermost last. Empty once the message is complete.
    open: Vec<OpenMessage>,
    /// The unwritten length of a field of bytes that has begun.
    bytes_left: Option<usize>,
    text: TextForm,
}

/// The escapes in JSON strings. gRPC-gateway passes the messages of a stream through Go's `encoding/json`.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum TextForm {
    /// Only what JSON demands.
    Plain,
    /// Also the characters with a meaning in HTML.
    ForHtml,
}

struct OpenMessage {
    message: MessageDescriptor,
    /// Length of the part that is not written yet.
    left: usize,
    /// Number of the repeated field whose list is open.
    list: Option<u32>,
    is_empty: bool,
}

/// A field's value.
enum Payload {
    Number(u64),
    /// The length of what follows.
    Length(usize),
}

impl JsonWriter {
    /// Begins a message of `length` bytes.
    pub fn new(message: MessageDescriptor, length: usize, text: TextForm, into: &mut Vec<u8>) -> Self {
        into.push(b'{');
        JsonWriter { open: vec![OpenMessage::new(message, length)], bytes_left: None, text }
    }

    /// Removes all complete fields from the start of `bytes` and writes them. True once the message is complete.
    pub fn write(&mut self, bytes: &mut &[u8], into: &mut Vec<u8>) -> bool {
        while self.write_bytes(bytes, into)
            && let Some(open) = self.open.last_mut()
        {
            if open.left == 0 {
                open.close_list(into);
                into.push(b'}');
                self.open.pop();
                continue;
            }
            let mut rest = *bytes;
            let Some((number, payload)) = field(&mut rest) else { return false };
            let descriptor = open.message.get_field(number);
            let kind = descriptor.as_ref().map(FieldDescriptor::kind);
            let length = if let Payload::Length(length) = payload { length } else { 0 };
            if length > rest.len() && !matches!(kind, Some(Kind::Message(_) | Kind::Bytes)) {
                return false;
            }
            if let Some(descriptor) = &descriptor {
                open.begin_value(descriptor, into);
            }
            open.left = open.left.saturating_sub(bytes.len() - rest.len() + length);
            *bytes = rest;
            match kind {
                Some(Kind::Message(inner)) => {
                    into.push(b'{');
                    self.open.push(OpenMessage::new(inner, length));
                    continue;
                }
                Some(Kind::Bytes) => {
                    into.push(b'"');
                    self.bytes_left = Some(length);
                    continue;
                }
                Some(kind) => write_value(&kind, &payload, &rest[..length], self.text, into),
                None => {}
            }
            bytes.advance(length);
        }
        self.open.is_empty()
    }

    /// Continues a field of bytes, which may be too large to wait for. False while it is incomplete.
    fn write_bytes(&mut self, bytes: &mut &[u8], into: &mut Vec<u8>) -> bool {
        let Some(left) = self.bytes_left else { return true };
        let (start, taken) = (into.len(), if left <= bytes.len() { left } else { bytes.len() / 3 * 3 });
        into.resize(start + taken.div_ceil(3) * 4, 0);
        BASE64
            .encode_slice(&bytes[..taken], &mut into[start..])
            .expect("the space is what padded base64 takes");
        bytes.advance(taken);
        self.bytes_left = Some(left - taken).filter(|left| *left > 0);
        into.extend(self.bytes_left.is_none().then_some(b'"'));
        self.bytes_left.is_none()
    }
}

impl OpenMessage {
    fn new(message: MessageDescriptor, left: usize) -> Self {
        OpenMessage { message, left, list: None, is_empty: true }
    }

    /// Writes what comes before a value of `field`.
    fn begin_value(&mut self, field: &FieldDescriptor, into: &mut Vec<u8>) {
        if self.list == Some(field.number()) {
            into.push(b',');
            return;
        }
        self.close_list(into);
        if !std::mem::take(&mut self.is_empty) {
            into.push(b',');
        }
        ["\"", field.name(), "\":"].iter().for_each(|part| into.extend_from_slice(part.as_bytes()));
        if field.is_list() {
            self.list = Some(field.number());
            into.push(b'[');
        }
    }

    fn close_list(&mut self, into: &mut Vec<u8>) {
        if self.list.take().is_some() {
            into.push(b']');
        }
    }
}

/// Removes a field's number, and its value or the length of its value. `None` if they are incomplete.
fn field(bytes: &mut &[u8]) -> Option<(u32, Payload)> {
    let key = decode_varint(bytes).ok()?;
    let number = u32::try_from(key >> 3).ok()?;
    let value = decode_varint(bytes).ok()?;
    // There are no fixed-width numbers in etcd's messages.
    let is_number = key & 7 == 0;
    Some((
        number,
        if is_number { Payload::Number(value) } else { Payload::Length(usize::try_from(value).ok()?) },
    ))
}

fn write_value(kind: &Kind, payload: &Payload, bytes: &[u8], text: TextForm, into: &mut Vec<u8>) {
    let Payload::Number(value) = *payload else {
        return write_text(&String::from_utf8_lossy(bytes), text, into);
    };
    let written = match kind {
        Kind::Bool => write!(into, "{}", value != 0),
        Kind::Int64 if mutant!(GatewayNumbersUnquoted) => write!(into, "{value}"),
        Kind::Int64 => write!(into, "\"{}\"", value as i64),
        Kind::Uint64 => write!(into, "\"{value}\""),
        Kind::Enum(names) if let Some(known) = names.get_value(value as i32) => {
            write!(into, "\"{}\"", known.name())
        }
        // The lower half of a negative number is the number.
        Kind::Int32 | Kind::Enum(_) => write!(into, "{}", value as i32),
        _ => write!(into, "{value}"),
    };
    written.expect("a vector takes any text");
}

/// Writes a JSON string.
pub fn write_text(value: &str, form: TextForm, into: &mut Vec<u8>) {
    let json = serde_json::Value::from(value).to_string();
    if form == TextForm::Plain {
        return into.extend_from_slice(json.as_bytes());
    }
    for character in json.chars() {
        match character {
            '<' | '>' | '&' | '\u{2028}' | '\u{2029}' => {
                into.extend_from_slice(format!("\\u{:04x}", u32::from(character)).as_bytes());
            }
            other => into.extend_from_slice(other.encode_utf8(&mut [0; 4]).as_bytes()),
        }
    }
}

#[cfg(test)]
mod tests {
    use etched_proto::etcdserverpb as pb;
    use etched_proto::mvccpb::KeyValue;
    use prost::Message;

    use super::*;
    use crate::api::gateway::routes;

    /// The JSON of a response that arrives in pieces of `piece` bytes.
    fn json(route: &str, message: &impl Message, piece: usize, text: TextForm) -> String {
        let message = message.encode_to_vec();
        let mut json = Vec::new();
        let output = routes::method(route).expect("a route").output();
        let mut writer = JsonWriter::new(output, message.len(), text, &mut json);
        let (mut received, mut is_complete) = (Vec::new(), message.is_empty());
        for piece in message.chunks(piece) {
            assert!(!is_complete);
            received.extend_from_slice(piece);
            let mut rest = &received[..];
            is_complete = writer.write(&mut rest, &mut json);
            received = rest.to_vec();
        }
        assert!(received.is_empty() && writer.write(&mut &[][..], &mut json));
        String::from_utf8(json).expect("JSON is text")
    }

    #[test]
    fn messages_may_arrive_in_pieces() {
        let record = |key: &str| KeyValue { key: key.to_owned().into(), version: 3, ..Default::default() };
        let range = pb::RangeResponse {
            header: Some(pb::ResponseHeader { cluster_id: u64::MAX, revision: -1, ..Default::default() }),
            kvs: vec![record("a"), KeyValue::default(), record("bc")],
            more: true,
            count: 300,
        };
        let expected = r#"{"header":{"cluster_id":"18446744073709551615","revision":"-1"},"kvs":[{"key":"YQ==","version":"3"},{},{"key":"YmM=","version":"3"}],"more":true,"count":"300"}"#;
        for piece in 1..80 {
            assert_eq!(json("kv/range", &range, piece, TextForm::Plain), expected);
        }
    }

    #[test]
    fn names_numbers_and_text() {
        let alarms = [0, 2, 9].map(|alarm| pb::AlarmMember { member_id: 1, alarm }).to_vec();
        assert_eq!(
            json("maintenance/alarm", &pb::AlarmResponse { header: None, alarms }, 99, TextForm::Plain),
            r#"{"alarms":[{"memberID":"1"},{"memberID":"1","alarm":"CORRUPT"},{"memberID":"1","alarm":9}]}"#
        );
        let users = vec!["<a&\u{2028}\"\n\u{1}ä>".to_owned(), String::new()];
        let response = pb::AuthUserListResponse { header: None, users };
        let plain = json("auth/user/list", &response, 99, TextForm::Plain);
        assert_eq!(plain, "{\"users\":[\"<a&\u{2028}\\\"\\n\\u0001ä>\",\"\"]}");
        let for_html = json("auth/user/list", &response, 99, TextForm::ForHtml);
        assert_eq!(for_html, r#"{"users":["\u003ca\u0026\u2028\"\n\u0001ä\u003e",""]}"#);
    }
}
