//! Options from whole command lines.

use std::io;

use super::super::arguments::read;
use super::*;

fn options(arguments: &[&str]) -> Result<Options, Vec<String>> {
    parse(&values(arguments), |_| false)
}

fn values(arguments: &[&str]) -> FlagValues {
    read(arguments.iter().map(|one| one.to_string()), [], |_| Err(io::ErrorKind::NotFound.into()))
}

/// The single problem of a command line.
fn problem(arguments: &[&str]) -> String {
    let problems = options(arguments).expect_err("a problem");
    assert_eq!(problems.len(), 1, "{problems:?}");
    problems.concat()
}

#[test]
fn flags_for_a_new_cluster_do_not_matter_later() {
    let values = values(&["--initial-cluster=other=http://127.0.0.1:1", "--initial-cluster-state=new"]);
    assert!(parse(&values, |_| false).is_err());
    assert!(parse(&values, |_| true).expect("valid").node.initial_cluster.is_empty());
}

#[test]
fn defaults_are_a_single_member_on_localhost() {
    let options = options(&[]).expect("valid");
    assert_eq!(options.data_dir, PathBuf::from("default.etcd"));
    assert_eq!(options.listen_client, ["localhost:2379"]);
    assert_eq!(options.node.listen_peer, ["localhost:2380"]);
    assert_eq!(options.node.initial_cluster.len(), 1);
    assert!(options.node.sync);
}

#[test]
fn a_port_may_have_both_schemes() {
    let urls = "--listen-client-urls=https://[::1]:1,http://[::1]:1,http://[::1]:2,https://[::1]:3";
    let addresses = options(&[urls, "--auto-tls"]).expect("valid").listen_client;
    assert_eq!(addresses, ["https+http://[::1]:1", "[::1]:2", "https://[::1]:3"]);
}

#[test]
fn errors_name_the_accepted_values() {
    let cases: [(&[&str], &str); 21] = [
        (&["--name="], "--name=NAME"),
        (&["--listen-client-urls=localhost:2379"], "http://HOST:PORT"),
        (&["--listen-client-urls=http://example.com:2379"], "IP address or localhost"),
        (&["--listen-peer-urls=https://127.0.0.1:1"], "set --peer-cert-file and --peer-key-file"),
        (&["--listen-peer-urls=http://127.0.0.1:99999"], "http://HOST:PORT"),
        (&["--election-timeout=400"], "at least as 5 times"),
        (&["--max-txn-ops=x"], "an integer"),
        (&["--initial-cluster=a=http://127.0.0.1:1"], "does not include this member"),
        (&["--log-format=xml"], "json, console"),
        (&["--enable-log-rotation"], "needs one file in --log-outputs"),
        (&["--discovery=https://example.com/x"], "use --discovery-endpoints"),
        (&["--discovery-srv=x", "--discovery-endpoints=x", "--discovery-token=x"], "mutually exclusive"),
        (&["--discovery-token=x"], "set both"),
        (&["--discovery-endpoints=x", "--discovery-token=x", "--discovery-user=x"], "--discovery-password"),
        (&["--auth-token=jwt,sign-method=RS256"], "set priv-key=FILE"),
        (&["--auth-token=jwt,priv-key=k"], "must be one of RS256, "),
        (&["--auth-token=jwt,priv-key=k,sign-method=none"], "must be one of RS256, "),
        (&["--auth-token=jwt,priv-key=k,sign-method=HS256,ttl=5"], "such as 5m"),
        (&["--auth-token=jwt,priv-key=k,priv-key=k,sign-method=HS256"], "each once, not \"priv-key=k\""),
        (&["--auth-token=simple,key"], "each once, not \"key\""),
        (&["--auth-token-ttl=5m"], "an integer"),
    ];
    for (arguments, part) in cases {
        let error = problem(arguments);
        assert!(error.contains(part) && !error.contains('\n'), "{error}");
    }
}

#[test]
fn auto_compaction_accepts_etcds_values() {
    let given = |mode: &str, retention: &str| {
        let (mode, retention) =
            (format!("--auto-compaction-mode={mode}"), format!("--auto-compaction-retention={retention}"));
        options(&[&mode, &retention])
            .map(|options| options.node.auto_compaction)
            .map_err(|problems| problems.concat())
    };
    assert_eq!(options(&[]).expect("valid").node.auto_compaction, AutoCompaction::Off);
    assert_eq!(given("periodic", "2"), Ok(AutoCompaction::Periodic(7_200_000)));
    assert_eq!(given("periodic", "30m"), Ok(AutoCompaction::Periodic(1_800_000)));
    assert_eq!(given("periodic", "0"), Ok(AutoCompaction::Off));
    assert_eq!(given("revision", "1000"), Ok(AutoCompaction::Revision(1000)));
    assert_eq!(given("", ""), Ok(AutoCompaction::Off));
    assert!(given("periodic", "-1").expect_err("negative").contains("or a duration"));
    assert!(given("sometimes", "1").expect_err("no mode").contains("periodic, revision"));
}

