//! One call over each transport, on a socket of its own. The client reads only when it is told to.

use std::io::{self, Read, Write};
use std::net::{SocketAddr, TcpStream};

use flate2::Compression;
use flate2::write::GzEncoder;

use crate::program::TIMEOUT;

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Transport {
    Grpc,
    Gzip,
    Post,
    PostOverHttp2,
    WebSocket,
}

pub const TRANSPORTS: [Transport; 5] =
    [Transport::Grpc, Transport::Gzip, Transport::Post, Transport::PostOverHttp2, Transport::WebSocket];

/// The gRPC path and the gateway's.
pub type Method = (&'static str, &'static str);

const DATA: u8 = 0;
const HEADERS: u8 = 1;
const RST_STREAM: u8 = 3;
const GOAWAY: u8 = 7;
const SETTINGS: u8 = 4;
const INITIAL_WINDOW_SIZE: u8 = 4;
const WINDOW_UPDATE: u8 = 8;
const CONTINUATION: u8 = 9;
const FLOW_CONTROL_ERROR: u8 = 3;
const END_STREAM: u8 = 1;
const END_HEADERS: u8 = 4;
const FRAME_BYTES: usize = 16 * 1024;
const PREFACE: &[u8] = b"PRI * HTTP/2.0\r\n\r\nSM\r\n\r\n\0\0\0\x04\0\0\0\0\0\0\0\0\x04\x01\0\0\0\0";
/// The windows of a new connection and of the member's streams, until the member widens them.
const WINDOWS: [usize; 2] = [65_535, 512 * 1024];

impl Transport {
    pub fn is_http2(self) -> bool {
        !matches!(self, Transport::Post | Transport::WebSocket)
    }

    pub fn is_json(self) -> bool {
        !matches!(self, Transport::Grpc | Transport::Gzip)
    }

    /// A message in the body of a request.
    pub fn encode(self, protobuf: &[u8], json: &str) -> Vec<u8> {
        let framed =
            |flag: u8, bytes: &[u8]| [&[flag], &(bytes.len() as u32).to_be_bytes()[..], bytes].concat();
        match self {
            Transport::Grpc => framed(0, protobuf),
            Transport::Gzip => {
                let mut encoder = GzEncoder::new(Vec::new(), Compression::fast());
                framed(1, &encoder.write_all(protobuf).and_then(|()| encoder.finish()).expect("in memory"))
            }
            _ => json.as_bytes().to_vec(),
        }
    }
}

pub fn http2_frame(kind: u8, flags: u8, stream: u32, payload: &[u8]) -> Vec<u8> {
    [&(payload.len() as u32).to_be_bytes()[1..], &[kind, flags], &stream.to_be_bytes(), payload].concat()
}

pub fn websocket_frame(first: u8, payload: &[u8]) -> Vec<u8> {
    let length = match payload.len() {
        short @ ..126 => vec![0x80 | short as u8],
        long => [&[0xff], &(long as u64).to_be_bytes()[..]].concat(),
    };
    [&[first], &length[..], &[0; 4], payload].concat()
}

/// The frames that open an HTTP/2 stream.
pub fn http2_head(transport: Transport, method: Method, stream: u32, padding: &str) -> Vec<u8> {
    let (path, kind) =
        if transport.is_json() { (method.1, "application/json") } else { (method.0, "application/grpc") };
    let encoding = if transport == Transport::Gzip { "gzip" } else { "identity" };
    let fields = [
        (":method", "POST"),
        (":scheme", "http"),
        (":path", path),
        (":authority", "x"),
        ("content-type", kind),
        ("grpc-encoding", encoding),
        ("grpc-metadata-padding", padding),
    ];
    let block =
        loona_hpack::Encoder::new().encode(fields.map(|(name, value)| (name.as_bytes(), value.as_bytes())));
    let last = (block.len() - 1) / FRAME_BYTES;
    let frame = |(number, piece)| {
        let kind = if number == 0 { HEADERS } else { CONTINUATION };
        http2_frame(kind, if number == last { END_HEADERS } else { 0 }, stream, piece)
    };
    block.chunks(FRAME_BYTES).enumerate().flat_map(frame).collect()
}

pub struct Call {
    transport: Transport,
    pub socket: TcpStream,
    /// Of the connection and of the stream.
    windows: [usize; 2],
    /// Headers and data of an HTTP/2 response, as text.
    response: String,
    decoder: loona_hpack::Decoder<'static>,
    is_ended: bool,
}

