//! `etched util recover`: gets the data out of what a lost quorum or a damaged log has left.

mod truncate;

use super::flags::Given;
use super::host::UtilHost;
use super::new_directory::{self, DATA_DIR};
use super::survivors::{Survivors, open, read_all};
use crate::config::member_list;
use crate::node::{shell_path, shell_word};

const KEEP_UNCERTAIN: &str = "keep-uncertain";
const TRUNCATE_LOG: &str = "truncate-log";

/// The text to print. Errors: one line with the remedy.
pub(super) async fn run<H: UtilHost>(host: &H, given: Given) -> Result<String, String> {
    let (keeps_uncertain, truncates) = (given.is_on(KEEP_UNCERTAIN)?, given.is_on(TRUNCATE_LOG)?);
    let truncated = match (&given.paths[..], new_directory::any_flag(&given)) {
        ([], _) => {
            return Err("specify the surviving data directories: etched util recover DIR...".to_owned());
        }
        ([path], None) if truncates => truncate::run::<H::Runtime>(&open(host, path)?, path).await?,
        _ if truncates => {
            return Err(format!(
                "--{TRUNCATE_LOG} changes one directory in place; specify only that, or remove the flag"
            ));
        }
        (_, None) => String::new(),
        (paths, Some(_)) if given.text(DATA_DIR).is_some() => return begin_anew(host, &given, paths).await,
        (_, Some(flag)) => {
            return Err(format!("--{flag} describes a new directory; name that with --{DATA_DIR}"));
        }
    };
    let survivors = read_all(host, &given.paths, keeps_uncertain).await;
    let survivors = survivors.map_err(|error| format!("{truncated}{error}"))?;
    Ok(truncated + &compare(&survivors, &given.paths, keeps_uncertain))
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
        paths.iter().map(shell_path).chain(keeps_uncertain.then(|| format!("--{KEEP_UNCERTAIN}"))).collect();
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
    let raise = new_directory::raise(given, false)?;
    let mut content = survivors.newest().content();
    if survivors.has_losses() {
        // A retry must not be told that its write is there if it is among the losses.
        content.retries.clear();
    }
    let written =
        new_directory::write(host, (content, survivors.newest().v2()), None, raise, &options).await?;
    let losses = list_losses(&survivors, keeps_uncertain);
    Ok(format!("{losses}Data of {}. {}\n{written}", survivors.found[0].0, survivors.loss()))
}

#[cfg(test)]
mod tests;