/// etcd:H10, etcd:M9, etcd:M10.
#[test]
fn client_connections() {
    let server = |flags: &[&str]| options(flags).map(|options| options.server);
    assert_eq!(server(&[]), Ok(ServerOptions::default()));
    let given = [
        "--grpc-keepalive-min-time=1s",
        "--grpc-keepalive-interval=1m",
        "--grpc-keepalive-timeout=500ms",
        "--max-concurrent-streams=7",
        "--enable-grpc-gateway=false",
        "--cors=https://a.example,http://b.example:80",
        "--host-whitelist=a.example,localhost",
        "--enable-pprof",
    ];
    let expected = ServerOptions {
        max_concurrent_streams: 7,
        keep_alive_min_time_ms: 1000,
        keep_alive_interval_ms: 60_000,
        keep_alive_timeout_ms: 500,
        has_gateway: false,
        cors_origins: vec!["https://a.example".to_owned(), "http://b.example:80".to_owned()],
        has_profiles: true,
        allowed_hosts: vec!["a.example".to_owned(), "localhost".to_owned()],
        ..ServerOptions::default()
    };
    assert_eq!(server(&given), Ok(expected));
    let zero = server(&["--grpc-keepalive-min-time=0", "--grpc-keepalive-interval=0"]).expect("valid");
    assert_eq!((zero.keep_alive_min_time_ms, zero.keep_alive_interval_ms), (300_000, 7_200_000));
    assert!(problem(&["--grpc-keepalive-timeout=5"]).contains("300ms, 5s"));
    assert!(problem(&["--cors=a.example"]).contains("not \"a.example\""));
}

/// etcd:W18.
#[test]
fn progress_interval_has_a_default_and_a_minimum() {
    let interval = |value: &str| {
        let flag = format!("--watch-progress-notify-interval={value}");
        options(&[&flag]).map(|options| options.node.progress_interval_ms)
    };
    assert_eq!(options(&[]).expect("valid").node.progress_interval_ms, 600_000);
    assert_eq!((interval("5s"), interval("0"), interval("1ms")), (Ok(5000), Ok(600_000), Ok(100)));
    assert!(problem(&["--watch-progress-notify-interval=5"]).contains("300ms, 5s"));
}

/// etcd:A14.
#[test]
fn token_ttl_has_a_default() {
    let ttl = |flag: &str| options(&[flag]).map(|options| options.node.auth_token_ttl_ms);
    assert_eq!(options(&[]).expect("valid").node.auth_token_ttl_ms, 300_000);
    assert_eq!(ttl("--auth-token-ttl=2"), Ok(2000));
    assert_eq!(ttl("--auth-token-ttl=0"), Ok(300_000));
}

#[test]
fn odd_values_mean_what_they_mean_to_etcd() {
    let node = |flag: &str| options(&[flag]).expect(flag).node;
    for (number, value) in [("1_000", 1000), ("0x10", 16), ("010", 8), ("0b11", 3), ("+7", 7), ("09", 9)] {
        assert_eq!(node(&format!("--snapshot-count={number}")).snapshot_count, value, "{number}");
    }
    for number in ["1__0", "_1", "1_", "0x", "--1", "1e3"] {
        assert!(problem(&[&format!("--snapshot-count={number}")]).contains("an integer"), "{number}");
    }
    assert_eq!(node("--listen-peer-urls=").listen_peer, ["localhost:2380"]);
    assert_eq!(node("--listen-peer-urls=UNIX://a:1").listen_peer, ["unix://a:1"]);
    assert_eq!((node("--bcrypt-cost=0").bcrypt_cost, node("--max-learners=-1").max_learners), (10, 0));
    assert_eq!(node("--auth-token=").auth_token_ttl_ms, 0);
    assert_eq!(node("--warning-unary-request-duration=1ns").slow_request_ms, 0);
    assert_eq!(node("--compaction-sleep-interval=100us").compaction_sleep_ms, 1);
    assert_eq!(node("--watch-progress-notify-interval=-1s").progress_interval_ms, 600_000);
    assert!(options(&["--enable-v2=false", "--proxy=off", "--log-format="]).is_ok());
}

