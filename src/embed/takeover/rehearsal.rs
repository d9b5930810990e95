//! Runs the whole import while etcd runs, and judges the result.
//!
//! Hashes are compared at the revision of the commit index, because etcd may replace later entries.

use std::sync::Arc;
use std::time::Duration;

use serde_json::Value;

use crate::backup::snapshot::RecordSink;
use crate::etcd::import::{EtcdMember, Trial};
use crate::node::NodeConfig;
use crate::runtime::{FileSystem, Runtime, timeout};
use crate::store::checkpoint::Draft;
use crate::transport::pages::{self, Response};
use crate::transport::tls::SecureNet;

/// etcd's members compare their data here, so it needs no user.
const HASH_PATH: &str = "/members/hashkv";
const ANSWER_TIMEOUT: Duration = Duration::from_secs(3);
/// etcd reads its whole database for a hash.
const HASH_TIMEOUT: Duration = Duration::from_secs(120);
/// How often, and at what interval, a member is asked that lacks the revision.
const LAG_ATTEMPTS: usize = 5;
const LAG_INTERVAL: Duration = Duration::from_secs(1);
/// The write pause without data, the rate at which large values add to it, and its ratio to the time of the import
/// (docs/operate/move-from-etcd.md).
const PAUSE_SECONDS: f64 = 2.0;
const PAUSE_BYTES_PER_SECOND: f64 = 200e6;
const PAUSE_PER_IMPORT: f64 = 2.0;

/// The findings of a rehearsal that has passed.
pub(crate) struct Passed {
    pub summary: String,
    pub warnings: Vec<String>,
    pub import_time: Duration,
    pub size_bytes: u64,
}

/// What the operator has to expect for data of `size_bytes`.
pub(crate) fn describe_pause(size_bytes: u64, import_time: Duration) -> String {
    let (by_size, by_time) =
        (size_bytes as f64 / PAUSE_BYTES_PER_SECOND, import_time.as_secs_f64() * PAUSE_PER_IMPORT);
    let pause = PAUSE_SECONDS + by_size.max(by_time);
    format!("writes pause for about {pause:.0} s")
}

/// Imports `etcd`, and compares it with each member of etcd that runs at `peer_urls`. Writes nothing, except to
/// `draft`.
pub(crate) async fn rehearse<H: FileSystem>(
    host: &H,
    etcd: &EtcdMember,
    config: &NodeConfig,
    (net, peer_urls): (&SecureNet<H::Runtime>, &[String]),
    draft: &mut Option<Draft<H::Runtime>>,
) -> Result<Passed, String> {
    let (files, member, settings, began) = (host.clone(), etcd.clone(), config.clone(), H::Runtime::now());
    let mut lent = draft.take();
    let import = H::Runtime::spawn_blocking("rehearsal", move || {
        (member.trial(&files, &settings, lent.as_mut().map(|draft| draft as &mut dyn RecordSink)), lent)
    });
    let trial;
    (trial, *draft) = import.await.map_err(|error| error.to_string())?;
    let (trial, import_time) = (Arc::new(trial?), H::Runtime::now() - began);
    let (size_bytes, revision) = (trial.size_bytes(), trial.committed_revision);
    let comparison = Comparison { trial, net, cluster_id: etcd.cluster_id };
    let judged = async {
        let quota = comparison.trial.check_quota(config)?;
        let (summary, skipped) = match comparison.with_all(peer_urls).await? {
            Ok(urls) => (format!("the import matches etcd's HashKV at revision {revision} on {urls}"), None),
            Err(why) => (
                "the import succeeds".to_owned(),
                Some(format!("the import cannot be compared with etcd's HashKV: {why}")),
            ),
        };
        Ok(Passed { summary, warnings: quota.into_iter().chain(skipped).collect(), import_time, size_bytes })
    };
    let judged = judged.await;
    // Freeing the data takes long.
    let trial = comparison.trial;
    let _ = H::Runtime::spawn_blocking("rehearsal", move || drop(trial)).await;
    judged
}

