//! Memory and work that clients share (docs/reference/limits.md).

use etched_proto::etcdserverpb as pb;
use etched_testkit::Request;
use futures_util::FutureExt;
use futures_util::future::try_join_all;
use http::Version;
use http_body_util::BodyExt;
use sim_check::Checked;
use sim_check::monitoring::Page;
use sim_workloads::clients::transport::plain::{self, Reply, get, whole};
use sim_workloads::cluster::CLIENT_PORT;
use tonic::Code;
use tonic::body::Body;

use super::examiner::*;

pub const READS: &str = "etched_budget_used_bytes{budget=\"read\"}";
const REQUESTS: &str = "etched_budget_used_bytes{budget=\"request\"}";

/// The first `bytes` of a message of 60 KB.
pub fn unfinished(bytes: usize) -> Body {
    endless([&[0, 0, 0, 0xea, 0x60][..], &vec![0; bytes - 5]].concat())
}

/// Three connections compete for a budget that holds 16 unfinished requests.
pub async fn requests(it: &mut Examiner) -> Checked {
    let bounds = it.shape.bounds.unwrap_or_default();
    let (budget, idle_ms) = (bounds.request_budget_bytes, bounds.transfer_timeout_ms / 4 + SLACK_MS);
    let clients = [it.connect().await?, it.connect().await?, it.connect().await?];
    let mut held: [Vec<Running>; 3] = Default::default();
    // After a pause a client begins requests. Then the first two hold so many, and the third one so many. A connection
    // gets half at most. It gives way to one with half as much; once it is idle, to one with no more than it has.
    let steps = [(idle_ms, 0, 9, [8, 0]), (0, 1, 8, [16, 0]), (0, 2, 5, [13, 3]), (idle_ms, 2, 4, [10, 6])];
    for (pause_ms, client, count, expected) in steps {
        pause(pause_ms).await;
        for _ in 0..count {
            held[client]
                .push(start(&clients[client], plain::grpc(WATCH, &[], unfinished(budget / 16 - 8192))));
            pause(5).await;
        }
        let mut ended = Vec::new();
        for requests in &mut held {
            requests.retain_mut(|request| request.now_or_never().map(|end| ended.push(end)).is_none());
        }
        for end in ended {
            let error =
                end.ok().and_then(Result::ok).map(|(reply, _)| reply.grpc_status().message().to_owned());
            it.expect("the error of a request that gives way", error.as_deref(), Some(TOO_MANY))?;
        }
        it.expect("the unfinished requests", [held[0].len() + held[1].len(), held[2].len()], expected)?;
    }
    let limit = "etched_budget_limit_bytes{budget=\"request\"}";
    it.expect_growth(&Page::default(), &[(REQUESTS, budget), (limit, budget), (READS, 0)]).await?;
    // Their streams stay open as long as their bodies do.
    for request in held.into_iter().flatten().collect::<Vec<_>>() {
        it.finish("the end of an unfinished request", request).await?;
    }
    Ok(())
}

/// Writes 360 KB. Returns the range that reads them.
pub async fn fill(it: &mut Examiner) -> Examined<pb::RangeRequest> {
    if it.run.checks().revision() == 1 {
        // The values are small, because a JSON put is charged up to four times its size.
        for number in 0..30 {
            it.call("a put", Request::Put(put(&format!("a{number}"), 12_000)), "").await?;
        }
    }
    Ok(pb::RangeRequest { range_end: "b".into(), ..range("a") })
}

/// A client that does not read fills the budget, and gives way to one that does.
pub async fn reads(it: &mut Examiner) -> Checked {
    let (all, budget) = (fill(it).await?, it.shape.bounds.unwrap_or_default().read_budget_bytes);
    let greedy = it.connect_to(CLIENT_PORT, Version::HTTP_2, 30_000).await?;
    let large = || plain::grpc(RANGE, &[], message(&all));
    let mut unread = vec![it.wait("a response", greedy.send(large())).await?];
    let page =
        it.expect_growth(&Page::default(), &[("etched_budget_limit_bytes{budget=\"read\"}", budget)]).await?;
    let charge = page.sum(READS) as usize;
    it.expect_in("the memory of a large read", charge, 288 * 1024..=448 * 1024)?;
    while unread.len() < budget / charge {
        unread.push(it.wait("a response", greedy.send(large())).await?);
    }
    let reply = it.wait("a refusal", greedy.fetch(large())).await?;
    it.expect_status(
        "a read beyond the budget",
        &reply,
        Code::ResourceExhausted,
        "too many bytes in flight",
    )?;
    let reply =
        it.wait("a response", greedy.fetch(plain::grpc(RANGE, &[], message(&range("missing"))))).await?;
    it.expect_status("a small read", &reply, Code::Ok, "")?;
    let response: pb::RangeResponse = it.unary(RANGE, message(&all)).await?;
    it.expect("the keys for another client", response.kvs.len(), 30)?;
    let mut lost = Vec::new();
    for response in unread {
        match it.wait("a response", Reply::read(response).unit_error()).await? {
            Ok(reply) => it.expect_status("a read within the budget", &reply, Code::Ok, "")?,
            Err(reset) => lost.push(reset.to_string().contains("ENHANCE_YOUR_CALM")),
        }
    }
    it.expect("the resets with ENHANCE_YOUR_CALM", lost, vec![true])
}

