//! Takes the steps that the rules name, until a log is chosen.

use std::time::Duration;

use rand_chacha::ChaCha8Rng;
use rand_chacha::rand_core::Rng;

use super::forwarding;
use super::peers::Peers;
use super::readiness::Keeper;
use super::route::Route;
use super::rules::{self, Step};
use super::status_pages::{Readiness, Shown, pages_of, serve_peers};
use crate::codec::takeover::{Decision, Stage, Status};
use crate::config::takeover::{FLAG, TakeoverMode};
use crate::embed::directories::EtcdFiles;
use crate::embed::host::Takeover;
use crate::import::EtcdMember;
use crate::node::{Imported, NodeConfig, listen_for_peers, peer_net, takeover};
use crate::runtime::channel::watch;
use crate::runtime::{Either, FileSystem, Instant, Runtime, select};

/// Time for a majority to endorse a proposal.
const PROPOSAL_TIME: Duration = Duration::from_secs(3);
/// Time that is left to a member with a better claim, and the longest pause after a withdrawn proposal.
const HESITATION: Duration = Duration::from_secs(1);
/// Time for the endorsers to hear of the end of an attempt.
const NOTICE_TIME: Duration = Duration::from_secs(2);
/// Time between two log lines about a member that waits.
const REPORT_INTERVAL: Duration = Duration::from_secs(10);

