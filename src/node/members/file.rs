//! `--members-file`: the voters that the cluster should have, in a file that may change while the members run.
//!
//! Copies of the file change at different times, so the leader acts only on a list that most voters have
//! (`raft/membership/listed`).
//!
//! A member without data cannot tell whether the cluster exists. So it waits as a founder among all listed members, and
//! meanwhile asks them to add it. The cluster begins only if all of them are empty. Otherwise the leader adds the
//! member or knows it already, and dials it. It then gives way to a new member, as after a loss of data (`refused`).

use std::time::Duration;

use bytes::Bytes;
use futures_util::future::join_all;

use super::join::{ANSWER_TIMEOUT, ask_members, question};
use crate::node::{InitialMember, MembersFile, Node};
use crate::raft::{FOUNDING, NOT_LISTED, ask_to_join};
use crate::runtime::{Runtime, select, timeout};
use crate::store::codec::members_file::{QUESTION, encode_answer};
use crate::transport::tls::SecureNet;
use crate::types::Member;

/// Time between two reads of the file, and between two rounds of questions.
const INTERVAL: Duration = Duration::from_secs(1);
/// Election timeouts for which a founder that has met all others still tries to elect a leader with them after the file
/// has changed. They may have started over with the new list.
const FIRST_ELECTIONS: u32 = 10;

impl MembersFile {
    /// Errors: one line with the remedy.
    async fn read<R: Runtime>(&self) -> Result<Vec<InitialMember>, String> {
        let (path, read) = (self.path.clone(), self.parse);
        R::spawn_blocking("members file", move || read(&path, R::read_file(&path)))
            .await
            .map_err(|it| it.to_string())?
    }
}

fn answer(members: &[InitialMember]) -> Bytes {
    encode_answer(members.iter().flat_map(|it| it.peer_urls.iter().map(|url| (&it.name, url))))
}

/// Runs until the node stops.
pub(super) async fn follow<R: Runtime>(node: Node<R>) {
    let Some(file) = &node.config().members_file else { return };
    let mut last = Ok(file.members.clone());
    while !node.is_stopping() {
        let read = file.read::<R>().await;
        match &read {
            _ if read == last => {}
            Ok(members) => tracing::info!(members = members.len(), "--members-file has changed"),
            Err(error) => {
                tracing::error!("{error}; until then this member agrees to no change of the members")
            }
        }
        last = read;
        let agreed = match &last {
            Ok(members) if node.leads() && node.is_agreed(members).await => Some(members),
            _ => None,
        };
        let member = |it: &InitialMember| Member {
            name: it.name.clone(),
            peer_urls: it.peer_urls.clone(),
            ..Member::default()
        };
        node.inner.consensus.follow_list(agreed.map(|members| members.iter().map(member).collect())).await;
        select(node.stopping(), R::sleep(INTERVAL)).await;
    }
}

impl<R: Runtime> Node<R> {
    /// What the file says now. `None` if there is none, or it cannot be read.
    pub(super) async fn listed_members(&self) -> Option<Vec<InitialMember>> {
        self.config().members_file.as_ref()?.read::<R>().await.ok()
    }

    /// The answer to the leader's question.
    pub(in crate::node) async fn answer_members_file(&self) -> Option<Bytes> {
        Some(answer(&self.listed_members().await?))
    }

    /// Whether most voters have `members` in their files.
    async fn is_agreed(&self, members: &[InitialMember]) -> bool {
        let (consensus, own) = (&self.inner.consensus, &answer(members));
        let limit = Duration::from_millis(self.config().election_timeout_ms);
        let agrees = |id: u64| async move {
            id == self.member_id() || consensus.ask(id, QUESTION, limit).await.as_ref() == Some(own)
        };
        let voters = self.view().members().into_iter().map(|it| it.id).filter(|id| consensus.is_voter(*id));
        let answers = join_all(voters.map(agrees)).await;
        2 * answers.iter().filter(|agrees| **agrees).count() > answers.len()
    }

    /// Asks the listed members to add this one, as long as it waits as a founder. Completes only if the file changes
    /// before the first leader's log arrives, because it then waits for the wrong members.
    pub(super) async fn ask_while_founding(&self) {
        let (consensus, mut unchanged_at) = (&self.inner.consensus, R::now());
        let patience = Duration::from_millis(self.config().election_timeout_ms) * FIRST_ELECTIONS;
        while let Some(file) = &self.config().members_file
            && consensus.is_blank()
        {
            let (own, others): (Vec<_>, Vec<_>) =
                file.members.iter().partition(|it| it.name == self.config().name);
            let questions: Vec<_> = own.iter().map(|own| question::<R>(&own.peer_urls, false)).collect();
            let seeds: Vec<&String> = others.iter().flat_map(|it| &it.peer_urls).collect();
            if consensus.is_founding() {
                // Only the leader's call proves that there is a cluster which expects this member.
                let _ = ask_members::<R>(&self.inner.net, &seeds, &questions, 1).await;
            }
            R::sleep(INTERVAL).await;
            if self.listed_members().await.is_none_or(|now| answer(&now) == answer(&file.members)) {
                unchanged_at = R::now();
            } else if consensus.is_founding() || consensus.is_blank() && R::now() > unchanged_at + patience {
                sometimes!("the members file changes before the cluster begins");
                return;
            }
        }
        std::future::pending().await
    }
}

/// Whether `member` waits for a new cluster without any data. Errors: why that is not known.
pub(crate) async fn is_empty<R: Runtime>(net: &SecureNet<R>, member: &InitialMember) -> Result<bool, String> {
    let mut doubt = String::new();
    for url in &member.peer_urls {
        // No member has these URLs, so the question changes nothing.
        doubt = match timeout::<R, _>(ANSWER_TIMEOUT, ask_to_join::<R>(net, url, &question::<R>(&[], false)))
            .await
        {
            Some(Ok(Err(reason))) if reason == FOUNDING => return Ok(true),
            Some(Ok(Err(reason))) if !reason.starts_with(NOT_LISTED) => format!("{url}: {reason}"),
            Some(Ok(_)) => return Ok(false),
            Some(Err(error)) => format!("{url}: {error}"),
            None => format!("{url} does not respond"),
        };
    }
    Err(doubt)
}
