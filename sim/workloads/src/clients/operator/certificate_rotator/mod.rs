//! An operator who rotates CAs, certificates and revocation lists on running members, and sometimes botches a file.
//! After each step it tries the port with right and wrong certificates, and [`Policy`] judges each handshake.

mod applicants;
mod files;
mod flags;
mod handshakes;

use std::collections::BTreeMap;

use futures_util::future::join3;
use sim_check::Checked;
use sim_check::admission::{APPLICANT_NAMES, Files, Policy};
use sim_check::credentials::certificate::{Certificate, Usage};
use sim_check::membership::Change;
use sim_world::NodeId;
use sim_world::rng::RandomStream;

use super::pause;
use super::reconfigurer::Reconfigurer;
use crate::cluster::certificates::{self, CLIENTS, Side, write_identity, write_trusted};
use crate::cluster::{Cluster, PEER_PORT};
use crate::counters::Counter;
use crate::faults::Impairments;
use crate::run_context::RunContext;
use crate::scenario::Scenario;

/// The time in which a member closes the connections of a CA that it no longer trusts.
const DISTRUST_NS: u64 = 2_100_000_000;

type Port = (NodeId, Side);

struct Rotator {
    run: RunContext,
    cluster: Cluster,
    /// The operator's machine.
    node: NodeId,
    random: RandomStream,
    policies: BTreeMap<Side, Policy>,
    files: BTreeMap<Port, Files>,
    /// The certificates of `--peer-client-cert-file`, of the members that have the flag.
    dialling: BTreeMap<NodeId, Certificate>,
    /// The CAs of both sides so far.
    cas: Vec<Certificate>,
    serial: u64,
}

/// Chooses the members' flags, so it must be called before they start. The future works until the run is over.
pub fn run(
    context: RunContext,
    node: NodeId,
    cluster: Cluster,
    scenario: &Scenario,
) -> impl Future<Output = ()> + use<> {
    // A learner that never starts would be in the way of other operators, and adding it would need a user.
    let is_alone = !(scenario.reconfigures
        || scenario.replaces_members
        || scenario.replaces_lost_members
        || scenario.downgrades)
        && scenario.auth_users == 0;
    APPLICANT_NAMES.iter().for_each(|name| context.world.net().add_name(node, name));
    let mut random = RandomStream::new(context.world.seed(), "certificate rotator", node.0, 0, 0);
    flags::draw(&cluster, &mut random);
    let ports = context.members.iter().flat_map(|member| Side::BOTH.map(|side| (*member, side)));
    let mut rotator = Rotator {
        run: context.clone(),
        cluster: cluster.clone(),
        node,
        random,
        policies: Side::BOTH.map(|side| (side, flags::policy(&cluster, side))).into(),
        files: ports.map(|(member, side)| ((member, side), side.first_files(member))).collect(),
        dialling: BTreeMap::new(),
        cas: Side::BOTH.map(Side::first_ca).into(),
        serial: 1000,
    };
    context.members.iter().for_each(|member| rotator.reissue((*member, Side::Peer), &Side::Peer.first_ca()));
    async move {
        let rotate = async { context.judge(rotator.work().await) };
        let attract = async {
            if is_alone {
                context.judge(attract_members(&context, node, cluster).await);
            }
        };
        let stall = async { context.judge(handshakes::stall(&context, node).await) };
        join3(rotate, attract, stall).await;
    }
}

/// Lists the operator's machine as a learner while the run lasts, so that the members dial it.
async fn attract_members(run: &RunContext, node: NodeId, cluster: Cluster) -> Checked {
    let mut operator = Reconfigurer::new(run, node, cluster);
    let mut learner = None;
    while !run.is_over() {
        pause(500).await;
        if learner.is_none() {
            learner = operator.add_learner(&certificates::address(&run.world, node, PEER_PORT)).await?;
        }
    }
    let Some(id) = learner else { return Ok(()) };
    while !operator.request(Change::Remove(id)).await? {
        pause(100).await;
    }
    Ok(())
}

impl Rotator {
    async fn work(&mut self) -> Checked {
        for side in Side::BOTH.into_iter().cycle().skip(self.random.below(2) as usize) {
            if self.run.is_over() {
                break;
            }
            self.rotate_ca(side).await?;
        }
        Ok(())
    }

    /// Everybody trusts both CAs, then gets a certificate of the new one, then drops the old one.
    async fn rotate_ca(&mut self, side: Side) -> Checked {
        let (world, ca) = (self.run.world.clone(), Certificate::root(self.next_serial()));
        let ports: Vec<Port> = self.run.members.iter().map(|member| (*member, side)).collect();
        let mut both = self.files[&ports[0]].trusted.clone();
        both.insert(1 + self.random.below(2) as usize, ca.clone());
        self.cas.push(ca.clone());
        for port in &ports {
            self.trust(*port, both.clone());
            self.examine(*port).await?;
        }
        if side == Side::Client {
            write_trusted(&world, CLIENTS, &both);
            write_identity(&world, CLIENTS, &side.issue(&ca, self.next_serial(), self.node).identity());
        }
        for port in &ports {
            self.reissue(*port, &ca);
            self.examine(*port).await?;
        }
        for port in &ports {
            self.trust(*port, vec![side.pinned(), ca.clone()]);
            match side {
                Side::Client => self.run.checks().on_client_ca_removed(world.now_ns(), port.0.0),
                Side::Peer => {
                    Impairments::new(&self.run).expect_reconnects(port.0, world.now_ns() + DISTRUST_NS)
                }
            }
            self.examine(*port).await?;
        }
        self.run.count(Counter::CaRotations, 1);
        Ok(())
    }

    /// Tries a port whose files have changed.
    async fn examine(&mut self, port: Port) -> Checked {
        if self.run.is_over() {
            return Ok(());
        }
        self.try_revocation(port).await?;
        if port.1 == Side::Peer {
            self.join_by_name(port.0).await?;
        }
        for _ in 0..5 {
            let applicant = self.draw_applicant(port, Usage::Client);
            self.connect(port, &applicant).await?;
        }
        self.connect_plainly(port).await?;
        self.try_mistake(port).await?;
        self.accept_members().await
    }

    fn next_serial(&mut self) -> u64 {
        self.serial += 1;
        self.serial
    }
}
