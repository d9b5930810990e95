//! Envelopes: the payload of log entries that hold a command.
//!
//! One byte of format version, then the wire form of [`Envelope`]. Version 2 adds the caller in front. Byte
//! strings of a decoded command are slices of the input, so decoding copies no keys or values.
//!
//! The caller has a version of its own so that a build without authentication rejects the entry instead of ignoring
//! permissions.

use bytes::Bytes;
use serde::{Deserialize, Serialize};

use crate::store::codec::{CodecError, decode_exact, encode_into};
use crate::types::{Caller, Command, Envelope, RequestId};

use super::CommandV1;

const VERSION: u8 = 1;
const WITH_CALLER: u8 = 2;
const SUBJECT: &str = "envelope";

#[derive(Serialize, Deserialize)]
struct EnvelopeV1<'a> {
    member: u64,
    incarnation: u64,
    sequence: u64,
    client: Option<(u64, u64)>,
    #[serde(borrow)]
    command: CommandV1<'a>,
}

#[derive(Serialize, Deserialize)]
struct WithCallerV1<'a> {
    user: u64,
    auth_revision: u64,
    #[serde(borrow)]
    envelope: EnvelopeV1<'a>,
}

/// Encodes an envelope.
pub fn encode(envelope: &Envelope) -> Bytes {
    let mut buffer = Vec::with_capacity(estimated_bytes(&envelope.command));
    let RequestId { member, incarnation, sequence } = envelope.request_id;
    let command = CommandV1::new(&envelope.command);
    let mirror = EnvelopeV1 { member, incarnation, sequence, client: envelope.client, command };
    match envelope.caller {
        None => {
            buffer.push(VERSION);
            encode_into(&mut buffer, &mirror);
        }
        Some(Caller { user, auth_revision }) => {
            buffer.push(WITH_CALLER);
            encode_into(&mut buffer, &WithCallerV1 { user, auth_revision, envelope: mirror });
        }
    }
    Bytes::from(buffer)
}

/// Decodes an envelope that fills `input` exactly. Its byte strings share the memory of `input`.
pub fn decode(input: &Bytes) -> Result<Envelope, CodecError> {
    let Some((version, body)) = input.split_first() else {
        return Err(CodecError::Short { subject: SUBJECT, needed: 1, found: 0 });
    };
    let (caller, envelope) = match *version {
        VERSION => (None, decode_exact::<EnvelopeV1<'_>>(SUBJECT, body)?),
        WITH_CALLER => {
            let WithCallerV1 { user, auth_revision, envelope } = decode_exact(SUBJECT, body)?;
            (Some(Caller { user, auth_revision }), envelope)
        }
        other => {
            let (found, known) = (u16::from(other), u16::from(WITH_CALLER));
            return Err(CodecError::Version { subject: SUBJECT, kind: 0, found, known });
        }
    };
    let EnvelopeV1 { member, incarnation, sequence, client, command } = envelope;
    Ok(Envelope {
        request_id: RequestId { member, incarnation, sequence },
        caller,
        client,
        command: command.restore(input)?,
    })
}

/// Estimated length of the encoded envelope. For a put it is an upper bound, so the buffer does not grow.
fn estimated_bytes(command: &Command) -> usize {
    const HEAD_BYTES: usize = 96;
    match command {
        Command::Put(put) => HEAD_BYTES + put.key.len() + put.value.len(),
        _ => HEAD_BYTES + 160,
    }
}

#[cfg(test)]
mod tests;
