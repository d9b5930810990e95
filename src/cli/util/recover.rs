//! `etched util recover`: gets the data out of what a lost quorum or a damaged log has left.

use std::path::Path;

use super::flags::Given;
use super::new_directory::{self, DATA_DIR};
use crate::backup::DEFAULT_BUMP;
use crate::node::Survivor;
use crate::os::{OsDisk, OsRuntime};
use crate::runtime::Disk;
use crate::wal::{Repair, repair};

/// The text to print. Errors: one line with the remedy.
pub(super) fn run(arguments: &[&str]) -> Result<String, String> {
    let given = Given::read(arguments, &new_directory::flags(&[]))?;
    match (&given.paths[..], given.text(DATA_DIR)) {
        ([], _) => Err("give the data directories that are left: etched util recover DIR...".to_owned()),
        ([path], None) => repair_log(path),
        (paths, None) => compare(&read_all(paths)?),
        (paths, Some(_)) => begin_anew(&given, paths),
    }
}

/// The data directory of a member.
fn open(path: &str) -> Result<OsDisk, String> {
    // Opening creates what is missing.
    if !Path::new(path).join("identity").is_file() {
        return Err(format!("{path} is no data directory of a member; give the value of its --data-dir"));
    }
    OsDisk::open(Path::new(path), true).map_err(|error| format!("cannot open {path}: {error}"))
}

/// Removes the damaged end of a log.
fn repair_log(shown: &str) -> Result<String, String> {
    let Repair { found, last } = new_directory::block_on(async {
        let disk = open(shown)?;
        let locked = disk.lock("LOCK").await;
        locked.map_err(|error| format!("cannot lock {shown}: {error}; stop the member that uses it"))?;
        repair::<OsRuntime>(&disk).await.map_err(|error| {
            format!("the log in {shown} cannot be repaired: {error}; replace this member or restore a backup")
        })
    })?;
    if found.is_empty() {
        return Ok("The log is intact. Nothing was changed.\n".to_owned());
    }
    let removed: String = found.iter().map(|error| format!("Removed from here on: {error}\n")).collect();
    let last = last.map_or("none".to_owned(), |last| format!("{} of term {}", last.index, last.term));
    Ok(format!(
        "{removed}Last entry now: {last}. Later entries may have been acknowledged to clients.\n\
         If the other members are healthy, leave this member stopped instead.\n"
    ))
}

/// The members that are left, the one with the newest log first.
struct Survivors {
    /// Invariant: not empty, and of one cluster.
    found: Vec<(String, Survivor)>,
}

impl Survivors {
    fn newest(&self) -> &Survivor {
        &self.found[0].1
    }

    /// What the newest log may lack.
    fn loss(&self) -> String {
        let members = self.newest().members();
        let voters: Vec<_> = members.iter().filter(|member| !member.is_learner).collect();
        let is_here = |id: u64| self.found.iter().any(|(_, survivor)| survivor.member_id == id);
        let (here, voters) = (voters.iter().filter(|member| is_here(member.id)).count(), voters.len());
        if here > voters / 2 {
            return "These are a quorum, so it has every acknowledged write, unless a directory is an old copy or its \
                    log was cut."
                .to_owned();
        }
        format!(
            "Only {here} of {voters} voters are here, so all writes that only the others have received are lost."
        )
    }
}

fn read_all(paths: &[String]) -> Result<Survivors, String> {
    let mut found = new_directory::block_on(async {
        let mut found = Vec::new();
        for path in paths {
            let survivor = Survivor::read::<OsRuntime>(&open(path)?).await;
            let survivor = survivor.map_err(|error| error.to_string())?;
            found.push((path.clone(), survivor));
        }
        Ok::<_, String>(found)
    })?;
    // As in an election: the higher last term wins, then the longer log.
    found.sort_by_key(|(_, survivor)| std::cmp::Reverse(survivor.last.map(|last| (last.term, last.index))));
    let cluster = found[0].1.cluster_id;
    if let Some((path, other)) = found.iter().find(|(_, survivor)| survivor.cluster_id != cluster) {
        let (first, other) = (&found[0].0, other.cluster_id);
        return Err(format!(
            "{first} belongs to cluster {cluster:x} and {path} to {other:x}; give those of one"
        ));
    }
    Ok(Survivors { found })
}

/// One line for each directory, and what the newest may lack.
fn compare(survivors: &Survivors) -> Result<String, String> {
    let mut text = String::new();
    for (path, survivor) in &survivors.found {
        let last = survivor.last.map_or("no log entry".to_owned(), |last| {
            format!("last log entry {} of term {}", last.index, last.term)
        });
        let (id, revision) = (survivor.member_id, survivor.revision());
        text += &format!("{path}: member {id:x}, {last}, revision {revision}\n");
    }
    let newest = &survivors.found[0].0;
    text += &format!("The newest is {newest}. {}\n", survivors.loss());
    text += "To begin a new cluster with its data, repeat the command with --data-dir=NEW_DIR and the usual \
             --name, --initial-advertise-peer-urls and --initial-cluster.\n";
    Ok(text)
}

/// Writes a data directory of a new cluster with the data of the newest log.
fn begin_anew(given: &Given, paths: &[String]) -> Result<String, String> {
    let options = new_directory::options(given)?;
    let survivors = read_all(paths)?;
    // Clients that have seen a lost revision must not see its number again with other data. No directory proves
    // that it is not an old copy.
    let bump = new_directory::bump(given, DEFAULT_BUMP)?;
    let written = new_directory::write(survivors.newest().content(), bump, &options)?;
    Ok(format!("Data of {}. {}\n{written}", survivors.found[0].0, survivors.loss()))
}

#[cfg(test)]
mod tests;
