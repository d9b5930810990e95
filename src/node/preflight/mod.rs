//! Decides whether a member may start on its data directory. It writes nothing, so a refused start leaves the
//! directory as it was.

mod peers;
mod stored;

use super::advice::{self, shell_word};
use super::members::identity;
use super::rebuild::Rebuild;
use super::{InitialMember, NodeConfig, OpenError, migration, open};
use crate::codec::peer::EndReason;
use crate::codec::takeover::RECORD;
use crate::jwt::Jwt;
use crate::runtime::{Disk, Runtime};
use crate::tls::SecureNet;
use crate::types::Member;
use peers::Answer;
use stored::Stored;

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
    /// Empties it and joins the cluster: it has no data, only the id of a start that the cluster has refused.
    Discard,
    /// Replaces its corrupt checkpoint, then opens it.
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
        let Some(mut stored) =
            Stored::read::<R>(&self.disk, &self.log, config, |it| self.describes(it)).await?
        else {
            return Ok(Verdict::Open);
        };
        if let Some(refusal) = stored.corruption.take() {
            return self.plan_rebuild(&stored, &net, refusal).await;
        }
        if config.force_new_cluster {
            return self.check_forced(&stored).map(|()| Verdict::Open);
        }
        self.check_member(&stored)?;
        self.check_first_start(&stored)?;
        self.ask_cluster(&stored, &net).await
    }

    async fn plan_rebuild(
        &self,
        stored: &Stored,
        net: &SecureNet<R>,
        refusal: OpenError,
    ) -> Result<Verdict, OpenError> {
        let config = self.config;
        // The directory may be a copy of that of a healthy member.
        let Some(own) = stored.own().filter(|own| self.describes(own) && !config.force_new_cluster) else {
            return Err(refusal);
        };
        if peers::runs_elsewhere::<R>(net, config, stored, own).await {
            return Err(refusal);
        }
        let donors = peers::donors::<R>(net, config, stored).await;
        if donors.is_empty() { Err(refusal) } else { Ok(Verdict::Rebuild(Rebuild { refusal, donors })) }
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
        if stored.held() == 0 {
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

    /// Members that do not answer in time refuse this one later, if they have a reason.
    async fn ask_cluster(&self, stored: &Stored, net: &SecureNet<R>) -> Result<Verdict, OpenError> {
        let (config, id) = (self.config, stored.identity.member_id);
        if stored.others().next().is_none() {
            return Ok(Verdict::Open);
        }
        let wrong_directory = |own: &Member| {
            OpenError::Config(format!("{}, or with an empty one if it is a new member", self.belongs_to(own)))
        };
        if let Some(own) = stored.own()
            && peers::runs_elsewhere::<R>(net, config, stored, own).await
        {
            return Err(wrong_directory(own));
        }
        let own = stored.own().map(|own| Member { name: config.name.clone(), ..own.clone() });
        let is_leftover = config.joins_existing_cluster && stored.held() <= 1 && stored.applied.is_none();
        let not_meant = stored.own().filter(|own| own.is_started() && !self.describes(own));
        let is_taken_over = self.disk.list("").await.is_ok_and(|names| names.iter().any(|it| it == RECORD));
        match (peers::ask::<R>(net, config, stored).await, not_meant) {
            // The proposer may not answer yet, and the other cluster may be left from an earlier takeover.
            (Answer::OtherCluster, _) if is_taken_over => Ok(Verdict::Open),
            (Answer::End(EndReason::Removed) | Answer::OtherCluster, _) if is_leftover => {
                Ok(Verdict::Discard)
            }
            (Answer::End(_), Some(other)) => Err(wrong_directory(other)),
            (Answer::End(_), _) if config.replace_lost_member => Ok(Verdict::Open),
            (Answer::End(EndReason::Removed), _) => Err(OpenError::Config(advice::removed(id, own.as_ref()))),
            (Answer::End(EndReason::LostData), _) => {
                Err(OpenError::Damaged(advice::lost_data(id, own.as_ref())))
            }
            (Answer::Welcome | Answer::OtherCluster | Answer::Unknown, _) => Ok(Verdict::Open),
        }
    }
}
