//! A slow disk for a running member. `strace` delays its system calls; a preloaded library would miss those of Go.

use std::process::Command;
use std::time::Duration;

use etched::os::OsRuntime;
use etched::runtime::Runtime;

use crate::servers::Cluster;

/// What each sync takes longer.
pub const DELAY: Duration = Duration::from_millis(300);
const SYNCS: &str = "fsync,fdatasync";
/// The time that `strace` gets to delay its first sync.
const ATTACH_TIMEOUT: Duration = Duration::from_secs(30);

/// Delays each sync of member `n` until its end. Returns `time` after the first delayed one.
pub async fn inflict(cluster: &mut Cluster, n: usize, time: Duration) {
    let report = cluster.dir().join("strace.log");
    let mut strace = Command::new("strace");
    strace.args(["-f", "-qq", "-p", &cluster.process_id(n).to_string(), "-o"]).arg(&report);
    strace.args(["-e", &format!("trace={SYNCS}")]);
    strace.args(["-e", &format!("inject={SYNCS}:delay_enter={}", DELAY.as_micros())]);
    cluster.adopt(strace.spawn().expect("a slow leader needs strace on PATH"));
    let deadline = OsRuntime::now() + ATTACH_TIMEOUT;
    while !std::fs::read_to_string(&report).is_ok_and(|calls| calls.contains("(DELAYED)")) {
        assert!(OsRuntime::now() < deadline, "strace has delayed no sync; it needs the right to attach");
        OsRuntime::sleep(Duration::from_millis(20)).await;
    }
    OsRuntime::sleep(time).await;
}
