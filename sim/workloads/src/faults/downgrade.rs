//! The two actions of an operator's downgrade. They only work in the right order, so they are for scripts.

use etched::runtime::Runtime;
use serde::{Deserialize, Serialize};
use sim_member::embedded::enable_downgrade;
use sim_world::SimRuntime;

use super::{Draw, Effect, Inject, Nemesis};

/// Asks a member to prepare the cluster for the previous version.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub struct EnableDowngrade {
    member: u32,
}

impl Inject for EnableDowngrade {
    fn draw(draw: &mut Draw<'_>) -> Self {
        EnableDowngrade { member: draw.member() }
    }

    fn inject(&self, nemesis: &Nemesis, _: u64) -> Option<Effect> {
        let node = nemesis.member(self.member)?;
        let open = nemesis.cluster.node(node)?;
        let world = nemesis.run.world.clone();
        let request = async move {
            if let Err(error) = enable_downgrade(&open, "3.6").await {
                world.log(node, || format!("the downgrade is refused: {error:?}"));
            }
        };
        nemesis.run.world.look(node, || SimRuntime::spawn("enable downgrade", request).detach());
        Some(Effect::Struck)
    }
}

/// Gives a member the previous version from its next start on.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub struct InstallOlder {
    member: u32,
}

impl Inject for InstallOlder {
    fn draw(draw: &mut Draw<'_>) -> Self {
        InstallOlder { member: draw.member() }
    }

    fn inject(&self, nemesis: &Nemesis, _: u64) -> Option<Effect> {
        nemesis.cluster.set_older(nemesis.member(self.member)?, true);
        Some(Effect::Struck)
    }
}
