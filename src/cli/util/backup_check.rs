//! `etched util backup check`: one exit code for "the last few minutes could be restored".

use std::time::Duration;

use super::backup::{cluster_id, open};
use super::client::{Client, add_variables, explain_all};
use super::flags::Given;
use super::host::UtilHost;
use crate::api::client::{CallError, OperatorClient};
use crate::backup::archive::{Archive, RESIDENT_BYTES, SKEW_MS, Span, Target, is_id_of, restore, status};
use crate::runtime::{Runtime, WallTime};
use crate::types::Error;

const MAX_AGE: Duration = Duration::from_secs(300);
const COMMAND_TIMEOUT: Duration = Duration::from_secs(5);
/// Time for the upload of the first write after a quiet period.
const GRACE: Duration = Duration::from_secs(3);

/// The running cluster.
#[derive(Clone, Copy)]
struct Live {
    id: u64,
    revision: i64,
    /// The number of applied log entries. Changes of users, leases and v2 keys leave the revision as it is.
    entries: u64,
}

/// The text to print. Errors: why the check has failed.
pub(super) async fn run<H: UtilHost>(host: &H, mut given: Given) -> Result<String, String> {
    let (max_age, chosen) = (given.duration("max-age")?.unwrap_or(MAX_AGE), cluster_id(&given)?);
    let archive = open(host, &given, "etched util backup check URL")?;
    add_variables(host, &mut given);
    let client = match given.text("endpoints").or(given.text("discovery-srv")) {
        Some(_) => Some(Client::new(host, &given, COMMAND_TIMEOUT).await?),
        None => None,
    };
    let _progress = host.progress("replaying the backup", None);
    let mut verdict = attempt(&archive, client.as_ref(), chosen, max_age).await;
    if client.is_some() && matches!(verdict, Ok(Err(_))) {
        H::Runtime::sleep(GRACE).await;
        verdict = attempt(&archive, client.as_ref(), chosen, max_age).await;
    }
    verdict.flatten().map(|text| format!("OK: {text}\n")).map_err(|text| format!("FAILED: {text}"))
}

/// The inner error is a backup that restores but is too old.
async fn attempt<R: Runtime>(
    archive: &Archive,
    client: Option<&Client<R>>,
    chosen: Option<u64>,
    max_age: Duration,
) -> Result<Result<String, String>, String> {
    let (now, mut live, mut saved_as) = (R::wall_time(), None, chosen);
    if let Some(client) = client {
        let cluster = ask(client).await?;
        (live, saved_as) = (Some(cluster), Some(backup_of(archive, cluster, chosen).await?));
    }
    let (restored, ..) = restore(archive, saved_as, Target::Newest, RESIDENT_BYTES).await?;
    let (id, revision, time) = (restored.cluster_id, restored.view.revision(), restored.time);
    if let Some(client) = client
        && let Live { revision: newest, .. } = ask(client).await?
        && newest < revision
    {
        return Ok(Err(format!(
            "the cluster is at revision {newest}, but backup {id:x} ends at {revision}, so it has another history"
        )));
    }
    let ends = format!("the backup of cluster {id:x} restores revision {revision}, its state at {time}");
    if live.is_some_and(|live| live.revision <= revision && live.entries <= restored.index + 1) {
        return Ok(Ok(format!("{ends}, which has all writes")));
    }
    let behind = live.map_or(String::new(), |live| match live.revision > revision {
        true => format!("; the cluster is at revision {}", live.revision),
        false => "; the cluster has later changes, such as of users or leases".to_owned(),
    });
    let milliseconds = |WallTime(nanos)| nanos / 1_000_000;
    if milliseconds(time) - milliseconds(R::wall_time()) > i128::from(SKEW_MS) {
        return Err(format!("{ends}, which is in the future; check the clocks{behind}"));
    }
    let age_ms = (milliseconds(now) - milliseconds(time)).max(0);
    let text = format!("{ends}, {} s ago{behind}", age_ms / 1000);
    Ok(if age_ms.cast_unsigned() <= max_age.as_millis() { Ok(text) } else { Err(text) })
}

/// The id under which `cluster` was saved last.
async fn backup_of(archive: &Archive, cluster: Live, chosen: Option<u64>) -> Result<u64, String> {
    let is_own = |span: &Span| {
        (is_id_of(span.cluster_id, cluster.id) || span.etcd_id == Some(cluster.id))
            && chosen.is_none_or(|id| span.cluster_id == id || span.etcd_id == Some(id))
    };
    let newest = status(archive).await?.into_iter().filter(is_own).max_by_key(|span| span.end.0.0);
    newest.map(|span| span.cluster_id).ok_or_else(|| {
        format!(
            "there is no backup of cluster {:x}, which serves --endpoints, that can be read here",
            cluster.id
        )
    })
}

/// The newest revision among the endpoints that have a leader.
async fn ask<R: Runtime>(client: &Client<R>) -> Result<Live, String> {
    let (mut answers, mut errors) = (Vec::new(), Vec::new());
    for url in &client.endpoints {
        let answer = async {
            let status =
                client.call(&client.dial(url).await?, Duration::ZERO, OperatorClient::status).await?;
            let header =
                status.header.filter(|_| status.leader != 0).ok_or(CallError::Known(Error::NoLeader))?;
            Ok(Live { id: header.cluster_id, revision: header.revision, entries: status.raft_applied_index })
        };
        match answer.await {
            Ok(live) => answers.push(live),
            Err(error) => errors.push(error),
        }
    }
    if answers.iter().any(|live| live.id != answers[0].id) {
        return Err("--endpoints lists members of different clusters".to_owned());
    }
    let newest = answers.into_iter().max_by_key(|live| live.entries);
    newest.ok_or_else(|| explain_all(client.endpoints.iter().zip(&errors)))
}
