//! Asks the operating system about the resources of this machine and this process. Every answer is only a hint.

pub(crate) mod cgroup;
#[cfg_attr(target_os = "macos", path = "system/macos.rs")]
#[cfg_attr(not(target_os = "macos"), path = "system/linux.rs")]
mod platform;

use std::time::Duration;

use rustix::time::{ClockId, clock_gettime};

pub(crate) use self::platform::{anonymous_bytes, installed_bytes};

/// Returns the CPU time that this thread has used. Unlike elapsed time, it excludes waiting for the disk.
pub(crate) fn thread_cpu_time() -> Duration {
    Duration::try_from(clock_gettime(ClockId::ThreadCPUTime)).unwrap_or_default()
}

pub(crate) fn page_bytes() -> u64 {
    sysconf(libc::_SC_PAGESIZE)
}

pub(crate) fn clock_ticks_per_second() -> u64 {
    sysconf(libc::_SC_CLK_TCK)
}

/// Returns 0 for an unknown value. `rustix::param` would panic on an older kernel if it cannot read `/proc/self/auxv`.
#[allow(unsafe_code)]
fn sysconf(name: libc::c_int) -> u64 {
    // SAFETY: the call takes only an integer.
    u64::try_from(unsafe { libc::sysconf(name) }).unwrap_or(0)
}
