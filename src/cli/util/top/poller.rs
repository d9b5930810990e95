//! Asks all members for their activity at the same time. Each knows only its own clients.

use std::time::Duration;

use futures_util::future::{join, join_all};

use super::sample::Sample;
use crate::api::client::{CallError, GrpcChannel};
use crate::cli::util::client::{Client, advertised_url, explain, explain_all};
use crate::runtime::{Runtime, timeout};
use crate::state::insight::pb::{self, ActivityRequest, ActivityResponse};

/// How long a member that has failed before may hold up a sample.
const RETRY_PATIENCE: Duration = Duration::from_secs(2);

pub(super) struct Poller<R: Runtime> {
    client: Client<R>,
    /// Whether members are also asked at their advertised URLs.
    asks_all: bool,
    /// The given endpoints come first.
    targets: Vec<Target>,
}

struct Target {
    url: String,
    channel: Option<GrpcChannel>,
    /// The member that has last responded there.
    member_id: Option<u64>,
    /// `None` until it is asked.
    last: Option<Result<ActivityResponse, CallError>>,
}

impl Target {
    fn new(url: String) -> Target {
        Target { url, channel: None, member_id: None, last: None }
    }

    fn response(&self) -> Option<&ActivityResponse> {
        self.last.as_ref()?.as_ref().ok()
    }

    fn error(&self) -> Option<(&String, &CallError)> {
        Some((&self.url, self.last.as_ref()?.as_ref().err()?))
    }

    async fn poll<R: Runtime>(&mut self, client: &Client<R>, grouping: &pb::Grouping, window: Duration) {
        let request =
            ActivityRequest { grouping: Some(grouping.clone()), window_ms: window.as_millis() as u32 };
        let (open, has_failed) = (self.channel.take(), self.error().is_some());
        let asking = async {
            let channel = match open {
                Some(channel) => channel,
                None => client.dial(&self.url).await?,
            };
            let response = client.call(&channel, window, |it| it.activity(request.clone())).await?;
            (self.channel, self.member_id) = (Some(channel), response.header.map(|it| it.member_id));
            Ok(response)
        };
        let result = if has_failed {
            timeout::<R, _>(window + RETRY_PATIENCE, asking).await
        } else {
            Some(asking.await)
        };
        self.last = result.or(self.last.take());
    }
}

impl<R: Runtime> Poller<R> {
    /// Errors: no endpoint responds.
    pub async fn connect(client: Client<R>, asks_all: bool) -> Result<Self, String> {
        let targets = client.endpoints.iter().cloned().map(Target::new).collect();
        let mut poller = Poller { client, asks_all, targets };
        poller.poll_new().await;
        poller.check_reached()?;
        poller.follow_members();
        // Windows begin together only on open connections, and the lag compares their ends.
        poller.poll_new().await;
        Ok(poller)
    }

    async fn poll_new(&mut self) {
        let (grouping, new) =
            (pb::Grouping::default(), self.targets.iter_mut().filter(|it| it.last.is_none()));
        join_all(Vec::from_iter(new.map(|it| it.poll(&self.client, &grouping, Duration::ZERO)))).await;
    }

    /// Errors: no member has responded to the last requests.
    pub fn check_reached(&self) -> Result<(), String> {
        match self.responses().is_empty() {
            true => Err(explain_all(self.targets.iter().filter_map(Target::error))),
            false => Ok(()),
        }
    }

    /// Takes at least `window`, even if all members refuse at once.
    pub async fn sample(&mut self, grouping: pb::Grouping, window: Duration) -> Sample {
        self.follow_members();
        let polls =
            Vec::from_iter(self.targets.iter_mut().map(|it| it.poll(&self.client, &grouping, window)));
        join(join_all(polls), R::sleep(window)).await;
        Sample::new(R::wall_time(), &self.responses(), self.problems())
    }

    /// The members without their load.
    pub fn last_sample(&self) -> Sample {
        let sample = Sample::new(R::wall_time(), &self.responses(), self.problems());
        Sample { total: Default::default(), tables: Default::default(), ..sample }
    }

    /// One response of each member of the first cluster.
    fn responses(&self) -> Vec<&ActivityResponse> {
        let mut all: Vec<_> = self.targets.iter().filter_map(Target::response).collect();
        let cluster_id = all.first().map(|first| ids(first).0);
        all.retain(|it| Some(ids(it).0) == cluster_id);
        all.sort_by_key(|it| ids(it));
        all.dedup_by_key(|it| ids(it));
        all
    }

    fn problems(&self) -> Vec<String> {
        let cluster_id = self.responses().first().map(|first| ids(first).0);
        let foreign =
            self.targets.iter().filter(|it| it.response().is_some_and(|it| Some(ids(it).0) != cluster_id));
        let foreign =
            foreign.map(|it| explain(&it.url, &CallError::Other("it belongs to another cluster".to_owned())));
        self.targets
            .iter()
            .filter_map(Target::error)
            .map(|(url, error)| explain(url, error))
            .chain(foreign)
            .collect()
    }

    /// Gives each member that no given endpoint leads to a target, and drops the targets of former members.
    fn follow_members(&mut self) {
        let newest = self.responses().into_iter().max_by_key(|it| it.raft_applied_index);
        let Some(members) = newest.filter(|_| self.asks_all).map(|it| it.members.clone()) else { return };
        let mut found = self.targets.split_off(self.client.endpoints.len());
        for member in members {
            let Some(url) = advertised_url(&member, &self.client.endpoints) else { continue };
            if !self.targets.iter().any(|it| it.url == url || it.member_id == Some(member.member_id)) {
                let known = found.iter().position(|it| it.url == url).map(|at| found.swap_remove(at));
                self.targets.push(known.unwrap_or_else(|| Target::new(url)));
            }
        }
    }
}

/// Those of the cluster and of the member.
fn ids(response: &ActivityResponse) -> (u64, u64) {
    response.header.map_or((0, 0), |header| (header.cluster_id, header.member_id))
}
