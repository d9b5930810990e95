//! Asks the peer port of each member again and again what runs there.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use super::peer_port::passes_frames;
use super::rules::{Peer, is_stranger};
use crate::backup::snapshot::parse_list;
use crate::runtime::channel::watch;
use crate::runtime::{Instant, Net, Runtime, Task, timeout};
use crate::store::codec::takeover::{Stage, Status};
use crate::transport::pages;
use crate::transport::tls::SecureNet;
use crate::types::Member;

/// Clients wait from the stop of etcd until the members have found each other.
const INTERVAL: Duration = Duration::from_millis(50);
const ETCD_INTERVAL: Duration = Duration::from_millis(200);
/// Each question takes a TLS handshake, and nothing waits for a member's answer to itself.
const OWN_INTERVAL: Duration = Duration::from_secs(1);
const ANSWER_TIMEOUT: Duration = Duration::from_secs(3);
/// A member that learns of a decision in this time need not start etcd.
const FIRST_ANSWERS: Duration = Duration::from_millis(300);
/// Bounds what other members can make this one ask.
const MAX_URLS: usize = 64;

/// What runs at a peer URL.
#[derive(Clone, Debug)]
pub enum Answer {
    /// etcd, with its members.
    Etcd(Vec<Member>),
    Etched(Box<Status>),
    /// A member answers in HTTP, but Etched's frames do not reach it.
    BehindProxy,
    /// No member of this cluster answers, for this reason.
    Silent(String),
}

/// Asks once.
pub async fn ask<R: Runtime>(net: &impl Net, url: &str, cluster_id: u64) -> Answer {
    let asked = async {
        for path in ["/takeover", "/members"] {
            let response = pages::get(net, url, path).await.map_err(|error| error.to_string())?;
            let status = serde_json::from_slice::<Status>(&response.body).ok();
            if let Some(status) = status.filter(|status| status.cluster_id == cluster_id) {
                return Ok(Answer::Etched(Box::new(status)));
            }
            if let Some(members) =
                parse_list(&response.body).filter(|_| response.cluster_id == Some(cluster_id))
            {
                return Ok(Answer::Etcd(members));
            }
        }
        Err("it is not a member of this cluster".to_owned())
    };
    let answer = timeout::<R, _>(ANSWER_TIMEOUT, asked).await;
    answer.unwrap_or_else(|| Err("it did not respond in time".to_owned())).unwrap_or_else(Answer::Silent)
}

/// The last answer of each URL, with the time of its question.
type Answers = BTreeMap<String, (Instant, Answer)>;

pub(super) struct Peers<R: Runtime> {
    net: SecureNet<R>,
    cluster_id: u64,
    member_id: u64,
    answers: watch::Sender<Answers>,
    askers: BTreeMap<String, Task<()>>,
}

impl<R: Runtime> Peers<R> {
    pub fn new(net: SecureNet<R>, own: &Status) -> Self {
        let Status { cluster_id, member_id, .. } = *own;
        Peers {
            net,
            cluster_id,
            member_id,
            answers: watch::channel(Answers::new()).0,
            askers: BTreeMap::new(),
        }
    }

    /// Adds the URLs in the answers to `urls`, and asks all of them from now on.
    pub fn follow(&mut self, urls: &mut BTreeSet<String>) {
        for (_, answer) in self.answers.borrow().values() {
            let heard: Vec<&String> = match answer {
                Answer::Etcd(members) => members.iter().flat_map(|member| &member.peer_urls).collect(),
                Answer::Etched(status) => status.peer_urls.iter().collect(),
                Answer::BehindProxy | Answer::Silent(_) => continue,
            };
            let new: Vec<String> = heard.into_iter().filter(|url| !urls.contains(*url)).cloned().collect();
            urls.extend(new.into_iter().take(MAX_URLS.saturating_sub(urls.len())));
        }
        for url in urls.iter() {
            self.askers.entry(url.clone()).or_insert_with(|| {
                let asking = keep_asking(
                    self.net.clone(),
                    url.clone(),
                    (self.cluster_id, self.member_id),
                    self.answers.clone(),
                );
                R::spawn("takeover questions", asking)
            });
        }
    }

    /// Waits briefly for an answer from each URL.
    pub async fn first_answers(&self) {
        let mut answers = self.answers.subscribe();
        timeout::<R, _>(FIRST_ANSWERS, answers.wait_for(|all| all.len() == self.askers.len())).await;
    }

    /// Waits for the next answer, or for a moment.
    pub async fn changed(&self) {
        timeout::<R, _>(INTERVAL, self.answers.subscribe().changed()).await;
    }

    /// The other members that run Etched. `own` has been in its stage `since` then.
    pub fn statuses(&self, own: &Status, since: Instant) -> Vec<Peer> {
        let peer = |(asked, answer): &(Instant, Answer)| match answer {
            Answer::Etched(status) if status.member_id != own.member_id => {
                Some(Peer { status: Status::clone(status), is_fresh: *asked > since })
            }
            _ => None,
        };
        self.answers.borrow().values().filter_map(peer).collect()
    }

