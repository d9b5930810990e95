//! YAML text as a stream of events. Like etcd's, the parser is a port of libyaml, which reads YAML 1.1.

use std::iter;

use libyaml_safer::{EventData, ScalarStyle};

use super::scalar::Scalar;

/// A noncharacter, which Unicode reserves for a program's internal use. See [`guard_tags`].
const GUARD: char = '\u{fdd0}';

pub enum Event {
    Scalar(Scalar),
    Alias(String),
    ListStart,
    MapStart,
    /// Of a list or a map.
    End,
    DocumentEnd,
}

/// An event, the anchor that it defines, and its line.
pub type Located = (Event, Option<String>, usize);

/// The events of `text`. Must not be advanced after an error.
pub fn events(text: &str) -> impl Iterator<Item = Result<Located, String>> {
    let mut input = guard_tags(text);
    let length = input.len() as u64;
    // The parser panics if the input ends inside a block scalar or an escape.
    if !input.ends_with('\n') {
        input.push('\n');
    }
    let lacks_break = !text.trim_end_matches(' ').ends_with(['\n', '\r', '\u{85}']);
    let mut parser = libyaml_safer::Parser::new();
    parser.set_input(std::io::Cursor::new(input));
    iter::from_fn(move || {
        loop {
            let event = match parser.parse() {
                Ok(event) => event,
                Err(error) => {
                    return Some(Err(describe(&error, text)));
                }
            };
            let (kind, anchor) = match event.data {
                EventData::StreamStart { .. } | EventData::DocumentStart { .. } => continue,
                EventData::StreamEnd => return None,
                EventData::DocumentEnd { .. } => (Event::DocumentEnd, None),
                EventData::Alias { anchor } => (Event::Alias(anchor), None),
                EventData::SequenceStart { anchor, .. } => (Event::ListStart, anchor),
                EventData::MappingStart { anchor, .. } => (Event::MapStart, anchor),
                EventData::SequenceEnd | EventData::MappingEnd => (Event::End, None),
                EventData::Scalar { anchor, tag, mut value, style, .. } => {
                    if lacks_break && event.end_mark.index > length && value.ends_with('\n') {
                        value.pop();
                    }
                    value.retain(|c| c != GUARD);
                    (Event::Scalar(Scalar::new(value, tag.as_deref(), style == ScalarStyle::Plain)), anchor)
                }
            };
            return Some(Ok((kind, anchor, event.start_mark.line as usize + 1)));
        }
    })
}

/// The line and the problem, with a hint at causes that an editor does not show.
fn describe(error: &libyaml_safer::Error, text: &str) -> String {
    let Some(mark) = error.problem_mark() else { return error.problem().to_owned() };
    let hint = match text.lines().nth(mark.line as usize) {
        _ if error.context() == Some("while scanning a tag") => {
            "; put quotes around a value that begins with !"
        }
        Some(line) if line.trim_start_matches(' ').starts_with('\t') => "; indent with spaces, not tabs",
        _ if text.contains('\u{a0}') => "; replace the non-breaking spaces in the file",
        _ => "",
    };
    format!("line {}: {}{hint}", mark.line + 1, error.problem())
}

/// The parser panics on a comma right after a tag, as in `[!a, b]`. A [`GUARD`] after each `!` that could begin such a
/// tag makes it a syntax error. In comments and values the guard is plain text, which [`events`] removes again.
fn guard_tags(text: &str) -> String {
    let mut guarded = String::new();
    for word in text.split_inclusive(char::is_whitespace) {
        // Between `!<` and `>` a comma is part of the tag.
        let (comma, comma_after_bracket) = (word.rfind(','), word.rfind(">,"));
        for (at, c) in word.char_indices() {
            guarded.push(c);
            if c == '!' && Some(at) < if word[at..].starts_with("!<") { comma_after_bracket } else { comma } {
                guarded.push(GUARD);
            }
        }
    }
    guarded
}
