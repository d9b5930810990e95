//! Decides what a start does with a member's folder, or refuses it. Pure.
//!
//! The rules apply in this order: the format, the identity, damage, the flags, and the answers of the other members.

use super::flags::Flags;
use super::inventory::{Contents, Copies, Files, Inventory, Stored};
use super::recovery::Recovery;
use crate::legacy::format_2;
use crate::node::advice::{self, Damage};
use crate::node::members::is_replaceable;
use crate::raft::Objection;
use crate::state::members::id;
use crate::store::codec::identity::Identity;
use crate::types::{Member, OpenError};

/// The next step of a start. The member opens after each of the last five.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Plan {
    /// Asks the other members, and plans again.
    Ask(Question),
    /// Changes the files, and surveys them again.
    Change(Change),
    /// Empties the folder and starts again: it has no data, only the ID of a start with other flags.
    Discard,
    /// Writes the identity of a new member.
    Create,
    /// Gives the folder to this member, which was added in the place of the removed one, and goes on as `Replace`.
    HandOver(Identity),
    /// Moves aside the files of the member that this one has replaced.
    Replace,
    /// Replaces the corrupt checkpoint by the state of another member.
    Pull {
        /// The members that accept this one.
        donors: Vec<Member>,
        /// The error of the start if none of them sends its state.
        refusal: OpenError,
    },
    /// Leaves the files as they are.
    Open {
        /// Whether `--force-new-cluster` applies. It does not if the cluster has a quorum.
        is_forced: bool,
    },
}

/// A change that loses no data, and that can be repeated after a crash.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Change {
    /// Links the folder to its log, as each start does before it writes.
    LinkLog,
    /// Converts format 1, for a cluster with these first members.
    Migrate(Vec<Member>),
    /// Completes that conversion.
    CompleteMigration {
        /// The number of segments that the log must have.
        segments: u64,
    },
    /// Replaces the log by its intact part.
    MendLog,
    /// Restores the damaged parts of the checkpoint from their second copies.
    RestoreCopies,
    /// Gives up the damaged checkpoint, because the log still has all entries.
    DropCheckpoint,
}

/// What a plan needs to know from the other members. Each has its field in [`Answers`].
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Question {
    /// Does another process run as this member?
    RunsElsewhere(Patience),
    /// What do the others say of this member?
    Standing(Patience),
    /// How many of these belong to another cluster?
    Strangers(Vec<Member>),
    /// Which of these accept this member? If [`Patience::Long`], they may be starting too.
    Donors(Vec<Member>, Patience),
    /// Was a new member added at the URLs of this removed one, and can the folder hold both?
    Successor,
}

/// How long a question waits for members that do not answer.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Patience {
    /// The member goes on without an answer, and the others refuse it later if they have a reason.
    Short,
    /// Silence would lead to a wrong decision.
    Long,
}

/// The answers to the questions so far.
#[derive(Clone, Debug, Default)]
pub struct Answers {
    /// See [`Question::RunsElsewhere`].
    pub runs_elsewhere: Option<bool>,
    /// See [`Question::Standing`].
    pub standing: Option<Verdict>,
    /// See [`Question::Strangers`].
    pub strangers: Option<usize>,
    /// See [`Question::Donors`], which sets `standing` too.
    pub donors: Option<Vec<Member>>,
    /// See [`Question::Successor`]. Its error is the reason in words.
    pub successor: Option<Result<Identity, String>>,
}

/// What the other members say of this one.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Verdict {
    /// It can never take part again.
    End(Objection),
    /// With those that accept it, the cluster has a quorum.
    Quorum,
    /// They belong to another cluster.
    OtherCluster,
    /// Too few have answered, or the refusals may pass.
    Unknown,
}

/// The next step for the folder that was `found`. `changes` are those that this start has made. Errors: the refusal.
pub fn plan(
    found: &Inventory,
    flags: Flags<'_>,
    answers: &Answers,
    changes: &[Change],
) -> Result<Plan, OpenError> {
    let plan = match (Planner { path: &found.path, flags, answers, changes }).decide(&found.contents) {
        Ok(plan) => plan,
        Err(Stop::Ask(question)) => Plan::Ask(question),
        Err(Stop::Refuse(refusal)) => return Err(refusal),
    };
    if let Plan::Change(change) = &plan {
        assert!(!changes.contains(change), "a start makes each change once, so it ends");
    }
    if let Contents::Current(files) = &found.contents {
        assert_keeps_data(files, &plan);
    }
    Ok(plan)
}

