//! Channels: no wake-up is lost, and every request gets its response.

use std::sync::Arc;

use etched_threads::runtime::Runtime;
use etched_threads::runtime::channel::{BatchQueue, mpsc};
use etched_threads::store::applied_index::AppliedIndex;
use etched_threads::{ShuttleRuntime, explore};

/// A task sends two values. The receiver waits for the second one.
macro_rules! last_value_arrives {
    ($($channel:ident)::+) => {{
        use $($channel)::+ as channel;
        explore(|| async {
            let (sender, mut receiver) = channel::channel(0);
            let sending = ShuttleRuntime::spawn("sender", async move {
                (1..=2).for_each(|value| sender.send(value).expect("the receiver waits"));
                sender
            });
            receiver.wait_for(|value| *value == 2).await.expect("the sender exists");
            drop(sending);
        });
    }};
}

#[test]
fn a_receiver_sees_the_last_value() {
    last_value_arrives!(etched_threads::runtime::channel::watch);
}

#[test]
#[should_panic(expected = "deadlock")]
fn a_lost_wake_up_is_found() {
    last_value_arrives!(etched_threads::lost_change);
}

/// Tasks of one thread wait for values that other threads send twice.
macro_rules! queued_wakes_arrive {
    ($($module:ident)::+) => {{
        use $($module)::+ as wake_queue;
        explore(|| async {
            let queue = wake_queue::WakeQueue::new();
            let waking = queue.clone();
            let waking = ShuttleRuntime::spawn("wake-ups", async move { match waking.run().await {} });
            let tasks = [1, 2].map(|_| {
                let (sender, mut receiver) = mpsc::channel(2);
                // The end of the channel would wake the task once more.
                let open = sender.clone();
                ShuttleRuntime::spawn("sender", async move {
                    for value in 1..=2 {
                        shuttle::future::yield_now().await;
                        sender.send(value).await.expect("the task waits");
                    }
                })
                .detach();
                let task = async move {
                    for value in 1..=2 {
                        assert_eq!(receiver.recv().await, Some(value));
                    }
                    drop(open);
                };
                ShuttleRuntime::spawn("task", wake_queue::QueuedWakes::new(task, Some(queue.clone())))
            });
            for task in tasks {
                task.await.expect("the task ends");
            }
            drop(waking);
        });
    }};
}

#[test]
fn every_queued_wake_up_arrives() {
    queued_wakes_arrive!(etched_threads::runtime::wake_queue);
}

#[test]
#[should_panic(expected = "deadlock")]
fn a_lost_queued_wake_up_is_found() {
    queued_wakes_arrive!(etched_threads::lost_wake_up);
}

#[test]
fn a_receiver_learns_that_all_senders_are_gone() {
    explore(|| async {
        let (sender, mut receiver) = etched_threads::runtime::channel::watch::channel(());
        for sender in [sender.clone(), sender] {
            ShuttleRuntime::spawn("sender", async move { drop(sender) }).detach();
        }
        receiver.changed().await.expect_err("no value was sent");
    });
}

#[test]
fn every_request_of_a_batch_queue_is_served() {
    explore(|| async {
        let queue = Arc::new(BatchQueue::<usize, usize>::default());
        let served = queue.clone();
        let serving = ShuttleRuntime::spawn("server", async move {
            loop {
                served.wait_for(2).await;
                for queued in served.take_queued(2) {
                    queued.response.send(queued.request + 1).expect("the client waits");
                }
            }
        });
        let clients = [1, 2, 3, 4].map(|request| {
            let queue = queue.clone();
            ShuttleRuntime::spawn("client", async move { queue.push(request).await })
        });
        for (request, client) in (1..).zip(clients) {
            assert_eq!(client.await.expect("the client ends"), Ok(request + 1));
        }
        drop(serving);
    });
}

#[test]
fn a_read_wakes_once_its_index_is_applied() {
    explore(|| async {
        let applied = Arc::new(AppliedIndex::new(None));
        let advancing = applied.clone();
        ShuttleRuntime::spawn("apply", async move { (1..=3).for_each(|index| advancing.advance(index)) })
            .detach();
        for index in [2, 3] {
            if let Some(applied) = applied.wait(index) {
                applied.await.expect("the index is applied");
            }
        }
        assert_eq!((applied.get(), applied.waiters()), (Some(3), 0));
    });
}
