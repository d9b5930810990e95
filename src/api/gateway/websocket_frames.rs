//! WebSocket frames (RFC 6455, section 5) without buffers for whole messages.
//!
//! tungstenite's socket reserves what a frame announces, keeps the memory of its largest message in each direction, and
//! by default queues pongs without limit. So only its frame headers are used, and payloads pass through in pieces.

use std::io::{self, Cursor};

use bytes::{Buf, Bytes};
use tokio::io::{AsyncBufReadExt, AsyncRead, AsyncReadExt, AsyncWrite, AsyncWriteExt, BufReader};
use tokio_tungstenite::tungstenite::protocol::frame::FrameHeader;
use tokio_tungstenite::tungstenite::protocol::frame::coding::{Control, Data, OpCode};

use crate::api::http::door::SMALL_BYTES;

const MAX_CONTROL_BYTES: u64 = 125;

pub enum Received {
    /// A piece of a message.
    Data(Bytes),
    EndOfMessage,
    Ping(Vec<u8>),
    /// With the status code, if there is one.
    Close(Vec<u8>),
}

/// Reads the frames of a client.
pub struct Reader<S> {
    stream: BufReader<S>,
    max_message_bytes: u64,
    /// The announced length of the message that has begun.
    message_bytes: Option<u64>,
    /// The data frame that has begun.
    frame: Option<DataFrame>,
}

struct DataFrame {
    missing_bytes: usize,
    /// Rotated so that it starts at the next byte.
    mask: [u8; 4],
    is_final: bool,
}

fn invalid(reason: impl ToString) -> io::Error {
    io::Error::new(io::ErrorKind::InvalidData, reason.to_string())
}

fn unmask(bytes: &mut [u8], mask: &mut [u8; 4]) {
    bytes.iter_mut().zip(mask.iter().cycle()).for_each(|(byte, mask)| *byte ^= mask);
    mask.rotate_left(bytes.len() % 4);
}

impl<S: AsyncRead + Unpin> Reader<S> {
    pub fn new(stream: S, max_message_bytes: usize) -> Self {
        let (stream, max_message_bytes) =
            (BufReader::with_capacity(SMALL_BYTES, stream), max_message_bytes as u64);
        Reader { stream, max_message_bytes, message_bytes: None, frame: None }
    }

    /// Errors: the end of the connection, a violation of the protocol, a message above the limit.
    pub async fn next(&mut self) -> io::Result<Received> {
        loop {
            // Frames that are buffered already would not let other tasks run.
            tokio::task::consume_budget().await;
            match &mut self.frame {
                None => {
                    if let Some(control) = self.begin_frame().await? {
                        return Ok(control);
                    }
                }
                Some(DataFrame { missing_bytes: 0, is_final, .. }) => {
                    let is_final = *is_final;
                    self.frame = None;
                    if is_final {
                        self.message_bytes = None;
                        return Ok(Received::EndOfMessage);
                    }
                }
                Some(DataFrame { missing_bytes, mask, .. }) => {
                    let buffered = self.stream.fill_buf().await?;
                    let mut piece = buffered[..buffered.len().min(*missing_bytes)].to_vec();
                    if piece.is_empty() {
                        return Err(io::ErrorKind::UnexpectedEof.into());
                    }
                    self.stream.consume(piece.len());
                    *missing_bytes -= piece.len();
                    unmask(&mut piece, mask);
                    return Ok(Received::Data(piece.into()));
                }
            }
        }
    }

