//! Follows the calls on one connection, in gRPC or through the JSON gateway.

use std::collections::{BTreeMap, VecDeque};

use etched_proto::etcdserverpb as pb;
use prost_reflect::{DynamicMessage, MessageDescriptor, MethodDescriptor};
use serde_json::Value;
use sim_check::OpId;
use sim_workloads::clients::transport::{json, routes};

use super::wire::{Part, Side};
use super::{http1, http2, words};

/// Of a longer message, such as a snapshot in JSON, the rest is not read.
const MAX_MESSAGE_BYTES: usize = 8 << 20;

#[derive(Debug, PartialEq)]
pub enum Seen {
    Call {
        op: OpId,
        text: String,
    },
    /// `is_write`: the request may have changed something, and this is its response.
    Return {
        op: OpId,
        text: String,
        is_write: bool,
    },
    /// The connection has a watch.
    Watching,
    Events(pb::WatchResponse),
    Granted {
        ttl_s: u64,
    },
}

enum Readers {
    Http1([http1::Reader; 2]),
    Http2(Box<[http2::Reader; 2]>),
}

#[derive(Default)]
pub struct Calls {
    /// Bytes of each side that are not read yet.
    unread: [Vec<u8>; 2],
    /// `None` until the version of HTTP is known.
    readers: Option<Readers>,
    streams: BTreeMap<u32, Exchange>,
}

impl Calls {
    /// Reads the next bytes of one side.
    pub fn read(&mut self, side: Side, bytes: &[u8], next_op: &mut dyn FnMut() -> OpId) -> Vec<Seen> {
        self.unread[side as usize].extend(bytes);
        let mut seen = Vec::new();
        for (stream, part) in self.parts(side) {
            if let (Side::Request, Part::Headers(headers)) = (side, &part) {
                self.streams.entry(stream).or_insert_with(|| Exchange::new(headers));
            }
            let Some(exchange) = self.streams.get_mut(&stream) else { continue };
            if !exchange.read(side, part, next_op, &mut seen) {
                self.streams.remove(&stream);
            }
        }
        seen
    }

    /// The connection has ended.
    pub fn end(&mut self) -> Vec<Seen> {
        let streams = std::mem::take(&mut self.streams).into_values();
        streams.flat_map(|mut exchange| exchange.end("no response: the connection broke")).collect()
    }

    fn parts(&mut self, side: Side) -> Vec<(u32, Part)> {
        let requests = &mut self.unread[Side::Request as usize];
        if self.readers.is_none() && requests.starts_with(http2::PREFACE) {
            requests.drain(..http2::PREFACE.len());
            self.readers = Some(Readers::Http2(Box::new([http2::Reader::new(), http2::Reader::new()])));
        } else if self.readers.is_none() && !http2::PREFACE.starts_with(requests) {
            self.readers = Some(Readers::Http1(Default::default()));
        }
        let (unread, mut parts, mut done) = (&mut self.unread[side as usize], Vec::new(), 0);
        while let Some(length) = match &mut self.readers {
            Some(Readers::Http1(readers)) => readers[side as usize].read(side, &unread[done..], &mut parts),
            Some(Readers::Http2(readers)) => readers[side as usize].read(&unread[done..], &mut parts),
            None => None,
        } {
            done += length;
        }
        unread.drain(..done);
        parts
    }
}

/// One stream of HTTP.
struct Exchange {
    path: String,
    /// `None` for a path that is no RPC.
    method: Option<MethodDescriptor>,
    is_grpc: bool,
    /// Bytes of each side that are no whole message yet.
    bodies: [Vec<u8>; 2],
    has_called: bool,
    /// The calls that wait for their response, oldest first, and whether they write.
    waiting: VecDeque<(OpId, bool)>,
    /// How it ends unless a message comes.
    outcome: String,
}

fn header<'a>(headers: &'a [(String, String)], name: &str) -> Option<&'a str> {
    headers.iter().find(|(own, _)| own == name).map(|(_, value)| value.as_str())
}

impl Exchange {
    fn new(headers: &[(String, String)]) -> Exchange {
        // The query may have a secret.
        let path =
            header(headers, ":path").and_then(|path| path.split('?').next()).unwrap_or_default().to_owned();
        let is_grpc =
            header(headers, "content-type").is_some_and(|kind| kind.starts_with("application/grpc"));
        let route = path.splitn(3, '/').nth(2).unwrap_or_default();
        let has_route = |method: &MethodDescriptor| {
            routes::of(&format!("/{}/{}", method.parent_service().full_name(), method.name()))
                .iter()
                .any(|own| own == route)
        };
        let method = if is_grpc { json::method(&path) } else { json::methods().find(has_route) };
        let (bodies, waiting, outcome) = Default::default();
        Exchange { path, method, is_grpc, bodies, has_called: false, waiting, outcome }
    }

