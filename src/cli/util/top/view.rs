//! A sample as lines of text.

use super::sample::{COLUMNS, Member, Rates, Sample, Subject, Unit};
use crate::cli::util::allowances;
use crate::cli::util::report::{aligned, count, fitted};
use crate::os::Line;
use crate::state::insight::size;

const TITLES: [&str; 3] = ["HOST and user", "CLIENT and user", "PREFIX"];
/// Of each figure. It is fixed, so that the columns stay in place while the figures change.
const WIDTH: usize = 7;

/// What the operator has chosen to see.
pub(super) struct View {
    /// The index of the column that is sorted by.
    pub column: usize,
    pub limit: usize,
    pub depth: u32,
    pub is_paused: bool,
}

fn plain(text: String) -> Line {
    Line { text, is_heading: false }
}

impl View {
    /// Lines that fill a terminal of this size, with the keys at the bottom.
    pub fn screen(&self, sample: &Sample, (columns, rows): (usize, usize)) -> Vec<Line> {
        let mut lines = self.lines(sample, rows - 1);
        lines.resize(rows - 1, Line::default());
        let (sort, pause) =
            (COLUMNS[self.column].name, if self.is_paused { "resume (PAUSED)" } else { "pause" });
        lines.push(plain(format!(
            "q quit   r e i o k w sort ({sort})   + - depth ({})   p {pause}",
            self.depth
        )));
        lines.iter().map(|line| Line { text: fitted(&line.text, columns), ..*line }).collect()
    }

    /// The tables share what the members leave of `height`.
    pub fn lines(&self, sample: &Sample, height: usize) -> Vec<Line> {
        let [requests, errors, received, sent, keys, watchers] = cells(&sample.total);
        let mut lines = vec![
            plain(format!("{}   watchers: {watchers}", sample.time)),
            plain(format!(
                "Per second: {requests} requests, {errors} errors, {received} in, {sent} out, {keys} keys scanned"
            )),
        ];
        lines.extend(members(&sample.members));
        lines.extend(sample.problems.iter().take(height / 6).map(|problem| plain(format!("! {problem}"))));
        let shown = &sample.allowances[..sample.allowances.len().min(self.limit).min(height / 8)];
        let rows = allowances::table(shown).into_iter().enumerate();
        lines.extend(rows.map(|(at, text)| Line { text, is_heading: at == 0 }));
        let mut tables = sample.tables.each_ref().map(|table| table.first(self.column, self.limit));
        let room = height.saturating_sub(lines.len() + 2 * tables.len());
        while tables.iter().map(Vec::len).sum::<usize>() > room {
            tables.iter_mut().rev().max_by_key(|rows| rows.len()).and_then(Vec::pop);
        }
        for (title, rows) in TITLES.into_iter().zip(tables) {
            lines.push(Line::default());
            lines.push(Line { text: row(COLUMNS.map(|it| it.heading.to_owned()), title), is_heading: true });
            lines.extend(rows.into_iter().map(|(Subject { name, user, is_v2 }, rates)| {
                plain(row(
                    cells(rates),
                    format!("{}{name} {user}", if *is_v2 { "(v2) " } else { "" }).trim_end(),
                ))
            }));
        }
        lines
    }
}

fn row(cells: [String; COLUMNS.len()], name: &str) -> String {
    let widths = COLUMNS.map(|column| WIDTH.max(column.heading.len()));
    let padded: String = cells.iter().zip(widths).map(|(cell, width)| format!("{cell:>width$} ")).collect();
    format!("{padded} {name}")
}

fn cells(rates: &Rates) -> [String; COLUMNS.len()] {
    std::array::from_fn(|column| match (COLUMNS[column].unit, rates[column]) {
        (Unit::BytesPerSecond, rate) => size(rate.round() as u64),
        (_, rate @ 999_999.5..) => format!("{:.1}M", rate / 1e6),
        (Unit::PerSecond, rate) if 0.0 < rate && rate < 10.0 => format!("{rate:.1}"),
        (_, rate) => count(rate.round() as u64),
    })
}

fn members(members: &[Member]) -> Vec<Line> {
    let time = |microseconds: u32| format!("{:.1} ms", f64::from(microseconds) / 1000.0);
    let cells = |member: &Member| {
        let round_trips =
            member.round_trip_microseconds.iter().map(|(to, took)| format!("{to} {}", time(*took)));
        let [lag, size, fsync] =
            [member.lag.map(count), member.db_size.map(size), member.fsync_microseconds.map(time)]
                .map(|cell| cell.unwrap_or_else(|| "?".to_owned()));
        [
            member.name.clone(),
            member.role.to_owned(),
            lag,
            size,
            fsync,
            Vec::from_iter(round_trips).join(", "),
        ]
    };
    let mut rows = vec![["MEMBER", "ROLE", "LAG", "DB SIZE", "FSYNC", "ROUND TRIPS"].map(str::to_owned)];
    rows.extend(members.iter().map(cells));
    aligned(&rows, &[0, 1, 5])
        .into_iter()
        .enumerate()
        .map(|(at, text)| Line { text, is_heading: at == 0 })
        .collect()
}
