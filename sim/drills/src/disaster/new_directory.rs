//! Commands that write the data directory of a new cluster, and the mistakes that all of them invite.

use std::collections::BTreeMap;
use std::ops::RangeInclusive;

use aws_lc_rs::digest::{SHA1_FOR_LEGACY_USE_ONLY, digest};
use etched::state::View;
use sim_check::restored::{Expectation, Image, LeasePrecision, ModelState};
use sim_check::{Checked, Violation, violation};
use sim_workloads::cluster::flags::initial_cluster;
use sim_workloads::cluster::{PEER_PORT, certificates};
use sim_workloads::counters::Counter;
use sim_world::{Files, NodeId};

use super::console::{Mishap, Output, SPACE, in_folder};
use super::operator::{MISTAKE, Operator, RUNBOOK};
use super::{Handover, Remains};

/// The folder that the commands write.
pub const NEW: &str = "new";

/// The state that a command must restore.
#[derive(Clone)]
pub enum Saved {
    /// That after the entry with this index.
    Snapshot(u64),
    /// That after one of these entries.
    Backup(RangeInclusive<u64>),
    Log(Box<ModelState>),
}

/// A command without the flags of a member.
#[derive(Clone)]
pub struct Restore {
    pub command: String,
    pub inputs: Files,
    pub saved: Saved,
    /// By how much the first start must raise the revision at least. `None` if it keeps it.
    pub raise: Option<i64>,
    /// The members of the new cluster.
    pub founders: Vec<NodeId>,
}

/// A directory that equals the model.
pub struct Verified {
    pub output: Output,
    view: View,
    /// The index of the old cluster's state in it.
    pub index: u64,
    cluster_id: u64,
}

impl Operator {
    /// `command` for all members, with one of the ways to raise or keep the revision.
    pub fn plan_restore(&mut self, command: &str, inputs: Files, saved: Saved) -> Restore {
        let (flags, raise) = self.pick(&[
            ("", Some(0)),
            ("--mark-compacted", Some(0)),
            ("--bump-revision=1", Some(1)),
            ("--bump-revision 5000 --mark-compacted", Some(5000)),
            ("--bump-revision=2000000000000000", Some(2_000_000_000_000_000)),
            ("--bump-revision=0", None),
            ("--bump-revision=0 --mark-compacted=false", None),
        ]);
        Restore {
            command: format!("{command} {flags}"),
            inputs,
            saved,
            raise,
            founders: self.cluster.members.clone(),
        }
    }

    /// The whole command for the member `node`.
    pub fn command_for(&self, restore: &Restore, node: NodeId) -> String {
        format!(
            "{} --data-dir={} --name={node} --initial-advertise-peer-urls={} --initial-cluster={} \
             --initial-cluster-token={}",
            restore.command,
            self.console.path(NEW),
            self.peer_url(node),
            initial_cluster(&self.world, &restore.founders),
            self.token(node).replace(' ', SPACE)
        )
    }

    pub fn peer_url(&self, node: NodeId) -> String {
        certificates::address(&self.world, node, PEER_PORT)
    }

    pub fn token(&self, node: NodeId) -> String {
        self.cluster.flag(node, "initial-cluster-token").unwrap_or_else(|| "etcd-cluster".to_owned())
    }

    /// etcd:CL9.
    pub fn member_id(&self, node: NodeId) -> u64 {
        let hash = digest(&SHA1_FOR_LEGACY_USE_ONLY, (self.peer_url(node) + &self.token(node)).as_bytes());
        hash.as_ref().first_chunk().map_or(0, |bytes| u64::from_be_bytes(*bytes))
    }

    /// Runs the command for the first founder. It may fail, but must not restore a wrong state.
    pub async fn attempt(&self, restore: &Restore) -> Result<Option<Verified>, Violation> {
        let node = restore.founders[0];
        let output = self.console.run(&self.command_for(restore, node), &restore.inputs, Mishap::None).await;
        if output.code == Some(1) && output.folder(NEW).is_empty() {
            return Ok(None);
        }
        self.verify(restore, node, output.expect_success(self.invariant)?).await.map(Some)
    }