/// The same for the responses of the JSON gateway and of the v2 API.
pub async fn http_reads(it: &mut Examiner) -> Checked {
    fill(it).await?;
    for number in 0..30 {
        let target = format!("/v2/keys/a/{number}?value={}", "v".repeat(12_000));
        let reply = it.fetch(Version::HTTP_11, plain::request("PUT", &target, &[], whole(""))).await?;
        it.expect("the status of a v2 put", reply.status, 201)?;
    }
    for (method, target, body) in
        [("POST", "/v3/kv/range", r#"{"key":"YQ==","range_end":"Yg=="}"#), ("GET", "/v2/keys/a", "")]
    {
        let (greedy, mut unread) = (it.connect_to(CLIENT_PORT, Version::HTTP_2, 30_000).await?, Vec::new());
        let large = || plain::request(method, target, &[], whole(body));
        loop {
            let response = it.wait("a response", greedy.send(large())).await?;
            if response.status() != 200 {
                break;
            }
            unread.push(response);
        }
        it.expect("the status for another client", it.fetch(Version::HTTP_2, large()).await?.status, 200)?;
        let (held, mut lost) = (unread.len(), 0);
        for response in unread {
            lost += usize::from(it.wait("a response", Reply::read(response).unit_error()).await?.is_err());
        }
        it.expect_in(&format!("the resets among {held} unread responses of {target}"), lost, 1..held)?;
    }
    Ok(())
}

/// Stalled requests and responses end after the transfer timeout, or a quarter later. A slow reader goes on.
pub async fn transfers(it: &mut Examiner) -> Checked {
    let (all, limit_ms) = (fill(it).await?, it.shape.bounds.unwrap_or_default().transfer_timeout_ms);
    let http = it.connect_to(CLIENT_PORT, Version::HTTP_2, 16_000).await?;
    let json = |path, body| plain::request("POST", path, &[], body);
    let mut stalled = Vec::from(
        [RANGE, STATUS, KEEP_ALIVE].map(|path| start(&http, plain::grpc(path, &[], unfinished(9)))),
    );
    stalled.extend(["{\"key\":", "{}"].map(|text| start(&http, json("/v3/kv/range", endless(text)))));
    // A stream may pause between two messages, also after one that came in pieces.
    let late = format!("{}m", 3 * limit_ms / 2);
    let watch = plain::request("POST", "/v3/watch", &[("grpc-timeout", &late)], in_pieces(b"{\"a\":1} ", 3));
    let paused = [start(&http, watch), start(&http, open_stream(WATCH, &[("grpc-timeout", &late)]))];
    let old = it.connect_to(CLIENT_PORT, Version::HTTP_11, 0).await?;
    let large = || plain::grpc(RANGE, &[], message(&all));
    let in_json = || json("/v3/kv/range", whole(r#"{"key":"YQ==","range_end":"Yg=="}"#));
    let unread = it
        .wait("responses", try_join_all([http.send(large()), http.send(in_json()), old.send(in_json())]))
        .await?;
    let mut slow = it.wait("a response", http.send(large())).await?;
    for _ in 0..2 {
        pause(limit_ms * 4 / 5).await;
        let mut bytes = 0;
        while bytes < 100_000 {
            let frame = it
                .wait("data", slow.frame().map(|frame| frame.and_then(Result::ok).ok_or("the end")))
                .await?;
            bytes += frame.data_ref().map_or(0, |data| data.len());
        }
    }
    it.expect_status("a slow read", &it.wait("the rest", Reply::read(slow)).await?, Code::Ok, "")?;
    for response in unread {
        let version = response.version();
        let rest = it.wait("a reset", Reply::read(response).unit_error()).await?;
        it.expect(&format!("an unread response of {version:?} is lost"), rest.is_err(), true)?;
    }
    for request in stalled {
        let (reply, took_ms) = it.finish("a timeout", request).await?;
        let has_timed_out = reply.grpc_status().message() == TIMED_OUT || reply.text().contains(TIMED_OUT);
        it.expect(&format!("{reply:?} is a timeout"), has_timed_out, true)?;
        it.expect_in("the ms for a request to arrive", took_ms, limit_ms..=limit_ms * 5 / 4 + SLACK_MS)?;
    }
    for stream in paused {
        it.expect_time(
            "the ms of an idle stream",
            it.finish("its deadline", stream).await?.1,
            3 * limit_ms / 2,
        )?;
    }
    it.expect_growth(&Page::default(), &[(REQUESTS, 0), (READS, 0)]).await.map(drop)
}

/// A flood of scrapes is cut short, but not at the cost of another client. Expensive, so in few seeds.
pub async fn scrapes(it: &mut Examiner) -> Checked {
    if it.random.below(8) != 0 {
        return Ok(());
    }
    let (flooding, other) = (it.connect_to(CLIENT_PORT, Version::HTTP_2, 100).await?, it.connect().await?);
    pause(SLACK_MS).await;
    let mut requests: Vec<_> = (0..300).map(|_| flooding.send(get("/metrics"))).collect();
    requests.push(other.send(get("/metrics")));
    let responses = it.wait("pages", try_join_all(requests)).await?;
    let statuses: Vec<u16> = responses.iter().map(|response| response.status().as_u16()).collect();
    it.expect("the status for the other client", statuses.last(), Some(&200))?;
    it.expect_in(
        "the refused scrapes",
        statuses.iter().filter(|status| **status == 503).count(),
        1..=301 - 65,
    )
}
