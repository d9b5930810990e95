//! The data of a stopped member, for offline commands. They accept more than a start does: the identity may be lost, and
//! the log may be empty.

use super::inventory::{Contents, Inventory};
use super::survey::{Survey, survey};
use crate::legacy::{
    self,
    format_1::{self, Whole},
};
use crate::node::advice::Damage;
use crate::runtime::Runtime;
use crate::state::{Logged, State};
use crate::store::codec::{CodecError, logged_in};
use crate::types::OpenError;

/// Surveys the locked folder `disk`. Errors: also a format that no offline command may read or change.
pub(crate) async fn survey_stopped<R: Runtime>(disk: &R::Disk) -> Result<Survey, OpenError> {
    let found = Box::pin(survey::<R>(disk, None)).await?;
    let Inventory { path, contents } = &found.inventory;
    match contents {
        Contents::HalfMigrated { .. } => Err(format_1::interrupted_migration(path)),
        Contents::Current(files) if let Some(Err(error @ CodecError::Version { .. })) = &files.identity => {
            Err(Damage::of(path).identity(error))
        }
        // The files may be intact, so no command may give up a part of them.
        Contents::Current(files)
            if let Err(error) = &files.checkpoint.applied
                && error.is_inconclusive() =>
        {
            Err(Damage::of(path).checkpoint(error, None))
        }
        _ => Ok(found),
    }
}

/// The state in the locked folder `disk` after its whole log. Changes nothing.
pub(crate) async fn read_whole<R: Runtime>(disk: &R::Disk) -> Result<Whole, OpenError> {
    let Survey { inventory: Inventory { path, contents }, data } = survey_stopped::<R>(disk).await?;
    let files = match (contents, data.format_1) {
        (Contents::Current(files), _) => files,
        (Contents::Format1(Err(refusal)), _) => return Err(refusal),
        (_, old) => return format_1::read_whole(disk, *old.expect("it has format 1 and is intact")).await,
    };
    let damage = Damage::of(&path);
    let fault = files.checkpoint.applied.as_ref().err().map(|error| damage.checkpoint(error, None));
    if let Some(refusal) = fault.or_else(|| files.missing_entries(&damage)) {
        return Err(refusal);
    }
    let loaded = legacy::peek_state::<R>(disk).await.map_err(|error| damage.checkpoint(&error, None))?;
    let applied = loaded.as_ref().map(|loaded| loaded.applied);
    let mut state = loaded.map_or_else(State::new, |loaded| loaded.state);
    for entry in &data.entries {
        let failed = |error: &dyn std::fmt::Display| {
            OpenError::Damaged(format!(
                "log entry {} in {path} cannot be applied: {error}",
                entry.position.index
            ))
        };
        match logged_in(&entry.payload).map_err(|error| failed(&error))? {
            Some(Logged::V3(envelope)) => drop(state.try_apply(&envelope).map_err(|unread| failed(&unread))?),
            Some(Logged::V2(_, command)) => drop(state.apply_v2(&command)),
            None => {}
        }
    }
    let identity = files.identity.and_then(Result::ok);
    let (member_id, cluster_id) = identity.map_or((0, 0), |it| (it.member_id, it.cluster_id));
    Ok(Whole { member_id, cluster_id, last: files.log.ok().and_then(|log| log.last).max(applied), state })
}