fn assert_keeps_data(files: &Files, plan: &Plan) {
    let (identity, member) = (files.identity.as_ref(), files.member());
    let is_whole = member.is_some() && !files.needs_checkpoint();
    match plan {
        Plan::Ask(_) => assert!(member.is_some(), "only a member with its log introduces itself"),
        Plan::Create => assert!(identity.is_none() && !files.has_data, "no member is created over another"),
        Plan::Discard => {
            assert!(is_whole && member.is_some_and(|it| it.is_blank()), "no entry of a leader is discarded");
        }
        Plan::Replace => {
            let is_handed_over = matches!(identity, Some(Ok(Identity { has_old_files: true, .. })));
            assert!(is_handed_over, "only the files of a replaced member are moved aside");
        }
        Plan::HandOver(_) => assert!(is_whole, "only files that fit together are handed over"),
        Plan::Change(Change::MendLog) => assert!(files.is_log_mendable, "a mended log lacks no entry"),
        Plan::Change(Change::DropCheckpoint) => {
            let has_all = |it: Stored<'_>| it.log.purged.is_none() && it.log.last.is_some();
            assert!(!is_whole && member.is_some_and(has_all), "only a whole log replaces a checkpoint");
        }
        Plan::Change(_) | Plan::Pull { .. } => {
            assert!(member.is_some() && !is_whole, "only a checkpoint that is of no use is replaced");
        }
        Plan::Open { .. } => assert!(is_whole, "a member opens only on files that fit together"),
    }
}

/// Why the rules have not come to a step.
enum Stop {
    Ask(Question),
    Refuse(OpenError),
}

impl From<OpenError> for Stop {
    fn from(refusal: OpenError) -> Self {
        Stop::Refuse(refusal)
    }
}

struct Planner<'a> {
    path: &'a str,
    flags: Flags<'a>,
    answers: &'a Answers,
    changes: &'a [Change],
}

