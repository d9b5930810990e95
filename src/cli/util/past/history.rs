//! `etched util history`: who has changed a key or a prefix, and when.

use std::num::NonZeroU32;

use serde_json::{Value, json};

use super::selection::{Keys, Point};
use super::testimony::ask_all;
use crate::backup::archive::past_writes;
use crate::cli::util::backup;
use crate::cli::util::client::add_variables;
use crate::cli::util::flags::Given;
use crate::cli::util::host::UtilHost;
use crate::cli::util::link::Link;
use crate::cli::util::report::{aligned, count, is_json, printable};
use crate::runtime::{Runtime, WallTime};
use crate::state::insight::history::{Inquiry, cause_name};
use crate::state::insight::pb::{HistoryRequest, HistoryResponse, Write};
use crate::types::KeyRange;

/// The bounds that `--since` and `--until` set.
type Bounds = [Option<Point>; 2];

fn bounds<R: Runtime>(given: &Given) -> Result<Bounds, String> {
    match [Point::of::<R>(given, "since")?, Point::of::<R>(given, "until")?] {
        [Some(Point::Revision(since)), Some(Point::Revision(until))]
        | [Some(Point::Time(since)), Some(Point::Time(until))]
            if since > until =>
        {
            Err("--since is later than --until; swap them".to_owned())
        }
        bounds => Ok(bounds),
    }
}

/// The text to print. Errors: one line with the remedy.
pub(in crate::cli::util) async fn run<H: UtilHost>(host: &H, mut given: Given) -> Result<String, String> {
    add_variables(host, &mut given);
    let (keys, bounds, is_json) = (Keys::of(&given)?, bounds::<H::Runtime>(&given)?, is_json(&given)?);
    let KeyRange { key, range_end } = keys.range();
    let [first_revision, last_revision] = bounds.map(|point| point.and_then(Point::revision).unwrap_or(0));
    let limit = given.parsed::<NonZeroU32>("limit", "a positive integer")?.map_or(0, u32::from);
    let deletes_only = given.is_on("deletes")?;
    let request = HistoryRequest {
        key,
        range_end,
        first_revision,
        last_revision,
        deletes_only,
        limit,
        times_ms: Vec::new(),
    };
    let mut inquiry = Inquiry::new(&request).map_err(|error| format!("--{error}"))?;
    let (archive, mut cluster_id) = (backup::named_by_flag(host, &given)?, backup::cluster_id(&given)?);
    let mut found = HistoryResponse { first_revision: i64::MAX, ..HistoryResponse::default() };
    let mut is_complete = false;
    if archive.is_none() || given.text("endpoints").or(given.text("discovery-srv")).is_some() {
        (found, is_complete) = ask_cluster(&Link::open(host, &given).await?, request, bounds).await?;
        cluster_id = cluster_id.or(found.header.map(|header| header.cluster_id));
    }
    if let Some(archive) = archive.filter(|_| !is_complete && !found.more) {
        let _progress = host.progress("replaying the backup", None);
        let [since, until] = bounds.map(|point| point.and_then(Point::time_ms));
        inquiry.revisions = first_revision..=(found.first_revision - 1).min(*inquiry.revisions.end());
        let times = since.unwrap_or(i64::MIN)..=until.unwrap_or(i64::MAX);
        let past = past_writes(&archive, cluster_id, &inquiry, times).await?;
        found.first_revision = past.first_revision.unwrap_or(i64::MAX).min(found.first_revision);
        found.writes.splice(..0, past.writes);
        found.more = found.writes.drain(..found.writes.len().saturating_sub(inquiry.limit)).count() > 0;
    }
    Ok(if is_json { format!("{}\n", json(&found)) } else { text(&found, is_complete, keys.hint()) })
}

/// Also returns whether nothing that was asked for is compacted. Where a time has no exact revision, it lists more.
async fn ask_cluster<R: Runtime>(
    link: &Link<R>,
    mut request: HistoryRequest,
    bounds: Bounds,
) -> Result<(HistoryResponse, bool), String> {
    let [since, until] = bounds.map(|point| point.and_then(Point::time_ms));
    if since.or(until).is_some() {
        // The first key alone is enough for that, and is quick to look at.
        let times_ms = vec![since.unwrap_or(0), until.unwrap_or(0)];
        let lookup = HistoryRequest { range_end: Default::default(), limit: 1, times_ms, ..request.clone() };
        if let [first, last] = ask_all(link, lookup).await?.moments[..] {
            request.first_revision = since.map_or(request.first_revision, |_| first.earliest + 1);
            request.last_revision = until.map_or(request.last_revision, |_| last.latest.max(1));
        }
    }
    let (first, found) = (request.first_revision, ask_all(link, request).await?);
    // The first write has revision 2.
    let is_complete = found.first_revision <= first.max(2);
    Ok((found, is_complete))
}

fn time_of(write: &Write) -> Option<String> {
    write.time_ms.map(|time_ms| WallTime::from_milliseconds(time_ms).to_string())
}

fn json(found: &HistoryResponse) -> Value {
    let name = |name: &str| (!name.is_empty()).then(|| printable(name));
    let row = |write: &Write| {
        json!({
            "revision": write.revision,
            "time": time_of(write),
            "user": name(&write.user),
            "member": name(&write.member),
            "cause": cause_name(write.cause()),
            "puts": write.puts,
            "deletes": write.deletes,
            "first_key": printable(&write.first_key),
        })
    };
    let writes = Value::from_iter(found.writes.iter().map(row));
    json!({ "writes": writes, "first_revision": found.first_revision, "more": found.more })
}

fn text(found: &HistoryResponse, is_complete: bool, hint: &str) -> String {
    let cells = |write: &Write| {
        let cause = cause_name(write.cause());
        let name = |name: &str| printable(if name.is_empty() { cause.map_or("?", |_| "-") } else { name });
        [
            time_of(write).map_or("?".to_owned(), |time| time.replace("000Z", "Z")),
            write.revision.to_string(),
            name(&write.user),
            name(&write.member),
            cause.unwrap_or("?").to_owned(),
            count(write.puts),
            count(write.deletes),
            printable(&write.first_key),
        ]
    };
    let heading =
        ["TIME", "REVISION", "USER", "MEMBER", "CAUSE", "PUTS", "DELETES", "FIRST KEY"].map(str::to_owned);
    let mut lines = match found.writes.is_empty() {
        true => vec![format!("No write was found.{hint}")],
        false => aligned(
            &Vec::from_iter([heading].into_iter().chain(found.writes.iter().map(cells))),
            &[0, 2, 3, 4, 7],
        ),
    };
    if found.more {
        lines.push("Older writes are left out; raise --limit, or use --until.".to_owned());
    } else if !is_complete && found.first_revision > 2 {
        let first = found.first_revision;
        lines.push(format!("The history begins at revision {first}. A continuous backup, with --backup, may reach further back."));
    }
    lines.join("\n") + "\n"
}
