//! Each setting that restricts, encrypts or backs up is enforced or refused: alone, misspelled, shadowed and in
//! combination.

use super::options::{self, Options};
use super::{arguments, flags};

const HTTPS: &str = "--listen-client-urls=https://127.0.0.1:1";
const PEER_HTTPS: &str = "--listen-peer-urls=https://127.0.0.1:2";

/// `command` has flags and variables. A `file` that is not empty is the configuration file.
fn read(command: &str, file: &str) -> Result<Options, String> {
    let (flags, variables): (Vec<&str>, Vec<&str>) =
        command.split_whitespace().partition(|word| word.starts_with('-') || !word.contains('='));
    let flags = flags.into_iter().chain((!file.is_empty()).then_some("--config-file=etcd.yml"));
    let variables = variables.iter().filter_map(|word| word.split_once('='));
    let variables = variables.map(|(name, value)| (name.to_owned(), value.to_owned()));
    let values = arguments::read(flags.map(str::to_owned), variables, |_| Ok(file.to_owned()));
    options::parse(&values, |_| false).map_err(|problems| problems.join("\n"))
}

/// Each case has a command, a file, and a part of the refusal, which is empty if the member starts.
fn assert_outcomes<C: AsRef<str>, F: AsRef<str>, P: AsRef<str>>(cases: impl IntoIterator<Item = (C, F, P)>) {
    let fault = |(command, file, part): (C, F, P)| {
        let (command, file, part) = (command.as_ref(), file.as_ref(), part.as_ref());
        let refusal = read(command, file).err().unwrap_or_default();
        let is_right = if part.is_empty() { refusal.is_empty() } else { refusal.contains(part) };
        (!is_right).then(|| format!("{command} {file:?}\n  expected {part:?}, found {refusal:?}"))
    };
    let faults: Vec<String> = cases.into_iter().filter_map(fault).collect();
    assert!(faults.is_empty(), "{}", faults.join("\n"));
}

/// Flags, and a value that asks for a protection.
const ASKED: &[(&str, &str)] = &[
    ("auto-tls", "true"),
    ("cert-file", "a"),
    ("key-file", "a"),
    ("client-cert-auth", "true"),
    ("trusted-ca-file", "a"),
    ("client-crl-file", "a"),
    ("client-cert-allowed-cn", "a"),
    ("client-cert-allowed-hostname", "a"),
    ("peer-auto-tls", "true"),
    ("peer-cert-file", "a"),
    ("peer-key-file", "a"),
    ("peer-client-cert-auth", "true"),
    ("peer-trusted-ca-file", "a"),
    ("peer-crl-file", "a"),
    ("peer-cert-allowed-cn", "a"),
    ("peer-cert-allowed-hostname", "a"),
    ("listen-client-urls", "https://127.0.0.1:1"),
    ("listen-peer-urls", "https://127.0.0.1:1"),
    ("listen-metrics-urls", "https://127.0.0.1:1"),
    ("cipher-suites", "TLS_AES_256_GCM_SHA384"),
    ("tls-min-version", "TLS1.3"),
    ("tls-max-version", "TLS1.2"),
    ("discovery-cacert", "a"),
    ("auth-token", "jwt"),
    ("auth-token-ttl", "60"),
    ("bcrypt-cost", "12"),
    ("host-whitelist", "a"),
    ("enable-grpc-gateway", "false"),
    ("backup-url", "s3://a"),
    ("backup-key-file", "a"),
    ("abort-takeover", "true"),
    ("data-dir", "a"),
];

#[test]
fn no_protection_is_lost_to_a_slip_or_a_file() {
    let mut cases = Vec::new();
    for (flag, value) in ASKED {
        let variable = |name: &str| format!("{}={value}", name.to_uppercase().replace('-', "_"));
        let lost = format!("would be ignored, so --{flag} would not apply");
        let mut swapped = flag.as_bytes().to_vec();
        swapped.swap(2, 3);
        let swapped = String::from_utf8(swapped).expect("ASCII");
        let slips = [swapped, flag[..flag.len() - 1].to_owned(), format!("{flag}s"), flag.replace('-', "")];
        for slip in slips {
            assert!(flags::find(&slip).is_none(), "{slip}");
            cases.push((format!("--{slip}={value}"), String::new(), format!("did you mean --{flag}?")));
            cases.push((variable(&format!("ETCD_{slip}")), String::new(), lost.clone()));
            cases.push((String::new(), format!("{slip}: {value}"), lost.clone()));
        }
        for prefix in ["ETCHED", "ETDC", "ETCD_EXPERIMENTAL"] {
            cases.push((variable(&format!("{prefix}_{flag}")), String::new(), lost.clone()));
        }
        for shadowed in [format!("--{flag}={value}"), variable(&format!("ETCD_{flag}"))] {
            cases.push((shadowed, "name: a".to_owned(), lost.clone()));
        }
        for file in [format!("server:\n  {flag}: {value}"), format!("name: a\n---\n{flag}: {value}")] {
            cases.push((String::new(), file, lost.clone()));
        }
    }
    assert_outcomes(cases);
}

