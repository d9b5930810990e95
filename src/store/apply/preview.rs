//! Feeds committed entries to a [`Preview`] while a large delete is applied on another thread.
//!
//! The preview is a temporary copy of the state, which serves reads, keep-alives, lease grants and writes of keys
//! meanwhile. It is never saved. `state/preview` says what it can answer.

use std::sync::Arc;
use std::sync::atomic::Ordering;
use std::time::Duration;

use super::execute::TURN_STEPS;
use crate::runtime::{Runtime, yield_to_io};
use crate::state::{Applied, Preview, Resolved, State};
use crate::store::codec::envelope;
use crate::store::{AppliedEntry, Previewed, Store};
use crate::types::{Command, Envelope, LogPosition, Payload};

/// A delete that ends within this time is not worth applying entries twice.
const DELAY: Duration = Duration::from_millis(10);
/// Time between two reads of the log. It also limits the rate of ticks, each of which waits in openraft's queue.
const POLL: Duration = Duration::from_millis(1);
const READ_BYTES: usize = 256 * 1024;
/// Memory of a record besides its key and value.
const RECORD_BYTES: usize = 256;

impl<R: Runtime> Store<R> {
    /// Previews the delete at `position`, which `state` applies next, and the entries after it for as long as it can.
    pub(super) async fn run_preview(
        &self,
        state: State,
        (position, delete, resolved): (LogPosition, &Envelope, &Resolved),
    ) -> Option<()> {
        let (wal, limits) = (&self.wal, self.ask(|schedule| schedule.saves().limits));
        let limit = || limits.due_bytes(self.values.cache().is_suspended());
        R::sleep(DELAY).await;
        let mut preview = self.offer(position, delete, Preview::begin(state, delete, resolved)?);
        let (mut next, mut bytes, mut turn_began) = (position.index + 1, 0, 0);
        // Nothing saves what a preview holds.
        while (bytes as u64) < limit() {
            R::sleep(POLL).await;
            let is_held = |at: &LogPosition| at.index >= next && wal.position(at.index) == Some(*at);
            let Some(committed) = wal.committed().filter(is_held) else { continue };
            for entry in wal.read(next, committed.index + 1, knob!(READ_BYTES, 1)).await.ok()? {
                assert_eq!(entry.position.index, next, "a preview takes entries in order and without gaps");
                let Payload::Command(encoded) = &entry.payload else { return None };
                let envelope = envelope::decode(encoded).ok()?;
                let (advanced, applied) = preview.then(&envelope)?;
                bytes += applied.events.iter().map(|it| RECORD_BYTES + it.kv.data_bytes()).sum::<usize>();
                (preview, next) = (self.offer(entry.position, &envelope, (advanced, applied)), next + 1);
                if bytes as u64 >= limit() {
                    break;
                }
                if preview.steps() - turn_began >= knob!(TURN_STEPS, 64) {
                    turn_began = preview.steps();
                    yield_to_io::<R>().await;
                }
            }
        }
        None
    }

    fn offer(
        &self,
        position: LogPosition,
        envelope: &Envelope,
        (preview, applied): (Preview, Applied),
    ) -> Preview {
        #[cfg(mutants)]
        observe::<R>(position, envelope, &applied, preview.revision());
        assert!(!self.applied.includes(position.index), "a preview is ahead of the published state");
        self.set_preview(Some(Previewed { index: position.index, preview: preview.clone() }));
        self.previewed_index.fetch_max(position.index, Ordering::Release);
        if preview.has_exact_response(envelope) {
            let is_of_lease = matches!(envelope.command, Command::LeaseTick(_) | Command::LeaseGrant { .. });
            sometimes!("a tick or a grant is answered during a large delete", is_of_lease);
            sometimes!("a write of keys is answered during a large delete", !is_of_lease);
            self.sink.previewed(AppliedEntry { position, request_id: envelope.request_id, applied });
        }
        preview
    }

    pub(super) fn set_preview(&self, previewed: Option<Previewed>) {
        self.preview.send_if_modified(|current| {
            *current = previewed.map(Arc::new);
            current.is_some()
        });
    }
}

#[cfg(mutants)]
fn observe<R: Runtime>(position: LogPosition, envelope: &Envelope, applied: &Applied, revision: i64) {
    use crate::runtime::Observation;

    super::observe::command::<R>(position, envelope, applied);
    if let (Command::Compaction(request), Ok(_)) = (&envelope.command, &applied.response) {
        R::observe(Observation::Compacted { index: position.index, revision: request.revision });
    }
    R::observe(Observation::Previewed { position, request_id: envelope.request_id, revision });
}
