//! Starts on a data directory in any state, with any flags and any answers of the other members.
//!
//! Each start ends, within a few plans, with an open member or a refusal of one line. Changes may be interrupted or have
//! no effect. No start loses an entry or runs against the word of the others, and a sound directory always opens.

use std::io::ErrorKind;

use etched::legacy::format_1::{Owner, Summary};
use etched::node::directory::flags::Flags;
use etched::node::directory::inventory::{Checkpoint, Contents, Copies, Files, Inventory};
use etched::node::directory::plan::{Answers, Change, Plan, Question, Verdict, plan};
use etched::node::directory::recovery::Recovery;
use etched::node::{InitialMember, NodeConfig};
use etched::raft::Objection;
use etched::state::members::id;
use etched::store::checkpoint::CheckpointError;
use etched::store::codec::CodecError;
use etched::store::codec::identity::Identity;
use etched::store::wal::{Recovered, WalError};
use etched::types::{LogPosition, Member, Vote};

use super::Input;

/// Three questions before and after each of six changes, and the last plan.
const MAX_PLANS: usize = 28;
/// Starts on one directory that faults may disturb.
const MAX_STARTS: usize = 6;
const DIRECTORY_ID: u64 = 7;

/// One input: directory after directory.
pub fn run(data: &[u8]) {
    let mut input = Input::new(data);
    while !input.is_empty() {
        let mut folder = Folder::new(&mut input);
        for _ in 0..1 + input.below(MAX_STARTS) {
            Start::new(&folder, &mut input).run(&mut folder, &mut input);
        }
        let is_repairable = folder.is_repairable();
        let last = Start::usual(&folder).run(&mut folder, &mut Input::new(&[]));
        assert!(last.is_some() || !is_repairable, "a start without faults has refused {folder:?}");
    }
}

