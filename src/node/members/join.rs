//! A new member joins an existing cluster (`--initial-cluster-state=existing`): it asks the other members for their
//! cluster and takes its id from there. `--initial-cluster` only tells whom to ask, so it may be out of date.

use std::io;
use std::time::Duration;

use crate::node::NodeConfig;
use crate::raft::{NOT_LISTED, ask_to_join};
use crate::runtime::{Net, Runtime, member_at, timeout};
use crate::state::members::id;
use crate::store::codec::identity::Identity;
use crate::store::codec::join::{Cluster, Question};
use crate::transport::tls::SecureNet;
use crate::types::OpenError;

/// Time limit for the answer of one member.
pub(super) const ANSWER_TIMEOUT: Duration = Duration::from_secs(5);
/// Rounds in which all members are asked. The member that was just added may not be known everywhere.
pub(super) const ROUNDS: u32 = 5;
/// Election timeouts for which a member asks to be replaced. The leader may make it wait for sixty.
const REPLACEMENT_ELECTIONS: u64 = 80;
/// Pause between two rounds.
const PAUSE: Duration = Duration::from_secs(1);

/// The identity of the member in the cluster that it joins.
pub(super) async fn join<R: Runtime>(net: &SecureNet<R>, config: &NodeConfig) -> Result<Identity, OpenError> {
    let own = config.initial_cluster.iter().filter(|member| member.name == config.name);
    let questions: Vec<Question> =
        own.map(|own| question::<R>(&own.peer_urls, config.replace_lost_member)).collect();
    let Some(first) = questions.first() else { return Err(OpenError::not_in_initial_cluster(&config.name)) };
    let seeds = config.initial_cluster.iter().flat_map(|member| &member.peer_urls);
    let seeds: Vec<&String> = seeds.filter(|url| !first.peer_urls.contains(url)).collect();
    let rounds = if config.replace_lost_member { replacement_rounds(config) } else { ROUNDS };
    ask_members::<R>(net, &seeds, &questions, rounds).await.map_err(|reason| {
        OpenError::Config(format!(
            "cannot fetch the cluster membership from the members in --initial-cluster: {reason}"
        ))
    })
}

/// The question of a process with these peer URLs.
pub(super) fn question<R: Runtime>(peer_urls: &[String], is_replacement: bool) -> Question {
    let id = id::added_member_id(peer_urls, R::wall_time().0 / 1_000_000_000);
    Question { peer_urls: peer_urls.to_vec(), replacement: is_replacement.then_some(id) }
}

/// Asks the members at `seeds` until one admits this process. A later question is only for a member that does not know the
/// URLs of the earlier ones. Errors: the last reason that a member gave, or else why none responds.
pub(super) async fn ask_members<R: Runtime>(
    net: &SecureNet<R>,
    seeds: &[&String],
    questions: &[Question],
    rounds: u32,
) -> Result<Identity, String> {
    let (mut refusal, mut silence) = (None, "no other member is known".to_owned());
    for round in (0..rounds).take_while(|_| !seeds.is_empty()) {
        if round > 0 {
            R::sleep(PAUSE).await;
        }
        for seed in seeds {
            for question in questions {
                let asked = timeout::<R, _>(ANSWER_TIMEOUT, ask_to_join::<R>(net, seed, question)).await;
                match asked.unwrap_or_else(|| Err(io::ErrorKind::TimedOut.into())) {
                    Ok(Ok(cluster)) => return identify(net, cluster, &question.peer_urls).await,
                    Ok(Err(reason)) => {
                        refusal = Some(format!("{seed}: {reason}"));
                        if reason.starts_with(NOT_LISTED) {
                            continue;
                        }
                    }
                    Err(error) => silence = format!("{seed}: it does not respond: {error}"),
                }
                break;
            }
        }
    }
    Err(refusal.unwrap_or(silence))
}

/// Rounds for a member that is to be replaced: a minute at least.
pub(super) fn replacement_rounds(config: &NodeConfig) -> u32 {
    let patience = Duration::from_millis(config.election_timeout_ms.max(750) * REPLACEMENT_ELECTIONS);
    patience.div_duration_f64(PAUSE) as u32
}

/// The identity of the member with `peer_urls` in `cluster`. Errors: the reason in words.
async fn identify(net: &impl Net, cluster: Cluster, peer_urls: &[String]) -> Result<Identity, String> {
    let Cluster { cluster_id, members } = cluster;
    let own = member_at(net, &members, peer_urls).await;
    let member_id = own.ok_or_else(|| format!("{NOT_LISTED} {}", peer_urls.join(",")))?.id;
    Ok(Identity { member_id, cluster_id, directory: 0, is_founder: false, has_old_files: false, members })
}
