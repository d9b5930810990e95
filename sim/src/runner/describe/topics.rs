//! The language of scenarios, as the pages in sim/data/ describe it. The manual links to the same pages.

use std::collections::BTreeSet;

use crate::markdown::{self, Block, Row, code_spans, without_links, wrap};

/// Each topic with its page.
pub(super) const ALL: [(&str, &str); 6] = [
    ("keys", include_str!("../../../data/keys.md")),
    ("steps", include_str!("../../../data/steps.md")),
    ("requests", include_str!("../../../data/requests.md")),
    ("faults", include_str!("../../../data/faults.md")),
    ("events", include_str!("../../../data/events.md")),
    ("variations", include_str!("../../../data/variations.md")),
];
/// The width of the names in a list.
const NAME_WIDTH: usize = 24;

/// The page of a topic, whose name may be singular.
pub(super) fn page(name: &str) -> Option<&'static str> {
    let name = if name.starts_with("scenario") { "keys" } else { name };
    ALL.iter()
        .find(|(topic, _)| name == *topic || Some(name) == topic.strip_suffix('s'))
        .map(|(_, page)| *page)
}

pub(super) fn text(page: &'static str) -> String {
    let line = |block| match block {
        Block::Text(text) => wrap("", &without_links(text)),
        Block::Code(code) => format!("    {code}"),
        Block::Row(row) => item(&row),
    };
    markdown::blocks(page).into_iter().map(line).collect::<Vec<_>>().join("\n")
}

/// All that a page defines.
pub(super) fn names(page: &'static str) -> Vec<String> {
    let (rows, mut seen) = (markdown::rows(page), BTreeSet::new());
    rows.iter().flat_map(Row::names).filter(|name| seen.insert(*name)).map(str::to_owned).collect()
}

/// Each meaning of a name, with its parameters and their values.
pub(super) fn entries(name: &str) -> Vec<String> {
    let mut entries = Vec::new();
    for (topic, page) in ALL {
        let rows = markdown::rows(page);
        for row in rows.iter().filter(|row| row.defines(name)) {
            let mut lines = vec![format!("{topic}: {}", row.heading), item(row)];
            let parameters: Vec<&str> = code_spans(row.cell("Parameters")).collect();
            let is_parameter = |other: &&Row| other.names().any(|name| parameters.contains(&name));
            lines.extend(rows.iter().filter(is_parameter).map(item));
            for owner in parameters.iter().chain([&name]) {
                let heading = format!("Values of `{owner}`");
                let is_value =
                    |row: &&Row| row.heading == heading || code_spans(&row.cells[0].0).next() == Some(owner);
                let values: Vec<String> = rows.iter().filter(is_value).map(item).collect();
                lines.extend((!values.is_empty()).then(|| format!("{heading}:\n{}", values.join("\n"))));
            }
            // A row says too little about quotes and transactions.
            lines
                .extend((topic == "requests").then(|| "`describe requests` has the full syntax.".to_owned()));
            entries.push(lines.join("\n"));
        }
    }
    entries
}

/// A row as an item of a list.
fn item(row: &Row) -> String {
    let (name, indent) = (format!("  {}", row.cells[0].1.replace('`', "")), " ".repeat(NAME_WIDTH));
    let line = |(column, (title, text)): (usize, &(String, String))| match column {
        1 if row.cells.len() == 2 || ["Meaning", "Effect"].contains(&title.as_str()) => wrap(&indent, text),
        _ => wrap(&indent, &format!("{title}: {}", text.replace('`', ""))),
    };
    let filled = row.cells.iter().enumerate().skip(1).filter(|(_, (_, text))| !text.is_empty());
    let text = filled.map(line).collect::<Vec<_>>().join("\n");
    if name.len() < NAME_WIDTH {
        format!("{name:NAME_WIDTH$}{}", text.trim_start())
    } else {
        format!("{name}\n{text}")
    }
}