/// How the data of one member relates to the import.
enum Outcome {
    Same,
    Different(String),
    /// Asking again would not help.
    Incomparable(&'static str),
    /// It has not reached the revision.
    Behind,
    /// No etcd of this cluster answers.
    Absent,
}

struct Comparison<'a, R: Runtime> {
    trial: Arc<Trial>,
    net: &'a SecureNet<R>,
    cluster_id: u64,
}

impl<R: Runtime> Comparison<'_, R> {
    /// The URLs that have the same data, or why none can tell. One at a time, because a hash delays that member's writes.
    async fn with_all(&self, urls: &[String]) -> Result<Result<String, String>, String> {
        let (mut same, mut incomparable, mut is_behind) = (Vec::new(), None, false);
        for url in urls {
            match self.with(url).await {
                Outcome::Same => same.push(url.as_str()),
                Outcome::Different(difference) => {
                    return Err(format!(
                        "the import differs from etcd's data on {url}: {difference}; if etcd's members have \
                         different hashes, replace the one that is corrupt, and otherwise report this as a bug"
                    ));
                }
                Outcome::Incomparable(why) => incomparable = Some(format!("{url} {why}")),
                Outcome::Behind => is_behind = true,
                Outcome::Absent => {}
            }
        }
        let revision = self.trial.committed_revision;
        match incomparable {
            _ if !same.is_empty() => Ok(Ok(same.join(", "))),
            Some(why) => Ok(Err(why)),
            None if is_behind => {
                Err(format!("the import has revision {revision}, which no member of etcd has reached"))
            }
            None => Err("no member of etcd answers a request for its HashKV".to_owned()),
        }
    }

    async fn with(&self, url: &str) -> Outcome {
        if !matches!(
            timeout::<R, _>(ANSWER_TIMEOUT, pages::get(self.net, url, "/version")).await,
            Some(Ok(_))
        ) {
            return Outcome::Absent;
        }
        for _ in 0..LAG_ATTEMPTS {
            if let outcome @ (Outcome::Same | Outcome::Different(_)) =
                self.at(url, self.trial.committed_revision).await
            {
                return outcome;
            }
            // The newest hash shows why: etcd 3.4 closes the connection instead of reporting an error. It is also the
            // only one that etcd computes anew at its compact revision.
            match self.at(url, 0).await {
                Outcome::Behind => R::sleep(LAG_INTERVAL).await,
                outcome => return outcome,
            }
        }
        Outcome::Behind
    }

    /// Compares the hashes at `revision`; 0 is the member's newest.
    async fn at(&self, url: &str, revision: i64) -> Outcome {
        let request = format!("{{\"revision\":{revision}}}\n");
        let response =
            timeout::<R, _>(HASH_TIMEOUT, pages::get_with(self.net, url, HASH_PATH, &request)).await;
        let Some(Ok(Response { cluster_id, body, .. })) = response else { return Outcome::Absent };
        let json = serde_json::from_slice::<Value>(&body).unwrap_or_default();
        let newest = match json["header"]["revision"].as_i64() {
            Some(newest) if cluster_id.is_none_or(|id| id == self.cluster_id) => newest,
            // Etched sends no text with its 404.
            None if !body.is_empty() => return Outcome::Incomparable("does not offer it on its peer port"),
            _ => return Outcome::Absent,
        };
        // etcd leaves out zeros.
        let (found, compacted) =
            (json["hash"].as_u64().unwrap_or(0), json["compact_revision"].as_i64().unwrap_or(0));
        let (trial, revision) = (self.trial.clone(), if revision == 0 { newest } else { revision });
        match R::spawn_blocking("rehearsal", move || trial.etcd_hash(compacted, revision)).await {
            Ok(Some(hash)) if u64::from(hash) != found => {
                Outcome::Different(format!("HashKV at revision {revision} is {found} there and {hash} here"))
            }
            _ if newest < self.trial.committed_revision => Outcome::Behind,
            Ok(Some(_)) => Outcome::Same,
            _ => Outcome::Incomparable("has compacted the history that this needs"),
        }
    }
}
