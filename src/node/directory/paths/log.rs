//! Finds a member's log. `--wal-dir` names it, as in etcd. `member/wal` is then a link to it, for starts without the
//! flag.

use std::io;
use std::path::{Path, PathBuf};

use super::files::{Files, word};
use super::layout::Layout;
use super::owner::{self, Relation};
use crate::runtime::FileSystem;
use crate::store::wal;

/// The log's folder if it is outside the data directory. Errors: the log is missing or ambiguous, or is not this
/// member's alone.
pub fn locate(layout: &Layout<impl FileSystem>, wal_dir: Option<&Path>) -> Result<Option<PathBuf>, String> {
    let (files, link) = (&layout.files, layout.root().join(wal::DIRECTORY));
    let linked = files.resolve(&link);
    let Some(given) = wal_dir.filter(|given| !is_inside(layout, given)) else {
        if is_inside(layout, &linked) {
            return Ok(None);
        }
        return check_linked(layout, &link, &linked, false).map(|()| Some(linked));
    };
    let named = files.resolve(given);
    if is_inside(layout, &named) {
        return locate(layout, None);
    } else if named == linked {
        check_linked(layout, &link, &linked, true)?;
    } else if layout.has_member() {
        check_change(layout, &link, &named)?;
        check_owner(layout, &link, &named, true)?;
    } else {
        check_unused(layout, &named)?;
    }
    Ok(Some(files.host.absolute(given).unwrap_or(named)))
}

/// Whether `path` is one of the two names that the log has in the data directory.
fn is_inside(layout: &Layout<impl FileSystem>, path: &Path) -> bool {
    let files = &layout.files;
    let parent = files.host.absolute(path).ok().and_then(|path| path.parent().map(|it| files.resolve(it)));
    let is_parent = |folder: &&PathBuf| Some(files.resolve(folder)) == parent;
    path.ends_with(wal::DIRECTORY) && [&layout.top, &layout.member].iter().any(is_parent)
}

/// The log is where it was at the last start.
fn check_linked(
    layout: &Layout<impl FileSystem>,
    link: &Path,
    log: &Path,
    is_named: bool,
) -> Result<(), String> {
    if let Err(error) = layout.files.read_folder(log)
        && layout.has_member()
    {
        return Err(format!(
            "cannot open the log {} of data directory {}: {error}; is its disk mounted? If the log was \
             moved, specify it with --wal-dir, or for etched util point the link {} at it; if it is lost, \
             run 'mkdir -p {}' and restart for further advice",
            log.display(),
            layout.top.display(),
            link.display(),
            word(log)
        ));
    }
    check_owner(layout, link, log, is_named)
}

fn check_owner(
    layout: &Layout<impl FileSystem>,
    link: &Path,
    log: &Path,
    is_named: bool,
) -> Result<(), String> {
    let (files, top, shown) = (&layout.files, layout.top.display(), log.display());
    let copy = format!(
        "a copy needs its own log: while the original is stopped, run \
         'cp -a {} NEW && ln -sfn \"$(realpath NEW)\" {}', and pass --wal-dir=NEW or no --wal-dir",
        word(log),
        word(link)
    );
    match owner::relation(layout, log) {
        Relation::UsedBy(user) => {
            Err(format!("the log {shown} belongs to {}, not to {top}; {copy}", user.display()))
        }
        Relation::Foreign if files.has_log(log) => Err(format!(
            "{shown} contains the log of another member; specify the log of {top} with --wal-dir"
        )),
        Relation::OfOriginal if files.has_log(log) && !is_named => Err(format!(
            "data directory {top} is a copy, but {shown} is the log of its original; if the original is \
             permanently lost, start once with --wal-dir={}; otherwise {copy}",
            word(log)
        )),
        _ => Ok(()),
    }
}

/// `--wal-dir` names another folder than `link`: the log was moved or copied there.
fn check_change(layout: &Layout<impl FileSystem>, link: &Path, named: &Path) -> Result<(), String> {
    let files = &layout.files;
    let linked = files.resolve(link);
    let is_inside = is_inside(layout, &linked);
    let is_own = files.has_log(&linked) && (is_inside || owner::relation(layout, &linked) == Relation::Own);
    let (shown, from, to) = (named.display(), word(&linked), word(named));
    if !files.has_log(named) {
        let advice = match (is_own, files.has_log(&linked)) {
            (true, _) => {
                format!("remove the flag, or move the log with 'mkdir -p {to} && mv {from}/*.* {to}'")
            }
            (_, true) => {
                format!("copy the log of the stopped original with 'mkdir -p {to} && cp -a {from}/*.* {to}'")
            }
            _ => "specify the directory that contains the log".to_owned(),
        };
        let linked = linked.display();
        return Err(format!(
            "--wal-dir: {shown} has no log (is its disk mounted?), and the last start used {linked}; {advice}"
        ));
    }
    if is_own && (is_inside || !is_copy(files, &linked, named)) {
        return Err(format!(
            "--wal-dir: {shown} has a log, but this member's is in {}; remove the flag, or if {shown} is a current copy \
             of it, run {}",
            linked.display(),
            files.move_aside(&[link.to_path_buf()], &layout.top)
        ));
    }
    Ok(())
}

/// Whether `copy` has all of `log`. The owner's record does not count: an interrupted start may have rewritten it.
fn is_copy(files: &Files<impl FileSystem>, log: &Path, copy: &Path) -> bool {
    mutant!(OwnerRecordCompared => return files.is_contained(log, copy));
    let has = |path: &PathBuf| files.is_contained(path, &copy.join(path.file_name().unwrap_or_default()));
    files.log_files(log).iter().all(has)
}

/// A new member is about to begin its log in `named`.
fn check_unused(layout: &Layout<impl FileSystem>, named: &Path) -> Result<(), String> {
    let (files, top, shown) = (&layout.files, layout.top.display(), named.display());
    match owner::relation(layout, named) {
        _ if !files.has_log(named) => Ok(()),
        Relation::UsedBy(user) => Err(format!(
            "--wal-dir: {shown} contains the log of another member, {}; specify a different directory",
            user.display()
        )),
        _ => Err(format!(
            "--wal-dir: {shown} contains the log of another member, since {top} has no data (is its disk \
             mounted?); specify a different directory, or if that member is permanently lost, run {}",
            files.move_aside(&files.log_files(named), named)
        )),
    }
}

/// Makes `log` the log of the folder `member`.
pub fn attach(files: &Files<impl FileSystem>, member: &Path, log: &Path) -> io::Result<()> {
    owner::record(files, member, log)?;
    let link = member.join(wal::DIRECTORY);
    if files.is_same(&link, log) { Ok(()) } else { files.link(&link, log) }
}
