//! Insight.Activity: counts the load for a time, and adds the watchers and the state of the members.

use std::time::Duration;

use super::record::{Kind, Subject};
use super::windows::Listed;
use crate::node::Node;
use crate::node::api::{Header, RequestContext, WatchOutput};
use crate::runtime::{Either, Runtime, lock, select, yield_to_io};
use crate::state::insight::pb::{ActivityResponse, Load, MemberState, RoundTrip};
use crate::state::insight::{Grouping, Tally};
use crate::state::watch::SessionId;
use crate::types::{Duty, Error, Member};

/// Watchers that are counted before other tasks run.
const STEP_WATCHERS: usize = 512;

impl<R: Runtime> Node<R> {
    /// Errors: TooManyRequests, DeadlineExceeded, Stopped; as those of [`Node::permit_duty`].
    pub(crate) async fn activity(
        &self,
        grouping: Grouping,
        duration: Duration,
        context: RequestContext,
    ) -> Result<(ActivityResponse, Header), Error> {
        self.permit_duty(context, Duty::Inspect)?;
        let (node, rows) = (self.clone(), grouping.limit());
        let (window, began) = (self.inner.windows.open(Tally::new(grouping))?, R::now());
        let end = context.deadline.map_or(began + duration, |deadline| deadline.min(began + duration));
        match select(self.stopping(), R::sleep_until(end)).await {
            Either::First(()) => return Err(Error::Stopped),
            Either::Second(()) if end < began + duration => return Err(Error::DeadlineExceeded),
            Either::Second(()) => {}
        }
        let (mut tally, took, (status, header)) = (window.take(), R::now() - began, self.local_status());
        self.count_watchers(&mut tally).await;
        let allowances = match self.view().has_rules() {
            true => self.read_slowly(context, move || node.fullest_allowances(&node.view(), rows)).await?,
            false => Vec::new(),
        };
        // The caller may have lost its role meanwhile.
        self.permit_duty(context, Duty::Inspect)?;
        let response = ActivityResponse {
            allowances,
            window_microseconds: took.as_micros() as u64,
            members: self.member_states(),
            leader: status.leader,
            raft_index: status.raft_index,
            raft_applied_index: status.raft_applied_index,
            db_size: status.db_size.unsigned_abs(),
            errors: status.errors,
            settings: self.shared_flags(),
            ..tally.report()
        };
        Ok((response, header))
    }

    pub(in crate::node) fn member_states(&self) -> Vec<MemberState> {
        let all_vitals = self.inner.consensus.known_vitals();
        let state = |Member { id, name, client_urls, is_learner, .. }| {
            let vitals = all_vitals.get(&id);
            let round_trips = vitals.into_iter().flat_map(|vitals| &vitals.round_trips);
            MemberState {
                member_id: id,
                name,
                client_urls,
                is_learner,
                is_measured: vitals.is_some(),
                fsync_microseconds: vitals.map_or(0, |vitals| vitals.sync_us),
                round_trips: round_trips
                    .map(|(to, it)| RoundTrip { member_id: *to, microseconds: it.usual_us })
                    .collect(),
            }
        };
        self.view().members().into_iter().map(state).collect()
    }

    async fn count_watchers(&self, tally: &mut Tally) {
        let (windows, one) = (&self.inner.windows, Load { watchers: 1, ..Load::default() });
        let (mut before, mut work) = (u64::MAX, 0);
        while let Some((number, record, stream)) = windows.listed_before(before) {
            before = number;
            let (user, mut next) = (self.user_name(&record), Some(i64::MIN));
            while let Some(first) = next {
                let keys;
                (keys, next) = match stream {
                    Some(stream) => {
                        self.inner.published.hub().watched_keys(stream, first, knob!(STEP_WATCHERS, 2))
                    }
                    None => (vec![lock(&record.details).subject.key.clone().into()], None),
                };
                // The ID of a closed stream goes to the next client.
                if !windows.is_listed(number) {
                    break;
                }
                keys.iter().for_each(|key| tally.add(record.client.sender(&user), record.api, key, one));
                work += 1 + keys.len();
                if work >= knob!(STEP_WATCHERS, 2) {
                    work = 0;
                    yield_to_io::<R>().await;
                }
            }
        }
    }

    /// Has the watchers of `stream` counted for this request's client, or without one a watcher of the request's key.
    pub(in crate::node) fn list_watchers(&self, stream: Option<SessionId>) -> Option<Listed> {
        Some(self.inner.windows.list(self.scope.record()?.clone(), stream))
    }

    pub(super) fn count_load(&self, load: Load) {
        let Some(record) = self.scope.record().filter(|_| self.inner.windows.is_open()) else { return };
        let (user, details) = (self.user_name(record), lock(&record.details));
        if details.kind != Kind::Probe && !details.is_counted {
            self.inner
                .windows
                .each(|tally| tally.add(record.client.sender(&user), record.api, &details.subject.key, load));
        }
    }

    /// Counts a transaction by its operations, instead of by its messages.
    pub(crate) fn count_parts(&self, parts: &[(Subject, Load)]) {
        let Some(record) = self.scope.record().filter(|_| self.inner.windows.is_open() && !parts.is_empty())
        else {
            return;
        };
        let (user, parts) =
            (self.user_name(record), parts.iter().map(|(subject, load)| (&subject.key[..], *load)));
        lock(&record.details).is_counted = true;
        self.inner.windows.each(|tally| tally.add_request(record.client.sender(&user), parts.clone()));
    }

    /// Counts the keys and values of the events that go to this request's client.
    pub(crate) fn count_events(&self, outputs: &[WatchOutput]) {
        let Some(record) = self.scope.record().filter(|_| self.inner.windows.is_open()) else { return };
        let user = self.user_name(record);
        for output in outputs {
            let WatchOutput::Events { events, prev_kv, .. } = output else { continue };
            // One revision may have a million events. Of so many, a run is counted under its first key.
            for run in events.as_slice().chunks(1 + events.as_slice().len() / STEP_WATCHERS) {
                let records = run.iter().flat_map(|it| [Some(it.kv()), it.previous().filter(|_| *prev_kv)]);
                let load = Load {
                    sent_bytes: records.flatten().map(|it| it.data_bytes() as u64).sum(),
                    ..Load::default()
                };
                self.inner.windows.each(|tally| {
                    tally.add(record.client.sender(&user), record.api, run[0].kv().key(), load)
                });
            }
        }
    }
}
