//! Takes the steps that the rules name, until a log is chosen.

use std::collections::BTreeMap;
use std::time::Duration;

use rand_chacha::ChaCha8Rng;
use rand_chacha::rand_core::Rng;

use super::peers::Peers;
use super::readiness::Keeper;
use super::route::Route;
use super::rules::{self, Heard, Step};
use super::staging::Staging;
use super::status_pages::{Readiness, Shown, pages_of, serve_peers};
use super::{advice, forwarding};
use crate::backup::snapshot::RecordSink;
use crate::config::takeover::{FLAG, TakeoverMode};
use crate::embed::host::Takeover;
use crate::etcd::import::EtcdMember;
use crate::node::directory::paths::EtcdFiles;
use crate::node::{Imported, NodeConfig, listen_for_peers, peer_net, takeover};
use crate::runtime::channel::watch;
use crate::runtime::{Either, FileSystem, Instant, Runtime, select};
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
/// Time between two log lines about a member that waits.
const REPORT_INTERVAL: Duration = Duration::from_secs(10);

struct Agreement<'a, H: FileSystem> {
    files: &'a EtcdFiles<H>,
    staging: &'a Staging<'a, H>,
    etcd: EtcdMember,
    config: &'a NodeConfig,
    mode: TakeoverMode,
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
    readiness: watch::Receiver<Readiness>,
}

/// Returns this member's status after the decision, which is durable, and the state if it was this member's.
pub(super) async fn run<H: FileSystem>(
    files: &EtcdFiles<H>,
    staging: &Staging<'_, H>,
    etcd: EtcdMember,
    own: Status,
    start: Takeover<'_, H::Runtime>,
) -> Result<(Status, Option<Imported<H::Runtime>>), String> {
    let config = &start.options.node;
    // The last process may have ended between a change and its sync.
    let recovered = match own.stage {
        Stage::Endorsing { .. } => files.bar().and_then(|()| files.write_record(&own)),
        _ if files.is_barred() => files.lift_bar(),
        _ => Ok(()),
    };
    recovered.map_err(|error| files.failed(error))?;
    let net = peer_net::<H::Runtime>(config, files.host().net()).map_err(|error| error.to_string())?;
    let listeners = listen_for_peers(config, &net).await.map_err(|error| error.to_string())?;
    let (shown, watched) = watch::channel(Shown::new(own.clone()));
    let (keeper, readiness) = Keeper::new(files.host(), staging, &etcd, start.options, watched.clone());
    let pages = pages_of(watched.clone());
    let _ = start.pages.send(Some(pages.clone()));
    let serve =
        |listener| H::Runtime::spawn("takeover pages", serve_peers::<H::Runtime>(listener, pages.clone()));
    let servers: Vec<_> = listeners.into_iter().map(serve).collect();
    let (peers, since) = (Peers::new(net, &own), H::Runtime::now());
    let mut agreement = Agreement {
        files,
        staging,
        etcd,
        config,
        mode: start.mode,
        peers,
        random: H::Runtime::rng("takeover"),
        own,
        since,
        attempt_seen_at: since,
        imported: None,
        has_joined: BTreeMap::new(),
        proposal_at: None,
        reported: None,
        shown,
        readiness,
    };
    let forwarding =
        forwarding::serve(start.listeners, files.host().net(), watched, pages.clone(), start.max_connections);
    let serving = select(forwarding, keeper.run(start.mode));
    let Either::First(decided) = select(agreement.decide(start.on_forwarding), serving).await;
    // The member binds these ports again.
    for mut server in servers {
        server.abort();
        let _ = server.await;
    }
    start.pages.send_if_modified(|pages| pages.take().is_some());
    decided.map(|imported| (agreement.own, imported))
}

impl<H: FileSystem> Agreement<'_, H> {
    async fn decide(
        &mut self,
        on_forwarding: &(dyn Fn() + Sync),
    ) -> Result<Option<Imported<H::Runtime>>, String> {
        if self.config.force_new_cluster {
            let attempt = self.propose()?;
            self.import(attempt).await?;
            return self.conclude().await.map(Some);
        }
        loop {
            self.peers.follow(&mut self.own.peer_urls);
            self.show()?;
            if self.shown.borrow().is_forwarding() {
                on_forwarding();
            }
            let heard = self.hear().await;
            let (step, now) = (rules::next(&self.own, &heard, self.mode), H::Runtime::now());
            if !matches!(step, Step::Propose { .. }) {
                self.proposal_at.take_if(|at| *at < now);
            }
            match (step, self.own.stage.clone()) {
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
        let joined_before = self.has_joined.iter().filter(|(_, has)| **has).map(|(it, _)| *it).collect();
        Heard { peers, on_etcd, joined_before }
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

    /// Publishes the status, and logs changes. Errors: etcd runs, and the operator has not asked for its takeover.
    fn show(&mut self) -> Result<(), String> {
        let route = match self.own.stage {
            Stage::NonVoting | Stage::Aborting => self.peers.route(&self.config.advertise_client_urls),
            _ => Route::Close,
        };
        if self.mode == TakeoverMode::Unasked && matches!(route, Route::Forward(_)) {
            return Err(format!("the other members run etcd; add --{FLAG} to move the cluster to Etched"));
        }
        let (readiness, now) = (self.readiness.borrow().clone(), H::Runtime::now());
        let shown = Shown { status: self.own.clone(), route, readiness };
        let is_reported =
            |(at, last): &(Instant, Shown)| last.summary() == shown.summary() && now < *at + REPORT_INTERVAL;
        if !self.reported.as_ref().is_some_and(is_reported) {
            tracing::warn!(members = self.peers.describe(&self.own), "{}", shown.summary());
            self.advise();
            self.reported = Some((now, shown.clone()));
        }
        self.shown.send_if_modified(|old| std::mem::replace(old, shown.clone()) != shown);
        Ok(())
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
            Err(error) => {
                self.withdraw()?;
                self.show()?;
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
        self.show()?;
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