    /// Writes the directory of `node`.
    pub async fn write(&self, restore: &Restore, node: NodeId) -> Result<Verified, Violation> {
        let output = self.console.run(&self.command_for(restore, node), &restore.inputs, Mishap::None).await;
        self.verify(restore, node, output.expect_success(self.invariant)?).await
    }

    /// Compares the directory that a command has written for `node` with the model.
    pub async fn verify(
        &self,
        restore: &Restore,
        node: NodeId,
        output: Output,
    ) -> Result<Verified, Violation> {
        let wrong =
            |error: String| Violation::new(self.invariant, format!("the restored state {error}; {output}"));
        let view = self.console.load(&output.folder(NEW)).await.map_err(wrong)?;
        let index = self.find(restore, &view).map_err(wrong)?;
        let members = view.members().into_iter().map(|it| (it.id, (it.peer_urls, it.is_learner)));
        let founders =
            restore.founders.iter().map(|it| (self.member_id(*it), (vec![self.peer_url(*it)], false)));
        let (members, founders): (BTreeMap<_, _>, BTreeMap<_, _>) = (members.collect(), founders.collect());
        if members != founders {
            return Err(wrong(format!("has the members {members:x?}, not {founders:x?}")));
        }
        let cluster_id = u64::from_str_radix(output.between("new cluster ", "."), 16).unwrap_or(0);
        // The id follows from members and data, so the data with which a restored cluster began gives its id again.
        let first = self.run.checks().ledger().range(..=index).next().map(|moment| moment.revision);
        if self.run.checks().known_cluster_id() == Some(cluster_id) && first != Some(view.revision()) {
            return Err(wrong("has the id of the old cluster".to_owned()));
        }
        if output.code == Some(0) {
            output.expect(&format!("member {node} ({:x})", self.member_id(node)))?;
            output.expect(&match restore.raise {
                Some(_) => format!("was {}. The first start raises it", view.revision()),
                None => format!("is {}, as", view.revision()),
            })?;
        }
        if restore.inputs.iter().any(|(path, bytes)| output.files.get(path) != Some(bytes)) {
            violation!(RUNBOOK, "a command changed its input: {output}");
        }
        self.run.count(Counter::RestoredStates, 1);
        Ok(Verified { output, view, index, cluster_id })
    }

    fn find(&self, restore: &Restore, view: &View) -> Result<u64, String> {
        use LeasePrecision::{Milliseconds, Seconds};
        let checks = self.run.checks();
        let (committed, ledger) = (checks.history().model(), checks.ledger());
        let (model, moments, precision) = match &restore.saved {
            Saved::Snapshot(index) => (committed, ledger.at(*index).into_iter().collect(), Seconds),
            Saved::Backup(indexes) => (committed, ledger.range(indexes.clone()).collect(), Milliseconds),
            Saved::Log(state) => (&state.store, vec![&state.moment], Milliseconds),
        };
        Ok(Expectation { model, moments, precision }.find_restored(view)?.position.index)
    }

