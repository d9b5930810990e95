//! Where the clients of a member go while it waits for the takeover.

use crate::types::{Member, Url};

/// What happens to clients.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Route {
    /// They are passed on to one of these client URLs.
    Forward(Vec<String>),
    /// etcd has no quorum. New connections wait.
    Hold,
    /// The switch has begun. Open connections are closed, too, so that their clients come back.
    Close,
}

/// The client URLs that lead from here to `member` and to no other of `all`.
pub fn targets(member: &Member, all: &[Member], own_client_urls: &[String]) -> Vec<String> {
    let is_local = |url: &String| {
        let url = Url::of_address(url);
        url.is_unix
            || url.host() == "localhost"
            || url.ip().is_some_and(|ip| ip.is_loopback() || ip.is_unspecified())
    };
    let is_shared = |url: &String| {
        own_client_urls.contains(url)
            || all.iter().any(|other| other.id != member.id && other.client_urls.contains(url))
    };
    let leads_there =
        |url: &&String| !is_shared(url) && (!is_local(url) || member.peer_urls.iter().all(is_local));
    member.client_urls.iter().filter(leads_there).cloned().collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn urls_that_may_lead_back_are_no_targets() {
        let member = |id, peer: &str, clients: &[&str]| Member {
            id,
            peer_urls: vec![peer.to_owned()],
            client_urls: clients.iter().map(|url| (*url).to_owned()).collect(),
            ..Member::default()
        };
        let urls = [
            "http://b:1",
            "http://service:1",
            "http://localhost:1",
            "http://[::1]:1",
            "unix://s:1",
            "http://a:1",
        ];
        let all = [
            member(2, "http://b:2", &urls),
            member(3, "http://127.0.0.1:4", &["http://127.0.0.1:3", urls[1]]),
        ];
        let own = ["http://a:1".to_owned()];
        assert_eq!(targets(&all[0], &all, &own), ["http://b:1"]);
        assert_eq!(targets(&all[1], &all, &own), ["http://127.0.0.1:3"]);
    }
}
