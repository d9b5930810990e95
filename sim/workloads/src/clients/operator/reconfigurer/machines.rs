//! What the operator does on the machines: flags, starts, restarts and empty disks.

use sim_check::circumstances::{Circumstances, SECOND};
use sim_check::membership::Change;
use sim_check::{Checked, violation};
use sim_world::{Cause, Death, NodeId};

use super::Reconfigurer;
use crate::clients::operator::pause;
use crate::cluster::certificates;

/// The first of the ports that members move to.
const OTHER_PORTS: u16 = 2400;
/// A port that no member has.
const UNLISTED_PORT: u16 = OTHER_PORTS - 1;

impl Reconfigurer {
    /// One or two peer URLs on the machine, out of order.
    pub(super) fn draw_urls(&mut self, node: NodeId) -> Vec<String> {
        let first = OTHER_PORTS + self.random.below(3) as u16;
        let ports = first..=first + u16::from(self.random.coin());
        ports.rev().map(|port| certificates::address(&self.run.world, node, port)).collect()
    }

    /// `--initial-cluster` as `etcdctl member add` prints it, one element for each member.
    fn initial_cluster(&self) -> Vec<String> {
        let members = self.model.list().iter().map(|(id, entry)| {
            let name =
                self.machine_of(entry).map_or_else(|| format!("spare-{id:x}"), |node| node.to_string());
            entry.urls.iter().map(|url| format!("{name}={url}")).collect::<Vec<_>>().join(",")
        });
        members.collect()
    }

    /// Keeps the flags current for members that have yet to join.
    pub(super) fn update_initial_clusters(&self) {
        for (node, id) in &self.installed {
            let is_joining =
                self.cluster.flag(*node, "initial-cluster-state").is_some_and(|it| it == "existing");
            if let Some(entry) = self.model.list().get(id).filter(|_| is_joining) {
                self.cluster.set_flag(*node, "initial-advertise-peer-urls", &entry.urls.join(","));
                self.cluster.set_flag(*node, "initial-cluster", &self.initial_cluster().join(","));
            }
        }
    }

    fn launch(&self, node: NodeId, urls: &[String], initial_cluster: &[String]) {
        self.cluster.join(node, &[]);
        self.cluster.set_flag(node, "listen-peer-urls", &urls.join(","));
        self.cluster.set_flag(node, "initial-advertise-peer-urls", &urls.join(","));
        self.cluster.set_flag(node, "initial-cluster", &initial_cluster.join(","));
    }

    /// Starts a member that was added.
    pub(super) async fn join(&mut self, node: NodeId, id: u64) -> Checked {
        if self.random.below(6) == 0 {
            self.start_as_founder(node, id).await?;
        }
        self.installed.insert(node, id);
        self.launch(node, &self.model.list()[&id].urls, &self.initial_cluster());
        self.wait(3, |now| now.has_served_since(id, now.now_ns)).await;
        self.probe_role().await
    }

    /// Forgets `--initial-cluster-state=existing`. The member founds a cluster that the others refuse, and must
    /// discard that by itself at its next start.
    async fn start_as_founder(&mut self, node: NodeId, id: u64) -> Checked {
        let (urls, members) = (self.model.list()[&id].urls.clone(), self.initial_cluster());
        self.cluster.set_misconfigured(node, true);
        self.launch(node, &urls, &members);
        self.cluster.unset_flag(node, "initial-cluster-state");
        pause(200).await;
        if self.cluster.node(node).is_some() {
            let began_ns = self.run.world.now_ns();
            self.run.world.kill(node);
            self.launch(node, &urls, &members);
            // It exits once it has discarded that cluster. Its next start would join this one.
            for _ in 0..280 {
                pause(1).await;
                if self.run.world.is_alive(node) {
                    self.cluster.hold(node);
                }
            }
            let left = self.run.world.disk(node).files().into_iter().find(|path| path.ends_with(".log"));
            let now = self.run.circumstances();
            if let Some(path) = left.filter(|_| self.answer_at_once(&now, id, began_ns)) {
                violation!(
                    "cluster:runbook",
                    "{node} keeps {path} of the cluster that it founded by mistake"
                );
            }
        }
        self.wipe(node);
        self.cluster.release(node);
        self.cluster.set_misconfigured(node, false);
        Ok(())
    }

    /// Whether all members but `id` have run without faults since `since_ns`.
    fn answer_at_once(&self, now: &Circumstances, id: u64, since_ns: u64) -> bool {
        self.model.list().keys().all(|other| *other == id || now.is_reachable_since(*other, since_ns))
    }

    /// Starts a member that was not added, or with other URLs than those that it was added with.
    pub(super) async fn join_wrongly(&mut self, node: NodeId) -> Checked {
        let (own, urls) =
            (format!("{node}="), vec![certificates::address(&self.run.world, node, UNLISTED_PORT)]);
        let mut members = self.initial_cluster();
        members.retain(|member| !member.starts_with(&own));
        members.push(format!("{own}{}", urls[0]));
        self.launch(node, &urls, &members);
        pause(250).await;
        if self.cluster.node(node).is_some() {
            violation!(
                "cluster:reconfiguration",
                "{node} has joined {:x?} with {members:?}",
                self.model.list()
            );
        }
        self.wipe(node);
        Ok(())
    }

