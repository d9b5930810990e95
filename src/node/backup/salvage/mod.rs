//! Puts one state together from all that is intact in the damaged data directories of a cluster.
//!
//! Any checkpoint can be the base, any log can supply a committed entry, and any copy of a value will do. What all
//! directories lack is listed as lost. A key whose latest change may be among the losses is *uncertain*.

mod base;
mod losses;
mod replay;
mod sources;

pub(crate) use losses::Losses;

use base::Base;
use replay::Replay;
use sources::Sources;

use super::survivor::Survivor;
use crate::node::OpenError;
use crate::runtime::Runtime;

pub(crate) struct Salvaged {
    pub survivor: Survivor,
    /// The position of the directory with the newest log.
    pub newest: usize,
    /// The members whose logs have their ends.
    pub witnesses: Vec<u64>,
    pub losses: Losses,
}

///  Uncertain keys are left out unless `keeps_uncertain`. Blocks.
pub(crate) async fn salvage<R: Runtime>(
    disks: &[R::Disk],
    keeps_uncertain: bool,
) -> Result<Salvaged, OpenError> {
    let sources = Sources::read::<R>(disks).await?;
    let (newest, log) = (sources.newest(), sources.merged_log());
    let own = &sources.directories[newest];
    let end = own.last().map_or(0, |last| last.index + 1);
    let base = Base::best(
        &sources,
        |next| log.range(next..).count() as u64 == end.saturating_sub(next),
        log.contains_key(&0),
    );
    let no_base = || OpenError::Damaged("no manifest is intact, and no log is complete".to_owned());
    let mut replay = Replay::new(base.ok_or_else(no_base)?, &sources);
    log.range(replay.next_index()..).try_for_each(|(_, entry)| replay.apply(entry))?;
    replay.skip_to(end);
    let witnesses: Vec<u64> =
        sources.directories.iter().filter(|it| it.log.has_end).map(|it| it.member_id).collect();
    if witnesses.is_empty() {
        replay.lose_entries(&format!("Any log entries from {end} on"));
    }
    let (state, losses) = replay.finish(keeps_uncertain)?;
    let survivor = Survivor { member_id: own.member_id, cluster_id: own.cluster_id, last: own.last(), state };
    Ok(Salvaged { survivor, newest, witnesses, losses })
}
