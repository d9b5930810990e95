//! Decides whether a member may start on its data directory. It writes nothing, so a refused start leaves the
//! directory as it was.

mod peers;
mod stored;

use std::collections::BTreeSet;
use std::time::Duration;

use super::advice::{self, Damage, shell_word};
use super::members::{identity, is_replaceable};
use super::rebuild::{Donors, Rebuild};
use super::storage::{has_any, mended_log};
use super::{InitialMember, NodeConfig, OpenError, migration, open};
use crate::node::jwt::Jwt;
use crate::raft::Objection;
use crate::runtime::{Disk, Runtime};
use crate::state::members::id;
use crate::store::checkpoint::{peek_manifest, plan_repair};
use crate::store::codec::peer::ANY_MEMBER;
use crate::store::codec::takeover::RECORD;
use crate::transport::tls::SecureNet;
use crate::types::Member;
use peers::Answer;
use stored::Stored;

/// How long a member with a corrupt checkpoint waits for others, which may be starting too, and how often it asks.
const DONOR_TIMEOUT: Duration = Duration::from_secs(10);
const DONOR_PAUSE: Duration = Duration::from_millis(250);

/// A start that is about to happen.
pub(crate) struct Preflight<'a, R: Runtime> {
    pub config: &'a NodeConfig,
    /// What `--initial-cluster` and `--initial-advertise-peer-urls` say. A member with data takes nothing from them,
    /// but they show which member the operator means to start.
    pub intended: &'a [InitialMember],
    pub net: R::Net,
    /// The folder with the member's files.
    pub disk: R::Disk,
    /// The folder with its log.
    pub log: R::Disk,
}

/// What a start that is not refused does with the data directory.
#[derive(Debug)]
pub(crate) enum Verdict {
    /// Opens it.
    Open,
    /// Opens it without `--force-new-cluster`, because the cluster has not lost its quorum.
    OpenUnforced,
    /// Empties it and starts again: it has no data, only the id of a start with other flags.
    Discard,
    /// Replaces its damaged files, then opens it.
    Rebuild(Rebuild),
}

