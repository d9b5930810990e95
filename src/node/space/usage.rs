//! What fills the store, for Insight.Usage and for the warning about NOSPACE.

use crate::node::Node;
use crate::node::api::{Header, RequestContext};
use crate::runtime::{Runtime, SideJob};
use crate::state::View;
use crate::state::insight::pb::UsageResponse;
use crate::state::insight::{Grouping, largest_prefixes, usage};
use crate::types::{Duty, Error, KeyRange};

impl<R: Runtime> Node<R> {
    /// Local, so it needs no quorum. A user who may only read the prefix learns nothing about other keys.
    ///
    /// Errors: TooManyRequests, Stopped; as those of [`Node::permit_duty`].
    pub(crate) async fn usage(
        &self,
        mut grouping: Grouping,
        context: RequestContext,
    ) -> Result<(UsageResponse, Header), Error> {
        let may_read =
            move |view: &View, prefix: &[u8]| view.permit_range(context.login, &KeyRange::of_prefix(prefix));
        let inspecting = self.permit_duty(context, Duty::Inspect);
        inspecting.or_else(|error| may_read(&self.view(), grouping.prefix()).map_err(|_| error))?;
        grouping.includes_v2 = inspecting.is_ok();
        let _scan = self.begin_scan(None, context).await?;
        let survey = self.survey(context, move |view| {
            inspecting.or_else(|_| may_read(view, grouping.prefix()))?;
            let mut usage = usage(view, &grouping);
            usage.allowances.retain(|row| inspecting.or_else(|_| may_read(view, &row.prefix)).is_ok());
            Ok((usage, view.revision()))
        });
        let (mut usage, revision) = survey.await??;
        // How well its values compress beside those of others would tell a tenant about them.
        if inspecting.is_ok() {
            usage.table_bytes = self.inner.consensus.values().table_bytes();
        }
        self.pay_for_keys(usage.total.map_or(0, |total| total.versions));
        Ok((usage, self.header(revision)))
    }

    /// Logs `message` with the largest prefixes, in a task of its own, because finding them can take seconds.
    pub(in crate::node) fn warn_of_shortage(&self, message: &'static str) {
        let (node, used, quota) = (self.clone(), self.view().size_bytes(), self.inner.space.quota);
        let warning = async move {
            let largest_prefixes = node.survey(RequestContext::default(), largest_prefixes).await.ok();
            tracing::warn!(used, quota, largest_prefixes, "{message}");
        };
        R::spawn("space warning", warning).detach();
    }

    /// The view is taken when the work begins, so that a waiting survey keeps no old data.
    pub(in crate::node) async fn survey<T: Send + 'static>(
        &self,
        context: RequestContext,
        work: impl FnOnce(&View) -> T + Send + 'static,
    ) -> Result<T, Error> {
        let published = self.inner.published.clone();
        let work = move || SideJob::Maintenance.call(|| work(&published.view()));
        self.inner.space.surveys.run::<R, _>(context.origin(), work).await?.map_err(|_| Error::Stopped)
    }
}
