//! What the commands that report on a cluster share: the flags that shape their reports, and tables.

use bytes::Bytes;
use unicode_width::{UnicodeWidthChar, UnicodeWidthStr};

use super::flags::Given;
use crate::state::insight::{Escaped, Grouping, pb, unescaped};

/// The bytes of a key or prefix on the command line, which `what` names.
pub(super) fn key_bytes(what: &str, text: &str) -> Result<Bytes, String> {
    match text.contains(char::REPLACEMENT_CHARACTER) {
        true => Err(format!(r"{what} is not UTF-8; write such bytes as \xNN")),
        false => Ok(unescaped(text).into()),
    }
}

/// The grouping as it is sent, and as a member will read it.
pub(super) fn grouping(given: &Given) -> Result<(pb::Grouping, Grouping), String> {
    let number = |name| {
        given.parsed::<std::num::NonZeroU32>(name, "a positive integer").map(|it| it.map_or(0, u32::from))
    };
    let bytes = |name| key_bytes(&format!("--{name}"), given.text(name).unwrap_or_default());
    let sent = pb::Grouping {
        prefix: bytes("prefix")?,
        depth: number("depth")?,
        separator: bytes("separator")?,
        limit: number("limit")?,
    };
    let checked = Grouping::new(&sent).map_err(|error| format!("--{error}"))?;
    Ok((sent, checked))
}

pub(super) fn is_json(given: &Given) -> Result<bool, String> {
    match given.text("write-out") {
        None | Some("simple" | "table") => Ok(false),
        Some("json") => Ok(true),
        Some(other) => Err(format!("--write-out must be simple, table or json, not {other:?}")),
    }
}

/// All text from a member goes through this.
pub(super) fn printable(text: impl AsRef<[u8]>) -> String {
    Escaped(text.as_ref()).to_string()
}

pub(super) fn api_name(is_v2: bool) -> &'static str {
    if is_v2 { "v2" } else { "v3" }
}

/// A number with commas between its thousands.
pub(super) fn count(number: u64) -> String {
    if number < 1000 { number.to_string() } else { format!("{},{:03}", count(number / 1000), number % 1000) }
}

/// Pads the cells of each column to the same width, on the left unless the column is among `text_columns`.
pub(super) fn aligned<const N: usize>(rows: &[[String; N]], text_columns: &[usize]) -> Vec<String> {
    let widths: [usize; N] =
        std::array::from_fn(|column| rows.iter().map(|row| row[column].width()).max().unwrap_or(0));
    let pad = |(column, cell): (usize, &String)| {
        let padding = " ".repeat(widths[column] - cell.width());
        match text_columns.contains(&column) {
            true if column == N - 1 => cell.clone(),
            true => format!("{cell}{padding}"),
            false => format!("{padding}{cell}"),
        }
    };
    rows.iter().map(|row| Vec::from_iter(row.iter().enumerate().map(pad)).join("  ")).collect()
}

/// `text`, padded or cut to `columns` cells of a terminal.
pub(super) fn fitted(text: &str, columns: usize) -> String {
    if let Some(free) = columns.checked_sub(text.width()) {
        return format!("{text}{}", " ".repeat(free));
    }
    let mut used = 0;
    let fits = |character: &char| {
        used += character.width().unwrap_or(1);
        used < columns
    };
    text.chars().take_while(fits).chain(['…']).collect()
}
