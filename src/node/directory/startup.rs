//! Takes a member's folder from its first survey to the point where the member can open.

use std::io;

use super::flags::Flags;
use super::inventory::Contents;
use super::peers::Peers;
use super::plan::{Answers, Change, Plan, plan};
use super::pull;
use super::storage::{Imported, check_volumes};
use super::survey::{Data, Survey, survey};
use crate::legacy::format_1;
use crate::node::advice::Damage;
use crate::node::members::identity;
use crate::runtime::{Disk, Observation, Runtime};
use crate::store::checkpoint::discard_manifest;
use crate::store::codec::identity::Identity;
use crate::transport::tls::SecureNet;
use crate::types::OpenError;

/// One start of a member.
pub(crate) struct Startup<'a, R: Runtime> {
    flags: Flags<'a>,
    net: &'a SecureNet<R>,
    answers: Answers,
    changes: Vec<Change>,
}

/// A plan that is no question, and the survey that has led to it.
pub(crate) struct Decision(pub Plan, Survey);

/// A locked folder on which the member can open.
pub(crate) struct Ready<R: Runtime> {
    pub(in crate::node) identity: Identity,
    /// Whether the member goes on alone.
    pub(in crate::node) is_forced: bool,
    pub(in crate::node) imported: Option<Imported<R>>,
}

impl<'a, R: Runtime> Startup<'a, R> {
    /// `answers` are those that it need not ask for.
    pub fn new(flags: Flags<'a>, net: &'a SecureNet<R>, answers: Answers) -> Self {
        Startup { flags, net, answers, changes: Vec::new() }
    }

    /// Surveys the folder `disk` and plans. It writes nothing, so a refusal leaves the directory as it was. See
    /// [`survey`] for `log`.
    pub async fn decide(&mut self, disk: &R::Disk, log: Option<&R::Disk>) -> Result<Decision, OpenError> {
        let mut found = Box::pin(survey::<R>(disk, log)).await?;
        // The member reads them again, as it needs them.
        found.data.entries = Vec::new();
        loop {
            match plan(&found.inventory, self.flags, &self.answers, &self.changes)? {
                Plan::Ask(question) => {
                    let mut answers = std::mem::take(&mut self.answers);
                    self.peers(&found).ask(question, disk, &mut answers).await;
                    self.answers = answers;
                }
                plan => return Ok(Decision(plan, found)),
            }
        }
    }

    /// Carries out `decision` and the plans that follow it, in the folder `disk` whose files are in their places by now.
    /// `None` if the member has to be discarded.
    pub async fn carry_out(
        mut self,
        mut decision: Decision,
        disk: &R::Disk,
    ) -> Result<Option<Ready<R>>, OpenError> {
        lock::<R>(disk).await?;
        let (config, mut is_forced) = (self.flags.config, self.flags.config.force_new_cluster);
        let identity = loop {
            let Decision(plan, found) = decision;
            sometimes!(
                "a start rebuilds corrupt files",
                matches!(
                    plan,
                    Plan::Pull { .. }
                        | Plan::Change(Change::MendLog | Change::RestoreCopies | Change::DropCheckpoint)
                )
            );
            match plan {
                Plan::Ask(_) => unreachable!("a decision has all its answers"),
                Plan::Change(change) => {
                    make::<R>(&change, found.data, disk).await?;
                    self.changes.push(change);
                    self.answers = Answers::default();
                    decision = self.decide(disk, None).await?;
                }
                Plan::Discard => return Ok(None),
                Plan::Create => break identity::create_for::<R>(disk, self.net, config).await?,
                Plan::HandOver(successor) => {
                    sometimes!("a removed member that was added again starts on its old directory");
                    identity::hand_over::<R>(disk, successor, true).await?;
                    R::observe(Observation::Replaced);
                    break identity::take_possession(disk).await?;
                }
                Plan::Replace => break identity::take_possession(disk).await?,
                Plan::Pull { donors, refusal } => {
                    let requests = self.peers(&found).snapshot_requests(&donors);
                    Box::pin(pull::run::<R>(config, self.net, disk, &requests, refusal)).await?;
                    break identity::existing(disk).await?;
                }
                Plan::Open { is_forced: applies } => {
                    if is_forced && !applies {
                        tracing::warn!(
                            "--force-new-cluster is ignored, because the cluster has a quorum; remove the flag"
                        );
                    }
                    is_forced = applies;
                    break identity::existing(disk).await?;
                }
            }
        };
        Ok(Some(Ready { identity, is_forced, imported: None }))
    }

    /// Opens what a takeover from etcd has just written. Clients wait, so nothing is read again.
    pub async fn after_takeover(self, imported: Imported<R>, disk: &R::Disk) -> Result<Ready<R>, OpenError> {
        lock::<R>(disk).await?;
        let (identity, is_forced) = (identity::existing(disk).await?, self.flags.config.force_new_cluster);
        Ok(Ready { identity, is_forced, imported: Some(imported) })
    }

    fn peers<'b>(&'b self, found: &'b Survey) -> Peers<'b, R> {
        let Contents::Current(files) = &found.inventory.contents else {
            unreachable!("format 1 asks nobody")
        };
        Peers { net: self.net, config: self.flags.config, stored: files.member().expect("a member asks") }
    }
}

async fn lock<R: Runtime>(disk: &R::Disk) -> Result<(), OpenError> {
    check_volumes(disk).await?;
    identity::lock::<R>(disk).await
}

/// Makes a `change` with the `data` of the survey that has led to it.
async fn make<R: Runtime>(change: &Change, data: Data, disk: &R::Disk) -> Result<(), OpenError> {
    const FOUND: &str = "the survey has found what the plan uses";
    let (part, source, rebuilt) = match change {
        Change::LinkLog => return Ok(()),
        Change::Migrate(members) => {
            return Box::pin(format_1::migrate::<R>(disk, *data.format_1.expect(FOUND), members)).await;
        }
        Change::CompleteMigration { segments } => return format_1::complete(disk, *segments).await,
        Change::MendLog => {
            ("the write-ahead log", "its intact part", data.mended.expect(FOUND).write(disk).await)
        }
        Change::RestoreCopies => {
            ("the checkpoint", "its second copy", data.repair.expect(FOUND).run::<R>(disk).await)
        }
        Change::DropCheckpoint => {
            ("the checkpoint", "the log", discard_manifest(disk).await.map_err(io::Error::other))
        }
    };
    tracing::error!("{part} is corrupt and is being rebuilt from {source}; check the disk");
    rebuilt.map_err(|error| Damage::of(disk.display()).io(part, &error))
}
