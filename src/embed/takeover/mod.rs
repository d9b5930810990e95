//! Takes a member over from etcd, before it is opened. docs/internals/takeover.md has the protocol and why it is safe.
//!
//! - `rules`: what a member does next, from its own status and those of the others.
//! - `agreement`: takes these steps until a log is chosen.
//! - `advice`: what the operator can do if none is.
//! - `peers`, `status_pages`: how members learn each other's status. Nothing is sent to a member; each asks.
//! - `route`, `forwarding`: pass clients on to etcd meanwhile.
//! - `rehearsal`, `peer_tls`: what is checked while etcd has its quorum. `readiness` runs it in a member.
//! - `staging`: the tables that a rehearsal leaves for the switch.
//! - `resources`: the memory and disk space that the data needs.

mod advice;
mod agreement;
mod forwarding;
pub(crate) mod peer_tls;
pub(crate) mod peers;
pub(crate) mod readiness;
pub(crate) mod rehearsal;
pub(crate) mod resources;
pub(crate) mod route;
mod rules;
mod staging;
mod status_pages;
mod v2;

pub(crate) use v2::choose_v2;

use std::collections::BTreeSet;
use std::io;

use self::staging::Staging;
use super::directories::paths_of;
use super::host::Takeover;
use crate::config::options::Options;
use crate::config::takeover::{ABORT_FLAG, FLAG, TakeoverMode};
use crate::etcd::files::EtcdDatabase;
use crate::etcd::import::{EtcdMember, ImportError, with_database};
use crate::node::directory::DataDirectory;
use crate::node::directory::paths::{Claim, EtcdFiles};
use crate::node::jwt::Jwt;
use crate::node::{Imported, Node, takeover};
use crate::runtime::{Disk, File, FileSystem, OpenMode, Runtime};
use crate::store::codec::takeover::{Decision, RECORD, Stage, Status};
use crate::types::Member;

impl<H: FileSystem> Claim<H> {
    /// Turns a directory of etcd into one of Etched, together with the other members. Does nothing to other directories.
    pub async fn take_over(
        &mut self,
        start: Takeover<'_, H::Runtime>,
    ) -> Result<Option<Imported<H::Runtime>>, String> {
        let (files, options) = (self.etcd(), start.options);
        let read = |files: &EtcdFiles<H>| files.record().map_err(|error| files.failed(error));
        let record = files.as_ref().map(read).transpose()?.flatten();
        let is_too_late = files.is_none() || record.as_ref().is_some_and(|it| it.stage.decision().is_some());
        if start.mode == TakeoverMode::Abort && is_too_late {
            tracing::warn!("{}", advice::late_abort());
        }
        let Some(files) = files else { return Ok(None) };
        let staging = Staging::new(&files);
        let (status, imported) = match record {
            Some(done @ Status { stage: Stage::Done(_), .. }) => {
                sometimes!("a start completes a takeover");
                files.write_record(&done).map_err(|error| files.failed(error))?;
                (done, None)
            }
            record => {
                let (etcd, own) = examine(&files, &start, record).await?;
                agreement::run(&files, &staging, etcd, own, start).await?
            }
        };
        drop(staging);
        let Stage::Done(decision) = &status.stage else { unreachable!("the agreement ends with a decision") };
        self.keep();
        self.complete(&files, options, status.member_id, decision).await.map(|()| imported)
    }

    async fn complete(
        &mut self,
        files: &EtcdFiles<H>,
        options: &Options,
        member_id: u64,
        decision: &Decision,
    ) -> Result<(), String> {
        let kept = self.set_aside(files).map_err(|error| files.failed(error))?;
        self.inspect(paths_of(options)).await?;
        if !files.has_identity() {
            takeover::complete::<H::Runtime>(&self.arrange()?, &options.node, member_id, decision).await?;
        }
        self.forget_etcd();
        files.remove_bars().map_err(|error| files.failed(error))?;
        let path = kept.display().to_string();
        tracing::info!(path, "took over from etcd; its files are kept until you remove them");
        Ok(())
    }
}

/// Reads etcd's files, and refuses a start that cannot take them over. `record` is an endorsement.
async fn examine<H: FileSystem>(
    files: &EtcdFiles<H>,
    start: &Takeover<'_, H::Runtime>,
    record: Option<Status>,
) -> Result<(EtcdMember, Status), String> {
    let (found, top, config) = (files.clone(), files.top.display(), &start.options.node);
    let read = H::Runtime::spawn_blocking("etcd's log", move || read(&found));
    let (mut etcd, restored) = read.await.map_err(|error| error.to_string())??;
    check_member(&etcd, start).map_err(|fault| format!("data directory {top} {fault}"))?;
    let (member_id, voters) = (etcd.member_id, etcd.cluster.voters.clone());
    let is_alone = voters.iter().all(|voters| voters.iter().eq([&member_id]));
    if start.mode == TakeoverMode::Unasked && !(is_alone || restored.is_some() || config.force_new_cluster) {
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
    let mut peer_urls: BTreeSet<String> = etcd.cluster.peer_urls.clone();
    peer_urls.extend(start.intended.iter().flat_map(|member| member.peer_urls.clone()));
    let stage = rules::free_stage(start.mode);
    let own = Status {
        cluster_id: etcd.cluster_id,
        member_id,
        stage,
        is_provisional: false,
        log: etcd.end,
        commit: etcd.commit,
        sample: etcd.sample.clone(),
        restored,
        voters,
        peer_urls,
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

/// The member, and the hash of its data if it is a fresh restore for a cluster. Blocks.
fn read<H: FileSystem>(files: &EtcdFiles<H>) -> Result<(EtcdMember, Option<u64>), String> {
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

/// Lets `node` tell members that still have etcd's files of the decision, if it has taken part in one.
pub(super) async fn announce<R: Runtime>(node: &Node<R>, disk: &R::Disk) {
    let read = async {
        let bytes = disk.open(RECORD, OpenMode::Read).await?.read_at(0, 1 << 20).await?;
        let page = String::from_utf8(bytes).map_err(io::Error::other)?;
        io::Result::Ok((serde_json::from_str::<Status>(&page)?.stage, page))
    };
    match read.await {
        Ok((Stage::Done(decision), page)) => {
            if node.view().members().is_empty() {
                tracing::info!("{}", advice::awaited_data(decision.proposer));
            }
            node.serve_takeover(decision.attempt, page);
        }
        // The member serves anyway, because nobody needs the record once all members have switched.
        Err(error) if error.kind() != io::ErrorKind::NotFound => {
            let path = format!("{}/{RECORD}", disk.display());
            tracing::warn!(path, %error, "{}", advice::UNREADABLE_RECORD);
        }
        Ok(_) | Err(_) => {}
    }
}