    /// The members at whose own URL etcd has answered a question that was asked after `since`.
    pub fn on_etcd(&self, since: Instant) -> BTreeSet<u64> {
        let owner = |(url, (asked, answer)): (&String, &(Instant, Answer))| match answer {
            Answer::Etcd(members) if *asked > since => {
                members.iter().find(|member| member.peer_urls.contains(url)).map(|member| member.id)
            }
            _ => None,
        };
        self.answers.borrow().iter().filter_map(owner).collect()
    }

    /// Waits at most `limit` until their statuses are as wanted.
    pub async fn wait_for(&self, own: &Status, limit: Duration, are_wanted: impl Fn(&[Status]) -> bool) {
        let began = R::now();
        let statuses = || self.statuses(own, began).into_iter().map(|peer| peer.status).collect::<Vec<_>>();
        while !are_wanted(&statuses()) && R::now() < began + limit {
            self.changed().await;
        }
    }

    /// The members that run Etched, and that its frames reach.
    pub fn on_etched(&self) -> BTreeSet<u64> {
        let id = |(_, answer): &(Instant, Answer)| match answer {
            Answer::Etched(status) => Some(status.member_id),
            _ => None,
        };
        self.answers.borrow().values().filter_map(id).collect()
    }

    /// Why the new cluster would not work.
    pub fn obstacle(&self) -> Option<String> {
        let answers = self.answers.borrow();
        let (url, _) = answers.iter().find(|(_, (_, answer))| matches!(answer, Answer::BehindProxy))?;
        Some(format!(
            "{url} passes on HTTP, but not the protocol of Etched's members; let the proxy in front of it forward TCP"
        ))
    }

    /// The member list of the cluster that `attempt` has founded.
    pub async fn current_members(&self, attempt: u64) -> Option<Vec<Member>> {
        let is_done = |answer: &Answer| matches!(answer, Answer::Etched(it) if it.stage.decision().is_some_and(|it| it.attempt == attempt));
        let urls: Vec<String> = self
            .answers
            .borrow()
            .iter()
            .filter(|(_, (_, it))| is_done(it))
            .map(|(url, _)| url.clone())
            .collect();
        for url in urls {
            let response = timeout::<R, _>(ANSWER_TIMEOUT, pages::get(&self.net, &url, "/members")).await;
            let members = response.and_then(|response| parse_list(&response.ok()?.body));
            if members.as_ref().is_some_and(|members| !members.is_empty()) {
                return members;
            }
        }
        None
    }

    /// What runs where, for the log.
    pub fn describe(&self, own: &Status) -> String {
        let describe = |(url, (_, answer)): (&String, &(Instant, Answer))| match answer {
            Answer::Etcd(_) => format!("{url}: etcd"),
            Answer::Etched(other)
                if other.restored.zip(own.restored).is_some_and(|(one, other)| one != other) =>
            {
                format!("{url}: restored from another snapshot")
            }
            Answer::Etched(other) if is_stranger(own, other) => format!("{url}: Etched, with different data"),
            Answer::Etched(other) => format!("{url}: Etched, {}", other.stage.name()),
            Answer::BehindProxy => format!("{url}: Etched, behind an HTTP proxy"),
            Answer::Silent(reason) => format!("{url}: {reason}"),
        };
        self.answers.borrow().iter().map(describe).collect::<Vec<_>>().join("; ")
    }
}

async fn keep_asking<R: Runtime>(
    net: SecureNet<R>,
    url: String,
    (cluster_id, member_id): (u64, u64),
    answers: watch::Sender<Answers>,
) {
    let mut has_passed_frames = false;
    loop {
        let asked = R::now();
        let mut answer = ask::<R>(&net, &url, cluster_id).await;
        // Before its first vote. Members that run the new cluster take the question for a real one.
        let is_free = |stage: &Stage| matches!(stage, Stage::Hosting { .. } | Stage::NonVoting);
        if !has_passed_frames && matches!(&answer, Answer::Etched(status) if is_free(&status.stage)) {
            match timeout::<R, _>(ANSWER_TIMEOUT, passes_frames(&net, &url)).await {
                Some(Ok(true)) => has_passed_frames = true,
                Some(Ok(false)) => answer = Answer::BehindProxy,
                None => answer = Answer::Silent("it did not answer Etched's protocol in time".to_owned()),
                Some(Err(error)) => answer = Answer::Silent(error.to_string()),
            }
        }
        has_passed_frames &= matches!(answer, Answer::Etched(_));
        let interval = match &answer {
            Answer::Etched(status) if status.member_id == member_id => OWN_INTERVAL,
            Answer::Etched(status) if status.stage == (Stage::Hosting { is_ready: false }) => ETCD_INTERVAL,
            Answer::Etcd(_) | Answer::BehindProxy => ETCD_INTERVAL,
            _ => INTERVAL,
        };
        answers.send_if_modified(|answers| {
            answers.insert(url.clone(), (asked, answer));
            true
        });
        R::sleep(interval).await;
    }
}
