//! HTTP requests other than gRPC: who may send them, the JSON gateway, the v2 API and CPU profiles. The rest goes to the
//! router, like gRPC requests.

use std::future::Future;
use std::sync::Arc;

use futures_util::FutureExt;
use futures_util::future::Either;
use http::{HeaderValue, Method, Request, Response, StatusCode, Uri, header};
use http_body_util::Either as EitherBody;
use tonic::Status;
use tonic::body::Body;

use super::gateway;
use super::grpc::counted_call::CountedBody;
use super::http::handler::Handler;
use super::http::long_query::LongQuery;
use super::http::request_body::RequestBody;
use super::router::{self, is_grpc};
use super::services::profile;
use super::spans::Spans;
use super::{Offer, ServerOptions, v2, web_pages};
use crate::node::Node;
use crate::runtime::Runtime;

const METHODS: HeaderValue = HeaderValue::from_static("POST, GET, OPTIONS, PUT, DELETE");
const HEADERS: HeaderValue = HeaderValue::from_static("accept, content-type, authorization");
/// etcd's response to a gateway request whose client certificate names a user (etcd:A16).
const NAME_IS_IGNORED: &str =
    "CommonName of client sending a request against gateway will be ignored and not used as expected\n";
const NO_GRPC: &str = "a port of --listen-client-http-urls serves no gRPC; use one of --listen-client-urls";
const NEEDS_CERTIFICATE: &str = "This member requires a client certificate. Use an https URL.\n";

/// Answers plain HTTP requests, and passes all others to the router.
#[derive(Clone)]
pub struct PlainHttp<R: Runtime> {
    shared: Arc<Shared<R>>,
    is_encrypted: bool,
}

struct Shared<R: Runtime> {
    node: Node<R>,
    spans: Option<Spans>,
    options: Arc<ServerOptions>,
}

impl<R: Runtime> PlainHttp<R> {
    pub fn new(node: &Node<R>, spans: Option<Spans>, options: &ServerOptions) -> Self {
        let shared = Shared { node: node.clone(), spans, options: Arc::new(options.clone()) };
        PlainHttp { shared: Arc::new(shared), is_encrypted: false }
    }

    fn with_node(&self, node: Node<R>) -> Self {
        let shared = Shared { node, spans: self.shared.spans.clone(), options: self.shared.options.clone() };
        PlainHttp { shared: Arc::new(shared), ..*self }
    }

    fn call(&self, request: Request<RequestBody>) -> impl Future<Output = Response<CountedBody<R>>> + use<R> {
        router::handle(&self.shared.node, self.shared.spans.as_ref(), request)
    }

    async fn respond(self, request: Request<RequestBody>) -> Response<EitherBody<CountedBody<R>, Body>> {
        if is_grpc(&request) {
            return Status::unimplemented(NO_GRPC).into_http().map(EitherBody::Right);
        }
        let options = &self.shared.options;
        let origin = match web_pages::admit(options, self.is_encrypted, &request) {
            Ok(origin) => origin,
            Err((status, text)) => return refuse(status, text),
        };
        let route = gateway::route(request.uri().path()).filter(|_| options.has_gateway);
        let is_v2 = self.shared.node.serves_v2() && request.uri().path().starts_with("/v2/");
        let lacks_certificate = options.offer == Offer::HttpWithCertificate && !self.is_encrypted;
        let mut response = match route.map(str::to_owned) {
            _ if request.method() == Method::OPTIONS => Response::new(EitherBody::Right(Body::empty())),
            _ if let Some(location) = clean_location(request.uri())
                && request.extensions().get::<LongQuery>().is_none() =>
            {
                let mut redirect = refuse(StatusCode::TEMPORARY_REDIRECT, String::new());
                redirect.headers_mut().insert(header::LOCATION, location);
                redirect
            }
            None if self.shared.options.has_profiles && request.uri().path() == profile::PATH => {
                profile::serve::<R>(&request).await.map(Body::new).map(EitherBody::Right)
            }
            _ if lacks_certificate && (is_v2 || route.is_some()) => {
                refuse(StatusCode::FORBIDDEN, NEEDS_CERTIFICATE.to_owned())
            }
            None if is_v2 => v2::serve(&self.shared.node, request).await.map(EitherBody::Right),
            None => self.call(request).await.map(EitherBody::Left),
            Some(_) if self.shared.node.has_certificate_user() => {
                refuse(StatusCode::BAD_REQUEST, NAME_IS_IGNORED.to_owned())
            }
            Some(route) => {
                let own = self.clone();
                let call = move |request| own.call(request).map(|response| response.map(Body::new));
                gateway::serve(&self.shared.node, &route, request, call).await.map(EitherBody::Right)
            }
        };
        if let Some(origin) = origin {
            let headers = response.headers_mut();
            headers.insert(header::ACCESS_CONTROL_ALLOW_METHODS, METHODS);
            headers.insert(header::ACCESS_CONTROL_ALLOW_ORIGIN, origin);
            headers.insert(header::ACCESS_CONTROL_ALLOW_HEADERS, HEADERS);
        }
        response
    }
}

impl<R: Runtime> Handler for PlainHttp<R> {
    type ResponseBody = EitherBody<CountedBody<R>, Body>;

    fn for_user(self, user_name: Arc<str>) -> Self {
        self.with_node(self.shared.node.for_user(user_name))
    }

    fn for_connection(&self, number: u64, address: &str) -> Self {
        self.with_node(self.shared.node.for_connection(number, address))
    }

    fn for_encrypted(self) -> Self {
        PlainHttp { is_encrypted: true, ..self }
    }

    fn handle(
        self,
        request: Request<RequestBody>,
    ) -> impl Future<Output = Response<Self::ResponseBody>> + Send + 'static {
        if is_grpc(&request) && self.shared.options.offer == Offer::Everything {
            return Either::Left(self.call(request).map(|response| response.map(EitherBody::Left)));
        }
        Either::Right(Box::pin(self.respond(request)))
    }
}

fn refuse<B>(status: StatusCode, text: String) -> Response<EitherBody<B, Body>> {
    let mut response = Response::new(EitherBody::Right(Body::new(text)));
    *response.status_mut() = status;
    response
}

/// Where a path with empty segments, `.` or `..` leads. Go redirects there.
fn clean_location(uri: &Uri) -> Option<HeaderValue> {
    let mut segments = Vec::new();
    for segment in uri.path().strip_prefix('/')?.split('/') {
        match segment {
            "" | "." => {}
            ".." => drop(segments.pop()),
            segment => segments.push(segment),
        }
    }
    segments.extend(uri.path().ends_with('/').then_some(""));
    // Browsers take a backslash for a slash, and would leave this server.
    let path =
        Some(format!("/{}", segments.join("/"))).filter(|path| path != uri.path() && !path.contains('\\'))?;
    uri.query().map_or(path.clone(), |query| format!("{path}?{query}")).parse().ok()
}
