//! What the members of a recovered, idle cluster report about themselves. Every run ends with this, so a gauge that a rare
//! path has left wrong is noticed even if no monitor was looking.

use etched_proto::etcdserverpb as pb;
use etched_testkit::{Request, Response};
use sim_check::monitoring::{Page, Truth, metrics};
use sim_check::{Checked, Violation};
use sim_world::NodeId;

use crate::clients::monitor::look;
use crate::cluster::Cluster;
use crate::resources::wait_until;
use crate::run_context::RunContext;

/// Waits until the metrics of all members are true, and adds them to the trace: two runs of a seed must agree on them.
pub async fn check_metrics(run: &RunContext, cluster: &Cluster) -> Checked {
    wait_until(run, || cluster.usable().into_iter().try_for_each(|node| check_page(run, cluster, node))).await
}

fn check_page(run: &RunContext, cluster: &Cluster, node: NodeId) -> Checked {
    let Some((open, now)) = cluster.node(node).zip(look(run, cluster, node)) else { return Ok(()) };
    let text = run.world.look(node, || open.metrics_page().text());
    let page = Page::parse(&text)
        .map_err(|wrong| Violation::new("cluster:metrics", format!("the metrics of {node} have {wrong}")))?;
    if let Some(truth) = Truth::between(now.clone(), now) {
        metrics::check(&truth, &page)?;
        let is_complete = run.members.iter().all(|member| cluster.node(*member).is_some());
        let tables = run.world.disk(node).table_usage().len();
        metrics::check_idle(&truth, &metrics::Idle { keys: live_keys(run), tables, is_complete }, &page)?;
    }
    let nonzero = text.lines().filter(|line| !line.starts_with('#') && !line.ends_with(" 0"));
    nonzero.for_each(|metric| run.world.note(node, metric));
    Ok(())
}

fn live_keys(run: &RunContext) -> i64 {
    let all = || b"\0".as_slice().into();
    let count = pb::RangeRequest { key: all(), range_end: all(), count_only: true, ..Default::default() };
    let checks = run.checks();
    match checks.history().model().read_at(&Request::Range(count), checks.revision()) {
        Some(Ok(Response::Range(response))) => response.count,
        other => unreachable!("the model has answered a count with {other:?}"),
    }
}