    /// Returns whether the stream goes on.
    fn read(
        &mut self,
        side: Side,
        part: Part,
        next_op: &mut dyn FnMut() -> OpId,
        seen: &mut Vec<Seen>,
    ) -> bool {
        match (side, part) {
            (_, Part::Body(bytes)) if self.bodies[side as usize].len() < MAX_MESSAGE_BYTES => {
                self.bodies[side as usize].extend(bytes);
                while let Some(message) = self.next_message(side) {
                    match side {
                        Side::Request => self.request(message.ok(), next_op, seen),
                        Side::Response => self.response(message, seen),
                    }
                }
            }
            (Side::Request, Part::End) if !self.has_called => self.request(None, next_op, seen),
            // The messages of a WebSocket are not read, so it counts as one call.
            (Side::Request, Part::Headers(headers))
                if header(&headers, "upgrade").is_some_and(|it| it.eq_ignore_ascii_case("websocket")) =>
            {
                self.request(None, next_op, seen)
            }
            (Side::Response, Part::Headers(headers)) => {
                let error =
                    header(&headers, "grpc-message").filter(|_| header(&headers, "grpc-status") != Some("0"));
                let status = header(&headers, ":status").map(|status| format!("status {status}"));
                let outcome =
                    error.map(|error| format!("error \"{}\"", error.replace("%20", " "))).or(status);
                self.outcome = outcome.unwrap_or_else(|| "no response: the stream ended".to_owned());
            }
            (Side::Response, Part::End) => {
                seen.extend(self.end(&self.outcome.clone()));
                return false;
            }
            (_, Part::Reset) => {
                seen.extend(self.end("no response: cancelled"));
                return false;
            }
            _ => {}
        }
        true
    }

    fn end(&mut self, text: &str) -> Vec<Seen> {
        self.waiting
            .drain(..)
            .map(|(op, _)| Seen::Return { op, text: text.to_owned(), is_write: false })
            .collect()
    }

    /// Takes a whole message from a body. The error is the text of one that cannot be decoded.
    fn next_message(&mut self, side: Side) -> Option<Result<DynamicMessage, String>> {
        let method = self.method.as_ref()?;
        let kind = if side == Side::Request { method.input() } else { method.output() };
        let body = &mut self.bodies[side as usize];
        let (length, message) =
            if self.is_grpc { grpc_message(body, kind) } else { json_message(body, kind) }?;
        body.drain(..length);
        Some(message)
    }

    fn request(
        &mut self,
        message: Option<DynamicMessage>,
        next_op: &mut dyn FnMut() -> OpId,
        seen: &mut Vec<Seen>,
    ) {
        self.has_called = true;
        seen.extend(self.method.as_ref().filter(|method| method.name() == "Watch").map(|_| Seen::Watching));
        let described = match &self.method {
            Some(method) => words::request(method, message.as_ref()),
            None => Some((self.path.clone(), false)),
        };
        if let Some((text, is_write)) = described {
            let op = next_op();
            self.waiting.push_back((op, is_write));
            seen.push(Seen::Call { op, text });
        }
    }

    fn response(&mut self, message: Result<DynamicMessage, String>, seen: &mut Vec<Seen>) {
        let name = self.method.as_ref().map_or("", MethodDescriptor::name);
        let message = message.as_ref();
        if let ("Watch", Ok(Ok(response))) =
            (name, message.map(DynamicMessage::transcode_to::<pb::WatchResponse>))
        {
            let is_reply = response.created;
            seen.push(Seen::Events(response));
            if !is_reply {
                return;
            }
        }
        if let ("LeaseGrant", Ok(Ok(grant))) =
            (name, message.map(DynamicMessage::transcode_to::<pb::LeaseGrantResponse>))
        {
            seen.push(Seen::Granted { ttl_s: grant.ttl.unsigned_abs() });
        }
        if let Some((op, is_write)) = self.waiting.pop_front() {
            let text = message.map_or_else(String::clone, |message| words::response(name, message));
            seen.push(Seen::Return { op, is_write: is_write && !text.starts_with("error"), text });
        }
    }
}

