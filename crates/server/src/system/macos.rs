//! Measures memory on macOS.

/// Returns the process's physical footprint, which is its dirty and compressed memory. It excludes cached files.
#[allow(unsafe_code)]
pub(crate) fn anonymous_bytes() -> Option<usize> {
    // SAFETY: zeros are a valid `rusage_info_v0`, which is the structure that this flavor fills in.
    let (result, usage) = unsafe {
        let mut usage: libc::rusage_info_v0 = std::mem::zeroed();
        (libc::proc_pid_rusage(libc::getpid(), libc::RUSAGE_INFO_V0, (&raw mut usage).cast()), usage)
    };
    usize::try_from(usage.ri_phys_footprint).ok().filter(|_| result == 0)
}

/// Returns the size of the machine's memory.
pub(crate) fn installed_bytes() -> Option<usize> {
    usize::try_from(super::sysconf(libc::_SC_PHYS_PAGES) * super::page_bytes()).ok().filter(|bytes| *bytes > 0)
}