#[test]
fn no_slip_leaves_a_backup_in_cleartext() {
    let lost = "so --backup-key-file would not apply";
    let variables = ["ETCD_BAKUP_KEY", "ETCD_ENCRYPTION_KEY_FILE", "ETCD_KEY_FILE_BACKUP"];
    assert_outcomes(variables.map(|name| (format!("--backup-url=s3://a {name}=k"), "", lost)));
    assert_outcomes(variables.map(|name| (format!("{name}=k"), "", "")));
    assert_outcomes([
        ("--backup-url=s3://a ETCD_BACKUP_KEY_FILE=", "", "--backup-key-file is empty"),
        ("ETCD_BACKUP_KEY_FILE=", "", ""),
        ("--backup-url=s3://a --backup-key-file=k ETCD_BACKUP_KEY_FILE=", "", ""),
        ("ETCD_BACKUP_KEY_FILE=", "backup-url: s3://a\nbackup-key-file: k", ""),
        ("ETCD_BACKUP_KEY_FILE=", "backup-url: s3://a", "--backup-key-file is empty"),
        ("", "backup-url: s3://a\nbackup-key-file:", "--backup-key-file is empty"),
        ("", "backup-url: s3://a\nETCD_BACKUP_KEY_FILE: k", lost),
    ]);
}

#[test]
fn restrictions_need_a_listener_that_enforces_them() {
    let mut cases = Vec::new();
    for (side, prefix, https) in [("client", "", HTTPS), ("peer", "peer-", PEER_HTTPS)] {
        let (pair, ca) =
            (format!("--{prefix}cert-file=c --{prefix}key-file=k"), format!("--{prefix}trusted-ca-file"));
        let no_https = format!("--listen-{side}-urls has no https URL");
        let mut add = |command: String, part: &str| cases.push((command, "", part.to_owned()));
        add(pair.clone(), &no_https);
        add(format!("--{prefix}auto-tls"), &no_https);
        add(format!("--{prefix}key-file=k"), "needs its certificate");
        add(format!("{ca}=ca"), &no_https);
        for restriction in [
            format!("--{prefix}client-cert-auth"),
            format!("--{side}-crl-file=a"),
            format!("--{side}-cert-allowed-cn=a"),
            format!("--{side}-cert-allowed-hostname=a"),
        ] {
            add(restriction.clone(), &no_https);
            add(format!("{restriction} {pair} {ca}=ca"), &no_https);
            add(format!("{restriction} {pair} {ca}=ca --listen-metrics-urls=https://127.0.0.1:3"), &no_https);
            add(format!("{restriction} {pair} {https}"), &format!("cannot be enforced without {ca}"));
            add(format!("{restriction} {pair} {https} {ca}="), &format!("cannot be enforced without {ca}"));
            add(format!("{restriction} {pair} {https} {ca}=ca"), "");
            add(format!("{restriction} {pair} {https},http://127.0.0.1:3 {ca}=ca"), "");
            let automatic = format!("{restriction} --{prefix}auto-tls {https} {ca}=ca");
            add(automatic, if side == "peer" { "cannot be enforced with --peer-auto-tls" } else { "" });
        }
        add(format!("{pair} {https} {ca}=ca --{side}-cert-allowed-cn=,"), "must be a comma-separated list");
        add(format!("{pair} {https} {ca}=ca --{side}-crl-file=a --{side}-crl-file=b"), "is given twice");
    }
    assert_outcomes(cases);
}

#[test]
fn an_automatic_certificate_keeps_the_restrictions_for_clients() {
    let flags =
        "--auto-tls --client-cert-auth --trusted-ca-file=a --client-crl-file=b --client-cert-allowed-cn=c";
    let tls = read(&format!("{HTTPS} {flags}"), "").expect("valid").client_tls;
    assert!(tls.client_cert_auth && tls.trusted_ca.is_some() && tls.revocation_list.is_some());
    assert_eq!(tls.allowed_names, ["c"]);
}

