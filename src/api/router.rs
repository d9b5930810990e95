//! Finds the service of a request.

use std::convert::Infallible;
use std::future::Future;
use std::sync::Arc;

use bytes::Bytes;
use etched_proto::etcdserverpb::cluster_server::ClusterServer;
use etched_proto::etcdserverpb::maintenance_server::MaintenanceServer;
use etched_proto::etchedpb::insight_server::InsightServer;
use etched_proto::health::health_server::HealthServer;
use etched_proto::v3electionpb::election_server::ElectionServer;
use etched_proto::v3lockpb::lock_server::LockServer;
use futures_util::FutureExt;
use futures_util::future::Either;
use http::{Method, Request, Response, StatusCode, Version, header};
use http_body_util::{BodyExt, Full};
use tonic::Status;
use tonic::body::Body;
use tower::Service;

use super::grpc::chunked_body::bytes_response;
use super::grpc::counted_call::{CountedBody, CountedCall};
use super::grpc::framing::PREFIX_BYTES;
use super::grpc::gzip::decompressed;
use super::grpc::status::{max_message_bytes, status, with_grpc_go_error};
use super::grpc::unary_body::UnaryBody;
use super::http::handler::{Handler, boxed};
use super::http::request_body::RequestBody;
use super::services::auth;
use super::services::cluster::Cluster;
use super::services::election::Election;
use super::services::election_leader;
use super::services::health::Health;
use super::services::http_endpoints;
use super::services::insight::Insight;
use super::services::kv;
use super::services::lease;
use super::services::lock::Lock;
use super::services::maintenance::Maintenance;
use super::services::notes;
use super::services::snapshot;
use super::services::watch;
use super::spans::Spans;
use crate::metrics;
use crate::node::Node;
use crate::node::api::RequestContext;
use crate::node::sharing::account::Charge;
use crate::runtime::Runtime;
use crate::types::Error;

/// The services of one member. Cheap to clone.
pub(super) struct Router<R: Runtime>(Arc<Services<R>>);

struct Services<R: Runtime> {
    node: Node<R>,
    spans: Option<Spans>,
}

impl<R: Runtime> Clone for Router<R> {
    fn clone(&self) -> Self {
        Router(self.0.clone())
    }
}

impl<R: Runtime> Router<R> {
    pub fn new(node: &Node<R>, spans: Option<Spans>) -> Self {
        Router(Arc::new(Services { node: node.clone(), spans }))
    }

    /// Handles a gRPC request of any service but KV.
    async fn call(node: &Node<R>, request: Request<RequestBody>) -> Response<Body> {
        match service(request.uri().path()) {
            "etcdserverpb.Watch" => watch::call(node, request).unwrap_or_else(Status::into_http),
            "etcdserverpb.Lease" => lease::call(node, request).await.unwrap_or_else(Status::into_http),
            "etcdserverpb.Auth" => auth::call(node, request).await.unwrap_or_else(Status::into_http),
            _ if request.uri().path() == snapshot::PATH => {
                snapshot::call(node, request).await.unwrap_or_else(Status::into_http)
            }
            _ if election_leader::PATHS.contains(&request.uri().path()) => {
                election_leader::call(node, request).await.unwrap_or_else(Status::into_http)
            }
            _ => Self::call_generated(node, request).await,
        }
    }

    /// The message of a request for generated code, with the charge for what is made of it. That is charged to the connection, because
    /// a lock or an election may keep it for any time.
    async fn read_for_generated(
        node: &Node<R>,
        path: &str,
        body: RequestBody,
        context: &RequestContext,
    ) -> Result<(Bytes, Charge), Status> {
        let memory = body.memory().clone();
        let message = UnaryBody::new(body, context).read_framed(node).await?;
        // tonic's buffer, the decoded message and its copies. In a list of URLs, two bytes become a string.
        let factor = if service(path) == "etcdserverpb.Cluster" { 24 } else { 4 };
        let charge = memory.reserve(factor * message.len()).map_err(status)?;
        notes::note(node, path, message.slice(PREFIX_BYTES..));
        Ok((Bytes::copy_from_slice(&message), charge))
    }

