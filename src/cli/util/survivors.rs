//! The directories of stopped members, and which of them has the newest log.

use std::path::Path;

use super::host::UtilHost;
use crate::node::directory::paths::stopped_member;
use crate::node::{InitialMember, Losses, OpenError, Salvaged, Survivor, salvage};
use crate::runtime::DiskOf;
use crate::types::{Member, Raise};

/// The data directory of a member.
pub(super) fn open<H: UtilHost>(host: &H, path: &str) -> Result<DiskOf<H>, String> {
    host.directory(&stopped_member(host, Path::new(path))?)
        .map_err(|error| format!("cannot open {path}: {error}"))
}

/// The members that are left, the one with the newest log first.
pub(super) struct Survivors {
    /// Invariant: not empty, and of one cluster.
    pub(super) found: Vec<(String, Survivor)>,
    /// The members whose logs are known to their ends.
    witnesses: Vec<u64>,
    /// Set if a directory is damaged. `found` then has only the state that was salvaged from all of them.
    pub(super) losses: Option<Losses>,
}

impl Survivors {
    pub(super) fn newest(&self) -> &Survivor {
        &self.found[0].1
    }

    /// The member with the newest log, with placeholders for what its data does not tell.
    pub(super) fn own_member(&self) -> InitialMember {
        let (members, id) = (self.newest().members(), self.newest().member_id);
        let own = members.iter().find(|member| member.id == id || id == 0 && members.len() == 1);
        InitialMember {
            name: own.filter(|own| own.is_started()).map_or("NAME", |own| &own.name).to_owned(),
            peer_urls: own.map_or_else(|| vec!["URL".to_owned()], |own| own.peer_urls.clone()),
        }
    }

    /// One line for each directory.
    pub(super) fn list(&self) -> String {
        let mut text = String::new();
        for (path, survivor) in &self.found {
            let last = survivor.last.map_or("no log entry".to_owned(), |last| {
                format!("last log entry {} of term {}", last.index, last.term)
            });
            let (id, revision) = (survivor.member_id, survivor.revision());
            text += &format!("{path}: member {id:x}, {last}, revision {revision}\n");
        }
        text
    }

    /// The number of voters that are here, and of all.
    fn voters(&self) -> (usize, usize) {
        let members = self.newest().members();
        let voters: Vec<_> = members.iter().filter(|member| !member.is_learner).collect();
        let is_here = |id: u64| self.witnesses.contains(&id);
        (voters.iter().filter(|member| is_here(member.id)).count(), voters.len())
    }

    pub(super) fn are_quorum(&self) -> bool {
        let (here, voters) = self.voters();
        here > voters / 2 || self.newest().members().len() == 1 && self.newest().member_id == 0
    }

    pub(super) fn has_losses(&self) -> bool {
        self.losses.as_ref().is_some_and(|losses| !losses.is_empty())
    }

    /// What the newest log may lack.
    pub(super) fn loss(&self) -> String {
        let (here, voters) = self.voters();
        if self.has_losses() && (self.are_quorum() || voters == 1) {
            return "It lacks what is listed above.".to_owned();
        }
        if self.are_quorum() {
            return "These members form a quorum, so it has every acknowledged write, unless a directory is \
                    an old copy or its log was truncated."
                .to_owned();
        }
        format!(
            "Only {here} of {voters} voters are present, so all writes that only the others received are lost."
        )
    }
}

/// Salvages the directories if one is damaged. See [`salvage`] for `keeps_uncertain`.
pub(super) async fn read_all<H: UtilHost>(
    host: &H,
    paths: &[String],
    keeps_uncertain: bool,
) -> Result<Survivors, String> {
    let _progress = host.progress("reading and verifying the data", None);
    let (mut found, mut damage) = (Vec::new(), None);
    for path in paths {
        match Survivor::read::<H::Runtime>(&open(host, path)?).await {
            Ok(survivor) => found.push((path.clone(), survivor)),
            Err(error @ OpenError::Damaged(_)) => damage = damage.or(Some(error)),
            Err(error) => return Err(error.to_string()),
        }
    }
    check_one_history(&found)?;
    let damage = match damage {
        Some(damage) => {
            drop(found);
            damage
        }
        None => {
            let survivors = ranked(found)?;
            let Err(damage) = survivors.newest().verify_values() else { return Ok(survivors) };
            damage
        }
    };
    let disks = paths.iter().map(|path| open(host, path)).collect::<Result<Vec<_>, _>>()?;
    let salvaged = Box::pin(salvage::<H::Runtime>(&disks, keeps_uncertain)).await;
    let Salvaged { survivor, newest, witnesses, losses } = salvaged.map_err(|why| match why.to_string() {
        why if why == damage.to_string() => why,
        why => format!("nothing can be salvaged ({why}): {damage}"),
    })?;
    Ok(Survivors { found: vec![(paths[newest].clone(), survivor)], witnesses, losses: Some(losses) })
}

/// Logs can be compared only within one history. An earlier installation has the same IDs, and so does a member that
/// was forced to go on alone.
fn check_one_history(found: &[(String, Survivor)]) -> Result<(), String> {
    let pairs = found.iter().flat_map(|one| found.iter().map(move |other| (one, other)));
    for ((path, one), (other_path, other)) in
        pairs.filter(|(one, other)| one.1.cluster_id == other.1.cluster_id)
    {
        let (members, others) = (one.members(), other.members());
        let is_unknown = |own: &Member| {
            others.iter().any(|it| it.id == own.id && it.directory != 0 && it.directory != own.directory)
        };
        let position = |survivor: &Survivor| survivor.last.map(|last| (last.term, last.index));
        let reason = if members.iter().filter(|own| own.directory != 0).any(is_unknown) {
            "they are from different installations"
        } else if Raise::is_foreign(one.revision(), other.revision()) && position(one) <= position(other) {
            "the first has gone on after a recovery that the second was no part of"
        } else {
            continue;
        };
        return Err(format!(
            "{path} (revision {}) and {other_path} (revision {}) have different histories, because {reason}; \
             specify only the directories of the one that you want",
            one.revision(),
            other.revision()
        ));
    }
    Ok(())
}

fn ranked(mut found: Vec<(String, Survivor)>) -> Result<Survivors, String> {
    // As in an election: the higher last term wins, then the longer log.
    found.sort_by_key(|(_, survivor)| std::cmp::Reverse(survivor.last.map(|last| (last.term, last.index))));
    let mut clusters = found.iter().map(|(path, it)| (path, it.cluster_id)).filter(|(_, id)| *id != 0);
    if let Some((first, cluster)) = clusters.next()
        && let Some((path, other)) = clusters.find(|(_, other)| *other != cluster)
    {
        return Err(format!(
            "{first} belongs to cluster {cluster:x} and {path} to {other:x}; specify directories from a \
             single cluster"
        ));
    }
    if found[0].1.last.is_none() {
        return Err(format!(
            "{} has no data; specify the directory of another member, or restore a backup",
            found[0].0
        ));
    }
    Ok(Survivors { witnesses: found.iter().map(|(_, it)| it.member_id).collect(), found, losses: None })
}
