//! Malformed gRPC: frames, metadata and arguments.

use etched_proto::{etcdserverpb as pb, health, v3electionpb};
use futures_util::FutureExt;
use http::{HeaderValue, Version};
use pb::request_op::Request as Op;
use sim_check::Checked;
use sim_workloads::clients::transport::framed;
use sim_workloads::clients::transport::plain::{self, whole};
use tonic::Code;

use super::examiner::*;

const LEASES: &str = "/etcdserverpb.Lease/LeaseLeases";

pub async fn framing(it: &mut Examiner) -> Checked {
    let malformed: [(&[u8], Code); 5] = [
        (&[1, 0, 0, 0, 0], Code::Unimplemented),
        (&[2, 0, 0, 0, 0], Code::Internal),
        (&[0, 0, 0, 0], Code::Internal),
        (&[0, 0, 0, 0, 3, 8, 1], Code::Internal),
        (&[0, 0, 0, 0, 1, 0xff], Code::Internal),
    ];
    for path in [RANGE, LEASES, STATUS, WATCH, KEEP_ALIVE] {
        for (bytes, code) in malformed {
            let body = in_pieces(bytes, it.random.between(1, 8) as usize);
            it.expect_status(&format!("{bytes:?} to {path}"), &it.grpc(path, &[], body).await?, code, "")?;
        }
    }
    let one = framed(&range("key"));
    for path in [RANGE, LEASES, STATUS] {
        for (count, length) in [(0, 1), (1, 1), (1, 6), (2, one.len()), (2, 7), (2, 100)] {
            let reply = it.grpc(path, &[], in_pieces(&one.repeat(count), length)).await?;
            let code = if count == 1 { Code::Ok } else { Code::Internal };
            it.expect_status(
                &format!("{count} messages to {path}, in pieces of {length}"),
                &reply,
                code,
                "",
            )?;
        }
    }
    let one = framed(&pb::LeaseKeepAliveRequest { id: 404 });
    let single = it.grpc(KEEP_ALIVE, &[], whole(one.clone())).await?;
    // More than a stream may have in progress.
    for (count, length) in [(4, 3), (4, 11), (1100, 10_000)] {
        let reply = it.grpc(KEEP_ALIVE, &[], in_pieces(&one.repeat(count), length)).await?;
        it.expect(
            &format!("the bytes for {count} keep-alives"),
            reply.body.len(),
            count * single.body.len(),
        )?;
    }
    Ok(())
}

/// etcd:M2, etcd:M11, etcd:M12.
pub async fn heads(it: &mut Examiner) -> Checked {
    for timeout in ["", "S", "10", "1s", "+1S", "1.5S", "123456789S", "99999999H"] {
        let code = if timeout.ends_with('H') { Code::Ok } else { Code::Internal };
        let reply = it.grpc(STATUS, &[("grpc-timeout", timeout)], message(&())).await?;
        it.expect_status(&format!("the timeout {timeout:?}"), &reply, code, "")?;
    }
    for (version, code) in [(&b"3.\xc3\xa4"[..], Code::Ok), (b"3.\xff", Code::InvalidArgument)] {
        let mut request = plain::grpc(STATUS, &[], message(&()));
        request.headers_mut().insert("client-api-version", HeaderValue::from_bytes(version).expect("valid"));
        it.expect_status("an odd API version", &it.fetch(Version::HTTP_2, request).await?, code, "")?;
    }
    let heads = [
        (Version::HTTP_2, "POST", "application/grpc+proto", (200, "0")),
        (Version::HTTP_2, "POST", "application/grpc;a=b", (200, "0")),
        (Version::HTTP_2, "POST", "application/grpc-web", (404, "")),
        (Version::HTTP_2, "PUT", "application/grpc", (405, "13")),
        (Version::HTTP_11, "POST", "application/grpc", (404, "")),
    ];
    for (version, method, kind, expected) in heads {
        let request = plain::request(method, RANGE, &[("content-type", kind)], message(&range("key")));
        let reply = it.fetch(version, request).await?;
        it.expect(
            &format!("{version:?} {method} {kind}"),
            (reply.status, reply.header("grpc-status")),
            expected,
        )?;
    }
    for service in ["KV", "Watch", "Lease", "Auth", "Other"] {
        let reply = it.grpc(&format!("/etcdserverpb.{service}/Other"), &[], message(&())).await?;
        let method = if service == "Other" { "" } else { "method Other for " };
        let text = format!("unknown {method}service etcdserverpb.{service}");
        it.expect_status("an unknown method", &reply, Code::Unimplemented, &text)?;
    }
    Ok(())
}