    pub(super) fn wipe(&mut self, node: NodeId) {
        self.installed.remove(&node);
        self.cluster.retire(node);
        self.run.checks().on_disk_replaced(node.0, Vec::new());
    }

    /// A removed member exits (etcd:CL8), and is refused when its supervisor starts it again.
    pub(super) async fn expect_exit(&self, node: NodeId, id: u64) -> Checked {
        let (open, began_ns) = (self.cluster.node(node), self.run.world.now_ns());
        let runs = move |now: &Circumstances| now.life(id).is_some_and(|life| life.started_ns.is_some());
        let mut since_ns = self.run.world.now_ns() + 3 * SECOND;
        if self.wait(8, |now| !runs(now)).await {
            since_ns = self.run.world.now_ns();
            pause(700).await;
        }
        let now = self.run.circumstances();
        if runs(&now) && now.is_settled_since(since_ns) {
            violation!("cluster:reconfiguration", "member {id:x} runs although it was removed");
        }
        let knows = open.is_some_and(|open| open.inspect().members().iter().all(|member| member.id != id));
        let exited =
            |death: &Death| death.node == node && death.cause == Cause::Exited && death.time_ns >= began_ns;
        if knows && self.run.world.deaths().iter().any(exited) {
            self.force_removed(node, id).await?;
        }
        Ok(())
    }

    /// A member whose log has its own removal cannot go on alone.
    async fn force_removed(&self, node: NodeId, id: u64) -> Checked {
        self.cluster.set_flag(node, "force-new-cluster", "true");
        self.restart(node, 0);
        pause(200).await;
        self.cluster.unset_flag(node, "force-new-cluster");
        if self.cluster.node(node).is_some() {
            violation!(
                "cluster:mistake-refused",
                "the removed member {id:x} starts with --force-new-cluster"
            );
        }
        Ok(())
    }

    /// Stops a learner, and promotes it once it has fallen behind.
    pub(super) async fn promote_lagging(&mut self, node: NodeId, id: u64) -> Checked {
        self.restart(node, 8000);
        let held = self.run.circumstances().life(id).map_or(0, |life| life.last_index);
        // Just beyond the tenth of the log that a learner may lack.
        let has_grown = |now: &Circumstances| {
            let leader = now.steady_leader(now.now_ns).and_then(|leader| now.life(leader));
            leader.is_some_and(|leader| leader.last_index * 9 > (held + 12) * 10)
        };
        self.wait(7, has_grown).await;
        self.request(Change::Promote(id)).await?;
        self.restart(node, 0);
        Ok(())
    }

    /// Restarts a member: after an outage, with other client URLs, or at other peer URLs.
    pub(super) async fn restart_any(&mut self) -> Checked {
        let (id, now) = (self.any_member(), self.run.circumstances());
        let Some(node) = self.machine_with(id).filter(|_| now.has_served_since(id, now.now_ns)) else {
            return Ok(());
        };
        match self.random.below(4) {
            0 => return self.move_member(node, id).await,
            1 => {
                let mut urls = self.cluster.client_urls(node)[..1].to_vec();
                urls.push(format!("http://alias-{}:2379", self.random.below(100)));
                self.cluster.set_flag(node, "advertise-client-urls", &urls.join(","));
                self.model.advertises(now.now_ns, node.0, &urls);
                self.restart(node, 0);
            }
            _ => {
                let down_ms = self.random.between(2000, 6000);
                self.restart(node, down_ms);
                if self.random.coin() {
                    self.change_successor(id).await?;
                }
            }
        }
        Ok(())
    }

    /// The member listens at its old and its new URLs until the cluster knows the new ones.
    async fn move_member(&mut self, node: NodeId, id: u64) -> Checked {
        let urls = self.draw_urls(node);
        let mut both = [&urls[..], &self.model.list()[&id].urls].concat();
        both.sort();
        both.dedup();
        self.cluster.set_flag(node, "listen-peer-urls", &both.join(","));
        self.restart(node, 0);
        self.request(Change::Update(id, urls)).await?;
        self.cluster.set_flag(node, "listen-peer-urls", &self.model.list()[&id].urls.join(","));
        self.restart(node, 0);
        Ok(())
    }

    fn restart(&self, node: NodeId, down_ms: u64) {
        self.cluster.start_at(node, self.run.world.now_ns() + down_ms * 1_000_000);
        self.run.world.kill(node);
    }

    /// Returns whether the condition held within that many seconds.
    async fn wait(&self, seconds: u64, condition: impl Fn(&Circumstances) -> bool) -> bool {
        for _ in 0..seconds * 20 {
            if condition(&self.run.circumstances()) {
                return true;
            }
            pause(50).await;
        }
        false
    }
}