/// etcd ignores these variables, so operators have used them for their own scripts.
#[test]
fn variables_of_other_programs_do_not_stop_the_start() {
    let with = |variables: &[(&str, &str)]| {
        let variables = variables.iter().map(|(name, value)| (name.to_string(), value.to_string()));
        parse(&read([], variables, |_| Err(io::ErrorKind::NotFound.into())), |_| false)
    };
    let foreign = with(&[("ETCD_BACKUP_RETENTION", "7"), ("ETCD_BACKUP_INTERVAL", "daily")]).expect("valid");
    assert!(foreign.backup.is_none() && foreign.warnings.len() == 2, "{:?}", foreign.warnings);
    assert!(with(&[("ETCD_BACKUP_RETENTION", "7"), ("ETCD_BACKUP_URL", "s3://a/b")]).is_err());
    assert!(with(&[("ETCD_BACKUP_URL", "s3:/a")]).is_err());
}

/// The log has the settings.
#[test]
fn passwords_are_not_logged() {
    let registry = ["--discovery-endpoints=a", "--discovery-token=t"];
    let options = options(&[&registry[..], &["--discovery-user=u:p"]].concat()).expect("valid");
    assert_eq!(options.settings, "--discovery-endpoints=a --discovery-token=t --discovery-user=...");
    assert!(options.discovery.is_some());
}

#[test]
fn own_peer_urls_must_agree() {
    let cluster = "--initial-cluster=a=http://127.0.0.1:1,b=http://127.0.0.1:2";
    let error = problem(&["--name=a", cluster]);
    assert!(error.contains("make them the same"), "{error}");
    let own = "--initial-advertise-peer-urls=http://127.0.0.1:1";
    assert_eq!(options(&["--name=a", cluster, own]).expect("valid").node.initial_cluster.len(), 2);
    // etcd advertises the machine's own address then.
    let listen = "--listen-peer-urls=http://0.0.0.0:1";
    assert_eq!(options(&["--name=a", cluster, listen]).expect("valid").node.initial_cluster.len(), 2);
}

#[test]
fn all_problems_are_told_at_once() {
    let arguments =
        ["--nmae", "x", "--election-timeout=x", "--heartbeat-interval=1000", "y", "--auth-token=k", "--name"];
    let problems = options(&arguments).expect_err("many");
    let parts =
        ["did you mean --name", "--election-timeout must be", "\"y\"", "--name=VALUE", "simple or jwt"];
    assert_eq!(problems.len(), parts.len(), "{problems:?}");
    assert!(problems.iter().zip(parts).all(|(problem, part)| problem.contains(part)), "{problems:?}");
}

/// The arguments that kubeadm writes into the manifest of its static pod, for a member that joins.
#[test]
fn kubeadms_manifest_is_accepted() {
    let folder = "/etc/kubernetes/pki/etcd";
    let files = ["cert-file=server.crt", "key-file=server.key", "trusted-ca-file=ca.crt"];
    let peer_files = ["peer-cert-file=peer.crt", "peer-key-file=peer.key", "peer-trusted-ca-file=ca.crt"];
    let files = files
        .into_iter()
        .chain(peer_files)
        .map(|file| format!("--{}", file.replace('=', &format!("={folder}/"))));
    let arguments: Vec<String> = [
        "--advertise-client-urls=https://10.0.0.2:2379",
        "--client-cert-auth=true",
        "--data-dir=/var/lib/etcd",
        "--feature-gates=InitialCorruptCheck=true",
        "--initial-advertise-peer-urls=https://10.0.0.2:2380",
        "--initial-cluster=master-1=https://10.0.0.1:2380,master-2=https://10.0.0.2:2380",
        "--initial-cluster-state=existing",
        "--listen-client-urls=https://127.0.0.1:2379,https://10.0.0.2:2379",
        "--listen-metrics-urls=http://127.0.0.1:2381",
        "--listen-peer-urls=https://10.0.0.2:2380",
        "--name=master-2",
        "--peer-client-cert-auth=true",
        "--snapshot-count=10000",
        "--watch-progress-notify-interval=5s",
        // For etcd 3.5.
        "--experimental-initial-corrupt-check=true",
        "--experimental-watch-progress-notify-interval=5s",
    ]
    .into_iter()
    .map(str::to_owned)
    .chain(files)
    .collect();
    let arguments: Vec<&str> = arguments.iter().map(String::as_str).collect();
    let options = options(&arguments).expect("valid");
    assert_eq!(options.listen_metrics, ["127.0.0.1:2381"]);
    assert_eq!(options.node.progress_interval_ms, 5000);
    assert!(options.node.joins_existing_cluster && options.client_tls.needs_client_certificate());
    let flags = options.node.certificates.iter().map(|file| file.flag);
    assert_eq!(flags.collect::<Vec<_>>(), ["cert-file", "peer-cert-file"]);
    assert!(options.node.checks_data_first);
    assert_eq!(options.warnings, Vec::<String>::new());
}
