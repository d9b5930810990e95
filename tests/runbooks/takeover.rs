//! Starts on directories of etcd. `record-killed` makes those of a single member; `from_etcd.rs` describes the others.

use std::io::{Read, Write};
use std::net::{TcpListener, TcpStream};
use std::sync::mpsc;

use etched_testkit::free_port;
use serde_json::{Value, json};

use super::from_etcd::{restored_site, unpack};
use super::site::{Site, command_in, eventually};

fn killed(version: &str) -> Site {
    let site = Site::new(&format!("killed etcd {}", free_port()), 1);
    unpack(&site, &format!("{version}-killed"), "");
    site
}

/// Compares member 0 with what etcd has answered. Remaining TTLs and terms may differ.
fn assert_answers(site: &Site, has_etcds_ids: bool) {
    let answers = std::fs::read(site.path("answers.json")).expect("unpacked");
    let answers: Vec<(String, Value, Value)> = serde_json::from_slice(&answers).expect("JSON");
    let header: &[&str] =
        if has_etcds_ids { &["revision", "cluster_id", "member_id"] } else { &["revision"] };
    for (path, request, expected) in answers {
        let found = site.call(0, &path, &request);
        let fields = ["kvs", "count", "grantedTTL", "keys", "users", "roles", "perm", "alarms"];
        fields.iter().for_each(|field| assert_eq!(found[field], expected[field], "{path} {request}"));
        if path == "kv/range" {
            header
                .iter()
                .for_each(|field| assert_eq!(found["header"][field], expected["header"][field], "{field}"));
        }
    }
}

#[test]
fn a_killed_etcd_loses_nothing() {
    for version in ["3.4", "3.5", "3.6", "3.7"] {
        let mut site = killed(version);
        let has_v2 = version < "3.6";
        let assert_v2 = |site: &Site| {
            let found = site.request(0, "GET /v2/keys/flannel/config", "");
            assert_eq!(found.is_ok(), has_v2, "{found:?}");
        };
        site.sh("cp -a d0 original; etched util migrate d0 --data-dir=migrated");
        site.start(0, &["--data-dir=migrated", "--enable-v2"]);
        assert_answers(&site, false);
        assert_v2(&site);
        site.kill(0);
        if has_v2 {
            assert!(site.refused(0, &[], "/flannel/config").contains("--enable-v2"));
        }
        site.start(0, &["--enable-v2"]);
        assert_answers(&site, true);
        assert_v2(&site);
        site.sh("diff -r original d0/member/etcd; rm -r d0/member/etcd");
        site.kill(0);
        site.start(0, &[]);
        assert_answers(&site, true);
        site.call(0, "auth/enable", &json!({}));
        site.call(0, "auth/authenticate", &json!({ "name": "app", "password": "second" }));
    }
}

#[test]
fn members_that_are_added_later_have_etcds_cluster_id() {
    let mut site = killed("3.7");
    site.start(0, &[]);
    let header =
        |site: &Site, member| site.call(member, "kv/range", &json!({ "key": "YQ==" }))["header"].take();
    let update = json!({ "ID": header(&site, 0)["member_id"], "peerURLs": [site.peer_url(0)] });
    site.call(0, "cluster/member/update", &update);
    site.rejoin(1, &format!("'etcdctl member add m1 --peer-urls={}'", site.peer_url(1)));
    assert_eq!(header(&site, 1)["cluster_id"], header(&site, 0)["cluster_id"]);
    assert_answers(&site, true);
}

#[test]
fn an_unreadable_record_is_reported_and_the_member_serves() {
    let mut site = killed("3.7");
    let record = "d0/member/takeover";
    for (change, is_reported) in [
        ("true".to_owned(), false),
        (format!("truncate --size=10 {record}"), true),
        (format!("rm {record}; mkdir {record}"), true),
        (format!("rmdir {record}"), false),
    ] {
        site.sh(&change);
        site.start(0, &[]);
        assert_answers(&site, true);
        let log = site.log(0);
        assert_eq!(log.contains("cannot read the record of the takeover"), is_reported, "{change}: {log}");
        site.kill(0);
    }
}

