//! Turns panics of redb into errors.
//!
//! redb panics on many kinds of damage. Opening the file does not find all of them: some internal pages are
//! first read by a later commit, or when the database is closed.

use std::cell::Cell;
use std::ops::Deref;
use std::panic::{resume_unwind, set_hook, take_hook};
use std::sync::Once;

use redb::Database;

use crate::runtime::{catch, panic_message};
use crate::store::checkpoint::CheckpointError;

thread_local! {
    static GUARDED: Cell<bool> = const { Cell::new(false) };
    /// Panics since the guard began.
    static PANICS: Cell<usize> = const { Cell::new(0) };
}

/// Runs `work`. A panic with a message becomes [`CheckpointError::Damaged`] and is not printed. A second panic, while redb
/// cleans up after the first, ends the process, so it is logged.
pub(super) fn guarded<T>(work: impl FnOnce() -> Result<T, CheckpointError>) -> Result<T, CheckpointError> {
    static INSTALL_HOOK: Once = Once::new();
    INSTALL_HOOK.call_once(|| {
        let default_hook = take_hook();
        set_hook(Box::new(move |info| {
            if !GUARDED.get() {
                return default_hook(info);
            }
            PANICS.set(PANICS.get() + 1);
            if PANICS.get() > 1 {
                tracing::error!(
                    "the checkpoint is corrupt, and redb cannot continue: {info}; restart this member"
                );
            }
        }));
    });
    let before = GUARDED.replace(true);
    PANICS.set(0);
    let result = catch(work);
    GUARDED.set(before);
    result.unwrap_or_else(|panic| match panic_message(&*panic) {
        Some(message) => Err(CheckpointError::Damaged(message.lines().next().unwrap_or_default().to_owned())),
        None => resume_unwind(panic),
    })
}

/// An open database. An error while it is closed is only logged: all saves are durable by then, and the next
/// start verifies the file.
#[derive(Debug)]
pub(super) struct OpenDatabase(Option<Database>);

impl OpenDatabase {
    pub fn new(database: Database) -> Self {
        OpenDatabase(Some(database))
    }
}

impl Deref for OpenDatabase {
    type Target = Database;

    fn deref(&self) -> &Database {
        self.0.as_ref().expect("only `drop` takes the database")
    }
}

impl Drop for OpenDatabase {
    fn drop(&mut self) {
        let database = self.0.take();
        if let Err(error) = guarded(|| {
            drop(database);
            Ok(())
        }) {
            tracing::warn!(%error, "closing the checkpoint failed");
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_panic_becomes_an_error() {
        let found = guarded(|| -> Result<(), CheckpointError> { panic!("page {} is\nbad", 7) });
        assert_eq!(found.unwrap_err().to_string(), "checkpoint database is corrupt: page 7 is");
        assert_eq!(guarded(|| Ok(5)).unwrap(), 5);
    }
}
