//! Ends a large response whose memory other clients need, or whose client does not read it.

use std::sync::Arc;

use crate::runtime::channel::oneshot;
use crate::runtime::lock;
use crate::runtime::sync::Mutex;
use crate::types::Error;

/// Why a connection ends whose protocol cannot end the response alone.
pub const REVOKED: &str = "a large response was left unread, or had to give way to other clients";

/// Completes with an error's reason when the response must end, and fails when all its data is sent.
pub type Revoked = oneshot::Receiver<Error>;

/// An extension of a response. Its stream is reset when [`Revoked`] completes.
#[derive(Clone)]
pub struct Revocation(Arc<Mutex<Option<Revoked>>>);

impl Revocation {
    pub fn new(revoked: Revoked) -> Self {
        Revocation(Arc::new(Mutex::new(Some(revoked))))
    }

    pub fn take(&self) -> Option<Revoked> {
        lock(&self.0).take()
    }
}
