//! A new member joins an existing cluster (`--initial-cluster-state=existing`): it asks the other members for their
//! cluster and takes its id from there, as etcd does.

use std::io;
use std::time::Duration;

use tokio::io::{AsyncReadExt, AsyncWriteExt};

use crate::codec::frame::{self, HEAD_BYTES, Kind};
use crate::codec::identity::Identity;
use crate::codec::join::{self, Cluster, Question};
use crate::members::id;
use crate::node::open_error::OpenError;
use crate::node::{InitialMember, NodeConfig};
use crate::runtime::{Net, Runtime, member_at, timeout};
use crate::tls::SecureNet;

/// Time limit for the answer of one member.
const ANSWER_TIMEOUT: Duration = Duration::from_secs(5);
/// Rounds in which all members are asked. The member that was just added may not be known everywhere.
const ROUNDS: u32 = 5;
/// Election timeouts for which a member asks to be replaced. The leader may make it wait for sixty.
const REPLACEMENT_ELECTIONS: u64 = 80;
/// Pause between two rounds.
const PAUSE: Duration = Duration::from_secs(1);
/// Limit of an answer's payload.
const MAX_ANSWER_BYTES: usize = 1 << 20;

/// The identity of the member in the cluster that it joins.
pub(super) async fn join<R: Runtime>(net: &SecureNet<R>, config: &NodeConfig) -> Result<Identity, OpenError> {
    let (own, others): (Vec<&InitialMember>, Vec<&InitialMember>) =
        config.initial_cluster.iter().partition(|member| member.name == config.name);
    let Some(own) = own.first() else { return Err(OpenError::not_in_initial_cluster(&config.name)) };
    let urls: Vec<&String> = others.iter().flat_map(|member| &member.peer_urls).collect();
    let question = question::<R>(&own.peer_urls, config.replace_lost_member);
    let rounds = if config.replace_lost_member { replacement_rounds(config) } else { ROUNDS };
    let cluster = ask_members::<R>(net, &urls, &question, rounds).await.map_err(|reason| {
        OpenError::Config(format!(
            "cannot fetch the cluster membership from the members in --initial-cluster: {reason}"
        ))
    })?;
    identify(net, cluster, config).await
}

/// The question of a process with these peer URLs.
pub(super) fn question<R: Runtime>(peer_urls: &[String], is_replacement: bool) -> Question {
    let id = id::added_member_id(peer_urls, R::wall_time().0 / 1_000_000_000);
    Question { peer_urls: peer_urls.to_vec(), replacement: is_replacement.then_some(id) }
}

/// Asks the members with these peer URLs until one returns the cluster. Errors: the last reason.
pub(super) async fn ask_members<R: Runtime>(
    net: &SecureNet<R>,
    urls: &[&String],
    question: &Question,
    rounds: u32,
) -> Result<Cluster, String> {
    let mut last_reason = "no other member is known".to_owned();
    for round in 0..rounds {
        if round > 0 {
            R::sleep(PAUSE).await;
        }
        for url in urls {
            let asked = timeout::<R, _>(ANSWER_TIMEOUT, ask::<R>(net, url, question)).await;
            let reason = match asked.unwrap_or_else(|| Err(io::ErrorKind::TimedOut.into())) {
                Ok(Ok(cluster)) => return Ok(cluster),
                Ok(Err(reason)) => reason,
                Err(error) => format!("it does not respond: {error}"),
            };
            last_reason = format!("{url}: {reason}");
        }
    }
    Err(last_reason)
}

/// Rounds for a member that is to be replaced: a minute at least.
pub(super) fn replacement_rounds(config: &NodeConfig) -> u32 {
    let patience = Duration::from_millis(config.election_timeout_ms.max(750) * REPLACEMENT_ELECTIONS);
    patience.div_duration_f64(PAUSE) as u32
}

async fn ask<R: Runtime>(
    net: &SecureNet<R>,
    address: &str,
    question: &Question,
) -> io::Result<Result<Cluster, String>> {
    let answer = exchange::<R>(net, address, &join::encode_question(question), Kind::JoinAnswer).await?;
    join::decode_answer(&answer).map_err(|error| io::Error::new(io::ErrorKind::InvalidData, error))
}

/// Sends one frame to a member. Returns the payload of its answer, which must be of kind `expected`.
pub(in crate::node) async fn exchange<R: Runtime>(
    net: &SecureNet<R>,
    address: &str,
    frame: &[u8],
    expected: Kind,
) -> io::Result<Vec<u8>> {
    let invalid = |error: String| io::Error::new(io::ErrorKind::InvalidData, error);
    let mut stream = net.dial(address).await?;
    stream.write_all(frame).await?;
    stream.flush().await?;
    let mut head = [0; HEAD_BYTES];
    stream.read_exact(&mut head).await?;
    let head = frame::head(&head).map_err(|error| invalid(error.to_string()))?;
    if head.kind != expected || head.length > MAX_ANSWER_BYTES {
        return Err(invalid("the response is not from a cluster member".to_owned()));
    }
    let mut payload = vec![0; head.length];
    stream.read_exact(&mut payload).await?;
    head.check(&payload).map_err(|error| invalid(error.to_string()))?;
    Ok(payload)
}

/// Finds this member in the cluster by its peer URLs. The other members must be those of `--initial-cluster`.
async fn identify(net: &impl Net, cluster: Cluster, config: &NodeConfig) -> Result<Identity, OpenError> {
    let (found, given) = (cluster.members.len(), config.initial_cluster.len());
    if found != given {
        return Err(OpenError::Config(format!(
            "member count is unequal: the cluster has {found} members and --initial-cluster {given}; set it \
             to the value that 'etcdctl member add' printed"
        )));
    }
    let mut member_id = 0;
    for InitialMember { name, peer_urls } in &config.initial_cluster {
        let listed = member_at(net, &cluster.members, peer_urls).await.ok_or_else(|| {
            let urls = peer_urls.join(",");
            OpenError::Config(format!(
                "no member of the cluster has the peer URLs {urls} of {name:?} in --initial-cluster"
            ))
        })?;
        if *name == config.name {
            member_id = listed.id;
        }
    }
    Ok(identity_of(member_id, cluster))
}

/// The identity of a member that was added to `cluster`.
pub(super) fn identity_of(member_id: u64, cluster: Cluster) -> Identity {
    let Cluster { cluster_id, members } = cluster;
    Identity { member_id, cluster_id, directory: 0, is_founder: false, has_old_files: false, members }
}
