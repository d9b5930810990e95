//! Clusters that follow `--members-file`.

use std::time::Duration;

use etched::runtime::channel::oneshot;
use etched::runtime::{Machine, timeout};
use etched::transport::tls::SecureNet;
use etched_proto::etcdserverpb as pb;
use sim_check::Checked;
use sim_member::client;
use sim_member::program::run_util;
use sim_workloads::cluster::certificates::{self, Side};
use sim_world::{Files, SimRuntime};

use super::super::examiner::{Examined, Examiner, put};
use super::pods::{Pod, Pods};
use super::program::{Program, expect_words};

/// Longer than a member must be silent before the leader removes it.
const SILENCE_MS: u64 = 5000;
const FOREVER_MS: u64 = 1 << 32;

async fn settled(it: &mut Examiner, size: usize) -> Examined<Pods> {
    let mut pods = Pods::new(it, size);
    pods.settle(it).await.map(|()| pods)
}

fn any_size(it: &mut Examiner) -> usize {
    3 + it.random.below(3) as usize
}

/// The size changes, also before the last change is complete, while pods restart and lose or roll back their volumes.
pub async fn random_changes(it: &mut Examiner) -> Checked {
    let size = any_size(it);
    let mut pods = Pods::new(it, size);
    for _ in 0..5 {
        for _ in 0..it.random.between(1, 3) {
            let (ms, size, pod) = (it.random.below(6000), any_size(it), it.random.below(5) as usize);
            pods.run(it, ms).await;
            pods.resize(it, size);
            if it.random.coin() {
                pods.all[pod].stop(it.random.below(SILENCE_MS));
            }
        }
        pods.settle(it).await?;
        let (before, pod) = (pods.members(it).await?, it.random.below(pods.size as u64) as usize);
        match it.random.below(3) {
            0 => _ = pods.all[pod].swap(&Files::new()),
            1 => {
                let mut copy = pods.all[pod].disk().synced_files();
                copy.retain(|path, _| !path.contains("replaced-by-"));
                pods.run(it, 4000).await;
                pods.all[pod].swap(&copy);
            }
            _ => {
                pods.all[pod..].iter_mut().for_each(|pod| pod.stop(it.random.below(2 * SILENCE_MS)));
                pods.settle(it).await?;
                it.expect("the members after restarts", pods.members(it).await?, before)?;
            }
        }
        pods.settle(it).await?;
    }
    it.expect_in("the number of acknowledged puts", pods.acknowledged.len(), 50..)
}

/// A volume that outlives its member joins again and again, and keeps the data of each.
pub async fn kept_volumes(it: &mut Examiner) -> Checked {
    let mut pods = settled(it, 3).await?;
    let (founders, mut first_volume) = (pods.members(it).await?, Files::new());
    for size in [5, 3, 5, 3, 5] {
        pods.resize(it, size);
        pods.settle(it).await?;
        if size == 3 && first_volume.is_empty() {
            first_volume = pods.all[3].disk().synced_files();
        }
    }
    it.expect_in("the number of old logs on a volume", pods.all[4].program.kept_logs(), 2..)?;
    pods.all[3].swap(&first_volume);
    pods.settle(it).await?;
    it.expect("whether the founders have stayed", pods.members(it).await?.is_superset(&founders), true)
}

/// The founders lose their volumes while the later members are down. They begin no second cluster.
pub async fn wiped_founders(it: &mut Examiner) -> Checked {
    let mut pods = settled(it, 3).await?;
    pods.resize(it, 5);
    pods.settle(it).await?;
    let wiped = 3 + it.random.below(2) as usize;
    pods.all[wiped..].iter_mut().for_each(|pod| pod.stop(2 * SILENCE_MS));
    let volumes: Vec<Files> = pods.all[..wiped].iter_mut().map(|pod| pod.swap(&Files::new())).collect();
    for _ in 0..4 {
        pods.run(it, SILENCE_MS).await;
        it.expect("whether a pod serves without a quorum", pods.all.iter().any(Pod::serves), false)?;
    }
    pods.all.iter_mut().zip(&volumes).for_each(|(pod, volume)| _ = pod.swap(volume));
    pods.settle(it).await
}

/// A cluster begins although its first size was too large for the machines.
pub async fn missing_founder(it: &mut Examiner) -> Checked {
    let mut pods = Pods::new(it, 5);
    pods.all[4].stop(FOREVER_MS);
    pods.run(it, 2 * SILENCE_MS).await;
    it.expect("whether four of five founders serve", pods.all.iter().any(Pod::serves), false)?;
    pods.resize(it, 3);
    pods.settle(it).await
}

/// Nothing changes for a file that few members have, a member that never starts, or one that still runs.
pub async fn idle_files(it: &mut Examiner) -> Checked {
    let mut pods = settled(it, 4).await?;
    let before = pods.members(it).await?;
    for (size, what) in [(5, "a listed member that does not start"), (3, "an unlisted member that runs")] {
        (0..4).for_each(|pod| pods.write_file(pod, size));
        pods.run(it, SILENCE_MS).await;
        it.expect(&format!("the members with {what}"), &pods.members(it).await?, &before)?;
    }
    // One of the three leads.
    for odd in 0..3 {
        (0..4).for_each(|pod| pods.write_file(pod, if pod == odd { 3 } else { 4 }));
        pods.run(it, 2000).await;
        pods.all[3].stop(3 * SILENCE_MS);
        pods.run(it, SILENCE_MS).await;
        it.expect("the members while one file lacks a stopped one", &pods.members(it).await?, &before)?;
    }
    for pod in &pods.all {
        it.run.world.write_file(&pod.program.flags["members-file"], b"p0".to_vec());
    }
    pods.run(it, SILENCE_MS).await;
    it.expect("the members with malformed files", &pods.members(it).await?, &before)?;
    let errors = pods.all[0].program.log();
    let is_error = |line: &&serde_json::Value| line["msg"].to_string().contains("correct the file");
    it.expect("the errors about a malformed file", errors.iter().filter(is_error).count(), 1)
}