type Decoded = (usize, Result<DynamicMessage, String>);

fn grpc_message(body: &[u8], kind: MessageDescriptor) -> Option<Decoded> {
    let [is_compressed, length @ ..] = *body.first_chunk::<5>()?;
    let end = 5 + u32::from_be_bytes(length) as usize;
    let message = DynamicMessage::decode(kind, body.get(5..end)?).ok().filter(|_| is_compressed == 0);
    Some((end, message.ok_or_else(|| "a compressed response".to_owned())))
}

fn json_message(body: &[u8], kind: MessageDescriptor) -> Option<Decoded> {
    let mut values = serde_json::Deserializer::from_slice(body).into_iter::<Value>();
    let value = values.next()?.ok()?;
    let error = value["message"].as_str().or(value["error"]["message"].as_str());
    let options = prost_reflect::DeserializeOptions::new().deny_unknown_fields(false);
    let message = match error {
        Some(error) => Err(format!("error \"{error}\"")),
        None => {
            DynamicMessage::deserialize_with_options(kind, value.get("result").unwrap_or(&value), &options)
                .map_err(|_| "an unreadable response".to_owned())
        }
    };
    Some((values.byte_offset(), message))
}

#[cfg(test)]
mod tests {
    use prost::Message;

    use super::*;

    /// The texts of calls and returns if each byte arrives by itself, and whether they are responses to writes.
    fn texts(sent: &[(Side, Vec<u8>)]) -> Vec<(String, bool)> {
        let mut calls = Calls::default();
        let bytes = sent.iter().flat_map(|(side, bytes)| bytes.iter().map(move |byte| (*side, *byte)));
        let mut seen: Vec<Seen> =
            bytes.flat_map(|(side, byte)| calls.read(side, &[byte], &mut || 7)).collect();
        seen.extend(calls.end());
        let text = |seen| match seen {
            Seen::Call { text, .. } => Some((text, false)),
            Seen::Return { text, is_write, .. } => Some((text, is_write)),
            _ => None,
        };
        seen.into_iter().filter_map(text).collect()
    }

    #[test]
    fn calls_through_the_gateway_are_read() {
        let put =
            "POST /v3/kv/put HTTP/1.1\r\nContent-Length: 29\r\n\r\n{\"key\":\"aw==\",\"value\":\"dg==\"}";
        let done = "HTTP/1.1 100 Continue\r\n\r\nHTTP/1.1 200 OK\r\nTransfer-Encoding: chunked\r\n\r\n\
                    b\r\n{\"header\":{\r\n10\r\n\"revision\":\"5\"}}\r\n0\r\n\r\n";
        let sent =
            [(Side::Request, put), (Side::Response, done), (Side::Request, "GET /health?a HTTP/1.1\r\n\r\n")];
        let expected = [
            ("put k = \"v\"", false),
            ("revision 5", true),
            ("/health", false),
            ("no response: the connection broke", false),
        ];
        assert_eq!(
            texts(&sent.map(|(side, text)| (side, text.into()))),
            expected.map(|(text, is_write)| (text.to_owned(), is_write))
        );
    }

    #[test]
    fn grpc_calls_are_read() {
        let frame = |kind: u8, flags: u8, payload: &[u8]| {
            [&[0, 0, payload.len() as u8, kind, flags, 0, 0, 0, 1], payload].concat()
        };
        let headers = |flags, headers: [(&str, &str); 2]| {
            frame(
                1,
                flags,
                &loona_hpack::Encoder::new()
                    .encode(headers.map(|(name, value)| (name.as_bytes(), value.as_bytes()))),
            )
        };
        let get = pb::RangeRequest { key: "k".into(), ..Default::default() }.encode_to_vec();
        let sent = [
            (Side::Request, http2::PREFACE.to_vec()),
            (
                Side::Request,
                headers(4, [(":path", "/etcdserverpb.KV/Range"), ("content-type", "application/grpc")]),
            ),
            (Side::Request, frame(0, 9, &[&[2, 0, 0, 0, 0, get.len() as u8], &get[..], &[0, 0]].concat())),
            (Side::Response, headers(5, [("grpc-status", "14"), ("grpc-message", "no%20leader")])),
        ];
        assert_eq!(texts(&sent), [("get k".to_owned(), false), ("error \"no leader\"".to_owned(), false)]);
    }
}
