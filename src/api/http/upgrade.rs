//! An HTTP/1.1 connection that goes on with another protocol.

use std::io;
use std::sync::Arc;

use futures_util::future::BoxFuture;
use tokio::io::{AsyncRead, AsyncWrite};

use crate::runtime::lock;
use crate::runtime::sync::Mutex;

/// The bytes of such a connection.
pub trait Upgraded: AsyncRead + AsyncWrite + Send + Unpin {}

impl<S: AsyncRead + AsyncWrite + Send + Unpin> Upgraded for S {}

/// Serves the rest of a connection.
pub type Session = Box<dyn FnOnce(Box<dyn Upgraded>) -> BoxFuture<'static, io::Result<()>> + Send>;

/// An extension of a response with the status 101.
#[derive(Clone)]
pub struct Upgrade(Arc<Mutex<Option<Session>>>);

impl Upgrade {
    pub fn new(session: Session) -> Self {
        Upgrade(Arc::new(Mutex::new(Some(session))))
    }

    pub fn take(&self) -> Option<Session> {
        lock(&self.0).take()
    }
}
