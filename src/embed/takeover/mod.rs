//! Takes a member over from etcd, before it is opened. docs/internals/takeover.md has the protocol and why it is safe.
//!
//! - `examination`: reads etcd's files at the start.
//! - `rules`: what a member does next, from its own status and those of the others.
//! - `agreement`: takes these steps until a log is chosen.
//! - `advice`: what the operator can do if none is.
//! - `peers`, `peer_port`, `status_pages`: how members learn each other's status. Nothing is sent to a member; each asks.
//! - `interim`, `hosting`: run etcd until all members are ready.
//! - `rehearsal`, `peer_tls`: what is checked meanwhile. `rehearser` runs it in a member.
//! - `staging`: the tables that a rehearsal leaves for the switch.
//! - `resources`: the memory and disk space that the data needs.

mod advice;
mod agreement;
mod examination;
pub(crate) mod hosting;
mod interim;
mod peer_port;
pub(crate) mod peer_tls;
pub(crate) mod peers;
pub(crate) mod rehearsal;
mod rehearser;
pub(crate) mod resources;
mod rules;
mod staging;
mod status_pages;
pub(crate) mod v2;

use std::io;

use self::staging::Staging;
use super::directories::paths_of;
use super::host::Takeover;
use crate::config::options::Options;
use crate::config::takeover::TakeoverMode;
use crate::node::directory::DataDirectory;
use crate::node::directory::paths::{Claim, EtcdFiles};
use crate::node::{Imported, Node, takeover};
use crate::runtime::{Disk, File, OpenMode, RunsEtcd, Runtime};
use crate::store::codec::takeover::{Decision, RECORD, Stage, Status};

impl<H: RunsEtcd> Claim<H> {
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
                let (etcd, own) = examination::examine(&files, &start, record).await?;
                self.prepare(&files, &own)?;
                agreement::run((&files, self.etcd_lock()), &staging, etcd, own, start).await?
            }
        };
        drop(staging);
        let Stage::Done(decision) = &status.stage else { unreachable!("the agreement ends with a decision") };
        self.keep();
        self.complete(&files, options, status.member_id, decision).await.map(|()| imported)
    }

    /// Brings the fence in line with `own`. A member without a vote also tries the moves that follow a decision.
    fn prepare(&mut self, files: &EtcdFiles<H>, own: &Status) -> Result<(), String> {
        // The last process may have ended between a change and its sync.
        let recovered = match own.stage {
            Stage::Endorsing { .. } => files.bar().and_then(|()| files.write_record(own)),
            _ => files.lift_bar(),
        };
        recovered.map_err(|error| files.failed(error))?;
        match own.stage {
            Stage::Hosting { .. } | Stage::NonVoting => files.try_moves(self.etcd_lock()),
            _ => Ok(()),
        }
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
        files.finish().map_err(|error| files.failed(error))?;
        let path = kept.display().to_string();
        tracing::info!(path, "took over from etcd; its files are kept until you remove them");
        Ok(())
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
            node.serve_takeover(decision.attempt, page);
            if node.awaits_imported_data() {
                tracing::info!("{}", advice::awaited_data(decision.proposer));
            }
        }
        // The member serves anyway, because nobody needs the record once all members have switched.
        Err(error) if error.kind() != io::ErrorKind::NotFound => {
            let path = format!("{}/{RECORD}", disk.display());
            tracing::warn!(path, %error, "{}", advice::UNREADABLE_RECORD);
        }
        Ok(_) | Err(_) => {}
    }
}
