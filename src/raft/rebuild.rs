//! Replaces a corrupt checkpoint by another member's state, before Raft starts.
//!
//! The member keeps its ID, because its vote and its log are intact, and the new checkpoint covers all that the log has
//! purged: it forgets nothing that it has acknowledged. The old files stay until the new manifest is durable.

use bytes::Bytes;

use super::peer::Pull;
use super::snapshot_pieces::{Failure, Pieces};
use crate::runtime::{Observation, Runtime};
use crate::state::State;
use crate::store::checkpoint::{CheckpointError, Incoming, Staged, Tables};
use crate::store::codec::meta::Meta;
use crate::store::codec::peer::Hello;
use crate::store::wal::Wal;
use crate::transport::tls::SecureNet;
use crate::types::{KeyValue, LogPosition, Vote};

/// Rebuilds the checkpoint of the data directory `disk` from the member at `address`. The next attempt continues the
/// transfer. The inner error is why that member has not helped.
pub(crate) async fn rebuild<R: Runtime>(
    (disk, table_bytes): (&R::Disk, u64),
    wal: &Wal<R>,
    (net, address, hello): (&SecureNet<R>, &str, &Hello),
) -> Result<Result<(), String>, CheckpointError> {
    let (mut tables, incoming) = Tables::<R>::beside_corrupt(disk, table_bytes).await?;
    let pull = Pull::open(net, address, hello, incoming.held()).await;
    let mut download = Download(Some(Box::new((Pieces::default(), incoming))));
    let rebuilt = async {
        let ((applied, membership), state, staged) =
            download.run(pull.map_err(|error| error.to_string())?, wal, hello).await?;
        prepare_log(wal, applied, hello.from).await?;
        sometimes!("a rebuilt checkpoint lacks only its manifest");
        tables.install(&state.view(), applied, membership, &staged).await?;
        R::observe(Observation::SnapshotInstalled { position: applied, digest: state.digest() });
        Ok(())
    };
    let rebuilt = match rebuilt.await {
        Ok(()) => Ok(Ok(())),
        Err(Failure::Differs(reason)) => Ok(Err(reason)),
        Err(Failure::Disk(error)) if error.is_disk_full() => Err(error),
        Err(Failure::Disk(error)) => return Err(error),
        Err(Failure::Refused(reason)) => {
            download.0.expect("no step is running").1.suspend().await;
            return Ok(Err(reason));
        }
    };
    download.parts().1.reset(0).await?;
    rebuilt
}

/// `None` while it is on another thread.
struct Download<R: Runtime>(Option<Box<(Pieces, Incoming<R>)>>);

impl<R: Runtime> Download<R> {
    fn parts(&mut self) -> &mut (Pieces, Incoming<R>) {
        self.0.as_mut().expect("no step is running")
    }

    async fn blocking<T: Send + 'static>(
        &mut self,
        work: impl FnOnce(&mut Pieces, &mut Incoming<R>) -> T + Send + 'static,
    ) -> T {
        let mut parts = self.0.take().expect("no step is running");
        let done = R::spawn_blocking("snapshot", move || (work(&mut parts.0, &mut parts.1), parts)).await;
        let (result, parts) = done.unwrap_or_else(|_| R::crash("receiving a snapshot panicked"));
        self.0 = Some(parts);
        result
    }

    async fn run(
        &mut self,
        mut pull: Pull<R>,
        wal: &Wal<R>,
        hello: &Hello,
    ) -> Result<((LogPosition, Bytes), State, Staged), Failure> {
        let (applied, membership) = loop {
            self.decode_next(&mut pull).await?;
            if let Some(meta) = self.parts().0.meta() {
                check(meta, wal, hello)?;
                break (meta.applied, meta.membership.clone());
            }
        };
        while !self.parts().0.is_complete() {
            let new = self.decode_next(&mut pull).await?;
            if self.parts().0.begins_afresh(&new) {
                self.parts().1.reset(0).await?;
            }
            self.blocking(move |pieces, incoming| pieces.add(new, incoming)).await?;
            self.parts().1.list_full_tables().await?;
        }
        let (state, staged) =
            self.blocking(move |pieces, incoming| pieces.finish(Some(applied), incoming)).await?;
        Ok(((applied, membership), state, staged))
    }

    /// Returns the new records of the next chunk.
    async fn decode_next(&mut self, pull: &mut Pull<R>) -> Result<Vec<KeyValue>, Failure> {
        let chunk = pull.next_chunk().await.map_err(|error| error.to_string())?;
        self.blocking(move |pieces, incoming| pieces.decode(&chunk, incoming, &State::new().view())).await
    }
}

/// Whether the state with `meta` belongs to this member's history, and leaves no gap before its log.
fn check<R: Runtime>(meta: &Meta, wal: &Wal<R>, hello: &Hello) -> Result<(), &'static str> {
    // Members that have started empty again have the same cluster ID, and this directory may have the last data.
    if !meta.state.members.iter().any(|it| (it.id, it.directory) == (hello.from, hello.directory.id)) {
        return Err("its state does not list this data directory");
    }
    if wal.purged().is_some_and(|purged| meta.applied.index < purged.index) {
        return Err("its state is older than this member's log");
    }
    let mut committed = [wal.committed(), wal.purged()].into_iter().flatten();
    let contradicts = |own: LogPosition| own.index >= meta.applied.index || own.term > meta.applied.term;
    if !holds(wal, meta.applied) && committed.any(contradicts) {
        return Err("its state contradicts this member's log");
    }
    Ok(())
}

fn holds<R: Runtime>(wal: &Wal<R>, position: LogPosition) -> bool {
    wal.position(position.index).or(wal.purged()) == Some(position)
}

/// Makes the vote and the log agree with the committed entry `applied`. openraft purges a log that ends before it.
async fn prepare_log<R: Runtime>(
    wal: &Wal<R>,
    applied: LogPosition,
    member_id: u64,
) -> Result<(), CheckpointError> {
    let failed = |error| CheckpointError::Io { file: crate::store::wal::DIRECTORY.to_owned(), error };
    if wal.vote().is_none_or(|vote| vote.term < applied.term) {
        // A vote needs a candidate. That term has had its leader, so this one cannot win.
        let vote = Vote { term: applied.term, voted_for: Some(member_id), committed: false };
        wal.save_vote(vote).await.map_err(failed)?;
    }
    let Some(last) = wal.last().filter(|_| !holds(wal, applied)) else { return Ok(()) };
    // Only entries that cannot precede `applied` go. Others may be committed, and no checkpoint has them yet.
    let mut earlier = (0..applied.index.min(last.index + 1)).rev().map_while(|index| wal.position(index));
    let kept = earlier.find(|own| own.term <= applied.term).or(wal.purged());
    assert!(
        wal.committed().map(|at| at.index) <= kept.map(|at| at.index) || kept == Some(last),
        "committed entries stay"
    );
    if kept != Some(last) {
        sometimes!("a rebuilt checkpoint replaces the end of the log");
        wal.truncate_after(kept).await.map_err(failed)?;
    }
    Ok(())
}
