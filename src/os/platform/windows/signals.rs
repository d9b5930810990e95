//! Console events, and the end of the process.

use std::io;
use std::sync::OnceLock;

use futures_util::{Stream, stream};
use tokio::signal::windows::{ctrl_break, ctrl_c, ctrl_close, ctrl_shutdown};

static LAST_WORDS: OnceLock<fn()> = OnceLock::new();

/// As in Go, Ctrl-C and Ctrl-Break count as SIGINT, and a closed console or a shutdown as SIGTERM.
pub fn stop_signals() -> io::Result<impl Stream<Item = &'static str> + Unpin> {
    macro_rules! named {
        ($event:ident, $name:literal) => {{
            let mut event = $event()?;
            stream::poll_fn(move |cx| event.poll_recv(cx).map(|got| got.map(|()| $name)))
        }};
    }
    Ok(stream::select(
        stream::select(named!(ctrl_c, "interrupt"), named!(ctrl_break, "interrupt")),
        stream::select(named!(ctrl_close, "terminated"), named!(ctrl_shutdown, "terminated")),
    ))
}

/// Does nothing, because Windows has no `exec`. The caller restarts the member in this process.
pub fn replace_process() -> io::Result<()> {
    Ok(())
}

/// An abort runs no handler, so only [`abort`] calls `last_words`.
pub fn on_abort(last_words: fn()) {
    LAST_WORDS.get_or_init(|| last_words);
}

pub fn abort() -> ! {
    if let Some(last_words) = LAST_WORDS.get() {
        last_words();
    }
    std::process::abort()
}

/// Windows has no signal for a single process.
pub fn terminate(child: &mut std::process::Child) {
    // It may have ended.
    let _ = child.kill();
}
