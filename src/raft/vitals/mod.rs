//! All members exchange their vitals about twice per second, and time the exchange. The result is the [`Survey`] by which
//! a leader chooses its successor.

mod observed;

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use futures_util::StreamExt;
use futures_util::stream::FuturesUnordered;
use observed::{Delays, Observed, micros};
use openraft::async_runtime::watch::WatchReceiver;
use rand_chacha::rand_core::Rng;

use super::leadership::{Reputation, Survey};
use super::{Consensus, RaftMember};
use crate::runtime::{Runtime, lock, timeout};
use crate::store::codec::peer::{Purpose, Reply, Request};
use crate::store::codec::vitals::{self, Vitals};

/// Mean time between two exchanges. It varies, so that they do not fall in step with a throttled CPU.
const INTERVAL_MS: u64 = 500;
/// Time without an answer after which a member is unreachable.
const TIMEOUT: Duration = Duration::from_secs(4);
/// The longest round trip that is taken for distance.
const MAX_DISTANCE_US: u64 = 500_000;

#[derive(Default)]
pub(super) struct Placement {
    /// `--leader-priority`.
    priority: u32,
    /// Whether only a leader that cannot commit hands over.
    is_manual: bool,
    /// Voters that would hand leadership back.
    avoided: BTreeSet<u64>,
    others: BTreeMap<u64, Observed>,
    /// How late this member's timers fire.
    lateness: Delays,
    /// See [`Vitals::chosen_term`].
    chosen_term: u64,
    reputation: Reputation,
}

impl Placement {
    pub fn new(priority: u32) -> Self {
        Placement { priority, ..Placement::default() }
    }

    fn learn(&mut self, member: u64, vitals: Vitals) {
        self.chosen_term = self.chosen_term.max(vitals.chosen_term);
        self.others.entry(member).and_modify(|other| other.vitals = Some(vitals));
    }
}

impl<R: Runtime> Consensus<R> {
    pub(crate) fn set_automatic_transfer(&self, is_automatic: bool) {
        lock(&self.member.placement).is_manual = !is_automatic;
    }

    /// These voters get leadership from this member only if it cannot commit, or stops.
    pub(crate) fn avoid_successors(&self, voters: BTreeSet<u64>) {
        lock(&self.member.placement).avoided = voters;
    }

    /// The vitals of this member, and those last reported by the members that it reaches.
    pub(crate) fn known_vitals(&self) -> BTreeMap<u64, Vitals> {
        let (own, placement) = (self.member.vitals(), lock(&self.member.placement));
        let reported = |id: &u64| Some((*id, placement.others.get(id)?.vitals.clone()?));
        let mut all: BTreeMap<u64, Vitals> = own.round_trips.keys().filter_map(reported).collect();
        all.insert(self.member.local.member_id, own);
        all
    }

    /// About the longest that distance and disks make a small write take.
    pub(crate) fn fixed_delay(&self) -> Duration {
        self.member.write_window.fixed_delay()
    }
}

impl<R: Runtime> RaftMember<R> {
    /// Exchanges vitals with all members. Runs until its task is dropped.
    pub async fn watch_vitals(self: Arc<Self>) {
        let (mut exchanges, mut rng) = (FuturesUnordered::new(), R::rng("vitals"));
        loop {
            let pause = Duration::from_millis(INTERVAL_MS / 2 + rng.next_u64() % INTERVAL_MS);
            let next = R::now() + pause;
            timeout::<R, _>(pause, async { while exchanges.next().await.is_some() {} }).await;
            R::sleep_until(next).await;
            let (now, others) = (R::now(), self.peers.others());
            let leader = self.leadership.leader().unwrap_or(self.local.member_id);
            let fixed_us = self.survey().fixed_delay_us(leader, MAX_DISTANCE_US);
            self.write_window.set_fixed_delay(Duration::from_micros(fixed_us), now);
            let mut placement = lock(&self.placement);
            placement.lateness.add(now - next);
            placement.others.retain(|id, _| others.contains(id));
            for member in others {
                let other = placement.others.entry(member).or_default();
                if other.asked.is_none() {
                    other.asked = Some(now);
                    exchanges.push(self.time_exchange(member));
                }
            }
        }
    }