impl Call {
    /// Sends the head of a request, with `padding` in its metadata.
    pub fn open(address: SocketAddr, transport: Transport, method: Method, padding: &str) -> Call {
        let mut socket = TcpStream::connect(address).expect("it listens");
        socket.set_read_timeout(Some(TIMEOUT)).and_then(|()| socket.set_nodelay(true)).expect("a socket");
        let start = format!("{} HTTP/1.1\r\nHost: x\r\nGrpc-Metadata-Padding: {padding}\r\n", method.1);
        let head = match transport {
            Transport::Post => {
                format!("POST {start}Connection: close\r\nTransfer-Encoding: chunked\r\n\r\n").into()
            }
            Transport::WebSocket => format!(
                "GET {start}Connection: Upgrade\r\nUpgrade: websocket\r\nSec-WebSocket-Version: 13\r\n\
                 Sec-WebSocket-Key: dGhlIHNhbXBsZSBub25jZQ==\r\n\r\n"
            )
            .into(),
            _ => [PREFACE, &http2_head(transport, method, 1, padding)].concat(),
        };
        // The member may refuse the request at any point.
        let _ = socket.write_all(&head);
        let (response, decoder) = (String::new(), loona_hpack::Decoder::new());
        Call { transport, socket, windows: WINDOWS, response, decoder, is_ended: false }
    }

    /// Sends a part of the body, until the member refuses it. `is_last` ends the body or the WebSocket's message.
    pub fn send(&mut self, body: &[u8], is_last: bool) -> &mut Call {
        let _ = match self.transport {
            Transport::Post => {
                let end: &[u8] = if is_last { b"\r\n0\r\n\r\n" } else { b"\r\n" };
                self.socket.write_all(&[format!("{:x}\r\n", body.len()).as_bytes(), body, end].concat())
            }
            Transport::WebSocket => self.socket.write_all(&websocket_frame(u8::from(is_last) << 7 | 1, body)),
            _ => self.send_frames(body, is_last),
        };
        self
    }

    /// Sends a message of a stream.
    pub fn send_message(&mut self, message: &[u8]) -> &mut Call {
        self.send(message, self.transport == Transport::WebSocket)
    }

    fn send_frames(&mut self, body: &[u8], is_last: bool) -> io::Result<()> {
        let mut pieces = body.chunks(FRAME_BYTES).peekable();
        while let Some(piece) = pieces.next() {
            while self.windows.iter().any(|window| *window < piece.len()) && !self.is_ended {
                self.read_frame()?;
            }
            if self.is_ended {
                break;
            }
            self.windows = self.windows.map(|window| window - piece.len());
            let flags = if is_last && pieces.peek().is_none() { END_STREAM } else { 0 };
            self.socket.write_all(&http2_frame(DATA, flags, 1, piece))?;
        }
        Ok(())
    }

    fn read_frame(&mut self) -> io::Result<()> {
        let mut head = [0; 9];
        self.socket.read_exact(&mut head)?;
        let [a, b, c, kind, flags, .., stream] = head;
        let mut payload = vec![0; u32::from_be_bytes([0, a, b, c]) as usize];
        self.socket.read_exact(&mut payload)?;
        match kind {
            SETTINGS => {
                if let Some([_, _, size @ ..]) =
                    payload.as_chunks::<6>().0.iter().find(|it| it[1] == INITIAL_WINDOW_SIZE)
                {
                    self.windows[1] += u32::from_be_bytes(*size) as usize - WINDOWS[1];
                }
            }
            WINDOW_UPDATE => {
                self.windows[usize::from(stream)] +=
                    u32::from_be_bytes(payload[..].try_into().expect("a size")) as usize;
            }
            HEADERS => {
                for (name, value) in self.decoder.decode(&payload).expect("headers") {
                    self.response +=
                        &format!("{} {}\n", name.escape_ascii(), value.escape_ascii()).replace("%20", " ");
                }
            }
            DATA => self.response += &String::from_utf8_lossy(&payload),
            _ => {}
        }
        let is_misused = matches!(kind, RST_STREAM | GOAWAY)
            && payload[if kind == GOAWAY { 7 } else { 3 }] == FLOW_CONTROL_ERROR;
        assert!(!is_misused, "this client respects flow control");
        self.is_ended |= matches!(kind, RST_STREAM | GOAWAY) || kind <= HEADERS && flags & END_STREAM != 0;
        Ok(())
    }

    /// Waits until the response has begun, or the connection has ended.
    pub fn wait(&mut self) -> &mut Call {
        match self.transport {
            Transport::Post => drop(self.socket.peek(&mut [0])),
            Transport::WebSocket => {
                let mut head = Vec::new();
                while !head.ends_with(b"\r\n\r\n")
                    && (&self.socket).take(1).read_to_end(&mut head).is_ok_and(|n| n > 0)
                {}
                let _ = self.socket.peek(&mut [0]);
            }
            _ => while self.response.is_empty() && !self.is_ended && self.read_frame().is_ok() {},
        }
        self
    }

    /// Reads a small response to its end, and returns it as text.
    pub fn response(&mut self) -> String {
        if self.transport.is_http2() {
            while !self.is_ended && self.read_frame().is_ok() {}
            return std::mem::take(&mut self.response);
        }
        let mut bytes = Vec::new();
        let _ = self.socket.read_to_end(&mut bytes);
        String::from_utf8_lossy(&bytes).into_owned()
    }
}
