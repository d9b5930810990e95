//! When a member that runs etcd rehearses the takeover, and what it has found.

use std::convert::Infallible;
use std::time::Duration;

use super::rehearsal::{self, Passed};
use super::staging::Staging;
use super::status_pages::Shown;
use super::v2::choose_v2;
use super::{peer_tls, resources};
use crate::config::v2::V2Options;
use crate::etcd::import::EtcdMember;
use crate::node::NodeConfig;
use crate::node::directory::paths::EtcdFiles;
use crate::runtime::channel::watch;
use crate::runtime::{Either, FileSystem, Instant, Runtime, select};
use crate::transport::tls::SecureNet;

/// The pause after a failure doubles between these bounds, because a rehearsal loads etcd and a switch stops it.
const FIRST_PAUSE: Duration = Duration::from_secs(5);
const LONGEST_PAUSE: Duration = Duration::from_secs(600);
/// A rehearsal is repeated before the switch if it is older than this, and than so many times its own duration.
const VALIDITY: Duration = Duration::from_secs(600);
const VALIDITY_FACTOR: u32 = 20;

#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) enum Verdict {
    /// etcd has not answered since its start.
    NotDue,
    Pending,
    Passed {
        valid_until: Instant,
    },
    /// The rehearsal or the switch has failed, for this reason.
    Failed(String),
}

pub(super) struct Rehearser<'a, H: FileSystem> {
    pub files: &'a EtcdFiles<H>,
    pub staging: &'a Staging<'a, H>,
    pub config: &'a NodeConfig,
    pub v2: V2Options,
    pub net: SecureNet<H::Runtime>,
    pub shown: watch::Receiver<Shown>,
    pub verdict: &'a watch::Sender<Verdict>,
}

impl<H: FileSystem> Rehearser<'_, H> {
    /// Rehearses whenever the verdict is pending, and some time after each failure. Runs until it is dropped.
    pub async fn run(mut self) -> Infallible {
        let (mut verdicts, mut pause) = (self.verdict.subscribe(), FIRST_PAUSE);
        loop {
            // This has the sender.
            let _ = verdicts.wait_for(|it| matches!(it, Verdict::Pending | Verdict::Failed(_))).await;
            if matches!(*verdicts.borrow(), Verdict::Failed(_)) {
                H::Runtime::sleep(pause).await;
                pause = LONGEST_PAUSE.min(2 * pause);
            }
            let _ = self.shown.wait_for(|shown| shown.etcd.is_some()).await;
            let (began, mut shown) = (H::Runtime::now(), self.shown.clone());
            let has_stopped = async { shown.wait_for(|shown| shown.etcd.is_none()).await.is_ok() };
            let Either::First(result) = select(self.rehearse(), has_stopped).await else { continue };
            let verdict = match result {
                Ok(Passed { summary, warnings, import_time, size_bytes }) => {
                    warnings.iter().for_each(|warning| tracing::warn!("{warning}"));
                    let pause = rehearsal::describe_pause(size_bytes, import_time);
                    tracing::info!("the rehearsal has passed: {summary}; at the switch, {pause}");
                    let now = H::Runtime::now();
                    Verdict::Passed { valid_until: now + VALIDITY.max((now - began) * VALIDITY_FACTOR) }
                }
                Err(reason) => Verdict::Failed(reason),
            };
            self.verdict.send_replace(verdict);
        }
    }

    async fn rehearse(&self) -> Result<Passed, String> {
        let urls: Vec<String> = self.shown.borrow().status.peer_urls.iter().cloned().collect();
        // Certificates can be replaced while the member runs.
        peer_tls::check_others(&self.net, &urls).await?;
        let mut etcd = read_running(self.files).await?;
        choose_v2(&mut etcd, self.v2)?;
        self.staging.clear();
        resources::check(self.files, &etcd, self.config).await?;
        let mut draft = self.staging.begin(self.config).await;
        let passed =
            rehearsal::rehearse(self.files.host(), &etcd, self.config, (&self.net, &urls), &mut draft).await;
        match draft.filter(|_| passed.is_ok()) {
            Some(draft) => self.staging.keep(draft).await,
            None => self.staging.clear(),
        }
        passed
    }
}

pub(super) async fn read_running<H: FileSystem>(files: &EtcdFiles<H>) -> Result<EtcdMember, String> {
    let files = files.clone();
    let read = move || EtcdMember::read_running(files.host(), &files.snap, &files.log);
    H::Runtime::spawn_blocking("etcd's log", read).await.map_err(|error| error.to_string())?
}
