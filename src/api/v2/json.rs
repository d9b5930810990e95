//! Writes JSON as Go does: fields in order, and characters of HTML escaped.

use std::collections::VecDeque;
use std::fmt::{Display, Write};
use std::sync::Arc;

use crate::runtime::WallTime;

/// Longer values are escaped only when they are sent.
const COPIED_BYTES: usize = 1024;
/// The longest escape of one byte.
const ESCAPE_BYTES: usize = 6;

/// The unsent rest of a text, which begins at this position.
enum Part {
    Text(String, usize),
    Value(Arc<[u8]>, usize),
}

#[derive(Default)]
pub(super) struct Json {
    /// They precede `text`.
    parts: VecDeque<Part>,
    text: String,
    needs_comma: bool,
}

impl Json {
    /// An object with the fields that `fields` writes.
    pub fn of(fields: impl FnOnce(&mut Json)) -> Json {
        let mut json = Json::default();
        json.object(fields);
        json
    }

    /// The unsent length, without the escapes of long values.
    pub fn len(&self) -> usize {
        let left = |part: &Part| match part {
            Part::Text(text, at) => text.len() - at,
            Part::Value(value, at) => value.len() - at,
        };
        self.parts.iter().map(left).sum::<usize>() + self.text.len()
    }

    /// The same with them, at most.
    pub fn max_len(&self) -> usize {
        self.len() * if self.values().next().is_some() { ESCAPE_BYTES } else { 1 }
    }

    /// The long values that it keeps in memory.
    pub fn values(&self) -> impl Iterator<Item = &Arc<[u8]>> {
        self.parts.iter().filter_map(|part| if let Part::Value(value, _) = part { Some(value) } else { None })
    }

    /// Takes what is written so far.
    pub fn take(&mut self) -> String {
        if self.parts.is_empty() {
            return std::mem::take(&mut self.text);
        }
        let mut all = String::new();
        self.drain(&mut all, usize::MAX);
        all
    }

    /// Moves the start of what is written to `chunk`, until that has nearly `max_bytes`.
    pub fn drain(&mut self, chunk: &mut String, max_bytes: usize) {
        self.end_text();
        // Room for the longest character, so that each round makes progress.
        while let room @ 4.. = (max_bytes - chunk.len()) / ESCAPE_BYTES
            && let Some(part) = self.parts.front_mut()
        {
            let is_sent = match part {
                Part::Text(text, at) => {
                    let end = text.floor_char_boundary(at.saturating_add(room * ESCAPE_BYTES));
                    *chunk += &text[std::mem::replace(at, end)..end];
                    end == text.len()
                }
                Part::Value(value, at) => {
                    let end = boundary(value, *at + room);
                    escape(&value[std::mem::replace(at, end)..end], chunk);
                    end == value.len()
                }
            };
            if is_sent {
                self.parts.pop_front();
            }
        }
    }

    /// The next chunk of at most `max_bytes`, if anything is left.
    pub fn next_chunk(&mut self, max_bytes: usize) -> Option<String> {
        let mut chunk = String::with_capacity(max_bytes);
        self.drain(&mut chunk, max_bytes);
        Some(chunk).filter(|chunk| !chunk.is_empty())
    }

    fn end_text(&mut self) {
        self.parts.extend((!self.text.is_empty()).then(|| Part::Text(std::mem::take(&mut self.text), 0)));
    }

    pub fn end_line(&mut self) {
        self.text.push('\n');
    }

    /// What is written, with a line break.
    pub fn line(mut self) -> String {
        self.take() + "\n"
    }

    /// Precedes each value and each field.
    fn separate(&mut self) -> &mut String {
        if std::mem::replace(&mut self.needs_comma, true) {
            self.text.push(',');
        }
        &mut self.text
    }

    /// A number, `true`, `false` or `null`.
    pub fn literal(&mut self, value: impl Display) {
        write!(self.separate(), "{value}").expect("a string takes any text");
    }

    pub fn open(&mut self, bracket: char) {
        self.separate().push(bracket);
        self.needs_comma = false;
    }

    pub fn close(&mut self, bracket: char) {
        self.text.push(bracket);
        self.needs_comma = true;
    }

    pub fn object(&mut self, fields: impl FnOnce(&mut Json)) {
        self.open('{');
        fields(self);
        self.close('}');
    }

    /// `None` is written as `null`.
    pub fn list<T>(
        &mut self,
        items: Option<impl IntoIterator<Item = T>>,
        mut write: impl FnMut(&mut Json, T),
    ) {
        let Some(items) = items else { return self.literal("null") };
        self.open('[');
        items.into_iter().for_each(|item| write(self, item));
        self.close(']');
    }

