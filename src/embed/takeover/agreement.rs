//! Takes the steps that the rules name, until a log is chosen.

use std::collections::{BTreeMap, BTreeSet};
use std::future::pending;
use std::time::Duration;

use rand_chacha::ChaCha8Rng;
use rand_chacha::rand_core::Rng;

use super::interim::Interim;
use super::peers::Peers;
use super::rehearser::{Rehearser, Verdict, read_running};
use super::rules::{self, Heard, Peer, Step};
use super::staging::Staging;
use super::status_pages::{Shown, pages_of};
use super::v2::choose_v2;
use super::{advice, examination, peer_port};
use crate::backup::snapshot::RecordSink;
use crate::config::takeover::TakeoverMode;
use crate::config::v2::V2Options;
use crate::embed::host::Takeover;
use crate::etcd::import::EtcdMember;
use crate::node::directory::paths::EtcdFiles;
use crate::node::{Imported, NodeConfig, listen_for_peers, peer_net, takeover};
use crate::runtime::channel::watch;
use crate::runtime::{Either, Instant, RunsEtcd, Runtime, select};
use crate::store::codec::takeover::{Decision, Stage, Status};
use crate::types::Raise;

/// Time for a majority to endorse a proposal, both before and after the import.
const PROPOSAL_TIME: Duration = Duration::from_secs(3);
/// Time without an answer after which a proposer may be lost.
const SILENCE: Duration = Duration::from_secs(3);
/// Time that is left to a member with a better claim, and the longest pause after a withdrawn proposal.
const HESITATION: Duration = Duration::from_secs(1);
/// Time for the endorsers to hear of the end of an attempt.
const NOTICE_TIME: Duration = Duration::from_secs(2);
/// Time from the stop of etcd after which a member that has no vote starts it again.
const PATIENCE: Duration = Duration::from_secs(6);
/// Time between two log lines about a member that waits.
const REPORT_INTERVAL: Duration = Duration::from_secs(10);

struct Agreement<'a, H: RunsEtcd> {
    files: &'a EtcdFiles<H>,
    staging: &'a Staging<'a, H>,
    etcd: EtcdMember,
    config: &'a NodeConfig,
    mode: TakeoverMode,
    v2: V2Options,
    interim: Interim<'a, H>,
    /// When etcd has stopped, if this member runs it whenever the switch fails.
    stopped_at: Option<Instant>,
    /// The attempts that `own` is recent enough to be compared with, although etcd runs.
    compared: BTreeSet<u64>,
    peers: Peers<H::Runtime>,
    random: ChaCha8Rng,
    own: Status,
    /// When `own` has entered its stage.
    since: Instant,
    /// The last time at which the attempt that `own` endorses was known to go on.
    attempt_seen_at: Instant,
    /// What this member's attempt has written, and proposes to decide.
    imported: Option<(Decision, Imported<H::Runtime>)>,
    /// Whether the cluster of each attempt lists this member as started. Only a fresh restore asks.
    has_joined: BTreeMap<u64, bool>,
    /// The time of the next proposal, once one is possible.
    proposal_at: Option<Instant>,
    reported: Option<(Instant, Shown)>,
    /// What the others see. It follows `own` once that is durable.
    shown: watch::Sender<Shown>,
}

