//! Asks the cluster about a member before it starts, with the handshake that begins each connection.

use std::time::Duration;

use futures_util::future::join_all;

use super::stored::Stored;
use crate::node::NodeConfig;
use crate::raft::{Objection, Standing, exchange};
use crate::runtime::{Runtime, timeout};
use crate::store::codec::frame::Kind;
use crate::store::codec::peer::{self, DataDirectory, Hello, Purpose, Welcome};
use crate::transport::tls::SecureNet;
use crate::types::{Member, limits};

/// How long a start waits for members that do not answer.
pub(super) const ANSWER_TIMEOUT: Duration = Duration::from_millis(500);

/// How long it waits if silence would lead to a wrong decision: a greeting takes three round trips with TLS, and a round
/// trip may take most of an election timeout.
pub(super) fn distant_timeout(config: &NodeConfig) -> Duration {
    ANSWER_TIMEOUT + Duration::from_millis(3 * config.election_timeout_ms)
}

/// How the reasons of two refusals begin. Released builds give them in words alone.
const OTHER_CLUSTER: &str = "cluster id mismatch";
const NO_MEMBER: &str = "the connecting process is no member";

/// What the other members say of this one.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Answer {
    /// It can never take part again.
    End(Objection),
    /// With those that accept it, the cluster has a quorum.
    Quorum,
    /// They belong to another cluster.
    OtherCluster,
    /// Too few have answered, or the refusals may pass.
    Unknown,
}

/// What the answers of the other members within `patience` amount to. Some of them may lag behind.
pub(super) async fn ask<R: Runtime>(
    net: &SecureNet<R>,
    config: &NodeConfig,
    stored: &Stored,
    patience: Duration,
) -> Answer {
    let greetings: Vec<_> =
        stored.others().map(|other| greet::<R>(net, other, hello(config, stored, other), patience)).collect();
    let (mut standing, mut is_other_cluster) = (standing(stored), false);
    for (welcome, other) in join_all(greetings).await.into_iter().zip(stored.others()) {
        is_other_cluster |= is_of_other_cluster(welcome.as_ref());
        note(&mut standing, other, welcome.as_ref());
    }
    match standing.verdict() {
        Some(objection) => Answer::End(objection),
        None if standing.has_quorum() => Answer::Quorum,
        None if is_other_cluster && standing.accepting.len() == 1 => Answer::OtherCluster,
        None => Answer::Unknown,
    }
}

/// The number of `members` that answer as those of another cluster.
pub(super) async fn count_foreign<R: Runtime>(
    net: &SecureNet<R>,
    config: &NodeConfig,
    stored: &Stored,
    members: &[Member],
) -> usize {
    let greetings: Vec<_> =
        members.iter().map(|it| greet::<R>(net, it, hello(config, stored, it), ANSWER_TIMEOUT)).collect();
    join_all(greetings).await.iter().filter(|welcome| is_of_other_cluster(welcome.as_ref())).count()
}

fn is_of_other_cluster(welcome: Option<&Welcome>) -> bool {
    matches!(welcome, Some(Welcome::Refused { reason, .. }) if reason.starts_with(OTHER_CLUSTER))
}

/// The member's standing before anybody has answered.
fn standing(stored: &Stored) -> Standing {
    let voters = stored.own().into_iter().chain(stored.others()).filter(|member| !member.is_learner);
    Standing {
        voters: voters.map(|member| member.id).collect(),
        accepting: [stored.identity.member_id].into(),
        is_blank: stored.is_blank(),
        ..Standing::default()
    }
}

fn note(standing: &mut Standing, other: &Member, welcome: Option<&Welcome>) {
    match welcome {
        Some(Welcome::Accepted { .. }) => _ = standing.accepting.insert(other.id),
        Some(Welcome::Refused { end, reason }) => {
            standing.objections.extend(Objection::of(*end, reason).map(|objection| (other.id, objection)));
        }
        None => {}
    }
}

/// The addresses of the members that accept this one, with the hello that pulls a snapshot. `None` if it must end.
pub(super) async fn donors<R: Runtime>(
    net: &SecureNet<R>,
    config: &NodeConfig,
    stored: &Stored,
    others: &[Member],
) -> Option<Vec<(String, Hello)>> {
    let patience = distant_timeout(config);
    let greetings: Vec<_> =
        others.iter().map(|other| greet::<R>(net, other, hello(config, stored, other), patience)).collect();
    let (mut donors, mut standing) = (Vec::new(), standing(stored));
    for (welcome, other) in join_all(greetings).await.into_iter().zip(others) {
        note(&mut standing, other, welcome.as_ref());
        let hello = Hello { purpose: Purpose::Snapshot, ..hello(config, stored, other) };
        match welcome {
            Some(Welcome::Accepted { .. }) if donors.iter().any(|(url, _)| other.peer_urls.contains(url)) => {
            }
            Some(Welcome::Accepted { .. }) => {
                donors.extend(other.peer_urls.iter().map(|url| (url.clone(), hello.clone())))
            }
            Some(Welcome::Refused { .. }) | None => {}
        }
    }
    standing.verdict().is_none().then_some(donors)
}

/// Whether another process runs as the member `own`. The hello names no sender, so it disturbs no connection, and only
/// the member that it is addressed to gets as far as to refuse it for that.
pub(super) async fn runs_elsewhere<R: Runtime>(
    net: &SecureNet<R>,
    config: &NodeConfig,
    stored: &Stored,
    own: &Member,
    patience: Duration,
) -> bool {
    let hello =
        Hello { from: 0, directory: DataDirectory::default(), to_directory: 0, ..hello(config, stored, own) };
    let welcome = greet::<R>(net, own, hello, patience).await;
    matches!(welcome, Some(Welcome::Refused { reason, .. }) if reason.starts_with(NO_MEMBER))
}

/// What the member will say to `to` once it runs.
fn hello(config: &NodeConfig, stored: &Stored, to: &Member) -> Hello {
    let held = if config.sync { stored.held() } else { u64::MAX };
    Hello {
        protocol: peer::PROTOCOL,
        cluster_id: stored.identity.cluster_id,
        from: stored.identity.member_id,
        to: to.id,
        incarnation: stored.log.incarnation,
        level: (limits::MIN_LEVEL, config.newest_level),
        purpose: Purpose::Control,
        directory: DataDirectory { id: stored.identity.directory, held },
        to_directory: to.directory,
    }
}

async fn greet<R: Runtime>(
    net: &SecureNet<R>,
    to: &Member,
    hello: Hello,
    patience: Duration,
) -> Option<Welcome> {
    let hello = peer::encode_hello(&hello);
    for url in &to.peer_urls {
        let exchanged = exchange::<R>(net, url, &hello, Kind::PeerWelcome);
        if let Some(Ok(answer)) = timeout::<R, _>(patience, exchanged).await {
            return peer::decode_welcome(&answer).ok();
        }
    }
    None
}