/// Streams, and a request that does not arrive, end at their deadline in each unit.
pub async fn deadlines(it: &mut Examiner) -> Checked {
    let (http, mut running) = (it.connect().await?, Vec::new());
    let long = ["1M", "1H"].map(|timeout| start(&http, open_stream(WATCH, &[("grpc-timeout", timeout)])));
    for (timeout, ms) in [("2S", 2000), ("300m", 300), ("200000u", 200), ("90000000n", 90)] {
        let metadata = [("grpc-timeout", timeout)];
        running.extend(STREAMS.map(|path| (path, ms, start(&http, open_stream(path, &metadata)))));
        running.push((RANGE, ms, start(&http, plain::grpc(RANGE, &metadata, endless("\0")))));
    }
    for (path, ms, call) in running {
        let (reply, took_ms) = it.finish(path, call).await?;
        it.expect_status(path, &reply, Code::DeadlineExceeded, "")?;
        it.expect_time(&format!("the ms until the deadline of {path}"), took_ms, ms)?;
    }
    it.expect("the end of long deadlines", long.map(|call| call.now_or_never().is_some()), [false; 2])
}

/// Arguments that no workload sends.
pub async fn arguments(it: &mut Examiner) -> Checked {
    const STREAM: &str = "/etcdserverpb.KV/RangeStream";
    const RESIGN: &str = "/v3electionpb.Election/Resign";
    let unsupported = [
        pb::RangeRequest { sort_order: 2, ..range("key") },
        pb::RangeRequest { sort_order: 1, sort_target: 1, ..range("key") },
        pb::RangeRequest { min_mod_revision: 1, ..range("key") },
        pb::RangeRequest { max_mod_revision: 1, ..range("key") },
        pb::RangeRequest { min_create_revision: 1, ..range("key") },
        pb::RangeRequest { max_create_revision: 1, ..range("key") },
    ];
    let other = health::HealthCheckRequest { service: "other".to_owned() };
    let keyless = v3electionpb::ResignRequest { leader: Some(Default::default()) };
    let mut cases = vec![
        (STREAM, framed(&pb::RangeRequest { sort_order: 1, ..range("key") }), Code::Ok, ""),
        (STREAM, framed(&pb::RangeRequest { sort_target: 3, ..range("key") }), Code::Ok, ""),
        (RESIGN, framed(&()), Code::Unknown, "field must be provided"),
        (RESIGN, framed(&keyless), Code::Unknown, "key is not provided"),
        ("/v3lockpb.Lock/Unlock", framed(&()), Code::Unknown, "key is not provided"),
        ("/grpc.health.v1.Health/Check", framed(&other), Code::NotFound, "unknown service"),
        (ALARM, framed(&pb::AlarmRequest { action: 3, ..Default::default() }), Code::InvalidArgument, ""),
    ];
    cases.extend(unsupported.map(|range| (STREAM, framed(&range), Code::Unimplemented, "does not support")));
    for (path, bytes, code, text) in cases {
        it.expect_status(
            &format!("{bytes:?} to {path}"),
            &it.grpc(path, &[], whole(bytes)).await?,
            code,
            text,
        )?;
    }
    let list: health::HealthListResponse = it.unary("/grpc.health.v1.Health/List", message(&())).await?;
    it.expect(
        "Health.List",
        list.statuses,
        [(String::new(), health::HealthCheckResponse { status: 1 })].into(),
    )?;
    let reply = it.grpc(HEALTH_WATCH, &[("grpc-timeout", "50m")], message(&other)).await?;
    it.expect_status("a watch of an unknown service", &reply, Code::DeadlineExceeded, "")?;
    it.expect("its messages", reply.body.to_vec(), framed(&health::HealthCheckResponse { status: 3 }))
}

