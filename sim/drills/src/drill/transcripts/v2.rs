//! Replays v2 requests, and compares the responses with those of etcd 3.4. `tests/v2/differential --record` writes them.

use std::time::Duration;

use etched::runtime::timeout;
use http_body_util::BodyExt;
use hyper::body::Incoming;
use serde_json::{Value, json};
use sim_check::Checked;
use sim_workloads::clients::transport::plain;
use sim_world::SimRuntime;
use tonic::body::Body;

use super::super::examiner::{Examiner, pause};
use super::super::startup::program::Program;

const VARYING: [&str; 9] =
    ["expiration", "id", "name", "peerURLs", "clientURLs", "startTime", "uptime", "leader", "watchers"];

pub async fn keys(it: &mut Examiner) -> Checked {
    play(it, include_str!("../../../data/transcripts/v2-0.jsonl")).await
}

pub async fn users(it: &mut Examiner) -> Checked {
    play(it, include_str!("../../../data/transcripts/v2-1.jsonl")).await
}

/// Restarts the member now and then, which no response may show.
async fn play(it: &mut Examiner, recording: &str) -> Checked {
    let (mut program, mut watches, version) = (Program::new(it, "a"), Vec::new(), it.draw_version());
    program.set("enable-v2", "true").set("snapshot-count", "100").start().expect_ready(it).await?;
    let mut http = program.http(it, version).await?;
    for line in recording.lines() {
        let step: Value = serde_json::from_str(line).expect("a recording");
        if watches.is_empty() && it.random.below(40) == 0 {
            it.run.world.power_cut(program.host.node);
            program.start().expect_ready(it).await?;
            http = program.http(it, version).await?;
        }
        if let Some(ms) = step["pause_ms"].as_u64() {
            pause(ms).await;
        } else if let Some(count) = step["fill"].as_u64() {
            for _ in 0..count {
                it.wait("a write", http.fetch(request(&step["request"]))).await?;
            }
        } else if let Some(expected) = step["arrived"].as_str() {
            let (watch, body) = watches.pop().expect("an open watch");
            it.expect(watch, comparable(&arrived(body).await), comparable(expected))?;
        } else if step["head"].is_null() {
            watches.push((line, it.wait("a watch", http.send(request(&step["request"]))).await?.into_body()));
        } else {
            let (reply, what) =
                (it.wait(line, http.fetch(request(&step["request"]))).await?, step["request"].to_string());
            let body = reply.text().replace(&program.client_address(), "address");
            it.expect(&what, comparable(&body), comparable(step["body"].as_str().expect("a body")))?;
            it.expect(
                &what,
                &json!([reply.status, reply.header("x-etcd-index"), reply.header("allow")]),
                &step["head"],
            )?;
        }
    }
    Ok(())
}

/// From its method, target, body and headers.
fn request(recorded: &Value) -> http::Request<Body> {
    let text = |at: usize| recorded[at].as_str().expect("a text");
    let headers = recorded[3].as_object().into_iter().flatten();
    let headers: Vec<(&str, &str)> =
        headers.filter_map(|(name, value)| Some((name.as_str(), value.as_str()?))).collect();
    plain::request(text(0), text(1), &headers, plain::whole(text(2).to_owned()))
}

/// What a watch has received so far, and a mark if it has ended.
async fn arrived(mut body: Incoming) -> String {
    let mut bytes = Vec::new();
    while let Some(frame) = timeout::<SimRuntime, _>(Duration::from_millis(20), body.frame()).await {
        let Some(Ok(frame)) = frame else {
            bytes.extend(b"\"end\"");
            break;
        };
        bytes.extend(frame.into_data().unwrap_or_default());
    }
    String::from_utf8_lossy(&bytes).into_owned()
}

fn comparable(body: &str) -> Vec<String> {
    body.split('\n')
        .map(|line| serde_json::from_str(line).map_or(line.to_owned(), |it| masked("", it).to_string()))
        .collect()
}

fn masked(name: &str, value: Value) -> Value {
    match value {
        _ if VARYING.contains(&name)
            || ["Success", "Fail", "Cnt", "Count"].iter().any(|end| name.ends_with(end)) =>
        {
            Value::Null
        }
        _ if name == "ttl" => value.as_u64().map(|seconds| seconds.div_ceil(1000)).into(),
        Value::Object(fields) => {
            fields.into_iter().map(|(name, value)| (name.clone(), masked(&name, value))).collect()
        }
        Value::Array(mut items) => {
            // etcd lists a directory in any order.
            items.sort_by_cached_key(|item| item["key"].to_string());
            items.into_iter().map(|item| masked("", item)).collect()
        }
        other => other,
    }
}
