//! Copies bytes out of memory-mapped files, and survives pages that the disk cannot read.
//!
//! Accessing such a page raises SIGBUS, which would kill the process, and kill it again after a restart as soon as it
//! read the same page. The handler replaces the page with zeros instead. Stored data is checksummed and zeros are never
//! a valid record, so the reader reports corruption, as it would for a flipped bit, and the member is repaired as
//! usual. The zeros stay until the file is closed.
//!
//! # Safety argument
//!
//! - **No reference points into a map.** A page can be evicted and become unreadable at any time, even just after its
//!   checksum was verified. [`view`] is therefore the only code that reads a map. It copies through a raw pointer and
//!   lends the copy, so a reader uses exactly the bytes that it verified.
//! - **The handler replaces only a page of a live map.** It acts only if the fault is inside the range that the
//!   interrupted thread is copying. That thread borrows the map, so the addresses cannot be unmapped or reused. Another
//!   thread that is copying the same page gets the old bytes, zeros or a mixture, which its checksum covers too.
//! - **The handler is async-signal-safe.** It does not lock, allocate or panic, and it preserves `errno`.
//! - **Any other SIGBUS goes to the previous action,** as does a fault whose page cannot be replaced.
//!
//! # Assumptions
//!
//! - Copying memory that changes yields unspecified bytes and has no other effect. Rust's memory model does not cover
//!   mapped files, but this holds for `memcpy` on the supported platforms.
//! - `mmap` is a plain system call, although POSIX does not list it as async-signal-safe.
//! - A constant thread-local without a destructor is read without allocating. This holds for a Linux executable. On
//!   macOS or in a library loaded with `dlopen`, it holds once the thread has called [`view`].
//! - Threads that read maps do not block SIGBUS, and a handler installed later calls this one. Otherwise an unreadable
//!   page kills the process. The previous handler is called without its own signal mask and flags.

use std::ffi::{c_int, c_void};
use std::mem::{self, MaybeUninit};
use std::ops::{Range, RangeInclusive};
use std::sync::atomic::{AtomicUsize, Ordering, compiler_fence};
use std::sync::{Once, OnceLock};
use std::{ptr, slice};

#[cfg(target_os = "linux")]
use libc::__errno_location as errno_location;
#[cfg(not(target_os = "linux"))]
use libc::__error as errno_location;
use memmap2::MmapRaw;

/// Copies up to this size, which covers most records, need no allocation.
const STACK_BYTES: usize = 2 << 10;
/// The codes of a fault that the current instruction caused: `BUS_ADRALN`, `BUS_ADRERR`, `BUS_OBJERR` and Linux's
/// `BUS_MCEERR_AR`. The address of any other signal is meaningless or unrelated to the thread.
const FAULT_CODES: RangeInclusive<c_int> = 1..=4;

thread_local! {
    /// The address and length of the bytes that this thread is copying. The length is 0 between copies.
    static COPYING: (AtomicUsize, AtomicUsize) = const { (AtomicUsize::new(0), AtomicUsize::new(0)) };
}

/// Set before the handler is installed.
static INSTALLED: OnceLock<Installed> = OnceLock::new();

struct Installed {
    page_bytes: usize,
    /// The previous SIGBUS action. Rust installs its own handler to report stack overflows.
    previous: libc::sigaction,
}

/// Passes a copy of the bytes `range` of `map` to `f`. Unreadable pages appear as zeros.
#[inline]
pub(super) fn view(map: &MmapRaw, range: Range<usize>, f: &mut dyn FnMut(&[u8])) {
    static INSTALL: Once = Once::new();
    INSTALL.call_once(install);
    assert!(range.start <= range.end && range.end <= map.len(), "{range:?} is outside a map of {} bytes", map.len());
    let (source, len) = (map.as_ptr().wrapping_add(range.start), range.len());
    let mut stack = [const { MaybeUninit::<u8>::uninit() }; STACK_BYTES];
    let mut heap = Vec::with_capacity(if len > STACK_BYTES { len } else { 0 });
    let copy: *mut u8 = if len > STACK_BYTES { heap.as_mut_ptr() } else { stack.as_mut_ptr().cast() };
    COPYING.with(|(address, length)| {
        address.store(source.addr(), Ordering::Relaxed);
        length.store(len, Ordering::Relaxed);
        // The fences keep all reads of the map between the two stores of the length. The second also keeps the compiler
        // from reading the map again in place of the copy.
        compiler_fence(Ordering::SeqCst);
        // SAFETY: the source is inside the borrowed map, and `copy` is a separate buffer of at least `len` bytes.
        unsafe { ptr::copy_nonoverlapping(source, copy, len) };
        compiler_fence(Ordering::SeqCst);
        length.store(0, Ordering::Relaxed);
    });
    // SAFETY: the bytes were just initialized, and both buffers outlive the call.
    f(unsafe { slice::from_raw_parts(copy, len) });
}

fn install() {
    let Some(previous) = current_action() else { return };
    INSTALLED.get_or_init(|| Installed { page_bytes: super::page_bytes(), previous });
    // SAFETY: zeros are a valid `sigaction`. The handler has the signature that `SA_SIGINFO` requires.
    unsafe {
        let mut action: libc::sigaction = mem::zeroed();
        action.sa_sigaction = on_bus_error as *const () as usize;
        // A stack overflow can only be handled on the alternate stack.
        action.sa_flags = libc::SA_SIGINFO | libc::SA_ONSTACK | libc::SA_RESTART;
        libc::sigaction(libc::SIGBUS, &action, ptr::null_mut());
    }
}

