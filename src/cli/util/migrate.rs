//! `etched util migrate`: a data directory from that of a stopped etcd.

use super::etcd_sources::{self, ETCD_WAL_DIR, IGNORE_LOG};
use super::flags::{Given, Takes};
use super::host::UtilHost;
use super::{migrated_members, new_directory};
use crate::backup::DEFAULT_BUMP;
use crate::types::Member;

const FLAGS: [(&str, Takes); 3] =
    [(migrated_members::FORCE, Takes::Switch), (ETCD_WAL_DIR, Takes::Value), (IGNORE_LOG, Takes::Switch)];

/// The text to print. Errors: one line for each problem.
pub(super) async fn run(host: &impl UtilHost, arguments: &[&str]) -> Result<String, String> {
    let mut given = Given::read(arguments, &new_directory::flags(&FLAGS))?;
    // Clients may go on where they were only if no write is missing.
    let bump = new_directory::bump(&given, if given.is_on(IGNORE_LOG)? { DEFAULT_BUMP } else { 0 })?;
    let etcd_sources::Choice { etcd, owner, report } = etcd_sources::choose(host, &given).await?;
    let members: Vec<Member> = etcd.cluster.members.iter().cloned().collect();
    let mut notes = migrated_members::complete(&mut given, &members, Some(owner))?;
    notes.extend(etcd.left_behind().map(|note| format!("Note: {note}.\n")));
    let options = new_directory::options(host, &given)?;
    Ok(report
        + &new_directory::write(host, etcd.content(host, &options.node)?, bump, &options).await?
        + &notes)
}