    /// Handles a request of a service that runs behind tonic's generated code. That code would allocate the
    /// memory that the client announces, so it gets the message once it has arrived.
    async fn call_generated(node: &Node<R>, request: Request<RequestBody>) -> Response<Body> {
        let path = request.uri().path().to_string();
        let (mut parts, body) = request.into_parts();
        let context = RequestContext { connection: body.connection(), ..RequestContext::default() };
        let (message, charge) = match Self::read_for_generated(node, &path, body, &context).await {
            Ok(read) => read,
            Err(refused) => return refused.into_http(),
        };
        parts.extensions.insert(context.origin());
        let request = Request::from_parts(parts, Full::new(message));
        macro_rules! serve {
            ($server:ident, $service:ident) => {
                $server::new($service(node.clone()))
                    .max_decoding_message_size(max_message_bytes(node))
                    .call(request)
                    .await
            };
        }
        let Ok::<_, Infallible>(response) = match service(&path) {
            "etcdserverpb.Cluster" => serve!(ClusterServer, Cluster),
            "etcdserverpb.Maintenance" => serve!(MaintenanceServer, Maintenance),
            "etchedpb.Insight" => serve!(InsightServer, Insight),
            "grpc.health.v1.Health" => serve!(HealthServer, Health),
            "v3lockpb.Lock" => serve!(LockServer, Lock),
            "v3electionpb.Election" => serve!(ElectionServer, Election),
            other => Ok(Status::unimplemented(format!("unknown service {other}")).into_http()),
        };
        let is_unary = metrics::Method::find(&path).is_some_and(|method| !method.is_stream());
        if !is_unary || response.headers().contains_key("grpc-status") {
            let keep_charge = move |frame| (frame, &charge).0;
            return with_grpc_go_error(response.map(|body| Body::new(body.map_frame(keep_charge))), &path);
        }
        // A large response counts towards the read budget, like those of the other services.
        let message = response.into_body().collect().await.map(|body| body.to_bytes());
        message
            .and_then(|message| bytes_response(node, context, &message[PREFIX_BYTES..]))
            .unwrap_or_else(Status::into_http)
    }
}

impl<R: Runtime> Handler for Router<R> {
    type ResponseBody = CountedBody<R>;

    fn for_user(self, user_name: Arc<str>) -> Self {
        Router::new(&self.0.node.for_user(user_name), self.0.spans.clone())
    }

    fn for_connection(&self, number: u64, address: &str) -> Self {
        Router::new(&self.0.node.for_connection(number, address), self.0.spans.clone())
    }

    fn handle(
        self,
        request: Request<RequestBody>,
    ) -> impl Future<Output = Response<CountedBody<R>>> + Send + 'static {
        let (is_grpc, is_post) = (is_grpc(&request), request.method() == Method::POST);
        let call =
            if is_grpc { CountedCall::begin(&self.0.node, &request, self.0.spans.as_ref()) } else { None };
        let node = call.as_ref().map_or(&self.0.node, CountedCall::node).clone();
        let request = decompressed(&node, request);
        let refusal = if is_grpc { refusal(&node, request.uri().path()) } else { None };
        if is_grpc && is_post && refusal.is_none() && service(request.uri().path()) == "etcdserverpb.KV" {
            let response = kv::call(node, request);
            return Either::Left(
                response
                    .map(|response| CountedBody::respond(call, response.unwrap_or_else(Status::into_http))),
            );
        }
        Either::Right(boxed(move || async move {
            let response = if let Some(error) = refusal {
                status(error).into_http()
            } else if !is_grpc {
                http_endpoints::serve(&node, &request).await.map(Body::new)
            } else if !is_post {
                method_not_allowed(request.method())
            } else {
                Self::call(&node, request).await
            };
            CountedBody::respond(call, response)
        }))
    }
}

/// The error with which the member refuses a gRPC method because of its own state.
fn refusal<R: Runtime>(node: &Node<R>, path: &str) -> Option<Error> {
    if node.has_diverged() && !is_about_member(path) {
        return Some(Error::Stopped);
    }
    (node.is_learner() && !is_for_learners(path)).then_some(Error::NotForLearner)
}

/// Whether the method tells about the member itself, and not about its data.
fn is_about_member(path: &str) -> bool {
    path == "/etcdserverpb.Maintenance/Status" || service(path) == "grpc.health.v1.Health"
}

/// Whether a learner serves the method (etcd:CL10). It checks itself whether a range is serializable.
fn is_for_learners(path: &str) -> bool {
    const METHODS: [&str; 3] =
        ["/etcdserverpb.KV/Range", "/etcdserverpb.Maintenance/Status", "/etcdserverpb.Maintenance/Snapshot"];
    METHODS.contains(&path) || matches!(service(path), "grpc.health.v1.Health" | "etchedpb.Insight")
}

/// Whether this is an HTTP/2 request with the content type `application/grpc`, alone or with a subtype or
/// parameters (etcd:M12).
pub(super) fn is_grpc(request: &Request<RequestBody>) -> bool {
    if request.version() != Version::HTTP_2 {
        return false;
    }
    let content_type = request.headers().get(header::CONTENT_TYPE).map(|value| value.as_bytes());
    let suffix = content_type.and_then(|value| value.strip_prefix(b"application/grpc"));
    suffix.is_some_and(|suffix| matches!(suffix.first(), None | Some(b'+' | b';')))
}

/// The response to a gRPC request whose method is not POST (etcd:M12).
fn method_not_allowed(method: &Method) -> Response<Body> {
    let text = format!("Received a HEADERS frame with :method \"{method}\" which should be POST");
    let mut response = Status::internal(text).into_http();
    *response.status_mut() = StatusCode::METHOD_NOT_ALLOWED;
    response
}

/// The service in a gRPC path, `/service/method`.
fn service(path: &str) -> &str {
    path.trim_start_matches('/').rsplit_once('/').map_or("", |(service, _)| service)
}
