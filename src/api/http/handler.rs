//! The interface between a connection and the code that answers its requests.

use std::error::Error;
use std::future::Future;
use std::pin::Pin;
use std::sync::Arc;

use bytes::Bytes;
use http::{Request, Response};
use http_body::Body;

use super::request_body::RequestBody;

/// Answers requests. Each request gets a clone.
pub trait Handler: Clone + Send + Unpin + 'static {
    /// The handler for a connection whose client has a certificate with this user name.
    fn for_user(self, user_name: Arc<str>) -> Self;

    /// The handler for the connection with this number and remote address.
    fn for_connection(&self, _number: u64, _address: &str) -> Self {
        self.clone()
    }

    /// The handler for an encrypted connection.
    fn for_encrypted(self) -> Self {
        self
    }

    type ResponseBody: Body<Data = Bytes, Error: Into<Box<dyn Error + Send + Sync>>> + Send + Unpin + 'static;

    /// Answers one request. The future is dropped if the client cancels the request.
    fn handle(
        self,
        request: Request<RequestBody>,
    ) -> impl Future<Output = Response<Self::ResponseBody>> + Send + 'static;
}

/// Builds a handler's future in its box. Most of its kilobytes are never used, but a task is copied whole several times
/// when it starts and ends, and so is the argument of `Box::pin`.
#[inline(always)]
pub fn boxed<F: Future>(make: impl FnOnce() -> F) -> Pin<Box<F>> {
    Box::into_pin(Box::write(Box::new_uninit(), make()))
}