/// etcd:CL1, etcd:CL5. Valid URLs get as far as the search for the member.
pub async fn peer_urls(it: &mut Examiner) -> Checked {
    let valid = [
        "http://a:1",
        " HTTPS://a.test:1 ",
        "http://me:secret@a:1?b#c",
        "http://[::1]:1",
        "http://a:",
        "http://[fe80::1%25eth0]:1",
        "unix://a:1",
        "unixs://a:1",
        "unix:/run/a",
    ];
    let invalid = [
        "",
        "a:1",
        "ftp://a:1",
        "http:a:1",
        "http://",
        "http://a",
        "http://a:1/",
        "http://a/b:1",
        "http://a:b",
        "http://a b:1",
        "http://::1:1",
        "http://[::1]",
        "http://[a]:1",
        "http://[10.0.0.1]:1",
        "https+http://a:1",
        "unix://",
        "unix:a",
        "unix://a\nb",
    ];
    for url in [&valid[..], &invalid].concat() {
        let update = pb::MemberUpdateRequest { id: 404, peer_ur_ls: vec![url.to_owned()] };
        let reply = it.grpc("/etcdserverpb.Cluster/MemberUpdate", &[], message(&update)).await?;
        let (code, text) = match valid.contains(&url) {
            true => (Code::NotFound, "member not found"),
            false => (Code::InvalidArgument, "given member URLs are invalid"),
        };
        it.expect_status(&format!("the peer URL {url:?}"), &reply, code, text)?;
    }
    Ok(())
}

/// The refusals of exactly-once retries (docs/reference/coordination.md).
pub async fn numbered_writes(it: &mut Examiner) -> Checked {
    let (plain, with_records) =
        (delete("missing"), pb::DeleteRangeRequest { prev_kv: true, ..delete("missing") });
    let put = pb::PutRequest { prev_kv: true, ..put("key", 1) };
    let (numbers, records) =
        ((Code::InvalidArgument, "positive integers"), (Code::InvalidArgument, "request records"));
    let cases = [
        (["7", ""], DELETE, framed(&plain), numbers),
        (["", "1"], DELETE, framed(&plain), numbers),
        (["7", "0"], DELETE, framed(&plain), numbers),
        (["x", "1"], DELETE, framed(&plain), numbers),
        (["7", "1"], DELETE, framed(&with_records), records),
        (["7", "1"], "/etcdserverpb.KV/Put", framed(&put), records),
        (["7", "1"], TXN, framed(&txn(vec![], vec![Op::RequestPut(put)])), records),
        (["7", "1"], TXN, framed(&txn(vec![Op::RequestDeleteRange(with_records)], vec![])), records),
        (["7", "1"], TXN, framed(&txn(vec![Op::RequestRange(range("key"))], vec![])), records),
        (["7", "2"], DELETE, framed(&plain), (Code::Ok, "")),
        (["7", "2"], DELETE, framed(&plain), (Code::Ok, "")),
        (
            ["7", "2"],
            TXN,
            framed(&txn(vec![Op::RequestDeleteRange(plain.clone()); 2], vec![])),
            (Code::FailedPrecondition, "another write"),
        ),
        (["7", "1"], DELETE, framed(&plain), (Code::FailedPrecondition, "a later write")),
    ];
    for ([client, sequence], path, bytes, (code, text)) in cases {
        let mut metadata = vec![("etched-client-id", client), ("etched-client-sequence", sequence)];
        metadata.retain(|(_, value)| !value.is_empty());
        let reply = it.grpc(path, &metadata, whole(bytes)).await?;
        it.expect_status(&format!("{path} with {metadata:?}"), &reply, code, text)?;
    }
    Ok(())
}
