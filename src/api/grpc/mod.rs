//! gRPC on top of HTTP: metadata, message framing, deadlines and statuses. Knows no service.

pub(super) mod chunk_encoder;
pub(super) mod chunked_body;
pub(super) mod counted_call;
pub(super) mod framing;
pub(super) mod gzip;
pub(super) mod message_reader;
pub(super) mod message_stream;
pub(super) mod metadata;
pub(super) mod request_buffer;
pub(super) mod response;
pub(super) mod status;
pub(super) mod stream_deadline;
pub(super) mod tracking;
pub(super) mod unary_body;
