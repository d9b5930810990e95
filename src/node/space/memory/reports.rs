//! Voters tell each other how much memory they have left, so that a large member does not overrun small ones.

use std::collections::BTreeMap;
use std::convert::Infallible;
use std::sync::Mutex;
use std::time::Duration;

use bytes::Bytes;
use futures_util::future::join_all;

use crate::node::space::guard::SpaceGuard;
use crate::runtime::channel::Notify;
use crate::runtime::{Instant, Runtime, lock, select};
use crate::store::codec::memory::{decode_report, encode_question, encode_report};

/// Time between two rounds of questions.
const INTERVAL: Duration = Duration::from_secs(1);
/// The same while puts wait.
const SHORT_INTERVAL: Duration = Duration::from_millis(20);
/// Maximum time for an answer.
const TIMEOUT: Duration = Duration::from_secs(1);
/// Time after which a report no longer counts. A member that is down or has fallen behind holds up nobody.
const LIFETIME: Duration = Duration::from_secs(10);

/// When reports arrive. The ledger has their content.
#[derive(Default)]
pub(super) struct Reports {
    received: Mutex<BTreeMap<u64, Instant>>,
    /// Notified while puts wait.
    pub wanted: Notify,
}

impl<R: Runtime> SpaceGuard<'_, R> {
    /// Keeps the reports of the other voters current.
    pub async fn follow_reports(self) -> Infallible {
        let memory = &self.space.memory;
        loop {
            if memory.ledger().is_known() {
                self.ask_for_reports().await;
                R::sleep(SHORT_INTERVAL).await;
            }
            select(R::sleep(INTERVAL), memory.reports.wanted.notified()).await;
        }
    }

    /// Asks all other voters. One that does not answer keeps its last report for a while.
    pub(super) async fn ask_for_reports(self) {
        let memory = &self.space.memory;
        let members = self.state.view().members();
        let others = members.iter().filter(|it| !it.is_learner && it.id != self.space.member_id);
        let others: Vec<u64> = others.map(|it| it.id).collect();
        let taken = memory.ledger().taken();
        let question = encode_question(self.consensus.status().applied_index.unwrap_or(0));
        let question = &question;
        let ask = |member: u64| async move {
            let answer = self.consensus.ask(member, question.clone(), TIMEOUT).await;
            if let Some(report) = answer.and_then(|answer| decode_report(&answer).ok()) {
                lock(&memory.reports.received).insert(member, R::now());
                memory.ledger().report_of(member, report, taken);
            }
        };
        join_all(others.iter().copied().map(ask)).await;
        let mut received = lock(&memory.reports.received);
        received.retain(|member, at| others.contains(member) && R::now() - *at < LIFETIME);
        memory.ledger().retain_reports(|member| received.contains_key(&member));
    }

    /// This member's report, once it has applied the entry at `index`.
    pub async fn report_memory(self, index: u64) -> Option<Bytes> {
        let memory = &self.space.memory;
        memory.ledger().report()?;
        self.consensus.wait_applied(index, R::now() + TIMEOUT).await.ok()?;
        self.space.read_memory::<R>().await;
        memory.ledger().report().map(encode_report)
    }
}
