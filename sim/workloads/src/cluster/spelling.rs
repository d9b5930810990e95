//! `cluster:configuration`: operators give the same flags on the command line, in variables or in a configuration file,
//! and all of these must mean the same. A mistake in any of them must stop the start and be named.

use etched::cli::{Options, Printed};
use etched::embed::Config;
use serde_json::{Value, json};
use sim_check::{Checked, Violation};
use sim_member::host::SimHost;
use sim_member::program::read_command_line;
use sim_world::rng::RandomStream;

use super::flags::Flags;

type Read = Result<Config<SimHost>, Printed>;

/// Flags that a member accepts besides any others, in each spelling.
const HARMLESS: &[(&str, &str)] = &[
    ("backend-batch-limit", "100"),
    ("enable-log-rotation", "false"),
    ("feature-gates", "LeaseCheckpoint=true,AllBeta=false"),
    ("log-format", "console"),
    ("log-level", "warn"),
    ("log-outputs", "stdout"),
    ("max-snapshots", "3"),
    ("pre-vote", "true"),
];

/// Values that are wrong whatever the other flags say.
const MISTAKES: &[(&str, &str)] = &[
    ("advertise-client-urls", "10.0.0.1:2379"),
    ("advertise-client-urls", "http://a:1/path"),
    ("auth-token", "jwt,sign-method=none,priv-key=key"),
    ("auth-token", "jwt,sign-method=HS256"),
    ("auth-token", "jwt,sign-method=HS256,priv-key=key,ttl"),
    ("auth-token", "jwt,sign-method=HS256,priv-key=key,tll=1m"),
    ("auto-compaction-mode", "hourly"),
    ("auto-compaction-retention", "30ms"),
    ("auto-compaction-retention", "1 week"),
    ("backup-url", "file://backups"),
    ("bcrypt-cost", "-1"),
    ("bcrypt-cost", "32"),
    ("cipher-suites", "TLS_RSA_WITH_RC4_128_SHA"),
    ("client-cert-auth", "maybe"),
    ("cors", "example.com"),
    ("discovery", "https://discovery.invalid/token"),
    ("election-timeout", "4"),
    ("election-timeout", "50001"),
    ("feature-gates", "InitialCorruptCheck"),
    ("grpc-keepalive-interval", "2 hours"),
    ("heartbeat-interval", "100ms"),
    ("initial-cluster-state", "old"),
    ("listen-client-urls", "http://etcd.example:2379"),
    ("listen-peer-urls", "http://10.0.0.1"),
    ("log-level", "verbose"),
    ("max-txn-ops", "-1"),
    ("quota-backend-bytes", "8"),
    ("quota-backend-bytes", "8GB"),
    ("tls-min-version", "TLS1.1"),
];

/// A flag, a value, and whether the options have that value.
type Meaning = (&'static str, &'static str, fn(&Options) -> bool);

/// Units and defaults, from etcd's documentation, that a run of seconds cannot observe.
const MEANINGS: &[Meaning] = &[
    ("auth-token-ttl", "0", |it| it.node.auth_token_ttl_ms == 300_000),
    ("auth-token-ttl", "600", |it| it.node.auth_token_ttl_ms == 600_000),
    ("auto-compaction-retention", "2", |it| {
        use etched::node::AutoCompaction::{Periodic, Revision};
        matches!(it.node.auto_compaction, Periodic(7_200_000) | Revision(2))
    }),
    ("downgrade-check-time", "1h2m3.5s", |it| it.node.downgrade_check_ms == 3_723_500),
    ("experimental-initial-corrupt-check", "true", |it| it.node.checks_data_first),
    ("grpc-keepalive-min-time", "0", |it| it.server.keep_alive_min_time_ms == 300_000),
    ("grpc-keepalive-timeout", "0", |it| it.server.keep_alive_interval_ms == 7_200_000),
    ("max-concurrent-streams", "0", |it| it.server.max_concurrent_streams == u32::MAX),
    ("quota-backend-bytes", "0", |it| it.node.quota_bytes == 2 << 30),
    ("snapshot-catchup-entries", "0", |it| it.node.catchup_entries == 5000),
    ("snapshot-count", "0", |it| it.node.snapshot_count == 10_000),
    ("watch-progress-notify-interval", "1500us", |it| it.node.progress_interval_ms == 100),
];

