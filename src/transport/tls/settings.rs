//! What the flags say about TLS, for clients or for other members.

use std::fmt;

/// A file that a flag names.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct FileFlag {
    /// The flag, without dashes.
    pub flag: &'static str,
    /// The path.
    pub path: String,
}

/// A certificate with its chain, and its private key.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct CertificateFiles {
    /// The certificate, followed by those of intermediate authorities.
    pub certificate: FileFlag,
    /// The key.
    pub key: FileFlag,
}

/// A version of TLS.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum TlsVersion {
    /// TLS 1.2.
    Tls12,
    /// TLS 1.3.
    Tls13,
}

/// The settings of one side: the listeners for clients, or the links between members.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct TlsSettings {
    /// The certificate of the listeners. Without one only plain listeners are possible.
    pub certificate: Option<CertificateFiles>,
    /// The certificate for dialling, if it is another one.
    pub client_certificate: Option<CertificateFiles>,
    /// The authorities that sign the certificates of the other side. Without a file these are the machine's.
    pub trusted_ca: Option<FileFlag>,
    /// Whether clients need a certificate. They also do with `trusted_ca`, as in etcd.
    pub client_cert_auth: bool,
    /// A list of revoked certificates.
    pub revocation_list: Option<FileFlag>,
    /// If there are any, the other side's certificate has one of these common names.
    pub allowed_names: Vec<String>,
    /// If there are any, the other side's certificate is valid for one of these hosts.
    pub allowed_hosts: Vec<String>,
    /// Whether a client's certificate must be valid for the address that it connects from.
    pub checks_address: bool,
    /// Whether any certificate of a server is accepted (`--peer-auto-tls`).
    pub accepts_any_server: bool,
    /// Whether addresses without TLS are refused when dialling.
    pub dials_only_tls: bool,
    /// Go's names of the cipher suites; empty for all. TLS 1.3 keeps all of its own unless one of them is named.
    pub cipher_suites: Vec<String>,
    /// The lowest and highest version.
    pub versions: (TlsVersion, TlsVersion),
    /// Maximum number of handshakes that compute at the same time; at least 1.
    pub handshakes_at_a_time: usize,
    /// The application protocols that are offered, by preference.
    pub protocols: &'static [&'static str],
}

impl Default for TlsSettings {
    fn default() -> Self {
        TlsSettings {
            certificate: None,
            client_certificate: None,
            trusted_ca: None,
            client_cert_auth: false,
            revocation_list: None,
            allowed_names: Vec::new(),
            allowed_hosts: Vec::new(),
            checks_address: false,
            accepts_any_server: false,
            dials_only_tls: false,
            cipher_suites: Vec::new(),
            versions: (TlsVersion::Tls12, TlsVersion::Tls13),
            handshakes_at_a_time: 1,
            protocols: &[],
        }
    }
}

impl TlsSettings {
    /// The files with this side's own certificates.
    pub fn certificates(&self) -> impl Iterator<Item = &FileFlag> {
        let all = [&self.certificate, &self.client_certificate].into_iter().flatten();
        all.map(|files| &files.certificate)
    }

    /// Whether the listeners ask for certificates.
    pub fn needs_client_certificate(&self) -> bool {
        self.client_cert_auth || self.trusted_ca.is_some()
    }
}

/// The reason why certificates cannot be used, in one line with the flag, the file and the remedy.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
#[error("{0}")]
pub struct TlsError(pub String);

impl FileFlag {
    /// An error of this file.
    pub(super) fn error(&self, fault: impl fmt::Display) -> TlsError {
        TlsError(format!("--{} {}: {fault}", self.flag, self.path))
    }
}
