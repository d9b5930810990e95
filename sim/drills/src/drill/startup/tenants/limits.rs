//! The limits of the user `a`, from both sides, while the user `b` notices nothing.

use etched_proto::etcdserverpb as pb;
use etched_testkit::Request;
use futures_util::future::{join_all, try_join};
use pb::request_op::Request as Op;
use serde_json::json;
use sim_check::Checked;

use super::client::{Client, DENIED};
use super::model::list;
use super::quotas::allowances;
use super::site::{SETTLE_MS, SPREAD_MS, Site, util};
use crate::drill::examiner::{
    Examined, Examiner, TOO_MANY, delete, grant, message, now_ms, pause, put, range, revoke, txn,
};
use crate::drill::startup::program::expect_words;

const FLOOD_SECONDS: u64 = 2;
const FLOODERS: u64 = 4;
/// The pause before a refusal, and the longest time between two of them.
const REFUSAL_MS: u64 = 200;
/// The further operations of a transaction, and what each is charged.
const BATCHED: u64 = 2;
const OPERATION_BYTES: u64 = 4096;

async fn set(it: &Examiner, site: &Site, flags: &str) -> Checked {
    site.report(it, &format!("limit set a {flags}")).await?;
    pause(SPREAD_MS).await;
    Ok(())
}

/// Sets limits while one member is down, and then perhaps restarts all.
async fn set_among_faults(it: &mut Examiner, site: &mut Site, flags: &str) -> Checked {
    let member = site.any_member(it);
    site.cut(it, member, 0);
    pause(SETTLE_MS).await;
    set(it, site, flags).await?;
    site.heal(it).await?;
    if it.random.coin() { site.restart_all(it, false).await } else { Ok(()) }
}

/// The request must end with `error`, or succeed if that is empty.
async fn expect(it: &Examiner, client: &Client, request: Request, error: &str) -> Checked {
    let found = client.send(&request).await.err().unwrap_or_default();
    it.expect(&format!("the error of {request:?}"), found.as_str(), error)
}

async fn renew(it: &Examiner, client: &Client, id: i64) -> Checked {
    let response: pb::LeaseKeepAliveResponse =
        client.ask(it, "Lease/LeaseKeepAlive", &pb::LeaseKeepAliveRequest { id }).await?;
    it.expect_in("the TTL of a renewed lease", response.ttl, 1..)
}

/// Sends the requests that `request` makes of new keys as fast as `member` answers. Returns the admitted keys.
async fn flood(
    it: &Examiner,
    site: &Site,
    member: usize,
    request: impl Fn(&str) -> Request,
) -> Examined<Vec<String>> {
    // The allowance fills up, but no further than one second's worth.
    pause(2000).await;
    let (tenant, end_ms, request) = (site.client(member, "a"), now_ms() + 1000 * FLOOD_SECONDS, &request);
    let flooder = |number: u64| async move {
        let mut admitted = Vec::new();
        while now_ms() < end_ms {
            let (began_ms, key) = (now_ms(), format!("/a/{end_ms}/{number}-{}", it.run.world.now_ns()));
            match tenant.send(&request(&key)).await {
                Ok(_) => admitted.push(key),
                Err(error) => {
                    it.expect("the error in a flood", error.as_str(), TOO_MANY)?;
                    it.expect_in(
                        "the ms until a refusal",
                        now_ms() - began_ms,
                        REFUSAL_MS..(FLOODERS + 1) * REFUSAL_MS,
                    )?;
                }
            }
        }
        Examined::Ok(admitted)
    };
    let flooders =
        async { join_all((0..FLOODERS).map(flooder)).await.into_iter().collect::<Examined<Vec<_>>>() };
    let others = async {
        while now_ms() < end_ms {
            expect(it, site.client(member, "b"), Request::Put(put("/b/k", 1000)), "").await?;
            renew(it, tenant, 1).await?;
            pause(100).await;
        }
        // Each member counts by itself.
        expect(it, site.client((member + 1) % 3, "a"), Request::Range(range("/a/none")), "").await
    };
    let mut admitted = try_join(flooders, others).await?.0.concat();
    admitted.sort();
    if let Request::Put(_) = request("") {
        let stored: pb::RangeResponse =
            site.client(member, "root").ask(it, "KV/Range", &list(&format!("/a/{end_ms}/"))).await?;
        let stored = Vec::from_iter(stored.kvs.iter().map(|record| record.key.escape_ascii().to_string()));
        it.expect("the keys of a flood", &stored, &admitted)?;
    }
    Ok(admitted)
}

