//! Compares the member's digests with those of the voters.

use std::collections::BTreeMap;
use std::time::Duration;

use futures_util::StreamExt;
use futures_util::stream::FuturesUnordered;

use crate::node::Node;
use crate::node::api::RequestContext;
use crate::runtime::sync::atomic::Ordering;
use crate::runtime::{Runtime, select};
use crate::store::codec::peer::{Reply, Request};
use crate::types::{Alarm, AlarmCause, AlarmChange, AlarmKind, Command, Digest};

/// Pause before voters are asked again that have not answered.
const RETRY: Duration = Duration::from_millis(500);
/// Attempts to compare one digest. Voters that have restarted may have forgotten it.
const ATTEMPTS: usize = 20;
/// Time for which a majority may be missing while digests differ. Then the members that have not answered count as down.
const DISPUTE: Duration = Duration::from_secs(5);

/// What the digests of the voters say.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Verdict {
    /// A majority has this member's digest.
    Same,
    /// A majority has another digest.
    Other,
    /// Digests differ, and the missing ones cannot make a majority.
    Split,
    /// Digests differ, and the missing ones decide.
    Disputed,
    /// No digest differs so far.
    Open,
}

/// Judges this member's digest by those of the voters that have answered, its own included if it votes.
fn judge(own: Digest, answers: &[Digest], voters: usize) -> Verdict {
    let mut counts = BTreeMap::from([(own, 0)]);
    answers.iter().for_each(|digest| *counts.entry(*digest).or_default() += 1);
    let (most, digest) = counts.iter().map(|(digest, count)| (*count, *digest)).max().unwrap_or((0, own));
    let majority = voters / 2 + 1;
    match most {
        _ if most >= majority && digest == own => Verdict::Same,
        _ if most >= majority => Verdict::Other,
        _ if most + voters.saturating_sub(answers.len()) < majority => Verdict::Split,
        _ if counts.len() > 1 => Verdict::Disputed,
        _ => Verdict::Open,
    }
}

/// Compares each new digest. Runs until the node stops or has left the consensus.
pub(in crate::node) async fn run<R: Runtime>(node: Node<R>) {
    let (mut compared, mut disputed) = (0, None);
    while !node.is_stopping() {
        select(node.stopping(), node.inner.integrity.noted.notified()).await;
        for _ in 0..ATTEMPTS {
            let newest = node.inner.integrity.newest().filter(|(index, _)| *index > compared);
            let Some((index, digest)) = newest else { break };
            let verdict = compare(&node, index, digest).await;
            // A voter that lags never has the newest digest, but soon the one that was disputed first.
            let (index, verdict) = match disputed {
                Some((_, first, digest)) if verdict == Verdict::Disputed => {
                    match compare(&node, first, digest).await {
                        decided @ (Verdict::Same | Verdict::Other) => (first, decided),
                        _ => (index, verdict),
                    }
                }
                _ => (index, verdict),
            };
            mutant!(DigestsNotCompared => let verdict = Verdict::Same);
            match verdict {
                Verdict::Same => {
                    (compared, disputed) = (index, None);
                    node.inner.integrity.is_confirmed.store(true, Ordering::Relaxed);
                }
                Verdict::Other => return node.exclude_itself(index).await,
                Verdict::Disputed
                    if R::now() - disputed.get_or_insert((R::now(), index, digest)).0 < DISPUTE => {}
                Verdict::Split | Verdict::Disputed => {
                    compared = index;
                    raise_alarm(&node, index).await;
                }
                Verdict::Open => {}
            }
            if compared != index {
                select(node.stopping(), R::sleep(RETRY)).await;
            }
        }
    }
}

/// Asks the voters for their digests until they decide.
async fn compare<R: Runtime>(node: &Node<R>, index: u64, own: Digest) -> Verdict {
    let consensus = &node.inner.consensus;
    let members = node.view().members().into_iter().map(|member| member.id);
    let (own_vote, others): (Vec<u64>, Vec<u64>) =
        members.filter(|id| consensus.is_voter(*id)).partition(|id| *id == node.inner.member_id);
    let voters = own_vote.len() + others.len();
    let mut answers = vec![own; own_vote.len()];
    let mut asked: FuturesUnordered<_> =
        others.into_iter().map(|voter| consensus.send_to(voter, Request::Digest(index))).collect();
    let mut verdict = judge(own, &answers, voters);
    while matches!(verdict, Verdict::Open | Verdict::Disputed)
        && let Some(reply) = asked.next().await
    {
        if let Some(Reply::Digest(Some(digest))) = reply {
            answers.push(digest);
            verdict = judge(own, &answers, voters);
        }
    }
    verdict
}

/// Raises the alarm CORRUPT, if this member leads. It names no member, because any of them may be wrong.
async fn raise_alarm<R: Runtime>(node: &Node<R>, index: u64) {
    tracing::error!(index, "the members have different data, and no majority agrees");
    if !node.leads() || node.view().alarms().has(AlarmKind::CORRUPT) {
        return;
    }
    sometimes!("no majority of the members has the same data");
    mutant!(CorruptAlarmNotRaised => return);
    let alarm = Alarm { kind: AlarmKind::CORRUPT, member: 0, cause: AlarmCause::Operator };
    let raised = node.propose(Command::Alarm(AlarmChange::Raise(alarm)), RequestContext::default()).await;
    if let Err(error) = raised {
        tracing::error!(%error, "cannot raise the CORRUPT alarm");
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_majority_of_all_voters_decides() {
        let cases: [(Digest, &[Digest], usize, Verdict); 11] = [
            (1, &[1, 1], 3, Verdict::Same),
            (1, &[1, 2, 2], 3, Verdict::Other),
            (1, &[1, 2], 3, Verdict::Disputed),
            (1, &[1], 3, Verdict::Open),
            (1, &[1, 2, 3], 3, Verdict::Split),
            (1, &[1, 2], 2, Verdict::Split),
            (1, &[1], 1, Verdict::Same),
            (1, &[1, 1, 2, 2], 5, Verdict::Disputed),
            (1, &[1, 1, 2, 2, 3], 5, Verdict::Split),
            // A learner has no vote.
            (1, &[2, 2], 3, Verdict::Other),
            (1, &[2], 3, Verdict::Disputed),
        ];
        for (own, answers, voters, verdict) in cases {
            assert_eq!(judge(own, answers, voters), verdict, "{own} {answers:?} of {voters}");
        }
    }
}
