//! Reaches members as etcdctl does, with its flags and variables for endpoints, TLS and login.

use std::time::Duration;

use super::commands::CLIENT;
use super::flags::Given;
use super::host::UtilHost;
use crate::api::client::{CallError, GrpcChannel, OperatorClient, Token};
use crate::config::flags::switch;
use crate::runtime::sync::Mutex;
use crate::runtime::{Runtime, lock, timeout};
use crate::state::insight::Escaped;
use crate::state::insight::pb::MemberState;
use crate::transport::tls::{CertificateFiles, FileFlag, SecureNet, TlsSettings};
use crate::types::{Error, Url};

const DEFAULT_ENDPOINT: &str = "127.0.0.1:2379";
const DIAL_TIMEOUT: Duration = Duration::from_secs(2);

/// Takes the flags that were not given from etcdctl's variables.
pub(super) fn add_variables(host: &impl UtilHost, given: &mut Given) {
    for (variable, value) in host.variables().into_iter().filter(|(_, value)| !value.is_empty()) {
        let mut names = CLIENT.iter().map(|flag| flag.name).filter(|name| given.text(name).is_none());
        if let Some(name) =
            names.find(|name| variable == format!("ETCDCTL_{}", name.to_uppercase().replace('-', "_")))
        {
            let state = switch(&value).filter(|_| name.starts_with("insecure-"));
            given.set(name, state.map_or(value, str::to_owned));
        }
    }
}

pub(super) struct Client<R: Runtime> {
    /// URLs. Invariant: not empty.
    pub endpoints: Vec<String>,
    net: SecureNet<R>,
    /// Name and password.
    user: Option<(String, String)>,
    /// It is valid on all members.
    token: Mutex<Option<Token>>,
    /// The member that has issued it, for learners, which issue none.
    issuer: Mutex<Option<GrpcChannel>>,
    dial_timeout: Duration,
    command_timeout: Duration,
}

impl<R: Runtime> Client<R> {
    pub async fn new(
        host: &impl UtilHost<Runtime = R>,
        given: &Given,
        command_timeout: Duration,
    ) -> Result<Self, String> {
        let tls = tls_settings(given)?;
        let needs_tls = tls.certificate.is_some()
            || tls.trusted_ca.is_some()
            || tls.accepts_any_server
            || given.parsed("insecure-transport", "true or false")? == Some(false);
        let token = given.text("auth-jwt-token").map(str::parse::<Token>).transpose();
        let token = token.map_err(|_| "--auth-jwt-token has characters that no token has")?;
        Ok(Client {
            endpoints: match (given.text("endpoints"), given.text("discovery-srv")) {
                (None, Some(domain)) => discover(host, given, domain).await?,
                (list, _) => endpoints(list.unwrap_or(DEFAULT_ENDPOINT), needs_tls)?,
            },
            net: SecureNet::new(host.net(), tls).map_err(|error| error.to_string())?,
            dial_timeout: given.duration("dial-timeout")?.unwrap_or(DIAL_TIMEOUT),
            command_timeout: given.duration("command-timeout")?.unwrap_or(command_timeout),
            user: if token.is_some() { None } else { user(host, given)? },
            token: Mutex::new(token),
            issuer: Mutex::default(),
        })
    }

    pub async fn dial(&self, url: &str) -> Result<GrpcChannel, CallError> {
        let dialing = async {
            let channel = GrpcChannel::connect::<R>(&self.net, url).await;
            let channel = channel
                .map_err(|error| CallError::Other(error.to_string().replace(&format!(" to {url}"), "")))?;
            // The kernel accepts connections for a frozen process, too.
            OperatorClient { channel: channel.clone(), token: None }.ping().await.map(|()| channel)
        };
        let late = || Err(CallError::Other(format!("no connection within {:?}", self.dial_timeout)));
        timeout::<R, _>(self.dial_timeout, dialing).await.unwrap_or_else(late)
    }

    /// Sends a request that takes `duration` by design. Logs in first, and again if the token has expired.
    pub async fn call<T, F: Future<Output = Result<T, CallError>>>(
        &self,
        channel: &GrpcChannel,
        duration: Duration,
        send: impl Fn(OperatorClient) -> F,
    ) -> Result<T, CallError> {
        let client = || OperatorClient { channel: channel.clone(), token: lock(&self.token).clone() };
        let Some(user) = &self.user else {
            return self.within(duration, send(client())).await;
        };
        if client().token.is_some() {
            match self.within(duration, send(client())).await {
                Err(CallError::Known(Error::InvalidAuthToken | Error::AuthOldRevision)) => {}
                result => return result,
            }
        }
        let refusal = CallError::Known(Error::NotForLearner);
        match (self.log_in(channel, user).await, self.issuer()) {
            (Err(error), Some(issuer)) if error == refusal => self.log_in(&issuer, user).await?,
            // Authentication may be disabled.
            (Err(error), None) if error == refusal => {
                return self.within(duration, send(client())).await.or(Err(refusal));
            }
            (result, _) => result?,
        }
        self.within(duration, send(client())).await
    }

    fn issuer(&self) -> Option<GrpcChannel> {
        lock(&self.issuer).clone()
    }

    async fn log_in(
        &self,
        channel: &GrpcChannel,
        (name, password): &(String, String),
    ) -> Result<(), CallError> {
        let login =
            OperatorClient { channel: channel.clone(), token: None }.log_in(name.clone(), password.clone());
        let token =
            timeout::<R, _>(self.command_timeout, login).await.ok_or(CallError::Known(Error::Timeout))??;
        *lock(&self.token) = token;
        *lock(&self.issuer) = Some(channel.clone());
        Ok(())
    }

