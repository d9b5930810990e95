//! Quotas and limits on one member: changing them, enforcing them, and reporting on them (docs/operate/tenants.md).

mod admission;
mod meter;

pub(super) use admission::{Meters, UNPACED_BYTES};
pub(super) use meter::{LargeResponse, Meter};

use super::Node;
use super::api::{Header, RequestContext};
use crate::metrics::Page;
use crate::runtime::Runtime;
use crate::state::View;
use crate::state::auth::Account;
use crate::state::insight::pb::Allowance;
use crate::state::insight::{Escaped, fullest, quota_allowances};
use crate::types::limits::SAFEGUARDS_LEVEL;
use crate::types::{Command, Duty, Error, KeyRange, RuleChange, Standing, UNLIMITED};

/// The rows that become metrics.
const MEASURED_ROWS: usize = 100;

impl<R: Runtime> Node<R> {
    /// Tenants.SetQuota and Tenants.SetLimits, for root. Errors: NotCapable; those of [`Node::propose`].
    pub(crate) async fn change_rule(
        &self,
        change: RuleChange,
        context: RequestContext,
    ) -> Result<Header, Error> {
        self.permit_admin(context)?;
        // An older member could not even decode the command.
        if self.read_barrier(context).await?.usable_level() < SAFEGUARDS_LEVEL {
            return Err(Error::NotCapable);
        }
        Ok(self.propose(Command::Rule(Box::new(change)), context).await?.1)
    }

    /// Tenants.List. Errors: TooManyRequests, Stopped; those of a linearizable read.
    pub(crate) async fn list_allowances(
        &self,
        context: RequestContext,
    ) -> Result<(Vec<Allowance>, Header), Error> {
        self.read_barrier(context).await?.permit_user(context.login)?;
        let (node, sees_all) = (self.clone(), self.permit_duty(context, Duty::Inspect).is_ok());
        let list = move |view: &View| {
            let may_read = |prefix: &[u8]| {
                sees_all || view.permit_range(context.login, &KeyRange::of_prefix(prefix)).is_ok()
            };
            let is_own =
                |user: &&Account| sees_all || context.login.is_some_and(|login| login.user == user.id);
            let users =
                view.auth().limited_users().filter(is_own).flat_map(|user| node.allowances_of(user, view));
            (quota_allowances(view, may_read).chain(users).collect(), view.revision())
        };
        let (rows, revision) = self.survey(context, list).await?;
        Ok((rows, self.header(revision)))
    }

    /// The fullest of all quotas and limits. Visits each.
    pub(super) fn fullest_allowances(&self, view: &View, count: usize) -> Vec<Allowance> {
        let users = view.auth().limited_users().flat_map(|user| self.allowances_of(user, view));
        fullest(quota_allowances(view, |_| true).chain(users), count)
    }

    fn allowances_of(&self, user: &Account, view: &View) -> Vec<Allowance> {
        let (limits, meter) = (user.limits(), self.inner.meters.get(user.id));
        let [requests, bytes] = meter.map_or([0; 2], |meter| meter.recent(R::now()));
        let standing = (limits.standing != Standing::Full).then(|| (limits.standing.name(), 0, 0));
        let figures = [
            ("requests", requests, limits.requests),
            ("bytes", bytes, limits.bytes),
            ("leases", view.leases_of(&user.name), limits.leases),
            ("watchers", self.inner.published.hub().watchers_of(user.id), limits.watchers),
        ];
        let row = |(resource, used, limit): (&str, u64, u64)| Allowance {
            user: user.name.to_string(),
            resource: resource.to_owned(),
            used,
            limit,
            ..Allowance::default()
        };
        figures.into_iter().filter(|(.., limit)| *limit != UNLIMITED).chain(standing).map(row).collect()
    }

    pub(super) fn add_tenants(&self, page: &mut Page, view: &View) {
        for row in self.fullest_allowances(view, MEASURED_ROWS) {
            let (kind, name) =
                if row.user.is_empty() { ("prefix", &row.prefix[..]) } else { ("user", row.user.as_bytes()) };
            let labels = [(kind, &*Escaped(name).to_string()), ("resource", &row.resource)];
            page.gauge("etched_tenant_usage", "What a prefix or a user takes of a quota or limit.")
                .labelled(&labels, row.used);
            page.gauge("etched_tenant_limit", "That quota or limit.").labelled(&labels, row.limit);
        }
        let metrics = &self.inner.metrics;
        for (reason, count) in [("limit", &metrics.limit_refusals), ("quota", &metrics.quota_refusals)] {
            page.counter(
                "etched_tenant_refusals_total",
                "Requests that a user's limit or a prefix's quota kept out of the log.",
            )
            .labelled(&[("reason", reason)], count.get());
        }
    }
}
