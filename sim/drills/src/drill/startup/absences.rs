//! Members that miss a change of the membership, of permissions or of keys, and then have to act on it.

use etched_proto::etcdserverpb as pb;
use http::Version;
use pb::cluster_client::ClusterClient;
use pb::maintenance_client::MaintenanceClient;
use sim_check::Checked;
use sim_workloads::clients::transport::plain::{self, HttpClient};
use tonic::body::Body;

use super::super::examiner::{Examiner, SLACK_MS, pause, start};
use super::program::{Program, expect_words, found_with};
use super::writer::{Writer, records};

/// Longer than an election among programs.
const SETTLE_MS: u64 = 1000;

async fn make_leader(it: &Examiner, programs: &[Program], new: &Program) -> Checked {
    let request = pb::MoveLeaderRequest { target_id: new.ids(it).await?.0 };
    for program in programs {
        // Only the leader accepts it.
        let _ = MaintenanceClient::new(program.channel(it).await?).move_leader(request).await;
    }
    pause(SETTLE_MS).await;
    Ok(())
}

/// A member returns to a leader of which it has never heard, and perhaps to none of the members that it knows.
pub async fn membership(it: &mut Examiner) -> Checked {
    let flags =
        [("snapshot-count", "10"), ("snapshot-catchup-entries", if it.random.coin() { "2" } else { "5000" })];
    let [mut absent, b, c] = found_with(it, ["a", "b", "c"], &flags).await?;
    let (mut writer, mut present) = (Writer::new(it, &absent).await?, vec![b, c]);
    pause(SETTLE_MS).await;
    let is_killed = it.random.coin();
    if is_killed {
        absent.kill()
    } else {
        it.run.world.pause(absent.host.node)
    }
    pause(SETTLE_MS).await;
    for name in &["d", "e"][..it.random.between(1, 2) as usize] {
        let mut new = Program::new(it, name);
        let id = present[0].add(it, &new, true).await?;
        let entries: Vec<String> = present.iter().chain([&absent, &new]).map(Program::entry).collect();
        flags.iter().for_each(|(flag, value)| _ = new.set(flag, value));
        new.set("initial-cluster", &entries.join(",")).set("initial-cluster-state", "existing");
        new.set("strict-reconfig-check", "false").start().expect_ready(it).await?;
        writer.write(it, &present[0], 10).await?;
        let mut client = ClusterClient::new(present[1].channel(it).await?);
        it.wait("a promotion", client.member_promote(pb::MemberPromoteRequest { id })).await?;
        pause(SETTLE_MS).await;
        make_leader(it, &present, &new).await?;
        if it.random.below(3) > 0 {
            let old = present.remove(0);
            new.remove(it, old.ids(it).await?.0).await?;
        }
        writer.write(it, &new, 20).await?;
        present.push(new);
    }
    if is_killed {
        absent.start().expect_ready(it).await?
    } else {
        it.run.world.resume(absent.host.node)
    }
    pause(3 * SETTLE_MS).await;
    it.expect("its members", absent.members(it).await?.members, present[0].members(it).await?.members)?;
    // The quorum needs its vote from here on.
    present.pop();
    pause(2 * SETTLE_MS).await;
    writer.write(it, &absent, 5).await?;
    it.expect("its keys", records(it, &absent).await?, writer.records())
}