/// Returns this member's status after the decision, which is durable, and the state if it was this member's.
pub(super) async fn run<H: RunsEtcd>(
    (files, lock): (&EtcdFiles<H>, &mut Option<H::Lock>),
    staging: &Staging<'_, H>,
    etcd: EtcdMember,
    own: Status,
    start: Takeover<'_, H::Runtime>,
) -> Result<(Status, Option<Imported<H::Runtime>>), String> {
    let Takeover { options, mode, v2, etcd: settings, ports, runs_etcd, mut must_stop, .. } = start;
    let config = &options.node;
    let net = peer_net::<H::Runtime>(config, files.host().net()).map_err(|error| error.to_string())?;
    let listeners = listen_for_peers(config, &net).await.map_err(|error| error.to_string())?;
    let (shown, watched) = watch::channel(Shown::new(own.clone()));
    let _ = start.pages.send(Some(pages_of::<H::Runtime>(files.host().net(), watched.clone())));
    let serve =
        |listener| H::Runtime::spawn("peer port", peer_port::serve(listener, net.clone(), watched.clone()));
    let servers: Vec<_> = listeners.into_iter().map(serve).collect();
    let (verdict, since) = (&watch::channel(Verdict::NotDue).0, H::Runtime::now());
    let can_host = mode == TakeoverMode::Asked && rules::has_other_voters(&own) && own.restored.is_none();
    let interim =
        Interim { files, options, settings, net: net.clone(), lock, ports, child: None, runs_etcd, verdict };
    let mut agreement = Agreement {
        files,
        staging,
        etcd,
        config,
        mode,
        v2,
        interim,
        stopped_at: (can_host && !config.force_new_cluster).then_some(since),
        compared: BTreeSet::new(),
        peers: Peers::new(net.clone(), &own),
        random: H::Runtime::rng("takeover"),
        own,
        since,
        attempt_seen_at: since,
        imported: None,
        has_joined: BTreeMap::new(),
        proposal_at: None,
        reported: None,
        shown,
    };
    let rehearser = Rehearser { files, staging, config, v2, net, shown: watched, verdict };
    let working = select(agreement.decide(start.on_hosting), rehearser.run());
    let Either::First(Either::First(decided)) = select(working, must_stop.wait_for(|must| *must)).await
    else {
        agreement.leave().await;
        return pending().await;
    };
    agreement.interim.stop().await;
    // The member binds these ports again.
    for mut server in servers {
        server.abort();
        let _ = server.await;
    }
    start.pages.send_if_modified(|pages| pages.take().is_some());
    decided.map(|imported| (agreement.own, imported))
}