    async fn time_exchange(&self, member: u64) {
        let began = R::now();
        let is_reached = timeout::<R, _>(TIMEOUT, self.exchange_vitals(member)).await.flatten().is_some();
        let mut placement = lock(&self.placement);
        let Some(other) = placement.others.get_mut(&member) else { return };
        other.asked = None;
        other.note_incarnation(self.peers.incarnation(member), R::now());
        if is_reached {
            other.round_trips.add(R::now() - began);
        } else {
            other.round_trips = Delays::default();
        }
    }

    /// `None` if `member` is not connected. A dial would count as a slow round trip, so that is left to the probes.
    async fn exchange_vitals(&self, member: u64) -> Option<()> {
        let link = self.peers.link(member, Purpose::Control).ok()?;
        link.connected()?;
        let answer =
            link.submit(Request::Read(vitals::encode_question(self.local.member_id, &self.vitals())));
        drop(link);
        let Reply::Read(answer) = answer.await.ok()?.ok()? else { return None };
        lock(&self.placement).learn(member, vitals::decode_answer(&answer)?);
        Some(())
    }

    pub(super) fn advertise(&self, reputation: Reputation) {
        lock(&self.placement).reputation = reputation;
    }

    pub(super) fn is_placed_manually(&self) -> bool {
        lock(&self.placement).is_manual
    }

    pub(super) fn answer_vitals(&self, from: u64, theirs: Vitals) -> Bytes {
        lock(&self.placement).learn(from, theirs);
        vitals::encode_answer(&self.vitals())
    }

    /// Notes that an operator has chosen `leader`, if it leads.
    pub(super) async fn note_chosen(&self, leader: u64) {
        let Some(current) = self.leadership.current().filter(|current| current.id == leader) else { return };
        lock(&self.placement).chosen_term = current.term;
        if leader != self.local.member_id {
            // The operator may stop this member next.
            timeout::<R, _>(self.leadership.election_timeout, self.exchange_vitals(leader)).await;
        }
    }

    /// The time that the log's next fsync is likely to take, or that the pending one has taken so far.
    pub(super) fn sync_time(&self) -> Duration {
        let now = R::now();
        self.wal
            .sync_times()
            .expected(now)
            .max(self.wal.waits_since().map_or(Duration::ZERO, |since| now - since))
    }

    fn vitals(&self) -> Vitals {
        let (now, syncs, patience) = (R::now(), self.wal.sync_times(), self.leadership.election_timeout);
        let is_blocked = self.health().is_blocked();
        let placement = lock(&self.placement);
        let round_trips =
            placement.others.iter().filter_map(|(id, other)| Some((*id, other.round_trip(now, patience)?)));
        Vitals {
            priority: placement.priority,
            is_blocked,
            is_resting: placement.reputation.rests_until > Some(now),
            sync_us: micros(self.sync_time()),
            // An entry waits for the fsync in progress and for its own, and wakes a member on its way there and back.
            fixed_us: micros(2 * (syncs.floor + placement.lateness.usual())),
            round_trips: round_trips.collect(),
            chosen_term: placement.chosen_term,
            futile_us: placement.reputation.futile.filter(|(_, until)| now < *until).map(|(cost, _)| cost),
        }
    }

    pub(super) fn survey(&self) -> Survey {
        let (own, ours, term) = (self.local.member_id, self.vitals(), self.leadership.term());
        let voters = self.leadership.server.borrow_watched().membership_config.voter_ids().collect();
        let (vitals, doubtful) = Default::default();
        let mut survey = Survey { own, voters, vitals, doubtful, is_chosen: ours.chosen_term == term };
        let placement = lock(&self.placement);
        for (id, other) in placement.others.iter().filter(|(id, _)| ours.round_trips.contains_key(id)) {
            survey.vitals.extend(other.vitals.clone().map(|vitals| (*id, vitals)));
            survey.doubtful.extend((!other.is_steady(R::now())).then_some(*id));
        }
        survey.doubtful.extend(&placement.avoided);
        survey.vitals.insert(own, ours);
        survey
    }
}