pub async fn rates(it: &mut Examiner) -> Checked {
    let mut site = Site::new(it, true).await?;
    let (member, rate, size) = (site.any_member(it), it.random.between(5, 12), it.random.between(2000, 4000));
    expect(it, site.client(member, "a"), grant(1, 9000), "").await?;
    expect(it, site.client(member, "a"), Request::Put(put("/a/large", size as usize)), "").await?;
    let bounds = rate * FLOOD_SECONDS..=rate * (FLOOD_SECONDS + 1) + FLOODERS + 1;
    for limits in [format!("--requests={rate}/s"), format!("--requests=none --bytes={}", rate * size)] {
        set_among_faults(it, &mut site, &limits).await?;
        let puts = flood(it, &site, member, |key| Request::Put(put(key, size as usize))).await?;
        it.expect_in(&format!("the puts with {limits}"), puts.len() as u64, bounds.clone())?;
        let reads = flood(it, &site, member, |_| Request::Range(range("/a/large"))).await?;
        it.expect_in(&format!("the reads with {limits}"), reads.len() as u64, bounds.clone())?;
    }
    let batch = |key: &str| {
        let puts = (0..=BATCHED).map(|number| Op::RequestPut(put(&format!("{key}/{number}"), 1)));
        Request::Txn(txn(puts.collect(), Vec::new()))
    };
    let batches = flood(it, &site, member, batch).await?.len() as u64;
    let most = rate * size * (FLOOD_SECONDS + 1) / (BATCHED * OPERATION_BYTES) + 2;
    it.expect_in("the transactions of many small puts", batches, 1..=most)?;
    pause(3000).await;
    let mut watcher = site.client(member, "a").watch(it, "/a/w", 0).await?;
    let (root, began_ms) = (site.client(member, "root"), now_ms());
    // Four seconds' worth of events, and then one more.
    for count in [8, 1] {
        let (mut written, mut received) = (Vec::new(), Vec::new());
        for _ in 0..count {
            let request = Request::Put(put("/a/w", (rate * size / 2) as usize));
            written.push(it.wait("a put", root.send(&request)).await?);
        }
        while received.len() < count {
            let events = watcher.next(it).await?.events;
            received
                .extend(events.into_iter().filter_map(|event| event.kv).map(|record| record.mod_revision));
        }
        it.expect("the revisions of paced events", received, written)?;
    }
    it.expect_in("the ms until the last paced event", now_ms() - began_ms, 2500..5000)
}