/// A sound member, and each state of each part by itself.
pub fn seeds() -> Vec<Vec<u8>> {
    let varied = |(at, byte): (usize, u8)| (0..40).map(|it| if it == at { byte } else { 0 }).collect();
    (0..24).flat_map(|at| (1..16).step_by(2).map(move |byte| (at, byte))).map(varied).collect()
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Format {
    Current,
    /// The checkpoint is a database.
    Two,
    One,
    OneWithMovedLog,
    Switching,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Part {
    Intact,
    Missing,
    Corrupt,
    /// The log has a repair, or the checkpoint has copies.
    Mendable,
    Unreadable,
    Newer,
}

impl Part {
    fn new(input: &mut Input<'_>) -> Part {
        use Part::*;
        let rare = [Missing, Corrupt, Mendable, Mendable, Unreadable, Newer];
        if input.below(4) < 3 { Intact } else { input.pick(&rare) }
    }
}

/// What the folder of member 0 really holds.
#[derive(Debug)]
struct Folder {
    format: Format,
    size: usize,
    is_founder: bool,
    has_old_files: bool,
    identity: Part,
    log: Part,
    checkpoint: Part,
    /// The last indexes of the log, of its purged part and of the checkpoint.
    last: Option<u64>,
    purged: Option<u64>,
    saved: Option<u64>,
    copies: Copies,
    is_marked: bool,
    is_truncated: bool,
    is_taken_over: bool,
}

fn initial(number: usize) -> InitialMember {
    InitialMember { name: format!("m{number}"), peer_urls: vec![format!("http://m{number}:2380")] }
}

fn member(number: usize) -> Member {
    let InitialMember { name, peer_urls } = initial(number);
    let id = id::member_id(&peer_urls, "etcd-cluster");
    Member { id, name, peer_urls, directory: DIRECTORY_ID, ..Member::default() }
}

fn position(index: u64) -> LogPosition {
    LogPosition { term: 1, leader: 0, index }
}

fn codec_error(part: Part) -> CodecError {
    match part {
        Part::Newer => CodecError::Version { subject: "file", kind: 1, found: 9, known: 3 },
        _ => CodecError::Malformed { subject: "file", reason: "it is damaged".to_owned() },
    }
}

impl Folder {
    fn new(input: &mut Input<'_>) -> Folder {
        use Format::*;
        let last = input.pick(&[Some(9), Some(9), Some(5), Some(0), None]);
        let saved = input.pick(&[Some(7), Some(3), None]).filter(|_| last > Some(0));
        Folder {
            format: if input.below(4) < 3 {
                Current
            } else {
                input.pick(&[Two, One, OneWithMovedLog, Switching])
            },
            size: input.pick(&[3, 1, 2]),
            is_founder: input.below(4) < 3,
            has_old_files: input.below(16) == 15,
            identity: if input.below(3) < 2 { Part::Intact } else { Part::new(input) },
            log: Part::new(input),
            checkpoint: Part::new(input),
            last,
            purged: input.pick(&[None, Some(2), Some(5)]).filter(|_| last > Some(0)),
            saved,
            copies: input.pick(&[Copies::Complete, Copies::WithoutValues]),
            is_marked: saved.is_some() && input.below(8) == 7,
            is_truncated: input.below(8) == 7,
            is_taken_over: input.below(8) == 7,
        }
    }

    fn members(&self) -> Vec<Member> {
        (0..self.size).map(member).collect()
    }

    fn cluster_id(&self) -> u64 {
        let mut ids: Vec<u64> = self.members().iter().map(|member| member.id).collect();
        ids.sort_unstable();
        id::cluster_id(&ids)
    }

    /// The checkpoint's last index, if its files are there.
    fn saved(&self) -> Option<u64> {
        self.saved.filter(|_| self.checkpoint != Part::Missing)
    }

    fn has_log(&self) -> bool {
        self.log != Part::Missing && (self.last.is_some() || self.log != Part::Intact)
    }

    /// The last index that any of its files has.
    fn held(&self) -> Option<u64> {
        self.last.filter(|_| self.has_log()).max(self.saved())
    }

    fn has_sound_checkpoint(&self) -> bool {
        self.saved().is_none() || self.checkpoint == Part::Intact && !self.is_marked
    }

    /// Whether a member can run on it as it is.
    fn is_sound(&self) -> bool {
        let is_continued = !self.has_log() || self.purged <= self.saved();
        matches!(self.log, Part::Intact | Part::Missing) && self.has_sound_checkpoint() && is_continued
    }

    /// Whether its own files and willing peers are enough for a start.
    fn is_repairable(&self) -> bool {
        let has_log = self.last.is_some() && self.log == Part::Intact;
        let has_source = self.size > 1 || self.purged.is_none() && self.last >= self.saved;
        let is_rebuilt = self.format == Format::Current && has_source && self.checkpoint == Part::Corrupt;
        self.identity == Part::Intact && !self.is_truncated && has_log && (self.is_sound() || is_rebuilt)
    }

    fn survey(&self) -> Inventory {
        let contents = match self.format {
            Format::Current | Format::Two => Contents::Current(Box::new(self.files())),
            Format::OneWithMovedLog => Contents::Format1WithMovedLog,
            Format::Switching => Contents::HalfMigrated { segments: 1 },
            Format::One => Contents::Format1(Ok(Summary {
                owner: Owner { member_id: member(0).id, cluster_id: self.cluster_id() },
                voters: self.members().iter().map(|member| member.id).collect(),
                published: [(member(0).id, member(0).peer_urls)].into(),
                has_checkpoint: self.saved().is_some(),
                is_log_lost: self.log == Part::Missing,
            })),
        };
        Inventory { path: "data".to_owned(), contents }
    }

    fn files(&self) -> Files {
        let identity = Identity {
            member_id: member(0).id,
            cluster_id: self.cluster_id(),
            directory: DIRECTORY_ID,
            is_founder: self.is_founder,
            has_old_files: self.has_old_files,
            members: self.members(),
        };
        Files {
            identity: match self.identity {
                Part::Intact => Some(Ok(identity)),
                Part::Missing => None,
                part => Some(Err(codec_error(part))),
            },
            has_data: self.has_log() || self.saved().is_some(),
            checkpoint: self.checkpoint(),
            log: self.log(),
            has_segments: self.has_log(),
            is_log_mendable: self.log == Part::Mendable
                && (self.checkpoint == Part::Intact || self.saved().is_none()),
            members: if self.held().is_some() { self.members() } else { Vec::new() },
            recovery: Ok(self.is_truncated.then_some(Recovery::Truncated { is_alone: false })),
            is_taken_over: self.is_taken_over,
        }
    }

    fn log(&self) -> Result<Recovered, WalError> {
        let (file, there) =
            ("1.log".to_owned(), |index: Option<u64>| index.filter(|_| self.has_log()).map(position));
        let vote = there(self.last).map(|_| Vote { term: 1, voted_for: None, committed: false });
        let (purged, last) = (there(self.purged), there(self.last));
        match self.log {
            Part::Intact | Part::Missing => {
                Ok(Recovered { vote, committed: None, purged, last, incarnation: 1 })
            }
            Part::Corrupt | Part::Mendable => {
                Err(WalError::Corrupt { file, offset: 8, reason: "a bit".to_owned() })
            }
            Part::Unreadable => Err(WalError::Io { file, error: ErrorKind::TimedOut.into() }),
            Part::Newer => Err(WalError::Format { file, offset: 8, error: codec_error(Part::Newer) }),
        }
    }

    fn checkpoint(&self) -> Checkpoint {
        let (saved, file) = (self.saved().map(position), || "manifest".to_owned());
        let corrupt = |part| CheckpointError::Row { row: file(), error: codec_error(part) };
        let has_copies = saved.is_some() && self.checkpoint == Part::Mendable;
        Checkpoint {
            has_folder: self.last.is_some(),
            main_file: saved.map(|_| if self.format == Format::Two { "state.redb" } else { "manifest" }),
            applied: match self.checkpoint {
                _ if saved.is_none() => Ok(None),
                Part::Intact => Ok(saved),
                Part::Unreadable => {
                    Err(CheckpointError::Io { file: file(), error: ErrorKind::TimedOut.into() })
                }
                part => Err(corrupt(part)),
            },
            mark: saved
                .filter(|_| self.is_marked && self.checkpoint == Part::Intact)
                .map(|_| corrupt(Part::Corrupt)),
            listed: saved,
            copies: Ok(has_copies.then_some(self.copies)),
        }
    }

    fn make(&mut self, change: &Change) {
        let held = self.held();
        match change {
            Change::LinkLog => self.format = Format::One,
            Change::Migrate(members) => {
                assert_eq!(members.len(), self.size, "all members convert the first entry alike");
                self.format = Format::Two;
            }
            Change::CompleteMigration { .. } => self.format = Format::Two,
            Change::MendLog => {
                assert_eq!(self.log, Part::Mendable, "a log was cut unasked");
                self.log = Part::Intact;
                self.last = self.last.max(self.saved()).or(Some(0));
            }
            Change::RestoreCopies => {
                assert_eq!(self.checkpoint, Part::Mendable, "there are no copies");
                self.checkpoint = Part::Intact;
            }
            Change::DropCheckpoint => {
                assert_eq!(self.purged, None, "the log cannot replace the checkpoint");
                (self.saved, self.is_marked) = (None, false);
            }
        }
        assert!(self.held() >= held, "{change:?} has lost entries: {self:?}");
    }
}

/// The flags of one start, and the state of the other members meanwhile.
#[derive(Debug)]
struct Start {
    config: NodeConfig,
    runs_elsewhere: bool,
    verdict: Verdict,
    strangers: usize,
    has_donors: bool,
    is_added_again: bool,
}

impl Start {
    /// The member's own flags, in a cluster that accepts it.
    fn usual(folder: &Folder) -> Start {
        let config = NodeConfig::new("m0", (0..folder.size).map(initial).collect());
        Start {
            config,
            runs_elsewhere: false,
            verdict: Verdict::Quorum,
            strangers: 0,
            has_donors: true,
            is_added_again: false,
        }
    }

    fn new(folder: &Folder, input: &mut Input<'_>) -> Start {
        use Objection::*;
        let size = input.pick(&[folder.size, folder.size, 1, 4]);
        let name = if size > 1 && input.below(8) == 7 { "m1" } else { "m0" };
        let config = NodeConfig {
            joins_existing_cluster: input.below(4) == 3,
            force_new_cluster: input.below(4) == 3,
            replace_lost_member: input.below(4) == 3,
            ..NodeConfig::new(name, (0..size).map(initial).collect())
        };
        let verdict = match input.below(5) {
            0 | 1 => Verdict::Quorum,
            2 => input.pick(&[Verdict::Unknown, Verdict::OtherCluster]),
            _ => Verdict::End(input.pick(&[Removed, OldCopy, OtherDirectory])),
        };
        let (runs_elsewhere, strangers) = (input.below(8) == 7, input.pick(&[0, 0, 1, 2]));
        let has_donors = !input.coin();
        Start { config, runs_elsewhere, verdict, strangers, has_donors, is_added_again: has_donors }
    }

    /// The last plan, unless the start was refused or interrupted.
    fn run(&self, folder: &mut Folder, faults: &mut Input<'_>) -> Option<Plan> {
        let flags = Flags { config: &self.config, intended: &self.config.initial_cluster };
        let (mut answers, mut changes) = (Answers::default(), Vec::new());
        let drops_writes = faults.below(8) == 7;
        for _ in 0..MAX_PLANS {
            match plan(&folder.survey(), flags, &answers, &changes) {
                Err(refusal) => {
                    let text = refusal.to_string();
                    assert!(text.contains("; ") && !text.contains('\n'), "one line with a remedy: {text}");
                    return None;
                }
                Ok(Plan::Ask(question)) => self.answer(question, &mut answers),
                Ok(Plan::Change(change)) => {
                    if !drops_writes {
                        folder.make(&change);
                    }
                    if faults.below(4) == 3 {
                        return None;
                    }
                    changes.push(change);
                    answers = Answers::default();
                }
                Ok(last) => {
                    self.check(folder, &last);
                    return Some(last);
                }
            }
        }
        panic!("{self:?} does not end on {folder:?}");
    }

    fn answer(&self, question: Question, answers: &mut Answers) {
        let is_repeated = match question {
            Question::RunsElsewhere(_) => answers.runs_elsewhere.replace(self.runs_elsewhere).is_some(),
            Question::Standing(_) => answers.standing.replace(self.verdict).is_some(),
            Question::Strangers(_) => answers.strangers.replace(self.strangers).is_some(),
            Question::Donors(mut members, _) => {
                answers.standing = Some(self.verdict).filter(|verdict| matches!(verdict, Verdict::End(_)));
                members.retain(|_| self.has_donors);
                answers.donors.replace(members).is_some()
            }
            Question::Successor => {
                let successor = Identity {
                    member_id: 1,
                    cluster_id: 1,
                    directory: 0,
                    is_founder: false,
                    has_old_files: false,
                    members: Vec::new(),
                };
                let answer =
                    if self.is_added_again { Ok(successor) } else { Err("it is not listed".to_owned()) };
                answers.successor.replace(answer).is_some()
            }
        };
        assert!(!is_repeated, "a question was asked twice");
    }

    fn check(&self, folder: &Folder, last: &Plan) {
        let is_blank = folder.held() <= Some(0);
        let is_safe = match last {
            Plan::Ask(_) | Plan::Change(_) => unreachable!("the start goes on"),
            Plan::Create => folder.held().is_none() && folder.identity == Part::Missing,
            Plan::Discard => is_blank && folder.is_sound(),
            Plan::Replace => folder.has_old_files && !self.config.force_new_cluster,
            Plan::HandOver(_) => {
                let is_meant = self.config.name == "m0" && self.config.joins_existing_cluster;
                let is_gone = self.verdict == Verdict::End(Objection::Removed) && !self.runs_elsewhere;
                is_meant && is_gone && self.is_added_again && folder.is_sound()
            }
            Plan::Pull { .. } => {
                let is_accepted = !self.runs_elsewhere && !matches!(self.verdict, Verdict::End(_));
                let is_own = self.config.name == "m0" || folder.size == 1;
                let may_join = !folder.is_truncated && !self.config.force_new_cluster;
                is_accepted && is_own && may_join && !folder.is_sound() && folder.log == Part::Intact
            }
            Plan::Open { is_forced: true } => {
                let is_needed = matches!(self.verdict, Verdict::Unknown | Verdict::OtherCluster);
                let is_copy = self.config.name != "m0" && self.runs_elsewhere;
                let may_leave = folder.size == 1 || !is_blank && (is_needed || is_copy);
                self.config.force_new_cluster && folder.is_sound() && may_leave
            }
            Plan::Open { is_forced: false } => {
                let has_lost_log = !folder.has_log()
                    && (folder.saved().is_some() || folder.is_founder && folder.last.is_some());
                folder.is_sound()
                    && !folder.is_truncated
                    && !has_lost_log
                    && self.is_admitted(folder, is_blank)
            }
        };
        assert!(is_safe, "{last:?} by {self:?} on {folder:?}");
    }

    /// Whether nothing that the flags or the other members say speaks against the member.
    fn is_admitted(&self, folder: &Folder, is_blank: bool) -> bool {
        if folder.size == 1 {
            return self.strangers < 2;
        }
        let is_replaced = |objection| {
            // The cluster has never known this directory, which may hold the only copy of its data.
            self.config.replace_lost_member && (is_blank || objection != Objection::OtherDirectory)
        };
        let is_refused = matches!(self.verdict, Verdict::End(objection) if !is_replaced(objection));
        self.config.name == "m0" && !self.runs_elsewhere && !is_refused
    }
}
