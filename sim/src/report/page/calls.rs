//! The calls of clients, with the times at which the member received the request and sent the response.

use std::collections::BTreeMap;

use serde::Serialize;
use sim_check::OpId;
use sim_workloads::timeline::operation::client;
use sim_workloads::timeline::{Event, Recording};
use sim_world::Message;

use super::last;
use super::names::Names;

/// Calls that a page shows.
const MAX_ROWS: usize = 1500;
/// Characters of a request or an outcome that are shown.
const MAX_TEXT: usize = 240;
/// Time within which a client sends the parts of a request.
const PARTS_NS: u64 = 20_000;

/// A call: client, member, begin, end, arrival of the request, time of the response, request, outcome.
/// Times are missing for what has not happened.
#[derive(Debug, Serialize)]
pub struct Row(
    pub u32,
    pub u32,
    pub u64,
    pub Option<u64>,
    pub Option<u64>,
    pub Option<u64>,
    pub String,
    pub String,
);

fn cut(text: &str) -> String {
    let mut cut: String = text.chars().take(MAX_TEXT).collect();
    if cut.len() < text.len() {
        cut.push('…');
    }
    cut
}

/// The last calls in order of their begin.
pub fn rows(recording: &Recording, names: &Names) -> Vec<Row> {
    let mut rows: Vec<Row> = Vec::new();
    let mut open: BTreeMap<OpId, usize> = BTreeMap::new();
    for (time_ns, event) in &recording.events {
        match event {
            Event::Call { op, member, call } => {
                let Some(node) = names.node(&client(*op)) else { continue };
                open.insert(*op, rows.len());
                rows.push(Row(node, member.0, *time_ns, None, None, None, cut(&call.text), String::new()));
            }
            Event::Return { op, end } => {
                let Some(position) = open.remove(op) else { continue };
                let row = &mut rows[position];
                (row.3, row.7) = (Some(*time_ns), cut(&end.text));
            }
            _ => {}
        }
    }
    let mut rows = last(rows, MAX_ROWS);
    add_messages(&mut rows, recording);
    rows
}

/// Finds the messages of each call: the first ones of the client to the member, and the last one back.
fn add_messages(rows: &mut [Row], recording: &Recording) {
    let mut links: BTreeMap<(u32, u32), Vec<&Message>> = BTreeMap::new();
    for message in &recording.facts.messages {
        links.entry((message.from.0, message.to.0)).or_default().push(message);
    }
    let end_ns = recording.end_ns();
    for Row(client, member, begin_ns, until_ns, request_ns, response_ns, _, outcome) in rows {
        // The messages of real processes are not recorded.
        if links.is_empty() {
            (*request_ns, *response_ns) =
                (Some(*begin_ns), until_ns.filter(|_| !outcome.starts_with("no response")));
            continue;
        }
        let until_ns = until_ns.unwrap_or(end_ns);
        let there = links.get(&(*client, *member)).map_or(&[][..], Vec::as_slice);
        let first = there.partition_point(|message| message.sent_ns < *begin_ns);
        let request = there.get(first).map_or(&[][..], |begin| {
            let parts = there[first..].partition_point(|part| part.sent_ns <= begin.sent_ns + PARTS_NS);
            &there[first..first + parts]
        });
        *request_ns = request.last().and_then(|part| part.arrived_ns).filter(|at| *at <= until_ns);
        if outcome.is_empty() || outcome == "no response" {
            continue;
        }
        let back = links.get(&(*member, *client)).map_or(&[][..], Vec::as_slice);
        let after = back.partition_point(|message| message.sent_ns <= until_ns);
        let arrived = |message: &&&Message| message.arrived_ns.is_some_and(|at| at <= until_ns);
        let response = back[..after].iter().rev().find(arrived);
        *response_ns = response.map(|message| message.sent_ns).filter(|sent_ns| *sent_ns >= *begin_ns);
    }
}
