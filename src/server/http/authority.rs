//! Clients whose `:authority` is no URI, such as etcd's Go client 3.5.0 with `#initially=[URLS]`. h2 resets their
//! requests, and grpc-go does not look at the header.
//!
//! The first request of a connection decides. If h2 would accept it, it and all that follows are passed on as they are.
//! Otherwise each header block is decoded here and passed on as literals, so h2's dynamic table stays empty.
//!
//! h2 has no option to accept such a header, and a `[patch]` would not apply to packaged builds.

use std::io;
use std::pin::Pin;
use std::task::{Context, Poll, ready};

use bytes::{Buf, BufMut, BytesMut};
use http::uri::Authority;
use loona_hpack::Decoder;
use tokio::io::{AsyncRead, AsyncWrite, ReadBuf};

use super::frame_parser::{HEADER_BYTES, PREFACE_BYTES};

const HEADERS: u8 = 1;
const CONTINUATION: u8 = 9;
const END_STREAM: u8 = 0x1;
const END_HEADERS: u8 = 0x4;
const PADDED: u8 = 0x8;
const PRIORITY: u8 = 0x20;
/// The defaults of HTTP/2, which the server keeps.
const MAX_FRAME_BYTES: usize = 16 * 1024;
const TABLE_BYTES: usize = 4096;
/// Longest header block, before and after it is decoded. h2 refuses a shorter one already.
const MAX_BLOCK_BYTES: usize = 4 * MAX_FRAME_BYTES;
/// Stands for a refused authority. No host has this name (RFC 2606).
const REPLACEMENT: &[u8] = b"unknown.invalid";

/// Rewrites the bytes of a client.
pub struct Rewriter {
    /// Received and not passed on yet.
    input: BytesMut,
    /// Bytes of the preface or of another frame that are still to be passed on.
    passing: usize,
    decoder: Decoder<'static>,
    /// Whether the first request had a refused authority. `None` before it.
    is_needed: Option<bool>,
}

/// A complete header block at the start of the input.
struct Block {
    /// The frame header of its HEADERS frame.
    head: [u8; HEADER_BYTES],
    encoded: Vec<u8>,
    /// Length of its frames.
    frames_bytes: usize,
}

/// Frames that break the protocol.
struct Malformed;

impl Default for Rewriter {
    fn default() -> Self {
        let mut decoder = Decoder::new();
        decoder.set_max_allowed_table_size(TABLE_BYTES);
        Rewriter { input: BytesMut::new(), passing: PREFACE_BYTES, decoder, is_needed: None }
    }
}

impl Rewriter {
    /// Takes the next bytes of the client, and appends to `output` what is ready for h2. Errors: the connection must end.
    pub fn push(&mut self, bytes: &[u8], output: &mut BytesMut) -> io::Result<()> {
        self.input.extend_from_slice(bytes);
        if self.rewrite(output).is_err() {
            if self.is_needed == Some(true) {
                return Err(io::Error::new(
                    io::ErrorKind::InvalidData,
                    "a header block is malformed or too long",
                ));
            }
            // h2 says what is wrong.
            self.is_needed = Some(false);
        }
        if self.is_done() {
            output.extend_from_slice(&self.input.split());
        }
        Ok(())
    }

    /// Whether all further bytes can go to h2 directly.
    pub fn is_done(&self) -> bool {
        self.is_needed == Some(false)
    }

    fn rewrite(&mut self, output: &mut BytesMut) -> Result<(), Malformed> {
        while !self.is_done() {
            let length = self.passing.min(self.input.len());
            output.extend_from_slice(&self.input.split_to(length));
            self.passing -= length;
            let Some(head) = self.input.first_chunk::<HEADER_BYTES>() else { break };
            if head[3] != HEADERS {
                self.passing = HEADER_BYTES + payload_bytes(head);
                continue;
            }
            let Some(block) = complete_block(&self.input)? else { break };
            let (literals, has_replaced) = self.decode(&block.encoded)?;
            if *self.is_needed.get_or_insert(has_replaced) {
                self.input.advance(block.frames_bytes);
                write_frames(block.head, &literals, output);
            }
        }
        Ok(())
    }

