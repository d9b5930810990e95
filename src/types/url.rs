//! URLs of members and clients, read as etcd reads them. A URL library would not do: it drops default ports and rewrites
//! hosts, but the id of a member is a hash of its URLs as they were written.

use core::net::IpAddr;
use std::fmt;

/// Which connections a URL stands for.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Security {
    Plain,
    Tls,
    /// A listener for two URLs with the same place.
    Both,
}

/// Names of schemes, and whether they are for Unix sockets.
const SCHEMES: [(&str, Security, bool); 6] = [
    ("http", Security::Plain, false),
    ("https", Security::Tls, false),
    ("https+http", Security::Both, false),
    ("unix", Security::Plain, true),
    ("unixs", Security::Tls, true),
    ("unixs+unix", Security::Both, true),
];

/// A URL without its user, query and fragment, which etcd ignores.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct Url<'a> {
    pub security: Security,
    pub is_unix: bool,
    /// `HOST:PORT`, or the path of a Unix socket.
    pub place: &'a str,
}

impl<'a> Url<'a> {
    /// `None` for what etcd refuses in flags and requests.
    pub fn parse(text: &'a str) -> Option<Url<'a>> {
        let url = Url::with_scheme(text.trim()).filter(|url| url.security != Security::Both)?;
        let (host, port) = url.split();
        let is_host = match host.strip_prefix('[') {
            Some(rest) => rest.ends_with(']') && url.ip().is_some_and(|ip| ip.is_ipv6()),
            None => !host.contains(|it: char| " :[]\\^`{|}%".contains(it)),
        };
        let has_path = url.place.contains('/');
        let has_port = port.is_some_and(|port| port.bytes().all(|byte| byte.is_ascii_digit()));
        let is_valid = url.is_unix || is_host && has_port && !has_path;
        (is_valid && !url.place.is_empty() && !url.place.contains(char::is_control)).then_some(url)
    }

    /// Reads a URL or `HOST:PORT` without judging it.
    pub fn of_address(address: &'a str) -> Url<'a> {
        Url::with_scheme(address).unwrap_or(Url { security: Security::Plain, is_unix: false, place: address })
    }

    fn with_scheme(text: &'a str) -> Option<Url<'a>> {
        let (scheme, rest) = text.split_once(':')?;
        let (_, security, is_unix) =
            SCHEMES.into_iter().find(|(name, ..)| name.eq_ignore_ascii_case(scheme))?;
        let rest = rest.split(['?', '#']).next()?;
        let place = match rest.strip_prefix("//") {
            Some(rest) => &rest[rest.split('/').next()?.rfind('@').map_or(0, |at| at + 1)..],
            None if is_unix && rest.starts_with('/') => rest,
            None => return None,
        };
        Some(Url { security, is_unix, place })
    }

    fn split(&self) -> (&'a str, Option<&'a str>) {
        match self.place.rsplit_once(':') {
            // An IPv6 address without a port ends with a bracket.
            Some((host, port)) if !port.ends_with(']') => (host, Some(port)),
            _ => (self.place, None),
        }
    }

    /// The host, without the brackets and the zone of an IPv6 address.
    pub fn host(&self) -> &'a str {
        let (host, _) = self.split();
        host.strip_prefix('[').map_or(host, |inside| inside.split(['%', ']']).next().unwrap_or(inside))
    }

    /// The host, if it is an IP address.
    pub fn ip(&self) -> Option<IpAddr> {
        self.host().parse().ok()
    }

    /// The port. As in Go, an empty one is 0.
    pub fn port(&self) -> Option<u16> {
        self.split().1.and_then(|port| if port.is_empty() { Some(0) } else { port.parse().ok() })
    }

    /// Whether connections may be encrypted.
    pub fn has_tls(&self) -> bool {
        self.security != Security::Plain
    }

    /// The address for a network without TLS: `HOST:PORT` or `unix://PATH`.
    pub fn socket(&self) -> String {
        match self.is_unix {
            true => format!("unix://{}", self.place),
            false if self.place.ends_with(':') => format!("{}0", self.place),
            false => self.place.replacen("%25", "%", 1),
        }
    }

    /// The URL, or `HOST:PORT` if its scheme is `http`.
    pub fn address(&self) -> String {
        if self.has_tls() || self.is_unix { self.to_string() } else { self.place.to_owned() }
    }
}

impl fmt::Display for Url<'_> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let scheme =
            SCHEMES.iter().find(|(_, security, unix)| (*security, *unix) == (self.security, self.is_unix));
        write!(f, "{}://{}", scheme.map_or("", |(name, ..)| name), self.place)
    }
}

/// A URL as etcd stores it: without spaces around it, and with its scheme in lower case.
pub(crate) fn stored_url(text: &str) -> String {
    let text = text.trim();
    text.split_once(':')
        .map_or(text.to_owned(), |(scheme, rest)| format!("{}:{rest}", scheme.to_ascii_lowercase()))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn urls_are_read_as_by_etcd() {
        for (text, address, host, socket) in [
            (" HTTP://a:1 ", "a:1", "a", "a:1"),
            ("https://me:secret@a:1?b#c", "https://a:1", "a", "a:1"),
            ("http://[fe80::1%25eth0]:1", "[fe80::1%25eth0]:1", "fe80::1", "[fe80::1%eth0]:1"),
            ("http://localhost:", "localhost:", "localhost", "localhost:0"),
            ("unixs://10.0.0.1:0", "unixs://10.0.0.1:0", "10.0.0.1", "unix://10.0.0.1:0"),
            ("unix:/run/a@b", "unix:///run/a@b", "/run/a@b", "unix:///run/a@b"),
        ] {
            let url = Url::parse(text).expect(text);
            assert_eq!((&*url.address(), url.host(), &*url.socket()), (address, host, socket));
            assert_eq!(Url::of_address(address), url);
        }
        let refused = ["", "a:1", "ftp://a:1", "http://a", "http://a:1/", "http://a:b", "http://a b:1"];
        for text in refused.into_iter().chain(["http://::1:1", "http://[a]:1", "https+http://a:1", "unix://"])
        {
            assert_eq!(Url::parse(text), None, "{text}");
        }
    }
}
