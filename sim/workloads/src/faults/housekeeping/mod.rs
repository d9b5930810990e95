//! An operator who stops a member and works on its directories, while the cluster and the other faults go on. The usual
//! checks then show that the member has lost nothing.

mod chores;
mod shell;
pub mod site;

use std::sync::{Arc, Mutex};

use etched::runtime::Runtime;
use serde::{Deserialize, Serialize};
use sim_check::{Checked, violation};
use sim_member::embedded;
use sim_world::{SimRuntime, lock};

use super::{Draw, Effect, Inject, Nemesis};
use crate::cluster::spelling;
use crate::counters::Counter;
use chores::Chore;
use site::{MISTAKE, POLL, Site};

/// Takes as long as the chore takes. Has no effect on a member that is not open, or whose data a fault has damaged.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub struct Housekeeping {
    member: u32,
    chore: Chore,
}

impl Inject for Housekeeping {
    fn draw(draw: &mut Draw<'_>) -> Self {
        let chore = Chore::ALL[draw.random.below(Chore::ALL.len() as u64) as usize];
        Housekeeping { member: draw.member(), chore }
    }

    fn inject(&self, nemesis: &Nemesis, _: u64) -> Option<Effect> {
        let Nemesis { run, cluster, impairments, .. } = nemesis.clone();
        let is_fit = |node: &_| cluster.node(*node).is_some() && !run.world.atlas().damaged().contains(node);
        let node = nemesis.member(self.member).filter(|node| is_fit(node) && cluster.hold(*node))?;
        let (random, chore) = (run.world.stream("housekeeping", run.world.now_ns()), self.chore);
        let top = cluster.flag(node, "data-dir").unwrap_or_default();
        let mut site = Site { run: run.clone(), cluster: cluster.clone(), node, random, top };
        impairments.begin_of_member(node);
        SimRuntime::spawn_detached("housekeeping", async move {
            if site.random.below(8) == 0 {
                run.judge(site.start_second_process().await);
            }
            site.stop().await;
            run.judge(site.perform(chore).await);
            run.count(Counter::ChoresDone, 1);
            cluster.release(node);
            impairments.end_of_member(node);
        });
        Some(Effect::Struck)
    }
}

impl Site {
    async fn stop(&mut self) {
        if self.random.coin() {
            self.run.checks().on_stop(self.node.0);
            self.cluster.stop(self.node);
        } else {
            self.run.world.kill(self.node);
        }
        while self.run.world.is_alive(self.node) {
            self.run.world.sleep(POLL).await;
        }
        self.run.world.disk(self.node).edit(|tree| tree.sync());
    }

    /// Another process with the flags of the running member must find the directory locked.
    async fn start_second_process(&self) -> Checked {
        let (world, ended) = (&self.run.world, Arc::new(Mutex::new(String::new())));
        let (host, flags) =
            (self.cluster.host(world.add_node("second process")), self.cluster.flags(self.node));
        let (second, message) = (host.node, ended.clone());
        world.start(second, async move {
            let Ok(config) = spelling::plainly(&host, &flags) else { return };
            *lock(&message) = format!("{:?}", embedded::start(config).ended().await);
        });
        while world.is_alive(second) && world.is_alive(self.node) {
            world.sleep(POLL).await;
        }
        world.kill(second);
        let message = lock(&ended).clone();
        if world.is_alive(self.node)
            && !["in use by another process", "simulated"].iter().any(|it| message.contains(it))
        {
            violation!(MISTAKE, "a second process in the directory of {} ends with {message}", self.node);
        }
        Ok(())
    }
}
