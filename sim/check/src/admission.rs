//! `cluster:valid-certificate`: a model of whom a member accepts in a TLS handshake, from its flags and the files that
//! it has at that moment (docs/operate/tls.md, etcd:F22).

use rustls::CipherSuite;

use crate::credentials::certificate::{Certificate, Signs, Usage};

/// What the flags say about one port of a member.
#[derive(Clone, Debug)]
pub struct Policy {
    /// Whether it has an automatic certificate and no CA, and so accepts everybody.
    pub is_open: bool,
    pub allowed_names: Vec<String>,
    pub allowed_hosts: Vec<String>,
    /// Whether the certificate of a client must be valid for its address.
    pub checks_address: bool,
    pub suites: Vec<CipherSuite>,
}

/// What the files say about one port of a member.
#[derive(Clone, Debug)]
pub struct Files {
    pub own: Certificate,
    pub trusted: Vec<Certificate>,
    /// Serial numbers. `None` while the file is damaged.
    pub revoked: Option<Vec<u64>>,
}

/// The other end of a handshake.
#[derive(Clone, Debug)]
pub struct Applicant {
    pub usage: Usage,
    pub suite: CipherSuite,
    /// Whether the server name that it sends has a port, which must not matter.
    pub names_port: bool,
    pub certificate: Option<Certificate>,
    /// Whether it has the certificate's private key.
    pub has_key: bool,
    pub address: String,
}

/// The names of the applicant's machine. A reverse lookup returns only the first.
pub const APPLICANT_NAMES: [&str; 2] = ["desk.office.operator.test", "alias.test"];

fn require(holds: bool, otherwise: &'static str) -> Result<(), &'static str> {
    if holds { Ok(()) } else { Err(otherwise) }
}

impl Policy {
    /// Errors: why the member must refuse the applicant when its clock shows the Unix time `now`.
    pub fn admit(&self, files: &Files, applicant: &Applicant, now: i64) -> Result<(), &'static str> {
        require(self.suites.contains(&applicant.suite), "the version or cipher suite is not allowed")?;
        let is_client = applicant.usage == Usage::Client;
        if self.is_open {
            return require(is_client || applicant.has_key, "it lacks the key");
        }
        let leaf = applicant.certificate.as_ref().ok_or("it has no certificate")?;
        require(applicant.has_key, "it lacks the key")?;
        verify_chain(leaf, &files.trusted, applicant.usage, now)?;
        let covers = |host: &String| {
            let wildcard = host.split_once('.').map(|(_, parent)| format!("*.{parent}"));
            leaf.hosts.iter().any(|name| name == host || Some(name) == wildcard.as_ref())
        };
        let (names, hosts) = (&self.allowed_names, &self.allowed_hosts);
        require(names.is_empty() || names.contains(&leaf.common_name), "its common name is not allowed")?;
        require(hosts.is_empty() || hosts.iter().any(covers), "none of its hosts is allowed")?;
        let revoked = files.revoked.as_ref().ok_or("the revocation file is damaged")?;
        require(leaf.chain().all(|it| !revoked.contains(&it.serial)), "it is revoked")?;
        if !is_client {
            return require(
                leaf.hosts.contains(&applicant.address),
                "it is not for the host that was dialled",
            );
        }
        let is_own = |host: &String| match host.strip_prefix('*') {
            Some(domain) => APPLICANT_NAMES[0].ends_with(domain),
            None => *host == applicant.address || APPLICANT_NAMES.contains(&host.as_str()),
        };
        let is_at_home = leaf.hosts.is_empty() || leaf.hosts.iter().any(is_own);
        require(is_at_home || !self.checks_address, "it is for another address")
    }
}

fn verify_chain(
    leaf: &Certificate,
    trusted: &[Certificate],
    usage: Usage,
    now: i64,
) -> Result<(), &'static str> {
    for (below, certificate) in leaf.path().enumerate() {
        require(certificate.validity.contains(&now), "a certificate has expired or is not valid yet")?;
        require(certificate.usage.is_none_or(|only| only == usage), "a certificate is for another usage")?;
        match certificate.signs {
            Signs::Nothing => require(below == 0, "an issuer is not a CA")?,
            Signs::Depth(depth) => require(below <= usize::from(depth) + 1, "the chain is too long")?,
            Signs::Anything => {}
        }
        let is_used = |domain: &str| leaf.hosts.iter().any(|host| host.ends_with(domain));
        require(!certificate.excluded_domain.is_some_and(is_used), "a name constraint excludes it")?;
        if trusted.contains(certificate) {
            return Ok(());
        }
    }
    Err("its CA is not trusted")
}
