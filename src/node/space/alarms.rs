//! The alarms of the cluster: requests of operators, and this member's own alarm.

use crate::node::Node;
use crate::node::api::{Header, RequestContext};
use crate::node::propose::unexpected;
use crate::runtime::Runtime;
use crate::types::{Alarm, AlarmCause, AlarmChange, AlarmKind, Command, Error, Response};

impl<R: Runtime> Node<R> {
    /// Maintenance.Alarm with action GET: the alarms of this kind (etcd:MA1). Linearizable. Errors: as those of
    /// [`Node::permit_any`] and of a linearizable read.
    pub async fn alarms(
        &self,
        kind: AlarmKind,
        context: RequestContext,
    ) -> Result<(Vec<Alarm>, Header), Error> {
        self.permit_any(context)?;
        let view = self.read_barrier(context).await?;
        let is_asked_for = |alarm: &&Alarm| kind == AlarmKind::NONE || alarm.kind == kind;
        let alarms = view.alarms().iter().filter(is_asked_for).copied().collect();
        Ok((alarms, self.header(view.revision())))
    }

    /// Maintenance.Alarm with action ACTIVATE or DEACTIVATE, for root (etcd:MA2, etcd:MA3). Returns the alarm that
    /// was raised or has ended, if there is one.
    ///
    /// Errors: as those of [`Node::permit_admin`] and [`Node::propose`].
    pub async fn change_alarm(
        &self,
        change: AlarmChange,
        context: RequestContext,
    ) -> Result<(Vec<Alarm>, Header), Error> {
        self.permit_admin(context)?;
        if matches!(change, AlarmChange::Raise(Alarm { kind: AlarmKind::NONE, .. })) {
            return Ok((Vec::new(), self.header(self.view().revision())));
        }
        match self.propose(Command::Alarm(change), context).await? {
            (Response::Alarms(alarms), header) => Ok((alarms, header)),
            (other, _) => unexpected(&other),
        }
    }

    /// The alarms that this member knows, for health checks and metrics. Open to everyone.
    pub fn known_alarms(&self) -> Vec<Alarm> {
        self.view().alarms().iter().copied().collect()
    }

    /// Raises the alarm NOSPACE for this member. One alarm is enough to stop writes, except that full disks are counted.
    pub(super) async fn raise_alarm(&self, cause: AlarmCause) {
        let _one_at_a_time = self.inner.space.raising.lock().await;
        if cause != AlarmCause::Disk && self.view().is_out_of_space() {
            return;
        }
        let alarm = Alarm { kind: AlarmKind::NO_SPACE, member: self.inner.member_id, cause };
        let change = Command::Alarm(AlarmChange::Raise(alarm));
        let (used, quota) = (self.view().size_bytes(), self.inner.space.quota);
        match self.propose(change, RequestContext::default()).await {
            Ok(_) => tracing::warn!(used, quota, "{}", explanation(cause)),
            Err(error) => tracing::warn!(%error, "cannot raise the alarm NOSPACE"),
        }
    }

    /// Ends the alarm NOSPACE that `member` has raised itself.
    pub(super) async fn clear_alarm(&self, member: u64) {
        let change = AlarmChange::Clear { kind: AlarmKind::NO_SPACE, member };
        match self.propose(Command::Alarm(change), RequestContext::default()).await {
            Ok(_) => {
                tracing::info!(member = format!("{member:x}"), "there is space again; alarm NOSPACE ended")
            }
            Err(error) => tracing::warn!(%error, "cannot end the alarm NOSPACE; will retry"),
        }
    }
}

/// What has happened, and what to do.
fn explanation(cause: AlarmCause) -> &'static str {
    match cause {
        AlarmCause::Operator | AlarmCause::Quota => {
            "the storage quota is used up, so writes are refused; delete keys, compact, or raise --quota-backend-bytes"
        }
        AlarmCause::Memory => {
            "memory runs short, so writes are refused; delete keys, compact, or give this machine more memory"
        }
        AlarmCause::Disk => {
            "the disk is nearly full; free some space. Writes are refused once too few members have any"
        }
    }
}