    /// The fields of a block as literals without indexing, and whether an authority was replaced.
    fn decode(&mut self, encoded: &[u8]) -> Result<(Vec<u8>, bool), Malformed> {
        let (mut literals, mut has_replaced) = (Vec::new(), false);
        let decoded = self.decoder.decode_with_cb(encoded, |name, value| {
            let is_refused = *name == *b":authority" && Authority::try_from(&*value).is_err();
            has_replaced |= is_refused;
            if literals.len() <= MAX_BLOCK_BYTES {
                literals.push(0);
                write_string(&name, &mut literals);
                write_string(if is_refused { REPLACEMENT } else { &value }, &mut literals);
            }
        });
        if decoded.is_err() || literals.len() > MAX_BLOCK_BYTES {
            Err(Malformed)
        } else {
            Ok((literals, has_replaced))
        }
    }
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
        // As in h2, many short frames are an attack.
        if is_foreign || length > MAX_FRAME_BYTES || at > MAX_BLOCK_BYTES || parts.len() > 16 {
            return Err(Malformed);
        }
        let Some(payload) = input.get(at + HEADER_BYTES..at + HEADER_BYTES + length) else { break };
        parts.push(if at == 0 { fragment(payload, flags).ok_or(Malformed)? } else { payload });
        at += HEADER_BYTES + length;
        if flags & END_HEADERS != 0 {
            return Ok(Some(Block { head: *first, encoded: parts.concat(), frames_bytes: at }));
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

/// A string without Huffman coding (RFC 7541, section 5.2).
fn write_string(text: &[u8], block: &mut Vec<u8>) {
    block.extend(loona_hpack::encoder::encode_integer(text.len(), 7));
    block.extend_from_slice(text);
}

fn write_frames(head: [u8; HEADER_BYTES], mut block: &[u8], output: &mut BytesMut) {
    let (mut kind, mut flags) = (HEADERS, head[4] & END_STREAM);
    loop {
        let (part, rest) = block.split_at(block.len().min(MAX_FRAME_BYTES));
        output.put_uint(part.len() as u64, 3);
        output.put_slice(&[kind, if rest.is_empty() { flags | END_HEADERS } else { flags }]);
        output.put_slice(&head[5..]);
        output.put_slice(part);
        if rest.is_empty() {
            return;
        }
        (kind, flags, block) = (CONTINUATION, 0, rest);
    }
}

/// The server's end of an HTTP/2 connection, whose input passes a [`Rewriter`] as long as that is needed.
pub struct AnyAuthority<S> {
    stream: S,
    /// With its unread output.
    rewriter: Option<Box<(Rewriter, BytesMut)>>,
}

impl<S> AnyAuthority<S> {
    pub fn new(stream: S) -> Self {
        AnyAuthority { stream, rewriter: Some(Box::default()) }
    }
}

impl<S: AsyncRead + Unpin> AsyncRead for AnyAuthority<S> {
    fn poll_read(
        self: Pin<&mut Self>,
        cx: &mut Context<'_>,
        buffer: &mut ReadBuf<'_>,
    ) -> Poll<io::Result<()>> {
        let this = self.get_mut();
        let Some((rewriter, output)) = this.rewriter.as_deref_mut() else {
            return Pin::new(&mut this.stream).poll_read(cx, buffer);
        };
        while output.is_empty() {
            // A short read bounds what blocks grow to before h2 has seen them.
            let mut space = [0; 1024];
            let mut received = ReadBuf::new(&mut space);
            ready!(Pin::new(&mut this.stream).poll_read(cx, &mut received))?;
            if received.filled().is_empty() {
                return Poll::Ready(Ok(()));
            }
            rewriter.push(received.filled(), output)?;
        }
        buffer.put_slice(&output.split_to(output.len().min(buffer.remaining())));
        if output.is_empty() && rewriter.is_done() {
            this.rewriter = None;
        }
        Poll::Ready(Ok(()))
    }
}

impl<S: AsyncWrite + Unpin> AsyncWrite for AnyAuthority<S> {
    fn poll_write(mut self: Pin<&mut Self>, cx: &mut Context<'_>, bytes: &[u8]) -> Poll<io::Result<usize>> {
        Pin::new(&mut self.stream).poll_write(cx, bytes)
    }

    fn poll_write_vectored(
        mut self: Pin<&mut Self>,
        cx: &mut Context<'_>,
        buffers: &[io::IoSlice<'_>],
    ) -> Poll<io::Result<usize>> {
        Pin::new(&mut self.stream).poll_write_vectored(cx, buffers)
    }

    fn is_write_vectored(&self) -> bool {
        self.stream.is_write_vectored()
    }

    fn poll_flush(mut self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<io::Result<()>> {
        Pin::new(&mut self.stream).poll_flush(cx)
    }

    fn poll_shutdown(mut self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<io::Result<()>> {
        Pin::new(&mut self.stream).poll_shutdown(cx)
    }
}
