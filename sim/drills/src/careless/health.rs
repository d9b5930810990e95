//! Which members are certainly healthy, and so must serve if they are a quorum.

use std::collections::BTreeSet;

use super::machine::{FORCE, Machine, Service, Volume};
use super::site::Site;

impl Machine {
    /// The service of a member that is meant to run, has the right settings, and has the volume with which it last
    /// served here.
    pub fn healthy_service(&self) -> Option<Service> {
        let is_right = self.is_enabled && self.settings.slips.is_empty();
        self.volume.service.filter(|service| is_right && service.is_trusted && service.node == self.node())
    }
}

impl Site {
    /// The machines with healthy voters of `branch`, and the number of all its voters.
    pub(super) fn healthy_voters(&self, branch: u64) -> (Vec<usize>, usize) {
        let voters = &self.voters[&branch];
        let votes = |service: Service| service.place.branch == branch && voters.contains(&service.member_id);
        (
            self.all().filter(|at| self.machines[*at].healthy_service().is_some_and(votes)).collect(),
            voters.len(),
        )
    }

    /// The healthy members of each cluster in which they are a quorum.
    pub(super) fn healthy_quorums(&self) -> Vec<Vec<usize>> {
        let clusters = self.voters.keys().map(|branch| self.healthy_voters(*branch));
        clusters.filter(|(healthy, voters)| 2 * healthy.len() > *voters).map(|(healthy, _)| healthy).collect()
    }

    /// The members of the cluster that has served last, if all are healthy and running.
    pub(super) fn whole_cluster(&self) -> Option<Vec<usize>> {
        let branch = self.history.writes.values().next_back()?.place.branch;
        let (healthy, voters) = self.voters.contains_key(&branch).then(|| self.healthy_voters(branch))?;
        (healthy.len() == voters && healthy.iter().all(|at| self.is_ready(*at))).then_some(healthy)
    }

    pub(super) fn volumes(&mut self) -> impl Iterator<Item = &mut Volume> {
        let mounted = self.machines.iter_mut().map(|machine| &mut machine.volume);
        mounted.chain(self.shelf.iter_mut().map(|(volume, _)| volume))
    }

    /// A cluster may replace a member whose machine runs on another volume.
    pub(super) fn distrust_replaceable(&mut self) {
        if self.machines.iter().all(|machine| machine.settings.given("replace-lost-member").is_none()) {
            return;
        }
        let enabled = || self.machines.iter().filter(|machine| machine.is_enabled);
        let running: BTreeSet<u64> = enabled().filter_map(|machine| machine.volume.installation()).collect();
        let mounted: Vec<_> =
            enabled().map(|machine| (machine.node(), machine.volume.label.clone())).collect();
        for volume in self.volumes() {
            let Some(Service { node, place, .. }) = volume.service else { continue };
            let is_displaced =
                mounted.iter().any(|(machine, label)| *machine == node && *label != volume.label);
            if is_displaced && running.contains(&place.installation) {
                volume.distrust();
            }
        }
    }

    /// Call it before each start. No member can tell a volume's first start with `--force-new-cluster` from a
    /// deliberate one, which removes the other members. Only a running quorum of them must go on.
    pub(super) fn note_force(&mut self, at: usize) {
        let Machine { settings, volume, .. } = &mut self.machines[at];
        let is_forced = settings.given(FORCE).is_some();
        if std::mem::replace(&mut volume.was_forced, is_forced) || !is_forced {
            return;
        }
        volume.is_recovered = true;
        volume.distrust();
        let quorums = self.healthy_quorums().into_iter();
        let live = quorums.filter(|quorum| quorum.iter().all(|at| self.is_ready(*at))).flatten();
        let live: Vec<String> = live.map(|at| self.machines[at].volume.label.clone()).collect();
        for volume in self.volumes() {
            volume.is_disowned = true;
            if !live.contains(&volume.label) {
                volume.distrust();
            }
        }
    }
}
