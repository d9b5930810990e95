//! A request of a service whose methods all take one message.

use bytes::Bytes;
use http::{Request, Response, Uri};
use prost::Message;
use tonic::Status;
use tonic::body::Body;
use tonic::metadata::MetadataMap;

use super::notes;
use crate::api::grpc::chunked_body::sized_response;
use crate::api::grpc::framing::{PREFIX_BYTES, malformed_message};
use crate::api::grpc::metadata::{context, embedded_client_context};
use crate::api::grpc::status::status;
use crate::api::grpc::unary_body::UnaryBody;
use crate::api::http::request_body::RequestBody;
use crate::node::Node;
use crate::node::api::RequestContext;
use crate::node::sharing::account::Charge;
use crate::node::sharing::budgets::ClientMemory;
use crate::runtime::Runtime;

/// A request whose message has arrived.
pub struct Call<'a, R: Runtime> {
    pub node: &'a Node<R>,
    pub metadata: MetadataMap,
    /// For the message and what is made of it. The connection pays, because a lock or an election may keep it for any
    /// time.
    pub charge: Charge,
    pub memory: ClientMemory,
    uri: Uri,
    anonymous: RequestContext,
    message: Bytes,
}

impl<'a, R: Runtime> Call<'a, R> {
    /// Reads the message, and charges `factor` times its size.
    pub async fn read(
        node: &'a Node<R>,
        request: Request<RequestBody>,
        factor: usize,
    ) -> Result<Self, Status> {
        let (parts, body) = request.into_parts();
        let anonymous = RequestContext { connection: body.connection(), ..RequestContext::default() };
        let memory = body.memory().clone();
        let message = UnaryBody::new(body, &anonymous).read_encoded(node).await?;
        let charge = memory.reserve(factor * (PREFIX_BYTES + message.len())).map_err(status)?;
        // The original would keep the request's budget.
        let (message, metadata) =
            (Bytes::copy_from_slice(&message), MetadataMap::from_headers(parts.headers));
        notes::note(node, parts.uri.path(), message.clone());
        Ok(Call { node, metadata, charge, memory, uri: parts.uri, anonymous, message })
    }

    pub fn path(&self) -> &str {
        self.uri.path()
    }

    /// Errors: Unimplemented for an unknown compression, Internal for a malformed message.
    pub fn decode<M: Message + Default>(&self) -> Result<M, Status> {
        if let Some(encoding) = self.metadata.get("grpc-encoding").filter(|it| *it != "identity") {
            let name = String::from_utf8_lossy(encoding.as_bytes());
            return Err(Status::unimplemented(format!(
                "grpc: Decompressor is not installed for grpc-encoding {name:?}"
            )));
        }
        M::decode(self.message.clone()).map_err(malformed_message)
    }

    /// The [`context`] of the caller.
    pub async fn context(&self) -> Result<RequestContext, Status> {
        Ok(self.on_connection(context(self.node, &self.metadata).await?))
    }

    /// The message, and the [`context`] of its caller.
    pub async fn open<M: Message + Default>(&self) -> Result<(M, RequestContext), Status> {
        Ok((self.decode()?, self.context().await?))
    }

    /// The same with the [`embedded_client_context`].
    pub async fn open_embedded<M: Message + Default>(&self) -> Result<(M, RequestContext), Status> {
        Ok((self.decode()?, self.on_connection(embedded_client_context(self.node, &self.metadata).await?)))
    }

    /// Adds the connection, by which the node shares its resources between clients.
    pub fn on_connection(&self, context: RequestContext) -> RequestContext {
        RequestContext { connection: self.anonymous.connection, ..context }
    }

    /// A large response counts towards the read budget.
    pub fn respond(&self, message: &impl Message) -> Result<Response<Body>, Status> {
        sized_response(self.node, self.anonymous, message)
    }
}
