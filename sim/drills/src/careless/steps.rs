//! The steps of which mistakes and runbooks consist. Any step can be taken at any time.

use std::time::Duration;

use etched_proto::etcdserverpb as pb;
use sim_check::Checked;
use sim_world::{Files, NodeId};

use super::machine::{FORCE, Volume};
use super::settings::Slip;
use super::site::Site;
use crate::disaster::console::Mishap;

/// Time after which a supervisor kills a member that it has asked to stop.
const STOP_TIMEOUT_MS: u64 = 30_000;
/// A membership change is refused until all members have been connected for five seconds.
const RECONFIGURATION_TIMEOUT_MS: u64 = 8000;

/// Numbers are machines.
#[derive(Clone, Debug)]
pub enum Step {
    Wait {
        ms: u64,
    },
    Start(usize),
    /// Stops these members gracefully, at the same time.
    Stop(Vec<usize>),
    Kill(usize),
    /// The others cannot dial the machine, as if its name did not resolve yet.
    Hide(usize),
    Isolate(usize),
    Lead(usize),
    Wipe(usize),
    SetAside(usize),
    Return(usize),
    Swap(usize, usize),
    DamageLog(usize),
    Remove(usize),
    Add(usize),
    /// Gives the machine the settings that `etcdctl member add` has printed.
    Configure(usize),
    SetForce(usize),
    UnsetForce(usize),
    SaveSnapshot(usize),
    /// `etched util recover` without flags.
    Compare(Vec<usize>),
    TruncateLog(usize),
    Recover {
        at: usize,
        sources: Vec<usize>,
        mishap: Mishap,
    },
    Restore {
        at: usize,
        command: String,
        mishap: Mishap,
    },
}

impl Site {
    /// Takes the steps, with a moment between each two.
    pub(super) async fn follow(&mut self, steps: Vec<Step>) -> Checked {
        for step in steps {
            self.take(step).await?;
            let pause_ms = self.random.log_uniform(10, 500);
            self.pass(pause_ms).await?;
        }
        Ok(())
    }

    async fn take(&mut self, step: Step) -> Checked {
        match step {
            Step::Wait { ms } => self.pass(ms).await?,
            Step::Start(at) => {
                self.act("start", at);
                (self.machines[at].is_wanted, self.machines[at].is_enabled) = (true, true);
            }
            Step::Stop(machines) => self.stop(&machines).await?,
            Step::Kill(at) => {
                self.world.kill(self.act("kill", at));
                self.disable(at);
            }
            Step::Hide(at) => {
                _ = self.world.net().refuse(&self.others(at), self.act("refuse connections to", at))
            }
            Step::Isolate(at) => self.world.net().partition(&[self.act("isolate", at)], &self.others(at)),
            Step::Lead(at) => self.lead(at).await?,
            Step::Wipe(at) => {
                self.act("wipe the volume of", at);
                self.exchange(at, self.blank(at), &Files::new())?;
            }
            Step::SetAside(at) => {
                self.act("set aside the volume of", at);
                self.mount(at, self.blank(at), &Files::new())?;
            }
            Step::Return(at) => self.return_volume(at)?,
            Step::Swap(one, other) => self.swap(one, other)?,
            Step::DamageLog(at) => self.damage_log(at)?,
            Step::Remove(at) => self.reconfigure(at, false).await?,
            Step::Add(at) => self.reconfigure(at, true).await?,
            Step::Configure(at) => self.configure(at),
            Step::SetForce(at) => {
                self.act("set --force-new-cluster on", at);
                self.machines[at].settings.slips.insert(FORCE.to_owned(), Slip::LeftOn("true".to_owned()));
                self.machines[at].volume.was_forced = false;
            }
            Step::UnsetForce(at) => {
                self.act("remove --force-new-cluster from", at);
                self.machines[at].settings.slips.remove(FORCE);
            }
            Step::SaveSnapshot(at) => self.save_snapshot(at).await?,
            Step::Compare(machines) => {
                let paths: Vec<String> = machines.iter().map(|at| self.path(*at)).collect();
                self.run_util(&format!("recover {}", paths.join(" ")), &machines, Mishap::None).await;
                self.judge_volumes()?;
            }
            Step::TruncateLog(at) => self.truncate_log(at).await?,
            Step::Recover { at, sources, mishap } => self.recover(at, &sources, mishap).await?,
            Step::Restore { at, command, mishap } => self.restore(at, &command, mishap).await?,
        }
        Ok(())
    }

