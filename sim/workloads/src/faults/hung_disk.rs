//! A disk that hangs, and `cluster:hung-disk`: its member says so and does not go on leading.

use std::time::Duration;

use etched::runtime::Runtime;
use serde::{Deserialize, Serialize};
use sim_check::Violation;
use sim_world::{NodeId, SimRuntime};

use super::{Draw, Effect, Inject, Nemesis};

const POLL: Duration = Duration::from_millis(100);

/// No operation of a member's log ends. Its checkpoint goes on, as with `--wal-dir`.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub struct HungDisk {
    member: u32,
}

impl Inject for HungDisk {
    fn draw(draw: &mut Draw<'_>) -> Self {
        HungDisk { member: draw.leader_or_member() }
    }

    fn inject(&self, nemesis: &Nemesis, until_ns: u64) -> Option<Effect> {
        let node = nemesis.member(self.member)?;
        nemesis.run.world.disk(node).hang();
        nemesis.run.checks().on_disk_hangs(node.0);
        nemesis.impair_until(node, until_ns, move |world| world.disk(node).end_faults());
        SimRuntime::spawn("hung disk", judge(nemesis.clone(), node)).detach();
        Some(Effect::Struck)
    }
}

/// Judges the member once it has had time to notice an append that hangs, unless another fault hits it.
async fn judge(Nemesis { run, cluster, .. }: Nemesis, node: NodeId) {
    let began_ns = run.world.now_ns();
    let log_end = || cluster.node(node).and_then(|open| open.inspect_log_end());
    let (first_end, mut appended_ns) = (log_end(), None);
    // If the others cannot elect a successor, only this leader can still commit, with their disks.
    let mut may_stay = false;
    loop {
        run.world.sleep(POLL).await;
        let is_hung = run.world.disk(node).is_hung() && run.checks().has_one_fault_since(node.0, began_ns);
        let Some(open) = cluster.node(node).filter(|_| is_hung && !run.is_over()) else { return };
        let now_ns = run.world.now_ns();
        may_stay |= run.checks().are_others_apart(node.0);
        if log_end() <= first_end {
            continue;
        }
        // docs/operate/members.md: three election timeouts and at least 3 s. A leader's quorum then expires.
        let election_ns = open.inspect_election_timeout().as_nanos() as u64;
        let limit_ns = 3 * election_ns.max(1_000_000_000) + 3 * election_ns / 2 + 500_000_000;
        if now_ns < *appended_ns.get_or_insert(now_ns) + limit_ns + run.timing.delay_ns() {
            continue;
        }
        let (is_stalled, leads) = run.world.look(node, || (open.inspect_stall(), open.leads()));
        may_stay |= open.inspect().members().iter().filter(|it| !it.is_learner).count() <= 1;
        if !is_stalled || leads && !may_stay {
            let what = if is_stalled { "still leads" } else { "does not say so" };
            let seconds = began_ns as f64 / 1e9;
            let message = format!("the disk of {node} has hung since {seconds:.3} s, but its member {what}");
            run.judge(Err(Violation::new("cluster:hung-disk", message)));
        }
        return;
    }
}
