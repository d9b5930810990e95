//! Manifests, unit files and configuration files that were written for etcd start the program unchanged.

use std::os::unix::net::UnixDatagram;

use crate::program::{Member, TIMEOUT, TempDir, run};
use etched_testkit::certificates::Authority;

/// The log of a member that stops gracefully.
fn log_of(member: Member) -> String {
    let output = member.stop();
    let log = String::from_utf8_lossy(&output.stderr).into_owned();
    assert!(output.status.success() && !log.contains("panicked"), "{log}");
    log
}

/// The arguments of kubeadm's static pod, with free ports.
#[test]
fn kubeadms_manifest_starts_a_member() {
    let folder = TempDir::new("kubeadm");
    let mut authority = Authority::new(1);
    std::fs::write(folder.path("ca.crt"), &authority.certificate).expect("written");
    for name in ["server", "peer"] {
        let issued = authority.issue("master", &["localhost", "127.0.0.1"]);
        std::fs::write(folder.path(&format!("{name}.crt")), issued.certificate).expect("written");
        std::fs::write(folder.path(&format!("{name}.key")), issued.key).expect("written");
    }
    let files = ["cert-file=server.crt", "key-file=server.key", "trusted-ca-file=ca.crt"];
    let peer_files = ["peer-cert-file=peer.crt", "peer-key-file=peer.key", "peer-trusted-ca-file=ca.crt"];
    let files = files.into_iter().chain(peer_files).map(|file| {
        let (flag, name) = file.split_once('=').expect("a name");
        format!("--{flag}={}", folder.path(name))
    });
    let files: Vec<String> = files.collect();
    let mut arguments = vec![
        "--advertise-client-urls=https://127.0.0.1:2379",
        "--client-cert-auth=true",
        "--feature-gates=InitialCorruptCheck=true",
        "--initial-advertise-peer-urls=https://127.0.0.1:2380",
        "--initial-cluster=master=https://127.0.0.1:2380",
        "--listen-client-urls=https://127.0.0.1:0,https://localhost:0",
        "--listen-metrics-urls=http://127.0.0.1:0",
        "--listen-peer-urls=https://127.0.0.1:0",
        "--name=master",
        "--peer-client-cert-auth=true",
        "--snapshot-count=10000",
        "--watch-progress-notify-interval=5s",
    ];
    arguments.extend(files.iter().map(String::as_str));
    let data = folder.path("data");
    let checked = run(&[&arguments[..], &["--check-config"]].concat(), &[], &folder.0);
    assert_eq!(checked.code, Some(0), "{checked:?}");
    let log = log_of(Member::start(&data, &arguments));
    assert!(!log.contains("\"level\":\"error\""), "{log}");
}

/// The variables that distributions set in their unit files, and systemd's notifications.
#[test]
fn a_unit_file_starts_a_member() {
    let folder = TempDir::new("unit");
    let socket = folder.path("notify");
    let notifications = UnixDatagram::bind(&socket).expect("a socket");
    notifications.set_read_timeout(Some(TIMEOUT)).expect("a socket");
    let next = || {
        let mut state = [0; 100];
        let length = notifications.recv(&mut state).expect("a notification");
        String::from_utf8_lossy(&state[..length]).into_owned()
    };
    let variables = [
        ("NOTIFY_SOCKET", socket.as_str()),
        ("ETCD_NAME", "node-1"),
        ("ETCD_ADVERTISE_CLIENT_URLS", "http://localhost:2379"),
        ("ETCD_INITIAL_CLUSTER", "node-1=http://localhost:2380"),
        ("ETCD_ENABLE_V2", "true"),
        ("ETCD_UNSUPPORTED_ARCH", "arm64"),
    ];
    let member = Member::start_with(&variables, &folder.path("data"), &[]);
    assert_eq!(next(), "READY=1");
    log_of(member);
    assert_eq!(next(), "STOPPING=1");
}

/// Keys of etcd's sample file, also those of older versions.
#[test]
fn a_configuration_file_starts_a_member() {
    let folder = TempDir::new("file");
    let text = format!(
        "name: 'default'\ndata-dir: {}\nwal-dir: {}\nsnapshot-count: 10000\n\
         listen-peer-urls: http://127.0.0.1:0\nlisten-client-urls: http://127.0.0.1:0\nmax-snapshots: 5\ncors:\n\
         discovery:\ndiscovery-fallback: 'proxy'\ninitial-cluster:\ninitial-cluster-state: 'new'\nproxy: 'off'\n\
         client-transport-security:\n  cert-file:\n  client-cert-auth: false\nlog-level: debug\n\
         log-outputs: [stderr]\nauto-compaction-retention: \"1\"\n\
         cipher-suites: [\n  TLS_ECDHE_RSA_WITH_AES_128_GCM_SHA256,\n  TLS_ECDHE_RSA_WITH_AES_256_GCM_SHA384\n]\n\
         tls-min-version: 'TLS1.2'\ntls-max-version: 'TLS1.3'\n",
        folder.path("data"),
        folder.path("log")
    );
    let file = folder.path("etcd.conf.yml");
    std::fs::write(&file, text).expect("written");
    let config = format!("--config-file={file}");
    log_of(Member::start(&folder.path("unused"), &[&config]));
    assert!(std::fs::exists(folder.path("log/0000000000000001.log")).expect("readable"));
    assert!(!std::fs::exists(folder.path("unused")).expect("readable"));
    // The link to the log stays.
    log_of(Member::start(&folder.path("data"), &[]));
    std::fs::rename(folder.path("log"), folder.path("elsewhere")).expect("moved");
    let missing = run(&[&config], &[], &folder.0);
    assert!(missing.code == Some(1) && missing.stderr.contains("is its disk mounted?"), "{missing:?}");
}

/// Memory limits that were chosen for etcd leave no room for the unused parts of huge pages.
#[test]
fn a_small_member_uses_no_huge_pages() {
    let folder = TempDir::new("huge-pages");
    let member = Member::start(&folder.path("data"), &[]);
    assert_eq!(member.process.status("THP_enabled"), Some(0));
}
