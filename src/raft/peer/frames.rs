//! Reads whole frames from a byte stream.

use std::io;

use bytes::{Buf, Bytes, BytesMut};
use tokio::io::{AsyncRead, AsyncReadExt};

use crate::store::codec::CodecError;
use crate::store::codec::frame::{self, HEAD_BYTES, Kind, MAX_PAYLOAD_BYTES};

/// Buffer space of one read: enough for many small frames.
const READ_BYTES: usize = 64 * 1024;
/// The most space that is made for a frame before its bytes arrive. It fits a usual chunk of a snapshot.
const AHEAD_BYTES: usize = 320 * 1024;
/// Payloads up to this size are copied out of the buffer. The log keeps recent entries in memory, and an
/// entry that shares the buffer keeps all of it: 64 KiB for one small put.
const COPIED_BYTES: usize = 16 * 1024;
/// After a larger frame the buffer is given up, or an idle link would keep its memory.
const KEPT_BYTES: usize = 4 * 1024 * 1024;

/// Reads frames. The bytes of a partly read frame stay in the buffer, so `next` is cancel-safe.
pub(super) struct FrameReader<S> {
    stream: S,
    buffer: BytesMut,
}

impl<S: AsyncRead + Unpin> FrameReader<S> {
    pub fn new(stream: S) -> Self {
        FrameReader { stream, buffer: BytesMut::with_capacity(READ_BYTES) }
    }

    /// The stream, without what was read beyond the last frame.
    pub fn into_stream(self) -> S {
        self.stream
    }

    /// What was read beyond the last frame.
    pub fn unread(&self) -> &[u8] {
        &self.buffer
    }

    /// The next frame's kind and payload. Errors: also a clean end of the stream (`UnexpectedEof`).
    pub async fn next(&mut self) -> io::Result<(Kind, Bytes)> {
        self.next_within(MAX_PAYLOAD_BYTES).await
    }

    /// As [`FrameReader::next`], but refuses a payload of more than `limit` bytes before reading it. For
    /// peers that have not completed the handshake.
    pub async fn next_within(&mut self, limit: usize) -> io::Result<(Kind, Bytes)> {
        loop {
            if let Some(frame) = take(&mut self.buffer, limit)? {
                return Ok(frame);
            }
            self.fill().await?;
        }
    }

    /// The next frame if it has been read. Refuses a payload of more than `limit` bytes.
    pub fn take(&mut self, limit: usize) -> io::Result<Option<(Kind, Bytes)>> {
        take(&mut self.buffer, limit)
    }

    /// Reads once. Errors as [`FrameReader::next`].
    pub async fn fill(&mut self) -> io::Result<()> {
        let frame_bytes = frame::head(&self.buffer).map_or(0, |head| HEAD_BYTES + head.length);
        let missing = frame_bytes.saturating_sub(self.buffer.len()).min(AHEAD_BYTES);
        if self.buffer.capacity() - self.buffer.len() < missing.max(READ_BYTES / 2) {
            self.buffer.reserve(missing + READ_BYTES);
        }
        match self.stream.read_buf(&mut self.buffer).await? {
            0 => Err(io::Error::new(io::ErrorKind::UnexpectedEof, "the peer closed the link")),
            _ => Ok(()),
        }
    }
}

/// Takes the first frame out of `buffer`. `None` if it is not complete. Refuses a payload of more than `limit` bytes.
fn take(buffer: &mut BytesMut, limit: usize) -> io::Result<Option<(Kind, Bytes)>> {
    if buffer.len() < HEAD_BYTES {
        return Ok(None);
    }
    let bad = |error| io::Error::new(io::ErrorKind::InvalidData, error);
    let head = frame::head(buffer).map_err(bad)?;
    if head.length > limit {
        return Err(bad(CodecError::TooLong { subject: "peer frame", found: head.length, limit }));
    }
    if buffer.len() < HEAD_BYTES + head.length {
        return Ok(None);
    }
    buffer.advance(HEAD_BYTES);
    let payload = if head.length <= knob!(COPIED_BYTES, 50) {
        let copy = Bytes::copy_from_slice(&buffer[..head.length]);
        buffer.advance(head.length);
        copy
    } else {
        buffer.split_to(head.length).freeze()
    };
    if buffer.is_empty() && head.length > knob!(KEPT_BYTES, 200) {
        *buffer = BytesMut::new();
    }
    head.check(&payload).map_err(bad)?;
    Ok(Some((head.kind, payload)))
}

#[cfg(test)]
mod tests {
    use futures_util::FutureExt;

    use super::*;

    /// Reads frames with payloads of `lengths` and keeps them. Returns whether each shares the read buffer.
    fn shares_buffer(lengths: &[usize]) -> Vec<bool> {
        let (mut from, to) = tokio::io::duplex(1024 * 1024);
        let mut reader = FrameReader::new(to);
        let mut next = |length: usize| {
            use tokio::io::AsyncWriteExt;
            let frame = frame::encode(Kind::PeerReply, &vec![7; length]);
            from.write_all(&frame).now_or_never().expect("the pipe has space").expect("the pipe is open");
            let (kind, payload) =
                reader.next().now_or_never().expect("the frame is complete").expect("a frame");
            assert_eq!((kind, payload.len()), (Kind::PeerReply, length));
            payload
        };
        let held: Vec<Bytes> = lengths.iter().map(|length| next(*length)).collect();
        held.iter().map(|payload| !payload.is_unique()).collect()
    }

    #[test]
    fn a_small_payload_does_not_keep_the_buffer() {
        assert_eq!(shares_buffer(&[300, 1, 20_000, 400, COPIED_BYTES]), [false, false, true, false, false]);
    }
}