fn current_action() -> Option<libc::sigaction> {
    // SAFETY: zeros are a valid `sigaction`, and the call only fills it in.
    unsafe {
        let mut action = mem::zeroed();
        (libc::sigaction(libc::SIGBUS, ptr::null(), &mut action) == 0).then_some(action)
    }
}

/// Handles SIGBUS. The faulting instruction is retried when this returns.
extern "C" fn on_bus_error(signal: c_int, info: *mut libc::siginfo_t, context: *mut c_void) {
    let Some(Installed { page_bytes, previous }) = INSTALLED.get() else { return };
    let (address, length) = COPYING.with(|it| (it.0.load(Ordering::Relaxed), it.1.load(Ordering::Relaxed)));
    // SAFETY: the kernel passes a valid `info` and `context`. The replaced page belongs to a read-only map that the
    // interrupted call of `view` borrows, and no reference points into it.
    unsafe {
        let errno = *errno_location();
        let is_fault = FAULT_CODES.contains(&(*info).si_code);
        let at = (*info).si_addr();
        // `memcpy` may round its accesses to aligned blocks, so compare pages.
        let (page, first) = (at.addr() & !(page_bytes - 1), address & !(page_bytes - 1));
        let is_copying = is_fault && length > 0 && (first..address + length).contains(&page);
        let flags = libc::MAP_PRIVATE | libc::MAP_ANONYMOUS | libc::MAP_FIXED;
        if !is_copying || libc::mmap(at.with_addr(page), *page_bytes, libc::PROT_READ, flags, -1, 0) == libc::MAP_FAILED
        {
            forward(previous, is_fault, signal, info, context);
        }
        *errno_location() = errno;
    }
}

/// Applies the `previous` action to a signal.
///
/// # Safety
/// Must be called by the signal's handler, with its arguments.
unsafe fn forward(
    previous: &libc::sigaction,
    is_fault: bool,
    signal: c_int,
    info: *mut libc::siginfo_t,
    context: *mut c_void,
) {
    type WithInfo = unsafe extern "C" fn(c_int, *mut libc::siginfo_t, *mut c_void);
    type Plain = unsafe extern "C" fn(c_int);
    // SAFETY: `SA_SIGINFO` tells which signature the previous handler has. `signal` and `raise` are async-signal-safe.
    unsafe {
        match previous.sa_sigaction {
            libc::SIG_IGN if !is_fault => {}
            libc::SIG_DFL | libc::SIG_IGN => _ = libc::signal(signal, libc::SIG_DFL),
            handler if previous.sa_flags & libc::SA_SIGINFO != 0 => {
                mem::transmute::<usize, WithInfo>(handler)(signal, info, context);
            }
            handler => mem::transmute::<usize, Plain>(handler)(signal),
        }
        // Rust's handler also restores the default action, and expects the fault to recur. A signal from `kill` does
        // not recur, so the process would continue without this handler.
        if !is_fault && current_action().is_some_and(|action| action.sa_sigaction == libc::SIG_DFL) {
            libc::raise(signal);
        }
    }
}

// On Apple silicon, a signal from `raise` has the same code as a fault.
#[cfg(target_os = "linux")]
#[cfg(test)]
mod tests {
    use std::os::unix::process::ExitStatusExt as _;
    use std::process::{Command, ExitStatus};

    use super::*;

    /// Tells a child process which part to play.
    const ROLE: &str = "CETERA_TEST_SIGBUS_ROLE";

    /// Returns a map in which every page is unreadable.
    fn unreadable() -> MmapRaw {
        memmap2::MmapOptions::new().len(64 << 10).map_raw_read_only(&tempfile::tempfile().unwrap()).unwrap()
    }

    fn survive_a_fault() {
        view(&unreadable(), 5..9, &mut |bytes| assert_eq!(bytes, [0; 4]));
    }

    fn play(role: &str) {
        static CALLS: AtomicUsize = AtomicUsize::new(0);
        extern "C" fn count(_: c_int) {
            CALLS.fetch_add(1, Ordering::Relaxed);
        }
        // SAFETY: this process exists only to receive the signal, and `count` is async-signal-safe.
        unsafe {
            libc::setrlimit(libc::RLIMIT_CORE, &libc::rlimit { rlim_cur: 0, rlim_max: 0 });
            match role {
                "handled" => _ = libc::signal(libc::SIGBUS, count as *const () as usize),
                "default" => _ = libc::signal(libc::SIGBUS, libc::SIG_DFL),
                _ => {}
            }
            survive_a_fault();
            match role {
                "fault" => _ = unreadable().as_ptr().read_volatile(),
                _ => _ = libc::raise(libc::SIGBUS),
            }
        }
        assert_eq!(CALLS.load(Ordering::Relaxed), 1);
        survive_a_fault();
    }

    fn run_child(role: &str) -> ExitStatus {
        let mut command = Command::new(std::env::current_exe().unwrap());
        command.args(["--exact", "vfs::unreadable::tests::other_signals_go_to_the_previous_action"]);
        command.env(ROLE, role).output().unwrap().status
    }

    #[test]
    fn other_signals_go_to_the_previous_action() {
        if let Ok(role) = std::env::var(ROLE) {
            return play(&role);
        }
        assert!(run_child("handled").success());
        for role in ["default", "raised", "fault"] {
            assert_eq!(run_child(role).signal(), Some(libc::SIGBUS), "{role}");
        }
    }
}
