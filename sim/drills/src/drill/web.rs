//! Plain HTTP: paths, hosts, origins, profiles, and odd JSON (etcd:H1–H11).

use prost::Message;
use sim_check::Checked;
use sim_workloads::clients::transport::plain::{self, get, request, whole};
use sim_workloads::clients::transport::{WINDOW_BYTES, json};
use sim_workloads::cluster::{CLIENT_PORT, METRICS_PORT};
use tonic::Code;
use tonic::body::Body;

use super::examiner::*;

pub async fn paths(it: &mut Examiner) -> Checked {
    let version = it.draw_version();
    let gateway = |status| if it.has_gateway() { status } else { 404 };
    // The statuses on the client port and on the metrics port.
    let cases = [
        ("GET", "/", [404, 404]),
        ("GET", "/healthz", [404, 404]),
        ("GET", "/livez/non_learner", [404, 404]),
        ("GET", "/readyz/", [404, 404]),
        ("GET", "/debug/pprof/heap", [404, 404]),
        ("GET", "/version", [200, 404]),
        ("POST", "/version", [405, 404]),
        ("POST", "/health", [405, 405]),
        ("PUT", "/readyz", [405, 405]),
        ("OPTIONS", "/v3/kv/put", [200, 404]),
        ("POST", "/v3/maintenance/status", [gateway(200), 404]),
        ("POST", "/v3beta/maintenance/status", [gateway(200), 404]),
        ("GET", "/v3/maintenance/status", [gateway(501), 404]),
        ("POST", "/v3/maintenance/statuses", [404, 404]),
        ("POST", "/v2/maintenance/status", [404, 404]),
    ];
    for (at, port) in [CLIENT_PORT, METRICS_PORT].into_iter().enumerate() {
        let http = it.connect_to(port, version, WINDOW_BYTES).await?;
        for (method, path, statuses) in cases {
            let reply = it.wait(path, http.fetch(request(method, path, &[], Body::empty()))).await?;
            let expected = (statuses[at], if statuses[at] == 405 { "GET" } else { "" });
            it.expect(
                &format!("{method} {path} on port {port}"),
                (reply.status, reply.header("allow")),
                expected,
            )?;
        }
    }
    let reply = it.fetch(version, get("/version")).await?;
    let expected = r#"{"etcdserver":"3.7.5","etcdcluster":"3.7.0","storage":"3.7.0"}"#;
    it.expect("/version", (reply.header("content-type"), reply.text()), ("application/json", expected))
}

/// `--host-whitelist`.
pub async fn hosts(it: &mut Examiner) -> Checked {
    let listed = ["a.example", "a.example:2379", "[::1]", "[::1]:2379"];
    for host in [listed, ["b.example", "a.example.org", "xa.example:2379", "example"]].concat() {
        let is_allowed = it.flag("host-whitelist").is_none() || listed.contains(&host);
        for (method, path) in [("GET", "/version"), ("OPTIONS", "/v3/kv/put")] {
            let request = request(method, path, &[("host", host)], Body::empty());
            let reply = it.fetch(http::Version::HTTP_11, request).await?;
            it.expect(
                &format!("{path} of the host {host}"),
                reply.status,
                if is_allowed { 200 } else { 421 },
            )?;
        }
        // A web page has pointed its own name at the member.
        let is_own = if it.flag("host-whitelist").is_some() { is_allowed } else { host.starts_with('[') };
        let request = request("GET", "/version", &[("host", host), ("accept-language", "en")], Body::empty());
        let reply = it.fetch(http::Version::HTTP_11, request).await?;
        it.expect(&format!("a browser's request to {host}"), reply.status, if is_own { 200 } else { 421 })?;
    }
    Ok(())
}

/// `--cors`.
pub async fn origins(it: &mut Examiner) -> Checked {
    let listed = ["https://a.example", "http://b.example:8080"];
    for origin in [listed, ["http://a.example", "https://a.example.org"], ["http://b.example", ""]].concat() {
        let allow =
            |origin| [origin, "POST, GET, OPTIONS, PUT, DELETE", "accept, content-type, authorization"];
        let is_listed = it.flag("cors").is_some() && listed.contains(&origin);
        let expected = (if is_listed { allow(origin) } else { [""; 3] }, !is_listed && !origin.is_empty());
        let (headers, version) =
            (Vec::from_iter((!origin.is_empty()).then_some(("origin", origin))), it.draw_version());
        for (method, path) in [("GET", "/version"), ("OPTIONS", "/v3/kv/put"), ("POST", "/v3/kv/range")] {
            let reply = it.fetch(version, request(method, path, &headers, Body::empty())).await?;
            let found = ["origin", "methods", "headers"]
                .map(|name| reply.header(&format!("access-control-allow-{name}")));
            it.expect(
                &format!("what {path} allows the origin {origin:?}"),
                (found, reply.status == 403),
                expected,
            )?;
        }
    }
    Ok(())
}

