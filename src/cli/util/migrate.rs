//! `etched util migrate`: a data directory from that of a stopped etcd.

use super::etcd_sources::{self, IGNORE_LOG};
use super::flags::Given;
use super::host::UtilHost;
use super::{migrated_members, new_directory};
use crate::config::v2::{DISCARD_FLAG, ENABLE_FLAG, V2Options};
use crate::embed::takeover::v2::choose_v2;
use crate::types::Member;

/// The text to print. Errors: one line for each problem.
pub(super) async fn run(host: &impl UtilHost, mut given: Given) -> Result<String, String> {
    let progress = host.progress("reading etcd's data", None);
    let etcd_sources::Choice { mut etcd, owner, is_quorum, mut report } =
        etcd_sources::choose(host, &given).await?;
    let members: Vec<Member> = etcd.cluster.members.iter().cloned().collect();
    let mut notes = migrated_members::complete(&mut given, &members, owner)?;
    // The new directory takes the data in any case. Whether it is served is decided when the member starts.
    let is_enabled = given.is_on(ENABLE_FLAG)? || etcd.v2().is_ok_and(|store| store.summary().is_some());
    let discarded = choose_v2(&mut etcd, V2Options { is_enabled, discards: given.is_on(DISCARD_FLAG)? })?;
    notes.extend(etcd.left_behind().into_iter().chain(discarded).map(|note| format!("Note: {note}.\n")));
    let options = new_directory::options(host, &given)?;
    // Members with different data reject each other. So if each has its own, a quorum of them proves it complete.
    let is_proven = is_quorum || migrated_members::is_one_of_all(&options.node, &members, owner);
    if !is_proven {
        report += "This is the directory of one of several voters, so it may lack acknowledged writes.\n";
    }
    // Clients may go on where they were only if no write is missing. An unused directory has an older snapshot.
    let raise = new_directory::raise(&given, is_proven && !etcd.is_unused() && !given.is_on(IGNORE_LOG)?)?;
    let content = (etcd.content(host, &options.node)?, etcd.v2()?.clone());
    drop(progress);
    Ok(report + &new_directory::write(host, content, None, raise, &options).await? + &notes)
}
