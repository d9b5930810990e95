//! Lets the next append carry the commit index, instead of an append without entries.
//!
//! openraft reports each commit to the followers at once. For a client that writes back to back, these notices are half
//! of all messages between the members. So a notice waits for the next append if the last one was followed by an append
//! that soon. It does not wait if the follower has forwarded requests, whose clients need the commit.

use std::pin::Pin;
use std::sync::Arc;
use std::task::{Context, Poll};
use std::time::Duration;

use futures_util::stream::Fuse;
use futures_util::{Stream, StreamExt};
use openraft::raft::AppendEntriesRequest;

use super::type_config::TypeConfig;
use crate::raft::peer::Traffic;
use crate::runtime::{Instant, Runtime};

/// The longest wait of a notice, by which it can delay the watchers of the follower.
const MAX_DELAY: Duration = Duration::from_millis(2);
/// Time after a forwarded request for which notices do not wait.
const FORWARDING: Duration = Duration::from_secs(1);

type Append<R> = AppendEntriesRequest<TypeConfig<R>>;
type Timer<R> = Pin<Box<<R as Runtime>::Sleep>>;

/// The appends for one follower, in their order.
pub struct CommitNotices<R: Runtime, S> {
    appends: Fuse<S>,
    follower: Arc<Traffic>,
    waiting: Option<(Append<R>, Timer<R>)>,
    /// The time of the last notice, until the next entries.
    last_notice: Option<Instant>,
    is_back_to_back: bool,
}

impl<R: Runtime, S: Stream<Item = Append<R>> + Unpin> CommitNotices<R, S> {
    pub fn new(appends: S, follower: Arc<Traffic>) -> Self {
        CommitNotices {
            appends: appends.fuse(),
            follower,
            waiting: None,
            last_notice: None,
            is_back_to_back: false,
        }
    }

    /// Whether `append` is a notice that should wait.
    fn note(&mut self, append: &Append<R>) -> bool {
        if !append.entries.is_empty() {
            self.is_back_to_back = self.last_notice.take().is_some_and(|at| R::now() - at < MAX_DELAY);
            return false;
        }
        // Other empty appends may be probes, whose replies the replication waits for.
        if append.prev_log_id.is_none() || append.leader_commit != append.prev_log_id {
            return false;
        }
        let now = R::now();
        self.last_notice = Some(now);
        self.is_back_to_back && self.follower.last_forward().is_none_or(|at| now - at >= FORWARDING)
    }

    fn send_waiting(&mut self) -> Option<Append<R>> {
        self.waiting.take().map(|(notice, _)| notice)
    }
}

impl<R: Runtime, S: Stream<Item = Append<R>> + Unpin> Stream for CommitNotices<R, S> {
    type Item = Append<R>;

    fn poll_next(mut self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<Option<Append<R>>> {
        while let Poll::Ready(append) = self.appends.poll_next_unpin(cx) {
            let Some(append) = append else { return Poll::Ready(self.send_waiting()) };
            let waits = self.note(&append);
            if let Some((notice, _)) = self.waiting.take() {
                assert!(notice.leader_commit <= append.leader_commit, "the commit index never decreases");
                sometimes!("an append carries the commit index instead of a notice");
                return Poll::Ready(Some(append));
            }
            if !waits {
                return Poll::Ready(Some(append));
            }
            self.waiting = Some((append, Box::pin(R::sleep(MAX_DELAY))));
        }
        let is_late = self.waiting.as_mut().is_some_and(|(_, timer)| timer.as_mut().poll(cx).is_ready());
        if is_late { Poll::Ready(self.send_waiting()) } else { Poll::Pending }
    }
}

impl<R: Runtime, S> Unpin for CommitNotices<R, S> {}

#[cfg(test)]
mod tests {
    use futures_util::FutureExt;

    use super::super::type_config::{self, Entry, EntryPayload};
    use super::*;
    use crate::runtime::channel::mpsc;
    use crate::tests::{TestRuntime, block_on};
    use crate::types::{LogPosition, Vote};

    type Appends = Pin<Box<dyn Stream<Item = Append<TestRuntime>>>>;

    struct Leader {
        sender: mpsc::Sender<Append<TestRuntime>>,
        notices: CommitNotices<TestRuntime, Appends>,
        last: u64,
    }

    impl Leader {
        fn new(follower: Arc<Traffic>) -> Leader {
            let (sender, mut receiver) = mpsc::channel(8);
            let appends = Box::pin(futures_util::stream::poll_fn(move |cx| receiver.poll_recv(cx)));
            Leader { sender, notices: CommitNotices::new(appends as Appends, follower), last: 1 }
        }

        /// What goes out at once: `E` for entries, and `N` for a notice.
        fn append(&mut self, has_entry: bool, commit: u64) -> String {
            let id = |index| type_config::log_id(LogPosition { term: 1, leader: 0, index });
            let vote = type_config::raft_vote(Vote { term: 1, voted_for: Some(1), committed: true });
            let entry = has_entry.then(|| Entry { log_id: id(self.last + 1), payload: EntryPayload::Blank });
            let (prev_log_id, leader_commit) = (Some(id(self.last)), Some(id(commit)));
            self.last += u64::from(has_entry);
            let (vote, entries) = (vote.expect("a vote"), entry.into_iter().collect());
            self.sender.try_send(Append { vote, prev_log_id, entries, leader_commit }).expect("space");
            let next = || tokio::task::unconstrained(self.notices.next()).now_or_never().flatten();
            let letter = |append: Append<TestRuntime>| if append.entries.is_empty() { 'N' } else { 'E' };
            std::iter::from_fn(next).map(letter).collect()
        }

        /// Appends an entry and commits it.
        fn write(&mut self) -> String {
            self.append(true, self.last) + &self.append(false, self.last)
        }
    }

    #[test]
    fn only_the_notices_of_back_to_back_writes_wait() {
        block_on(async {
            let mut leader = Leader::new(Arc::default());
            assert_eq!([(); 4].map(|()| leader.write()), ["EN", "E", "E", "E"]);
            let began = TestRuntime::now();
            assert!(leader.notices.next().await.is_some_and(|notice| notice.entries.is_empty()));
            assert_eq!((TestRuntime::now() - began).as_micros(), MAX_DELAY.as_micros());
            assert_eq!([(); 2].map(|()| leader.write()), ["EN", "E"]);
        });
    }

    #[test]
    fn a_notice_does_not_wait_while_entries_are_uncommitted_or_the_follower_forwards() {
        block_on(async {
            let follower = Arc::<Traffic>::default();
            let mut leader = Leader::new(follower.clone());
            assert_eq!([leader.write(), leader.append(true, 2), leader.append(false, 2)], ["EN", "E", "N"]);
            follower.note_forward(TestRuntime::now());
            assert_eq!([(); 3].map(|()| leader.write()), ["EN"; 3]);
            TestRuntime::sleep(FORWARDING).await;
            assert_eq!([(); 3].map(|()| leader.write()), ["EN", "E", "E"]);
        });
    }
}
