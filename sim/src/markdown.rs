//! Reads the reference pages in sim/data/, and lays their text out for a terminal.

/// The columns of wrapped text.
const WIDTH: usize = 100;

/// A row of a table, without links.
pub(crate) struct Row {
    /// The heading above its table.
    pub(crate) heading: &'static str,
    /// Each with the title of its column.
    pub(crate) cells: Vec<(String, String)>,
}

pub(crate) enum Block {
    Text(&'static str),
    Code(&'static str),
    Row(Row),
}

pub(crate) fn blocks(page: &'static str) -> Vec<Block> {
    let (mut blocks, mut heading, mut titles, mut is_code) = (Vec::new(), "", Vec::new(), false);
    for line in page.lines() {
        if line.starts_with("```") {
            is_code = !is_code;
        } else if is_code {
            blocks.push(Block::Code(line));
        } else if !line.starts_with('|') {
            titles.clear();
            if line.starts_with('#') {
                heading = line.trim_start_matches(['#', ' ']);
            }
            blocks.push(Block::Text(line));
        } else if titles.is_empty() {
            titles = cells(line);
        } else if !line.starts_with("|-") {
            blocks
                .push(Block::Row(Row { heading, cells: titles.iter().cloned().zip(cells(line)).collect() }));
        }
    }
    blocks
}

pub(crate) fn rows(page: &'static str) -> Vec<Row> {
    blocks(page)
        .into_iter()
        .filter_map(|block| if let Block::Row(row) = block { Some(row) } else { None })
        .collect()
}

fn cells(line: &str) -> Vec<String> {
    let line = line.trim_matches('|').replace("\\|", "\0");
    line.split('|').map(|cell| without_links(cell.trim()).replace('\0', "|")).collect()
}

/// The parts of a text that stand in backticks.
pub(crate) fn code_spans(text: &str) -> impl Iterator<Item = &str> {
    text.split('`').skip(1).step_by(2)
}

impl Row {
    /// What the row defines: `put` if its first cell is `put KEY VALUE`.
    pub(crate) fn names(&self) -> impl Iterator<Item = &str> {
        let spans = code_spans(&self.cells[0].1);
        spans.filter_map(|span| span.split([' ', '"', '{']).find(|word| !word.is_empty()))
    }

    pub(crate) fn defines(&self, name: &str) -> bool {
        self.names().any(|own| own == name)
    }

    /// Empty if the table has no such column.
    pub(crate) fn cell(&self, title: &str) -> &str {
        self.cells.iter().find(|(own, _)| own == title).map_or("", |(_, text)| text)
    }
}

/// Breaks `text` into lines that are aligned after `label`.
pub(crate) fn wrap(label: &str, text: &str) -> String {
    let indent = label.chars().count();
    let (mut wrapped, mut column) = (label.to_owned(), indent);
    for word in text.split_whitespace() {
        let length = word.chars().count();
        if column > indent && column + length > WIDTH {
            wrapped = format!("{}\n{:indent$}", wrapped.trim_end(), "");
            column = indent;
        }
        wrapped = wrapped + word + " ";
        column += length + 1;
    }
    wrapped.trim_end().to_owned()
}

/// Replaces each Markdown link by its text.
pub(crate) fn without_links(text: &str) -> String {
    if let Some((head, tail)) = text.split_once("](")
        && let Some((before, label)) = head.rsplit_once('[')
        && let Some((_, after)) = tail.split_once(')')
    {
        return format!("{before}{label}{}", without_links(after));
    }
    text.to_owned()
}

#[test]
fn links_become_text() {
    assert_eq!(without_links("[a, b) in [one](x) and [two](y)."), "[a, b) in one and two.");
}
