//! Signals, and the end of the process.

use std::io;
use std::os::unix::process::CommandExt;
use std::process::{Child, Command};
use std::sync::OnceLock;

use futures_util::{Stream, stream};
use tokio::signal::unix::{SignalKind, signal};

/// Go ignores these signals, so tools that rotate logs may send them to etcd.
const IGNORED: &[libc::c_int] = &[
    libc::SIGUSR1,
    libc::SIGUSR2,
    libc::SIGALRM,
    libc::SIGIO,
    libc::SIGVTALRM,
    libc::SIGXCPU,
    libc::SIGXFSZ,
    #[cfg(target_os = "linux")]
    libc::SIGPWR,
];

/// The names of the signals that ask the process to stop, from now on: SIGTERM and SIGINT.
pub fn stop_signals() -> io::Result<impl Stream<Item = &'static str> + Unpin> {
    let named = |kind, name| {
        let received = signal(kind);
        received.map(|mut it| stream::poll_fn(move |cx| it.poll_recv(cx).map(|got| got.map(|()| name))))
    };
    let signals = stream::select(
        named(SignalKind::terminate(), "terminated")?,
        named(SignalKind::interrupt(), "interrupt")?,
    );
    // The handlers stay.
    IGNORED.iter().try_for_each(|ignored| signal(SignalKind::from_raw(*ignored)).map(drop))?;
    Ok(signals)
}

/// Replaces this process by a new one with the same command line. Returns only after an error.
pub fn replace_process() -> io::Result<()> {
    Err(Command::new(std::env::current_exe()?).args(std::env::args_os().skip(1)).exec())
}

/// Makes SIGABRT call `last_words` first, which must be safe in a signal handler.
pub fn on_abort(last_words: fn()) {
    static LAST_WORDS: OnceLock<fn()> = OnceLock::new();
    extern "C" fn handler(signal: libc::c_int) {
        if let Some(last_words) = LAST_WORDS.get() {
            last_words();
        }
        #[expect(unsafe_code, reason = "both calls take numbers, and are safe in a signal handler")]
        unsafe {
            libc::signal(signal, libc::SIG_DFL);
            libc::raise(signal);
        }
    }
    LAST_WORDS.get_or_init(|| last_words);
    #[expect(unsafe_code, reason = "the handler takes no lock and allocates nothing")]
    unsafe {
        libc::signal(libc::SIGABRT, handler as *const () as libc::sighandler_t);
    }
}

/// Aborts the process, after the function of [`on_abort`].
pub fn abort() -> ! {
    std::process::abort()
}

/// Sends SIGTERM to a child that has not been waited for.
pub fn terminate(child: &mut Child) {
    // It may have ended.
    let _ =
        rustix::process::kill_process(rustix::process::Pid::from_child(child), rustix::process::Signal::TERM);
}
