//! The real time and the CPU time that a command may still use.

use std::time::Duration;

use etched::os::{OsRuntime, children_cpu_time};
use etched::runtime::{Instant, Runtime};

/// Once it is spent, no further run starts.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Budget {
    end: Option<Instant>,
    /// In the CPU time of all finished children, which `cargo run` has begun with that of the compiler.
    cpu_end: Option<Duration>,
}

impl Budget {
    pub(crate) fn new(limit: Option<Duration>, cpu_seconds: Option<u64>) -> Budget {
        Budget {
            end: limit.map(|limit| OsRuntime::now() + limit),
            cpu_end: cpu_seconds.map(|seconds| children_cpu_time() + Duration::from_secs(seconds)),
        }
    }

    /// A part of this budget that ends after `limit` at the latest.
    pub(crate) fn at_most(self, limit: Duration) -> Budget {
        let end = OsRuntime::now() + limit;
        Budget { end: Some(self.end.map_or(end, |own| own.min(end))), ..self }
    }

    /// The time for which one process may still run, if there is a limit.
    pub(crate) fn left(self) -> Option<Duration> {
        let real = self.end.map(|end| end.saturating_since(OsRuntime::now()));
        real.into_iter().chain(self.cpu_end.map(|end| end.saturating_sub(children_cpu_time()))).min()
    }

    pub(crate) fn is_spent(self) -> bool {
        self.left() == Some(Duration::ZERO)
    }
}
