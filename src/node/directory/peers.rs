//! Asks the cluster about a member before it starts, with the handshake that begins each connection.

use std::time::Duration;

use futures_util::future::join_all;

use super::inventory::Stored;
use super::plan::{Answers, Patience, Question, Verdict};
use crate::node::NodeConfig;
use crate::node::members::find_successor;
use crate::raft::{Objection, Standing, exchange};
use crate::runtime::{Runtime, timeout};
use crate::store::codec::frame::Kind;
use crate::store::codec::peer::{self, DataDirectory, Hello, Purpose, Welcome};
use crate::transport::tls::SecureNet;
use crate::types::{Member, limits};

/// How long a start waits for members that do not answer.
const ANSWER_TIMEOUT: Duration = Duration::from_millis(500);
/// How long a member with a corrupt checkpoint waits for others, which may be starting too, and how often it asks.
const DONOR_TIMEOUT: Duration = Duration::from_secs(10);
const DONOR_PAUSE: Duration = Duration::from_millis(250);

/// How the reasons of two refusals begin. Released builds give them in words alone.
const OTHER_CLUSTER: &str = "cluster id mismatch";
const NO_MEMBER: &str = "the connecting process is no member";

/// The other members, as the member in `stored` reaches them.
pub(super) struct Peers<'a, R: Runtime> {
    pub net: &'a SecureNet<R>,
    pub config: &'a NodeConfig,
    pub stored: Stored<'a>,
}

impl<R: Runtime> Peers<'_, R> {
    /// Adds the answer to `question` about the folder `disk` to `answers`.
    pub async fn ask(&self, question: Question, disk: &R::Disk, answers: &mut Answers) {
        match question {
            Question::RunsElsewhere(patience) => {
                answers.runs_elsewhere = Some(self.runs_elsewhere(patience).await)
            }
            Question::Standing(patience) => {
                let others: Vec<Member> = self.stored.others().cloned().collect();
                answers.standing = Some(self.verdict(&others, &self.greet_all(&others, patience).await));
            }
            Question::Strangers(members) => {
                let welcomes = self.greet_all(&members, Patience::Short).await;
                answers.strangers =
                    Some(welcomes.iter().filter(|it| is_of_other_cluster(it.as_ref())).count());
            }
            Question::Donors(members, patience) => {
                let (verdict, donors) = self.find_donors(&members, patience).await;
                (answers.standing, answers.donors) = (Some(verdict), Some(donors));
            }
            Question::Successor => {
                let others: Vec<Member> = self.stored.others().cloned().collect();
                answers.successor = Some(match self.stored.own() {
                    Some(own) => Box::pin(find_successor::<R>((self.net, disk), own, &others)).await,
                    None => Err("its peer URLs are not known".to_owned()),
                });
            }
        }
    }

    /// What the `welcomes` of `members` amount to. Some of them may lag behind.
    fn verdict(&self, members: &[Member], welcomes: &[Option<Welcome>]) -> Verdict {
        let stored = &self.stored;
        let voters = stored.own().into_iter().chain(stored.others()).filter(|member| !member.is_learner);
        let mut standing = Standing {
            voters: voters.map(|member| member.id).collect(),
            accepting: [stored.identity.member_id].into(),
            is_blank: stored.is_blank(),
            ..Standing::default()
        };
        members
            .iter()
            .zip(welcomes)
            .for_each(|(other, welcome)| note(&mut standing, other, welcome.as_ref()));
        let is_other_cluster = welcomes.iter().any(|welcome| is_of_other_cluster(welcome.as_ref()));
        match standing.verdict() {
            Some(objection) => Verdict::End(objection),
            None if standing.has_quorum() => Verdict::Quorum,
            None if is_other_cluster && standing.accepting.len() == 1 => Verdict::OtherCluster,
            None => Verdict::Unknown,
        }
    }

    /// The verdict of `members`, and those of them that accept this one. Each URL is listed once.
    async fn find_donors(&self, members: &[Member], patience: Patience) -> (Verdict, Vec<Member>) {
        let deadline = R::now() + DONOR_TIMEOUT;
        loop {
            let (welcomes, mut donors) =
                (self.greet_all(members, Patience::Long).await, Vec::<Member>::new());
            for (member, welcome) in members.iter().zip(&welcomes) {
                let is_listed =
                    donors.iter().flat_map(|it| &it.peer_urls).any(|url| member.peer_urls.contains(url));
                if !is_listed && matches!(welcome, Some(Welcome::Accepted { .. })) {
                    donors.push(member.clone());
                }
            }
            let verdict = self.verdict(members, &welcomes);
            let is_final = !donors.is_empty() || matches!(verdict, Verdict::End(_));
            if is_final || patience == Patience::Short || R::now() + DONOR_PAUSE >= deadline {
                return (verdict, donors);
            }
            R::sleep(DONOR_PAUSE).await;
        }
    }

    /// The addresses of `donors`, each with the hello that pulls a snapshot.
    pub fn snapshot_requests(&self, donors: &[Member]) -> Vec<(String, Hello)> {
        let urls = donors.iter().flat_map(|donor| donor.peer_urls.iter().map(move |url| (url, donor)));
        urls.map(|(url, donor)| (url.clone(), Hello { purpose: Purpose::Snapshot, ..self.hello(donor) }))
            .collect()
    }

    /// Whether another process runs as this member. The hello names no sender, so it disturbs no connection, and only
    /// the member that it is addressed to gets as far as to refuse it for that.
    async fn runs_elsewhere(&self, patience: Patience) -> bool {
        let Some(own) = self.stored.own() else { return false };
        let hello =
            Hello { from: 0, directory: DataDirectory::default(), to_directory: 0, ..self.hello(own) };
        let welcome = self.greet(own, hello, patience).await;
        matches!(welcome, Some(Welcome::Refused { reason, .. }) if reason.starts_with(NO_MEMBER))
    }

    /// What the member will say to `to` once it runs.
    fn hello(&self, to: &Member) -> Hello {
        let Peers { config, stored, .. } = self;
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

    async fn greet_all(&self, members: &[Member], patience: Patience) -> Vec<Option<Welcome>> {
        let greetings: Vec<_> = members.iter().map(|it| self.greet(it, self.hello(it), patience)).collect();
        join_all(greetings).await
    }

    async fn greet(&self, to: &Member, hello: Hello, patience: Patience) -> Option<Welcome> {
        let limit = match patience {
            Patience::Short => ANSWER_TIMEOUT,
            // A greeting takes three round trips with TLS, and a round trip may take most of an election timeout.
            Patience::Long => ANSWER_TIMEOUT + Duration::from_millis(3 * self.config.election_timeout_ms),
        };
        let hello = peer::encode_hello(&hello);
        for url in &to.peer_urls {
            let exchanged = exchange::<R>(self.net, url, &hello, Kind::PeerWelcome);
            if let Some(Ok(answer)) = timeout::<R, _>(limit, exchanged).await {
                return peer::decode_welcome(&answer).ok();
            }
        }
        None
    }
}

fn is_of_other_cluster(welcome: Option<&Welcome>) -> bool {
    matches!(welcome, Some(Welcome::Refused { reason, .. }) if reason.starts_with(OTHER_CLUSTER))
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
