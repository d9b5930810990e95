//! Faults of clocks. A changed rate lasts until another fault changes it or the run heals.

use std::time::Duration;

use serde::{Deserialize, Serialize};
use sim_world::NodeId;

use super::{Draw, Effect, Inject, Nemesis};

/// Rates of [`ClockRate`], in parts per million off the true rate.
const RATES_PPM: [i64; 8] = [-800_000, -600_000, -500_000, -100_000, -10_000, 10_000, 100_000, 1_000_000];
/// Greatest deviation of [`ClockDrift`], in either direction.
const MAX_DRIFT_PPM: u64 = 100_000;
/// A hundredth of the true rate.
const FROZEN_PPM: i64 = -990_000;

fn set_rate(nemesis: &Nemesis, member: u32, ppm: i64) -> Option<NodeId> {
    let node = nemesis.member(member)?;
    nemesis.run.checks().on_clock_rate(nemesis.run.world.now_ns(), node.0, ppm);
    nemesis.run.world.clock(node).set_rate_ppm(ppm);
    Some(node)
}

/// Gives a member's clock a wrong rate, between a fifth and twice the true one.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub struct ClockRate {
    member: u32,
    ppm: i64,
}

impl Inject for ClockRate {
    fn draw(draw: &mut Draw<'_>) -> Self {
        let member = draw.leader_or_member();
        ClockRate { member, ppm: *draw.random.pick(&RATES_PPM).unwrap_or(&0) }
    }

    fn inject(&self, nemesis: &Nemesis, _: u64) -> Option<Effect> {
        set_rate(nemesis, self.member, self.ppm)?;
        Some(Effect::Struck)
    }
}

/// Lets a member's clock drift by up to a tenth, as bad hardware may.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub struct ClockDrift {
    member: u32,
    ppm: i64,
}

impl Inject for ClockDrift {
    fn draw(draw: &mut Draw<'_>) -> Self {
        let ppm = draw.random.below(2 * MAX_DRIFT_PPM + 1) as i64 - MAX_DRIFT_PPM as i64;
        ClockDrift { member: draw.leader_or_member(), ppm }
    }

    fn inject(&self, nemesis: &Nemesis, _: u64) -> Option<Effect> {
        set_rate(nemesis, self.member, self.ppm)?;
        Some(Effect::Struck)
    }
}

/// Slows a member's clock down to a hundredth of the true rate.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub struct ClockFreeze {
    member: u32,
}

impl Inject for ClockFreeze {
    fn draw(draw: &mut Draw<'_>) -> Self {
        ClockFreeze { member: draw.leader_or_member() }
    }

    fn inject(&self, nemesis: &Nemesis, until_ns: u64) -> Option<Effect> {
        let node = set_rate(nemesis, self.member, FROZEN_PPM)?;
        let later = nemesis.clone();
        nemesis.run.world.call_at(until_ns, move |_| {
            if !later.run.is_over() {
                set_rate(&later, node.0, 0);
            }
        });
        Some(Effect::Struck)
    }
}

/// Moves a member's clocks: both forward, and the wall clock by a further signed amount.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub struct ClockJump {
    member: u32,
    forward_ms: u64,
    wall_clock_ms: i64,
}

impl Inject for ClockJump {
    fn draw(draw: &mut Draw<'_>) -> Self {
        let wall_clock_ms = draw.random.below(20_000) as i64 - 10_000;
        ClockJump { member: draw.member(), forward_ms: draw.random.below(3000), wall_clock_ms }
    }

    fn inject(&self, nemesis: &Nemesis, _: u64) -> Option<Effect> {
        let clock = nemesis.run.world.clock(NodeId(self.member));
        clock.jump_forward(Duration::from_millis(self.forward_ms));
        clock.jump_wall(self.wall_clock_ms * 1_000_000);
        nemesis.run.checks().on_clock_jump(nemesis.run.world.now_ns(), self.member);
        Some(Effect::Struck)
    }
}
