//! `etched util backup status`, `verify` and `restore`: what a continuous backup holds, whether that restores, and a
//! data directory from it.

use super::flags::Given;
use super::host::UtilHost;
use super::{first_member, new_directory};
use crate::backup::archive::{
    Archive, Audit, RESIDENT_BYTES, Span, Target, audit, restore, status, unreadable_sections,
};
use crate::backup::snapshot::{Content, v2_of};
use crate::config::backup::{BackupUrl, read_keys, without_secrets};
use crate::runtime::WallTime;

const KEY_FILE: &str = "backup-key-file";
const CLUSTER_ID: &str = "cluster-id";
const AT: &str = "at";

/// Opens the backup that the arguments name.
pub(super) fn open<H: UtilHost>(host: &H, given: &Given, usage: &str) -> Result<Archive, String> {
    let [url] = &given.paths[..] else { return Err(format!("specify one URL: {usage}")) };
    open_url(host, given, url)
}

/// Opens the backup that `--backup` names.
pub(super) fn named_by_flag(host: &impl UtilHost, given: &Given) -> Result<Option<Archive>, String> {
    match (given.text("backup"), [KEY_FILE, CLUSTER_ID].into_iter().find(|name| given.text(name).is_some())) {
        (Some(url), _) => open_url(host, given, url).map(Some),
        (None, Some(name)) => Err(format!("--{name} needs --backup")),
        (None, None) => Ok(None),
    }
}

fn open_url<H: UtilHost>(host: &H, given: &Given, url: &str) -> Result<Archive, String> {
    let url = BackupUrl::parse(url)
        .map_err(|forms| format!("the URL must be {forms}, not {:?}", without_secrets(url)))?;
    if let BackupUrl::Directory(path) = &url
        && !host.is_dir(path)
    {
        return Err(format!("directory {} does not exist", path.display()));
    }
    let (key, other_keys) = read_keys::<H::Runtime>(given.text(KEY_FILE))?;
    Ok(Archive::new::<H::Runtime>(url.open(host, "restore")?, key).with_other_keys(other_keys))
}

/// The text to print. Errors: one line.
pub(super) async fn run_status(host: &impl UtilHost, given: Given) -> Result<String, String> {
    let archive = open(host, &given, "etched util backup status URL")?;
    let spans = status(&archive).await?;
    if spans.is_empty() {
        return Err("there is no complete backup here".to_owned());
    }
    let line = |Span { cluster_id, etcd_id, begin: (begin, first), end: (end, last) }| {
        let id = etcd_id.map_or(format!("{cluster_id:x}"), |id| format!("{id:x} (saved as {cluster_id:x})"));
        format!("cluster {id}: {begin} (revision {first}) to {end} (revision {last})\n")
    };
    let mut text: String = spans.into_iter().map(line).collect();
    if let count @ 1.. = unreadable_sections(&archive).await? {
        text += &format!("Base snapshots that need another --backup-key-file, and are not listed: {count}\n");
    }
    Ok(text)
}

/// The text to print. Errors: one line for each problem.
pub(super) async fn run_verify(host: &impl UtilHost, given: Given) -> Result<String, String> {
    let _progress = host.progress("replaying the backup", None);
    let audits = audit(&open(host, &given, "etched util backup verify URL")?, cluster_id(&given)?).await?;
    let is_good = audits.iter().all(|audit| audit.problems.is_empty());
    let mut lines = Vec::new();
    for Audit { history, revisions: (first, last), problems } in audits {
        let cluster = format!("cluster {:x}", history.cluster_id);
        if problems.is_empty() {
            lines.push(format!("{cluster}: revisions {first} to {last} restore"));
        }
        lines.extend(problems.iter().map(|problem| format!("{cluster} does not restore: {problem}")));
    }
    if is_good { Ok(lines.join("\n") + "\n") } else { Err(lines.join("\n")) }
}

pub(super) fn cluster_id(given: &Given) -> Result<Option<u64>, String> {
    let cluster_id = given.text(CLUSTER_ID).map(|id| {
        u64::from_str_radix(id, 16).map_err(|_| format!("--{CLUSTER_ID} must be hexadecimal, not {id:?}"))
    });
    cluster_id.transpose()
}

/// The text to print. Errors: one line for each problem.
pub(super) async fn run_restore(host: &impl UtilHost, mut given: Given) -> Result<String, String> {
    let target = given.text(AT).map_or(Ok(Target::Newest), target)?;
    let cluster_id = cluster_id(&given)?;
    let raise = new_directory::raise(&given, false)?;
    if let Some(text) = first_member::prepare(host, &mut given).await? {
        return Ok(text);
    }
    let options = new_directory::options(host, &given)?;
    let usage = "etched util backup restore URL --at=REVISION|TIME --data-dir=DIR";
    let archive = open(host, &given, usage)?;
    let progress = host.progress("replaying the backup", None);
    let (restored, doubts, values) = restore(&archive, cluster_id, target, RESIDENT_BYTES).await?;
    let mut text = format!(
        "Restored revision {} of cluster {:x}, its state since {}.\n",
        restored.view.revision(),
        restored.cluster_id,
        restored.time
    );
    text.extend(doubts.iter().map(|doubt| format!("{doubt}\n")));
    if restored.lacks_newest {
        text += "The backup has a newer part, which cannot be restored because its first base snapshot is \
                 not complete.\n";
    }
    let content = (Content::of(&restored.view), v2_of(&restored.view));
    drop((restored, progress));
    Ok(text + &new_directory::write(host, content, Some((&archive, values)), raise, &options).await?)
}

/// A revision or a time.
pub(super) fn target(text: &str) -> Result<Target, String> {
    let revision = text.parse().ok().filter(|revision| *revision > 0).map(Target::Revision);
    let time = || WallTime::parse(text).map(|time| Target::Time(time.milliseconds()));
    revision.or_else(time).ok_or_else(|| {
        format!("--{AT} must be a revision, or a time such as 2026-01-31T12:00:00Z, not {text:?}")
    })
}

#[cfg(test)]
mod tests {
    use futures_util::FutureExt;

    use super::*;
    use crate::cli::util::parser::given;

    #[test]
    fn targets_are_revisions_or_times() {
        assert_eq!(target("17"), Ok(Target::Revision(17)));
        assert_eq!(target("1970-01-01T00:00:01.5Z"), Ok(Target::Time(1500)));
        for bad in ["0", "-1", "yesterday", "2026-01-31"] {
            assert!(target(bad).expect_err("refused").contains(bad));
        }
    }

    #[test]
    fn bad_input_gets_one_line() {
        let error = |arguments: &[&str]| {
            run_status(&crate::os::OsHost, given("backup status", arguments))
                .now_or_never()
                .expect("no I/O")
                .expect_err("an error")
        };
        assert!(error(&[]).contains("URL"));
        assert!(error(&["/tmp"]).contains("file:///"));
        assert!(error(&["file:///no/such/directory"]).contains("/no/such/directory"));
    }
}
