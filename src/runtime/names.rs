//! Hosts with several addresses, and addresses with several names.

use std::collections::BTreeSet;
use std::io;
use std::time::Duration;

use futures_util::StreamExt;
use futures_util::stream::FuturesUnordered;

use super::{Net, Runtime, timeout};
use crate::types::{Member, Url};

/// Time after which the next address of a host is dialled beside the previous ones (RFC 8305).
const STAGGER: Duration = Duration::from_millis(250);

/// The first connection that `dial` opens to one of `addresses`. Errors: see [`worse_failure`].
pub(crate) async fn dial_any<R: Runtime, A, S, F: Future<Output = io::Result<S>>>(
    addresses: Vec<A>,
    dial: impl Fn(A) -> F,
) -> io::Result<S> {
    let (mut waiting, mut dialling, mut failure) = (addresses.into_iter(), FuturesUnordered::new(), None);
    loop {
        dialling.extend(waiting.next().map(&dial));
        let ended = match waiting.len() {
            0 => Some(dialling.next().await),
            _ => timeout::<R, _>(STAGGER, dialling.next()).await,
        };
        match ended {
            Some(Some(Ok(stream))) => return Ok(stream),
            Some(Some(Err(error))) => failure = Some(worse_failure(failure, error)),
            Some(None) => return Err(failure.unwrap_or_else(|| io::Error::other("the name has no address"))),
            None => {}
        }
    }
}

/// The failure to report of two dials of one process. It is a refusal only if both are, because only then the process is
/// known to be gone.
pub(crate) fn worse_failure(earlier: Option<io::Error>, later: io::Error) -> io::Error {
    earlier.filter(|earlier| earlier.kind() != io::ErrorKind::ConnectionRefused).unwrap_or(later)
}

/// Whether two URLs differ in nothing but their hosts, of which a name may stand for the other.
pub(crate) fn may_be_same_url(one: &str, other: &str) -> bool {
    let (one, other) = (Url::of_address(one), Url::of_address(other));
    let has_other_ip = one.ip().zip(other.ip()).is_some_and(|(one, other)| one != other);
    let is_like = (one.security, one.port()) == (other.security, other.port());
    one == other || is_like && !has_other_ip && !one.is_unix && !other.is_unix
}

/// Whether two URLs have the same scheme and lead to the same port of the same machine.
pub(crate) async fn is_same_url(net: &impl Net, one: &str, other: &str) -> bool {
    if !may_be_same_url(one, other) {
        return false;
    }
    let (one, other) = (Url::of_address(one), Url::of_address(other));
    let addresses = async |url: Url<'_>| match url.ip() {
        Some(ip) => vec![ip],
        None => net.addresses(url.host()).await.unwrap_or_default(),
    };
    if one.host().eq_ignore_ascii_case(other.host()) {
        return true;
    }
    let others = addresses(other).await;
    addresses(one).await.iter().any(|address| others.contains(address))
}

/// Whether each URL of one list is one of the other, by [`is_same_url`].
pub(crate) async fn are_same_urls(net: &impl Net, ones: &[String], others: &[String]) -> bool {
    if ones.len() != others.len() {
        return false;
    }
    let mut left: Vec<&String> = others.iter().collect();
    'ones: for one in ones {
        for at in 0..left.len() {
            if is_same_url(net, one, left[at]).await {
                left.remove(at);
                continue 'ones;
            }
        }
        return false;
    }
    true
}

/// The member with these peer URLs, or else the first one whose URLs lead to the same places.
pub(crate) async fn member_at<'a>(
    net: &impl Net,
    members: &'a [Member],
    urls: &[String],
) -> Option<&'a Member> {
    let written: BTreeSet<&String> = urls.iter().collect();
    if let Some(member) = members.iter().find(|member| written == member.peer_urls.iter().collect()) {
        return Some(member);
    }
    for member in members {
        if are_same_urls(net, &member.peer_urls, urls).await {
            return Some(member);
        }
    }
    None
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::tests::{TestRuntime, block_on};

    #[test]
    fn a_silent_address_delays_the_next_one_only_for_a_moment() {
        block_on(async {
            let dial = async |address: &'static str| match address {
                "silent" => std::future::pending().await,
                "closed" => Err(io::ErrorKind::ConnectionRefused.into()),
                "unroutable" => Err(io::ErrorKind::HostUnreachable.into()),
                open => Ok(open),
            };
            let began = TestRuntime::now();
            let dialled = dial_any::<TestRuntime, _, _, _>(vec!["closed", "silent", "open"], dial).await;
            assert_eq!(
                (dialled.ok(), (TestRuntime::now() - began).as_millis()),
                (Some("open"), STAGGER.as_millis())
            );
            let failed = dial_any::<TestRuntime, _, _, _>(vec!["unroutable", "closed"], dial).await;
            assert_eq!(failed.map_err(|error| error.kind()), Err(io::ErrorKind::HostUnreachable));
        });
    }
}
