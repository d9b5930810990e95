//! Requests of operators for the alarms of the cluster.

use crate::node::Node;
use crate::node::api::{Header, RequestContext, unexpected};
use crate::runtime::Runtime;
use crate::types::{Alarm, AlarmChange, AlarmKind, Command, Duty, Error, Response};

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

    /// Maintenance.Alarm with action ACTIVATE or DEACTIVATE (etcd:MA2, etcd:MA3). Returns the alarm that
    /// was raised or has ended, if there is one.
    ///
    /// Errors: as those of [`Node::permit_duty`] and [`Node::propose`].
    pub async fn change_alarm(
        &self,
        change: AlarmChange,
        context: RequestContext,
    ) -> Result<(Vec<Alarm>, Header), Error> {
        self.permit_duty(context, Duty::Alarm)?;
        if matches!(change, AlarmChange::Raise(Alarm { kind: AlarmKind::NONE, .. })) {
            return Ok((Vec::new(), self.newest_header(self.view().revision())));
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
}
