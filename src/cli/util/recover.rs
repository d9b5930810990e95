//! `etched util recover`: gets the data out of what a lost quorum or a damaged log has left.

use std::collections::{BTreeMap, BTreeSet};
use std::fmt::Display;

use super::flags::Given;
use super::host::UtilHost;
use super::new_directory::{self, DATA_DIR};
use super::survivors::{Survivors, open, read_all};
use crate::backup::DEFAULT_BUMP;
use crate::codec::command_of;
use crate::config::member_list;
use crate::node::{mended_log, migration, shell_word};
use crate::runtime::{Disk, Runtime};
use crate::types::LogEntry;
use crate::wal::{Repair, WalError, repair};
use crate::{checkpoint, wal};

const KEEP_UNCERTAIN: &str = "keep-uncertain";

/// The text to print. Errors: one line with the remedy.
pub(super) async fn run(host: &impl UtilHost, given: Given) -> Result<String, String> {
    let keeps_uncertain = given.is_on(KEEP_UNCERTAIN)?;
    match (&given.paths[..], given.text(DATA_DIR)) {
        ([], _) => Err("specify the surviving data directories: etched util recover DIR...".to_owned()),
        (paths @ [path], None) => {
            let repaired = repair_log(host, path).await?;
            let survivors =
                read_all(host, paths, keeps_uncertain).await.map_err(|error| format!("{repaired}{error}"))?;
            Ok(repaired + &compare(&survivors, paths, keeps_uncertain))
        }
        (paths, None) => Ok(compare(&read_all(host, paths, keeps_uncertain).await?, paths, keeps_uncertain)),
        (paths, Some(_)) => begin_anew(host, &given, paths).await,
    }
}

/// Removes the damaged end of a log.
async fn repair_log<H: UtilHost>(host: &H, shown: &str) -> Result<String, String> {
    let disk = open(host, shown)?;
    let locked = disk.lock("LOCK").await;
    locked.map_err(|error| format!("cannot lock {shown}: {error}; stop the member that uses it"))?;
    let mended = mended_log::<H::Runtime>(&disk, &disk.subdirectory(wal::DIRECTORY)).await;
    if let Some(mended) = mended.map_err(|error| error.to_string())? {
        mended.write(&disk).await.map_err(|error| format!("cannot write the log in {shown}: {error}"))?;
        return Ok(
            "Repaired the log. The corrupt part was no longer needed, so nothing is lost.\n".to_owned()
        );
    }
    let unread =
        |error: &dyn Display| format!("cannot read {shown}: {error}; nothing was changed, check the disk");
    let meta = checkpoint::peek_manifest::<H::Runtime>(&disk).await.map_err(|error| unread(&error))?;
    let saved = meta.map_or(0, |meta| meta.applied.index + 1);
    let mut intact =
        match wal::remains::read::<H::Runtime>(&disk, &disk.subdirectory(wal::DIRECTORY), saved).await {
            Ok(remains) => remains.entries,
            Err(error) if error.is_inconclusive() => return Err(unread(&error)),
            Err(_) => BTreeMap::new(),
        };
    let hopeless = |error: WalError| {
        format!("the log in {shown} cannot be repaired: {error}; replace this member or restore a backup")
    };
    let Repair { found, last } = match migration::repair(&disk).await.map_err(|error| error.to_string())? {
        Some(repair) => repair,
        None => match total_loss::<H::Runtime>(&disk).await.map_err(|error| unread(&error))? {
            Some(error) => return Err(hopeless(error)),
            None => match repair::<H::Runtime>(&disk).await {
                Err(error @ WalError::Missing { .. }) => {
                    return Ok(format!("The log cannot be repaired: {error}\n"));
                }
                repaired => repaired.map_err(hopeless)?,
            },
        },
    };
    if found.is_empty() {
        return Ok("The log is not corrupt. Nothing was changed.\n".to_owned());
    }
    let removed: String = found.iter().map(|error| format!("Truncated the log here: {error}\n")).collect();
    let outdated = list_outdated(intact.split_off(&last.map_or(0, |it| it.index + 1)));
    let last = last.map_or("none".to_owned(), |last| format!("{} of term {}", last.index, last.term));
    Ok(format!(
        "{removed}{outdated}Last entry now: {last}. Later entries may have been acknowledged to clients, so any \
         key may now have an older value.\n\
         If the other members are healthy, leave this member stopped instead.\n"
    ))
}