    /// Reads the header of a data frame, or a whole control frame.
    async fn begin_frame(&mut self) -> io::Result<Option<Received>> {
        let mut head = Vec::new();
        let (header, length) = loop {
            head.push(self.stream.read_u8().await?);
            if let Some(parsed) = FrameHeader::parse(&mut Cursor::new(&head)).map_err(invalid)? {
                break parsed;
            }
        };
        let FrameHeader { is_final, rsv1: false, rsv2: false, rsv3: false, opcode, mask: Some(mut mask) } =
            header
        else {
            return Err(invalid("a frame without a mask, or with an extension"));
        };
        let before = match (opcode, self.message_bytes) {
            (OpCode::Control(kind), _) if is_final && length <= MAX_CONTROL_BYTES => {
                let mut payload = vec![0; length as usize];
                self.stream.read_exact(&mut payload).await?;
                unmask(&mut payload, &mut mask);
                return Ok(match kind {
                    Control::Ping => Some(Received::Ping(payload)),
                    Control::Close => Some(Received::Close(payload.get(..2).unwrap_or_default().to_vec())),
                    _ => None,
                });
            }
            (OpCode::Data(Data::Text | Data::Binary), None) => 0,
            (OpCode::Data(Data::Continue), Some(before)) => before,
            _ => return Err(invalid("a frame out of place")),
        };
        let total = before.checked_add(length).filter(|total| *total <= self.max_message_bytes);
        self.message_bytes = Some(total.ok_or_else(|| invalid("too large a message"))?);
        self.frame = Some(DataFrame { missing_bytes: length as usize, mask, is_final });
        Ok(None)
    }
}

/// Sends one frame, without a copy of `payload`.
pub async fn write(
    stream: &mut (impl AsyncWrite + Unpin),
    opcode: OpCode,
    is_final: bool,
    payload: &[u8],
) -> io::Result<()> {
    let (header, mut head) = (FrameHeader { is_final, opcode, ..FrameHeader::default() }, Vec::new());
    header.format(payload.len() as u64, &mut head).map_err(invalid)?;
    stream.write_all_buf(&mut Buf::chain(&head[..], payload)).await?;
    stream.flush().await
}

#[cfg(test)]
mod tests {
    use futures_util::FutureExt;

    use super::*;

    /// The data of all messages, each followed by `|`, with pings in angle brackets.
    fn read(bytes: &[u8]) -> Result<String, String> {
        let (mut reader, mut text) = (Reader::new(bytes, 6000), Vec::new());
        loop {
            match reader.next().now_or_never().expect("all bytes are there") {
                Ok(Received::Data(data)) => text.extend(data),
                Ok(Received::EndOfMessage) => text.push(b'|'),
                Ok(Received::Ping(data)) => text.extend([b"<", &data[..], b">"].concat()),
                Ok(Received::Close(_)) => return Ok(String::from_utf8(text).expect("text")),
                Err(error) => return Err(error.to_string()),
            }
        }
    }

    fn frame(first: u8, payload: &str) -> Vec<u8> {
        let masked = payload.bytes().zip([1, 2, 3, 4].iter().cycle()).map(|(byte, mask)| byte ^ mask);
        let length = match payload.len() {
            short @ ..126 => vec![0x80 | short as u8],
            long => [&[0xfe], &(long as u16).to_be_bytes()[..]].concat(),
        };
        [vec![first], length, vec![1, 2, 3, 4], masked.collect()].concat()
    }

    #[test]
    fn messages_pass_in_pieces() {
        let long = "abcde".repeat(1000);
        let frames = [(0x01, "a"), (0x89, "ping"), (0x8a, "pong"), (0x80, &long), (0x82, ""), (0x88, "")];
        let bytes = frames.map(|(first, payload)| frame(first, payload)).concat();
        assert_eq!(read(&bytes), Ok(format!("a<ping>{long}||")));
    }

    #[test]
    fn violations_are_errors() {
        let long = "x".repeat(3001);
        let cases = [
            (vec![0x81, 0], "without a mask"),
            (frame(0xc1, ""), "extension"),
            (frame(0x80, ""), "out of place"),
            ([frame(0x01, ""), frame(0x81, "")].concat(), "out of place"),
            (frame(0x09, ""), "out of place"),
            (frame(0x89, &long), "out of place"),
            ([frame(0x01, &long), frame(0x80, &long)].concat(), "too large"),
            ([frame(0x01, "a"), vec![0x80], vec![0xff; 13]].concat(), "too large"),
            (frame(0x81, "abc")[..7].to_vec(), "end of file"),
        ];
        for (bytes, reason) in cases {
            assert!(read(&bytes).is_err_and(|error| error.contains(reason)), "{reason}: {:?}", read(&bytes));
        }
    }
}
