//! Subject alternative names, and the hosts that they are valid for.

use std::net::IpAddr;

use x509_parser::asn1_rs::{Any, Tag};
use x509_parser::extensions::GeneralName;

/// The kinds of alternative names that Go knows.
#[derive(Debug, Default, PartialEq, Eq)]
pub struct AltNames {
    pub dns_names: Vec<String>,
    pub addresses: Vec<IpAddr>,
    pub emails: Vec<String>,
    pub uris: Vec<String>,
}

/// One name or constraint.
pub enum AltName<'a> {
    Dns(&'a str),
    Address(&'a [u8]),
    Email(&'a str),
    Uri(&'a str),
    Other,
}

impl<'a> AltName<'a> {
    /// `None` if it is of a known kind and malformed.
    pub fn parse(element: Any<'a>) -> Option<AltName<'a>> {
        if element.header.is_constructed() {
            return Some(AltName::Other);
        }
        let is_ascii = element.data.is_ascii();
        match GeneralName::try_from(element) {
            Ok(GeneralName::DNSName(name)) => is_ascii.then_some(AltName::Dns(name)),
            Ok(GeneralName::RFC822Name(name)) => is_ascii.then_some(AltName::Email(name)),
            Ok(GeneralName::URI(name)) => is_ascii.then_some(AltName::Uri(name)),
            Ok(GeneralName::IPAddress(bytes)) => Some(AltName::Address(bytes)),
            // The tags of the three kinds of text above.
            Ok(GeneralName::Invalid(Tag(1 | 2 | 6), _)) => None,
            _ => Some(AltName::Other),
        }
    }
}

impl AltNames {
    pub(super) fn parse(elements: Vec<Any<'_>>) -> Option<AltNames> {
        let mut names = AltNames::default();
        for element in elements {
            match AltName::parse(element)? {
                AltName::Dns(name) => names.dns_names.push(name.to_owned()),
                AltName::Email(name) => names.emails.push(name.to_owned()),
                AltName::Uri(uri) => names.uris.push(uri_host(uri).map(|_| uri.to_owned())?),
                AltName::Address(bytes) => names.addresses.push(match <[u8; 4]>::try_from(bytes) {
                    Ok(v4) => v4.into(),
                    Err(_) => <[u8; 16]>::try_from(bytes).ok()?.into(),
                }),
                AltName::Other => {}
            }
        }
        Some(names)
    }

    pub(super) fn count(&self) -> usize {
        self.dns_names.len() + self.addresses.len() + self.emails.len() + self.uris.len()
    }

    /// The addresses and DNS names, for messages.
    pub fn hosts(&self) -> String {
        let names = self.dns_names.iter().map(|name| name.escape_debug().to_string());
        let all: Vec<String> = self.addresses.iter().map(IpAddr::to_string).chain(names).collect();
        if all.is_empty() { "no host".to_owned() } else { all.join(", ") }
    }

    /// Whether `address` is among the names. An IPv4 address equals its IPv6 form.
    pub fn has_address(&self, address: IpAddr) -> bool {
        self.addresses.iter().any(|own| own.to_canonical() == address.to_canonical())
    }

    /// Whether they are valid for `host`, a DNS name or an IP address. A wildcard stands for the whole first label.
    pub fn covers(&self, host: &str) -> bool {
        let bare = host.strip_prefix('[').and_then(|rest| rest.strip_suffix(']')).unwrap_or(host);
        if let Ok(address) = bare.parse() {
            return self.has_address(address);
        }
        let relative = host.strip_suffix('.').unwrap_or(host);
        let is_pattern_for = |name: &str| match (name.strip_prefix("*."), relative.split_once('.')) {
            (Some(domain), Some((_, parent))) => domain.eq_ignore_ascii_case(parent),
            _ => name.eq_ignore_ascii_case(relative),
        };
        let is_regular = relative.split('.').all(is_host_label);
        !relative.is_empty()
            && self
                .dns_names
                .iter()
                .any(|name| name.eq_ignore_ascii_case(host) || is_regular && is_pattern_for(name))
    }
}

fn is_host_label(label: &str) -> bool {
    let is_allowed = |byte: u8| byte.is_ascii_alphanumeric() || b"-_".contains(&byte);
    !label.is_empty() && !label.starts_with('-') && label.bytes().all(is_allowed)
}

/// Whether `name` is empty or consists of labels of visible characters.
pub fn is_domain(name: &str) -> bool {
    name.is_empty()
        || name.split('.').all(|label| !label.is_empty() && label.bytes().all(|byte| byte.is_ascii_graphic()))
}

/// The host of a URI, empty if it has none. `None` if it is malformed.
pub fn uri_host(uri: &str) -> Option<String> {
    if uri.bytes().any(|byte| byte.is_ascii_control()) {
        return None;
    }
    let has_scheme = |(scheme, _): &(&str, &str)| !scheme.contains(['/', '?', '#']);
    let rest = uri.split_once(':').filter(has_scheme).map_or(uri, |(_, rest)| rest);
    match rest.strip_prefix("//").and_then(|rest| rest.split(['/', '?', '#']).next()) {
        None | Some("") => Some(String::new()),
        Some(authority) => {
            let authority: http::uri::Authority = authority.parse().ok()?;
            is_domain(authority.host()).then(|| authority.host().to_owned())
        }
    }
}
