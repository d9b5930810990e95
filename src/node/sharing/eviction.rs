//! How a budget takes memory back from a connection.

use std::sync::Arc;
use std::task::{Context, Poll};

use futures_util::task::AtomicWaker;

use crate::runtime::sync::atomic::{AtomicBool, Ordering};

/// Tells a connection to close.
#[derive(Debug, Default)]
pub(crate) struct Eviction {
    is_due: AtomicBool,
    connection: AtomicWaker,
}

impl Eviction {
    pub fn begin(&self) {
        self.is_due.store(true, Ordering::Release);
        self.connection.wake();
    }

    /// Completes once the connection must close. Only one task may wait.
    pub fn poll(&self, cx: &mut Context<'_>) -> Poll<()> {
        self.connection.register(cx.waker());
        if self.is_due.load(Ordering::Acquire) { Poll::Ready(()) } else { Poll::Pending }
    }
}

/// The part of an account that its budget sees.
#[derive(Debug)]
pub(super) struct Tenant {
    pub eviction: Arc<Eviction>,
    /// Whether memory was released since the budget last looked.
    pub has_progressed: AtomicBool,
}
