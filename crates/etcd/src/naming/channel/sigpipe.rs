//! Keeps `tonic`'s sockets from killing a program that does not ignore SIGPIPE.
//!
//! A balanced channel accepts no custom sockets, and its own use `writev`, which has no flag against the signal. As in
//! libpq, a thread therefore blocks the signal while it may write, and then discards it. Other threads and the signal's
//! action are unaffected. Sockets on Apple's systems have `SO_NOSIGPIPE` instead.

use std::future::poll_fn;
use std::pin::pin;

/// Runs `tonic`'s tasks with [`suppressed`].
pub(super) struct Executor;

impl<F: Future<Output = ()> + Send + 'static> hyper::rt::Executor<F> for Executor {
    fn execute(&self, task: F) {
        tokio::spawn(suppressed(task));
    }
}

/// Awaits `future`, and discards any SIGPIPE that it raises.
pub(super) async fn suppressed<F: Future>(future: F) -> F::Output {
    let mut future = pin!(future);
    #[cfg(target_os = "linux")]
    let is_needed = is_delivered();
    poll_fn(|cx| {
        #[cfg(target_os = "linux")]
        let _blocked = is_needed.then(linux::Blocked::start);
        future.as_mut().poll(cx)
    })
    .await
}

/// Returns `true` if the program has replaced Rust's default of ignoring the signal.
#[cfg(target_os = "linux")]
pub(super) fn is_delivered() -> bool {
    !linux::is_ignored()
}

#[cfg(not(target_os = "linux"))]
pub(super) fn is_delivered() -> bool {
    false
}

#[cfg(target_os = "linux")]
#[allow(unsafe_code)]
mod linux {
    use std::{mem, ptr};

    pub(super) fn is_ignored() -> bool {
        // SAFETY: Zero is a valid `sigaction`, and the call only writes to it.
        unsafe {
            let mut action: libc::sigaction = mem::zeroed();
            libc::sigaction(libc::SIGPIPE, ptr::null(), &raw mut action);
            action.sa_sigaction == libc::SIG_IGN
        }
    }

    /// Blocks SIGPIPE on this thread until it is dropped.
    pub(super) struct Blocked(libc::sigset_t);

    impl Blocked {
        /// Returns `None` if the thread already blocks the signal.
        pub(super) fn start() -> Option<Blocked> {
            // SAFETY: Zero is a valid `sigset_t`, and the calls access only the two sets.
            unsafe {
                let (mut set, mut before) = (mem::zeroed(), mem::zeroed());
                libc::sigemptyset(&raw mut set);
                libc::sigaddset(&raw mut set, libc::SIGPIPE);
                libc::pthread_sigmask(libc::SIG_BLOCK, &raw const set, &raw mut before);
                if libc::sigismember(&raw const before, libc::SIGPIPE) == 0 { Some(Blocked(set)) } else { None }
            }
        }
    }

    impl Drop for Blocked {
        fn drop(&mut self) {
            // SAFETY: Zero is a valid `timespec`, and the calls only read their arguments.
            unsafe {
                let no_wait = mem::zeroed();
                libc::sigtimedwait(&raw const self.0, ptr::null_mut(), &raw const no_wait);
                libc::pthread_sigmask(libc::SIG_UNBLOCK, &raw const self.0, ptr::null_mut());
            }
        }
    }
}
