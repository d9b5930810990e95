//! A member between its service manager's signals and its own notifications.

use futures_util::{FutureExt, Stream, StreamExt};

use super::notify::{READY, STOPPING};
use crate::embed::{Exit, Member};
use crate::runtime::{Either, Runtime, select};

/// Waits until `member` ends or one of the named `signals` stops it, and tells `notify` of its states.
pub async fn supervise<R: Runtime>(
    member: &Member<R>,
    mut signals: impl Stream<Item = &'static str> + Unpin,
    notify: impl Fn(&str),
) -> Result<Exit, String> {
    let running = async {
        if member.has_started().await {
            notify(READY);
        }
        member.stopping().await
    };
    match select(signals.next(), running).await {
        Either::First(signal) => {
            tracing::info!(signal, "received signal; shutting down");
            notify(STOPPING);
            // A recovery may take long, and is as safe to cut short as by a crash.
            if member.node().now_or_never().is_none() {
                select(member.abandon_start(), signals.next()).await;
                return Ok(Exit::Stopped);
            }
        }
        Either::Second(Ok(Exit::Restart)) => {}
        Either::Second(_) => notify(STOPPING),
    }
    match select(signals.next(), member.stop()).await {
        Either::First(again) => Err(format!(
            "received a second signal ({}) during shutdown; stopped immediately",
            again.unwrap_or_default()
        )),
        Either::Second(end) => end.map_err(|error| error.to_string()),
    }
}
