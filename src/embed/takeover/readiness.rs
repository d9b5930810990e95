//! Whether a member that waits for the takeover may serve: it rehearses the import, and then follows etcd's health.

use std::convert::Infallible;
use std::future::pending;
use std::time::Duration;

use serde_json::Value;

use super::peer_tls;
use super::rehearsal::{self, Failure, Passed};
use super::route::Route;
use super::staging::Staging;
use super::status_pages::{EtcdHealth, Readiness, Shown};
use crate::config::options::Options;
use crate::config::takeover::TakeoverMode;
use crate::etcd::import::EtcdMember;
use crate::node::peer_net;
use crate::runtime::channel::watch;
use crate::runtime::{FileSystem, Runtime, timeout};
use crate::transport::pages;
use crate::transport::tls::{SecureNet, TlsSettings};

const HEALTH_INTERVAL: Duration = Duration::from_secs(1);
const ANSWER_TIMEOUT: Duration = Duration::from_secs(3);
/// The pause after a failed rehearsal is at least this long, and this many times as long as the rehearsal.
const RETRY_INTERVAL: Duration = Duration::from_secs(5);
const RETRY_FACTOR: u32 = 5;

/// For dialling etcd's client ports with the member's own certificate, which is often valid for clients, too.
pub(crate) fn as_client(own: &TlsSettings) -> TlsSettings {
    TlsSettings {
        certificate: own.client_certificate.clone().or_else(|| own.certificate.clone()),
        trusted_ca: own.trusted_ca.clone(),
        accepts_any_server: own.accepts_any_server,
        ..TlsSettings::default()
    }
}

pub(super) struct Keeper<'a, H: FileSystem> {
    host: &'a H,
    staging: &'a Staging<'a, H>,
    etcd: EtcdMember,
    options: &'a Options,
    shown: watch::Receiver<Shown>,
    readiness: watch::Sender<Readiness>,
}

impl<'a, H: FileSystem> Keeper<'a, H> {
    /// The keeper, and what it finds.
    pub fn new(
        host: &'a H,
        staging: &'a Staging<'a, H>,
        etcd: &EtcdMember,
        options: &'a Options,
        shown: watch::Receiver<Shown>,
    ) -> (Self, watch::Receiver<Readiness>) {
        let (readiness, found) = watch::channel(Readiness::Unchecked);
        (Keeper { host, staging, etcd: etcd.clone(), options, shown, readiness }, found)
    }

    /// Runs until it is dropped.
    pub async fn run(mut self, mode: TakeoverMode) -> Infallible {
        if mode == TakeoverMode::Asked {
            self.pass_rehearsal().await;
        } else {
            self.publish(Readiness::Ready(EtcdHealth::default()));
        }
        let net = SecureNet::<H::Runtime>::new(self.host.net(), as_client(&self.options.client_tls));
        let mut has_warned = false;
        loop {
            let urls = self.etcd_urls().await;
            let health = match &net {
                Ok(net) => ask_health(net, &urls).await,
                Err(error) => Err(error.to_string()),
            };
            if let Err(error) = &health
                && !std::mem::replace(&mut has_warned, true)
            {
                tracing::warn!(error, "cannot read etcd's health, so /health does not show its alarms");
            }
            self.publish(Readiness::Ready(health.unwrap_or_default()));
            H::Runtime::sleep(HEALTH_INTERVAL).await;
        }
    }

    fn publish(&self, readiness: Readiness) {
        self.readiness.send_if_modified(|old| std::mem::replace(old, readiness.clone()) != readiness);
    }

    /// Waits until etcd has a majority. So the member that begins the switch does not delay it with a rehearsal.
    async fn etcd_urls(&mut self) -> Vec<String> {
        loop {
            let route = self.shown.borrow_and_update().route.clone();
            match route {
                Route::Forward(urls) => return urls,
                _ if self.shown.changed().await.is_err() => pending().await,
                _ => {}
            }
        }
    }

    async fn pass_rehearsal(&mut self) {
        loop {
            self.etcd_urls().await;
            let began = H::Runtime::now();
            let failure = match self.rehearse().await {
                Ok(Passed { summary, warnings, import_time, size_bytes }) => {
                    warnings.iter().for_each(|warning| tracing::warn!("{warning}"));
                    let pause = rehearsal::describe_pause(size_bytes, import_time);
                    return tracing::info!("the rehearsal has passed: {summary}; at the switch, {pause}");
                }
                Err(failure) => failure,
            };
            let reason = failure.reason();
            tracing::error!(
                reason,
                "the rehearsal has failed; replace no other member, and start etcd here again"
            );
            self.publish(Readiness::Failed(reason.to_owned()));
            match failure {
                Failure::Lasting(_) => pending().await,
                Failure::Transient(_) => {
                    H::Runtime::sleep(RETRY_INTERVAL.max((H::Runtime::now() - began) * RETRY_FACTOR)).await;
                }
            }
        }
    }

    async fn rehearse(&self) -> Result<Passed, Failure> {
        let (config, own) = (&self.options.node, self.etcd.cluster.members.get(self.etcd.member_id));
        let own_urls = own.map_or(&[][..], |own| &own.peer_urls);
        let mut urls: Vec<String> = self.shown.borrow().status.peer_urls.iter().cloned().collect();
        urls.retain(|url| !own_urls.contains(url));
        let net = peer_net(config, self.host.net()).map_err(|error| Failure::Transient(error.to_string()))?;
        // Certificates can be replaced while the member runs.
        peer_tls::check_own::<H::Runtime>(self.host.net(), config, own_urls)
            .await
            .map_err(Failure::Transient)?;
        peer_tls::check_others(&net, &urls).await.map_err(Failure::Transient)?;
        let mut draft = self.staging.begin(config).await;
        let passed = rehearsal::rehearse(self.host, &self.etcd, config, (&net, &urls), &mut draft).await;
        match draft.filter(|_| passed.is_ok()) {
            Some(draft) => self.staging.keep(draft).await,
            None => self.staging.clear(),
        }
        passed
    }
}

/// The health of the first of `urls` that serves. etcd 3.4 gives no reason, so the alarms are found by excluding them.
async fn ask_health<R: Runtime>(net: &SecureNet<R>, urls: &[String]) -> Result<EtcdHealth, String> {
    const SUSPECTS: [&[&str]; 4] = [&[], &["NOSPACE"], &["CORRUPT"], &["NOSPACE", "CORRUPT"]];
    let (mut health, mut fault) = (None, "no member of etcd has a client URL that leads to it".to_owned());
    for url in urls {
        for alarms in SUSPECTS {
            match is_healthy(net, url, alarms).await {
                Ok(true) => return Ok(EtcdHealth::Alarms(alarms)),
                Ok(false) => health = Some(EtcdHealth::Failing),
                Err(error) => {
                    fault = format!("{url}: {error}");
                    break;
                }
            }
        }
    }
    health.ok_or(fault)
}

async fn is_healthy<R: Runtime>(net: &SecureNet<R>, url: &str, excluded: &[&str]) -> Result<bool, String> {
    let query: Vec<String> = excluded.iter().map(|alarm| format!("exclude={alarm}")).collect();
    let path = if query.is_empty() { "/health".to_owned() } else { format!("/health?{}", query.join("&")) };
    let response = timeout::<R, _>(ANSWER_TIMEOUT, pages::get(net, url, &path)).await;
    let body = response.ok_or("it did not respond in time")?.map_err(|error| error.to_string())?.body;
    let json = serde_json::from_slice::<Value>(&body).unwrap_or_default();
    Ok(json["health"].as_str().ok_or("it has no /health")? == "true")
}
