//! YAML text as a stream of events, from either of two parsers.
//!
//! etcd's parser is a port of libyaml. It accepts tabs and indentation that YAML 1.2 forbids, so libyaml reads a file
//! first. Releases of Etched have accepted YAML 1.2, so that is the second attempt.

use std::iter;

use libyaml_safer::{EventData, ScalarStyle};
use yaml_rust2::scanner::TScalarStyle;

use super::scalar::Scalar;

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

/// The events according to libyaml. Must not be advanced after an error.
pub fn yaml_1_1(text: &str) -> impl Iterator<Item = Result<Located, String>> {
    // The parser panics if the input ends inside a block scalar or an escape.
    let input = if text.ends_with('\n') { text.to_owned() } else { format!("{text}\n") };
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
                    if lacks_break && event.end_mark.index > text.len() as u64 && value.ends_with('\n') {
                        value.pop();
                    }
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
        Some(line) if line.trim_start_matches(' ').starts_with('\t') => "; indent with spaces, not tabs",
        _ if text.contains('\u{a0}') => "; replace the non-breaking spaces in the file",
        _ => "",
    };
    format!("line {}: {}{hint}", mark.line + 1, error.problem())
}

/// Whether `text` may have a comma right after a tag, as in `[!a, b]`, on which [`yaml_1_1`] would panic.
pub fn may_have_comma_after_tag(text: &str) -> bool {
    let is_in_word = |c: char| c.is_ascii_graphic() && !"[]{},?:'\"".contains(c);
    text.split([' ', '\t', '\r', '\n', '"']).any(|word| {
        // Between `!<` and `>` a comma is part of the tag.
        let (comma, comma_after_bracket) = (word.rfind(','), word.rfind(">,"));
        let mut tags = word.match_indices('!').filter(|(at, _)| !word[..*at].ends_with(is_in_word));
        tags.any(|(at, _)| Some(at) < if word[at..].starts_with("!<") { comma_after_bracket } else { comma })
    })
}

/// The events according to YAML 1.2. Must not be advanced after an error.
pub fn yaml_1_2(text: &str) -> impl Iterator<Item = Result<Located, String>> {
    use yaml_rust2::Event as Parsed;
    let mut parser = yaml_rust2::parser::Parser::new_from_str(text);
    iter::from_fn(move || {
        loop {
            let (event, mark) = match parser.next_token() {
                Ok(next) => next,
                Err(error) => {
                    return Some(Err(format!(
                        "line {}: {}",
                        error.marker().line(),
                        error.info().escape_debug()
                    )));
                }
            };
            let (kind, anchor) = match event {
                Parsed::Nothing | Parsed::StreamStart | Parsed::DocumentStart => continue,
                Parsed::StreamEnd => return None,
                Parsed::DocumentEnd => (Event::DocumentEnd, 0),
                Parsed::Alias(anchor) => (Event::Alias(anchor.to_string()), 0),
                Parsed::SequenceStart(anchor, _) => (Event::ListStart, anchor),
                Parsed::MappingStart(anchor, _) => (Event::MapStart, anchor),
                Parsed::SequenceEnd | Parsed::MappingEnd => (Event::End, 0),
                Parsed::Scalar(value, style, anchor, tag) => {
                    let tag = tag.map(|tag| tag.handle + &tag.suffix);
                    (Event::Scalar(Scalar::new(value, tag.as_deref(), style == TScalarStyle::Plain)), anchor)
                }
            };
            return Some(Ok((kind, (anchor != 0).then(|| anchor.to_string()), mark.line())));
        }
    })
}
