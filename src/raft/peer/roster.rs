//! The members that this one exchanges messages with: their addresses and data directories.
//!
//! The replicated member list decides. Two things are known earlier: addresses in log entries that are not
//! applied yet, because a new leader may need those members for its first commit, and the data directories
//! of members that have not published themselves (`contacts`).

use std::collections::{BTreeMap, BTreeSet};
use std::io;
use std::sync::{Mutex, MutexGuard};

use bytes::Bytes;

use super::accepted::AcceptedConnections;
use super::callbacks::Callbacks;
use super::contacts::Contacts;
use super::incarnations::Incarnations;
use super::objections::{OLD_COPY, Objection, STRANGERS};
use super::traffic::TrafficByMember;
use crate::runtime::channel::watch;
use crate::runtime::{Runtime, lock};
use crate::state::Members;
use crate::store::codec::envelope;
use crate::store::codec::peer::{DataDirectory, EndReason, Hello};
use crate::types::{Command, Member, MemberChange, Url};

/// See the head of this file.
pub(in crate::raft) struct Roster<R: Runtime> {
    /// Random id of this member's data directory.
    own_directory: u64,
    /// The index below which this member holds all log entries now.
    held: Box<dyn Fn() -> u64 + Send + Sync>,
    /// Whether this member has no data now.
    is_blank: Box<dyn Fn() -> bool + Send + Sync>,
    origin: Origin,
    known: Mutex<Known>,
    contacts: Contacts<R>,
    /// The connections that other members have opened.
    pub(super) accepted: AcceptedConnections,
    /// The connections that they have opened for this member's use.
    pub(super) callbacks: Callbacks<R>,
    /// The processes at the other end of all connections.
    pub(super) incarnations: Incarnations,
    /// The traffic with each member.
    pub traffic: TrafficByMember,
    /// What other members have said against this one at the last handshake, by their ids.
    pub(super) objections: watch::Sender<BTreeMap<u64, Objection>>,
}

/// How this member's data directory began.
pub(in crate::raft) struct Origin {
    /// The members of the cluster at that time.
    pub members: BTreeSet<u64>,
    /// Whether a leader has continued a restored log, of which no checkpoint has been saved yet.
    pub has_left_restore: Box<dyn Fn() -> bool + Send + Sync>,
}

#[derive(Default)]
struct Known {
    /// The replicated member list.
    members: Members,
    /// Index of the last applied log entry.
    applied: Option<u64>,
    /// Addresses in log entries that are not applied yet, with the index of the entry. Another leader may replace it.
    appended: BTreeMap<u64, (u64, Vec<String>)>,
    /// While this member leads: the index below which each other member has acknowledged the log.
    acknowledged: BTreeMap<u64, u64>,
    claim: Option<Claim>,
}

/// What a running cluster that this member does not know has at its address.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(in crate::raft) enum Claim {
    /// A member that has not started yet.
    Expected,
    /// A member with another data directory.
    Started,
}

/// A refusal of another member.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(in crate::raft) struct Refused {
    /// Whether that member must end.
    pub end: Option<EndReason>,
    /// The reason in words. It names no ids, because unknown clients may receive it.
    pub reason: String,
}

impl Refused {
    pub fn because(reason: impl Into<String>) -> Self {
        Refused { end: None, reason: reason.into() }
    }
}

/// The addresses of a member, if it has any.
fn addresses(member: &Member) -> Option<Vec<String>> {
    let all = member.peer_urls.iter().map(|url| Url::of_address(url).address());
    (!member.peer_urls.is_empty()).then(|| all.collect())
}

impl<R: Runtime> Roster<R> {
    /// `disk` is this member's data directory with the id `own_directory`. See the fields.
    pub async fn open(
        disk: R::Disk,
        own_directory: u64,
        held: impl Fn() -> u64 + Send + Sync + 'static,
        is_blank: impl Fn() -> bool + Send + Sync + 'static,
        origin: Origin,
    ) -> io::Result<Self> {
        let (contacts, (objections, _)) = (Contacts::open(disk).await?, watch::channel(BTreeMap::new()));
        let (known, accepted, callbacks, traffic) = Default::default();
        let incarnations = Incarnations::default();
        Ok(Roster {
            own_directory,
            held: Box::new(held),
            is_blank: Box::new(is_blank),
            origin,
            known,
            contacts,
            accepted,
            callbacks,
            incarnations,
            traffic,
            objections,
        })
    }

    /// What this member says of its data directory.
    pub fn own_directory(&self) -> DataDirectory {
        DataDirectory { id: self.own_directory, held: (self.held)() }
    }

