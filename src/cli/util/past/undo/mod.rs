//! `etched util undo`: returns a key or a prefix to an earlier state, with ordinary writes.
//!
//! It keeps nothing between runs. A key that is already as wanted is left alone, so the same command resumes.

mod plan;
mod report;
mod source;
mod writer;

use std::io::Write;

use plan::{Choices, Plan};
use source::{Cursor, Goal, Source};
use writer::Writer;

use super::selection::{Keys, Point};
use crate::cli::util::client::add_variables;
use crate::cli::util::flags::Given;
use crate::cli::util::host::UtilHost;
use crate::cli::util::link::Link;
use crate::cli::util::report::{is_json, key_bytes, printable};
use crate::cli::util::{DumpError, backup};
use crate::runtime::Runtime;
use crate::types::KeyRange;

/// The flags for the other cluster, and those that they stand for. It gets none of this cluster's credentials.
const OTHER_CLUSTER: [(&str, &str); 5] = [
    ("to-endpoints", "endpoints"),
    ("to-user", "user"),
    ("to-cacert", "cacert"),
    ("to-cert", "cert"),
    ("to-key", "key"),
];

/// A valid command line.
struct Order {
    from: Keys,
    to: Keys,
    goal: Goal,
    choices: Choices,
    /// The flags of the other cluster.
    other: Option<Given>,
    is_confirmed: bool,
    is_json: bool,
}

impl Order {
    fn read<R: Runtime>(given: &Given) -> Result<Order, String> {
        let from = Keys::of(given)?;
        let name =
            given.text("to-prefix").map_or(Ok(from.name.clone()), |text| key_bytes("--to-prefix", text))?;
        if name.is_empty() || from.name.is_empty() {
            return Err("a prefix is empty; name the keys to undo, such as --prefix=/registry/".to_owned());
        }
        let other = other_cluster(given)?;
        let choices = Choices {
            overwrites: given.is_on("overwrite")?,
            drops_leases: given.is_on("without-lease")?,
            is_copy: other.is_some() || name != from.name,
            changes_cluster: other.is_some(),
        };
        let (to, goal) = (Keys { name, is_prefix: from.is_prefix }, goal::<R>(given)?);
        Ok(Order {
            from,
            to,
            goal,
            choices,
            other,
            is_confirmed: given.is_on("yes")?,
            is_json: is_json(given)?,
        })
    }
}

fn goal<R: Runtime>(given: &Given) -> Result<Goal, String> {
    match (Point::of::<R>(given, "at")?, given.text("revert")) {
        (Some(point), None) => Ok(Goal::At(point)),
        (None, Some(text)) => {
            let (first, last) = text.split_once('-').unwrap_or((text, text));
            let revisions = first
                .parse()
                .ok()
                .zip(last.parse().ok())
                .filter(|(first, last)| 2 <= *first && first <= last);
            let revert = revisions.map(|(first, last)| Goal::Revert(first, last));
            revert.ok_or_else(|| {
                format!("--revert must be a revision from 2 on, or a range such as 802-810, not {text:?}")
            })
        }
        _ => Err("specify either --at or --revert; the command history lists the revisions".to_owned()),
    }
}

fn other_cluster(given: &Given) -> Result<Option<Given>, String> {
    let mut other = Given::default();
    for (flag, name) in
        OTHER_CLUSTER.into_iter().chain(["dial-timeout", "command-timeout"].map(|name| (name, name)))
    {
        match given.text(flag) {
            Some(_) if flag != name && given.text("to-endpoints").is_none() => {
                return Err(format!("--{flag} needs --to-endpoints"));
            }
            Some(value) => other.set(name, value.to_owned()),
            None => {}
        }
    }
    Ok(given.text("to-endpoints").map(|_| other))
}

pub(in crate::cli::util) async fn run<H: UtilHost>(
    host: &H,
    mut given: Given,
    out: &mut impl Write,
) -> Result<(), DumpError> {
    add_variables(host, &mut given);
    let order = Order::read::<H::Runtime>(&given)?;
    let (archive, cluster_id) = (backup::named_by_flag(host, &given)?, backup::cluster_id(&given)?);
    let (link, range) = (Link::open(host, order.other.as_ref().unwrap_or(&given)).await?, order.from.range());
    // Before the replay of a backup, so that a wrong login does not wait for that.
    let seen = source::read(&link, &KeyRange::single(order.to.name.clone()), 0, 1).await?.revision;
    let (progress, origin) = (host.progress("comparing the keys", None), &mut None);
    let (source, mut past) = match (&archive, &order.other) {
        (Some(archive), _) => Source::backup(archive, cluster_id, &range, order.goal).await?,
        (None, Some(_)) => {
            Source::history(origin.insert(Link::open(host, &given).await?), &range, order.goal).await?
        }
        (None, None) => Source::history(&link, &range, order.goal).await?,
    };
    let (revision, mut doubts) = (past.revision, std::mem::take(&mut past.doubts));
    doubts.extend((revision == 1).then(|| "At revision 1, the cluster was still empty.".to_owned()));
    let (prefixes, choices) = ([order.from.name.clone(), order.to.name.clone()], order.choices);
    let present = Cursor::live(&link, order.to.range(), 0);
    let differences = plan::compare(past, present, prefixes.each_ref().map(|it| it.len()), choices).await?;
    let gone = plan::gone_leases(&link, &differences, choices).await?;
    let mut plan = Plan::new(differences, &gone, choices);
    drop(progress);
    if !order.is_json {
        let [from, to] = prefixes.each_ref().map(printable);
        let place = if archive.is_some() { "backup" } else { "history" };
        writeln!(
            out,
            "Keys from {from} at revision {revision} in the {place}, for {to} at revision {seen}:"
        )?;
        write!(out, "{}", report::preview(&plan, &prefixes[1], choices))?;
        doubts.iter().try_for_each(|doubt| writeln!(out, "{doubt}"))?;
        out.flush()?;
    }
    let mut writer = Writer { link: &link, source, prefixes, choices, seen, written: None };
    if order.is_confirmed {
        let _progress = host.progress("writing the keys", None);
        writer
            .run(&mut plan)
            .await
            .map_err(|error| interrupted(&error, order.goal, revision, writer.written))?;
    }
    let end = match (order.is_json, order.is_confirmed) {
        (true, _) => format!("{}\n", report::json(&plan, revision, order.is_confirmed, writer.written)),
        (false, true) => report::outcome(&plan, writer.written, order.from.hint()),
        (false, false) if plan.steps.is_empty() => {
            format!("There is nothing to write.{}\n", order.from.hint())
        }
        (false, false) => {
            format!("Nothing was written. To do so, run this with {} --yes.\n", pinned(order.goal, revision))
        }
    };
    Ok(out.write_all(end.as_bytes())?)
}

/// The flag for `goal` that means the same at any later time.
fn pinned(goal: Goal, revision: i64) -> String {
    match goal {
        Goal::At(_) => format!("--at={revision}"),
        Goal::Revert(first, last) if first == last => format!("--revert={first}"),
        Goal::Revert(first, last) => format!("--revert={first}-{last}"),
    }
}

fn interrupted(error: &str, goal: Goal, revision: i64, written: Option<(i64, i64)>) -> String {
    let done = written
        .map(|(first, last)| format!("; the revisions {first}-{last} were written"))
        .unwrap_or_default();
    format!("{error}{done}; to resume, run this again with {}", pinned(goal, revision))
}