/// Writes and quorum reads of the v2 API obey every change that was acknowledged before they began.
pub async fn v2_permissions(it: &mut Examiner) -> Checked {
    let programs = found_with(it, ["a", "b", "c"], &[("enable-v2", "true")]).await?;
    make_leader(it, &programs, &programs[0]).await?;
    let (leader, follower) =
        (programs[0].http(it, Version::HTTP_2).await?, programs[1].http(it, Version::HTTP_2).await?);
    let change = |path: &str, body: String| {
        let root = [("authorization", "Basic cm9vdDp4")];
        it.wait(
            "a change",
            leader.fetch(plain::request("PUT", &format!("/v2/auth/{path}"), &root, plain::whole(body))),
        )
    };
    change("users/root", r#"{"user":"root","password":"x"}"#.to_owned()).await?;
    let guest = r#"{"role":"guest","permissions":{"kv":{"read":["/*"],"write":["/*"]}}}"#;
    change("roles/guest", guest.to_owned()).await?;
    change("enable", String::new()).await?;
    let [a, b, c] = programs.each_ref().map(|program| program.host.node);
    for (verb, statuses) in [("revoke", [401, 401]), ("grant", [201, 200])] {
        pause(SETTLE_MS).await;
        it.run.world.net().partition(&[b], &[a, c]);
        let body = format!(r#"{{"role":"guest","{verb}":{{"kv":{{"read":["/*"],"write":["/*"]}}}}}}"#);
        it.expect(verb, change("roles/guest", body).await?.status, 200)?;
        let requests =
            [plain::request("PUT", "/v2/keys/k", &[], plain::whole("")), plain::get("/v2/keys/?quorum=true")];
        let running = requests.map(|request| start(&follower, request));
        pause(SLACK_MS).await;
        it.run.world.net().heal();
        for (request, status) in running.into_iter().zip(statuses) {
            it.expect(
                &format!("the status after a {verb}"),
                it.finish("a response", request).await?.0.status,
                status,
            )?;
        }
    }
    Ok(())
}

/// Clients wait at a member while the changes that they wait for reach it only in a compacted snapshot.
pub async fn waiters(it: &mut Examiner) -> Checked {
    let flags = [("enable-v2", "true"), ("snapshot-count", "5"), ("snapshot-catchup-entries", "1")];
    let programs = found_with(it, ["a", "b", "c"], &flags).await?;
    make_leader(it, &programs, &programs[0]).await?;
    let (leader, follower) =
        (programs[0].http(it, Version::HTTP_2).await?, programs[1].http(it, Version::HTTP_2).await?);
    let post = |path: &str, body: &str| {
        plain::request("POST", &format!("/v3/{path}"), &[], plain::whole(body.to_owned()))
    };
    let v2 = |method, key: &str| plain::request(method, &format!("/v2/keys/{key}"), &[], plain::whole(""));
    let queue = |lease| {
        [("lock/lock", "bA=="), ("election/campaign", "ZQ==")]
            .map(|(path, name)| post(path, &format!(r#"{{"name":"{name}","lease":{lease}}}"#)))
    };
    let grants = [1, 2].map(|id| post("lease/grant", &format!(r#"{{"ID":{id},"TTL":600}}"#)));
    send_all(it, &leader, grants.into_iter().chain(queue(1)).chain([v2("PUT", "old/x")]).collect()).await?;
    pause(SETTLE_MS).await;
    let watches =
        ["old/x?", "new/x?", "new?recursive=true&"].map(|key| v2("GET", &format!("{key}wait=true")));
    let waiting: Vec<_> =
        queue(2).into_iter().chain(watches).map(|request| start(&follower, request)).collect();
    pause(SETTLE_MS).await;
    let [a, b, c] = programs.each_ref().map(|program| program.host.node);
    // After a mere partition, the leader would keep its log for the append that is under way.
    let net = it.run.world.net();
    net.refuse(&[a, c], b);
    [a, c].into_iter().for_each(|other| _ = net.reset_connections(other, b));
    let puts = || (0..20).map(|_| post("kv/put", r#"{"key":"aw=="}"#));
    send_all(it, &leader, puts().collect()).await?;
    let changes =
        [post("lease/revoke", r#"{"ID":1}"#), v2("DELETE", "old?recursive=true"), v2("PUT", "new/x")];
    let compaction = post("kv/compaction", r#"{"revision":40}"#);
    send_all(it, &leader, changes.into_iter().chain(puts()).chain([compaction]).chain(puts()).collect())
        .await?;
    pause(SETTLE_MS).await;
    net.stop_refusing();
    for (request, words) in
        waiting.into_iter().zip(["\"key\"", "\"leader\"", "\"delete\"", "/new/x", "/new/x"])
    {
        expect_words(it, "the response", it.finish(words, request).await?.0.text(), words)?;
    }
    Ok(())
}

async fn send_all(it: &Examiner, http: &HttpClient, requests: Vec<http::Request<Body>>) -> Checked {
    for request in requests {
        let reply = it.wait("a response", http.fetch(request)).await?;
        it.expect_in(reply.text(), reply.status, 200..300)?;
    }
    Ok(())
}
