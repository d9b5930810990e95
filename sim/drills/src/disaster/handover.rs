//! What the operator hands to the run after the disaster, and what is left to do in that run: to grow the cluster again.

use std::collections::BTreeMap;
use std::time::Duration;

use etched::runtime::{Runtime, timeout};
use etched_proto::etcdserverpb as pb;
use etched_proto::etcdserverpb::cluster_client::ClusterClient;
use sim_check::restored::{Catalog, Expectation, Image, LeasePrecision, ModelState};
use sim_check::{Checked, violation};
use sim_workloads::clients::session::{CALL_TIMEOUT, Session};
use sim_workloads::cluster::{Cluster, PEER_PORT, certificates};
use sim_workloads::counters::Counter;
use sim_workloads::run_context::RunContext;
use sim_world::{Files, NodeId, SimRuntime};

use super::{FORCE, Remains};

/// Client number of the operator.
const OPERATOR: u64 = 990;

enum Beginning {
    Restored(ModelState),
    /// One member starts with `--force-new-cluster`.
    Forced(ModelState),
    Empty,
}

pub struct Handover {
    beginning: Beginning,
    /// The revision beyond which the cluster must begin, unless it keeps its revision.
    used_revision: Option<i64>,
    /// The directories of the first members. The other machines are added later.
    pub(super) disks: BTreeMap<NodeId, Files>,
    cluster_id: Option<u64>,
    /// The old backup, and the id under which the cluster must be saved beside it.
    backup: Option<(Files, u64)>,
}

impl Handover {
    pub(super) fn restored(
        remains: &Remains,
        (state, used_revision): (ModelState, Option<i64>),
        cluster_id: u64,
        disks: BTreeMap<NodeId, Files>,
    ) -> Self {
        let backup = remains.backup.as_ref().map(|copy| (copy.objects.clone(), cluster_id));
        Handover {
            beginning: Beginning::Restored(state),
            used_revision,
            disks,
            cluster_id: Some(cluster_id),
            backup,
        }
    }

    pub(super) fn forced(remains: &Remains, state: ModelState, node: NodeId, directory: Files) -> Self {
        let (checks, last) = (remains.run.checks(), state.moment.position);
        let backup = remains.backup.as_ref().map(|copy| {
            let end = Catalog::read(copy.objects.keys(), copy.cluster_id).last_index;
            let log = super::dumps::read_log(&directory);
            let differs = |(index, term)| {
                index == end && checks.ledger().at(end).is_some_and(|it| it.position.term != term)
            };
            let has_lost_writes = end > last.index || log.terms().any(differs);
            (copy.objects.clone(), copy.cluster_id.wrapping_add(has_lost_writes.into()))
        });
        let disks = BTreeMap::from([(node, directory)]);
        Handover {
            beginning: Beginning::Forced(state),
            used_revision: Some(checks.revision()),
            disks,
            cluster_id: checks.known_cluster_id(),
            backup,
        }
    }

    /// `None` if the backup is so short that the new cluster's log may look the same.
    pub(super) fn empty(remains: &Remains) -> Option<Self> {
        let copy = remains.backup.as_ref()?;
        (Catalog::read(copy.objects.keys(), copy.cluster_id).last_index > 100).then(|| Handover {
            beginning: Beginning::Empty,
            used_revision: None,
            disks: remains.disks.keys().map(|node| (*node, Files::new())).collect(),
            cluster_id: Some(copy.cluster_id),
            backup: Some((copy.objects.clone(), copy.cluster_id.wrapping_add(1))),
        })
    }

    /// Prepares the machines and the checks before the first start. Returns the operator's machine.
    pub fn install(&self, run: &RunContext, cluster: &Cluster) -> NodeId {
        if let Some((backup, (objects, cluster_id))) = cluster.backup().zip(self.backup.as_ref()) {
            backup.inherit(objects.clone(), *cluster_id);
        }
        let first: Vec<NodeId> = self.disks.keys().copied().collect();
        for node in &cluster.members {
            let Some(directory) = self.disks.get(node) else {
                cluster.retire(*node);
                run.checks().on_node_health(0, node.0, false);
                continue;
            };
            run.world.disk(*node).set_files(directory);
            let segments = sim_check::disk_log::segments(directory).into_iter();
            run.checks().on_disk_replaced(
                node.0,
                segments.map(|path| (path.clone(), directory[path].clone())).collect(),
            );
            if matches!(self.beginning, Beginning::Forced(_)) {
                cluster.set_flag(*node, FORCE, "true");
            }
        }
        if let Beginning::Restored(state) | Beginning::Forced(state) = &self.beginning {
            run.checks().inherit(state);
        }
        self.used_revision.into_iter().for_each(|used| run.checks().expect_raise(used));
        let operator = run.world.add_node("operator");
        run.world.start(operator, grow(Session::new(run, operator, OPERATOR), cluster.clone(), first));
        operator
    }

    /// `kv:restore`: at the end of the run, each member has the promised cluster id and equals the model in every part.
    pub fn check_end(&self, run: &RunContext, cluster: &Cluster) -> Checked {
        for (node, open) in cluster.usable().into_iter().filter_map(|node| Some((node, cluster.node(node)?)))
        {
            if let Some(id) = self.cluster_id.filter(|id| *id != open.cluster_id()) {
                violation!("kv:restore", "{node} belongs to cluster {:x}, not to {id:x}", open.cluster_id());
            }
            let checks = run.checks();
            let (model, moments) = (checks.history().model(), checks.ledger().range(..).collect());
            let expectation = Expectation { model, moments, precision: LeasePrecision::Milliseconds };
            if let Err(difference) = expectation.find(&Image::of(&open.inspect())) {
                violation!("kv:restore", "at the end of the run, {node} {difference}");
            }
        }
        run.count(Counter::DisastersSurvived, 1);
        Ok(())
    }
}

async fn until(holds: impl Fn() -> bool) {
    while !holds() {
        SimRuntime::sleep(Duration::from_millis(50)).await;
    }
}

/// Adds the machines that are not among `members`, one at a time, with empty disks.
async fn grow(mut session: Session, cluster: Cluster, mut members: Vec<NodeId>) {
    let (run, first) = (session.run.clone(), members[0]);
    if cluster.flag(first, FORCE).is_some() {
        until(|| cluster.node(first).is_some()).await;
        cluster.unset_flag(first, FORCE);
    }
    while let Some(node) = cluster.members.iter().copied().find(|node| !members.contains(node)) {
        let url = certificates::address(&run.world, node, PEER_PORT);
        while add(&mut session, &url).await.is_none() {
            session.next_member();
            SimRuntime::sleep(Duration::from_millis(100)).await;
        }
        members.push(node);
        cluster.join(node, &members);
        until(|| cluster.node(node).is_some_and(|open| open.inspect_vote())).await;
        run.checks().on_node_health(run.world.now_ns(), node.0, true);
    }
}

/// `etcdctl member add`, unless an earlier attempt has succeeded.
async fn add(session: &mut Session, url: &str) -> Option<()> {
    let mut client = ClusterClient::new(session.connect().await?);
    let attempt = async {
        let listed =
            client.member_list(pb::MemberListRequest { linearizable: true }).await.ok()?.into_inner();
        if listed.members.iter().all(|member| member.peer_ur_ls != [url]) {
            client
                .member_add(pb::MemberAddRequest { peer_ur_ls: vec![url.to_owned()], is_learner: false })
                .await
                .ok()?;
        }
        Some(())
    };
    timeout::<SimRuntime, _>(CALL_TIMEOUT, attempt).await?
}
