//! hyper's executor on top of the runtime.

use std::future::Future;
use std::marker::PhantomData;

use futures_util::FutureExt;

use crate::runtime::Runtime;

/// Runs hyper's futures as tasks of the runtime `R`.
#[derive(Clone, Debug, Default)]
pub struct Executor<R>(PhantomData<fn() -> R>);

impl<R: Runtime, F> hyper::rt::Executor<F> for Executor<R>
where
    F: Future + Send + 'static,
    F::Output: Send + 'static,
{
    fn execute(&self, future: F) {
        R::spawn_detached("http", future.map(drop));
    }
}
