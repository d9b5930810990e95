//! The members of a new cluster in the registry of another cluster, by etcd's protocol: each member puts its name and
//! URLs under the cluster's token, and waits until all have done so.
//!
//! The keys begin with `/_etcd/registry/TOKEN/`. An operator has put the number of members into `_config/size`. Members
//! are below `members/`, by id. If more members register than there are places, the first ones have them.

use std::time::Duration;

use super::super::values::{FlagValues, Problems};
use super::super::{member_list, tls};
use crate::api::client::{FoundKey, KeysClient, KeysError};
use crate::node::InitialMember;
use crate::runtime::{Machine, Runtime, timeout};
use crate::state::members::id::member_id;
use crate::transport::tls::{SecureNet, TlsSettings};
use crate::types::{Url, shell_word};

/// Time limits of etcd, which a value of 0 stands for.
const DIAL_TIMEOUT: Duration = Duration::from_secs(2);
const REQUEST_TIMEOUT: Duration = Duration::from_secs(5);
/// Time within which all members must have registered.
const PATIENCE: Duration = Duration::from_secs(600);
/// Time between looks at the registry.
const POLL: Duration = Duration::from_secs(1);

/// The registry of another cluster.
#[derive(Clone, Debug)]
pub struct Registry {
    /// The client URLs of the other cluster.
    endpoints: Vec<String>,
    /// Identifies the new cluster.
    pub(super) token: String,
    /// Name and password.
    user: Option<(String, String)>,
    /// The certificates for connections to the other cluster.
    pub(super) tls: TlsSettings,
    dial_timeout: Duration,
    request_timeout: Duration,
}

/// The registered members, from this member's point of view.
#[derive(Debug, PartialEq, Eq)]
enum Place {
    /// This member is not registered.
    Absent,
    /// So many are registered, this member included. Others are missing.
    Waiting(usize),
    /// All are registered.
    Complete(Vec<InitialMember>),
}

impl Registry {
    pub fn from_flags(values: &FlagValues, problems: &mut Problems) -> Option<Registry> {
        let (user, password) = (values.text("discovery-user"), values.text("discovery-password"));
        let user = match (user, user.split_once(':')) {
            ("", _) => None,
            (_, Some((name, password))) => Some((name.to_owned(), password.to_owned())),
            (_, None) if password.is_empty() => {
                problems.add("--discovery-user has no password; add --discovery-password".to_owned());
                return None;
            }
            (name, None) => Some((name.to_owned(), password.to_owned())),
        };
        let settings = tls::for_discovery(values, problems);
        let is_encrypted = settings.certificate.is_some()
            || settings.trusted_ca.is_some()
            || settings.accepts_any_server
            || !values.is_on("discovery-insecure-transport");
        let with_scheme = |endpoint: String| match endpoint.contains("://") {
            false if is_encrypted => format!("https://{endpoint}"),
            _ => endpoint,
        };
        let endpoints: Vec<String> =
            values.list("discovery-endpoints").into_iter().map(with_scheme).collect();
        if let Some(plain) =
            endpoints.iter().map(|it| Url::of_address(it)).find(|it| is_encrypted && !it.has_tls())
        {
            problems.add(format!(
                "--discovery-endpoints has {plain}, to which the TLS flags of the discovery do not apply; change it \
                 to https"
            ));
        }
        let limit = |flag, default| match values.milliseconds(flag) {
            0 => default,
            milliseconds => Duration::from_millis(milliseconds),
        };
        Some(Registry {
            endpoints,
            token: values.text("discovery-token").trim_matches('/').to_owned(),
            user,
            tls: settings,
            dial_timeout: limit("discovery-dial-timeout", DIAL_TIMEOUT),
            request_timeout: limit("discovery-request-timeout", REQUEST_TIMEOUT),
        })
    }

    /// Registers `own`, this member, and returns all members once they have registered.
    pub(super) async fn members<M: Machine>(
        &self,
        machine: &M,
        own: &InitialMember,
    ) -> Result<Vec<InitialMember>, String> {
        let net = SecureNet::<M::Runtime>::new(machine.net(), self.tls.clone())
            .map_err(|error| error.to_string())?;
        let mut state = "no endpoint was reached".to_owned();
        let members = timeout::<M::Runtime, _>(PATIENCE, self.retry(&net, own, &mut state)).await;
        let members = members.unwrap_or_else(|| Err(format!("gave up after {PATIENCE:?}: {state}")));
        members.map_err(|reason| format!("discovery with the token {}: {reason}", self.token))
    }

    /// Asks one endpoint after the other until there is a definite result. `state` tells how far it has come.
    async fn retry<R: Runtime>(
        &self,
        net: &SecureNet<R>,
        own: &InitialMember,
        state: &mut String,
    ) -> Result<Vec<InitialMember>, String> {
        loop {
            for endpoint in &self.endpoints {
                match self.register(net, endpoint, own, state).await {
                    Ok(members) => return Ok(members),
                    Err(KeysError::Refused(reason)) => return Err(reason),
                    Err(KeysError::Unavailable(reason)) => {
                        tracing::warn!(endpoint, reason, "the registry is not available");
                        *state = format!("{endpoint} is not available: {reason}");
                    }
                }
            }
            R::sleep(POLL).await;
        }
    }