    pub(super) fn is_blank(&self) -> bool {
        (self.is_blank)()
    }

    fn known(&self) -> MutexGuard<'_, Known> {
        lock(&self.known)
    }

    /// Notes the addresses in a command that was appended to the log, or read from it, together with a membership.
    pub fn appended(&self, index: u64, command: &Bytes) {
        let Ok(envelope) = envelope::decode(command) else { return };
        let Command::Members(change) = envelope.command else { return };
        let mut known = self.known();
        if known.applied >= Some(index) {
            return;
        }
        let mut note =
            |member: &Member| known.appended.extend(addresses(member).map(|all| (member.id, (index, all))));
        match change {
            MemberChange::Bootstrap(members) => members.iter().for_each(note),
            MemberChange::Add(member) | MemberChange::Replace { member, .. } => note(&member),
            MemberChange::Update { id, peer_urls } => note(&Member { id, peer_urls, ..Member::default() }),
            MemberChange::Remove(_) | MemberChange::Promote(_) | MemberChange::KeepOnly(_) => {}
        }
    }

    /// Notes the members of the cluster that this member joins.
    pub fn joined(&self, members: &[Member]) {
        let addresses = members.iter().filter_map(|member| Some((member.id, (u64::MAX, addresses(member)?))));
        self.known().appended.extend(addresses);
    }

    /// Notes the member list after log entries were applied or a snapshot was installed.
    pub fn applied(&self, members: &Members, index: Option<u64>) {
        let mut known = self.known();
        known.applied = index;
        if !known.members.is_same(members) {
            known.members = members.clone();
            known.appended.retain(|id, _| members.get(*id).is_none() && !members.is_removed(*id));
        }
        known.appended.retain(|_, (appended, _)| Some(*appended) > index);
    }

    /// The addresses of a member, at least one. `None` if it is unknown or was removed.
    pub fn addresses(&self, id: u64) -> Option<Vec<String>> {
        let known = self.known();
        known.appended.get(&id).map(|(_, all)| all.clone()).or_else(|| addresses(known.members.get(id)?))
    }

    /// Ids of all members, those in log entries that are not applied yet included.
    pub fn ids(&self) -> BTreeSet<u64> {
        let known = self.known();
        known.members.iter().map(|member| member.id).chain(known.appended.keys().copied()).collect()
    }

    /// Whether the member was removed from the cluster.
    pub fn is_removed(&self, id: u64) -> bool {
        self.known().members.is_removed(id)
    }

    /// Id of a member's data directory; 0 if it is unknown.
    pub async fn directory(&self, id: u64) -> u64 {
        let listed = self.known().members.get(id).map_or(0, |member| member.directory);
        if listed != 0 { listed } else { self.contacts.directory(id).await }
    }

    /// Checks the sender of `hello`. A sender that is not in the member list yet must know this member's data
    /// directory: only members do, and this one may lag behind.
    pub async fn admit(&self, hello: &Hello) -> Result<(), Refused> {
        let is_listed = {
            let known = self.known();
            known.members.get(hello.from).is_some() || known.appended.contains_key(&hello.from)
        };
        if !is_listed && !self.is_removed(hello.from) && hello.to_directory != self.own_directory {
            return Err(Refused::because("the connecting process is no member of this cluster"));
        }
        match self.check_directory(hello.from, hello.directory).await {
            // What this member knows of the sender may be about a member of the same id in an earlier cluster.
            Err(Refused { end: Some(_), .. }) if ![0, self.own_directory].contains(&hello.to_directory) => {
                sometimes!("two members know each other by other data directories");
                Err(Refused::because(STRANGERS))
            }
            checked => checked,
        }
    }

    /// Notes a hello that was meant for a member of a cluster which this one does not know.
    pub async fn note_stranger(&self, hello: &Hello) {
        let has_data = hello.from != 0 && hello.directory.held > 1;
        if !has_data || hello.to_directory == self.own_directory || !self.is_blank() {
            return;
        }
        let claim = if hello.to_directory == 0 { Claim::Expected } else { Claim::Started };
        if claim == Claim::Started && self.ids().len() == 1 {
            // The sender may be down at the next start. After an error only this process knows.
            let _ = self.contacts.first(hello.from, hello.directory.id).await;
        }
        let mut known = self.known();
        known.claim = known.claim.max(Some(claim));
    }

    /// Notes a hello that was meant for this member. One that is alone has added all later members itself, so an unknown
    /// sender shows that it has lost data.
    pub fn note_sender(&self, hello: &Hello) {
        let (ids, has_data) = (self.ids(), hello.from != 0 && hello.directory.held > 1);
        let is_unknown = !ids.contains(&hello.from) && !self.is_removed(hello.from);
        if ids.iter().eq([&hello.to]) && is_unknown && has_data && hello.to_directory != 0 && !self.is_blank()
        {
            self.note_objection(hello.from, Some(Objection::AddressTaken));
        }
    }

    /// The strongest claim on this member's address while it had no data.
    pub async fn claim(&self) -> Option<Claim> {
        if self.remembers_claim().await { Some(Claim::Started) } else { self.known().claim }
    }

    /// A sole founder without data has no other contacts.
    pub async fn remembers_claim(&self) -> bool {
        self.is_blank() && self.ids().len() == 1 && !self.contacts.is_empty().await
    }

    /// Checks that `member` still has what it acknowledged. The first data directory of a member is stored before its
    /// votes and acknowledgements count.
    pub async fn check_directory(&self, member: u64, directory: DataDirectory) -> Result<(), Refused> {
        if self.is_removed(member) {
            let reason = "the member has been permanently removed from the cluster".to_owned();
            return Err(Refused { end: Some(EndReason::Removed), reason });
        }
        let (listed, acknowledged) = {
            let known = self.known();
            known.members.get(member).map_or((0, 0), |member| (member.directory, member.acknowledged))
        };
        mutant!(EmptiedDirectoryAccepted => return Ok(()));
        if listed == 0 && self.doubts_founder(member) && self.contacts.directory(member).await == 0 {
            sometimes!("a member without a quorum meets a founder for the first time");
            return Err(Refused::because(
                "one of the two members has been in a cluster without the other, so they may come from two restores \
                 of one snapshot; start the members that it has served with, or restore it again",
            ));
        }
        let known = match listed {
            // Nothing here depends on what that member has forgotten, and a cluster can begin although one was wiped.
            0 if self.is_blank() => self.contacts.replace(member, directory.id).await,
            0 => self.contacts.first(member, directory.id).await,
            listed => Ok(listed),
        };
        let known = known.map_err(|error| Refused {
            end: None,
            reason: format!("a first contact cannot be recorded: {error}"),
        })?;
        let lost = |reason: &str| Err(Refused { end: Some(EndReason::LostData), reason: reason.to_owned() });
        if known != directory.id {
            sometimes!("a member returns with an emptied data directory");
            return lost("the member has already been bootstrapped with another data directory");
        }
        if directory.held < acknowledged {
            sometimes!("a member returns with an old copy of its data directory");
            return lost(OLD_COPY);
        }
        if self.known().acknowledged.get(&member).is_some_and(|index| directory.held < *index) {
            // No reason to end: another member may lead by now, or the member has acknowledged them since it sent its
            // message. The next record of acknowledgements will tell.
            let reason = "the member may lack entries that it acknowledged a moment ago; it has to try again";
            return Err(Refused::because(reason));
        }
        Ok(())
    }

    /// Whether a first contact with `member` has to wait. Two restores of one snapshot give the same ids, so a founder
    /// that this member has served without may belong to the other one. It cannot while this member's quorum is alive,
    /// because any two quorums share a member.
    fn doubts_founder(&self, member: u64) -> bool {
        let has_left_restore = (self.origin.has_left_restore)();
        let known = self.known();
        let is_own = |other: &Member| other.directory == self.own_directory;
        let has_served = has_left_restore || known.members.iter().any(is_own);
        let voters = || known.members.iter().filter(|other| !other.is_learner);
        let others = voters().filter(|other| !is_own(other) && self.accepted.has_control(other.id)).count();
        has_served && self.origin.members.contains(&member) && 2 * (others + 1) <= voters().count()
    }

    /// The index below which the member list says that `member` has acknowledged the log.
    pub fn recorded_index(&self, member: u64) -> u64 {
        self.known().members.get(member).map_or(0, |member| member.acknowledged)
    }

    /// Notes that `member` has acknowledged all log entries below `index` to this member, its leader.
    pub fn acknowledged(&self, member: u64, index: u64) {
        self.known().acknowledged.insert(member, index);
    }

    /// Forgets what members have acknowledged. After a change of term another leader may replace their entries.
    pub fn forget_acknowledged(&self) {
        self.known().acknowledged.clear();
    }

    /// Notes what `member` says against this one now.
    pub fn note_objection(&self, member: u64, objection: Option<Objection>) {
        self.objections.send_if_modified(|objections| {
            objections.remove(&member);
            objections.extend(objection.map(|objection| (member, objection)));
            objection.is_some()
        });
    }
}