    /// Its value follows. `name` needs no escapes.
    pub fn field(&mut self, name: &str) -> &mut Json {
        self.separate().extend(["\"", name, "\":"]);
        self.needs_comma = false;
        self
    }

    /// Each byte that is not UTF-8 becomes a replacement character.
    pub fn string(&mut self, bytes: impl AsRef<[u8]>) {
        self.separate().push('"');
        escape(bytes.as_ref(), &mut self.text);
        self.text.push('"');
    }

    /// The same for a stored value, which is not copied if it is long.
    pub fn value(&mut self, value: &Arc<[u8]>) {
        if value.len() <= knob!(COPIED_BYTES, 2) {
            return self.string(value);
        }
        self.separate().push('"');
        self.end_text();
        self.parts.push_back(Part::Value(value.clone(), 0));
        self.text.push('"');
    }

    pub fn id(&mut self, id: u64) {
        self.string(format!("{id:x}"));
    }

    pub fn time(&mut self, time: WallTime) {
        self.string(time.to_string());
    }
}

/// A position at or just before `at` that splits no character of `bytes`.
fn boundary(bytes: &[u8], at: usize) -> usize {
    if at >= bytes.len() {
        return bytes.len();
    }
    (at - 3..=at).rfind(|at| bytes[*at] & 0xc0 != 0x80).unwrap_or(at)
}

/// Has no branches, so that the compiler tests a block of bytes at once.
fn is_plain(byte: u8) -> bool {
    (b' '..0x80).contains(&byte)
        & (byte != b'"')
        & (byte != b'\\')
        & (byte != b'<')
        & (byte != b'>')
        & (byte != b'&')
}

fn escape(mut bytes: &[u8], text: &mut String) {
    const BLOCK_BYTES: usize = 16;
    text.reserve(bytes.len());
    while !bytes.is_empty() {
        let blocks = bytes.as_chunks::<BLOCK_BYTES>().0.iter();
        let checked = BLOCK_BYTES
            * blocks.take_while(|block| block.iter().fold(true, |all, byte| all & is_plain(*byte))).count();
        let (plain, rest) =
            bytes.split_at(checked + bytes[checked..].iter().take_while(|byte| is_plain(**byte)).count());
        *text += str::from_utf8(plain).expect("plain bytes are ASCII");
        // No character has a plain byte in it, so none is split.
        let others;
        (others, bytes) = rest.split_at(rest.iter().take_while(|byte| !is_plain(**byte)).count());
        escape_each(others, text);
    }
}

fn escape_each(bytes: &[u8], text: &mut String) {
    for chunk in bytes.utf8_chunks() {
        for character in chunk.valid().chars() {
            match character {
                '"' | '\\' => text.extend(['\\', character]),
                '\n' => *text += "\\n",
                '\r' => *text += "\\r",
                '\t' => *text += "\\t",
                ..' ' | '<' | '>' | '&' | '\u{2028}' | '\u{2029}' => {
                    write!(text, "\\u{:04x}", u32::from(character)).expect("a string takes any text");
                }
                _ => text.push(character),
            }
        }
        text.extend(chunk.invalid().iter().map(|_| "\\ufffd"));
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn every_byte_is_escaped_at_every_place_in_a_block() {
        for (byte, at) in (0..=255).flat_map(|byte| (0..40).map(move |at| (byte, at))) {
            let mut bytes = "a".repeat(33).into_bytes();
            bytes.extend("€\u{2028}a".bytes());
            bytes[at] = byte;
            let (mut in_runs, mut one_by_one) = (String::new(), String::new());
            escape(&bytes, &mut in_runs);
            escape_each(&bytes, &mut one_by_one);
            assert_eq!(in_runs, one_by_one);
        }
    }

    #[test]
    fn chunks_of_any_size_add_up_to_the_same_text() {
        let value: Arc<[u8]> =
            ["a<ü€😀\u{2028}\n".as_bytes(), b"\x80\x80\x80\x80\xf0\x9f"].concat().repeat(100).into();
        let expected = Json::of(|json| json.field("ü€😀").string(&value)).take();
        for max_bytes in 24..200 {
            let (mut json, mut all) = (Json::of(|json| json.field("ü€😀").value(&value)), String::new());
            while json.len() > 0 {
                let mut chunk = String::new();
                json.drain(&mut chunk, max_bytes);
                assert!((1..=max_bytes).contains(&chunk.len()));
                all += &chunk;
            }
            assert_eq!(all, expected);
        }
    }
}
