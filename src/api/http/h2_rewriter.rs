//! Rewrites the frames of a client that h2 refuses and Go's servers accept. h2 has no options for them, and a `[patch]`
//! would not apply to packaged builds.
//!
//! - An empty DATA frame that does not end its stream is dropped. h2 allows 100 in the life of a connection.
//! - A header block in many frames is joined.
//! - Header blocks are [repaired](super::authority) if the first one calls for that.
//!
//! All other frames stay in h2's buffer, where they were received.

use std::io;
use std::pin::Pin;
use std::task::{Context, Poll, ready};

use bytes::{Buf, BufMut, Bytes, BytesMut};
use tokio::io::{AsyncRead, AsyncWrite, ReadBuf};

use super::authority::{MAX_BLOCK_BYTES, Repairer};
use super::closing::closed;
use super::forward_writes::forward_writes;
use super::frame_parser::{HEADER_BYTES, PREFACE_BYTES};
use super::turn::Turn;

const DATA: u8 = 0;
const HEADERS: u8 = 1;
const CONTINUATION: u8 = 9;
const END_STREAM: u8 = 0x1;
const END_HEADERS: u8 = 0x4;
const PADDED: u8 = 0x8;
const PRIORITY: u8 = 0x20;
/// The default of HTTP/2, which the server keeps.
const MAX_FRAME_BYTES: usize = 16 * 1024;
/// The frames of a header block that h2 accepts.
const H2_BLOCK_FRAMES: usize = 7;
/// More frames in a header block are a flood.
const MAX_BLOCK_FRAMES: usize = 1024;

/// Rewrites the bytes of a client.
pub struct Rewriter {
    /// Received and not passed on yet.
    input: BytesMut,
    /// Bytes of the preface or of the current frame that are still to be passed on.
    passing: usize,
    /// Dropped after the first header block, unless that needed it.
    repairer: Option<Box<Repairer>>,
    is_repairing: bool,
}

/// A complete header block at the start of the input.
struct Block {
    /// The frame header of its HEADERS frame.
    head: [u8; HEADER_BYTES],
    encoded: Vec<u8>,
    frames: usize,
    /// Length of its frames.
    frames_bytes: usize,
}

/// Frames that break the protocol.
struct Malformed;

impl Default for Rewriter {
    fn default() -> Self {
        let repairer = Some(Box::new(Repairer::new()));
        Rewriter { input: BytesMut::new(), passing: PREFACE_BYTES, repairer, is_repairing: false }
    }
}

impl Rewriter {
    /// Takes the next bytes of the client. Returns how many at their start go to h2 as they are, and keeps the rest for
    /// [`Rewriter::next_part`].
    pub fn receive(&mut self, bytes: &[u8]) -> usize {
        let is_behind = !self.input.is_empty();
        let length = if is_behind { 0 } else { pass(bytes, &mut self.passing, self.repairer.is_some()) };
        self.input.extend_from_slice(&bytes[length..]);
        length
    }

    /// The next bytes for h2, if any are ready. Errors: the connection must end.
    pub fn next_part(&mut self) -> io::Result<Option<Bytes>> {
        while !self.input.is_empty() {
            if let length @ 1.. = pass(&self.input, &mut self.passing, self.repairer.is_some()) {
                return Ok(Some(self.input.split_to(length).freeze()));
            }
            match self.input.first_chunk::<HEADER_BYTES>() {
                None => return Ok(None),
                Some(head) if is_empty_data(head) => self.input.advance(HEADER_BYTES),
                Some(_) => match self.next_block() {
                    Ok(frames) => return Ok(frames),
                    Err(Malformed) if self.is_repairing => {
                        return Err(closed("a header block is malformed or too long"));
                    }
                    // h2 says what is wrong.
                    Err(Malformed) => self.passing = usize::MAX,
                },
            }
        }
        // An idle connection keeps no buffer.
        self.input = BytesMut::new();
        Ok(None)
    }

    /// The frames for the header block at the start of the input, once it is complete.
    fn next_block(&mut self) -> Result<Option<Bytes>, Malformed> {
        let Some(block) = complete_block(&self.input)? else { return Ok(None) };
        let mut rewritten = (block.frames > H2_BLOCK_FRAMES).then(|| frames(block.head, &block.encoded));
        if let Some(repairer) = &mut self.repairer {
            let repaired = repairer.repair(&block.encoded).ok_or(Malformed)?;
            self.is_repairing |= repaired.is_needed;
            match self.is_repairing {
                true => rewritten = Some(frames(block.head, &repaired.literals)),
                false => self.repairer = None,
            }
        }
        let received = self.input.split_to(block.frames_bytes).freeze();
        Ok(Some(rewritten.unwrap_or(received)))
    }
}

