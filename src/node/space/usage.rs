//! What fills the store, for Insight.Usage and for the warning about NOSPACE.

use crate::node::Node;
use crate::node::api::{Header, RequestContext};
use crate::runtime::{Runtime, SideJob};
use crate::state::View;
use crate::state::insight::pb::UsageResponse;
use crate::state::insight::{Grouping, largest_prefixes, usage};
use crate::types::Error;

impl<R: Runtime> Node<R> {
    /// For root. Local, so it needs no quorum. Errors: TooManyRequests, Stopped; as those of [`Node::permit_admin`].
    pub(crate) async fn usage(
        &self,
        grouping: Grouping,
        context: RequestContext,
    ) -> Result<(UsageResponse, Header), Error> {
        self.permit_admin(context)?;
        let (usage, revision) =
            self.survey(context, move |view| (usage(view, &grouping), view.revision())).await?;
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
    async fn survey<T: Send + 'static>(
        &self,
        context: RequestContext,
        work: impl FnOnce(&View) -> T + Send + 'static,
    ) -> Result<T, Error> {
        let published = self.inner.published.clone();
        let work = move || SideJob::Maintenance.call(|| work(&published.view()));
        self.inner.space.surveys.run::<R, _>(context.origin(), work).await?.map_err(|_| Error::Stopped)
    }
}