    async fn register<R: Runtime>(
        &self,
        net: &SecureNet<R>,
        endpoint: &str,
        own: &InitialMember,
        state: &mut String,
    ) -> Result<Vec<InitialMember>, KeysError> {
        let connecting = KeysClient::connect::<R>(net, endpoint, self.user.as_ref());
        let mut client = within::<R, _>(self.dial_timeout, connecting).await?;
        let prefix = format!("/_etcd/registry/{}", self.token);
        let own_key = format!("{prefix}/members/{:x}", member_id(&own.peer_urls, &self.token));
        let size = self.size::<R>(&mut client, &format!("{prefix}/_config/size")).await?;
        // The character after the slash ends the range of all keys that begin with the name.
        let (first, end) = (format!("{prefix}/members/"), format!("{prefix}/members0"));
        loop {
            let found = within::<R, _>(self.request_timeout, client.range(&first, &end)).await?;
            match place(found, &own_key, size).map_err(KeysError::Refused)? {
                Place::Complete(members) => return Ok(members),
                Place::Absent => {
                    let value = member_list::write(own);
                    within::<R, _>(self.request_timeout, client.put(&own_key, &value)).await?;
                }
                Place::Waiting(count) => {
                    let reached = format!("{count} of {size} members have registered");
                    if *state != reached {
                        tracing::info!("waiting for other members: {reached}");
                        *state = reached;
                    }
                    R::sleep(POLL).await;
                }
            }
        }
    }

    /// The number of members of the new cluster.
    async fn size<R: Runtime>(&self, client: &mut KeysClient, key: &str) -> Result<usize, KeysError> {
        let found = within::<R, _>(self.request_timeout, client.range(key, "")).await?;
        let remedy = format!("set it to the number of members, as in 'etcdctl put {} 3'", shell_word(key));
        let Some(found) = found.first() else {
            return Err(KeysError::Refused(format!("the registry has no key {key}; {remedy}")));
        };
        let text = String::from_utf8_lossy(&found.value);
        let size = text.parse().ok().filter(|size| *size > 0);
        size.ok_or_else(|| KeysError::Refused(format!("the key {key} has the value {text:?}; {remedy}")))
    }
}

async fn within<R: Runtime, T>(
    limit: Duration,
    request: impl Future<Output = Result<T, KeysError>>,
) -> Result<T, KeysError> {
    let late = || Err(KeysError::Unavailable(format!("it did not respond within {limit:?}")));
    timeout::<R, _>(limit, request).await.unwrap_or_else(late)
}

/// Errors: all places have other members, or a member has registered nonsense.
fn place(found: Vec<FoundKey>, own_key: &str, size: usize) -> Result<Place, String> {
    // As in etcd, anything else is ignored.
    let mut registered: Vec<FoundKey> = found.into_iter().filter(|key| key.value.contains(&b'=')).collect();
    if !mutant!(RegistryPlacesByKey) {
        registered.sort_by_key(|key| key.create_revision);
    }
    registered.truncate(size);
    let is_registered = registered.iter().any(|key| key.key == own_key.as_bytes());
    match (is_registered, registered.len() == size) {
        (false, true) => Err(format!(
            "the cluster is full: {size} other members have registered; use a different token, or add this \
             member with 'etcdctl member add NAME --peer-urls=URL' and start it with the flags that the \
             command prints, without discovery"
        )),
        (false, false) => Ok(Place::Absent),
        (true, false) => Ok(Place::Waiting(registered.len())),
        (true, true) => {
            let texts: Vec<String> =
                registered.iter().map(|key| String::from_utf8_lossy(&key.value).trim().to_owned()).collect();
            let members = member_list::parse(&texts.join(","))?;
            if members.len() != size {
                let texts = texts.join(",");
                return Err(format!("two members have the same name in {texts}; give each a unique --name"));
            }
            Ok(Place::Complete(members))
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn found(id: &str, value: &str, create_revision: i64) -> FoundKey {
        FoundKey { key: id.as_bytes().to_vec(), value: value.as_bytes().to_vec(), create_revision }
    }

    #[test]
    fn the_first_members_have_the_places() {
        let a = || found("a", "one=http://a:1,one=http://a:2", 5);
        let b = || found("b", " two=http://b:1 ", 4);
        let c = || found("c", "three=http://c:1", 6);
        let other = || found("x", "other", 1);
        assert_eq!(place(vec![other()], "a", 2), Ok(Place::Absent));
        assert_eq!(place(vec![a(), other()], "a", 2), Ok(Place::Waiting(1)));
        assert!(place(vec![a(), b(), c()], "c", 2).expect_err("full").contains("cluster is full"));
        let Ok(Place::Complete(members)) = place(vec![a(), b(), c()], "a", 2) else { panic!("complete") };
        let texts: Vec<String> = members.iter().map(member_list::write).collect();
        assert_eq!(texts, ["two=http://b:1", "one=http://a:1,one=http://a:2"]);
        let same = found("b", "one=http://b:1", 4);
        assert!(place(vec![a(), same], "a", 2).expect_err("the same").contains("--name"));
        assert!(place(vec![found("a", "a=b", 1)], "a", 1).expect_err("no URL").contains("a=b"));
    }
}