    /// Waits for `duration` and then for `--command-timeout`.
    pub async fn within<T>(
        &self,
        duration: Duration,
        call: impl Future<Output = Result<T, CallError>>,
    ) -> Result<T, CallError> {
        let late = || Err(CallError::Other(format!("no response within {:?}", self.command_timeout)));
        timeout::<R, _>(duration + self.command_timeout, call).await.unwrap_or_else(late)
    }
}

/// The URL at which to ask `member` besides the given `endpoints`.
pub(super) fn advertised_url(member: &MemberState, endpoints: &[String]) -> Option<String> {
    // Credentials that were meant for TLS must not travel without it.
    let needs_tls = endpoints.iter().any(|url| Url::of_address(url).has_tls());
    let urls = member.client_urls.iter().filter_map(|url| Url::parse(url));
    let is_local = |url: &Url<'_>| {
        url.is_unix || url.host() == "localhost" || url.ip().is_some_and(|ip| ip.is_loopback())
    };
    let usable = urls.filter(|url| url.has_tls() || !needs_tls);
    usable.min_by_key(|url| (url.has_tls(), is_local(url))).map(|url| url.to_string())
}

/// One printable line with the remedy.
pub(super) fn explain(url: &str, error: &CallError) -> String {
    let problem = match error {
        CallError::Unimplemented => {
            "this is etcd, a proxy, or an Etched that lacks this command; connect to a newer member"
                .to_owned()
        }
        CallError::Known(error @ (Error::UserEmpty | Error::UserNotFound | Error::PermissionDenied)) => {
            format!(
                "{error}; pass --user or --cert for a user with the role root, or with the permission that the command's help names"
            )
        }
        CallError::Known(error @ Error::TooManyRequests) => {
            format!("{error}; wait for others who run this command, or for the user's limits")
        }
        CallError::Known(Error::NotForLearner) => {
            "a learner accepts no login; add a voter to --endpoints".to_owned()
        }
        CallError::Known(error @ Error::Timeout) => {
            format!("{error}; a login with a password needs a quorum, but --cert does not")
        }
        CallError::Known(error) => error.to_string(),
        CallError::Invalid(text) | CallError::Other(text) => text.clone(),
    };
    Escaped(format!("{url}: {problem}").as_bytes()).to_string()
}

/// The same after all endpoints have failed.
pub(super) fn explain_all<'a>(errors: impl Iterator<Item = (&'a String, &'a CallError)> + Clone) -> String {
    let is_unreachable = errors.clone().all(|(_, error)| matches!(error, CallError::Other(_)));
    let advice =
        is_unreachable.then(|| "check --endpoints, and for TLS --cacert, --cert and --key".to_owned());
    Vec::from_iter(errors.map(|(url, error)| explain(url, error)).chain(advice)).join("; ")
}

pub(super) fn tls_settings(given: &Given) -> Result<TlsSettings, String> {
    let file = |flag| given.text(flag).map(|path| FileFlag { flag, path: path.to_owned() });
    Ok(TlsSettings {
        certificate: match (file("cert"), file("key")) {
            (Some(certificate), Some(key)) => Some(CertificateFiles { certificate, key }),
            (None, None) => None,
            _ => return Err("--cert and --key belong together; specify both".to_owned()),
        },
        trusted_ca: file("cacert"),
        accepts_any_server: given.is_on("insecure-skip-tls-verify")?,
        protocols: &["h2"],
        ..TlsSettings::default()
    })
}

fn user(host: &impl UtilHost, given: &Given) -> Result<Option<(String, String)>, String> {
    let Some(user) = given.text("user").filter(|user| !user.is_empty()) else { return Ok(None) };
    let (name, password) = match (given.text("password").filter(|it| !it.is_empty()), user.split_once(':')) {
        (Some(password), _) => (user, password.to_owned()),
        (None, Some((name, password))) => (name, password.to_owned()),
        (None, None) => (
            user,
            host.ask_password()
                .map_err(|error| format!("cannot read the password: {error}; set ETCDCTL_PASSWORD"))?,
        ),
    };
    Ok(Some((name.to_owned(), password)))
}

fn endpoints(list: &str, needs_tls: bool) -> Result<Vec<String>, String> {
    let url = |text: &str| {
        let (text, scheme) = (text.trim().trim_end_matches('/'), if needs_tls { "https" } else { "http" });
        let url = if text.contains(":/") { text.to_owned() } else { format!("{scheme}://{text}") };
        let url = Url::parse(&url).map(|url| url.to_string());
        url.ok_or_else(|| {
            format!("the endpoint {text:?} is neither HOST:PORT nor a URL such as https://HOST:2379")
        })
    };
    list.trim_end_matches(',').split(',').map(url).collect()
}

async fn discover(host: &impl UtilHost, given: &Given, domain: &str) -> Result<Vec<String>, String> {
    if given.parsed("insecure-discovery", "true or false")? == Some(false) {
        return Err("--insecure-discovery=false is not supported; list the members in --endpoints".to_owned());
    }
    let suffix = given.text("discovery-srv-name").map(|name| format!("-{name}")).unwrap_or_default();
    let mut problems = Vec::new();
    for (service, scheme) in [("etcd-client-ssl", "https"), ("etcd-client", "http")] {
        let name = format!("_{service}{suffix}._tcp.{domain}");
        let url = |(host, port): &(String, u16)| format!("{scheme}://{}:{port}", host.trim_end_matches('.'));
        match host.services(&name).await {
            Ok(found) if found.is_empty() => problems.push(format!("{name} has no records")),
            Ok(found) => return Ok(found.iter().map(url).collect()),
            Err(error) => problems.push(format!("{name}: {error}")),
        }
    }
    Err(format!("--discovery-srv: {}; list the members in --endpoints", problems.join("; ")))
}