/// One line for each key that the `removed` entries put, as far as they are intact.
fn list_outdated(removed: BTreeMap<u64, LogEntry>) -> String {
    let mut keys = BTreeSet::new();
    for envelope in removed.values().filter_map(|entry| command_of(&entry.payload).ok().flatten()) {
        keys.extend(envelope.command.puts().into_iter().map(|put| put.key.clone()));
    }
    keys.iter().map(|key| format!("outdated: \"{}\"\n", key.escape_ascii())).collect()
}

/// The damage, if a repair would leave neither a log nor a checkpoint. Errors: the disk has failed to tell.
async fn total_loss<R: Runtime>(disk: &R::Disk) -> Result<Option<WalError>, String> {
    let error = match wal::scan::read::<R>(disk, &disk.subdirectory(wal::DIRECTORY), u64::MAX).await {
        Ok(_) => return Ok(None),
        Err(error) if error.is_inconclusive() => return Err(error.to_string()),
        Err(error) => error,
    };
    let leaves_nothing = match &error {
        WalError::Corrupt { file, offset: 0, .. } => wal::parse_segment_name(file) == Some(1),
        other => matches!(other, WalError::Deleted { newest: 0, .. }),
    };
    let main_file = checkpoint::main_file(disk).await.map_err(|error| error.to_string())?;
    Ok((leaves_nothing && main_file.is_none()).then_some(error))
}

/// What a salvage has lost, with one line for each key.
fn list_losses(survivors: &Survivors, keeps_uncertain: bool) -> String {
    let Some(losses) = &survivors.losses else { return String::new() };
    if losses.is_empty() {
        return "Files are corrupt, but all of the data has a good copy.\n".to_owned();
    }
    let mut lines = Vec::new();
    for (label, keys) in [("lost", &losses.lost), ("uncertain", &losses.uncertain)] {
        lines.extend(keys.iter().map(|key| format!("{label}: \"{}\"", key.escape_ascii())));
    }
    lines.push(format!(
        "Files are corrupt. Lost keys: {}. Uncertain keys: {}.",
        losses.lost.len(),
        losses.uncertain.len()
    ));
    lines.extend(losses.parts.iter().cloned());
    lines.extend((!losses.uncertain.is_empty()).then(|| match keeps_uncertain {
        true => "Uncertain keys keep their last known values, which may be outdated.".to_owned(),
        false => {
            format!("Uncertain keys may be outdated, so they are left out unless you add --{KEEP_UNCERTAIN}.")
        }
    }));
    lines.join("\n") + "\n"
}

/// One line for each directory, and what the newest may lack.
fn compare(survivors: &Survivors, paths: &[String], keeps_uncertain: bool) -> String {
    let mut text = list_losses(survivors, keeps_uncertain) + &survivors.list();
    let newest = &survivors.found[0].0;
    text += &format!("The newest is {newest}. {}\n", survivors.loss());
    let paths: Vec<String> =
        paths.iter().map(shell_word).chain(keeps_uncertain.then(|| format!("--{KEEP_UNCERTAIN}"))).collect();
    let own = survivors.own_member();
    text + &format!(
        "If the cluster cannot regain its quorum, stop all its members and create a new one, on one machine \
         only, with \
         'etched util recover {} --data-dir=NEW --name={} --initial-advertise-peer-urls={} --initial-cluster={}'.\n",
        paths.join(" "),
        shell_word(&own.name),
        shell_word(own.peer_urls.join(",")),
        shell_word(member_list::write(&own))
    )
}

/// Writes a data directory of a new cluster with the data of the newest log.
async fn begin_anew(host: &impl UtilHost, given: &Given, paths: &[String]) -> Result<String, String> {
    let options = new_directory::options(host, given)?;
    let keeps_uncertain = given.is_on(KEEP_UNCERTAIN)?;
    let survivors = read_all(host, paths, keeps_uncertain).await?;
    // Clients that have seen a lost revision must not see its number again with other data. No directory proves
    // that it is not an old copy.
    let bump = new_directory::bump(given, DEFAULT_BUMP)?;
    let written =
        new_directory::write(host, (survivors.newest().content(), survivors.newest().v2()), bump, &options)
            .await?;
    let losses = list_losses(&survivors, keeps_uncertain);
    Ok(format!("{losses}Data of {}. {}\n{written}", survivors.found[0].0, survivors.loss()))
}

#[cfg(test)]
mod tests;
