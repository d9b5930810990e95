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
/// Notices in a row that may be superseded. openraft sees no reply of a follower whose notices are always ahead of its
/// replies (`inflight_appends`), and would keep the log for it.
const MAX_SUPERSEDED: u32 = 31;

type Append<R> = AppendEntriesRequest<TypeConfig<R>>;
type Timer<R> = Pin<Box<<R as Runtime>::Sleep>>;

/// What becomes of an append.
pub enum Outgoing<R: Runtime> {
    Send(Append<R>),
    /// It is not sent. The next append has the same information.
    Superseded(Append<R>),
}

/// The appends for one follower, in their order.
pub struct CommitNotices<R: Runtime, S> {
    appends: Fuse<S>,
    follower: Arc<Traffic>,
    waiting: Option<(Append<R>, Timer<R>)>,
    /// The append that has superseded a notice.
    next: Option<Append<R>>,
    /// The time of the last notice, until the next entries.
    last_notice: Option<Instant>,
    is_back_to_back: bool,
    superseded: u32,
}

impl<R: Runtime, S: Stream<Item = Append<R>> + Unpin> CommitNotices<R, S> {
    pub fn new(appends: S, follower: Arc<Traffic>) -> Self {
        let (waiting, next, last_notice) = (None, None, None);
        let appends = appends.fuse();
        CommitNotices { appends, follower, waiting, next, last_notice, is_back_to_back: false, superseded: 0 }
    }

    /// Whether `append` is a notice that should wait.
    fn note(&mut self, append: &Append<R>) -> bool {
        if !append.entries.is_empty() {
            self.is_back_to_back = self.last_notice.take().is_some_and(|at| R::now() - at < MAX_DELAY);
            return false;
        }
        // Otherwise the commit of later entries may depend on the replies that a notice holds back.
        if append.prev_log_id.is_none() || append.leader_commit != append.prev_log_id {
            return false;
        }
        let now = R::now();
        self.last_notice = Some(now);
        self.is_back_to_back
            && self.superseded < MAX_SUPERSEDED
            && self.follower.last_forward().is_none_or(|at| now - at >= FORWARDING)
    }

    fn send_waiting(&mut self) -> Option<Outgoing<R>> {
        self.superseded = 0;
        self.waiting.take().map(|(notice, _)| Outgoing::Send(notice))
    }
}

impl<R: Runtime, S: Stream<Item = Append<R>> + Unpin> Stream for CommitNotices<R, S> {
    type Item = Outgoing<R>;

    fn poll_next(mut self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<Option<Outgoing<R>>> {
        if let Some(append) = self.next.take() {
            return Poll::Ready(Some(Outgoing::Send(append)));
        }
        while let Poll::Ready(append) = self.appends.poll_next_unpin(cx) {
            let Some(append) = append else { return Poll::Ready(self.send_waiting()) };
            let waits = self.note(&append);
            if let Some((notice, _)) = self.waiting.take() {
                assert!(notice.leader_commit <= append.leader_commit, "the commit index never decreases");
                sometimes!("an append carries the commit index instead of a notice");
                (self.next, self.superseded) = (Some(append), self.superseded + 1);
                return Poll::Ready(Some(Outgoing::Superseded(notice)));
            }
            if !waits {
                if append.entries.is_empty() {
                    self.superseded = 0;
                }
                return Poll::Ready(Some(Outgoing::Send(append)));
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

        /// What goes out at once: `E` for entries, `N` for a notice, and `-` for a superseded one.
        fn append(&mut self, has_entry: bool, commit: u64) -> String {
            let id = |index| type_config::log_id(LogPosition { term: 1, leader: 0, index });
            let vote = type_config::raft_vote(Vote { term: 1, voted_for: Some(1), committed: true });
            let entry = has_entry.then(|| Entry { log_id: id(self.last + 1), payload: EntryPayload::Blank });
            let (prev_log_id, leader_commit) = (Some(id(self.last)), Some(id(commit)));
            self.last += u64::from(has_entry);
            let (vote, entries) = (vote.expect("a vote"), entry.into_iter().collect());
            self.sender.try_send(Append { vote, prev_log_id, entries, leader_commit }).expect("space");
            let next = || tokio::task::unconstrained(self.notices.next()).now_or_never().flatten();
            let letter = |outgoing| match outgoing {
                Outgoing::Send(Append::<TestRuntime> { entries, .. }) if entries.is_empty() => 'N',
                Outgoing::Send(_) => 'E',
                Outgoing::Superseded(_) => '-',
            };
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
            assert_eq!([(); 4].map(|()| leader.write()), ["EN", "E", "-E", "-E"]);
            let began = TestRuntime::now();
            assert!(matches!(leader.notices.next().await, Some(Outgoing::Send(_))));
            assert_eq!((TestRuntime::now() - began).as_micros(), MAX_DELAY.as_micros());
            assert_eq!([(); 2].map(|()| leader.write()), ["EN", "E"]);
        });
    }

    #[test]
    fn a_long_run_of_writes_has_some_notices() {
        block_on(async {
            let mut leader = Leader::new(Arc::default());
            let sent: String = (0..=3 * (MAX_SUPERSEDED + 1)).map(|_| leader.write()).collect();
            assert_eq!((sent.matches('N').count(), sent.matches('-').count()), (4, 3 * 31));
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
            assert_eq!([(); 3].map(|()| leader.write()), ["EN", "E", "-E"]);
        });
    }
}
