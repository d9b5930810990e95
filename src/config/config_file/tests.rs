//! Configuration files, compared with what etcd reads from them.

use proptest::prelude::*;
use serde_json::json;

use super::*;

fn values(text: &str) -> FlagValues {
    let mut values = FlagValues::default();
    read(&mut values, "etcd.yml", text);
    values
}

#[test]
fn etcds_keys_set_flags() {
    let values = values(
        "name: 7\ndata-dir:\nlog-outputs: [stderr, /x.log]\nwatch-progress-notify-interval: 5000000000\n\
         strict-reconfig-check: off\nfeature-gates: AllBeta=true\nexperimental-initial-corrupt-check: true\n\
         client-transport-security:\n  cert-file: a\n  allowed-cn: [b, c]\npeer-transport-security: \
         {cert-file: d, client-cert-auth: true}\nsocket-options: {reuse-port: true}\n",
    );
    let expected = [
        ("name", "7"),
        ("log-outputs", "stderr,/x.log"),
        ("watch-progress-notify-interval", "5000000000ns"),
        ("strict-reconfig-check", "false"),
        ("feature-gates", "InitialCorruptCheck=true,AllBeta=true"),
        ("cert-file", "a"),
        ("client-cert-allowed-cn", "b,c"),
        ("peer-cert-file", "d"),
        ("peer-client-cert-auth", "true"),
        ("socket-reuse-port", "true"),
    ];
    for (flag, value) in expected {
        assert_eq!(values.given(flag), Some(value), "{flag}");
    }
    assert_eq!(values.names().count(), expected.len(), "{values:?}");
    assert!(values.problems.or(()).is_ok() && values.warnings.is_empty());
}