pub async fn numbers(it: &mut Examiner) -> Checked {
    let mut site = Site::new(it, true).await?;
    let (leases, watchers) = (it.random.between(1, 6) as i64, it.random.between(1, 6));
    expect(it, site.client(0, "a"), grant(100, 9000), "").await?;
    set(it, &site, &format!("--leases={leases}")).await?;
    // One more than allowed, at once and through all members.
    let grants = Vec::from_iter((0..=leases).map(|number| grant(number + 1, 9000)));
    let calls =
        Vec::from_iter(grants.iter().enumerate().map(|(number, it)| site.client(number % 3, "a").send(it)));
    let outcomes = join_all(calls).await;
    let errors = Vec::from_iter(outcomes.iter().filter_map(|outcome| outcome.clone().err()));
    it.expect("the errors of concurrent grants", errors, vec![TOO_MANY.to_owned()])?;
    set_among_faults(it, &mut site, &format!("--watchers={watchers}")).await?;
    let member = site.any_member(it);
    let (tenant, other) = (site.client(member, "a"), site.client((member + 1) % 3, "a"));
    let granted = if outcomes[0].is_ok() { 1 } else { 2 };
    // The lease 100 is older than the limit.
    for (request, error) in
        [(revoke(100), ""), (grant(50, 9000), TOO_MANY), (revoke(granted), ""), (grant(50, 9000), "")]
    {
        expect(it, tenant, request, error).await?;
    }
    expect(it, other, grant(51, 9000), TOO_MANY).await?;
    expect(it, site.client(member, "b"), grant(51, 9000), "").await?;
    let mut open = Vec::new();
    for client in [vec![tenant; watchers as usize], vec![other, site.client(member, "root")]].concat() {
        let watcher = client.watch(it, "/a/", 0).await?;
        it.expect("the refusal of a watcher within the limit", watcher.refusal.as_str(), "")?;
        open.push(watcher);
    }
    expect_words(
        it,
        "the refusal of one more watcher",
        &tenant.watch(it, "/a/", 0).await?.refusal,
        TOO_MANY,
    )?;
    let row = |resource: &str, limit: u64| json!({"user": "a", "resource": resource, "used": limit, "limit": limit});
    let listed = util(it, &format!("limit list {}", site.flags("root", &[member]))).await;
    let expected = vec![row("leases", leases as u64), row("watchers", watchers)];
    it.expect("the limits", listed.map(|listed| allowances(&listed, "user")), Ok(expected))?;
    drop(open.remove(0));
    pause(SPREAD_MS).await;
    it.expect(
        "the refusal of a watcher after another's end",
        tenant.watch(it, "/a/", 0).await?.refusal.as_str(),
        "",
    )?;
    let removal = pb::AuthUserDeleteRequest { name: "a".to_owned() };
    site.client(member, "root").ask::<()>(it, "Auth/UserDelete", &removal).await?;
    pause(SPREAD_MS).await;
    it.expect(
        "the limits of a deleted user",
        allowances(&site.report(it, "limit list").await?, "user"),
        Vec::new(),
    )
}

pub async fn access(it: &mut Examiner) -> Checked {
    let mut site = Site::new(it, true).await?;
    let writes =
        || [Request::Put(put("/a/k", 1)), Request::DeleteRange(delete("/a/k")), grant(2, 9000), revoke(1)];
    expect(it, site.client(0, "a"), grant(1, 9000), "").await?;
    set_among_faults(it, &mut site, "--access=read-only").await?;
    let member = site.any_member(it);
    let (tenant, root) = (site.client(member, "a"), site.client(member, "root"));
    let mut watcher = tenant.watch(it, "/a/", 0).await?;
    for (access, read_error) in [("read-only", ""), ("suspended", DENIED)] {
        set(it, &site, &format!("--access={access}")).await?;
        for request in writes() {
            expect(it, tenant, request, DENIED).await?;
        }
        expect(it, tenant, Request::Range(range("/a/k")), read_error).await?;
        expect(it, site.client(member, "b"), Request::Put(put("/b/k", 1)), "").await?;
        expect(it, root, Request::Put(put("/a/k", 1)), "").await?;
        let response = watcher.next(it).await?;
        let expected = if read_error.is_empty() { (1, false) } else { (0, true) };
        it.expect(
            &format!("the events and the end of a watcher, {access}"),
            (response.events.len(), response.canceled),
            expected,
        )?;
        let renewal = message(&pb::LeaseKeepAliveRequest { id: 1 });
        let error = tenant.fetch("Lease/LeaseKeepAlive", &[], renewal).await.err();
        it.expect(
            "the error of a keep-alive",
            error.as_ref().map_or("", |status| status.message()),
            read_error,
        )?;
    }
    expect_words(it, "the refusal of a new watcher", &tenant.watch(it, "/a/", 0).await?.refusal, DENIED)?;
    set(it, &site, "--access=full").await?;
    for request in writes() {
        expect(it, tenant, request, "").await?;
    }
    let locked_out =
        util(it, &format!("limit set root --access=suspended {}", site.flags("root", &[member]))).await;
    it.expect("whether root can be limited", locked_out.is_ok(), false)
}
