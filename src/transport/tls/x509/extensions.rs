//! The extensions of a certificate that Go understands. Others are not decoded.

use std::collections::BTreeSet;

use x509_parser::asn1_rs::Any;
use x509_parser::extensions::{
    AuthorityKeyIdentifier, BasicConstraints, InhibitAnyPolicy, KeyIdentifier, KeyUsage, PolicyConstraints,
    X509Extension,
};

use super::alt_names::AltNames;
use super::constraints::NameConstraints;
use super::decode::{Identifier, identifier, is_canonical, sequence, whole};
use super::policy::Policies;

// Encoded object identifiers of RFC 5280.
const SUBJECT_KEY_ID: &[u8] = &[0x55, 29, 14];
const KEY_USAGE: &[u8] = &[0x55, 29, 15];
const ALT_NAMES: &[u8] = &[0x55, 29, 17];
const BASIC_CONSTRAINTS: &[u8] = &[0x55, 29, 19];
const NAME_CONSTRAINTS: &[u8] = &[0x55, 29, 30];
const CRL_DISTRIBUTION_POINTS: &[u8] = &[0x55, 29, 31];
const POLICIES: &[u8] = &[0x55, 29, 32];
const POLICY_MAPPINGS: &[u8] = &[0x55, 29, 33];
const AUTHORITY_KEY_ID: &[u8] = &[0x55, 29, 35];
const POLICY_CONSTRAINTS: &[u8] = &[0x55, 29, 36];
const EXTENDED_KEY_USAGE: &[u8] = &[0x55, 29, 37];
const INHIBIT_ANY_POLICY: &[u8] = &[0x55, 29, 54];
const AUTHORITY_INFO_ACCESS: &[u8] = &[0x2b, 6, 1, 5, 5, 7, 1, 1];
const ANY_PURPOSE: &[u8] = &[0x55, 29, 37, 0];
const SERVER_AUTH: &[u8] = &[0x2b, 6, 1, 5, 5, 7, 3, 1];
const CLIENT_AUTH: &[u8] = &[0x2b, 6, 1, 5, 5, 7, 3, 2];

/// The side of a connection that a certificate authenticates.
#[derive(Clone, Copy, Debug)]
pub enum Purpose {
    Client,
    Server,
}

impl Purpose {
    /// The name of the extended key usage.
    pub(super) fn name(self) -> &'static str {
        match self {
            Purpose::Client => "clientAuth",
            Purpose::Server => "serverAuth",
        }
    }
}

/// The default is a certificate without extensions.
#[derive(Debug, Default)]
pub struct Extensions {
    pub is_ca: bool,
    /// Maximum number of intermediate CAs below this certificate.
    pub path_length: Option<u32>,
    /// Whether it lists key usages, and keyCertSign is not one of them.
    pub lacks_cert_sign: bool,
    purposes: Vec<Identifier>,
    pub alt_names: AltNames,
    pub name_constraints: Option<NameConstraints>,
    pub policies: Policies,
    pub subject_key_id: Option<Vec<u8>>,
    pub authority_key_id: Option<Vec<u8>>,
    /// The identifier of a critical extension that is not understood.
    pub unhandled_critical: Option<String>,
}

impl Extensions {
    /// Errors: an extension that is malformed or repeated.
    pub fn parse(all: &[X509Extension<'_>]) -> Result<Extensions, String> {
        let (mut extensions, mut seen) = (Extensions::default(), BTreeSet::new());
        for extension in all {
            if !is_canonical(&extension.oid) {
                return Err("has an extension with a malformed identifier".to_owned());
            }
            let id = || format!("{:.64}", extension.oid.to_id_string());
            if !seen.insert(extension.oid.as_bytes()) {
                return Err(format!("has the extension {} twice", id()));
            }
            let is_handled =
                extensions.add(extension).ok_or_else(|| format!("has a malformed extension {}", id()))?;
            if extension.critical && !is_handled {
                extensions.unhandled_critical.get_or_insert_with(id);
            }
        }
        Ok(extensions)
    }

    /// Returns whether the extension is understood, and `None` if it is malformed.
    fn add(&mut self, extension: &X509Extension<'_>) -> Option<bool> {
        let value = extension.value;
        let elements = || sequence(&whole(value)?);
        match extension.oid.as_bytes() {
            BASIC_CONSTRAINTS => {
                let constraints: BasicConstraints = whole(value)?;
                (self.is_ca, self.path_length) = (constraints.ca, constraints.path_len_constraint);
            }
            KEY_USAGE => {
                let usage: KeyUsage = whole(value)?;
                self.lacks_cert_sign = usage.flags != 0 && !usage.key_cert_sign();
            }
            EXTENDED_KEY_USAGE => {
                self.purposes = elements()?.iter().map(identifier).collect::<Option<_>>()?
            }
            ALT_NAMES => {
                self.alt_names = AltNames::parse(elements()?)?;
                return Some(self.alt_names.count() > 0);
            }
            NAME_CONSTRAINTS => {
                let constraints = self.name_constraints.insert(NameConstraints::parse(&elements()?)?);
                return Some(!constraints.has_unknown_kind);
            }
            POLICIES => {
                for policy in elements()? {
                    self.policies.asserted.insert(identifier(sequence(&policy)?.first()?)?).then_some(())?;
                }
            }
            POLICY_MAPPINGS => {
                self.policies.mappings = elements()?.iter().map(mapping).collect::<Option<_>>()?
            }
            POLICY_CONSTRAINTS => {
                let constraints: PolicyConstraints = whole(value)?;
                self.policies.require_explicit = constraints.require_explicit_policy;
                self.policies.inhibit_mapping = constraints.inhibit_policy_mapping;
            }
            INHIBIT_ANY_POLICY => {
                self.policies.inhibit_any = Some(whole::<InhibitAnyPolicy, _>(value)?.skip_certs)
            }
            SUBJECT_KEY_ID | AUTHORITY_KEY_ID | AUTHORITY_INFO_ACCESS if extension.critical => return None,
            SUBJECT_KEY_ID => self.subject_key_id = Some(whole::<KeyIdentifier<'_>, _>(value)?.0.to_vec()),
            AUTHORITY_KEY_ID => {
                let authority: AuthorityKeyIdentifier<'_> = whole(value)?;
                self.authority_key_id = authority.key_identifier.map(|id| id.0.to_vec());
            }
            CRL_DISTRIBUTION_POINTS | AUTHORITY_INFO_ACCESS => {
                elements()?.iter().try_for_each(|place| sequence(place).map(drop))?;
            }
            _ => return Some(false),
        }
        Some(true)
    }

    /// Whether the extended key usages, if there are any, include `purpose`.
    pub fn allow(&self, purpose: Purpose) -> bool {
        let needed = match purpose {
            Purpose::Client => CLIENT_AUTH,
            Purpose::Server => SERVER_AUTH,
        };
        self.purposes.is_empty() || self.purposes.iter().any(|one| one == needed || one == ANY_PURPOSE)
    }
}

fn mapping(element: &Any<'_>) -> Option<(Identifier, Identifier)> {
    let pair = sequence(element)?;
    identifier(pair.first()?).zip(identifier(pair.get(1)?))
}
