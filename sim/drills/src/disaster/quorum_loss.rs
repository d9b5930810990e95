//! "After the loss of a quorum": `etched util recover` and `--force-new-cluster`.

use std::collections::BTreeMap;

use etched::types::LogPosition;
use sim_check::restored::ModelState;
use sim_check::{Checked, Violation, violation};
use sim_workloads::counters::Counter;
use sim_world::{Files, NodeId};

use super::console::{Output, in_folder};
use super::dumps::read_log;
use super::new_directory::{Restore, Saved};
use super::operator::{MISTAKE, Operator, RUNBOOK};
use super::{FORCE, Handover, Remains};

/// The directories that are left, on the operator's machine.
struct Survivors {
    /// `recover DIR...`.
    command: String,
    comparison: Output,
    /// The member with the newest log, and the state after it.
    newest: NodeId,
    state: ModelState,
}

impl Operator {
    pub async fn recover(&mut self, remains: &Remains) -> Result<Option<Handover>, Violation> {
        let Some(Survivors { command, comparison, newest, state }) = self.compare(remains).await? else {
            return Ok(None);
        };
        let mut restore = self.plan_restore(&command, comparison.files.clone(), Saved::Log(Box::new(state)));
        if self.random.below(3) > 0 {
            restore.founders = vec![newest];
        }
        let handover = self.restore_cluster(remains, &restore, None).await?;
        // A directory that has lost its identity still has its data.
        let mut inputs = restore.inputs.clone();
        inputs.remove(&format!("{newest}/member/identity"));
        self.write(&Restore { inputs, ..restore.clone() }, newest).await?;
        let (mixed, mut inputs) = (format!("{command} {}", self.console.path("other")), restore.inputs);
        self.refuse("a missing directory", &mixed, &inputs).await?;
        inputs.extend(in_folder("other", &handover.disks[&newest]));
        self.refuse("directories of two clusters", &mixed, &inputs).await?;
        Ok(Some(handover))
    }

    pub async fn force_new_cluster(&mut self, remains: &Remains) -> Result<Option<Handover>, Violation> {
        let Some(Survivors { comparison, newest, state, .. }) = self.compare(remains).await? else {
            return Ok(None);
        };
        let directory = comparison.folder(newest);
        self.cluster.set_flag(newest, FORCE, "true");
        if self.cluster.members.len() > 1 {
            self.refuse_start("an empty directory and --force-new-cluster", newest, &Files::new()).await?;
        }
        let open = self.must_start(newest, &directory).await?;
        let old = self.any_member();
        let leads_alone = || {
            let members = open.inspect().members();
            self.cluster.leader() == Some(newest) && members.iter().map(|it| it.id).eq([open.member_id()])
        };
        if !self.eventually(leads_alone).await {
            violation!(RUNBOOK, "{newest} does not lead alone after a start with --{FORCE}");
        }
        if old != newest && read_log(&remains.disks[&old]).last().is_some() {
            self.refuse_start(
                &format!("its old directory after --{FORCE} on {newest}"),
                old,
                &remains.disks[&old],
            )
            .await?;
            if !leads_alone() {
                violation!(MISTAKE, "the return of {old} has disturbed {newest}, which had removed it");
            }
        }
        Ok(Some(Handover::forced(remains, state, newest, directory)))
    }

    /// Copies some of the directories, repairs one in half of the runs, and asks which is the newest.
    async fn compare(&mut self, remains: &Remains) -> Result<Option<Survivors>, Violation> {
        let mut disks = remains.disks.clone();
        disks.retain(|_, directory| read_log(directory).last().is_some_and(|last| last.index > 0));
        if disks.is_empty() {
            return Ok(None);
        }
        self.start_with_wrong_directories(&disks).await?;
        let chosen = self.pick(&disks.keys().copied().collect::<Vec<_>>());
        disks.retain(|node, _| *node == chosen || self.random.below(3) > 0);
        for _ in 0..3 {
            let repaired = self.repair_log(chosen, &remains.disks[&chosen]).await?;
            disks.extend(repaired.filter(|_| self.random.below(5) == 0).map(|repaired| (chosen, repaired)));
        }
        let paths: Vec<String> = disks.keys().map(|node| self.console.path(node)).collect();
        let command = format!("recover {}", paths.join(" "));
        let files: Files = disks.iter().flat_map(|(node, directory)| in_folder(node, directory)).collect();
        let comparison = self.succeed(&command, &files).await?;
        if comparison.files != files {
            violation!(RUNBOOK, "a comparison changed the directories: {comparison}");
        }
        let mut states = BTreeMap::new();
        for (node, directory) in &disks {
            let Some(state) = self.state_after_log(*node, directory, &comparison).await? else {
                return Ok(None);
            };
            states.insert(*node, state);
        }
        let rank = |state: &ModelState| (state.moment.position.term, state.moment.position.index);
        let (best, named) = (states.values().map(rank).max(), comparison.between("The newest is ", ". "));
        let found = states
            .into_iter()
            .find(|(node, state)| self.console.path(node) == named && Some(rank(state)) == best);
        let Some((newest, state)) = found else {
            violation!(RUNBOOK, "the newest log ends at term and index {best:?}, but {comparison}");
        };
        self.check_advice(&comparison, disks.len(), newest)?;
        Ok(Some(Survivors { command, comparison, newest, state }))
    }

    /// The model's state after all entries in a directory, which the `comparison` must describe.
    async fn state_after_log(
        &self,
        node: NodeId,
        directory: &Files,
        comparison: &Output,
    ) -> Result<Option<ModelState>, Violation> {
        let entries = self.dump_log(directory).await?;
        let last = read_log(directory).last().max(self.checkpoint_end(directory).await?).unwrap_or_default();
        let checks = self.run.checks();
        let Some(state) = checks.ledger().after_log(checks.history().model(), &entries, last) else {
            sim_check::unjudged::note(
                "cluster:runbook",
                "gave up on an uncommitted entry that the model cannot replay",
            );
            return Ok(None);
        };
        let id = checks.member_ids().into_iter().find(|(own, _)| *own == node.0).map_or(0, |(_, id)| id);
        let (LogPosition { term, index, .. }, revision) = (last, state.moment.revision);
        comparison.expect(&format!(
            "{node}: member {id:x}, last log entry {index} of term {term}, revision {revision}\n"
        ))?;
        let is_committed = checks.ledger().at(index).is_some_and(|moment| moment.position.term == term);
        self.run.count(Counter::UncommittedLogsRecovered, u64::from(!is_committed));
        Ok(Some(state))
    }

    fn check_advice(&self, comparison: &Output, here: usize, newest: NodeId) -> Checked {
        let voters = self.cluster.members.len();
        let loss = if here * 2 > voters {
            "These members form a quorum".to_owned()
        } else {
            format!("Only {here} of {voters} voters")
        };
        comparison.expect(&loss)?;
        comparison.expect(&format!("--initial-advertise-peer-urls={} ", self.peer_url(newest)))
    }
}
