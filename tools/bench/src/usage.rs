//! Reads a process's resource usage from the kernel.

use std::time::Duration;

use cetera_testbed::process::Server;

/// The resource usage of a running process.
#[derive(Copy, Clone, Debug)]
pub(crate) struct Usage {
    /// The scheduler's run time, with nanosecond resolution. Unlike a sum over `schedstat`, it includes exited threads.
    pub(crate) cpu: Duration,
    /// Resident memory, including mapped files (`VmRSS`).
    pub(crate) resident_bytes: u64,
    /// Anonymous resident memory (`RssAnon`).
    pub(crate) anonymous_bytes: u64,
    /// The bytes that the process has caused to be written to storage (`write_bytes`).
    pub(crate) written_bytes: u64,
    /// The bytes that it has read from storage (`read_bytes`).
    pub(crate) read_bytes: u64,
}

impl Usage {
    pub(crate) fn of(server: &Server) -> Result<Usage, String> {
        let pid = server.pid();
        Ok(Usage {
            cpu: cpu(pid).ok_or_else(|| format!("cannot read the CPU clock of process {pid}"))?,
            resident_bytes: field(pid, "status", "VmRSS")? * 1024,
            anonymous_bytes: server.anonymous_bytes(),
            written_bytes: field(pid, "io", "write_bytes")?,
            read_bytes: field(pid, "io", "read_bytes")?,
        })
    }

    /// Returns the CPU time used since `before`, in milliseconds per second.
    pub(crate) fn cpu_ms_per_second(&self, before: &Usage, elapsed: Duration) -> f64 {
        (self.cpu - before.cpu).div_duration_f64(elapsed) * 1e3
    }
}

/// Reads a number from a file in the process's `/proc` directory.
pub(crate) fn field(pid: u32, file: &str, name: &str) -> Result<u64, String> {
    let path = format!("/proc/{pid}/{file}");
    let text = std::fs::read_to_string(&path).map_err(|error| format!("{path}: {error}"))?;
    let value = text.lines().find_map(|line| line.strip_prefix(name)?.split_whitespace().nth(1)?.parse().ok());
    value.ok_or_else(|| format!("{path} has no {name}"))
}

fn cpu(pid: u32) -> Option<Duration> {
    let (mut clock, mut time) = (0, libc::timespec { tv_sec: 0, tv_nsec: 0 });
    // SAFETY: each call writes only through its pointer, which is valid.
    let succeeded = unsafe {
        libc::clock_getcpuclockid(pid as libc::pid_t, &mut clock) == 0 && libc::clock_gettime(clock, &mut time) == 0
    };
    succeeded.then(|| Duration::new(time.tv_sec as u64, time.tv_nsec as u32))
}
