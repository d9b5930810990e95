//! The flags for TLS.

use std::io::ErrorKind;
use std::path::Path;

use super::urls;
use super::values::{FlagValues, Problems};
use crate::runtime::{Machine, Runtime};
use crate::tls::{
    CertificateFiles, FileFlag, TlsSettings, TlsVersion, check_cipher_suite, is_insecure_suite, self_signed,
    server_name,
};
use crate::types::Url;

/// The flags of one side.
struct Names {
    certificate: [&'static str; 2],
    client_certificate: [&'static str; 2],
    client_cert_auth: &'static str,
    trusted_ca: &'static str,
    revocation_list: &'static str,
    allowed_names: &'static str,
    allowed_hosts: &'static str,
    auto: &'static str,
    urls: &'static str,
    /// Where automatic certificates are, in the data directory.
    folder: &'static str,
}

const CLIENT: Names = Names {
    certificate: ["cert-file", "key-file"],
    client_certificate: ["client-cert-file", "client-key-file"],
    client_cert_auth: "client-cert-auth",
    trusted_ca: "trusted-ca-file",
    revocation_list: "client-crl-file",
    allowed_names: "client-cert-allowed-cn",
    allowed_hosts: "client-cert-allowed-hostname",
    auto: "auto-tls",
    urls: "listen-client-urls",
    folder: "fixtures/client",
};

const PEER: Names = Names {
    certificate: ["peer-cert-file", "peer-key-file"],
    client_certificate: ["peer-client-cert-file", "peer-client-key-file"],
    client_cert_auth: "peer-client-cert-auth",
    trusted_ca: "peer-trusted-ca-file",
    revocation_list: "peer-crl-file",
    allowed_names: "peer-cert-allowed-cn",
    allowed_hosts: "peer-cert-allowed-hostname",
    auto: "peer-auto-tls",
    urls: "listen-peer-urls",
    folder: "fixtures/peer",
};

/// The settings for client listeners. `addresses` are those to listen on.
pub fn for_clients(
    values: &FlagValues,
    data_dir: &Path,
    addresses: &[String],
    problems: &mut Problems,
) -> TlsSettings {
    let settings = settings(values, &CLIENT, data_dir, addresses, problems);
    // HTTP/2 first, as clients of gRPC demand it.
    TlsSettings { protocols: &["h2", "http/1.1"], ..settings }
}

/// The settings for links between members. `addresses` are those to listen on.
pub fn for_members(
    values: &FlagValues,
    data_dir: &Path,
    addresses: &[String],
    problems: &mut Problems,
) -> TlsSettings {
    let settings = settings(values, &PEER, data_dir, addresses, problems);
    TlsSettings { checks_address: !values.is_on("peer-skip-client-san-verification"), ..settings }
}

/// The settings for connections to the registry of another cluster.
pub fn for_discovery(values: &FlagValues, problems: &mut Problems) -> TlsSettings {
    let certificate = certificate(values, ["discovery-cert", "discovery-key"]);
    TlsSettings {
        certificate: problems.keep(&[], certificate).flatten(),
        trusted_ca: file(values, "discovery-cacert"),
        accepts_any_server: values.is_on("discovery-insecure-skip-tls-verify"),
        protocols: &["h2"],
        ..common(values, problems)
    }
}

fn settings(
    values: &FlagValues,
    names: &Names,
    data_dir: &Path,
    addresses: &[String],
    problems: &mut Problems,
) -> TlsSettings {
    let common = common(values, problems);
    // As in etcd, half a pair is a problem only where it is needed.
    let is_needed = urls::has_tls(addresses);
    let pair =
        |flags| certificate(values, flags).or_else(|fault| if is_needed { Err(fault) } else { Ok(None) });
    let certificate = pair(names.certificate);
    if certificate == Ok(None) && values.is_on(names.auto) {
        // As in etcd, an automatic certificate replaces the other settings of its side.
        let [certificate, key] =
            ["cert.pem", "key.pem"].map(|name| data_dir.join(names.folder).join(name).display().to_string());
        let file = |path| FileFlag { flag: names.auto, path };
        let certificate = Some(CertificateFiles { certificate: file(certificate), key: file(key) });
        return TlsSettings { certificate, accepts_any_server: true, ..common };
    }
    if certificate == Ok(None) && is_needed {
        let ([certificate, key], urls, auto) = (names.certificate, names.urls, names.auto);
        problems.add(format!(
            "--{urls} has an https URL, which needs a certificate; set --{certificate} and --{key}, or --{auto}"
        ));
    }
    let (allowed_names, allowed_hosts) = (values.list(names.allowed_names), values.list(names.allowed_hosts));
    if !allowed_names.is_empty() && !allowed_hosts.is_empty() {
        let Names { allowed_names, allowed_hosts, .. } = names;
        problems.add(format!(
            "--{allowed_names} and --{allowed_hosts} are mutually exclusive; remove one of them"
        ));
    }
    let client_certificate = pair(names.client_certificate);
    TlsSettings {
        certificate: problems.keep(&[], certificate).flatten(),
        client_certificate: problems.keep(&[], client_certificate).flatten(),
        trusted_ca: file(values, names.trusted_ca),
        client_cert_auth: values.is_on(names.client_cert_auth),
        revocation_list: file(values, names.revocation_list),
        allowed_names,
        allowed_hosts,
        ..common
    }
}

/// What holds for both sides.
fn common(values: &FlagValues, problems: &mut Problems) -> TlsSettings {
    const VERSIONS: [&str; 2] = ["tls-min-version", "tls-max-version"];
    let version = |name: &str, default| match values.text(name) {
        "TLS1.2" => TlsVersion::Tls12,
        "TLS1.3" => TlsVersion::Tls13,
        _ => default,
    };
    let lowest = version(VERSIONS[0], TlsVersion::Tls12);
    let highest = version(VERSIONS[1], TlsVersion::Tls13);
    if lowest > highest {
        let line = "--tls-min-version is greater than --tls-max-version; make them the same or swap them";
        problems.add_for(&VERSIONS, line.to_owned());
    }
    let cipher_suites = values.list("cipher-suites");
    // Lists for etcd often name insecure suites beside secure ones. Leaving those out is safe.
    let has_secure = cipher_suites.iter().any(|suite| check_cipher_suite(suite).is_ok());
    let needed = cipher_suites.iter().filter(|suite| !(has_secure && is_insecure_suite(suite)));
    for fault in needed.filter_map(|suite| check_cipher_suite(suite).err()) {
        problems.add(format!("--cipher-suites: {fault}"));
    }
    if lowest == TlsVersion::Tls13 && !cipher_suites.is_empty() {
        let line =
            "--cipher-suites only applies to TLS 1.2, which --tls-min-version excludes; remove one of them";
        problems.add(line.to_owned());
    }
    TlsSettings { cipher_suites, versions: (lowest, highest), ..TlsSettings::default() }
}

fn file(values: &FlagValues, flag: &'static str) -> Option<FileFlag> {
    let path = values.given(flag).filter(|path| !path.is_empty())?.to_owned();
    Some(FileFlag { flag, path })
}

fn certificate(
    values: &FlagValues,
    [certificate, key]: [&'static str; 2],
) -> Result<Option<CertificateFiles>, String> {
    match (file(values, certificate), file(values, key)) {
        (None, None) => Ok(None),
        (Some(certificate), Some(key)) => Ok(Some(CertificateFiles { certificate, key })),
        (Some(_), None) => Err(format!("--{certificate} needs its private key; add --{key}")),
        (None, Some(_)) => Err(format!("--{key} needs its certificate; add --{certificate}")),
    }
}

/// Creates the automatic certificate of `settings`, if they name one that does not exist yet. It is valid for the hosts
/// of `addresses`.
pub fn create_certificate<M: Machine>(
    machine: &M,
    settings: &TlsSettings,
    addresses: &[String],
    years: i64,
) -> Result<(), String> {
    let Some(files) = settings.certificate.as_ref().filter(|_| settings.accepts_any_server) else {
        return Ok(());
    };
    let (certificate_path, key_path) = (&files.certificate.path, &files.key.path);
    // After a power cut, the files of etcd and of older releases may be empty.
    let is_missing = |path: &str| {
        M::Runtime::read_file(path)
            .map_or_else(|error| error.kind() == ErrorKind::NotFound, |it| it.is_empty())
    };
    if !is_missing(certificate_path) && !is_missing(key_path) {
        return Ok(());
    }
    let host = |address: &String| server_name(Url::of_address(address)).to_owned();
    let hosts: Vec<String> = addresses.iter().map(host).collect();
    let now = i64::try_from(M::Runtime::wall_time().0 / 1_000_000_000).unwrap_or(0);
    let flag = files.certificate.flag;
    let (certificate, key) = self_signed(&hosts, now, years * 365 * 86_400).map_err(|error| {
        format!("--{flag}: cannot create a certificate for {}: {error}", hosts.join(", "))
    })?;
    tracing::warn!(path = certificate_path, years, "creating a self-signed certificate");
    let mut writes = [(certificate_path, certificate, 0o644), (key_path, key, 0o600)];
    // A missing file goes last. Otherwise a crash could leave a new file beside an old one, which passes for a pair.
    writes.sort_by_key(|(path, ..)| is_missing(path));
    writes.iter().try_for_each(|(path, content, mode)| {
        let written = machine.write_file(path, content.as_bytes(), *mode);
        written.map_err(|error| format!("--{flag}: cannot write {path}: {error}"))
    })
}

/// Notes for the log about flags that have no effect.
pub fn warnings(settings: &TlsSettings, addresses: &[String], urls: &str) -> Vec<String> {
    let ignored = settings.certificate.is_some() || settings.client_cert_auth;
    let plain =
        addresses.iter().map(|address| Url::of_address(address)).filter(|url| ignored && !url.has_tls());
    let unchecked = settings.revocation_list.iter().filter(|_| !settings.needs_client_certificate());
    plain
        .map(|url| format!("--{urls}: {url} is not encrypted; the certificate settings do not apply to it"))
        .chain(unchecked.map(|FileFlag { flag, .. }| {
            format!("--{flag} keeps nobody from connecting, because --{urls} requires no certificate; set a trusted CA file")
        }))
        .collect()
}
