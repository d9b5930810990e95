//! Name constraints: the alternative names that certificates below a CA may have (RFC 5280, section 4.2.1.10). As in
//! Go, they do not apply to the common name, and every domain includes its subdomains.

use std::net::IpAddr;

use x509_parser::asn1_rs::{Any, Class, Tag};

use super::alt_names::{AltName, AltNames, is_domain, uri_host};
use super::decode::{children, sequence};

/// The constraints of one CA.
#[derive(Debug, Default)]
pub struct NameConstraints {
    permitted: Vec<Subtree>,
    excluded: Vec<Subtree>,
    /// Whether some are of a kind that is not enforced, such as directory names.
    pub has_unknown_kind: bool,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Kind {
    Dns,
    Email,
    Uri,
}

/// A set of names. Domains are in lower case; one with a leading dot has only its subdomains.
#[derive(Debug)]
enum Subtree {
    Domain(Kind, String),
    Mailbox { local: String, domain: String },
    Network { address: Vec<u8>, mask: Vec<u8> },
}

/// A name in the form in which it is compared.
enum Constrained {
    /// Only email addresses have a local part.
    Named {
        kind: Kind,
        local: String,
        domain: String,
    },
    Address(Vec<u8>),
}

impl NameConstraints {
    /// `None` if they are malformed or empty.
    pub fn parse(lists: &[Any<'_>]) -> Option<NameConstraints> {
        let mut constraints = NameConstraints::default();
        for list in lists {
            let subtrees = match (list.class(), list.tag()) {
                (Class::ContextSpecific, Tag(0)) => &mut constraints.permitted,
                (Class::ContextSpecific, Tag(1)) => &mut constraints.excluded,
                _ => return None,
            };
            for subtree in children(list)? {
                match AltName::parse(sequence(&subtree)?.into_iter().next()?)? {
                    AltName::Other => constraints.has_unknown_kind = true,
                    base => subtrees.push(Subtree::new(base)?),
                }
            }
        }
        let is_ordered = lists.is_sorted_by(|one, next| one.tag().0 < next.tag().0);
        (is_ordered && (constraints.count() > 0 || constraints.has_unknown_kind)).then_some(constraints)
    }

    pub fn count(&self) -> usize {
        self.permitted.len() + self.excluded.len()
    }

    /// The first of `names` that is not allowed, or that cannot be compared.
    pub fn violation(&self, names: &AltNames) -> Option<String> {
        let addresses = names.addresses.iter().map(|ip| (ip.to_string(), Some(Constrained::address(*ip))));
        let named = [(Kind::Dns, &names.dns_names), (Kind::Email, &names.emails), (Kind::Uri, &names.uris)]
            .into_iter()
            .flat_map(|(kind, all)| {
                all.iter().map(move |name| (name.clone(), Constrained::named(kind, name)))
            });
        addresses
            .chain(named)
            .find(|(_, name)| !name.as_ref().is_some_and(|name| self.allow(name)))
            .map(|(text, _)| text)
    }

    fn allow(&self, name: &Constrained) -> bool {
        let is_permitted =
            self.permitted.iter().filter_map(|subtree| subtree.contains(name)).max().unwrap_or(true);
        is_permitted && !self.excluded.iter().any(|subtree| subtree.overlaps(name))
    }
}

impl Subtree {
    fn new(base: AltName<'_>) -> Option<Subtree> {
        let domain = |kind, name: &str| {
            let is_valid = name != "." && is_domain(name.strip_prefix('.').unwrap_or(name));
            is_valid.then(|| Subtree::Domain(kind, name.to_ascii_lowercase()))
        };
        match base {
            AltName::Dns(name) => domain(Kind::Dns, name),
            AltName::Uri(name) if name.parse::<IpAddr>().is_err() => domain(Kind::Uri, name),
            AltName::Email(name) if !name.contains('@') => domain(Kind::Email, name),
            AltName::Email(name) => mailbox(name).map(|(local, domain)| Subtree::Mailbox { local, domain }),
            AltName::Address(bytes) if matches!(bytes.len(), 8 | 32) => {
                let (address, mask) = bytes.split_at(bytes.len() / 2);
                let is_prefix =
                    mask.iter().flat_map(|byte| (0..8).map(move |bit| byte & (0x80 >> bit) == 0)).is_sorted();
                is_prefix.then(|| Subtree::Network { address: address.to_vec(), mask: mask.to_vec() })
            }
            _ => None,
        }
    }

    /// `None` if the name is of another kind.
    fn contains(&self, name: &Constrained) -> Option<bool> {
        match (self, name) {
            (Subtree::Domain(own, base), Constrained::Named { kind, domain, .. }) if own == kind => {
                let ends_label =
                    |front: &str| front.is_empty() || front.ends_with('.') || base.starts_with('.');
                Some(base.is_empty() || domain.strip_suffix(base.as_str()).is_some_and(ends_label))
            }
            (
                Subtree::Mailbox { local: own, domain: base },
                Constrained::Named { kind: Kind::Email, local, domain },
            ) => Some(own == local && base == domain),
            (Subtree::Network { address, mask }, Constrained::Address(other)) => Some(
                address.len() == other.len()
                    && (0..mask.len()).all(|at| (address[at] ^ other[at]) & mask[at] == 0),
            ),
            _ => None,
        }
    }

    /// Whether it contains the name, or a host that the name's wildcard stands for.
    fn overlaps(&self, name: &Constrained) -> bool {
        if let (Subtree::Domain(own, base), Constrained::Named { kind, domain, .. }) = (self, name)
            && own == kind
            && domain.starts_with('*')
            && base
                .split_once('.')
                .zip(domain.split_once('.'))
                .is_some_and(|((_, one), (_, other))| one == other)
        {
            return true;
        }
        self.contains(name) == Some(true)
    }
}

impl Constrained {
    fn address(address: IpAddr) -> Constrained {
        Constrained::Address(match address {
            IpAddr::V4(v4) => v4.octets().to_vec(),
            IpAddr::V6(v6) => v6.octets().to_vec(),
        })
    }

    /// `None` if the name has no well-formed domain.
    fn named(kind: Kind, name: &str) -> Option<Constrained> {
        let is_name =
            |host: &String| !host.is_empty() && !host.starts_with('[') && host.parse::<IpAddr>().is_err();
        let (local, domain) = match kind {
            Kind::Dns => (String::new(), name.to_ascii_lowercase()),
            Kind::Uri => (String::new(), uri_host(name).filter(is_name)?.to_ascii_lowercase()),
            Kind::Email => mailbox(name)?,
        };
        is_domain(&domain).then_some(Constrained::Named { kind, local, domain })
    }
}

/// The local part of an email address without quotes and escapes, and its domain in lower case.
fn mailbox(address: &str) -> Option<(String, String)> {
    let is_quoted = address.starts_with('"');
    let (mut rest, mut local) = (address.strip_prefix('"').unwrap_or(address).chars(), String::new());
    let domain = loop {
        match rest.next()? {
            '\\' => local.push(rest.next()?),
            '"' if is_quoted => break rest.as_str().strip_prefix('@')?,
            '@' if !is_quoted => break rest.as_str(),
            '\0' | '\t' | '\n' | '\r' => return None,
            other if is_quoted || other.is_ascii_graphic() && !"\"(),:;<>[]".contains(other) => {
                local.push(other)
            }
            _ => return None,
        }
    };
    let is_valid = is_domain(domain) && (is_quoted || !local.split('.').any(str::is_empty));
    is_valid.then(|| (local, domain.to_ascii_lowercase()))
}
