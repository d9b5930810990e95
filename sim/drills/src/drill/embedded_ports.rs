//! A program that embeds a member, and serves it on ports of its own with `etched::api`.

use etched::api::ServerOptions;
use etched::runtime::channel::watch;
use etched::runtime::{Net, Runtime};
use futures_util::future::try_join;
use http::Version;
use sim_check::Checked;
use sim_member::embedded;
use sim_workloads::clients::transport::WINDOW_BYTES;
use sim_workloads::clients::transport::plain::{self, get, request, whole};
use sim_world::SimRuntime;

use super::examiner::*;

const CLIENTS: u16 = 12379;
const MONITORS: u16 = 12381;

/// The ports follow their own options, not the member's flags. Their sockets have no vectored writes.
pub async fn serve(it: &mut Examiner) -> Checked {
    let (world, member, has_gateway) = (it.run.world.clone(), it.member(), it.random.coin());
    let node = it.cluster.node(member).ok_or_else(|| it.failure("the member is not open".to_owned()))?;
    let expected = it.grpc(RANGE, &[], message(&range("missing"))).await?.body;
    let ((opened, opening), net) = (watch::channel(None), world.net_of(member));
    let (served, options) = (node.clone(), ServerOptions { has_gateway, ..ServerOptions::default() });
    let program = async move {
        let (clients, monitors) = (member.address(CLIENTS), member.address(MONITORS));
        let (clients, monitors) =
            try_join(net.listen(&clients), net.listen(&monitors)).await.expect("free ports");
        let monitoring = embedded::serve_monitoring(opening, monitors, ServerOptions::default());
        futures_util::future::join(embedded::serve(served, clients, options), monitoring).await;
    };
    let _program = world.look(member, || SimRuntime::spawn("embedding program", program));
    world.net().set_vectored_writes(false);
    pause(SLACK_MS).await;
    let http = it.connect_to(CLIENTS, Version::HTTP_2, WINDOW_BYTES).await?;
    let reply = it.wait("a read", http.fetch(plain::grpc(RANGE, &[], message(&range("missing"))))).await?;
    it.expect("a read on the program's port", reply.body, expected)?;
    let reply =
        it.wait("JSON", http.fetch(request("POST", "/v3/maintenance/status", &[], whole("")))).await?;
    it.expect("the status of its gateway", reply.status, if has_gateway { 200 } else { 404 })?;
    let version = it.draw_version();
    let http = it.connect_to(MONITORS, version, WINDOW_BYTES).await?;
    it.expect("/readyz without a member", it.wait("/readyz", http.fetch(get("/readyz"))).await?.status, 503)?;
    let scrape = start(&http, get("/metrics"));
    pause(SLACK_MS).await;
    let _ = opened.send(Some(node));
    it.expect("a scrape that waits for the member", it.finish("/metrics", scrape).await?.0.status, 200)?;
    it.expect("/readyz with a member", it.wait("/readyz", http.fetch(get("/readyz"))).await?.status, 200)?;
    world.net().set_vectored_writes(true);
    Ok(())
}