#[test]
fn etcds_log_may_have_a_folder_of_its_own() {
    for (prepare, flags) in [("true", &["--wal-dir=wal"][..]), ("ln -s ../../wal d0/member/wal", &[])] {
        let mut site = killed("3.6");
        site.sh(&format!("mv d0/member/wal wal; {prepare}"));
        for _ in 0..2 {
            site.start(0, flags);
            assert_answers(&site, true);
            site.kill(0);
        }
        site.sh("ls wal/*.log d0/member/etcd/member/wal/*-*.wal");
    }
}

#[test]
fn a_directory_that_cannot_be_taken_over_stays_etcds() {
    let mut site = killed("3.7");
    let lock = std::fs::OpenOptions::new().read(true).open(site.path("d0/member/snap/db")).expect("unpacked");
    lock.lock().expect("nobody holds it");
    site.refused(0, &[], "a running etcd holds");
    drop(lock);
    site.refused(0, &["--quota-backend-bytes=4096"], "set --quota-backend-bytes to");
    site.sh("cp -a d0 whole; printf x | dd of=$(echo d0/member/wal/*.wal) bs=1 seek=40 conv=notrunc");
    site.refused(0, &[], "is corrupt at byte");
    // Only the import reads the records.
    let path = site.path("whole/member/snap/db");
    let mut database = std::fs::read(&path).expect("a file");
    for at in 0..database.len() - 17 {
        if database[at..at + 9] == *b"\0\0\0\0\0\0\0\x02_" {
            database[at + 8] = b'?';
        }
    }
    std::fs::write(&path, database).expect("written");
    site.refused(0, &["--data-dir=whole"], "etcd can be started again");
}

#[test]
fn a_start_waits_for_an_etcd_that_is_just_ending() {
    let mut site = killed("3.7");
    site.sh("flock d0/member/snap/db sh -c 'touch locked; sleep 1' > /dev/null 2>&1 &");
    eventually(|| site.try_sh("test -e locked"));
    site.start(0, &[]);
    assert_answers(&site, true);
}