/// Configuration files as people write them, and a part of their options or of the refusal.
const FILES: &[(&str, &str)] = &[
    (
        "client-transport-security:\n\tauto-tls: true\n",
        "line 2: found character that cannot start any token; indent",
    ),
    ("name: a\nNAME: b\nname: c\n", "name: \"c\""),
    ("name: a\n---\nname: b\n", "name: \"a\""),
    ("Log-Outputs: [stdout]\nlog-outputs:\n", "outputs: [Stderr]"),
    ("ListenClientUrls: [{Host: '127.0.0.1:7'}]\n", "127.0.0.1:7\""),
    (
        "listen-peer-urls: https://10.0.0.1:2380\npeer-trusted-ca: ca.pem\npeer:\n  trusted-ca-file: ca.pem\n",
        "under peer-transport-security",
    ),
    ("x: &n b\nname: *n\n", "name: \"b\""),
    ("tls-min-version: TLS1.3\ntls-max-version: TLS1.2\n", "is greater than --tls-max-version"),
    ("- name\n", "it has no keys"),
];

/// Reads `flags` as `--name=value`.
pub fn plainly(host: &SimHost, flags: &Flags) -> Read {
    let arguments = flags.iter().map(|(name, value)| format!("--{name}={value}"));
    read_command_line(host.clone(), arguments.collect(), Vec::new())
}

/// Why a member refuses `flags`, if those that the scenario names in `own` are to blame.
pub fn refusal_of(host: &SimHost, flags: &Flags, own: &Flags) -> Option<String> {
    if own.is_empty() {
        return None;
    }
    let refusal = plainly(host, flags).err()?;
    let mut others = flags.clone();
    others.retain(|name, _| !own.contains_key(name));
    plainly(host, &others).is_ok().then(|| refusal.errors.trim_end().to_owned())
}

/// Reads `flags` in a random spelling.
pub fn randomly(host: &SimHost, flags: &Flags, random: &mut RandomStream) -> Read {
    // An empty value counts as absent in a file.
    let fits_a_file = flags.values().all(|value| !value.is_empty());
    if fits_a_file && random.coin() {
        from_file(host, flags, random)
    } else {
        from_command_line(host, flags, random)
    }
}

/// Tries variants of the usable `flags` of a member, as with `--check-config`.
pub fn check(host: &SimHost, flags: &Flags, random: &mut RandomStream) -> Checked {
    let failed = |message: String| Err(Violation::new("cluster:configuration", message));
    let with = |name: &str, value: &str| -> Flags {
        flags.clone().into_iter().chain([(name.to_owned(), value.to_owned())]).collect()
    };
    check_commands(host, flags).and_then(|()| check_files(host)).or_else(failed)?;
    for (name, value) in HARMLESS {
        let flags = with(name, value);
        let (plain, spelled) = (described(plainly(host, &flags)), described(randomly(host, &flags, random)));
        if let Some((plain, spelled)) = plain.lines().zip(spelled.lines()).find(|(a, b)| a != b) {
            return failed(format!(
                "the command line gives `{}`, another spelling `{}`",
                plain.trim(),
                spelled.trim()
            ));
        }
    }
    for (name, value, is_meant) in MEANINGS {
        let mut flags = with(name, value);
        // etcd refuses a gate beside its former flag.
        flags.remove("feature-gates");
        if !randomly(host, &flags, random).is_ok_and(|config| is_meant(&config.options)) {
            return failed(format!("--{name}={value} does not mean what it means to etcd"));
        }
    }
    // A file may have unknown keys, but none that looks like a lost restriction.
    let misspelled = [
        ("--trusted-ca-file", plainly(host, &with("trusted-ca-fil", "ca.pem"))),
        ("ca-files", from_file(host, &with("peer-transport-security.ca-files", "ca.pem"), random)),
        (
            "peer-transport-security",
            from_file(host, &with("peer-transport-securty.auto-tls", "true"), random),
        ),
    ];
    for (hint, read) in misspelled {
        if !read.is_err_and(|error| error.code == 2 && error.errors.contains(hint)) {
            return failed(format!("a misspelled setting is not refused with the hint {hint}"));
        }
    }
    for (name, value) in MISTAKES {
        if !randomly(host, &with(name, value), random)
            .is_err_and(|error| error.code == 2 && error.errors.contains(name))
        {
            return failed(format!("--{name}={value} is not refused by name"));
        }
    }
    Ok(())
}

