//! The ways in which the leader fails.

use std::fmt;
use std::time::Duration;

use etched::os::OsRuntime;
use etched::runtime::{Runtime, timeout};

use super::slow_syncs::{self, DELAY};
use crate::servers::Cluster;

/// How long the load goes on at least, after the leader has fallen silent.
const AFTERMATH: Duration = Duration::from_secs(1);
/// The time that a member gets to exit after SIGTERM.
const STOP_TIMEOUT: Duration = Duration::from_secs(60);

/// A row of the table.
#[derive(Clone, Copy, Debug)]
pub enum Fault {
    Killed,
    Frozen,
    Stopped,
    Slow,
}

impl Fault {
    pub const ALL: [Fault; 4] = [Fault::Killed, Fault::Frozen, Fault::Stopped, Fault::Slow];

    /// The name in `--faults`.
    pub fn name(self) -> &'static str {
        match self {
            Fault::Killed => "killed",
            Fault::Frozen => "frozen",
            Fault::Stopped => "stopped",
            Fault::Slow => "slow",
        }
    }

    /// Makes member `n` fail for good, and returns once that has had time to show. A slow member is watched for
    /// `slow_time`, because it may serve for a while before it gives up its leadership.
    pub async fn inflict(self, cluster: &mut Cluster, n: usize, slow_time: Duration) {
        match self {
            Fault::Killed => cluster.kill(n),
            Fault::Frozen => cluster.signal(n, "STOP"),
            Fault::Stopped => {
                cluster.signal(n, "TERM");
                timeout::<OsRuntime, _>(STOP_TIMEOUT, cluster.ended(n)).await.expect("the leader exits");
            }
            Fault::Slow => return slow_syncs::inflict(cluster, n, slow_time).await,
        }
        OsRuntime::sleep(AFTERMATH).await;
    }
}

impl fmt::Display for Fault {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Fault::Killed => write!(f, "SIGKILL"),
            Fault::Frozen => write!(f, "SIGSTOP"),
            Fault::Stopped => write!(f, "SIGTERM"),
            Fault::Slow => write!(f, "{} ms per fsync", DELAY.as_millis()),
        }
    }
}