#[test]
fn contradicting_and_senseless_values_are_refused() {
    let registry = "--discovery-token=t --discovery-cacert=a --discovery-endpoints";
    let others =
        "--name=a --initial-advertise-peer-urls=https://a:2 --initial-cluster=a=https://a:2,b=http://b:2";
    let cases: &[(&str, &str)] = &[
        ("--name --client-cert-auth", "--name needs a value"),
        ("--config=etcd.yml", "use --config-file"),
        ("ETCD_CONFIGFILE=etcd.yml", "rename it to ETCD_CONFIG_FILE"),
        ("ETCD_CA_FILE=a", "rename it to ETCD_TRUSTED_CA_FILE"),
        ("ETCD_PEER_CERT_AUTH=true", "rename it to ETCD_PEER_CLIENT_CERT_AUTH"),
        ("etcd_client_cert_auth=true", "rename it to ETCD_CLIENT_CERT_AUTH"),
        ("ETCD_BACKUP_URL=/backup", "--backup-url must be"),
        ("ETCD_BACKUP_URL=s3://a ETCD_BACKUP_ENCRYPTION_KEY=a", "rename it to ETCD_BACKUP_KEY_FILE"),
        ("ETCD_BACKUP_URL=s3://a ETCD_BACKUP_RETENSION=720h", "rename it to ETCD_BACKUP_RETENTION"),
        ("ETCD_ABORT_TAKEOVER=yes", "must be true or false"),
        ("--backup-url=s3://a --backup-retention=-1h", "--backup-retention must be"),
        (
            "--listen-client-urls=https://[::1]:1 --auto-tls --listen-client-http-urls=http://[::1]:1",
            "its own port",
        ),
        ("--listen-metrics-urls=http://localhost:2379", "its own port"),
        ("--listen-metrics-urls=https://localhost:1 --auto-tls", ""),
        (&format!("{PEER_HTTPS} --peer-auto-tls {others}"), "no https URL for \"b\""),
        (&format!("{PEER_HTTPS},http://127.0.0.1:2 --peer-auto-tls {others}"), ""),
        (&format!("{registry}=http://a:1"), "change it to https"),
        (&format!("{registry}=a:1 --discovery-insecure-skip-tls-verify"), "turns --discovery-cacert off"),
        ("--cipher-suites=TLS_AES_256_GCM_SHA384 --tls-max-version=TLS1.2", "excludes"),
        ("--cipher-suites=TLS_AES_256_GCM_SHA384 --tls-min-version=TLS1.3", ""),
        ("--cipher-suites=TLS_ECDHE_RSA_WITH_AES_128_GCM_SHA256 --tls-min-version=TLS1.3", "excludes"),
        ("--auth-token=jwt,sign-method=HS256,priv-key=a,tll=1m", "has no option \"tll\""),
        ("--auth-token=jwt,sign-method=HS256,priv-key=a,ttl=5ms", "at least 1s"),
        ("--auth-token=simple,ttl=1m", "follow --auth-token-ttl"),
        ("--bcrypt-cost=32", "choose from 4 to 31"),
        ("--enable-v2 --v2-deprecation=write-only", "remove one of them"),
        ("--auto-compaction-retention=30ms", "at least 500ms"),
        ("--auto-compaction-retention=-1h", "a number of hours"),
        ("--auto-compaction-retention=1h --auto-compaction-mode=revision", "a number of revisions"),
        ("--quota-backend-bytes=8", "give it in bytes"),
        ("--max-request-bytes=0", "raise it"),
        ("--data-dir=", "--data-dir is empty"),
    ];
    assert_outcomes(cases.iter().map(|(command, part)| (command, "", part)));
    let jwt = read("--auth-token=jwt,sign-method=HS256,priv-key=a --auth-token-ttl=60", "")
        .expect("valid")
        .node
        .jwt;
    assert_eq!(jwt.map(|jwt| jwt.ttl_seconds), Some(60));
}

