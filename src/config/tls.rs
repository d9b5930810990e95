//! The flags for TLS.

use std::io::ErrorKind;
use std::path::Path;

use super::urls;
use super::values::{FlagValues, Problems};
use crate::node::NodeConfig;
use crate::runtime::{Machine, Runtime};
use crate::transport::tls::{
    CertificateFiles, FileFlag, TlsSettings, TlsVersion, check_cipher_suite, is_insecure_suite, self_signed,
    server_name, version_of_suite,
};
use crate::types::{Security, Url};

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
    /// Further listeners with the same settings.
    other_urls: &'static [&'static str],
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
    other_urls: &["listen-client-http-urls", "listen-metrics-urls"],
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
    other_urls: &[],
    folder: "fixtures/peer",
};

/// The settings for the listeners for clients and for metrics.
pub fn for_clients(values: &FlagValues, data_dir: &Path, problems: &mut Problems) -> TlsSettings {
    let settings = settings(values, &CLIENT, data_dir, problems);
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
    let settings = settings(values, &PEER, data_dir, problems);
    TlsSettings {
        checks_address: !values.is_on("peer-skip-client-san-verification"),
        dials_only_tls: addresses.iter().all(|address| Url::of_address(address).security == Security::Tls),
        ..settings
    }
}

/// The settings for connections to the registry of another cluster.
pub fn for_discovery(values: &FlagValues, problems: &mut Problems) -> TlsSettings {
    let certificate = certificate(values, ["discovery-cert", "discovery-key"]);
    if values.is_on("discovery-insecure-skip-tls-verify") && file(values, "discovery-cacert").is_some() {
        let line = "--discovery-insecure-skip-tls-verify turns --discovery-cacert off; remove one of them";
        problems.add(line.to_owned());
    }
    TlsSettings {
        certificate: problems.keep(&[], certificate).flatten(),
        trusted_ca: file(values, "discovery-cacert"),
        accepts_any_server: values.is_on("discovery-insecure-skip-tls-verify"),
        protocols: &["h2"],
        ..common(values, problems)
    }
}

/// Adds a problem if a member that dials only with TLS is to form a cluster with one that has none.
pub fn check_initial_cluster(node: &NodeConfig, problems: &mut Problems) {
    let is_new = node.peer_tls.dials_only_tls && !node.joins_existing_cluster;
    let mut others = node.initial_cluster.iter().filter(|member| is_new && member.name != node.name);
    if let Some(plain) = others.find(|member| !urls::has_tls(&member.peer_urls)) {
        problems.add(format!(
            "--initial-cluster has no https URL for {:?}, but --listen-peer-urls allows only https; change the URL to \
             https on all members",
            plain.name
        ));
    }
}

impl Names {
    /// The flags of this side that have a URL with TLS.
    fn encrypted(&self, values: &FlagValues) -> Vec<&'static str> {
        let all = [self.urls].into_iter().chain(self.other_urls.iter().copied());
        all.filter(|flag| urls::has_tls(&urls::split(values.text(flag)))).collect()
    }
}

fn settings(values: &FlagValues, names: &Names, data_dir: &Path, problems: &mut Problems) -> TlsSettings {
    let mut own = certificate(values, names.certificate);
    let is_automatic = own == Ok(None) && values.is_on(names.auto);
    let ([certificate_flag, key_flag], auto, encrypted) =
        (names.certificate, names.auto, names.encrypted(values));
    if is_automatic {
        let path = |name| data_dir.join(names.folder).join(name).display().to_string();
        let [certificate, key] =
            ["cert.pem", "key.pem"].map(|name| FileFlag { flag: auto, path: path(name) });
        own = Ok(Some(CertificateFiles { certificate, key }));
    }
    for urls in encrypted.iter().filter(|_| own == Ok(None)) {
        problems.add(format!(
            "--{urls} has an https URL, which needs a certificate; set --{certificate_flag} and --{key_flag}, or --{auto}"
        ));
    }
    // As in etcd, the certificate for dialling matters only beside one from a file.
    let dialling = if is_automatic { Ok(None) } else { certificate(values, names.client_certificate) };
    let dialling = dialling.or_else(|fault| if encrypted.is_empty() { Ok(None) } else { Err(fault) });
    let settings = TlsSettings {
        certificate: problems.keep(&[], own).flatten(),
        client_certificate: problems.keep(&[], dialling).flatten(),
        trusted_ca: file(values, names.trusted_ca),
        client_cert_auth: values.is_on(names.client_cert_auth),
        revocation_list: file(values, names.revocation_list),
        allowed_names: values.list(names.allowed_names),
        allowed_hosts: values.list(names.allowed_hosts),
        accepts_any_server: is_automatic,
        ..common(values, problems)
    };
    check_enforced(values, names, &settings, problems);
    settings
}

