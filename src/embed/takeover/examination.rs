//! Reads the files of a stopped etcd, and refuses a start that cannot take them over.

use std::collections::BTreeSet;

use super::v2::choose_v2;
use super::{resources, rules};
use crate::config::takeover::{ABORT_FLAG, FLAG, TakeoverMode};
use crate::embed::host::Takeover;
use crate::etcd::files::EtcdDatabase;
use crate::etcd::import::{EtcdMember, ImportError, with_database};
use crate::node::directory::paths::EtcdFiles;
use crate::node::jwt::Jwt;
use crate::runtime::{FileSystem, Runtime};
use crate::store::codec::takeover::{RECORD, Stage, Status};
use crate::types::Member;

/// The member and its first status. `record` is an endorsement.
pub(super) async fn examine<H: FileSystem>(
    files: &EtcdFiles<H>,
    start: &Takeover<'_, H::Runtime>,
    record: Option<Status>,
) -> Result<(EtcdMember, Status), String> {
    let (top, config) = (files.top.display(), &start.options.node);
    let (mut etcd, mut own) = read(files).await?;
    check_member(&etcd, start).map_err(|fault| format!("data directory {top} {fault}"))?;
    let needs_others = rules::has_other_voters(&own) && own.restored.is_none() && !config.force_new_cluster;
    if start.mode == TakeoverMode::Unasked && needs_others {
        let way_back = if files.is_barred() {
            format!(", or go back to etcd with --{ABORT_FLAG}")
        } else {
            String::new()
        };
        return Err(format!(
            "data directory {top} contains etcd data from a cluster of several members; add --{FLAG} to move that \
             cluster to Etched, one member at a time{way_back}"
        ));
    }
    if start.mode != TakeoverMode::Abort {
        // After the decision there is no way back for a member that cannot start.
        config.jwt.clone().map(Jwt::<H::Runtime>::open).transpose()?;
        choose_v2(&mut etcd, start.v2)?.iter().for_each(|note| tracing::warn!("{note}"));
        resources::check(files, &etcd, config).await?;
        etcd.left_behind().iter().for_each(|note| tracing::warn!("{note}"));
    }
    own.peer_urls.extend(start.intended.iter().flat_map(|member| member.peer_urls.clone()));
    own.stage = match start.mode {
        TakeoverMode::Asked if needs_others => Stage::Hosting { is_ready: false },
        mode => rules::free_stage(mode),
    };
    match record {
        None => Ok((etcd, own)),
        Some(record) if record.log == own.log => Ok((etcd, record)),
        Some(_) => Err(format!(
            "etcd has run on data directory {top} although it was fenced; if no member has completed the takeover, \
             remove {}",
            files.member.join(RECORD).display()
        )),
    }
}

/// The member, and its status if it is free to vote.
pub(super) async fn read<H: FileSystem>(files: &EtcdFiles<H>) -> Result<(EtcdMember, Status), String> {
    let files = files.clone();
    let read = H::Runtime::spawn_blocking("etcd's log", move || read_files(&files));
    let (etcd, restored) = read.await.map_err(|error| error.to_string())??;
    let peer_urls: BTreeSet<String> = etcd.cluster.peer_urls.clone();
    let own = Status {
        cluster_id: etcd.cluster_id,
        member_id: etcd.member_id,
        stage: Stage::NonVoting,
        is_provisional: false,
        log: etcd.end,
        commit: etcd.commit,
        sample: etcd.sample.clone(),
        restored,
        voters: etcd.cluster.voters.clone(),
        peer_urls,
    };
    Ok((etcd, own))
}

/// The member, and the hash of its data if it is a fresh restore for a cluster. Blocks.
fn read_files<H: FileSystem>(files: &EtcdFiles<H>) -> Result<(EtcdMember, Option<u64>), String> {
    let etcd = EtcdMember::read(files.host(), &files.snap, &files.log).map_err(|error| {
        let (ImportError::Database(line) | ImportError::Log(line)) = error;
        format!("{line}; replace this etcd member or restore a snapshot, then restart Etched")
    })?;
    let hash = || with_database(files.host(), &etcd.database_path, EtcdDatabase::fingerprint);
    let restored = (etcd.is_unused() && etcd.cluster.members.iter().count() > 1).then(hash).transpose()?;
    Ok((etcd, restored))
}

/// Errors: the flags describe another member of the cluster than the one in the directory.
fn check_member<R: Runtime>(etcd: &EtcdMember, start: &Takeover<'_, R>) -> Result<(), String> {
    let (name, members) = (&start.options.node.name, &etcd.cluster.members);
    let urls = || start.intended.iter().filter(|it| it.name == *name).flat_map(|own| &own.peer_urls);
    let is_meant = |member: &Member| member.name == *name || urls().any(|url| member.peer_urls.contains(url));
    let own = members.get(etcd.member_id);
    if own.is_none() && start.options.node.force_new_cluster {
        return Err(
            "has a member of etcd that was removed from its cluster; use the data directory of another member".to_owned()
        );
    }
    match own.filter(|own| !is_meant(own) && members.iter().any(is_meant)) {
        None => Ok(()),
        Some(Member { id, peer_urls, .. }) => Err(format!(
            "contains the etcd data of another member ({id:x} at {}); start {name:?} with its own data directory",
            peer_urls.join(",")
        )),
    }
}