/// Runs what the first container of a pod runs, and returns its output or its error.
async fn restore(it: &mut Examiner, pods: &mut Pods, pod: usize, url: &str) -> Examined<String> {
    let (program, (done, result)) = (&pods.all[pod].program, oneshot::channel());
    let mut words = ["backup", "restore", url].map(str::to_owned).to_vec();
    words
        .extend(["name", "data-dir", "members-file"].map(|flag| format!("--{flag}={}", program.flags[flag])));
    let host = program.host.clone();
    pods.write_file(pod, pods.size);
    pods.all[pod].stop(FOREVER_MS);
    it.run.world.start(host.node, async move {
        let (words, mut report) = (words.iter().map(String::as_str).collect::<Vec<_>>(), Vec::new());
        let (_, error) = run_util(&host, &words, &mut report).await;
        let _ = done.send(error.unwrap_or_else(|| String::from_utf8_lossy(&report).into_owned()));
    });
    pods.run(it, 2 * SILENCE_MS).await;
    let result = timeout::<SimRuntime, _>(Duration::from_mins(3), result).await;
    pods.all[pod].stop(0);
    result.and_then(Result::ok).ok_or_else(|| it.failure("the restore does not end".to_owned()))
}

/// A restore that runs before every start acts once, and never beside members that have data or may have some.
pub async fn restore_once(it: &mut Examiner) -> Checked {
    let share = it.run.world.add_node("backup share");
    it.run.world.start(share, std::future::pending());
    let (url, mut old) = (format!("file://{}", share.mount_point()), Pods::new(it, 3));
    old.all.iter_mut().for_each(|pod| _ = pod.program.set("backup-url", &url));
    old.settle(it).await?;
    let saved = old.acknowledged.clone();
    old.run(it, SILENCE_MS).await;
    drop(old);
    let size = any_size(it);
    let mut pods = Pods::new(it, size);
    pods.acknowledged = saved;
    pods.all[0].stop(FOREVER_MS);
    for (pod, words) in [(1, "gets the data from p0"), (0, "Restored revision")] {
        let output = restore(it, &mut pods, pod, &url).await?;
        expect_words(it, "the first restore", &output, words)?;
    }
    pods.settle(it).await?;
    let output = restore(it, &mut pods, 0, &url).await?;
    expect_words(it, "a restore at a restart", &output, "is not empty")?;
    pods.all[0].swap(&Files::new());
    pods.all[1..].iter_mut().for_each(|pod| pod.stop(FOREVER_MS));
    let output = restore(it, &mut pods, 0, &url).await?;
    expect_words(it, "a restore while the others are down", &output, "cannot tell")?;
    pods.all[1..].iter_mut().for_each(|pod| pod.stop(0));
    let output = restore(it, &mut pods, 0, &url).await?;
    expect_words(it, "a restore after the loss of a volume", &output, "already belongs to a cluster")?;
    pods.settle(it).await
}

/// With `--enable-auth`, no member ever serves a client without permissions, although all enable it at once.
pub async fn first_login(it: &mut Examiner) -> Checked {
    let (world, mut programs) = (it.run.world.clone(), ["a", "b", "c"].map(|name| Program::new(it, name)));
    let members = programs.each_ref().map(Program::entry).join(",");
    certificates::write_trusted(&world, "login", &[Side::Client.first_ca()]);
    ["root", "nobody"].into_iter().for_each(|user| certificates::name_client(&world, user, user));
    for program in &mut programs {
        let (node, url) = (program.host.node, format!("https://{}", program.client_address()));
        let folder = Side::Client.folder(node);
        certificates::write_identity(&world, &folder, &Side::Client.first_files(node).own.identity());
        program.set("cert-file", &format!("{folder}/cert.pem")).set("key-file", &format!("{folder}/key.pem"));
        program.set("listen-client-urls", &url).set("advertise-client-urls", &url);
        program.set("trusted-ca-file", "login/ca.pem").set("client-cert-auth", "true");
        program.set("initial-cluster", &members).set("enable-auth", "true").start();
    }
    for program in &programs {
        program.until(|| !program.logged("ready to serve").is_null()).await;
        for (user, outcome) in [("nobody", "permission denied"), ("root", "Ok(")] {
            let net = SecureNet::new(it.cluster.host(it.node).net(), certificates::settings(user, "login"));
            let (net, url) = (net.expect("the run's own certificates"), &program.flags["listen-client-urls"]);
            let mut keys =
                pb::kv_client::KvClient::new(it.wait("a connection", client::connect(&net, url)).await?);
            let result = keys.put(put("key", 1)).await.map(drop);
            expect_words(it, &format!("the put of {user}"), &format!("{result:?}"), outcome)?;
        }
    }
    Ok(())
}
