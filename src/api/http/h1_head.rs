//! Rewrites the head of an HTTP/1.1 request that hyper refuses and Go's server accepts. It joins folded headers, escapes
//! the [target](super::target), and takes out a [long query](super::long_query). What Go refuses is left to hyper.

use super::long_query::{Arriving, LongQuery, START_BYTES};
use super::target::push_escaped;
use crate::node::sharing::budgets::ClientMemory;

/// Where the next byte is.
#[derive(Clone, Copy, PartialEq, Eq)]
enum Stage {
    /// Before the head, where empty lines mean nothing.
    Before,
    Method,
    Path,
    Query,
    Version,
    /// At the start of the first header.
    FirstLine,
    /// At the start of a later line. The end of the last one is held back, because this one may continue it.
    NextLine,
    /// In the space at the start of a continuation.
    Fold,
    Header,
    /// Behind the carriage return of a header, which is held back.
    HeaderEnd,
    /// Behind the carriage return of the empty line.
    HeadEnd,
}

/// Follows the heads of one connection, which arrive in arbitrary parts.
pub struct Heads {
    stage: Stage,
    /// The first bytes of the request.
    start: Vec<u8>,
    arriving: Option<Arriving>,
    /// That of the latest head.
    pub long_query: Option<LongQuery>,
    memory: ClientMemory,
}

impl Heads {
    pub fn new(memory: ClientMemory) -> Self {
        Heads { stage: Stage::Before, start: Vec::new(), arriving: None, long_query: None, memory }
    }

    /// Whether a head has begun and not ended.
    pub fn is_inside(&self) -> bool {
        self.stage != Stage::Before
    }

    /// Takes from `received` up to the end of a head, and appends it to `output`. Returns whether the head has ended.
    pub fn rewrite(&mut self, received: &mut &[u8], output: &mut Vec<u8>) -> bool {
        loop {
            if let Some(arriving) = &mut self.arriving {
                *received = &received[arriving.extend(received, &self.memory)..];
                self.long_query = self.arriving.take_if(|_| !received.is_empty()).map(Arriving::finish);
            }
            if self.stage == Stage::Header {
                let (text, rest) =
                    received.split_at(memchr::memchr2(b'\r', b'\n', received).unwrap_or(received.len()));
                output.extend_from_slice(text);
                *received = rest;
            }
            let Some(&byte) = received.split_off_first() else { return false };
            let before = self.stage;
            self.stage = before.next(byte, output);
            if self.start.len() < START_BYTES && self.is_inside() {
                self.start.push(byte);
            }
            match (before, self.stage) {
                (Stage::Path, Stage::Query) => {
                    self.arriving = Arriving::begin(&self.start, received, &self.memory)
                }
                (Stage::Before, _) => {}
                (_, Stage::Before) => {
                    self.start.clear();
                    return true;
                }
                _ => {}
            }
        }
    }
}

impl Stage {
    /// Appends what `byte` becomes to `output`, and returns the stage behind it.
    fn next(self, byte: u8, output: &mut Vec<u8>) -> Stage {
        use Stage::*;
        let (held_back, next): (&[u8], _) = match (self, byte) {
            (Before, b'\r' | b'\n') => return Before,
            (Header | Fold, b'\r') => return HeaderEnd,
            (Header | Fold | HeaderEnd, b'\n') => return NextLine,
            (NextLine | Fold, b' ' | b'\t') => return Fold,
            (Path | Query, b'!'..) => {
                push_escaped(byte, output);
                return if byte == b'?' { Query } else { self };
            }
            (Method | Path | Query | Version, b'\n') => (b"", FirstLine),
            (Method, b' ') => (b"", Path),
            (Before | Method, _) => (b"", Method),
            (Path | Query | Version, _) => (b"", Version),
            (NextLine, _) => {
                output.extend_from_slice(b"\r\n");
                return FirstLine.next(byte, output);
            }
            (FirstLine, b'\r') => (b"", HeadEnd),
            (FirstLine, b'\n') | (HeadEnd, _) => (b"", Before),
            (FirstLine | Header, _) => (b"", Header),
            (Fold, _) => (b" ", Header),
            (HeaderEnd, _) => (b"\r", Header),
        };
        output.extend_from_slice(held_back);
        output.push(byte);
        next
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::node::sharing::budgets::Budgets;

    /// The first head in `sent`, its long query and what follows it.
    fn rewritten(sent: &str, read_bytes: usize) -> (String, Option<usize>, String) {
        let mut heads = Heads::new(Budgets::smallest().admit(1).expect("an empty budget"));
        let (mut output, mut taken) = (Vec::new(), 0);
        for mut read in sent.as_bytes().chunks(read_bytes) {
            let (length, has_ended) = (read.len(), heads.rewrite(&mut read, &mut output));
            taken += length - read.len();
            if has_ended {
                break;
            }
        }
        let query = heads.long_query.map(|query| query.0.expect("it fits").len());
        (String::from_utf8(output).expect("text"), query, sent[taken..].to_owned())
    }

    #[test]
    fn heads_are_rewritten_in_parts_of_any_size() {
        let long = format!("PUT /v2/keys/a?{} HTTP/1.1\r\n\r\n", "<".repeat(2000));
        for (sent, head, query) in [
            ("GET /a?b HTTP/1.1\r\na: <\"b\r\n\r\n", "GET /a?b HTTP/1.1\r\na: <\"b\r\n\r\n", None),
            ("\r\nGET /<é?\"#? HTTP/1.0\n\n", "GET /%3C%C3%A9?%22%23? HTTP/1.0\n\n", None),
            (
                "GET / HTTP/1.1\na: b\r\n \t c\n\td\r\n \r\ne:\n\n",
                "GET / HTTP/1.1\na: b c d\r\ne:\r\n\n",
                None,
            ),
            ("GET / HTTP/1.1\r\n a: b\rc\r\n\r\n", "GET / HTTP/1.1\r\n a: b\rc\r\n\r\n", None),
            (&long, "PUT /v2/keys/a? HTTP/1.1\r\n\r\n", Some(2000)),
        ] {
            for read_bytes in [1, 2, 3, 7, 4000] {
                let expected = (head.to_owned(), query, "\r\n <".to_owned());
                assert_eq!(rewritten(&format!("{sent}\r\n <"), read_bytes), expected, "{read_bytes}");
            }
        }
    }
}
