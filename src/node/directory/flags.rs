//! Which member the flags of a start describe, and whether that is the one in the directory. Pure.

use std::collections::BTreeSet;

use super::inventory::Stored;
use crate::node::advice;
use crate::node::{InitialMember, NodeConfig};
use crate::state::members::id;
use crate::store::codec::peer::ANY_MEMBER;
use crate::types::{Member, OpenError, shell_word};

/// The flags of a start.
#[derive(Clone, Copy, Debug)]
pub struct Flags<'a> {
    /// The member's configuration.
    pub config: &'a NodeConfig,
    /// What `--initial-cluster` and `--initial-advertise-peer-urls` say. A member with data takes nothing from them,
    /// but they show which member the operator means to start.
    pub intended: &'a [InitialMember],
}

impl Flags<'_> {
    /// The members of the initial cluster, with the IDs that they have if they found it (etcd:CL9).
    pub(super) fn founders(&self) -> Vec<Member> {
        let founder = |InitialMember { name, peer_urls }: &InitialMember| Member {
            id: id::member_id(peer_urls, &self.config.initial_cluster_token),
            name: name.clone(),
            peer_urls: peer_urls.clone(),
            ..Member::default()
        };
        self.config.initial_cluster.iter().map(founder).collect()
    }

    fn own_urls(&self) -> impl Iterator<Item = &String> {
        self.intended.iter().filter(|it| it.name == self.config.name).flat_map(|own| &own.peer_urls)
    }

    fn others(&self) -> impl Iterator<Item = &InitialMember> {
        self.intended.iter().filter(|intended| intended.name != self.config.name)
    }

    /// Whether they give this process a peer URL of `member`.
    pub(super) fn advertise(&self, member: &Member) -> bool {
        self.own_urls().any(|url| member.peer_urls.contains(url))
    }

    /// Whether they have the name or a peer URL of `member`.
    pub(super) fn describe(&self, member: &Member) -> bool {
        member.name == self.config.name || self.advertise(member)
    }

    /// `member` under the name of this process.
    pub(super) fn named(&self, member: &Member) -> Member {
        Member { name: self.config.name.clone(), ..member.clone() }
    }

    /// The other members that the directory knows, and those that only the flags name.
    pub(super) fn possible_peers(&self, stored: &Stored<'_>) -> Vec<Member> {
        let named = self.others().map(|it| Member {
            id: ANY_MEMBER,
            peer_urls: it.peer_urls.clone(),
            ..Member::default()
        });
        stored.others().cloned().chain(named).collect()
    }

    /// Whether they have changed since a first start that has not led to a cluster.
    pub(super) fn have_other_founders(&self, stored: &Stored<'_>) -> bool {
        let named: BTreeSet<&String> = self.others().flat_map(|intended| &intended.peer_urls).collect();
        let known: BTreeSet<&String> = stored.others().flat_map(|other| &other.peer_urls).collect();
        stored.is_blank() && stored.identity.is_founder && !named.is_empty() && named != known
    }

    /// Refuses flags that describe another member of the cluster than the one in the directory `path`.
    pub(super) fn check_member(&self, path: &str, stored: &Stored<'_>) -> Result<(), OpenError> {
        let Some(own) = stored.own().filter(|own| !self.describe(own)) else { return Ok(()) };
        let Some(meant) = stored.others().find(|other| self.describe(other)) else { return Ok(()) };
        let (fault, remedy) = (self.belongs_to(path, own), advice::replace(Some(&self.named(meant))));
        Err(OpenError::Config(format!("{fault}; if that is lost, {remedy}")))
    }

    pub(super) fn belongs_to(&self, path: &str, own: &Member) -> String {
        let (urls, name) = (own.peer_urls.join(","), &self.config.name);
        let known_as = if own.is_started() { format!("{:?}, ", own.name) } else { String::new() };
        format!(
            "data directory {path} belongs to another member ({known_as}{:x} at {urls}), and members never \
             share or copy one; start {name:?} with its own directory",
            own.id
        )
    }

    /// Refuses a directory that was restored without the member's flags. Each member would be a cluster by itself.
    pub(super) fn check_first_start(&self, path: &str, stored: &Stored<'_>) -> Result<(), OpenError> {
        let is_unused_and_alone = stored.log.vote.is_none() && stored.is_only_founder();
        let is_meant = stored.own().is_some_and(|own| self.advertise(own));
        if !is_unused_and_alone || is_meant || self.intended.len() < 2 || stored.applied.is_none() {
            return Ok(());
        }
        let urls: Vec<&str> = self.own_urls().map(String::as_str).collect();
        let members =
            self.intended.iter().flat_map(|it| it.peer_urls.iter().map(|url| format!("{}={url}", it.name)));
        Err(OpenError::Config(format!(
            "data directory {path} was restored for a cluster of one other member, but --initial-cluster has {}; repeat \
             the command that wrote it with an empty directory and '--name={} --initial-advertise-peer-urls={} \
             --initial-cluster={}'",
            self.intended.len(),
            shell_word(&self.config.name),
            shell_word(urls.join(",")),
            shell_word(members.collect::<Vec<_>>().join(","))
        )))
    }
}
