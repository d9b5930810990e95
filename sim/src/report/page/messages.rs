//! The arrows between members.

use std::collections::BTreeMap;

use serde::Serialize;
use sim_world::{FactLog, Message};

use super::names::Names;
use super::peer_message::{Weight, describe};

/// Messages that a page shows.
pub const MAX_ROWS: usize = 5500;

/// From, to, time sent, time of its end, fate, weight, text, and the position of the request whose reply it is.
#[derive(Debug, Serialize)]
pub struct Row(pub u32, pub u32, pub u64, pub u64, pub Fate, pub u8, pub String, pub Option<usize>);

/// What became of a message until the violation.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Fate {
    Arrived = 0,
    /// The link is cut or the receiver has ended.
    Lost = 1,
    /// It was not due yet.
    OnItsWay = 2,
}

impl Serialize for Fate {
    fn serialize<S: serde::Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        serializer.serialize_u8(*self as u8)
    }
}

/// The messages between members that were sent up to `end_ns`.
pub fn rows(log: &FactLog, names: &Names, end_ns: u64) -> Vec<Row> {
    let is_shown = |message: &&Message| {
        message.sent_ns <= end_ns && names.is_member(message.from.0) && names.is_member(message.to.0)
    };
    let shown: Vec<&Message> = log.messages.iter().filter(is_shown).collect();
    let shown = &shown[shown.len().saturating_sub(MAX_ROWS)..];
    let mut streams = Streams::default();
    let row = |(position, message): (usize, &&Message)| {
        let (text, weight, request) = streams.describe(position, message);
        let (fate, until_ns) = match message.arrived_ns {
            Some(arrived_ns) if arrived_ns <= end_ns => (Fate::Arrived, arrived_ns),
            _ if message.due_ns <= end_ns => (Fate::Lost, message.due_ns),
            _ => (Fate::OnItsWay, message.due_ns),
        };
        let (from, to) = (message.from.0, message.to.0);
        Row(from, to, message.sent_ns, until_ns, fate, weight as u8, text, request)
    };
    shown.iter().enumerate().map(row).collect()
}

/// What is known of the connections so far.
#[derive(Default)]
struct Streams {
    /// Bytes that remain of a frame, by connection and sender.
    remaining: BTreeMap<(u64, u32), usize>,
    /// Positions of requests by connection and number.
    requests: BTreeMap<(u64, u64), usize>,
}

impl Streams {
    /// The frames of a message in words, their weight, and the request that it replies to.
    fn describe(&mut self, position: usize, message: &Message) -> (String, Weight, Option<usize>) {
        let remaining = self.remaining.entry((message.connection, message.from.0)).or_default();
        let mut at = (*remaining).min(message.data.len());
        *remaining -= at;
        let (mut texts, mut weight, mut request) = (Vec::new(), Weight::Routine, None);
        while at < message.data.len() {
            let Some((frame, length)) = describe(&message.data[at..]) else { break };
            match frame.number {
                Some((number, false)) => drop(self.requests.insert((message.connection, number), position)),
                Some((number, true)) => {
                    request = request.or(self.requests.get(&(message.connection, number)).copied());
                }
                None => {}
            }
            weight = weight.max(frame.weight);
            texts.push(frame.text);
            *remaining = (at + length).saturating_sub(message.data.len());
            at += length;
        }
        if texts.is_empty() {
            // The head of a TLS record.
            let is_encrypted = matches!(message.data[..], [20..=23, 3, ..]);
            let kind = if is_encrypted { "encrypted, " } else { "" };
            texts.push(format!("{kind}{} bytes", message.data.len()));
        }
        texts.dedup();
        (texts.join("; "), weight, request)
    }
}

#[test]
fn a_reply_names_its_request_and_a_message_on_a_cut_link_is_lost() {
    use etched::store::codec::peer::{Reply, Request, encode_reply, encode_request};

    use sim_world::{Fact, NodeId};

    let message = |from: u32, sent_ns: u64, arrived_ns, data| Message {
        from: NodeId(from),
        to: NodeId(3 - from),
        connection: 7,
        sent_ns,
        due_ns: sent_ns + 5,
        arrived_ns,
        data,
    };
    let ask = |number| encode_request(number, &Request::ReadIndex);
    let reply = encode_reply(4, &Reply::ReadIndex(Ok(Some(9))));
    let messages = [
        message(1, 10, Some(15), [ask(4), ask(5)].concat()),
        message(2, 20, Some(25), reply),
        message(1, 30, None, ask(6)),
        message(1, 98, None, ask(7)),
    ];
    let machine = |node, name: &str| (0, Fact::Machine { node: NodeId(node), name: name.into() });
    let facts = [machine(1, "n1"), machine(2, "n2")];
    let log = FactLog { messages: messages.into(), facts: facts.into(), ..FactLog::default() };
    let rows = rows(&log, &Names::new(&log), 100);
    let fates: Vec<Fate> = rows.iter().map(|row| row.4).collect();
    assert_eq!(fates, [Fate::Arrived, Fate::Arrived, Fate::Lost, Fate::OnItsWay]);
    assert_eq!((rows[1].6.as_str(), rows[1].7), ("read index 9", Some(0)));
}