#[test]
fn unknown_keys_are_ignored_and_wrong_values_are_not() {
    let old = values("debug: true\ncert-file: x\nlog-package-levels: x\ndiscovery:\n");
    assert_eq!(old.names().count(), 0);
    assert_eq!(
        old.warnings,
        [r#"unknown keys in "etcd.yml" are ignored: cert-file, debug, log-package-levels"#]
    );
    let problems = values("max-wals: -1\nname: {a: b}\nclient-transport-security: x\n").problems.or(());
    let problems = problems.expect_err("three");
    let parts = ["client-transport-security in", "not \"-1\" (max-wals in \"etcd.yml\")", "name in"];
    assert!(problems.iter().zip(parts).all(|(line, part)| line.contains(part)), "{problems:?}");
    assert_eq!(problems.len(), parts.len(), "{problems:?}");
    for text in ["- a", "x", "a: ["] {
        let problems = values(text).problems.or(()).expect_err(text);
        assert!(problems.len() == 1 && problems[0].contains("\"etcd.yml\" must be YAML"), "{problems:?}");
    }
}

fn problems(text: &str) -> String {
    values(text).problems.or(()).err().unwrap_or_default().join("\n")
}

/// In the form of `tests/config_files/cases.txt`.
fn settings(text: &str) -> serde_json::Value {
    let values = values(text);
    let changed = values.names().filter_map(flags::find).filter_map(|flag| match values.text(flag.name) {
        _ if has_verbatim_items(flag) => Some((flag.name, json!(values.list(flag.name)))),
        text => (text != flag.default).then(|| (flag.name, json!(text))),
    });
    values.problems.clone().or(changed.collect()).unwrap_or_default()
}

/// `text` with each kind of line break, in each encoding.
fn saved(text: &str) -> impl Iterator<Item = Vec<u8>> {
    ["\n", "\r\n", "\r"].into_iter().flat_map(|line_break| {
        let text = text.replace('\n', line_break);
        let marked = format!("\u{feff}{text}");
        let little = marked.encode_utf16().flat_map(u16::to_le_bytes).collect();
        let big = marked.encode_utf16().flat_map(u16::to_be_bytes).collect();
        [text.into_bytes(), marked.into_bytes(), little, big]
    })
}

#[test]
fn files_mean_what_they_mean_to_etcd_however_they_are_saved() {
    let cases: Vec<&str> =
        include_str!("../../../tests/config_files/cases.txt").split("\n=== ").skip(1).collect();
    assert!(cases.len() > 40);
    let mut faults = Vec::new();
    for case in cases {
        let (title, rest) = case.split_once('\n').expect("a title");
        let (text, expected) = rest.split_once("\n=> ").expect("a recorded result");
        let expected: serde_json::Value = serde_json::from_str(expected).expect("JSON");
        let mut results = saved(text).map(|bytes| settings(&decode(bytes).expect("text")));
        if let Some(found) = results.find(|found| *found != expected) {
            faults.push(format!("{title}:\n  etcd {expected}\n  here {found} {}", problems(text)));
        }
    }
    assert!(faults.is_empty(), "{}", faults.join("\n"));
}

#[test]
fn log_levels_have_etcds_spellings() {
    for (written, level) in [("DEBUG", "debug"), ("Warning", "warn"), ("dpanic", "panic")] {
        assert_eq!(settings(&format!("log-level: {written}")), json!({"log-level": level}));
    }
}

#[test]
fn files_that_only_etched_reads_keep_their_meaning() {
    for (text, expected) in [
        ("%YAML 1.2\n---\nname: a", json!({"name": "a"})),
        (
            "name: 0x1f\ndata-dir: +0o7\nwal-dir: TRUE",
            json!({"name": "31", "data-dir": "+0o7", "wal-dir": "true"}),
        ),
        ("name: 007\ndata-dir: no\nwal-dir: 1.10", json!({"name": "7", "data-dir": "no", "wal-dir": "1.10"})),
        ("max-wals: '010'\nbackup-interval: 5s", json!({"max-wals": "10", "backup-interval": "5s"})),
        ("peer-transport-security.allowed-cn: a,b", json!({"peer-cert-allowed-cn": ["a", "b"]})),
        ("client-crl-file: a\nenable-pprof: 'yes'", json!({"client-crl-file": "a", "enable-pprof": "true"})),
    ] {
        assert_eq!(settings(text), expected, "{}", problems(text));
    }
}

#[test]
fn an_unknown_key_in_a_security_section_stops_the_start() {
    for (text, remedy) in [
        ("client-transport-security: {client-cert-auht: true}", "one of allowed-cn,"),
        ("client-transport-security: {client-cert-auth:true}", "one of"),
        ("client-transport-security: {'<<': {client-cert-auth: true}}", "one of"),
        ("client-transport-security: {<<: {ca-file: a}}", "put trusted-ca-file under"),
        ("client-transport-security: {cert-file: a, peer-transport-security: {}}", "one of"),
        ("Peer-Transport-Security: {crl-file: a}", "put peer-crl-file at the top level"),
        (
            "peer-transport-security: {peer-client-cert-auth: true}",
            "client-cert-auth under peer-transport-security",
        ),
        ("ClientTLSInfo: {TrustedCAFile: a}", "trusted-ca-file under client-transport-security"),
        ("PeerTLSInfo: {CipherSuites: [49199]}", "remove it"),
        ("PeerTLSInfo: {AllowedCN: a}\npeer-transport-security: {allowed-cn: [b]}", "remove one of them"),
        ("discovery-config: {client: {secure: {server-name: a}}}", "one of cacert,"),
        ("client_transport_security: {cert-file: a}", "rename it to client-transport-security"),
        ("peer-transport-secuirty: &a {cert-file: a}\nclient-transport-security: *a", "rename it to peer-"),
    ] {
        let problems = problems(text);
        assert!(problems.contains(remedy) && problems.contains("etcd.yml"), "{text}: {problems}");
    }
}

#[test]
fn values_that_do_not_count_are_logged() {
    let warnings =
        values("name: a\nname: b\nwal-dir: c\n<<: {wal-dir: d, cors: e}\ncors: f\n---\nname: g").warnings;
    assert!(warnings[0].ends_with("wins: name, wal-dir") && warnings[1].contains("first YAML document"));
}

#[test]
fn excessive_aliases_and_nesting_are_refused() {
    let levels = |count: usize, value: &str| {
        let line =
            |level: usize| format!("k{level}: &{level} {}\n", value.replace('*', &format!("*{}", level - 1)));
        format!("k: &0 {{a: b}}\n{}", (1..count).map(line).collect::<String>())
    };
    assert!(problems(&levels(60, "[*, *, *]")).contains("aliases expand"));
    assert!(problems(&levels(60, "{<<: [*, *]}")).contains("aliases expand"));
    for text in [levels(1000, "[*]"), "[".repeat(100_000), "- ".repeat(100_000)] {
        assert!(problems(&text).contains("levels of nesting"));
    }
}

#[test]
fn other_encodings_are_refused() {
    let error = |bytes: &[u8]| decode(bytes.to_vec()).expect_err("refused").to_string();
    assert_eq!(error(b"name: a\n# \xe9"), "line 2 is not UTF-8; save the file as UTF-8");
    assert!(error(b"\xff\xfea").contains("UTF-16") && error(b"\xff\xfe\x00\xd8").contains("UTF-16"));
    assert!(problems("name: a\n\0client-transport-security: {}").contains("save it as UTF-8"));
}

#[test]
fn syntax_errors_name_the_line_and_invisible_causes() {
    for (text, part) in [
        ("a:\n\tb: c", "not tabs"),
        ("a: 'b'\n\t\nc: d", "line 2: found character that cannot start any token; indent with spaces"),
        ("a:\u{a0}b\nc: d", "non-breaking"),
        ("a: b\nc: [!<d>,", "line 2"),
        ("a: b\nc: {d: !e', f: g}", "put quotes around"),
    ] {
        assert!(problems(text).contains(part), "{}", problems(text));
    }
}

#[test]
fn an_exclamation_mark_before_a_comma_is_text_outside_of_tags() {
    let text = "# !a,b\nname: '!a,b'\ncors: [a!,'!b',c !d, !!str e]\ndata-dir: |\n  !,";
    assert_eq!(settings(text), json!({"name": "!a,b", "cors": "a!,!b,c !d,e", "data-dir": "!,"}));
}

proptest! {
    #[test]
    fn any_text_gives_settings_or_problems_of_one_line(
        text in r#"([\[\]{},:?!&*|>'"\\#%<a0é \t\r\n\u{85}\u{feff}-]|name: |<<: |--- |&a |\*a|!!str|%TAG |%YAML ){0,16}"#
    ) {
        let lines = values(&text).problems.or(()).err().unwrap_or_default();
        prop_assert!(lines.iter().all(|line| line.contains("etcd.yml") && !line.contains('\n')));
    }
}