impl<H: RunsEtcd> Agreement<'_, H> {
    async fn decide(
        &mut self,
        on_hosting: &(dyn Fn() + Sync),
    ) -> Result<Option<Imported<H::Runtime>>, String> {
        if self.config.force_new_cluster {
            let attempt = self.propose()?;
            self.import(attempt).await?;
            return self.conclude().await.map(Some);
        }
        self.peers.follow(&mut self.own.peer_urls);
        self.peers.first_answers().await;
        loop {
            self.own.peer_urls.extend(self.interim.members().into_iter().flat_map(|member| member.peer_urls));
            self.peers.follow(&mut self.own.peer_urls);
            self.show();
            if self.shown.borrow().has_verdict() {
                on_hosting();
            }
            let heard = self.hear().await;
            let (step, now) = (rules::next(&self.own, &heard, self.mode), H::Runtime::now());
            if !matches!(step, Step::Propose { .. }) {
                self.proposal_at.take_if(|at| *at < now);
            }
            match (step, self.own.stage.clone()) {
                (Step::Host, _) => self.host(),
                (Step::Wait, Stage::Hosting { .. }) => {
                    self.interim.keep_running(&self.etcd).await?;
                    self.peers.changed().await;
                }
                (Step::Switch, _) => self.switch().await?,
                (Step::Wait | Step::Propose { .. }, Stage::NonVoting)
                    if self.stopped_at.is_some_and(|at| now > at + PATIENCE) =>
                {
                    self.fall_back("the members have not agreed on a log in time".to_owned())
                }
                (Step::Wait, Stage::Proposing { .. }) if now > self.since + PROPOSAL_TIME => {
                    self.withdraw()?
                }
                (Step::Wait, _) if self.own.is_provisional && self.silent_proposer().is_some() => {
                    sometimes!("a member gives up on a silent proposer");
                    self.withdraw()?
                }
                (Step::Propose { is_first }, _) if self.is_due(is_first) => {
                    let attempt = self.propose()?;
                    self.enter(Stage::Proposing { attempt }, true);
                }
                (Step::Wait | Step::Propose { .. }, _) => self.peers.changed().await,
                (Step::Endorse { stage, is_provisional }, _) => self.endorse(stage, is_provisional)?,
                (Step::Withdraw, _) => self.withdraw()?,
                (Step::Import, Stage::Proposing { attempt }) => self.import(attempt).await?,
                (Step::Import, stage) => unreachable!("a member imports in stage {stage:?}"),
                (Step::Decide, _) => return self.conclude().await.map(Some),
                (Step::Join(decision), _) => return self.join(decision).await.map(|()| None),
                (Step::Refuse(reason), _) => return Err(reason),
            }
        }
    }

    async fn hear(&mut self) -> Heard {
        let (peers, on_etcd) = (self.peers.statuses(&self.own, self.since), self.peers.on_etcd(self.since));
        if let Stage::Endorsing { attempt, .. } = self.own.stage
            && peers.iter().any(|peer| peer.status.stage == Stage::Proposing { attempt })
        {
            self.attempt_seen_at = H::Runtime::now();
        }
        for Decision { attempt, .. } in peers.iter().filter_map(|peer| peer.status.stage.decision()) {
            if self.own.restored.is_some() && !self.has_joined.contains_key(attempt) {
                let members = self.peers.current_members(*attempt).await.unwrap_or_default();
                let has_joined = members.iter().any(|it| it.id == self.own.member_id && it.is_started());
                self.has_joined.insert(*attempt, has_joined);
            }
        }
        self.refresh_sample(&peers).await;
        let joined_before = self.has_joined.iter().filter(|(_, has)| **has).map(|(it, _)| *it).collect();
        let listed = self.interim.members().iter().map(|member| member.id).collect();
        Heard { peers, on_etcd, joined_before, listed }
    }

    /// The log of a running etcd may overlap with a chosen one, although it did not at the start.
    async fn refresh_sample(&mut self, peers: &[Peer]) {
        let mut attempts = peers.iter().filter_map(|peer| peer.status.stage.decision()).map(|it| it.attempt);
        if self.interim.child.is_some()
            && let Some(attempt) = attempts.find(|attempt| !self.compared.contains(attempt))
            && let Ok(etcd) = read_running(self.files).await
        {
            (self.own.sample, self.own.commit) = (etcd.sample, etcd.commit);
            self.compared.insert(attempt);
        }
    }

    /// Stops etcd gracefully. It needs the peer port until then, to hand over its leadership.
    async fn leave(&mut self) {
        self.interim.verdict.send_replace(Verdict::Failed("it is shutting down".to_owned()));
        self.show();
        self.interim.stop().await;
    }

    fn host(&mut self) {
        assert_eq!(self.own.stage, Stage::NonVoting, "a member with a vote must not run etcd");
        self.stopped_at = Some(H::Runtime::now());
        self.enter(Stage::Hosting { is_ready: false }, false);
    }

    /// Leaves the cluster to etcd, until a later rehearsal has passed.
    fn fall_back(&mut self, reason: String) {
        sometimes!("a member starts etcd again after a failed switch");
        self.interim.verdict.send_replace(Verdict::Failed(format!("the switch has failed: {reason}")));
        self.host();
    }

    /// The others see the member as free to vote only with the log that etcd has left.
    async fn switch(&mut self) -> Result<(), String> {
        self.stopped_at = Some(H::Runtime::now());
        self.interim.take_back().await?;
        self.show();
        let read = examination::read(self.files).await;
        self.enter(Stage::NonVoting, false);
        match read.and_then(|(mut etcd, own)| choose_v2(&mut etcd, self.v2).map(|_| (etcd, own))) {
            Ok((etcd, own)) => {
                (self.etcd, self.own) = (etcd, Status { peer_urls: self.own.peer_urls.clone(), ..own });
            }
            Err(reason) => self.fall_back(reason),
        }
        Ok(())
    }

    /// The member that this one endorses, if it may be lost.
    fn silent_proposer(&self) -> Option<u64> {
        let Stage::Endorsing { proposer, .. } = self.own.stage else { return None };
        (H::Runtime::now() > self.attempt_seen_at.max(self.since) + SILENCE).then_some(proposer)
    }

    fn is_due(&mut self, is_first: bool) -> bool {
        let now = H::Runtime::now();
        now >= *self.proposal_at.get_or_insert(if is_first { now } else { now + HESITATION })
    }

    fn enter(&mut self, stage: Stage, is_provisional: bool) {
        assert!(self.own.stage.decision().is_none(), "a decision is final");
        assert!(
            !is_provisional || self.own.is_provisional || stage != self.own.stage,
            "a binding vote never becomes provisional again"
        );
        (self.own.stage, self.own.is_provisional, self.since) = (stage, is_provisional, H::Runtime::now());
    }

    /// Publishes the status, and logs changes.
    fn show(&mut self) {
        let (mut shown, now) = (self.shown.borrow().clone(), H::Runtime::now());
        let agrees = self.interim.assess(&self.peers, &mut shown);
        if let Stage::Hosting { is_ready } = &mut self.own.stage {
            // Once etcd is gone, the others must still see that this member takes part.
            *is_ready = agrees || *is_ready && self.interim.child.is_none();
        }
        shown.status = self.own.clone();
        let is_reported =
            |(at, last): &(Instant, Shown)| last.summary() == shown.summary() && now < *at + REPORT_INTERVAL;
        if !self.reported.as_ref().is_some_and(is_reported) {
            let (members, reason) = (self.peers.describe(&self.own), shown.obstacle.as_deref());
            tracing::warn!(members, reason, "{}", shown.summary());
            self.advise();
            self.reported = Some((now, shown.clone()));
        }
        self.shown.send_if_modified(|old| std::mem::replace(old, shown.clone()) != shown);
    }

    /// Logs what the operator can do about a wait that may never end.
    fn advise(&self) {
        if let Some(proposer) = self.silent_proposer().filter(|_| !self.own.is_provisional) {
            tracing::warn!("{}", advice::silent_proposer(proposer));
        }
        // A decision that concerns this member ends its wait at once.
        let peers = self.peers.statuses(&self.own, self.since);
        if self.reported.as_ref().is_some_and(|(at, _)| H::Runtime::now() >= *at + REPORT_INTERVAL)
            && let Some(peer) = peers.iter().find(|peer| peer.status.stage.decision().is_some())
        {
            tracing::warn!("{}", advice::foreign_decision(peer.status.member_id));
        }
    }

    fn durably(&self, change: impl FnOnce(&EtcdFiles<H>) -> std::io::Result<()>) -> Result<(), String> {
        change(self.files).map_err(|error| self.files.failed(error))
    }

    /// Returns the id of the attempt.
    fn propose(&mut self) -> Result<u64, String> {
        assert!(self.imported.is_none(), "each attempt imports the log anew");
        self.durably(EtcdFiles::bar)?;
        Ok(self.random.next_u64())
    }

    fn endorse(&mut self, stage: Stage, is_provisional: bool) -> Result<(), String> {
        assert!(
            self.own.stage == Stage::NonVoting || self.own.stage == stage,
            "a member votes for one attempt at a time"
        );
        let record = Status { stage: stage.clone(), is_provisional, ..self.own.clone() };
        self.durably(|files| files.bar().and_then(|()| files.write_record(&record)))?;
        sometimes!("a member endorses the log of another one");
        self.enter(stage, is_provisional);
        Ok(())
    }

    fn withdraw(&mut self) -> Result<(), String> {
        if let Stage::Proposing { .. } = self.own.stage {
            sometimes!("a member withdraws its proposal");
            let share = self.random.next_u32() % 100;
            self.proposal_at = Some(H::Runtime::now() + HESITATION * share / 100);
        }
        self.imported = None;
        self.durably(EtcdFiles::lift_bar)?;
        self.enter(rules::free_stage(self.mode), false);
        Ok(())
    }

    /// Writes this member's state. The endorsers are not bound yet, so they can go on if this machine is lost meanwhile.
    async fn import(&mut self, attempt: u64) -> Result<(), String> {
        let (Status { member_id: proposer, log, sample, restored, .. }, term) =
            (self.own.clone(), self.etcd.term + 1);
        let members = self.etcd.cluster.members.iter().map(|it| (it.id, it.peer_urls.clone())).collect();
        let decision = Decision { proposer, attempt, log, sample, term, restored, members };
        match self.save_state(&decision).await {
            Ok(imported) => {
                self.imported = Some((decision, imported));
                self.enter(Stage::Proposing { attempt }, false);
                Ok(())
            }
            Err(error) if self.stopped_at.is_some() => self.withdraw().map(|()| self.fall_back(error)),
            Err(error) => {
                self.withdraw()?;
                self.show();
                let endorsing = Stage::Endorsing { proposer, attempt };
                self.peers
                    .wait_for(&self.own, NOTICE_TIME, |all| all.iter().all(|it| it.stage != endorsing))
                    .await;
                Err(format!("{error}; the takeover is aborted, and etcd can be started again"))
            }
        }
    }

    /// Writes the decision. Until then a failure leaves the cluster to etcd.
    async fn conclude(&mut self) -> Result<Imported<H::Runtime>, String> {
        let (decision, imported) = self.imported.take().expect("the import precedes the decision");
        let Decision { proposer, attempt, .. } = decision;
        assert_eq!(self.own.stage, Stage::Proposing { attempt }, "only the current attempt is decided");
        assert_eq!(decision.log, self.own.log, "the decided log is the one that was voted for");
        let peers = self.peers.statuses(&self.own, self.since);
        let endorsers =
            peers.iter().filter(|it| it.status.stage == Stage::Endorsing { proposer, attempt }).count();
        self.record(decision)?;
        self.show();
        // They say so once they are open, and the first election needs them.
        let is_open = |it: &&Status| it.stage.decision().is_some_and(|it| it.attempt == attempt);
        self.peers
            .wait_for(&self.own, NOTICE_TIME, |all| all.iter().filter(is_open).count() >= endorsers)
            .await;
        Ok(imported)
    }

    async fn save_state(&self, decision: &Decision) -> Result<Imported<H::Runtime>, String> {
        self.durably(EtcdFiles::remove_checkpoint)?;
        // The disk need not have space for both.
        self.staging.clear();
        let (host, etcd, config) = (self.files.host().clone(), self.etcd.clone(), self.config.clone());
        // A leader of etcd renews leases until it notices that it has lost its quorum.
        let extra_ms =
            if etcd.cluster.members.iter().count() > 1 { 2 * config.election_timeout_ms } else { 0 };
        // Clients may have seen later revisions than those of a restored snapshot.
        let raise = etcd.is_unused().then(|| Raise::at(H::Runtime::wall_time().0, 0));
        let import = move |sink: &mut dyn RecordSink| {
            let mut state = etcd.state(&host, &config, sink)?;
            state.restart_leases(extra_ms);
            if let Some(raise) = raise {
                state.raise_revision(raise);
            }
            Ok(state)
        };
        let disk = self
            .files
            .host()
            .disk(&self.files.member, self.config.sync)
            .map_err(|error| self.files.failed(error))?;
        takeover::save_state::<H::Runtime>(&disk, self.config, import, decision).await
    }

    /// Discards this member's own log.
    async fn join(&mut self, mut decision: Decision) -> Result<(), String> {
        self.imported = None;
        // The leader may be a member that was added since.
        if let Some(members) = self.peers.current_members(decision.attempt).await {
            decision.members = members.into_iter().map(|member| (member.id, member.peer_urls)).collect();
        }
        self.durably(|files| files.bar().and_then(|()| files.remove_checkpoint()))?;
        self.staging.adopt();
        self.record(decision)
    }

    fn record(&mut self, decision: Decision) -> Result<(), String> {
        self.enter(Stage::Done(decision), false);
        self.durably(|files| files.write_record(&self.own))
    }
}