    /// Writes the directories of all founders, after some mistakes. `other` restores another state.
    pub async fn restore_cluster(
        &mut self,
        remains: &Remains,
        restore: &Restore,
        other: Option<&Restore>,
    ) -> Result<Handover, Violation> {
        let node = restore.founders[0];
        let first = self.write(restore, node).await?;
        let mut disks = BTreeMap::from([(node, first.output.folder(NEW))]);
        for founder in &restore.founders[1..] {
            let next = self.write(restore, *founder).await?;
            if next.cluster_id != first.cluster_id {
                violation!(self.invariant, "{node} and {founder} got different cluster ids: {}", next.output);
            }
            disks.insert(*founder, next.output.folder(NEW));
        }
        self.check_checkpoint_dump(&disks[&node], &first.view).await?;
        self.make_mistakes(restore, &remains.disks[&node]).await?;
        for _ in 0..3 {
            self.interrupt(restore, first.output.disk_operations).await?;
        }
        let stranger = self.any_member();
        let directory = match other {
            Some(other) if self.random.coin() => {
                let written = self.write(other, stranger).await?;
                (written.view.digest() != first.view.digest()).then(|| written.output.folder(NEW))
            }
            _ => None,
        };
        self.start_stranger(&disks, stranger, directory.as_ref().unwrap_or(&remains.disks[&stranger]))
            .await?;
        self.start_with_wrong_directories(&disks).await?;
        let checks = self.run.checks();
        let state = match &restore.saved {
            Saved::Log(state) => (**state).clone(),
            _ => ModelState::at(
                checks.history().model(),
                checks.ledger().at(first.index).expect("it was found"),
            ),
        };
        let used = restore.raise.map(|by| checks.revision().max(first.view.revision() + by - 1));
        drop(checks);
        let state = state.restored(&Image::of(&first.view));
        Ok(Handover::restored(remains, (state, used), first.cluster_id, disks))
    }

    /// Wrong flags, forgotten flags, and the member's `old` directory as the new one.
    async fn make_mistakes(&mut self, restore: &Restore, old: &Files) -> Checked {
        let node = restore.founders[0];
        let command = self.command_for(restore, node);
        if restore.raise.is_some() {
            let flag = "--mark-compacted=false";
            self.refuse(flag, &format!("{command} {flag}"), &restore.inputs).await?;
        }
        for flags in [
            "--bump-revision=0 --mark-compacted",
            "--bump-revision=1 --mark-compacted=false",
            "--bump-revision=-1",
            "--bump-revision=9000000000000000000 --mark-compacted",
            "--name=stranger",
            "--datadir=new",
            "--name",
            "--data-dir=",
            "--wal-dir --name=a",
        ] {
            self.refuse(flags, &format!("{command} {flags}"), &restore.inputs).await?;
        }
        let mut files = restore.inputs.clone();
        files.insert(format!("{NEW}/notes.txt"), b"keep".to_vec());
        if self.random.coin() {
            files.extend(in_folder(NEW, old));
        }
        self.refuse("a directory that is not empty", &command, &files).await?;
        if self.cluster.members.len() > 1 && self.cluster.flag(node, "initial-cluster").is_some() {
            let bare = format!("{} --data-dir {}", restore.command, self.console.path(NEW));
            let directory = self.succeed(&bare, &restore.inputs).await?.folder(NEW);
            self.refuse_start("a directory that was restored without its flags", node, &directory).await?;
        }
        Ok(())
    }

    /// After a power cut or disk errors during the command, a member refuses the directory unless it is complete.
    async fn interrupt(&mut self, restore: &Restore, operations: u64) -> Checked {
        let cut = Mishap::PowerCut(operations.saturating_sub(self.random.log_uniform(1, operations)));
        let (mishap, node) = (self.pick(&[cut, cut, Mishap::DiskErrors]), restore.founders[0]);
        let output = self.console.run(&self.command_for(restore, node), &restore.inputs, mishap).await;
        let directory = output.folder(NEW);
        // Without any data, the member is like one that was not restored at all.
        let is_data = |path: &String| {
            ["/manifest", ".table", ".log", "/identity"].iter().any(|end| path.ends_with(end))
        };
        if !directory.keys().any(is_data) && output.code != Some(0) {
            return Ok(());
        }
        let started = self.start(node, &directory).await.map(drop);
        self.world.kill(node);
        match started {
            Err(reason) if output.code == Some(0) => {
                violation!(RUNBOOK, "{node} refuses to start ({reason}) after {output}")
            }
            Err(_) => self.run.count(Counter::MistakesRefused, 1),
            Ok(()) if directory.contains_key("member/identity") => {
                drop(self.verify(restore, node, output).await?)
            }
            Ok(()) => violation!(MISTAKE, "{node} started with only {:?} after {mishap:?}", directory.keys()),
        }
        Ok(())
    }
}
