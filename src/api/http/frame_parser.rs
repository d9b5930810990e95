//! Finds the frame headers in one direction of an HTTP/2 connection (RFC 9113, section 4.1).

/// Length of the preface that a client sends before its first frame.
pub const PREFACE_BYTES: usize = 24;
pub const HEADER_BYTES: usize = 9;

/// The frame types that the ping policy distinguishes.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum FrameKind {
    Data,
    Headers,
    Reset,
    Ping,
    Other,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct FrameHeader {
    pub kind: FrameKind,
    pub flags: u8,
    pub stream: u32,
}

impl FrameHeader {
    /// Flag of DATA and HEADERS: the sender's last frame of the stream.
    pub const END_STREAM: u8 = 1;
    /// Flag of PING: the response to a ping.
    pub const ACK: u8 = 1;

    pub fn has_flag(self, flag: u8) -> bool {
        self.flags & flag != 0
    }

    fn parse([a, b, c, kind, flags, s, t, u, v]: [u8; HEADER_BYTES]) -> (usize, FrameHeader) {
        let kind = match kind {
            0 => FrameKind::Data,
            1 => FrameKind::Headers,
            3 => FrameKind::Reset,
            6 => FrameKind::Ping,
            _ => FrameKind::Other,
        };
        let payload_bytes = u32::from_be_bytes([0, a, b, c]) as usize;
        // The first bit is reserved.
        let stream = u32::from_be_bytes([s & 0x7f, t, u, v]);
        (payload_bytes, FrameHeader { kind, flags, stream })
    }
}

/// Follows the frames of a byte stream that arrives in arbitrary parts.
#[derive(Default)]
pub struct FrameParser {
    /// The next frame's header. The first `header_bytes` are filled.
    header: [u8; HEADER_BYTES],
    /// Invariant: less than `HEADER_BYTES`, and 0 while `payload_bytes` is not 0.
    header_bytes: usize,
    /// Missing bytes of the current frame's payload.
    payload_bytes: usize,
}

impl FrameParser {
    /// A parser for the bytes of a client, which start with the preface.
    pub fn with_preface() -> Self {
        FrameParser { payload_bytes: PREFACE_BYTES, ..FrameParser::default() }
    }

    /// Whether the last frame is complete and the next has not started.
    pub fn is_between_frames(&self) -> bool {
        self.header_bytes == 0 && self.payload_bytes == 0
    }

    /// Missing bytes of the current frame, as far as known: those of its header, or else those of its
    /// payload.
    pub fn missing_bytes(&self) -> usize {
        if self.header_bytes > 0 { HEADER_BYTES - self.header_bytes } else { self.payload_bytes }
    }

    /// Parses the next `bytes` and calls `on_frame` for each header that they complete.
    pub fn parse(&mut self, mut bytes: &[u8], mut on_frame: impl FnMut(FrameHeader)) {
        while !bytes.is_empty() {
            if self.payload_bytes > 0 {
                let length = self.payload_bytes.min(bytes.len());
                self.payload_bytes -= length;
                bytes = &bytes[length..];
                continue;
            }
            let length = (HEADER_BYTES - self.header_bytes).min(bytes.len());
            self.header[self.header_bytes..][..length].copy_from_slice(&bytes[..length]);
            self.header_bytes += length;
            bytes = &bytes[length..];
            if self.header_bytes == HEADER_BYTES {
                self.header_bytes = 0;
                let (payload_bytes, header) = FrameHeader::parse(self.header);
                self.payload_bytes = payload_bytes;
                on_frame(header);
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn headers_are_found_in_parts_of_any_size() {
        let mut bytes = b"PRI * HTTP/2.0\r\n\r\nSM\r\n\r\n".to_vec();
        bytes.extend([0, 0, 0, 4, 0, 0, 0, 0, 0]);
        bytes.extend([0, 0, 8, 6, 1, 0, 0, 0, 0, 1, 2, 3, 4, 5, 6, 7, 8]);
        bytes.extend([0, 0, 2, 1, 5, 0x80, 0, 1, 3, 9, 9]);
        let header = |kind, flags, stream| FrameHeader { kind, flags, stream };
        let expected = [
            header(FrameKind::Other, 0, 0),
            header(FrameKind::Ping, 1, 0),
            header(FrameKind::Headers, 5, 259),
        ];
        for size in 1..bytes.len() {
            let mut parser = FrameParser::with_preface();
            let mut headers = Vec::new();
            for part in bytes.chunks(size) {
                parser.parse(part, |header| headers.push(header));
            }
            assert_eq!(
                (headers.as_slice(), parser.is_between_frames()),
                (expected.as_slice(), true),
                "{size}"
            );
        }
    }

    #[test]
    fn missing_bytes_of_a_frame() {
        let mut parser = FrameParser::default();
        parser.parse(&[0, 0, 4, 0], |_| {});
        assert_eq!((parser.is_between_frames(), parser.missing_bytes()), (false, 5));
        parser.parse(&[0, 0, 0, 0, 1, 9], |_| {});
        assert_eq!((parser.is_between_frames(), parser.missing_bytes()), (false, 3));
    }
}
