//! Requests as `etcdctl` sends them: each on a new connection, with a time limit.

use std::time::Duration;

use etched::api::client::GrpcChannel;
use etched::runtime::{Runtime, timeout};
use sim_member::client;
use sim_world::{NodeId, SimRuntime};
use tonic::Status;

use crate::clients::session::CALL_TIMEOUT;
use crate::cluster::{CLIENT_PORT, certificates};
use crate::run_context::RunContext;

const CONNECT_TIMEOUT: Duration = Duration::from_millis(500);

pub async fn pause(milliseconds: u64) {
    SimRuntime::sleep(Duration::from_millis(milliseconds)).await;
}

/// A connection from machine `node` to `member`, if that serves clients.
pub async fn connect(run: &RunContext, node: NodeId, member: NodeId) -> Option<GrpcChannel> {
    let began_ns = run.world.now_ns();
    let serves = || {
        let now = run.circumstances();
        now.id_of(member.0).is_some_and(|id| now.has_served_since(id, began_ns))
    };
    if !serves() {
        return None;
    }
    let net = certificates::client_net(&run.world, node);
    let address = certificates::address(&run.world, member, CLIENT_PORT);
    let dialled = timeout::<SimRuntime, _>(CONNECT_TIMEOUT, client::connect(&net, &address));
    dialled.await?.ok().filter(|_| serves())
}

/// The response, or the text of the error, whose code is checked.
pub async fn ended<T>(run: &RunContext, call: impl Future<Output = Result<T, Status>>) -> Result<T, String> {
    // An entry may wait for a sync that has already begun, on the leader and on a follower, before it gets its own.
    let patience = CALL_TIMEOUT.max(Duration::from_nanos(3 * run.timing.sync_ns));
    timeout::<SimRuntime, _>(patience, call).await.ok_or("no response")?.map_err(|status| {
        run.check(|checks| checks.on_error(&status, false));
        status.message().to_owned()
    })
}
