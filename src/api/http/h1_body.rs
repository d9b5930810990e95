//! Finds the end of the body of an HTTP/1.1 request, where the next head begins. Only hyper judges the body.

/// What is missing of a body.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Missing {
    Bytes(u64),
    /// The digits of a chunk's size, after those with this value.
    ChunkSize(u64),
    /// The rest of the line of a chunk with this size.
    ChunkLine(u64),
    /// A chunk's data and the end of its line.
    Chunk(u64),
    /// The lines behind the last chunk, up to an empty one.
    Trailers {
        is_line_empty: bool,
    },
}

impl Missing {
    /// For a body of this length, or else in chunks.
    pub fn all(length: Option<u64>) -> Missing {
        length.map_or(Missing::ChunkSize(0), Missing::Bytes)
    }

    /// Takes the bytes at the start of `received` that belong to the body, and returns their number.
    pub fn take(&mut self, received: &[u8]) -> usize {
        let mut at = 0;
        while at < received.len() && *self != Missing::Bytes(0) {
            let (byte, rest) = (received[at], (received.len() - at) as u64);
            let (length, next) = match (*self, byte) {
                (Missing::Bytes(left), _) => (left.min(rest), Missing::Bytes(left.saturating_sub(rest))),
                (Missing::Chunk(left), _) if left > rest => (rest, Missing::Chunk(left - rest)),
                (Missing::Chunk(left), _) => (left, Missing::ChunkSize(0)),
                (Missing::ChunkSize(size), _) => match char::from(byte).to_digit(16) {
                    Some(digit) => (1, Missing::ChunkSize(size.saturating_mul(16) | u64::from(digit))),
                    None => (0, Missing::ChunkLine(size)),
                },
                (Missing::ChunkLine(0) | Missing::Trailers { is_line_empty: false }, b'\n') => {
                    (1, Missing::Trailers { is_line_empty: true })
                }
                (Missing::ChunkLine(size), b'\n') => (1, Missing::Chunk(size.saturating_add(2))),
                (Missing::Trailers { .. }, b'\n') => (1, Missing::Bytes(0)),
                (Missing::ChunkLine(_), _) | (Missing::Trailers { .. }, b'\r') => (1, *self),
                (Missing::Trailers { .. }, _) => (1, Missing::Trailers { is_line_empty: false }),
            };
            (at, *self) = (at + length as usize, next);
        }
        at
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_end_is_found_in_parts_of_any_size() {
        let chunks = "1\r\n\n\r\n0A;a=1\r\n0\r\n\r\n0\r\n\r\n\r\n0\r\n";
        let (plain, with_trailer) = (format!("{chunks}\r\n"), format!("{chunks}a: b\r\n\r\n"));
        for (length, body) in [(Some(0), ""), (Some(4), "\r\n\r\n"), (None, &plain), (None, &with_trailer)] {
            for read_bytes in 1..50 {
                let (mut missing, sent) = (Missing::all(length), format!("{body}\r\nGET"));
                let taken: usize = sent.as_bytes().chunks(read_bytes).map(|read| missing.take(read)).sum();
                assert_eq!((taken, missing), (body.len(), Missing::Bytes(0)), "{body:?}");
            }
        }
    }
}
