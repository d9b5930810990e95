//! Violations of each invariant of leases.

use etched::runtime::{LogFingerprint, Observation, Role};
use etched::types::{LogPosition, RequestId};
use etched_proto::etcdserverpb as pb;
use etched_testkit::Request;
use etched_testkit::model::Model;

use crate::Checked;
use crate::history::History;
use crate::lease::Leases;

use super::violated;

/// A cluster whose leaders follow a script. Times are in milliseconds.
#[derive(Default)]
struct Script {
    history: History,
    leases: Leases,
    /// The members' store.
    store: Model,
    index: u64,
    op: u64,
    /// The reading of all members' clocks.
    at: u64,
}

impl Script {
    /// Lease 7 of 2 s has the keys a and b, and runs since 1000 on node 1's clock.
    fn new() -> Self {
        let mut script = Script::default();
        script.leads(1, 1, 0);
        script.client(Request::LeaseGrant(pb::LeaseGrantRequest { id: 7, ttl: 2 })).unwrap();
        for key in ["a", "b"] {
            let key = key.as_bytes().to_vec().into();
            script.client(Request::Put(pb::PutRequest { key, lease: 7, ..Default::default() })).unwrap();
        }
        script.tick(1, 1, 1000, 1000, &[], &[]).unwrap();
        script
    }

    fn leads(&mut self, node: u32, term: u64, at: u64) {
        let role = Observation::RoleChanged { term, role: Role::Leader, leader: None };
        self.leases.observe(at * 1_000_000, node, at * 1_000_000, &role);
    }

    fn applied(&mut self, time: u64, request_id: RequestId) -> Checked {
        let (index, revision) = (self.index, self.store.revision());
        self.index += 1;
        let position = LogPosition { term: 1, leader: 1, index };
        self.history.applied(position, Some(request_id), revision)?;
        let changes = self.history.take_lease_changes();
        self.leases.applied(time * 1_000_000, position, Some(request_id), revision, &changes)
    }

    fn client(&mut self, request: Request) -> Checked {
        self.op += 1;
        let request_id = RequestId { member: 1, incarnation: 1, sequence: self.op };
        let _ = self.store.apply(&request);
        self.history.call(self.op, 1, request);
        self.history.proposed(request_id, Some(self.op))?;
        self.applied(0, request_id)
    }

    /// The leader of `term`, whose own clock shows `at`, advances the lease clock to `clock_ms`.
    fn tick(
        &mut self,
        node: u32,
        term: u64,
        at: u64,
        clock_ms: u64,
        renewed: &[i64],
        expired: &[i64],
    ) -> Checked {
        let request_id = self.report_tick(node, term, at, clock_ms, renewed, expired);
        self.history.proposed(request_id, None)?;
        self.applied(at, request_id)
    }

    /// The same, but the entry is not replayed yet.
    fn report_tick(
        &mut self,
        node: u32,
        term: u64,
        at: u64,
        clock_ms: u64,
        renewed: &[i64],
        expired: &[i64],
    ) -> RequestId {
        self.op += 1;
        self.at = at;
        let request_id = RequestId { member: node.into(), incarnation: 1, sequence: self.op };
        let (renewed, expired) = (renewed.to_vec(), expired.to_vec());
        for id in &expired {
            let _ = self.store.apply(&Request::LeaseRevoke(pb::LeaseRevokeRequest { id: *id }));
        }
        self.history.leases_expired(self.index, &expired);
        let own = Observation::Proposed { request_id, trace: None };
        self.leases.observe(at * 1_000_000, node, at * 1_000_000, &own);
        let ticked = Observation::LeaseTicked { index: self.index, term, clock_ms, renewed, expired };
        self.leases.observe(at * 1_000_000, node, at * 1_000_000, &ticked);
        request_id
    }

    /// A client keeps lease 7 alive from now on.
    fn keep_renewing(&mut self) {
        self.leases.keep_alive_sent(&self.history, 7);
        self.tick(1, 1, 2500, 2500, &[7], &[]).unwrap();
    }

    fn keep_alive(&mut self, ttl: i64) -> Checked {
        let query = self.leases.keep_alive_sent(&self.history, 7);
        self.leases.keep_alive_returned(&query, ttl)
    }

