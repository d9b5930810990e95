//! Certificates from their description.

use std::ops::RangeInclusive;
use std::time::Duration;

use rcgen::{
    BasicConstraints, CertificateParams, DistinguishedName, DnType, ExtendedKeyUsagePurpose, GeneralSubtree,
    IsCa, Issuer, KeyPair, NameConstraints, PKCS_ED25519, date_time_ymd,
};

use super::{ed25519_key, pem};

/// The end of a connection that presents a certificate.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Usage {
    Client,
    Server,
}

/// What a certificate may sign.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Signs {
    Nothing,
    Anything,
    /// Chains with at most this many intermediate CAs.
    Depth(u8),
}

/// The description of a certificate.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Certificate {
    /// Also decides the key.
    pub serial: u64,
    pub common_name: String,
    /// DNS names and IP addresses.
    pub hosts: Vec<String>,
    /// In Unix seconds.
    pub validity: RangeInclusive<i64>,
    /// The only usage; `None` for both.
    pub usage: Option<Usage>,
    pub signs: Signs,
    /// A name constraint on the certificates below.
    pub excluded_domain: Option<&'static str>,
    /// `None` if it signs itself.
    pub issuer: Option<Box<Certificate>>,
}

/// What an end of a connection presents, in DER.
#[derive(Clone, Debug)]
pub struct Identity {
    pub chain: Vec<Vec<u8>>,
    pub key: Vec<u8>,
}

impl Certificate {
    /// A root CA.
    pub fn root(serial: u64) -> Certificate {
        Certificate {
            serial,
            common_name: format!("CA {serial}"),
            hosts: Vec::new(),
            validity: 1_000_000_000..=4_000_000_000,
            usage: None,
            signs: Signs::Anything,
            excluded_domain: None,
            issuer: None,
        }
    }

    /// An intermediate CA below this one.
    pub fn intermediate(&self, serial: u64) -> Certificate {
        Certificate { issuer: Some(Box::new(self.clone())), ..Certificate::root(serial) }
    }

    /// A leaf below this one.
    pub fn issue(&self, serial: u64, common_name: &str, hosts: Vec<String>) -> Certificate {
        Certificate {
            common_name: common_name.to_owned(),
            hosts,
            signs: Signs::Nothing,
            ..self.intermediate(serial)
        }
    }

    /// This certificate and its issuers, up to the root.
    pub fn path(&self) -> impl Iterator<Item = &Certificate> {
        std::iter::successors(Some(self), |certificate| certificate.issuer.as_deref())
    }

    /// The certificates that are sent in a handshake: this one and the intermediate CAs.
    pub fn chain(&self) -> impl Iterator<Item = &Certificate> {
        self.path().take((self.path().count() - 1).max(1))
    }

    pub fn identity(&self) -> Identity {
        Identity { chain: self.chain().map(Certificate::der).collect(), key: self.key() }
    }

    pub fn key(&self) -> Vec<u8> {
        ed25519_key(&self.serial.to_string())
    }

    pub fn der(&self) -> Vec<u8> {
        let key = |certificate: &Certificate| {
            KeyPair::from_pkcs8_der_and_sign_algo(&certificate.key().into(), &PKCS_ED25519).expect("a key")
        };
        let issuer = self.issuer.as_deref().unwrap_or(self);
        let issuer = Issuer::new(issuer.params(), key(issuer));
        self.params().signed_by(&key(self), &issuer).expect("a certificate").der().to_vec()
    }

    fn params(&self) -> CertificateParams {
        let mut params = CertificateParams::new(self.hosts.clone()).expect("hosts in ASCII");
        params.distinguished_name = DistinguishedName::new();
        params.distinguished_name.push(DnType::OrganizationName, "simulation");
        if !self.common_name.is_empty() {
            params.distinguished_name.push(DnType::CommonName, self.common_name.as_str());
        }
        params.serial_number = Some(self.serial.into());
        let at = |seconds: &i64| date_time_ymd(1970, 1, 1) + Duration::from_secs(seconds.unsigned_abs());
        (params.not_before, params.not_after) = (at(self.validity.start()), at(self.validity.end()));
        params.extended_key_usages.extend(self.usage.map(|usage| match usage {
            Usage::Client => ExtendedKeyUsagePurpose::ClientAuth,
            Usage::Server => ExtendedKeyUsagePurpose::ServerAuth,
        }));
        params.is_ca = match self.signs {
            Signs::Nothing => IsCa::ExplicitNoCa,
            Signs::Anything => IsCa::Ca(BasicConstraints::Unconstrained),
            Signs::Depth(depth) => IsCa::Ca(BasicConstraints::Constrained(depth)),
        };
        params.name_constraints = self.excluded_domain.map(|domain| NameConstraints {
            permitted_subtrees: Vec::new(),
            excluded_subtrees: vec![GeneralSubtree::DnsName(domain.to_owned())],
        });
        params
    }
}

/// A file with these certificates.
pub fn bundle(certificates: &[Vec<u8>]) -> Vec<u8> {
    certificates.iter().flat_map(|der| pem("CERTIFICATE", der).into_bytes()).collect()
}
