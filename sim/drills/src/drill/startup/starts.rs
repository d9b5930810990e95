//! First starts, refused starts, and what a service manager sees.

use sim_check::Checked;
use sim_workloads::cluster::{CLIENT_PORT, METRICS_PORT, PEER_PORT};

use super::super::examiner::{Examiner, now_ms, pause};
use super::program::{Program, READY, STOPPING, found};

/// The IDs of an etcd that is started without flags, as in its documentation.
const DEFAULT_IDS: (u64, u64) = (0x8e9e_05c5_2164_694d, 0xcdf8_1819_4e3a_8c32);

/// IDs are etcd's. After the first start they come from the data directory.
pub async fn identities(it: &mut Examiner) -> Checked {
    let [mut usual, mut other] = ["usual", "other"].map(|name| Program::new(it, name));
    other.set("initial-cluster-token", "production");
    for program in [&mut usual, &mut other] {
        program.flags.remove("initial-advertise-peer-urls");
        program.start().expect_ready(it).await?;
    }
    it.expect("the IDs of a member with the default URL and token", usual.ids(it).await?, DEFAULT_IDS)?;
    let (member, cluster) = other.ids(it).await?;
    it.expect("whether a token changes the IDs", member != DEFAULT_IDS.0 && cluster != DEFAULT_IDS.1, true)?;
    usual.set("initial-cluster", "nonsense").set("initial-cluster-token", "production");
    let moved = usual.peer_url();
    match it.random.below(3) {
        0 => usual.set("name", "renamed"),
        1 => usual.set("initial-advertise-peer-urls", &moved),
        _ => usual.set("initial-cluster-state", "existing"),
    };
    usual.start().expect_ready(it).await?;
    it.expect("the IDs after a start with other flags", usual.ids(it).await?, DEFAULT_IDS)
}

/// A founder waits up to 30 s for the name in `--initial-cluster` to resolve to the address that it advertises.
pub async fn names(it: &mut Examiner) -> Checked {
    let [mut late, mut wrong] = ["late", "wrong"].map(|name| Program::new(it, name));
    late.set("initial-cluster", &format!("late=http://late.example:{PEER_PORT}")).start();
    wrong.set("initial-cluster", &format!("wrong=http://late.example:{PEER_PORT}")).start();
    let began_ms = now_ms();
    pause(it.random.between(500, 28_000)).await;
    it.expect("the states before the name resolves", (late.states(), late.end()), (String::new(), None))?;
    it.run.world.net().add_name(late.host.node, "late.example");
    late.expect_ready(it).await?;
    late.kill();
    wrong.expect_error(it, "make them the same").await?;
    it.expect_in("the wait for a name of another machine", now_ms() - began_ms, 30_000..31_000)?;
    it.expect("the files of a refused founder", wrong.files(), Vec::new())
}

/// A start that cannot succeed names the cause and leaves no directory behind.
pub async fn refusals(it: &mut Examiner) -> Checked {
    let mut program = Program::new(it, "a");
    let (usual, node) = (program.flags.clone(), program.host.node);
    let foreign = |port| format!("http://{}", it.node.address(port));
    let pair = format!("{},b={}", program.entry(), foreign(PEER_PORT));
    let (clients, secure) =
        (usual["listen-client-urls"].clone(), format!("https://{}", program.client_address()));
    let cases: [(&[(&str, &str)], &str); 11] = [
        (&[("listen-client-urls", &foreign(CLIENT_PORT))], "change --listen-client-urls"),
        (&[("listen-peer-urls", &foreign(PEER_PORT))], "change --listen-peer-urls"),
        (&[("listen-metrics-urls", &foreign(METRICS_PORT))], "change --listen-metrics-urls"),
        (&[("listen-peer-urls", &clients)], "give each its own port"),
        (&[("log-outputs", "/unmounted/etcd.log")], "--log-outputs: cannot write /unmounted/etcd.log"),
        (&[("listen-client-urls", &secure), ("cert-file", "lost.pem"), ("key-file", "lost.pem")], "lost.pem"),
        (&[("auth-token", "jwt,sign-method=RS256,priv-key=lost.pem")], "lost.pem"),
        (&[("backup-url", "file:///unmounted")], "cannot use the backup directory /unmounted"),
        (&[("initial-cluster", &pair), ("force-new-cluster", "true")], "has no data to continue from"),
        (
            &[("initial-cluster-state", "existing"), ("force-new-cluster", "true")],
            "has no data to continue from",
        ),
        (&[("initial-cluster", &pair), ("initial-cluster-state", "existing")], "cannot fetch the cluster"),
    ];
    let has_log_folder = it.random.coin();
    for (flags, words) in cases {
        program.flags.clone_from(&usual);
        if has_log_folder {
            program.set("wal-dir", &format!("{}/log/wal", node.mount_point()));
        }
        for (flag, value) in flags {
            program.set(flag, value);
        }
        program.expect_refusal(it, words).await?;
    }
    program.flags = usual;
    program.host.open_files = 150;
    program.expect_refusal(it, "the open file limit of 150 is too low").await?;
    program.host.open_files = 151;
    // A member by itself has nobody to remove.
    program.set("force-new-cluster", "true").start().expect_ready(it).await
}

/// A member is ready only with a quorum. It stops on a signal at any time, and at once on a second one.
pub async fn notifications(it: &mut Examiner) -> Checked {
    let [mut a, mut b] = found(it, ["a", "b"]).await?;
    b.signal();
    b.signal();
    b.expect_error(it, "second signal (terminated)").await?;
    a.stop(it).await?;
    it.expect("the states of a member that has stopped", a.states(), format!("{READY}{STOPPING}"))?;
    a.start();
    pause(if it.random.coin() { 0 } else { 1500 }).await;
    a.stop(it).await?;
    it.expect("the states of a member without a quorum", a.states().as_str(), STOPPING)?;
    a.start();
    b.start().expect_ready(it).await?;
    a.expect_ready(it).await
}