/// The number of bytes at the start of `bytes` that stay as they are. The first `passing` belong to an earlier frame.
fn pass(bytes: &[u8], passing: &mut usize, stops_at_headers: bool) -> usize {
    let mut at = 0;
    loop {
        let length = (*passing).min(bytes.len() - at);
        (at, *passing) = (at + length, *passing - length);
        let Some(head) = bytes[at..].first_chunk::<HEADER_BYTES>() else { return at };
        if is_empty_data(head) || head[3] == HEADERS && (stops_at_headers || head[4] & END_HEADERS == 0) {
            return at;
        }
        *passing = HEADER_BYTES + payload_bytes(head);
    }
}

/// Whether the frame has no effect.
fn is_empty_data(head: &[u8; HEADER_BYTES]) -> bool {
    head[..4] == [0, 0, 0, DATA] && head[4] & (END_STREAM | PADDED) == 0
}

fn payload_bytes(&[high, middle, low, ..]: &[u8; HEADER_BYTES]) -> usize {
    u32::from_be_bytes([0, high, middle, low]) as usize
}

/// The block of the HEADERS frame at the start of `input`, once all its frames are there.
fn complete_block(input: &[u8]) -> Result<Option<Block>, Malformed> {
    let Some(first) = input.first_chunk::<HEADER_BYTES>() else { return Ok(None) };
    let (mut parts, mut at) = (Vec::new(), 0);
    while let Some(head) = input[at..].first_chunk::<HEADER_BYTES>() {
        let (length, flags) = (payload_bytes(head), head[4]);
        let is_foreign = at > 0 && (head[3] != CONTINUATION || head[5..] != first[5..]);
        if is_foreign || length > MAX_FRAME_BYTES || at > MAX_BLOCK_BYTES || parts.len() == MAX_BLOCK_FRAMES {
            return Err(Malformed);
        }
        let Some(payload) = input.get(at + HEADER_BYTES..at + HEADER_BYTES + length) else { break };
        parts.push(if at == 0 { fragment(payload, flags).ok_or(Malformed)? } else { payload });
        at += HEADER_BYTES + length;
        if flags & END_HEADERS != 0 {
            return Ok(Some(Block {
                head: *first,
                encoded: parts.concat(),
                frames: parts.len(),
                frames_bytes: at,
            }));
        }
    }
    Ok(None)
}

/// The payload of a HEADERS frame without padding and priority.
fn fragment(mut payload: &[u8], flags: u8) -> Option<&[u8]> {
    if flags & PADDED != 0 {
        let (padding, rest) = payload.split_first()?;
        payload = &rest[..rest.len().checked_sub(usize::from(*padding))?];
    }
    payload.get(if flags & PRIORITY != 0 { 5 } else { 0 }..)
}

/// The frames of `block`, with the stream and the end of the HEADERS frame `head`.
fn frames(head: [u8; HEADER_BYTES], mut block: &[u8]) -> Bytes {
    let mut output = BytesMut::with_capacity(HEADER_BYTES + block.len());
    let (mut kind, mut flags) = (HEADERS, head[4] & END_STREAM);
    loop {
        let (part, rest) = block.split_at(block.len().min(MAX_FRAME_BYTES));
        output.put_uint(part.len() as u64, 3);
        output.put_slice(&[kind, if rest.is_empty() { flags | END_HEADERS } else { flags }]);
        output.put_slice(&head[5..]);
        output.put_slice(part);
        if rest.is_empty() {
            return output.freeze();
        }
        (kind, flags, block) = (CONTINUATION, 0, rest);
    }
}

/// The server's end of an HTTP/2 connection, whose input passes a [`Rewriter`].
pub struct Rewritten<S> {
    stream: S,
    rewriter: Rewriter,
    /// Rewritten and not read yet.
    part: Bytes,
    /// That of `stream`, which pauses when it is over.
    turn: Turn,
}

impl<S> Rewritten<S> {
    pub fn new(stream: S, turn: Turn) -> Self {
        Rewritten { stream, rewriter: Rewriter::default(), part: Bytes::new(), turn }
    }
}

impl<S: AsyncRead + Unpin> AsyncRead for Rewritten<S> {
    fn poll_read(
        self: Pin<&mut Self>,
        cx: &mut Context<'_>,
        buffer: &mut ReadBuf<'_>,
    ) -> Poll<io::Result<()>> {
        let (this, before) = (self.get_mut(), buffer.filled().len());
        while this.part.is_empty() {
            if this.turn.has_bytes()
                && let Some(part) = this.rewriter.next_part()?
            {
                // A few bytes of a header block can become kilobytes.
                this.turn.count(part.len(), 0);
                this.part = part;
                break;
            }
            ready!(Pin::new(&mut this.stream).poll_read(cx, buffer))?;
            let received = &buffer.filled()[before..];
            let (is_end, length) = (received.is_empty(), this.rewriter.receive(received));
            buffer.set_filled(before + length);
            if is_end || length > 0 {
                return Poll::Ready(Ok(()));
            }
        }
        buffer.put_slice(&this.part.split_to(this.part.len().min(buffer.remaining())));
        Poll::Ready(Ok(()))
    }
}

impl<S: AsyncWrite + Unpin> AsyncWrite for Rewritten<S> {
    forward_writes!(stream);
}
