//! gRPC calls as requests to the JSON gateway. `cluster:gateway` judges the form of the responses here; the usual checks
//! judge their content.

use std::io;

use bytes::{Bytes, BytesMut};
use futures_util::stream::{self, StreamExt};
use http::{HeaderMap, HeaderName, Request, Response};
use http_body_util::{BodyExt, StreamBody};
use hyper::body::{Frame, Incoming};
use prost_reflect::{DynamicMessage, MessageDescriptor, MethodDescriptor};
use sim_check::{Violation, error_code};
use sim_world::rng::RandomStream;
use tonic::body::Body;
use tonic::{Code, Status};

use super::plain::{self, HttpClient, Reply, broken};
use super::{framed, json, routes};
use crate::counters::Counter;
use crate::run_context::RunContext;

/// A client of one member's gateway.
#[derive(Clone)]
pub struct Gateway {
    pub(super) run: RunContext,
    pub(super) http: HttpClient,
}

impl Gateway {
    /// Sends a gRPC request as JSON. The response to a stream begins only with its first message.
    pub(super) async fn call(self, request: Request<Body>) -> io::Result<Response<Body>> {
        let method = json::method(request.uri().path()).expect("a method of the API");
        let random = self.run.world.stream("gateway", self.run.world.now_ns());
        let response = self.http.send(json_request(request, &method, random)).await?;
        self.run.count(Counter::GatewayCalls, 1);
        if response.status() != 200 {
            let status = json::read_error(&Reply::read(response).await?, method.is_server_streaming());
            return Ok(judge(&self.run, &method, status.and_then(is_of_service))?.into_http());
        }
        if response.headers().get("content-type").is_none_or(|kind| kind != "application/json") {
            return judge(&self.run, &method, Err(format!("the headers {:?}", response.headers())));
        }
        let messages =
            Messages { run: self.run, method, body: response.into_body(), unread: BytesMut::new() };
        Ok(Response::new(messages.into_grpc()))
    }
}

fn judge<T>(run: &RunContext, method: &MethodDescriptor, read: Result<T, String>) -> io::Result<T> {
    read.map_err(|wrong| {
        let message = format!("the gateway answered {} with {wrong}", method.name());
        run.judge(Err(Violation::new("cluster:gateway", message)));
        io::ErrorKind::InvalidData.into()
    })
}

/// The gateway itself must not refuse a well-formed request, unless it is too large.
fn is_of_service(status: Status) -> Result<Status, String> {
    let (code, text) = (status.code(), status.message());
    let is_refusal = matches!(
        code,
        Code::InvalidArgument | Code::NotFound | Code::Unimplemented | Code::ResourceExhausted
    );
    if is_refusal && !error_code::is_of_member(text) && !text.contains("larger than") {
        return Err(format!("`{text}`"));
    }
    Ok(status)
}

/// The request in one of the many spellings that the gateway must accept.
fn json_request(grpc: Request<Body>, method: &MethodDescriptor, mut random: RandomStream) -> Request<Body> {
    let (head, body) = grpc.into_parts();
    let routes = routes::of(head.uri.path());
    let prefix = if random.below(8) == 0 { "v3beta" } else { "v3" };
    let target = format!("/{prefix}/{}", random.pick(&routes).expect("a method with a route"));
    let mut headers = HeaderMap::new();
    for (name, value) in &head.headers {
        let name = match name.as_str() {
            "te" | "content-type" => continue,
            "grpc-timeout" => name.to_string(),
            "token" if random.below(4) != 0 => "authorization".to_owned(),
            _ => format!("grpc-metadata-{name}"),
        };
        headers.insert(HeaderName::try_from(name).expect("a valid name"), value.clone());
    }
    let kind = method.input();
    // Tonic never splits a message.
    let pieces = body.into_data_stream().flat_map(move |messages| {
        let mut json = to_json(messages.unwrap_or_default(), &kind, &mut random);
        let first =
            json.split_to(if random.below(4) == 0 { random.below(json.len() as u64) as usize } else { 0 });
        stream::iter([first, json].into_iter().filter(|piece| !piece.is_empty()).collect::<Vec<_>>())
    });
    let mut request = plain::request("POST", &target, &[], plain::streamed(pieces));
    *request.headers_mut() = headers;
    request
}

fn to_json(mut messages: Bytes, kind: &MessageDescriptor, random: &mut RandomStream) -> Bytes {
    let mut text = Vec::new();
    while let Some(&[_, a, b, c, d]) = messages.first_chunk::<5>() {
        let message = messages.split_to(5 + u32::from_be_bytes([a, b, c, d]) as usize).slice(5..);
        let message = DynamicMessage::decode(kind.clone(), message).expect("the client's own message");
        let form = json::CANONICAL
            .use_proto_field_name(random.coin())
            .use_enum_numbers(random.coin())
            .stringify_64_bit_integers(random.coin());
        text.extend(json::write(&message, &form));
        text.extend(random.coin().then_some(b'\n'));
    }
    text.into()
}

/// The messages of a successful response.
struct Messages {
    run: RunContext,
    method: MethodDescriptor,
    body: Incoming,
    unread: BytesMut,
}

impl Messages {
    fn into_grpc(self) -> Body {
        Body::new(StreamBody::new(stream::unfold(Some(self), |messages| async move {
            let mut messages = messages?;
            Some(match messages.next().await {
                Ok(Ok(message)) => (Ok(Frame::data(Bytes::from(framed(&message)))), Some(messages)),
                Ok(Err(end)) => (Ok(Frame::trailers(end.into_http::<()>().headers().clone())), None),
                Err(error) => (Err(Status::unknown(error.to_string())), None),
            })
        })))
    }

    /// The next message, or the status at the end.
    async fn next(&mut self) -> io::Result<Result<DynamicMessage, Status>> {
        let (is_stream, mut searched) = (self.method.is_server_streaming(), 0);
        let length = loop {
            if is_stream && let Some(at) = self.unread[searched..].iter().position(|byte| *byte == b'\n') {
                break searched + at + 1;
            }
            searched = self.unread.len();
            let Some(frame) = self.body.frame().await else { break searched };
            self.unread.extend_from_slice(&frame.map_err(broken)?.into_data().unwrap_or_default());
        };
        let read = match &self.unread.split_to(length)[..] {
            [] => Ok(Err(Status::ok(""))),
            line if is_stream => json::read_line(line, self.method.output()),
            text => json::read(text, self.method.output()).map(Ok),
        };
        judge(&self.run, &self.method, read)
    }
}