/// The parts of pprof's `profile.proto` that are checked.
#[derive(Message)]
struct Profile {
    #[prost(message, repeated, tag = "2")]
    samples: Vec<Numbers>,
    #[prost(message, repeated, tag = "5")]
    functions: Vec<Numbers>,
    #[prost(string, repeated, tag = "6")]
    texts: Vec<String>,
    #[prost(int64, tag = "10")]
    duration_ns: i64,
}

/// A sample (locations, values) or a function (id, name).
#[derive(Message, PartialEq)]
struct Numbers(
    #[prost(uint64, repeated, tag = "1")] Vec<u64>,
    #[prost(uint64, repeated, tag = "2")] Vec<u64>,
);

/// `--enable-pprof`.
pub async fn profiles(it: &mut Examiner) -> Checked {
    let (is_on, version) = (it.flag("enable-pprof").is_some_and(|value| value == "true"), it.draw_version());
    for (method, seconds, status) in
        [("GET", "0", 400), ("GET", "601", 400), ("POST", "1", 405), ("GET", "1", 200)]
    {
        let target = format!("/debug/pprof/profile?seconds={seconds}");
        let reply = it.fetch(version, request(method, &target, &[], Body::empty())).await?;
        it.expect(&format!("{method} {target}"), reply.status, if is_on { status } else { 404 })?;
        if reply.status == 200 {
            let profile = Profile::decode(reply.body).unwrap_or_default();
            let name =
                |function: &Numbers| profile.texts.get(*function.1.first()? as usize).map(String::as_str);
            it.expect(
                "the functions",
                profile.functions.iter().filter_map(name).collect(),
                vec!["main", "work"],
            )?;
            let expected = (vec![Numbers(vec![2, 1], vec![3, 30_000_000])], 1_000_000_000);
            it.expect("the samples and the duration", (profile.samples, profile.duration_ns), expected)?;
        }
    }
    Ok(())
}

pub async fn json_bodies(it: &mut Examiner) -> Checked {
    if !it.has_gateway() {
        return Ok(());
    }
    let accepted = [
        r#" {"key":"YQ=="} and more"#,
        r#"{"other":{"a":["}\"]",{}],"b":"\\"},"key":"YQ=="}"#,
        r#"{"key":"YQ","limit":1,"revision":"0","range_end":null,"sortOrder":"DESCEND"}"#,
    ];
    let malformed = ["{", "[]", "key", r#"{"key":"YQ==""#, r#"{"key":"?"}"#, r#"{"key":"YQ==","limit":"x"}"#];
    for text in [&accepted[..], &malformed].concat() {
        let is_accepted = accepted.contains(&text);
        let (version, length) = (it.draw_version(), it.random.log_uniform(1, 100) as usize);
        // A member need not read on after an error.
        let body = if is_accepted { in_pieces(text.as_bytes(), length) } else { whole(text) };
        let reply = it.fetch(version, request("POST", "/v3/kv/range", &[], body)).await?;
        it.expect(text, reply.status, if is_accepted { 200 } else { 400 })?;
        if !is_accepted {
            let status = json::read_error(&reply, false).map_err(|wrong| it.failure(wrong))?;
            let found = (status.code(), status.message().starts_with("etcdserver"));
            it.expect(
                &format!("the code for {text}, and whether it was served"),
                found,
                (Code::InvalidArgument, false),
            )?;
        }
    }
    Ok(())
}

pub async fn json_streams(it: &mut Examiner) -> Checked {
    if !it.has_gateway() {
        return Ok(());
    }
    let version = it.draw_version();
    let watch = |timeout, body| plain::request("POST", "/v3/watch", &[("grpc-timeout", timeout)], body);
    let reply = it.fetch(version, watch("<\"&>", Body::empty())).await?;
    let expected = r#"{"error":{"code":3,"message":"invalid grpc-timeout: \u003c\"\u0026\u003e"}}"#;
    it.expect("a malformed timeout", (reply.status, reply.text().trim_end()), (400, expected))?;
    // The stream of requests ends at the first malformed one, but the watches go on.
    let create = r#"{"create_request":{"key":"YQ=="}}"#;
    let body = whole(format!("{create}\n {create}{create}{{?}}{create}"));
    let reply = it.fetch(version, watch("100m", body)).await?;
    let found = (reply.status, reply.text().matches("\"created\":true").count(), reply.text().lines().last());
    let last = r#"{"error":{"code":4,"message":"context deadline exceeded"}}"#;
    it.expect("the status, the watches and the last line", found, (200, 3, Some(last)))
}