impl Planner<'_> {
    fn decide(&self, contents: &Contents) -> Result<Plan, Stop> {
        let conversion = match contents {
            Contents::Current(files) => return self.by_identity(files),
            Contents::Format1WithMovedLog => Change::LinkLog,
            Contents::HalfMigrated { segments } => Change::CompleteMigration { segments: *segments },
            Contents::Format1(summary) => {
                let (summary, founders) = (summary.as_ref().map_err(Clone::clone)?, self.flags.founders());
                Change::Migrate(summary.first_members(self.path, &founders, &self.flags.config.name)?)
            }
        };
        let unchanged =
            || Damage::of(self.path).io("the files of format 1", &"their migration had no effect");
        Ok(self.once(conversion).ok_or_else(unchanged)?)
    }

    /// `None` if the change was made already, and has not helped.
    fn once(&self, change: Change) -> Option<Plan> {
        (!self.changes.contains(&change)).then_some(Plan::Change(change))
    }

    fn by_identity(&self, files: &Files) -> Result<Plan, Stop> {
        let (config, damage) = (self.flags.config, Damage::of(self.path));
        match &files.identity {
            None if files.has_data => Err(damage.no_identity().into()),
            None => {
                self.check_unforced(!config.joins_existing_cluster && config.initial_cluster.len() == 1)?;
                Ok(Plan::Create)
            }
            Some(Err(error)) => Err(damage.identity(error).into()),
            Some(Ok(identity)) if identity.has_old_files => {
                self.check_unforced(false).map(|()| Plan::Replace)
            }
            Some(Ok(identity)) => self.by_damage(files, identity),
        }
    }

    fn by_damage(&self, files: &Files, identity: &Identity) -> Result<Plan, Stop> {
        let own = files.members.iter().chain(&identity.members).find(|it| it.id == identity.member_id);
        // Otherwise the directory may be a copy of that of a healthy member.
        let own = own.filter(|own| self.flags.describe(own));
        let damage = Damage { path: self.path.to_owned(), member: own.map(|own| self.flags.named(own)) };
        let (checkpoint, log) = (&files.checkpoint, files.log.as_ref());
        let fault = checkpoint.fault();
        let refusal = fault.map(|error| damage.checkpoint(error, checkpoint.main_file.zip(log.ok())));
        let refusal = refusal.or_else(|| files.missing_entries(&damage));
        let Some(refusal) = refusal else {
            let stored = files.member().expect("the identity and the log are intact");
            check_log(files, &stored, &damage, self.flags.config.force_new_cluster)?;
            let plan = self.by_flags(files, &stored)?;
            if let Plan::Open { is_forced } = plan {
                check_log(files, &stored, &damage, is_forced)?;
            }
            return self.check_recovery(files, plan);
        };
        if fault.is_some_and(|error| !error.is_corruption()) {
            return Err(refusal.into());
        }
        let rebuild = match (log, files.member()) {
            (Err(error), _) if error.is_inconclusive() => return Err(damage.log(error).into()),
            (Err(_), _) => self.once(Change::MendLog).filter(|_| files.is_log_mendable),
            (_, Some(stored))
                if stored.log.last.is_some() && checkpoint.main_file != Some(format_2::FILE) =>
            {
                self.rebuild(files, &stored, &refusal)?
            }
            _ => None,
        };
        self.check_recovery(files, rebuild.ok_or(refusal)?)
    }

    /// Chooses the source of a new checkpoint that loses nothing, and among those the cheapest.
    fn rebuild(&self, files: &Files, stored: &Stored<'_>, refusal: &OpenError) -> Result<Option<Plan>, Stop> {
        // The directory may be a copy of that of a healthy member.
        let is_meant =
            stored.own().is_some_and(|own| self.flags.describe(own) || stored.others().count() == 0);
        if !is_meant || self.runs_elsewhere(Patience::Long)? {
            return Ok(None);
        }
        let copies = files.checkpoint.copies.as_ref();
        let from_copies = self.once(Change::RestoreCopies).filter(|_| copies.is_ok_and(Option::is_some));
        if from_copies.is_some() && copies.is_ok_and(|it| *it == Some(Copies::Complete)) {
            return Ok(from_copies);
        }
        // A log that was cut, or put back from a copy, ends before the checkpoint.
        let is_in_log =
            stored.log.purged.is_none() && files.checkpoint.listed.is_none_or(|it| it.index < stored.held());
        let local = self.once(Change::DropCheckpoint).filter(|_| is_in_log).or(from_copies);
        let others = self.flags.possible_peers(stored);
        if !others.is_empty() && !self.flags.config.force_new_cluster {
            let patience = if local.is_some() { Patience::Short } else { Patience::Long };
            let donors = self.answers.donors.clone().ok_or(Stop::Ask(Question::Donors(others, patience)))?;
            if matches!(self.answers.standing, Some(Verdict::End(_))) {
                return Ok(None);
            } else if !donors.is_empty() {
                return Ok(Some(Plan::Pull { donors, refusal: refusal.clone() }));
            }
        }
        match copies {
            Err(error) if local.is_none() => Err(Damage::of(self.path).checkpoint(error, None).into()),
            _ => Ok(local),
        }
    }

    /// A member with peers that has lost the end of its log goes on only at the operator's word.
    fn check_recovery(&self, files: &Files, plan: Plan) -> Result<Plan, Stop> {
        let damage = Damage::of(self.path);
        match (&plan, &files.recovery) {
            (Plan::Open { .. } | Plan::Pull { .. }, Err(error)) => {
                Err(damage.io(Recovery::PATH, error).into())
            }
            (
                Plan::Open { is_forced: false } | Plan::Pull { .. },
                Ok(Some(Recovery::Truncated { is_alone: false })),
            ) => Err(damage.truncated().into()),
            _ => Ok(plan),
        }
    }

    fn by_flags(&self, files: &Files, stored: &Stored<'_>) -> Result<Plan, Stop> {
        let is_forced = self.flags.config.force_new_cluster;
        if is_forced {
            self.check_forced(stored)?;
            if self.may_go_on_alone(stored)? {
                return Ok(Plan::Open { is_forced });
            }
        }
        self.flags.check_member(self.path, stored)?;
        self.flags.check_first_start(self.path, stored)?;
        if self.flags.have_other_founders(stored) {
            return Ok(Plan::Discard);
        }
        match stored.others().next() {
            None => self.check_alone(stored).map(|()| Plan::Open { is_forced: false }),
            Some(_) => self.ask_cluster(files, stored),
        }
    }

    /// Refuses `--force-new-cluster` for a member without data, unless it begins a cluster by itself anyway.
    fn check_unforced(&self, is_only_founder: bool) -> Result<(), Stop> {
        if !self.flags.config.force_new_cluster || is_only_founder {
            return Ok(());
        }
        Err(Stop::Refuse(OpenError::Config(format!(
            "--force-new-cluster: data directory {} has no data to continue from; specify the --data-dir of a \
             member that has data, or remove the flag",
            self.path
        ))))
    }

    /// A member can go on alone only if its own data lists it.
    fn check_forced(&self, stored: &Stored<'_>) -> Result<(), Stop> {
        let (path, id) = (self.path, stored.identity.member_id);
        if stored.is_blank() {
            return self.check_unforced(stored.is_only_founder());
        }
        if stored.is_listed {
            return Ok(());
        }
        Err(Stop::Refuse(OpenError::Config(format!(
            "--force-new-cluster: member {id:x} in data directory {path} was removed from its cluster, or has not \
             received all data yet; use another member, or {}",
            advice::recover(path)
        ))))
    }

    /// False if the other members go on, with this one or without it.
    fn may_go_on_alone(&self, stored: &Stored<'_>) -> Result<bool, Stop> {
        let Some(own) = stored.own().filter(|_| stored.others().next().is_some()) else { return Ok(true) };
        // A copy that becomes a cluster of its own takes nothing from the member that it was made of.
        if !self.flags.advertise(own) && self.runs_elsewhere(Patience::Long)? {
            return Ok(true);
        }
        Ok(matches!(self.standing(Patience::Long)?, Verdict::OtherCluster | Verdict::Unknown))
    }

    /// Refuses the directory of a cluster that was founded with one member, if the flags describe a member of a running
    /// one. The flags of a recovered member may name its former cluster.
    fn check_alone(&self, stored: &Stored<'_>) -> Result<(), Stop> {
        let own_id = stored.identity.member_id;
        let question = || Stop::Ask(Question::Strangers(self.flags.possible_peers(stored)));
        let is_founded_alone = stored.identity.cluster_id == id::cluster_id(&[own_id]);
        if is_founded_alone && self.answers.strangers.ok_or_else(question)? > 1 {
            return Err(OpenError::Damaged(advice::lost_data(own_id, None)).into());
        }
        Ok(())
    }

    /// Refuses a member that its cluster does not accept. Discards what an earlier attempt to join has left.
    fn ask_cluster(&self, files: &Files, stored: &Stored<'_>) -> Result<Plan, Stop> {
        let (config, id) = (self.flags.config, stored.identity.member_id);
        let wrong_directory = |own: &Member| {
            let fault = self.flags.belongs_to(self.path, own);
            OpenError::Config(format!("{fault}, or with an empty one if it is a new member"))
        };
        // A member's own URL may drop packets until it serves, which must not delay every restart.
        if let Some(own) = stored.own()
            && self.runs_elsewhere(if self.flags.advertise(own) {
                Patience::Short
            } else {
                Patience::Long
            })?
        {
            return Err(wrong_directory(own).into());
        }
        let own = stored.own().map(|own| self.flags.named(own));
        let is_leftover = config.joins_existing_cluster && stored.is_blank();
        let not_meant = stored.own().filter(|own| own.is_started() && !self.flags.describe(own));
        let listed = stored.own().map_or(0, |own| own.directory);
        let is_replaced = |objection| {
            config.replace_lost_member
                && (stored.is_blank() || is_replaceable(objection, listed, stored.identity.directory))
        };
        let open = Ok(Plan::Open { is_forced: false });
        let refusal = match (self.standing(Patience::Short)?, not_meant) {
            // The proposer may not answer yet, and the other cluster may be left from an earlier takeover.
            (Verdict::OtherCluster, _) if files.is_taken_over => return open,
            (Verdict::End(Objection::Removed) | Verdict::OtherCluster, _) if is_leftover => {
                return Ok(Plan::Discard);
            }
            (Verdict::End(_), Some(other)) => wrong_directory(other),
            (Verdict::End(objection), _) if is_replaced(objection) => return open,
            (Verdict::End(Objection::Removed), _)
                if config.joins_existing_cluster && !config.force_new_cluster =>
            {
                match self.answers.successor.as_ref().ok_or(Stop::Ask(Question::Successor))? {
                    Ok(successor) => return Ok(Plan::HandOver(successor.clone())),
                    Err(reason) => OpenError::Config(format!(
                        "{}; it cannot rejoin in this directory: {reason}",
                        advice::removed(id, own.as_ref())
                    )),
                }
            }
            (Verdict::End(Objection::Removed), _) => OpenError::Config(advice::removed(id, own.as_ref())),
            (Verdict::End(_), _) => OpenError::Damaged(advice::lost_data(id, own.as_ref())),
            (Verdict::Quorum | Verdict::OtherCluster | Verdict::Unknown, _) => return open,
        };
        Err(refusal.into())
    }

    fn runs_elsewhere(&self, patience: Patience) -> Result<bool, Stop> {
        self.answers.runs_elsewhere.ok_or(Stop::Ask(Question::RunsElsewhere(patience)))
    }

    fn standing(&self, patience: Patience) -> Result<Verdict, Stop> {
        self.answers.standing.ok_or(Stop::Ask(Question::Standing(patience)))
    }
}

/// Refuses a member whose log is gone, because acknowledged writes may be lost. One that `is_forced` to go on alone
/// continues behind its checkpoint.
fn check_log(files: &Files, stored: &Stored<'_>, damage: &Damage, is_forced: bool) -> Result<(), OpenError> {
    let is_lost = match stored.applied {
        Some(_) => stored.log.last.is_none() && stored.log.vote.is_none() && !is_forced,
        // A founder creates the checkpoint's folder after its log, and would begin an empty cluster again.
        None => !files.has_segments && stored.identity.is_founder && files.checkpoint.has_folder,
    };
    if is_lost { Err(damage.no_log(stored.applied.is_some())) } else { Ok(()) }
}