/// The flags that print something instead of starting a member.
fn check_commands(host: &SimHost, flags: &Flags) -> Result<(), String> {
    let printed = |extra: &[(&str, &str)]| {
        let extra = extra.iter().map(|(name, value)| ((*name).to_owned(), (*value).to_owned()));
        plainly(host, &flags.clone().into_iter().chain(extra).collect()).err().unwrap_or_default()
    };
    let valid = printed(&[("check-config", "true"), ("max-snapshots", "3")]);
    if (valid.code, valid.out.as_str()) != (0, "the configuration is valid\n")
        || !valid.errors.contains("max-snapshots")
    {
        return Err(format!(
            "--check-config with the flags of {} and one without effect exits with {} and prints: {}{}",
            host.node,
            valid.code,
            valid.out,
            valid.errors.trim_end()
        ));
    }
    let invalid =
        printed(&[("check-config", "true"), ("auth-token", "jwt,sign-method=RS256,priv-key=lost.pem")]);
    if invalid.code != 2 || !invalid.errors.contains("lost.pem") || !invalid.out.is_empty() {
        return Err(format!("--check-config with a missing key file: {invalid:?}"));
    }
    let (help, version) = (printed(&[("help", "true")]), printed(&[("version", "true")]));
    if let Some(name) = flags.keys().find(|name| help.code != 0 || !help.out.contains(&format!("--{name}"))) {
        return Err(format!("--help does not describe --{name}"));
    }
    if version.code != 0 || !version.out.starts_with("etcd Version: 3.7.") {
        return Err(format!("--version prints {version:?}"));
    }
    Ok(())
}

/// Reads [`FILES`].
fn check_files(host: &SimHost) -> Result<(), String> {
    for (text, part) in FILES {
        host.world.write_file("written.yml", text.as_bytes().to_vec());
        let read = read_command_line(host.clone(), vec!["--config-file=written.yml".to_owned()], Vec::new());
        let result =
            read.map_or_else(|it| format!("refused: {}", it.errors), |it| format!("{:?}", it.options));
        if !result.contains(part) {
            return Err(format!("the file {text:?} does not give {part:?}, but {result:.600}"));
        }
    }
    Ok(())
}

/// All that a configuration means, one setting a line.
fn described(read: Read) -> String {
    match read {
        Ok(config) => {
            format!("{:#?}", Options { warnings: Vec::new(), settings: String::new(), ..config.options })
        }
        Err(error) => format!("an error: {}", error.errors),
    }
}

/// The forms of Go's package `flag`, and etcd's variables.
fn from_command_line(host: &SimHost, flags: &Flags, random: &mut RandomStream) -> Read {
    let (mut arguments, mut variables) = (Vec::new(), vec![("ETCD_VERSION".to_owned(), "3".to_owned())]);
    for (name, value) in flags {
        let variable = format!("ETCD_{}", name.to_uppercase().replace('-', "_"));
        match (random.below(4), value.as_str()) {
            (0, "true") => arguments.push(format!("--{name}")),
            (0, "false") => arguments.push(format!("--{name}=0")),
            (0, other) if other != "maybe" => arguments.extend([format!("--{name}"), value.clone()]),
            (1, other) if !other.is_empty() => variables.push((variable, value.clone())),
            (2, _) => arguments.push(format!("-{name}={value}")),
            _ => {
                arguments.push(format!("--{name}={value}"));
                variables.push((variable, String::new()));
            }
        }
    }
    read_command_line(host.clone(), arguments, variables)
}

