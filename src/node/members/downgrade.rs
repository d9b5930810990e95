//! Downgrades of the cluster (etcd:MA13): an operator announces that the members will go back to the previous version.
//!
//! The leader lowers the level of the replicated state (`level.rs`), and ends the downgrade once no member supports the
//! level before.

use std::time::Duration;

use super::level::lowered_level;
use crate::node::Node;
use crate::node::api::{Header, RequestContext};
use crate::node::settings::Agreed;
use crate::runtime::{Runtime, select};
use crate::state::View;
use crate::types::limits::ETCD_VERSION;
use crate::types::{ClusterVersion, Command, DowngradeStep, Error};

/// The versions that clients see besides that of the program (etcd:H2).
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Versions {
    /// The version of the cluster. During a downgrade its target.
    pub cluster: ClusterVersion,
    /// The target of a downgrade once the previous version of the program can start with this member's data.
    pub storage: ClusterVersion,
}

impl Versions {
    /// The page `/version`.
    pub(crate) fn json(&self) -> String {
        let Versions { cluster, storage } = self;
        format!(
            "{{\"etcdserver\":\"{ETCD_VERSION}\",\"etcdcluster\":\"{cluster}\",\"storage\":\"{storage}\"}}"
        )
    }
}

impl<R: Runtime> Node<R> {
    /// The versions of the cluster and of this member's data.
    pub fn versions(&self) -> Versions {
        let view = self.view();
        let ready = view.downgrade().filter(|downgrade| {
            view.level() <= lowered_level(*downgrade) && self.inner.consensus.has_saved_level()
        });
        let storage = ready.map_or(ClusterVersion::PRESENT, |downgrade| downgrade.target);
        Versions { cluster: cluster_version(&view), storage }
    }

    /// Maintenance.Downgrade with action VALIDATE, for root: whether the cluster can go back to `version`. Returns its
    /// present version.
    ///
    /// Errors: WrongDowngradeFormat, InvalidDowngradeTarget, DowngradeInProgress; those of a read.
    pub async fn validate_downgrade(
        &self,
        version: &str,
        context: RequestContext,
    ) -> Result<(ClusterVersion, Header), Error> {
        self.permit_admin(context)?;
        let target = ClusterVersion::parse(version).ok_or(Error::WrongDowngradeFormat)?;
        let view = self.read_barrier(context).await?;
        if view.has_rules() {
            tracing::warn!(
                "a downgrade would drop the quotas and limits; remove them first (docs/operate/tenants.md)"
            );
            return Err(Error::InvalidDowngradeTarget);
        }
        if ClusterVersion::PRESENT.previous() != Some(target) && !mutant!(AnyDowngradeTarget) {
            return Err(Error::InvalidDowngradeTarget);
        }
        if view.downgrade().is_some() {
            return Err(Error::DowngradeInProgress);
        }
        Ok((cluster_version(&view), self.header(view.revision())))
    }

    /// Maintenance.Downgrade with action ENABLE, for root. Returns the cluster's version before. Errors as those of
    /// [`Node::validate_downgrade`] and [`Node::propose`].
    pub async fn enable_downgrade(
        &self,
        version: &str,
        context: RequestContext,
    ) -> Result<(ClusterVersion, Header), Error> {
        let (present, _) = self.validate_downgrade(version, context).await?;
        let target = ClusterVersion::parse(version).ok_or(Error::WrongDowngradeFormat)?;
        self.require_common_level(context).await?;
        let step = Command::Downgrade(DowngradeStep::Enable(target));
        let (_, header) = self.propose(step, context).await?;
        Ok((present, header))
    }

    /// Maintenance.Downgrade with action CANCEL, for root. Succeeds without a downgrade, as in etcd. Returns the
    /// cluster's version before. Errors as those of [`Node::propose`].
    pub async fn cancel_downgrade(&self, context: RequestContext) -> Result<(ClusterVersion, Header), Error> {
        self.permit_admin(context)?;
        let view = self.read_barrier(context).await?;
        if view.downgrade().is_none() {
            return Ok((cluster_version(&view), self.header(view.revision())));
        }
        let (_, header) = self.propose(Command::Downgrade(DowngradeStep::End), context).await?;
        Ok((cluster_version(&view), header))
    }
}

fn cluster_version(view: &View) -> ClusterVersion {
    view.downgrade().map_or(ClusterVersion::PRESENT, |downgrade| downgrade.target)
}

/// Ends a downgrade once all members run the previous version, while this member leads. It then supports no newer level
/// than they do.
pub async fn end_when_complete<R: Runtime>(node: Node<R>) {
    let (settings, own_ms) = (&node.inner.settings, node.inner.config.downgrade_check_ms);
    let interval_ms = |agreed: &Agreed| agreed.settings.as_ref().map_or(own_ms, |it| it.downgrade_check_ms);
    while !node.is_stopping() {
        let current_ms = interval_ms(&settings.agreed());
        let interrupted = select(node.stopping(), settings.changed(&current_ms, interval_ms));
        if current_ms == 0 {
            interrupted.await;
            continue;
        }
        select(interrupted, R::sleep(Duration::from_millis(current_ms))).await;
        let Some(downgrade) = node.view().downgrade() else { continue };
        let newest = node.inner.consensus.newest_levels();
        let is_complete = newest.is_some_and(|(_, highest)| highest < downgrade.newer_level);
        if is_complete
            && node.leads()
            && node.propose_as_leader(Command::Downgrade(DowngradeStep::End)).await.is_ok()
        {
            sometimes!("a downgrade is complete");
            let version = downgrade.target.to_string();
            tracing::info!(version, "the cluster has been downgraded");
        }
    }
}
