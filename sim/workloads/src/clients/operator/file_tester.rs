//! `cluster:valid-certificate` and `auth:signed-tokens` for flags and files that must stop a start, with an error that
//! names them. They are read on the tester's own machine.

use etched::node::jwt::{Jwt, JwtSettings, SignMethod};
use etched::transport::tls::SecureNet;
use sim_check::credentials::certificate::Certificate;
use sim_check::credentials::pem;
use sim_check::{Checked, violation};
use sim_member::host::SimHost;
use sim_world::SimRuntime;

use crate::cluster::certificates::{Side, write_identity, write_trusted};
use crate::cluster::flags::Flags;
use crate::cluster::spelling::plainly;
use crate::run_context::RunContext;

const FOLDER: &str = "files";
/// Flags without the prefix of their side, and the files that they may have. The first one is the usual one.
const USABLE: [(&str, &[&str]); 5] = [
    ("cert-file", &["cert.pem", "both.pem"]),
    ("key-file", &["key.pem", "both.pem"]),
    ("client-cert-file", &["cert.pem", "both.pem"]),
    ("client-key-file", &["key.pem", "both.pem"]),
    ("trusted-ca-file", &["ca.pem", "cert.pem", "both.pem"]),
];
const FILES: [&str; 9] = [
    "cert.pem",
    "key.pem",
    "ca.pem",
    "both.pem",
    "other.key",
    "encrypted.key",
    "cut.pem",
    "empty",
    "missing",
];

pub async fn run(context: RunContext, host: SimHost) {
    write_files(&host);
    let side = Side::BOTH[context.world.seed() as usize % 2];
    context.judge(try_files(&host, side));
    context.judge(try_suites(&host, side));
    context.judge(try_token_keys(&host));
}

fn path(file: &str) -> String {
    format!("{FOLDER}/{file}")
}

fn write_files(SimHost { world, .. }: &SimHost) {
    let own = Certificate::root(1).issue(2, "member", Vec::new());
    write_identity(world, FOLDER, &own.identity());
    write_trusted(world, FOLDER, &[Certificate::root(1)]);
    let (certificate, key) = (pem("CERTIFICATE", &own.der()), pem("PRIVATE KEY", &own.key()));
    for (file, content) in [
        ("both.pem", format!("Bag Attributes\n{key}subject=CN=member\n{certificate}")),
        ("other.key", pem("PRIVATE KEY", &Certificate::root(3).key())),
        ("encrypted.key", pem("ENCRYPTED PRIVATE KEY", &own.key())),
        ("cut.pem", format!("{certificate}{}", &certificate[..200])),
        ("empty", String::new()),
    ] {
        world.write_file(&path(file), content.into_bytes());
    }
}

/// Why a member does not start with the usual files of `side` and these flags.
fn refusal(host: &SimHost, side: Side, changes: &[(&str, &str)]) -> Option<String> {
    let mut flags: Flags = USABLE.iter().map(|(name, files)| (side.flag(name), path(files[0]))).collect();
    flags.insert(format!("listen-{}-urls", side.name()), "https://localhost:1".to_owned());
    flags.extend(changes.iter().map(|(name, value)| ((*name).to_owned(), (*value).to_owned())));
    let options = match plainly(host, &flags) {
        Ok(config) => config.options,
        Err(printed) => return Some(printed.errors),
    };
    let settings = if side == Side::Client { options.client_tls } else { options.node.peer_tls };
    SecureNet::<SimRuntime>::new(host.world.net_of(host.node), settings).err().map(|error| error.to_string())
}

/// Gives each flag each file.
fn try_files(host: &SimHost, side: Side) -> Checked {
    let flags = USABLE.into_iter().map(|(name, usable)| (side.flag(name), usable));
    for (flag, usable) in flags.chain([(format!("{}-crl-file", side.name()), &[][..])]) {
        for file in FILES {
            let refusal = refusal(host, side, &[(&flag, &path(file))]);
            let is_named = |text: &String| text.contains(&format!("--{flag} {}", path(file)));
            if refusal.as_ref().map(is_named) != (!usable.contains(&file)).then_some(true) {
                violation!("cluster:valid-certificate", "a start with --{flag}={file} ends with {refusal:?}");
            }
        }
    }
    Ok(())
}

/// `--cipher-suites` must leave a suite for one of the versions.
fn try_suites(host: &SimHost, side: Side) -> Checked {
    for (suites, highest, is_usable) in [
        ("TLS_AES_128_GCM_SHA256", "TLS1.2", false),
        ("TLS_AES_128_GCM_SHA256", "TLS1.3", true),
        ("TLS_ECDHE_RSA_WITH_CHACHA20_POLY1305", "TLS1.2", true),
        ("TLS_ECDHE_RSA_WITH_AES_128_GCM", "TLS1.3", false),
        ("TLS_ECDHE_RSA_WITH_AES_128_CBC_SHA,TLS_RSA_WITH_AES_128_GCM_SHA256", "TLS1.3", false),
    ] {
        let refusal = refusal(host, side, &[("cipher-suites", suites), ("tls-max-version", highest)]);
        if refusal.as_ref().map(|text| text.contains("--cipher-suites")) != (!is_usable).then_some(true) {
            violation!(
                "cluster:valid-certificate",
                "a start with {suites} up to {highest} ends with {refusal:?}"
            );
        }
    }
    Ok(())
}

/// The options of `--auth-token`, and the one that an error must name.
fn try_token_keys(host: &SimHost) -> Checked {
    for (method, private, public, wrong) in [
        ("EdDSA", "both.pem", "cert.pem", None),
        ("EdDSA", "other.key", "cert.pem", Some("pub-key")),
        ("EdDSA", "key.pem", "key.pem", Some("pub-key")),
        ("EdDSA", "key.pem", "missing", Some("pub-key")),
        ("EdDSA", "encrypted.key", "cert.pem", Some("priv-key")),
        ("ES256", "key.pem", "cert.pem", Some("priv-key")),
    ] {
        let (private, public) = (path(private), path(public));
        let value = format!("jwt,pub-key={public},priv-key={private},sign-method={method}");
        let read = plainly(host, &[("auth-token".to_owned(), value.clone())].into()).ok();
        let settings = read.and_then(|config| config.options.node.jwt);
        let meant = SignMethod::find(method).ok().map(|sign_method| JwtSettings {
            sign_method,
            public_key: Some(public),
            private_key: Some(private),
            ttl_seconds: 300,
        });
        let refusal = settings.clone().and_then(|settings| Jwt::<SimRuntime>::open(settings).err());
        let named = refusal.as_ref().map(|text| text.trim_start_matches("--auth-token: ").split('=').next());
        if settings != meant || named != wrong.map(Some) {
            violation!("auth:signed-tokens", "{value} means {settings:?}, and a start ends with {refusal:?}");
        }
    }
    Ok(())
}