/// A file in JSON or YAML, beside flags and variables that must be ignored.
fn from_file(host: &SimHost, flags: &Flags, random: &mut RandomStream) -> Read {
    let mut root = json!({ "comment": "written by a tool" });
    for (name, value) in flags {
        *key(name).split('.').fold(&mut root, |section, key| &mut section[key]) = typed(name, value);
    }
    let text =
        if random.coin() { root.to_string() } else { format!("# etcd\n---\n{}", yaml(&root, "", random)) };
    let bytes = match random.below(4) {
        0 => format!("\u{feff}{}", text.replace('\n', "\r\n")).into_bytes(),
        1 => format!("\u{feff}{text}").encode_utf16().flat_map(u16::to_le_bytes).collect(),
        _ => text.into_bytes(),
    };
    let path = format!("{}.yml", host.node);
    host.world.write_file(&path, bytes);
    let mut arguments = vec!["--max-learners=77".to_owned()];
    let mut variables = vec![("ETCD_UNSAFE_NO_FSYNC".to_owned(), "true".to_owned())];
    if random.coin() {
        arguments.push(format!("--config-file={path}"));
    } else {
        variables.push(("ETCD_CONFIG_FILE".to_owned(), path));
    }
    read_command_line(host.clone(), arguments, variables)
}

/// The key of a flag in etcd's file, with dots between sections.
pub fn key(flag: &str) -> String {
    let (side, rest) = flag.strip_prefix("peer-").map_or(("client", flag), |rest| ("peer", rest));
    let inner = match rest {
        "auto-tls" | "cert-file" | "key-file" | "trusted-ca-file" | "skip-client-san-verification" => rest,
        "client-cert-auth" | "client-cert-file" | "client-key-file" => rest,
        "cert-allowed-cn" | "client-cert-allowed-cn" => "allowed-cn",
        "cert-allowed-hostname" | "client-cert-allowed-hostname" => "allowed-hostname",
        "discovery-token" => return "discovery-config.token".to_owned(),
        "discovery-endpoints" => return "discovery-config.client.endpoints".to_owned(),
        _ => return flag.to_owned(),
    };
    format!("{side}-transport-security.{inner}")
}

/// A value with the type that etcd's file has for it. Durations are nanoseconds.
pub fn typed(flag: &str, value: &str) -> Value {
    if flag.contains("-allowed-") || ["cipher-suites", "discovery-endpoints", "log-outputs"].contains(&flag) {
        return value.split(',').collect();
    }
    if flag == "auto-compaction-retention" {
        return value.into();
    }
    let is_duration = ["watch-", "warning-", "grpc-", "compaction-"].iter().any(|it| flag.starts_with(it));
    let milliseconds = value.strip_suffix("ms").and_then(|it| it.parse::<i64>().ok()).filter(|_| is_duration);
    let number = milliseconds.map(|it| it * 1_000_000).or(value.parse().ok()).map(Value::from);
    number.or(value.parse::<bool>().ok().map(Value::from)).unwrap_or_else(|| value.into())
}

/// The keys of `section`, in the many notations of YAML 1.1.
fn yaml(section: &Value, indent: &str, random: &mut RandomStream) -> String {
    let line = |(key, value): (&String, &Value)| {
        let text = match (value, value.as_u64(), random.below(4)) {
            (Value::Object(_), _, 0) => format!("\n{indent}  <<: &{key} {value}"),
            (Value::Object(_), _, 1 | 2) => format!("\n{}", yaml(value, &format!("{indent}  "), random)),
            (Value::Array(items), _, 0 | 1) => {
                items.iter().map(|item| format!("\n{indent}- {item}")).collect()
            }
            (Value::Bool(is_on), _, 0) => if *is_on { "yes" } else { "No" }.to_owned(),
            (Value::Bool(is_on), _, 1) => if *is_on { "ON" } else { "off" }.to_owned(),
            (_, Some(number), 0) => format!("{number:#x}"),
            (_, Some(number), 1) => format!("0{number:o}"),
            (Value::String(text), _, 0) => format!("'{}' # a comment", text.replace('\'', "''")),
            (Value::String(text), _, 1) => format!(">-\n{indent}  {text}"),
            (Value::String(text), _, 2) if text.contains("://") => text.clone(),
            _ => value.to_string(),
        };
        format!("{indent}{key}: {text}\n")
    };
    section.as_object().into_iter().flatten().map(line).collect()
}