#[test]
fn files_lose_no_protection() {
    let both = "listen-client-urls: https://127.0.0.1:1\nlisten-peer-urls: https://127.0.0.1:2\n";
    let sections = "client-transport-security: &all {cert-file: c, key-file: k, trusted-ca-file: a}\n\
                    peer-transport-security: *all\n";
    let secure = &format!("{both}{sections}");
    let peers = "client-transport-security: {auto-tls: true, trusted-ca-file: a}\n\
                 peer-transport-security: {cert-file: c, key-file: k}\n";
    let again = "client-transport-security: {auto-tls: true}\n";
    let cases: &[(&str, &str, &str)] = &[
        ("", "client-cert-auth: true", "put client-cert-auth under client-transport-security"),
        ("", "client-cert-auth: false\ncert-file: ''", ""),
        ("", &format!("{secure}tls: {{peer: [{{allowedCNs: [a]}}]}}"), "--peer-cert-allowed-cn"),
        ("", "x: &x {trusted-ca-file: a}\nclient-security: *x", "--trusted-ca-file"),
        ("", "socket-options: {client-transport-security: {trusted-ca-file: a}}", "--trusted-ca-file"),
        ("", &format!("{secure}trusted-ca-file: a"), ""),
        ("", &format!("{both}{peers}trusted-ca-file: a"), "--peer-trusted-ca-file would not apply"),
        ("", &format!("{both}{peers}{again}"), "is set again further down"),
        (
            "",
            &format!("{both}base: &base\n  {}<<: *base\n{again}", peers.replace("\np", "\n  p")),
            "is set again",
        ),
        ("", "client-crl-file: a\nclient-crl-file:", "is set again"),
        ("", "backup: {url: 's3://a'}", "put backup-url at the top level"),
        ("", "backup-dir: /backup", "put backup-url at the top level"),
        ("", "backup-url: s3://a\nbackup: {key-file: a}", "put backup-key-file at the top level"),
        ("", "backup-url: /backup", "--backup-url must be"),
        ("", "backup-url: s3://a\nbackup-retention: 168", "must be a duration such as"),
        ("", "backup-url: s3://a\nbackup-retention: 604800000", "must be a duration such as"),
        ("", "backup-url: s3://a\nbackup-interval: 5", "must be a duration such as"),
        ("", "backup-url: s3://a\nbackup-retention: 604800000000000\nbackup-interval: 1000000000", ""),
        ("", "grpc-keepalive-timeout: 20", "add a unit"),
        ("--trusted-ca-file=a ETCD_CLIENT_CERT_AUTH=false", secure, ""),
        ("--trusted-ca-file=b", secure, "only the configuration file \"etcd.yml\" counts"),
        ("ETCD_DATA_DIR=/var/lib/etched ETCD_NAME=b --snapshot-count=5", "data-dir: a", ""),
        ("ETCD_BACKUP_RETENTION=7", "name: a", ""),
    ];
    assert_outcomes(cases.iter().copied());
}

/// Those of Kubernetes for services named `etcd...`, and of images, distributions and operators' scripts.
#[test]
fn unrelated_variables_are_accepted() {
    let variables = "\
        ETCD_SERVICE_HOST ETCD_SERVICE_PORT ETCD_SERVICE_PORT_CLIENT_AUTH ETCD_PORT ETCD_PORT_2379_TCP \
        ETCD_PORT_2379_TCP_ADDR ETCD_CLIENT_PORT ETCD_PEER_SERVICE_HOST ETCD_BACKUP_PORT ETCD_BACKUP_SERVICE_HOST \
        ETCD_CRL_SERVICE_HOST ETCD_VERSION ETCD_UNSUPPORTED_ARCH ETCD_CONF_FILE ETCD_ROOT_PASSWORD ETCD_ENDPOINTS \
        ETCD_CA_CERT_FILE ETCD_DATA ETCD_OPTS ETCD_BACKUP_DIR ETCD_BACKUP_BUCKET ETCD_BACKUP_KEY \
        ETCD_BACKUP_RETENTION ETCD_BACKUP_RETENTION_DAYS ETCD_SNAPSHOT_CUONT ETCDCTL_CERT_FILE ETCD3_CERT_FILE \
        SSL_CERT_FILE ETCHED_UPDATE";
    let files = ["", "name: a"];
    assert_outcomes(variables.split(' ').flat_map(|name| files.map(|file| (format!("{name}=7"), file, ""))));
}

/// PowerShell saves the output of `openssl rand -hex 32` as UTF-16.
#[test]
fn a_key_file_has_the_same_key_however_it_is_saved() {
    let path = std::env::temp_dir().join(format!("etched-{}-backup.key", std::process::id()));
    let read = |bytes: &[u8]| {
        std::fs::write(&path, bytes).expect("written");
        super::backup::read_keys::<crate::os::OsRuntime>(path.to_str())
    };
    let digits = "0f".repeat(32);
    let (key, marked) = (read(digits.as_bytes()).expect("a key"), format!("\u{feff}{digits}\r\n"));
    assert_eq!(read(marked.as_bytes()).as_ref(), Ok(&key));
    assert_eq!(read(&Vec::from_iter(marked.encode_utf16().flat_map(u16::to_le_bytes))), Ok(key));
    assert!(read(&[0xff; 32]).is_err_and(|error| error.contains("64 hexadecimal digits")));
    std::fs::remove_file(path).expect("removed");
}
