//! Locks the mutexes that guard the client's own state.

use std::sync::{Mutex, MutexGuard, PoisonError};

pub(crate) fn lock<T>(mutex: &Mutex<T>) -> MutexGuard<'_, T> {
    // Ignore poisoning: no code panics under these locks, and the data would stay consistent if it did.
    mutex.lock().unwrap_or_else(PoisonError::into_inner)
}
