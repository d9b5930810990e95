//! `etched util recover`: gets the data out of what a lost quorum or a damaged log has left.

use super::flags::Given;
use super::host::UtilHost;
use super::new_directory::{self, DATA_DIR};
use super::survivors::{Survivors, open, read_all};
use crate::backup::DEFAULT_BUMP;
use crate::config::member_list;
use crate::node::{migration, shell_word};
use crate::runtime::{Disk, Runtime};
use crate::wal::{Repair, WalError, repair};
use crate::{checkpoint, wal};

/// The text to print. Errors: one line with the remedy.
pub(super) async fn run(host: &impl UtilHost, arguments: &[&str]) -> Result<String, String> {
    let given = Given::read(arguments, &new_directory::flags(&[]))?;
    match (&given.paths[..], given.text(DATA_DIR)) {
        ([], _) => Err("specify the surviving data directories: etched util recover DIR...".to_owned()),
        (paths @ [path], None) => {
            let repaired = repair_log(host, path).await?;
            let survivors = read_all(host, paths).await.map_err(|error| format!("{repaired}{error}"))?;
            Ok(repaired + &compare(&survivors))
        }
        (paths, None) => Ok(compare(&read_all(host, paths).await?)),
        (paths, Some(_)) => begin_anew(host, &given, paths).await,
    }
}

/// Removes the damaged end of a log.
async fn repair_log<H: UtilHost>(host: &H, shown: &str) -> Result<String, String> {
    let disk = open(host, shown)?;
    let locked = disk.lock("LOCK").await;
    locked.map_err(|error| format!("cannot lock {shown}: {error}; stop the member that uses it"))?;
    let hopeless = |error: WalError| {
        format!("the log in {shown} cannot be repaired: {error}; replace this member or restore a backup")
    };
    let Repair { found, last } = match migration::repair(&disk).await.map_err(|error| error.to_string())? {
        Some(repair) => repair,
        None => match total_loss::<H::Runtime>(&disk).await {
            Some(error) => return Err(hopeless(error)),
            None => repair::<H::Runtime>(&disk).await.map_err(hopeless)?,
        },
    };
    if found.is_empty() {
        return Ok("The log is not corrupt. Nothing was changed.\n".to_owned());
    }
    let removed: String = found.iter().map(|error| format!("Truncated the log here: {error}\n")).collect();
    let last = last.map_or("none".to_owned(), |last| format!("{} of term {}", last.index, last.term));
    Ok(format!(
        "{removed}Last entry now: {last}. Later entries may have been acknowledged to clients.\n\
         If the other members are healthy, leave this member stopped instead.\n"
    ))
}

/// The damage, if a repair would leave neither a log nor a checkpoint.
async fn total_loss<R: Runtime>(disk: &R::Disk) -> Option<WalError> {
    let error = wal::scan::read::<R>(disk, &disk.subdirectory(wal::DIRECTORY), u64::MAX).await.err()?;
    let leaves_nothing = match &error {
        WalError::Corrupt { file, offset: 0, .. } => wal::parse_segment_name(file) == Some(1),
        other => matches!(other, WalError::Deleted { newest: 0, .. }),
    };
    (leaves_nothing && checkpoint::main_file(disk).await.is_none()).then_some(error)
}

/// One line for each directory, and what the newest may lack.
fn compare(survivors: &Survivors) -> String {
    let mut text = survivors.list();
    let newest = &survivors.found[0].0;
    text += &format!("The newest is {newest}. {}\n", survivors.loss());
    let paths: Vec<String> = survivors.found.iter().map(|(path, _)| shell_word(path)).collect();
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
    let survivors = read_all(host, paths).await?;
    // Clients that have seen a lost revision must not see its number again with other data. No directory proves
    // that it is not an old copy.
    let bump = new_directory::bump(given, DEFAULT_BUMP)?;
    let written =
        new_directory::write(host, (survivors.newest().content(), survivors.newest().v2()), bump, &options)
            .await?;
    Ok(format!("Data of {}. {}\n{written}", survivors.found[0].0, survivors.loss()))
}

#[cfg(test)]
mod tests;