struct Agreement<'a, H: FileSystem> {
    files: &'a EtcdFiles<H>,
    etcd: EtcdMember,
    config: &'a NodeConfig,
    mode: TakeoverMode,
    peers: Peers<H::Runtime>,
    random: ChaCha8Rng,
    own: Status,
    /// When `own` has entered its stage.
    since: Instant,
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
    let (keeper, readiness) = Keeper::new(files.host(), &etcd, start.options, watched.clone());
    let pages = pages_of(watched.clone());
    let _ = start.pages.send(Some(pages.clone()));
    let serve =
        |listener| H::Runtime::spawn("takeover pages", serve_peers::<H::Runtime>(listener, pages.clone()));
    let servers: Vec<_> = listeners.into_iter().map(serve).collect();
    let (peers, since) = (Peers::new(net, own.cluster_id), H::Runtime::now());
    let mut agreement = Agreement {
        files,
        etcd,
        config,
        mode: start.mode,
        peers,
        random: H::Runtime::rng("takeover"),
        own,
        since,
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
            return self.import(attempt).await.map(Some);
        }
        loop {
            self.peers.follow(&mut self.own.peer_urls);
            self.show()?;
            if self.shown.borrow().is_forwarding() {
                on_forwarding();
            }
            let (step, now) = (
                rules::next(&self.own, &self.peers.statuses(&self.own, self.since), self.mode),
                H::Runtime::now(),
            );
            if !matches!(step, Step::Propose { .. }) {
                self.proposal_at.take_if(|at| *at < now);
            }
            match (step, self.own.stage.clone()) {
                (Step::Wait, Stage::Proposing { .. }) if now > self.since + PROPOSAL_TIME => {
                    self.withdraw()?
                }
                (Step::Propose { is_first }, _) if self.is_due(is_first) => {
                    let attempt = self.propose()?;
                    self.enter(Stage::Proposing { attempt });
                }
                (Step::Wait | Step::Propose { .. }, _) => self.peers.changed().await,
                (Step::Endorse(stage), _) => self.endorse(stage)?,
                (Step::Withdraw, _) => self.withdraw()?,
                (Step::Import, Stage::Proposing { attempt }) => return self.import(attempt).await.map(Some),
                (Step::Import, stage) => unreachable!("a member imports in stage {stage:?}"),
                (Step::Join(decision), _) => return self.join(decision).await.map(|()| None),
                (Step::Refuse(reason), _) => return Err(reason),
            }
        }
    }

    fn is_due(&mut self, is_first: bool) -> bool {
        let now = H::Runtime::now();
        now >= *self.proposal_at.get_or_insert(if is_first { now } else { now + HESITATION })
    }

    fn enter(&mut self, stage: Stage) {
        (self.own.stage, self.since) = (stage, H::Runtime::now());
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
            self.reported = Some((now, shown.clone()));
        }
        self.shown.send_if_modified(|old| std::mem::replace(old, shown.clone()) != shown);
        Ok(())
    }

    fn durably(&self, change: impl FnOnce(&EtcdFiles<H>) -> std::io::Result<()>) -> Result<(), String> {
        change(self.files).map_err(|error| self.files.failed(error))
    }

    /// Returns the id of the attempt.
    fn propose(&mut self) -> Result<u64, String> {
        self.durably(EtcdFiles::bar)?;
        Ok(self.random.next_u64())
    }

    fn endorse(&mut self, stage: Stage) -> Result<(), String> {
        let record = Status { stage: stage.clone(), ..self.own.clone() };
        self.durably(|files| files.bar().and_then(|()| files.write_record(&record)))?;
        sometimes!("a member endorses the log of another one");
        self.enter(stage);
        Ok(())
    }

    fn withdraw(&mut self) -> Result<(), String> {
        if let Stage::Proposing { .. } = self.own.stage {
            sometimes!("a member withdraws its proposal");
            let share = self.random.next_u32() % 100;
            self.proposal_at = Some(H::Runtime::now() + HESITATION * share / 100);
        }
        self.durably(EtcdFiles::lift_bar)?;
        self.enter(rules::free_stage(self.mode));
        Ok(())
    }

    /// Writes the chosen state, and then the decision. Until then a failure leaves the cluster to etcd.
    async fn import(&mut self, attempt: u64) -> Result<Imported<H::Runtime>, String> {
        let (Status { member_id: proposer, log, restored, .. }, term) =
            (self.own.clone(), self.etcd.term + 1);
        let members = self.etcd.cluster.members.iter().map(|it| (it.id, it.peer_urls.clone())).collect();
        let decision = Decision { proposer, attempt, log, term, restored, members };
        let endorsing = Stage::Endorsing { proposer, attempt };
        let saved = self.save_state(&decision).await;
        if let Err(error) = &saved {
            self.withdraw()?;
            self.show()?;
            self.peers
                .wait_for(&self.own, NOTICE_TIME, |all| all.iter().all(|it| it.stage != endorsing))
                .await;
            return Err(format!("{error}; the takeover is aborted, and etcd can be started again"));
        }
        let endorsers = self
            .peers
            .statuses(&self.own, self.since)
            .iter()
            .filter(|it| it.status.stage == endorsing)
            .count();
        self.record(decision)?;
        self.show()?;
        // They say so once they are open, and the first election needs them.
        let are_open =
            |all: &[Status]| all.iter().filter(|it| matches!(it.stage, Stage::Done(_))).count() >= endorsers;
        self.peers.wait_for(&self.own, NOTICE_TIME, are_open).await;
        saved
    }

    async fn save_state(&self, decision: &Decision) -> Result<Imported<H::Runtime>, String> {
        self.durably(EtcdFiles::remove_checkpoint)?;
        let (host, etcd, config) = (self.files.host().clone(), self.etcd.clone(), self.config.clone());
        // A leader of etcd renews leases until it notices that it has lost its quorum.
        let extra_ms =
            if etcd.cluster.members.iter().count() > 1 { 2 * config.election_timeout_ms } else { 0 };
        let read = H::Runtime::spawn_blocking("etcd's database", move || {
            let mut state = etcd.state(&host, &config)?;
            state.restart_leases(extra_ms);
            Ok::<_, String>(state)
        });
        let state = read.await.map_err(|error| error.to_string())??;
        let view = state.view();
        for alarm in view.alarms().iter() {
            tracing::warn!(%alarm, "an etcd alarm remains active until an operator disarms it");
        }
        tracing::info!(revision = view.revision(), bytes = view.size_bytes(), "writing etcd's data");
        let disk = self
            .files
            .host()
            .disk(&self.files.member, self.config.sync)
            .map_err(|error| self.files.failed(error))?;
        takeover::save_state::<H::Runtime>(&disk, state, decision).await
    }

    /// Discards this member's own log.
    async fn join(&mut self, mut decision: Decision) -> Result<(), String> {
        if self.etcd.commit > decision.log.index && !mutant!(OlderLogEndorsed | EtcdNotBarred) {
            return Err(format!(
                "etcd has committed entry {} here, but the other members have taken over a log that ends at \
                 {}, so they have different data; to continue with theirs, remove this member from the \
                 cluster and add it again",
                self.etcd.commit, decision.log.index
            ));
        }
        // The leader may be a member that was added since.
        if let Some(members) = self.peers.current_members().await {
            decision.members = members.into_iter().map(|member| (member.id, member.peer_urls)).collect();
        }
        self.durably(|files| files.bar().and_then(|()| files.remove_checkpoint()))?;
        self.record(decision)
    }

    fn record(&mut self, decision: Decision) -> Result<(), String> {
        self.enter(Stage::Done(decision));
        self.durably(|files| files.write_record(&self.own))
    }
}