    fn time_to_live(&mut self, ttl: i64, granted_ttl: i64, keys: &[&'static str]) -> Checked {
        let query = self.leases.query(&self.history, 7);
        let header = Some(pb::ResponseHeader { revision: self.store.revision(), ..Default::default() });
        let keys = keys.iter().map(|key| bytes::Bytes::from_static(key.as_bytes())).collect();
        let response = pb::LeaseTimeToLiveResponse { header, id: 7, ttl, granted_ttl, keys };
        let at_ns = self.at * 1_000_000;
        self.leases.time_to_live_returned(&self.history, &query, true, &response, |_| at_ns)
    }

    fn list(&self, ids: &[i64], revision: i64) -> Checked {
        let header = Some(pb::ResponseHeader { revision, ..Default::default() });
        let leases = ids.iter().map(|id| pb::LeaseStatus { id: *id }).collect();
        self.leases.listed(&pb::LeaseLeasesResponse { header, leases }, self.index)
    }
}

#[test]
fn a_clean_lease_passes() {
    let mut script = Script::new();
    let query = script.leases.keep_alive_sent(&script.history, 7);
    assert_eq!(script.tick(1, 1, 2000, 2000, &[7], &[]), Ok(()));
    assert_eq!(script.leases.keep_alive_returned(&query, 2), Ok(()));
    assert_eq!(script.time_to_live(2, 2, &["a", "b"]), Ok(()));
    assert_eq!(script.tick(1, 1, 3500, 3500, &[], &[]), Ok(()));
    assert_eq!(script.time_to_live(0, 2, &["a", "b"]), Ok(()));
    assert_eq!(script.list(&[7], 3), Ok(()));
    assert_eq!(script.tick(1, 1, 4050, 4050, &[], &[7]), Ok(()));
    assert_eq!((script.keep_alive(0), script.time_to_live(-1, 0, &[])), (Ok(()), Ok(())));
    assert_eq!((script.list(&[], 4), script.leases.live()), (Ok(()), 0));
    assert_eq!(script.leases.counts().expired, 1);
}

#[test]
fn an_outage_does_not_count() {
    for (clock_ms, expired, violated) in [(1900, &[][..], None), (9000, &[7], Some("lease:outage"))] {
        let mut script = Script::new();
        script.leases.node(1_500_000_000, 1, false);
        for (at, has_quorum) in [(1500, false), (8900, false), (8920, true)] {
            script.leases.outages.sample(1, at * 1_000_000, has_quorum);
        }
        assert_eq!(script.tick(1, 1, 9000, clock_ms, &[], expired).err().map(|it| it.checker), violated);
    }
}

#[test]
fn the_clock_does_not_stop_without_a_reason() {
    let stopped = Script::new().tick(1, 1, 3500, 1900, &[], &[]);
    assert_eq!(stopped.map_err(|it| it.checker), Err("lease:timely-expiry"));
}

#[test]
fn no_early_expiry() {
    let mut script = Script::new();
    assert_eq!(violated(script.tick(1, 1, 2990, 2990, &[], &[7])), "lease:no-early-expiry");
    // The lease expires in the tick that starts it.
    let mut script = Script::new();
    script.client(Request::LeaseGrant(pb::LeaseGrantRequest { id: -3, ttl: 2 })).unwrap();
    assert_eq!(violated(script.tick(1, 1, 2000, 2000, &[], &[-3])), "lease:no-early-expiry");
    // The lease clock follows another clock than the leader's.
    let mut script = Script::new();
    assert_eq!(violated(script.tick(1, 1, 1100, 1500, &[], &[])), "lease:no-early-expiry");
    // The time before a leader's election does not count.
    let mut script = Script::new();
    script.leads(2, 2, 50_000);
    assert_eq!(script.tick(2, 2, 50_900, 1900, &[], &[]), Ok(()));
    assert_eq!(violated(script.tick(2, 2, 51_900, 2900, &[], &[7])), "lease:no-early-expiry");
}

#[test]
fn timely_expiry() {
    let mut script = Script::new();
    assert_eq!(script.tick(1, 1, 3040, 3040, &[], &[]), Ok(()));
    assert_eq!(violated(script.tick(1, 1, 3060, 3060, &[], &[])), "lease:timely-expiry");
    // Renewed without a keep-alive.
    let mut script = Script::new();
    assert_eq!(violated(script.tick(1, 1, 1100, 1100, &[7], &[])), "lease:timely-expiry");
    // A change of leader adds the gap, but the new leader's ticks count.
    let mut script = Script::new();
    script.leads(2, 2, 9000);
    assert_eq!(script.tick(2, 2, 9500, 1000, &[], &[]), Ok(()));
    assert_eq!(script.tick(2, 2, 10_500, 2000, &[], &[]), Ok(()));
    assert_eq!(script.tick(2, 2, 11_540, 3040, &[], &[]), Ok(()));
    assert_eq!(violated(script.tick(2, 2, 11_560, 3060, &[], &[])), "lease:timely-expiry");
    // After the heal the lease must expire even without ticks.
    let mut script = Script::new();
    script.leases.healed(5_000_000_000);
    assert_eq!(script.leases.check_expired_after_heal(16_900_000_000), Ok(()));
    assert_eq!(violated(script.leases.check_expired_after_heal(17_100_000_000)), "lease:timely-expiry");
}

#[test]
fn clock_handover() {
    let mut script = Script::new();
    script.leads(2, 2, 9000);
    assert_eq!(violated(script.tick(2, 2, 9500, 1600, &[], &[])), "lease:clock-handover");
    let mut script = Script::new();
    script.leads(2, 2, 9000);
    assert_eq!(script.tick(2, 2, 9500, 1400, &[], &[]), Ok(()));
    assert_eq!(violated(script.tick(1, 1, 1500, 1500, &[], &[])), "lease:clock-handover");
}

#[test]
fn a_leader_whose_role_is_reported_late_leads_since_its_first_entry() {
    let first_tick = |clock_ms| {
        let mut script = Script::new();
        let first =
            LogFingerprint { position: LogPosition { term: 2, leader: 2, index: script.index }, hash: 0 };
        script.leases.observe(9_000_000_000, 2, 9_000_000_000, &Observation::Appended(vec![first]));
        script.leads(2, 2, 9300);
        script.tick(2, 2, 9500, clock_ms, &[], &[])
    };
    assert_eq!(first_tick(1500), Ok(()));
    assert_eq!(violated(first_tick(1600)), "lease:clock-handover");
}

#[test]
fn stays_ended() {
    let mut script = Script::new();
    script.client(Request::LeaseRevoke(pb::LeaseRevokeRequest { id: 7 })).unwrap();
    assert_eq!(violated(script.keep_alive(2)), "lease:stays-ended");
    assert_eq!(violated(script.time_to_live(1, 2, &[])), "lease:stays-ended");
    assert_eq!(violated(script.list(&[7], 4)), "lease:stays-ended");
    assert_eq!(violated(script.list(&[8], 2)), "lease:stays-ended");
    assert_eq!(violated(script.tick(1, 1, 1100, 1100, &[7], &[])), "lease:stays-ended");
    let mut script = Script::new();
    assert_eq!(violated(script.tick(1, 1, 1100, 1100, &[], &[8])), "lease:stays-ended");
    // Renewed and ended by one tick.
    let mut script = Script::new();
    script.leases.keep_alive_sent(&script.history, 7);
    assert_eq!(violated(script.tick(1, 1, 3050, 3050, &[7], &[7])), "lease:stays-ended");
}

#[test]
fn stays_alive() {
    let mut script = Script::new();
    assert_eq!(violated(script.keep_alive(0)), "lease:stays-alive");
    assert_eq!(violated(script.keep_alive(3)), "lease:stays-alive");
    // Acknowledged, but not renewed since the request.
    script.leases.keep_alive_sent(&script.history, 7);
    assert_eq!(script.tick(1, 1, 1100, 1100, &[7], &[]), Ok(()));
    assert_eq!(violated(script.keep_alive(2)), "lease:stays-alive");
    assert_eq!(violated(script.time_to_live(-1, 0, &[])), "lease:stays-alive");
    assert_eq!(violated(script.list(&[], 3)), "lease:stays-alive");
}

#[test]
fn ttl_countdown() {
    let mut script = Script::new();
    assert_eq!(violated(script.time_to_live(3, 2, &["a", "b"])), "lease:ttl-countdown");
    assert_eq!(script.time_to_live(1, 2, &["a", "b"]), Ok(()));
    assert_eq!(violated(script.time_to_live(2, 2, &["a", "b"])), "lease:ttl-countdown");
    // A new leader may return a longer TTL.
    script.leads(2, 2, 9000);
    assert_eq!(script.time_to_live(2, 2, &["a", "b"]), Ok(()));
    // More than the leader's clock leaves.
    let mut script = Script::new();
    assert_eq!(script.tick(1, 1, 2100, 2100, &[], &[]), Ok(()));
    assert_eq!(violated(script.time_to_live(1, 2, &["a", "b"])), "lease:ttl-countdown");
    // Less than the leader's clock leaves: 0.990 s have passed since the tick, then 1.010 s.
    let mut script = Script::new();
    script.at = 1990;
    assert_eq!(violated(script.time_to_live(0, 2, &["a", "b"])), "lease:ttl-countdown");
    script.at = 2010;
    assert_eq!(script.time_to_live(0, 2, &["a", "b"]), Ok(()));
}

#[test]
fn steady_clock() {
    let mut script = Script::new();
    script.keep_renewing();
    assert_eq!(script.tick(1, 1, 4000, 4000, &[7], &[]), Ok(()));
    assert_eq!(script.tick(1, 1, 5490, 5490, &[7], &[]), Ok(()));
    assert_eq!(violated(script.tick(1, 1, 7000, 7000, &[7], &[])), "lease:steady-clock");
    // A fault has ended not long ago.
    let mut script = Script::new();
    script.keep_renewing();
    script.leases.link(1_500_000_000, 1, 2, true);
    assert_eq!(script.tick(1, 1, 4000, 4000, &[7], &[]), Ok(()));
    assert_eq!(script.tick(1, 1, 5900, 5900, &[7], &[]), Ok(()));
}

#[test]
fn atomic() {
    let mut script = Script::new();
    assert_eq!(violated(script.time_to_live(1, 2, &["a"])), "lease:atomic");
    // Only one of its keys is deleted with the lease.
    let mut script = Script::new();
    script
        .store
        .apply(&Request::Put(pb::PutRequest { key: b"b".to_vec().into(), ..Default::default() }))
        .unwrap();
    assert_eq!(violated(script.tick(1, 1, 3050, 3050, &[], &[7])), "lease:atomic");
}

#[test]
fn list_order() {
    let mut script = Script::new();
    for (id, ttl) in [(8, 9), (9, 5)] {
        script.client(Request::LeaseGrant(pb::LeaseGrantRequest { id, ttl })).unwrap();
    }
    assert_eq!(script.list(&[7, 8, 9], 3), Ok(()), "the new leases have no deadline yet");
    script.tick(1, 1, 1100, 1100, &[], &[]).unwrap();
    assert_eq!(script.list(&[7, 9, 8], 3), Ok(()));
    assert_eq!(violated(script.list(&[7, 8, 9], 3)), "lease:list-order");
    assert_eq!(violated(script.list(&[7, 7, 9, 8], 3)), "lease:list-order");
}

#[test]
fn a_stale_response() {
    let mut script = Script::new();
    let get = pb::RangeRequest { key: b"a".to_vec().into(), ..Default::default() };
    let get = Request::Range(get);
    script.history.call(99, 2, get.clone());
    let response = script.store.apply(&get).unwrap();
    script.history.returned(99, crate::Outcome::Response(response)).unwrap();
    let query = script.leases.query(&script.history, 7);
    let header = Some(pb::ResponseHeader { revision: 2, ..Default::default() });
    let response = pb::LeaseTimeToLiveResponse { header, id: 7, ttl: 1, granted_ttl: 2, keys: Vec::new() };
    assert_eq!(
        violated(script.leases.time_to_live_returned(&script.history, &query, false, &response, |_| 0)),
        "kv:no-stale-read"
    );
}

#[test]
fn an_answer_counts_against_a_returned_lease_only_if_it_came_before_the_tick() {
    let judge = |is_before: bool| {
        let mut script = Script::new();
        script.leases.keep_alive_sent(&script.history, 7);
        script.tick(1, 1, 1100, 1100, &[7, 0], &[]).unwrap();
        let answer = |script: &mut Script| {
            let answered = Observation::KeepAliveAnswered { id: 7, ttl: 2 };
            script.leases.observe(1_900_000_000, 1, 1_900_000_000, &answered);
        };
        if is_before {
            answer(&mut script);
        }
        // It returns the lease, and delegates it again.
        let request_id = script.report_tick(1, 1, 1900, 1900, &[7, 0, 7, 1100], &[]);
        if !is_before {
            answer(&mut script);
        }
        script.history.proposed(request_id, None).unwrap();
        script.applied(1901, request_id).map_err(|violation| violation.checker)
    };
    assert_eq!((judge(true), judge(false)), (Err("lease:no-early-expiry"), Ok(())));
}