impl<R: Runtime> Preflight<'_, R> {
    /// Errors: those that [`super::Node::open`] would have, the wrong directory, and the refusal of another member.
    pub async fn run(self) -> Result<Verdict, OpenError> {
        let config = self.config;
        let net = open::peer_net::<R>(config, self.net.clone())?;
        config.jwt.clone().map(Jwt::<R>::open).transpose().map_err(OpenError::Config)?;
        drop(open::listen::<R>(config, &net).await?);
        if migration::is_due::<R>(&self.disk, &self.log, config).await? {
            return Ok(Verdict::Open);
        }
        let mut stored = match Stored::read::<R>(&self.disk, &self.log, config, |it| self.describes(it)).await
        {
            Ok(Some(stored)) => stored,
            Ok(None) => return Ok(Verdict::Open),
            Err(refusal @ OpenError::Damaged(_)) => {
                let mended = Box::pin(mended_log::<R>(&self.disk, &self.log)).await?;
                return Ok(Verdict::Rebuild(Rebuild::Log(mended.ok_or(refusal)?)));
            }
            Err(error) => return Err(error),
        };
        if let Some(refusal) = stored.corruption.take() {
            return Box::pin(self.plan_rebuild(&stored, &net, refusal)).await.map(Verdict::Rebuild);
        }
        if config.force_new_cluster {
            self.check_forced(&stored)?;
            if self.may_go_on_alone(&stored, &net).await {
                return Ok(Verdict::Open);
            }
        }
        self.check_member(&stored)?;
        self.check_first_start(&stored)?;
        if self.has_other_founders(&stored) {
            return Ok(Verdict::Discard);
        }
        let verdict = self.ask_cluster(&stored, &net).await?;
        Ok(if config.force_new_cluster { Verdict::OpenUnforced } else { verdict })
    }

    /// Carries out a [`Verdict::Rebuild`], which is the only step here that writes. Errors: also those of the checks that the
    /// damage has prevented.
    pub async fn rebuild(self, rebuild: Rebuild) -> Result<Verdict, OpenError> {
        let is_checked = matches!(rebuild, Rebuild::FromPeers(_));
        rebuild.run::<R>(self.config, self.net.clone(), &self.disk).await?;
        if is_checked { Ok(Verdict::Open) } else { self.run().await }
    }

    /// Chooses the source that loses nothing, and among those the cheapest.
    async fn plan_rebuild(
        &self,
        stored: &Stored,
        net: &SecureNet<R>,
        refusal: OpenError,
    ) -> Result<Rebuild, OpenError> {
        let config = self.config;
        // The directory may be a copy of that of a healthy member.
        let Some(own) = stored.own().filter(|own| self.describes(own) || stored.others().next().is_none())
        else {
            return Err(refusal);
        };
        if peers::runs_elsewhere::<R>(net, config, stored, own, peers::distant_timeout(config)).await {
            return Err(refusal);
        }
        let saved = peek_manifest::<R>(&self.disk).await;
        let saved = saved.map_err(|error| Damage::of(self.disk.display()).checkpoint(&error, None))?;
        // A log that was cut, or put back from a copy, ends before the checkpoint.
        let is_in_log =
            stored.log.purged.is_none() && saved.is_none_or(|it| it.applied.index < stored.held());
        let local = match plan_repair::<R>(&self.disk, stored.log.purged).await {
            Ok(Some(repair)) if !repair.may_lose_values() => return Ok(Rebuild::FromCopies(repair)),
            _ if is_in_log => Ok(Some(Rebuild::FromLog)),
            repair => repair.map(|repair| repair.map(Rebuild::FromCopies)),
        };
        let others = if config.force_new_cluster { Vec::new() } else { self.possible_peers(stored) };
        let deadline = R::now() + DONOR_TIMEOUT;
        while !others.is_empty() && R::now() < deadline {
            match peers::donors::<R>(net, config, stored, &others).await {
                None => return Err(refusal),
                Some(donors) if !donors.is_empty() => {
                    return Ok(Rebuild::FromPeers(Donors { refusal, donors }));
                }
                Some(_) if matches!(local, Ok(Some(_))) => break,
                Some(_) => R::sleep(DONOR_PAUSE).await,
            }
        }
        local.map_err(|error| Damage::of(self.disk.display()).checkpoint(&error, None))?.ok_or(refusal)
    }

    /// The other members that the directory knows, and those that only the flags name.
    fn possible_peers(&self, stored: &Stored) -> Vec<Member> {
        let named = self.intended.iter().filter(|intended| intended.name != self.config.name);
        let named =
            named.map(|it| Member { id: ANY_MEMBER, peer_urls: it.peer_urls.clone(), ..Member::default() });
        stored.others().cloned().chain(named).collect()
    }

    /// Whether the flags give this process a peer URL of `member`.
    fn advertises(&self, member: &Member) -> bool {
        let own = self.intended.iter().filter(|intended| intended.name == self.config.name);
        own.flat_map(|own| &own.peer_urls).any(|url| member.peer_urls.contains(url))
    }

    /// Whether the flags have the name or a peer URL of `member`.
    fn describes(&self, member: &Member) -> bool {
        member.name == self.config.name || self.advertises(member)
    }

    /// A member can go on alone only if its own data lists it.
    fn check_forced(&self, stored: &Stored) -> Result<(), OpenError> {
        let (path, id) = (self.disk.display(), stored.identity.member_id);
        if stored.is_blank() {
            return identity::check_unforced(&self.disk, self.config, stored.is_only_founder());
        }
        if stored.is_listed {
            return Ok(());
        }
        Err(OpenError::Config(format!(
            "--force-new-cluster: member {id:x} in data directory {path} was removed from its cluster, or has not \
             received all data yet; use another member, or {}",
            advice::recover(&path)
        )))
    }

    /// False if the other members go on, with this one or without it.
    async fn may_go_on_alone(&self, stored: &Stored, net: &SecureNet<R>) -> bool {
        let (config, patience) = (self.config, peers::distant_timeout(self.config));
        let Some(own) = stored.own().filter(|_| stored.others().next().is_some()) else { return true };
        // A copy that becomes a cluster of its own takes nothing from the member that it was made of.
        if !self.advertises(own) && peers::runs_elsewhere::<R>(net, config, stored, own, patience).await {
            return true;
        }
        matches!(peers::ask::<R>(net, config, stored, patience).await, Answer::OtherCluster | Answer::Unknown)
    }

    /// Whether the flags have changed since a first start that has not led to a cluster.
    fn has_other_founders(&self, stored: &Stored) -> bool {
        let named = self.intended.iter().filter(|intended| intended.name != self.config.name);
        let named: BTreeSet<&String> = named.flat_map(|intended| &intended.peer_urls).collect();
        let known: BTreeSet<&String> = stored.others().flat_map(|other| &other.peer_urls).collect();
        stored.is_blank() && stored.identity.is_founder && !named.is_empty() && named != known
    }

    /// Refuses flags that describe another member of the cluster than the one in the directory.
    fn check_member(&self, stored: &Stored) -> Result<(), OpenError> {
        let Some(own) = stored.own().filter(|own| !self.describes(own)) else { return Ok(()) };
        let Some(meant) = stored.others().find(|other| self.describes(other)) else { return Ok(()) };
        let meant = Member { name: self.config.name.clone(), ..meant.clone() };
        let fault = self.belongs_to(own);
        Err(OpenError::Config(format!("{fault}; if that is lost, {}", advice::replace(Some(&meant)))))
    }

    fn belongs_to(&self, own: &Member) -> String {
        let (path, urls, name) = (self.disk.display(), own.peer_urls.join(","), &self.config.name);
        let known_as = if own.is_started() { format!("{:?}, ", own.name) } else { String::new() };
        format!(
            "data directory {path} belongs to another member ({known_as}{:x} at {urls}), and members never \
             share or copy one; start {name:?} with its own directory",
            own.id
        )
    }

    /// Refuses a directory that was restored without the member's flags. Each member would be a cluster by itself.
    fn check_first_start(&self, stored: &Stored) -> Result<(), OpenError> {
        let is_unused_and_alone = stored.log.vote.is_none() && stored.is_only_founder();
        let is_meant = stored.own().is_some_and(|own| self.advertises(own));
        if !is_unused_and_alone || is_meant || self.intended.len() < 2 || stored.applied.is_none() {
            return Ok(());
        }
        let own = self.intended.iter().filter(|intended| intended.name == self.config.name);
        let urls: Vec<&str> = own.flat_map(|own| &own.peer_urls).map(String::as_str).collect();
        let members =
            self.intended.iter().flat_map(|it| it.peer_urls.iter().map(|url| format!("{}={url}", it.name)));
        Err(OpenError::Config(format!(
            "data directory {} was restored for a cluster of one other member, but --initial-cluster has {}; repeat \
             the command that wrote it with an empty directory and '--name={} --initial-advertise-peer-urls={} \
             --initial-cluster={}'",
            self.disk.display(),
            self.intended.len(),
            shell_word(&self.config.name),
            shell_word(urls.join(",")),
            shell_word(members.collect::<Vec<_>>().join(","))
        )))
    }

    /// Refuses the directory of a cluster that was founded with one member, if the flags describe a member of a running
    /// one. The flags of a recovered member may name its former cluster.
    async fn check_alone(&self, stored: &Stored, net: &SecureNet<R>) -> Result<(), OpenError> {
        let own_id = stored.identity.member_id;
        let is_founded_alone = stored.identity.cluster_id == id::cluster_id(&[own_id]);
        if is_founded_alone
            && peers::count_foreign::<R>(net, self.config, stored, &self.possible_peers(stored)).await > 1
        {
            return Err(OpenError::Damaged(advice::lost_data(own_id, None)));
        }
        Ok(())
    }

    /// Members that do not answer in time refuse this one later, if they have a reason.
    async fn ask_cluster(&self, stored: &Stored, net: &SecureNet<R>) -> Result<Verdict, OpenError> {
        let (config, id) = (self.config, stored.identity.member_id);
        if stored.others().next().is_none() {
            return self.check_alone(stored, net).await.map(|()| Verdict::Open);
        }
        let wrong_directory = |own: &Member| {
            OpenError::Config(format!("{}, or with an empty one if it is a new member", self.belongs_to(own)))
        };
        // A member's own URL may drop packets until it serves, which must not delay every restart.
        let patience =
            |own| if self.advertises(own) { peers::ANSWER_TIMEOUT } else { peers::distant_timeout(config) };
        if let Some(own) = stored.own()
            && peers::runs_elsewhere::<R>(net, config, stored, own, patience(own)).await
        {
            return Err(wrong_directory(own));
        }
        let own = stored.own().map(|own| Member { name: config.name.clone(), ..own.clone() });
        let is_leftover = config.joins_existing_cluster && stored.is_blank();
        let not_meant = stored.own().filter(|own| own.is_started() && !self.describes(own));
        let is_taken_over = has_any(&self.disk, &[RECORD]).await?;
        let listed = stored.own().map_or(0, |own| own.directory);
        let is_replaced = |objection| {
            config.replace_lost_member
                && (stored.is_blank() || is_replaceable(objection, listed, stored.identity.directory))
        };
        match (peers::ask::<R>(net, config, stored, peers::ANSWER_TIMEOUT).await, not_meant) {
            // The proposer may not answer yet, and the other cluster may be left from an earlier takeover.
            (Answer::OtherCluster, _) if is_taken_over => Ok(Verdict::Open),
            (Answer::End(Objection::Removed) | Answer::OtherCluster, _) if is_leftover => {
                Ok(Verdict::Discard)
            }
            (Answer::End(_), Some(other)) => Err(wrong_directory(other)),
            (Answer::End(objection), _) if is_replaced(objection) => Ok(Verdict::Open),
            (Answer::End(Objection::Removed), _) => Err(OpenError::Config(advice::removed(id, own.as_ref()))),
            (Answer::End(_), _) => Err(OpenError::Damaged(advice::lost_data(id, own.as_ref()))),
            (Answer::Quorum | Answer::OtherCluster | Answer::Unknown, _) => Ok(Verdict::Open),
        }
    }
}
