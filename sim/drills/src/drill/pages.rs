//! Pages outside the client API: redirects, formats, and those of the peer port.

use etched_proto::etcdserverpb as pb;
use http::Version;
use serde_json::{Value, json};
use sim_check::Checked;
use sim_workloads::clients::monitor::Probe;
use sim_workloads::clients::transport::plain::{get, request};
use sim_workloads::cluster::PEER_PORT;
use tokio::io::AsyncReadExt;
use tonic::body::Body;

use super::examiner::*;
use super::frames::Wire;

/// etcd:H11.
pub async fn redirects(it: &mut Examiner) -> Checked {
    let cases = [
        ("/v3//kv/range", "/v3/kv/range"),
        ("/./health?serializable=true", "/health?serializable=true"),
        ("/a/b/../../../version", "/version"),
        ("/a/b/../c//", "/a/c/"),
        ("/a/..", "/"),
        ("/a/...", ""),
        // A browser would take the location for another host.
        ("/./\\a.example", ""),
    ];
    for (target, location) in cases {
        let reply = it.fetch(Version::HTTP_11, get(target)).await?;
        let status = if location.is_empty() { 404 } else { 307 };
        it.expect(target, (reply.status, reply.header("location")), (status, location))?;
    }
    Ok(())
}

/// etcd:H12.
pub async fn peer_port(it: &mut Examiner) -> Checked {
    let list: pb::MemberListResponse = it.unary("/etcdserverpb.Cluster/MemberList", message(&())).await?;
    let listed = |it: &pb::Member| json!({"id": it.id, "name": it.name, "peerURLs": it.peer_ur_ls, "clientURLs": it.client_ur_ls});
    let members: Value = list.members.iter().map(listed).collect();
    let versions = serde_json::from_slice(&it.fetch(Version::HTTP_11, get("/version")).await?.body).ok();
    let cluster_id = format!("{:x}", list.header.unwrap_or_default().cluster_id);
    let cases = [
        ("GET", "/members", 200, Some(members)),
        ("GET", "/version?a=b", 200, versions),
        ("GET", "/metrics", 404, None),
        ("GET", "/takeover", 404, None),
        ("POST", "/leases", 405, None),
        ("PUT", "/members", 405, None),
        ("HEAD", "/version", 405, None),
    ];
    for (method, target, status, json) in cases {
        let http = it.connect_to(PEER_PORT, Version::HTTP_11, 0).await?;
        let reply = it.wait(target, http.fetch(request(method, target, &[], Body::empty()))).await?;
        it.expect(
            &format!("{method} {target} on the peer port"),
            (reply.status, reply.header("x-etcd-cluster-id"), serde_json::from_slice(&reply.body).ok()),
            (status, &cluster_id, json),
        )?;
    }
    for (rest, status) in [("\r\nhost: member\r\n\r\n", "200"), ("\r\nno header\r\n\r\n", "400")] {
        let (mut wire, mut line) = (Wire::open(it, PEER_PORT, b"GET /version HTTP/1.1").await?, [0; 12]);
        pause(SLACK_MS).await;
        wire.send(rest.as_bytes()).await;
        it.wait("a response", wire.0.read_exact(&mut line)).await?;
        it.expect(&format!("the status for a head that ends with {rest:?}"), &line[9..], status.as_bytes())?;
    }
    Ok(())
}

/// Content types, and the bounds of buckets. Queries name those by their text, which must be etcd's.
pub async fn formats(it: &mut Examiner) -> Checked {
    let kind = it.probe(Probe::Metrics).await?.header("content-type").to_owned();
    it.expect("the type of /metrics", kind.starts_with("text/plain; version=0.0.4"), true)?;
    let reply = it.probe(Probe::Http("/livez".to_owned())).await?;
    it.expect("the type of /livez", reply.header("content-type"), "text/plain; charset=utf-8")?;
    let page = it.scrape().await?;
    let histograms = [
        ("etcd_disk_wal_fsync_duration_seconds", 14, ["0.001", "0.512", "8.192"]),
        ("etcd_disk_backend_defrag_duration_seconds", 13, ["0.1", "0.8", "409.6"]),
        ("etcd_disk_backend_snapshot_duration_seconds", 17, ["0.01", "1.28", "655.36"]),
        ("etcd_mvcc_hash_duration_seconds", 15, ["0.01", "1.28", "163.84"]),
        ("etcd_mvcc_hash_rev_duration_seconds", 15, ["0.01", "1.28", "163.84"]),
        ("etcd_debugging_lease_ttl_total", 24, ["1", "524288", "1.048576e+06"]),
    ];
    for (name, buckets, bounds) in histograms {
        let prefix = format!("{name}_bucket");
        it.expect(&format!("the buckets of {name}"), page.series(&prefix).count(), buckets + 1)?;
        for bound in bounds.into_iter().chain(["+Inf"]) {
            let series = format!("{prefix}{{le=\"{bound}\"}}");
            it.expect(&format!("there is {series}"), page.get(&series).is_some(), true)?;
        }
    }
    Ok(())
}