    /// Notes what is done to a machine, and returns that machine.
    fn act(&self, verb: &str, at: usize) -> NodeId {
        let node = self.machines[at].node();
        self.journal.act(format!("{verb} {node}"));
        node
    }

    fn others(&self, at: usize) -> Vec<NodeId> {
        self.nodes().into_iter().filter(|node| *node != self.machines[at].node()).collect()
    }

    fn disable(&mut self, at: usize) {
        self.machines[at].is_enabled = false;
        self.machines[at].reset();
    }

    async fn stop(&mut self, machines: &[usize]) -> Checked {
        let is_whole = self.whole_cluster().is_some_and(|all| all.iter().all(|at| machines.contains(at)));
        let nodes: Vec<NodeId> = machines.iter().map(|at| self.act("stop", *at)).collect();
        let deadline_ms = self.now_ms() + STOP_TIMEOUT_MS;
        while nodes.iter().any(|node| self.world.is_alive(*node)) && self.now_ms() < deadline_ms {
            nodes.iter().for_each(|node| self.services.stop(*node));
            self.world.sleep(Duration::from_millis(50)).await;
        }
        nodes.iter().for_each(|node| self.world.kill(*node));
        machines.iter().for_each(|at| self.disable(*at));
        if is_whole { self.judge_clean_stop().await } else { Ok(()) }
    }

    fn swap(&mut self, one: usize, other: usize) -> Checked {
        self.act(&format!("swap the volumes of {} and", self.machines[one].node()), other);
        let (volume, files) = self.exchange(one, self.blank(one), &Files::new())?;
        let (volume, files) = self.exchange(other, volume, &files)?;
        self.exchange(one, volume, &files).map(drop)
    }

    async fn lead(&mut self, at: usize) -> Checked {
        self.pass_until(3000, |site| site.is_ready(at)).await?;
        let Some(header) = self.client.members(&self.machines[at]).await.and_then(|list| list.header) else {
            return Ok(());
        };
        self.act("move the leader to", at);
        for other in self.all() {
            if self.is_ready(other)
                && self.client.move_leader(&self.machines[other], header.member_id).await.is_some()
            {
                break;
            }
        }
        Ok(())
    }

    /// Runs `etcdctl member add` or `remove` until the member list agrees, or the operator gives up.
    async fn reconfigure(&mut self, at: usize, is_added: bool) -> Checked {
        let url =
            self.deployment.peer_url(self.act(if is_added { "member add" } else { "member remove" }, at));
        let deadline_ms = self.now_ms() + RECONFIGURATION_TIMEOUT_MS;
        while self.now_ms() < deadline_ms {
            let served_ms = |other: &usize| self.machines[*other].volume.service.map(|it| it.acknowledged_ms);
            let others = self.all().filter(|other| *other != at && self.is_ready(*other));
            if let Some(contact) = others.max_by_key(served_ms)
                && let Some(list) = self.client.members(&self.machines[contact]).await
            {
                let listed = list.members.iter().find(|member| member.peer_ur_ls.contains(&url));
                if listed.is_some() == is_added {
                    self.print(&list.members);
                    return Ok(());
                }
                self.volumes().for_each(Volume::distrust);
                let has_changed = match listed {
                    Some(member) => self.client.remove(&self.machines[contact], member.id).await,
                    None => self.client.add(&self.machines[contact], url.clone()).await,
                };
                if has_changed.is_some() {
                    continue;
                }
            }
            self.pass(1000).await?;
        }
        self.journal.see("  it fails".to_owned());
        Ok(())
    }

    fn print(&mut self, members: &[pb::Member]) {
        let is_listed =
            |node: &NodeId| members.iter().any(|it| it.peer_ur_ls.contains(&self.deployment.peer_url(*node)));
        self.printed = Some(self.nodes().into_iter().filter(is_listed).collect());
    }

    fn configure(&mut self, at: usize) {
        let Some(printed) = &self.printed else { return };
        let cluster = self.deployment.initial_cluster(printed);
        self.act(&format!("set the existing cluster {cluster} on"), at);
        let meant = &mut self.machines[at].settings.meant;
        meant.insert("initial-cluster".to_owned(), cluster);
        meant.insert("initial-cluster-state".to_owned(), "existing".to_owned());
    }

    async fn save_snapshot(&mut self, at: usize) -> Checked {
        self.act("save a snapshot from", at);
        let Some(file) = self.client.snapshot(&self.machines[at]).await else {
            self.journal.see("  it fails".to_owned());
            return Ok(());
        };
        self.judge_snapshot(at, &file)?;
        self.snapshot = Some(file);
        Ok(())
    }
}