#[test]
fn files_that_cannot_be_set_aside_stay_etcds() {
    let mut site = killed("3.7");
    site.sh("mkdir d0/member/etcd");
    site.refused(0, &[], "move it away");
    // As a start leaves it that is killed while it tries the moves.
    site.sh("cd d0; mkdir -p .touch member/.touch member/etcd/member/wal; cd member; mv snap etcd/member
             mv $(ls wal/*.wal | head -1) etcd/member/wal");
    site.start(0, &[]);
    assert_answers(&site, true);
    assert!(site.try_sh("tar -cf backup.tar -C d0/member snap").is_err(), "the archive would be empty");
}

#[test]
fn fresh_restores_need_no_flag() {
    for version in ["3.7", "3.4"] {
        let (_ports, mut site) = restored_site(version);
        site.refused(1, &["--data-dir=d0"], "of another member");
        (0..2).for_each(|member| site.start(member, &[]));
        site.put(1, "changed");
        site.start(2, &[]);
        site.assert_one_cluster("changed");
        // etcd's id for these URLs.
        let header = site.call(2, "kv/range", &json!({ "key": "YQ==" }))["header"].take();
        assert_eq!(header["cluster_id"], cluster_id(&site).to_string());
    }
}

fn cluster_id(site: &Site) -> u64 {
    use etched::internals::{cluster_id, member_id};
    cluster_id(&[0, 1, 2].map(|member| member_id(&[site.peer_url(member)], "etcd-cluster")))
}

/// The response to `request`; empty if the connection is closed without one.
fn exchange(url: &str, request: &str) -> String {
    let mut stream =
        eventually(|| TcpStream::connect(url.rsplit('/').next().unwrap_or(url)).map_err(|it| it.to_string()));
    let mut response = String::new();
    let _ = stream.write_all(request.as_bytes()).and_then(|()| stream.read_to_string(&mut response));
    response
}

/// Answers each request at `port` with `response`, until the result is dropped.
#[expect(clippy::disallowed_methods, reason = "a server beside a real process")]
fn serve(port: u16, response: String) -> impl Drop {
    struct Server(u16, Option<(mpsc::Sender<()>, std::thread::JoinHandle<()>)>);
    impl Drop for Server {
        fn drop(&mut self) {
            let (running, thread) = self.1.take().expect("it runs");
            // Before the connection wakes the thread, or it would go back to waiting.
            drop(running);
            drop(TcpStream::connect(("127.0.0.1", self.0)));
            thread.join().expect("no panic");
        }
    }
    let (listener, (running, stopped)) =
        (TcpListener::bind(("127.0.0.1", port)).expect("free"), mpsc::channel());
    let thread = std::thread::spawn(move || {
        let is_running = |_: &_| stopped.try_recv() == Err(mpsc::TryRecvError::Empty);
        for mut stream in listener.incoming().flatten().take_while(is_running) {
            let _ = stream.read(&mut [0; 1024]).and_then(|_| stream.write_all(response.as_bytes()));
        }
    });
    Server(port, Some((running, thread)))
}

/// Stands in for etcd 3.7. It records its process ID, its settings and its graceful stop.
const MOCK_ETCD: &str = r#"#!/bin/sh
[ "$1" = --version ] && exec echo 'etcd Version: 3.7.0'
trap 'echo stopped > etcd.pid; exit' TERM
env > etcd.env
echo $$ > etcd.pid
while :; do sleep 0.1; done
"#;

/// Members 1 and 2 are mocks of etcd's peer port.
#[test]
fn etcd_runs_as_long_as_the_member_that_has_started_it() {
    let (_ports, mut site) = restored_site("3.7");
    let ids = [0, 1, 2].map(|member| etched::internals::member_id(&[site.peer_url(member)], "etcd-cluster"));
    let listed = [0, 1, 2].map(|member| json!({ "id": ids[member], "peerURLs": [site.peer_url(member)] }));
    let members =
        format!("HTTP/1.0 200 OK\r\nX-Etcd-Cluster-Id: {:x}\r\n\r\n{}", cluster_id(&site), json!(listed));
    let _etcd = [serve(site.peer_ports[1], members.clone()), serve(site.peer_ports[2], members)];
    site.refused(0, &[], "add --take-over-etcd");
    std::fs::write(site.path("mock"), MOCK_ETCD).expect("written");
    site.sh("mkdir etcd-bin; install mock etcd-bin/etcd.orig");
    let start = |site: &mut Site| {
        site.sh("rm -f etcd.pid");
        let script = "echo $$ > member.pid; export PATH=\"$PWD/etcd-bin:/bin:/usr/bin\"";
        site.start_after(script, 0, &["--take-over-etcd"]);
        eventually(|| site.try_sh("test -s etcd.pid"));
    };
    start(&mut site);
    let settings = site.sh("cat etcd.env");
    assert!(settings.contains(&format!("ETCD_LISTEN_CLIENT_URLS={}\n", site.client_url(0))), "{settings}");
    assert!(
        settings.contains("ETCD_LISTEN_PEER_URLS=")
            && !settings.contains(&format!("LISTEN_PEER_URLS={}", site.peer_url(0)))
    );
    site.sh("kill $(cat member.pid)");
    assert_eq!((site.exit(0).0, site.sh("cat etcd.pid").as_str()), (Some(0), "stopped\n"));
    start(&mut site);
    site.sh("kill -9 $(cat etcd.pid)");
    let (code, message) = site.exit(0);
    assert!(code == Some(1) && message.contains("etcd has ended"), "{message}");
    start(&mut site);
    site.kill(0);
    eventually(|| site.try_sh("! ps -o state= -p $(cat etcd.pid) | grep -v Z"));
    site.start(0, &["--abort-takeover"]);
    // etcd would report a 404 to its client as an expired lease.
    assert!(exchange(&site.peer_url(0), "POST /leases HTTP/1.0\r\n\r\n").contains(" 405 "));
    site.kill(0);
    // As a proposer that was killed leaves it.
    site.sh("mkdir d0/.touch d0/member/.touch d0/member/checkpoint");
    site.start(0, &["--take-over-etcd", "--abort-takeover"]);
    assert!(exchange(&site.peer_url(0), "GET /takeover HTTP/1.0\r\n\r\n").contains("aborting"));
    assert_eq!(site.sh("ls -A d0/member; test ! -e d0/.touch"), "snap\nwal\n");
}

fn await_log(site: &Site, member: usize, part: &str) -> String {
    eventually(|| {
        let log = site.log(member);
        log.lines().find(|line| line.contains(part)).map(str::to_owned).ok_or(log)
    })
}

/// Member 0 endorses a mock of member 2, which is then lost. Returns the status that the mock has shown.
fn lose_proposer(site: &mut Site, is_importing: bool) -> Value {
    site.start(2, &[]);
    await_log(site, 2, "does not vote");
    let page = exchange(&site.peer_url(2), "GET /takeover HTTP/1.0\r\n\r\n");
    site.kill(2);
    let mut status: Value = serde_json::from_str(page.rsplit('\n').next().expect("a body")).expect("JSON");
    (status["stage"], status["is_provisional"]) =
        (json!({ "proposing": { "attempt": 9 } }), is_importing.into());
    let _proposer = serve(site.peer_ports[2], format!("HTTP/1.0 200 OK\r\n\r\n{status}"));
    site.start(0, &[]);
    await_log(site, 0, "whose log it voted for");
    status
}

#[test]
fn the_others_finish_if_the_proposer_is_lost_during_its_import() {
    let (_ports, mut site) = restored_site("3.4");
    lose_proposer(&mut site, true);
    site.start(1, &[]);
    site.put(1, "changed");
    site.start(2, &[]);
    site.assert_one_cluster("changed");
    (0..3).for_each(|member| site.kill(member));
    let outdated = site.try_sh("etched util migrate d0 d1 --data-dir=NEW");
    assert!(outdated.is_err_and(|error| error.contains("has the data of a completed takeover")));
    site.start(0, &["--abort-takeover"]);
    await_log(&site, 0, "the takeover is complete");
}

#[test]
fn the_survivors_of_a_lost_proposer_are_migrated() {
    for has_decided in [false, true] {
        let (_ports, mut site) = restored_site("3.4");
        let mut status = lose_proposer(&mut site, false);
        if has_decided {
            status["stage"] = json!({ "done": {
                "proposer": status["member_id"], "attempt": 9, "log": status["log"], "term": 2,
                "restored": status["restored"], "members": [[status["member_id"], [site.peer_url(2)]]],
            } });
            let _proposer = serve(site.peer_ports[2], format!("HTTP/1.0 200 OK\r\n\r\n{status}"));
            await_log(&site, 0, "took over from etcd");
        }
        let advice = await_log(&site, 0, "lost for good");
        site.kill(0);
        let migrate = |own: usize, other: usize| {
            let command = command_in(&advice, "", "etched").replace("NEW", &format!("new{own}"));
            site.try_sh(
                &command.replace("OWN_DIR", &format!("d{own}")).replace("OTHER_DIRS", &format!("d{other}")),
            )
        };
        assert!(migrate(0, 0).is_err_and(|error| error.contains("from 1 of 3 voters")));
        for (own, other) in [(0, 1), (1, 0)] {
            let text = migrate(own, other).expect("a quorum");
            assert!(
                text.contains("every acknowledged write") && text.contains(&format!("member m{own}")),
                "{text}"
            );
        }
        (0..2).for_each(|member| site.start(member, &[&format!("--data-dir=new{member}")]));
        assert_eq!([site.get(0, "key"), site.get(1, "key")], ["saved"; 2]);
    }
}

#[test]
fn an_abort_ends_although_the_proposer_is_back_on_etcd() {
    let (_ports, mut site) = restored_site("3.4");
    let proposer = lose_proposer(&mut site, false)["member_id"].take();
    site.kill(0);
    site.start(0, &["--abort-takeover"]);
    await_log(&site, 0, "whose log it voted for");
    let members = json!([{ "id": proposer, "peerURLs": [site.peer_url(2)] }]);
    let response = format!("HTTP/1.0 200 OK\r\nX-Etcd-Cluster-Id: {:x}\r\n\r\n{members}", cluster_id(&site));
    let _etcd = serve(site.peer_ports[2], response);
    await_log(&site, 0, "etcd can be started again");
    assert_eq!(site.sh("ls -A d0/member; test ! -e d0/.touch"), "snap\nwal\n");
}

#[test]
fn a_second_restore_does_not_join_the_cluster_of_the_first() {
    let (_ports, mut site) = restored_site("3.7");
    (0..3).for_each(|member| site.start(member, &[]));
    site.put(0, "changed");
    site.assert_one_cluster("changed");
    [0, 2].into_iter().for_each(|member| site.kill(member));
    site.sh("rm -r d0 d2");
    unpack(&site, "3.7", "d0 d2");
    for member in [0, 2] {
        site.start(member, &["--initial-cluster-state=existing"]);
        await_log(&site, member, "does not vote");
    }
    assert_eq!([site.get(0, "key"), site.get(2, "key")], ["saved"; 2]);
}