/// The flags that limit who may connect.
fn restrictions(names: &Names, settings: &TlsSettings) -> Vec<String> {
    let flags = [
        (names.client_cert_auth, settings.client_cert_auth),
        (names.trusted_ca, settings.trusted_ca.is_some()),
        (names.revocation_list, settings.revocation_list.is_some()),
        (names.allowed_names, !settings.allowed_names.is_empty()),
        (names.allowed_hosts, !settings.allowed_hosts.is_empty()),
    ];
    flags.into_iter().filter(|(_, is_set)| *is_set).map(|(flag, _)| format!("--{flag}")).collect()
}

/// Adds a problem if a flag of one side would protect nothing.
fn check_enforced(values: &FlagValues, names: &Names, settings: &TlsSettings, problems: &mut Problems) {
    let Names { urls, trusted_ca, allowed_names, allowed_hosts, auto, .. } = *names;
    let encrypted = names.encrypted(values);
    let restrictions = restrictions(names, settings).join(", ");
    let own = settings.certificate.as_ref().filter(|_| encrypted.is_empty());
    let own = own.map(|files| format!("--{}", files.certificate.flag));
    let unused =
        Vec::from_iter(own.into_iter().chain(Some(restrictions.clone()).filter(|it| !it.is_empty())));
    if !settings.allowed_names.is_empty() && !settings.allowed_hosts.is_empty() {
        problems.add(format!(
            "--{allowed_names} and --{allowed_hosts} are mutually exclusive; remove one of them"
        ));
    } else if !encrypted.contains(&urls) && !unused.is_empty() {
        let unused = unused.join(", ");
        let line = format!(
            "{unused} would protect nothing, because --{urls} has no https URL; change the URLs to https, or remove \
             these settings"
        );
        problems.add_for(&[urls], line);
    } else if settings.accepts_any_server && auto == PEER.auto && !restrictions.is_empty() {
        problems.add(format!(
            "{restrictions} cannot be enforced with --{auto}, because no CA signs its certificates; set \
             --peer-cert-file and --peer-key-file instead, or remove these settings"
        ));
    } else if settings.trusted_ca.is_none() && !restrictions.is_empty() {
        problems.add(format!(
            "{restrictions} cannot be enforced without --{trusted_ca}; set it to the CA that signs the certificates"
        ));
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
    let is_usable =
        |suite: &String| version_of_suite(suite).is_some_and(|it| (lowest..=highest).contains(&it));
    if has_secure && lowest <= highest && !cipher_suites.iter().any(is_usable) {
        let line = "--cipher-suites only has suites of a TLS version that --tls-min-version or --tls-max-version \
                    excludes; remove one of them";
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

/// After a power cut, the files of etcd and of older releases may be empty.
fn is_missing<R: Runtime>(path: &str) -> bool {
    R::read_file(path).map_or_else(|error| error.kind() == ErrorKind::NotFound, |it| it.is_empty())
}

/// The automatic certificate of `settings`, if the start is going to create it.
pub fn files_to_create<R: Runtime>(settings: &TlsSettings) -> Option<&CertificateFiles> {
    let files = settings.certificate.as_ref().filter(|_| settings.accepts_any_server)?;
    (is_missing::<R>(&files.certificate.path) || is_missing::<R>(&files.key.path)).then_some(files)
}

/// Creates the automatic certificate of `settings`, if they name one that does not exist yet. It is valid for the hosts
/// of `addresses`.
pub fn create_certificate<M: Machine>(
    machine: &M,
    settings: &TlsSettings,
    addresses: &[String],
    years: i64,
) -> Result<(), String> {
    let Some(files) = files_to_create::<M::Runtime>(settings) else { return Ok(()) };
    let (certificate_path, key_path) = (&files.certificate.path, &files.key.path);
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
    writes.sort_by_key(|(path, ..)| is_missing::<M::Runtime>(path));
    writes.iter().try_for_each(|(path, content, mode)| {
        let written = machine.write_file(path, content.as_bytes(), *mode);
        written.map_err(|error| format!("--{flag}: cannot write {path}: {error}"))
    })
}

/// A note for each of the `addresses` of the flag `urls` that is open beside encrypted ones.
pub fn warnings(addresses: &[String], urls: &str) -> Vec<String> {
    let all = addresses.iter().map(|address| Url::of_address(address));
    let plain = all.filter(|url| url.security != Security::Tls && urls::has_tls(addresses));
    plain
        .map(|url| Url { security: Security::Plain, ..url })
        .map(|url| format!("--{urls}: {url} is not encrypted; the certificate settings do not apply to it"))
        .collect()
}
