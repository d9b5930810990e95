//! `etched util migrate`: a data directory from that of a stopped etcd.

use super::etcd_sources::{self, ETCD_WAL_DIR, IGNORE_LOG};
use super::flags::{Given, Takes};
use super::host::UtilHost;
use super::{migrated_members, new_directory};
use crate::backup::DEFAULT_BUMP;
use crate::config::v2::{DISCARD_FLAG, ENABLE_FLAG, V2Options};
use crate::embed::takeover::choose_v2;
use crate::types::Member;

const FLAGS: [(&str, Takes); 5] = [
    (migrated_members::FORCE, Takes::Switch),
    (ETCD_WAL_DIR, Takes::Value),
    (IGNORE_LOG, Takes::Switch),
    (ENABLE_FLAG, Takes::Switch),
    (DISCARD_FLAG, Takes::Switch),
];

/// The text to print. Errors: one line for each problem.
pub(super) async fn run(host: &impl UtilHost, arguments: &[&str]) -> Result<String, String> {
    let mut given = Given::read(arguments, &new_directory::flags(&FLAGS))?;
    // Clients may go on where they were only if no write is missing.
    let bump = new_directory::bump(&given, if given.is_on(IGNORE_LOG)? { DEFAULT_BUMP } else { 0 })?;
    let etcd_sources::Choice { mut etcd, owner, report } = etcd_sources::choose(host, &given).await?;
    let members: Vec<Member> = etcd.cluster.members.iter().cloned().collect();
    let mut notes = migrated_members::complete(&mut given, &members, Some(owner))?;
    // The new directory takes the data in any case. Whether it is served is decided when the member starts.
    let is_enabled = given.is_on(ENABLE_FLAG)? || etcd.v2().is_ok_and(|store| store.summary().is_some());
    let discarded = choose_v2(&mut etcd, V2Options { is_enabled, discards: given.is_on(DISCARD_FLAG)? })?;
    notes.extend(etcd.left_behind().into_iter().chain(discarded).map(|note| format!("Note: {note}.\n")));
    let options = new_directory::options(host, &given)?;
    Ok(report
        + &new_directory::write(
            host,
            (etcd.content(host, &options.node)?, etcd.v2()?.clone()),
            bump,
            &options,
        )
        .await?
        + &notes)
}
