//! The task that carries out the agenda of [`super::timers`].

use std::sync::Arc;
use std::task::{Poll, Waker};

use super::timers::Due;
use super::{Event, WorldState, net, watchdog};

/// Starts the task, of which a world has exactly one. This is not generic, so the task is optimised with this crate.
pub(super) fn start(world: Arc<WorldState>) {
    madsim::task::spawn(drive(world));
}

/// Carries out events when they are due.
async fn drive(world: Arc<WorldState>) {
    let mut sleepers = Vec::new();
    std::future::poll_fn(|cx| {
        world.timers().begin_drive(cx.waker());
        loop {
            let due = world.timers().due();
            match due {
                None => break,
                Some(Due::Sleepers(node)) => {
                    world.timers().due_sleepers(node, &mut sleepers);
                    sleepers.drain(..).for_each(Waker::wake);
                }
                Some(Due::Event(Event::Delivery(pipe))) => net::deliver(&world, pipe),
                Some(Due::Event(Event::Call(call))) => call(&world),
            }
        }
        world.timers().end_drive();
        watchdog::advance(world.true_now());
        Poll::<()>::Pending
    })
    .await;
}
