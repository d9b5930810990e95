//! JSON that is made only as it is sent. A list of users repeats each role for each user, so it can be far larger than
//! the member's memory.

use std::iter::once;
use std::sync::Arc;

use super::json::Json;
use super::response::{CHUNK_BYTES, Served, chunked, json, refused};
use crate::node::v2::V2Session;
use crate::runtime::Runtime;

pub(super) enum Token {
    Open(char),
    Close(char),
    Field(&'static str),
    Text(Arc<[u8]>),
    Literal(&'static str),
}

/// Those of one value.
pub(super) type Tokens = Box<dyn Iterator<Item = Token> + Send>;

pub(super) fn text(text: &str) -> Tokens {
    Box::new(once(Token::Text(text.as_bytes().into())))
}

pub(super) fn literal(text: &'static str) -> Tokens {
    Box::new(once(Token::Literal(text)))
}

pub(super) fn object(
    fields: impl IntoIterator<Item = (&'static str, Tokens), IntoIter: Send> + 'static,
) -> Tokens {
    let fields = fields.into_iter().flat_map(|(name, value)| once(Token::Field(name)).chain(value));
    Box::new(once(Token::Open('{')).chain(fields).chain([Token::Close('}')]))
}

/// `None` is written as `null`.
pub(super) fn list(items: Option<impl Iterator<Item = Tokens> + Send + 'static>) -> Tokens {
    let Some(items) = items else { return literal("null") };
    Box::new(once(Token::Open('[')).chain(items.flatten()).chain([Token::Close(']')]))
}

/// `None` without any.
pub(super) fn some<I: Iterator<Item = Tokens>>(mut items: I) -> Option<impl Iterator<Item = Tokens>> {
    Some(once(items.next()?).chain(items))
}

struct Chunks {
    /// `None` once all are written.
    tokens: Option<Tokens>,
    json: Json,
}

impl Chunks {
    fn write(&mut self) {
        while let Some(tokens) = self.tokens.as_mut().filter(|_| self.json.len() < knob!(CHUNK_BYTES, 100)) {
            match tokens.next() {
                Some(Token::Open(bracket)) => self.json.open(bracket),
                Some(Token::Close(bracket)) => self.json.close(bracket),
                Some(Token::Field(name)) => _ = self.json.field(name),
                Some(Token::Text(text)) => self.json.value(&text),
                Some(Token::Literal(text)) => self.json.literal(text),
                None => {
                    self.json.end_line();
                    self.tokens = None;
                }
            }
        }
    }
}

impl Iterator for Chunks {
    type Item = String;

    fn next(&mut self) -> Option<String> {
        self.write();
        self.json.next_chunk(CHUNK_BYTES)
    }
}

/// A response with one line.
pub(super) fn line<R: Runtime>(session: &V2Session<R>, status: u16, tokens: Tokens) -> Served {
    let mut chunks = Chunks { tokens: Some(tokens), json: Json::default() };
    chunks.write();
    if chunks.tokens.is_none() {
        return Ok(json(status, chunks.json.take()));
    }
    chunked(session, status, chunks).map_err(refused)
}
