//! Locking a mutex regardless of poisoning.

use super::sync::{Mutex, MutexGuard, PoisonError};

/// Locks `mutex`, poisoned or not. A panic that poisons a mutex ends the member, unless it is in a side job,
/// which changes only its own state under a lock.
pub fn lock<T>(mutex: &Mutex<T>) -> MutexGuard<'_, T> {
    mutex.lock().unwrap_or_else(PoisonError::into_inner)
}
