//! gRPC's message framing: a prefix before each message, and the errors of malformed requests.

use bytes::Buf;
use tonic::Status;

use crate::api::http::request_body::BodyError;
use crate::types::limits;

/// Length of a message's prefix: a compression flag (one byte) and the length of the message (four bytes).
pub const PREFIX_BYTES: usize = 5;
/// Largest message a member sends (etcd:M8).
pub const MAX_SENT_BYTES: usize = limits::MAX_RESPONSE_BYTES;

/// The prefix of a message of `length` bytes. `length` must not exceed [`MAX_SENT_BYTES`].
pub fn message_prefix(length: usize) -> [u8; PREFIX_BYTES] {
    debug_assert!(length <= MAX_SENT_BYTES);
    let length = u32::try_from(length).unwrap_or(u32::MAX).to_be_bytes();
    [0, length[0], length[1], length[2], length[3]]
}

/// Reads the message length from the prefix at the start of `bytes`. `None` if the prefix is incomplete.
///
/// Errors: ResourceExhausted above `max_bytes` (etcd:M7), Unimplemented for a compressed message, Internal
/// for an unknown compression flag.
pub fn message_length(mut bytes: &[u8], max_bytes: usize) -> Result<Option<usize>, Status> {
    if bytes.len() < PREFIX_BYTES {
        return Ok(None);
    }
    match bytes.get_u8() {
        0 => {}
        1 => return Err(Status::unimplemented("grpc: Decompressor is not installed for grpc-encoding")),
        other => return Err(Status::internal(format!("grpc: received unexpected payload format {other}"))),
    }
    let length = bytes.get_u32() as usize;
    if length > max_bytes || mutant!(LargestMessageRefused if length == max_bytes) {
        let text = format!("grpc: received message larger than max ({length} vs. {max_bytes})");
        return Err(Status::resource_exhausted(text));
    }
    Ok(Some(length))
}

/// The status of a message that is not valid protobuf.
pub fn malformed_message(error: prost::DecodeError) -> Status {
    Status::internal(format!("grpc: error unmarshalling request: {error}"))
}

/// The status of a request body that ends inside a message.
pub fn truncated_message() -> Status {
    Status::internal("the request ended before its message was complete")
}

/// The status of a request that its client canceled or whose connection broke.
pub fn request_canceled() -> Status {
    Status::cancelled("the client canceled the request")
}

/// The status of a request whose body has failed.
pub fn body_failed(error: BodyError) -> Status {
    error.downcast().map_or_else(|_| request_canceled(), |status| *status)
}

/// The status of a response above [`MAX_SENT_BYTES`].
pub fn response_too_large(length: usize) -> Status {
    let text = format!("grpc: trying to send message larger than max ({length} vs. {MAX_SENT_BYTES})");
    Status::resource_exhausted(text)
}
