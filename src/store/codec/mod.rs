//! Encoding and decoding of everything on disk and between members. Only this module uses bincode.
//!
//! The types of `types/` do not implement serde. Each has a private wire form here (a struct such as
//! `MemberV1`, see [`mirror`]), so the types can change without changing any bytes. Rules (docs/internals/format.md):
//! all data begins with a version, enum variants are only added at the end, each decode has a size limit, an unknown
//! version or kind is an error that names it, and no input causes a panic or a stack overflow.

pub(crate) mod auth;
pub(crate) mod blob;
pub(crate) mod block;
pub mod block_chunk;
mod command;
mod compressed;
pub mod contacts;
mod error;
pub(crate) mod format_1;
pub mod frame;
pub mod identity;
pub mod join;
pub(crate) mod journal;
pub mod lease;
pub(crate) mod lease_reading;
pub mod log;
pub(crate) mod log_end;
pub(crate) mod manifest;
pub(crate) mod members_file;
pub mod membership;
pub(crate) mod memory;
pub mod meta;
pub(crate) mod mirror;
pub mod peer;
pub(crate) mod repair;
pub(crate) mod resume;
mod retry;
pub mod row;
pub(crate) mod rules;
mod safeguards;
pub(crate) mod settings;
pub mod snapshot;
pub(crate) mod table;
pub(crate) mod takeover;
pub(crate) mod v2;
pub mod vitals;
pub(crate) mod wire_types;

pub use command::envelope;
pub(crate) use command::{outcome, read};
pub use compressed::Encoding;
pub use error::CodecError;

use bytes::Bytes;
use serde::{Deserialize, Serialize};

use crate::state::Logged;
use crate::types::{Envelope, Payload};

/// The command in a log entry, if the entry has one. One of the v2 API is an error.
pub fn command_of(payload: &Payload) -> Result<Option<Envelope>, CodecError> {
    encoded_command(payload)?.map(|command| envelope::decode(&command)).transpose()
}

/// The command of either API in a log entry, if the entry has one.
pub(crate) fn logged_in(payload: &Payload) -> Result<Option<Logged>, CodecError> {
    encoded_command(payload)?.map(|command| decode_logged(&command)).transpose()
}

pub(crate) fn decode_logged(command: &Bytes) -> Result<Logged, CodecError> {
    match v2::decode_command(command) {
        Some(decoded) => decoded.map(|(request_id, command)| Logged::V2(request_id, command)),
        None => envelope::decode(command).map(Logged::V3),
    }
}

fn encoded_command(payload: &Payload) -> Result<Option<Bytes>, CodecError> {
    let command = match payload {
        Payload::Blank => return Ok(None),
        Payload::Command(command) => command.clone(),
        Payload::Membership(encoded) => membership::decode(encoded)?.command,
    };
    Ok(Some(command).filter(|command| !command.is_empty()))
}

/// Size limit of one decode. Requests are far smaller, see `types::limits`.
#[doc(hidden)]
pub const DECODE_LIMIT_BYTES: usize = 256 * 1024 * 1024;

type Configuration = bincode::config::Configuration<
    bincode::config::LittleEndian,
    bincode::config::Varint,
    bincode::config::Limit<DECODE_LIMIT_BYTES>,
>;

fn configuration() -> Configuration {
    bincode::config::standard().with_limit::<DECODE_LIMIT_BYTES>()
}

/// Appends `value` to `buffer`.
pub(crate) fn encode_into<T: Serialize>(buffer: &mut Vec<u8>, value: &T) {
    struct Sink<'a>(&'a mut Vec<u8>);
    impl bincode::enc::write::Writer for Sink<'_> {
        fn write(&mut self, bytes: &[u8]) -> Result<(), bincode::error::EncodeError> {
            self.0.extend_from_slice(bytes);
            Ok(())
        }
    }
    bincode::serde::encode_into_writer(value, Sink(buffer), configuration())
        .expect("writing to a vector cannot fail, and neither can the derived serializers");
}

/// The bytes of `value`. A `u8` is one byte, so a tuple can begin with a tag.
fn encoded(value: &impl Serialize) -> Vec<u8> {
    let mut buffer = Vec::new();
    encode_into(&mut buffer, value);
    buffer
}

/// Appends a checksum of `value` to `buffer`, and then `value`.
fn encode_checked(buffer: &mut Vec<u8>, value: &impl Serialize) {
    let start = buffer.len();
    buffer.extend_from_slice(&[0; 4]);
    encode_into(buffer, value);
    let crc = crc32c::crc32c(&buffer[start + 4..]);
    buffer[start..start + 4].copy_from_slice(&crc.to_le_bytes());
}

/// Verifies the checksum at the front of `bytes`, and returns the rest.
fn checked<'a>(subject: &'static str, bytes: &'a [u8]) -> Result<&'a [u8], CodecError> {
    let Some((stored, body)) = bytes.split_first_chunk::<4>() else {
        return Err(CodecError::Short { subject, needed: 4, found: bytes.len() });
    };
    let (stored, computed) = (u32::from_le_bytes(*stored), crc32c::crc32c(body));
    if stored == computed { Ok(body) } else { Err(CodecError::Checksum { subject, stored, computed }) }
}

/// Decodes the value at the front of `bytes`. Returns it with its length.
pub(crate) fn decode_first<'a, T: Deserialize<'a>>(
    subject: &'static str,
    bytes: &'a [u8],
) -> Result<(T, usize), CodecError> {
    bincode::serde::borrow_decode_from_slice(bytes, configuration())
        .map_err(|error| CodecError::Malformed { subject, reason: error.to_string() })
}

/// Decodes a value of any size at the front of `bytes`, and returns the rest. It must borrow all its strings, because
/// only the size limit keeps a wrong length from being allocated.
fn decode_unlimited<'a, T: Deserialize<'a>>(
    subject: &'static str,
    bytes: &'a [u8],
) -> Result<(T, &'a [u8]), CodecError> {
    match bincode::serde::borrow_decode_from_slice(bytes, bincode::config::standard()) {
        Ok((value, used)) => Ok((value, &bytes[used..])),
        Err(error) => Err(CodecError::Malformed { subject, reason: error.to_string() }),
    }
}

/// Decodes one value, which must fill `bytes` exactly.
pub(crate) fn decode_exact<'a, T: Deserialize<'a>>(
    subject: &'static str,
    bytes: &'a [u8],
) -> Result<T, CodecError> {
    let (value, used) = decode_first(subject, bytes)?;
    if used != bytes.len() {
        let reason = format!("{} bytes are left over after {used}", bytes.len() - used);
        return Err(CodecError::Malformed { subject, reason });
    }
    Ok(value)
}
