//! Reads process metrics from `/proc`.

mod memory;

use std::fs;

pub(crate) use self::memory::MEMORY;
use super::metric;
use crate::system;

/// Renders `cetera_memory_*`, `process_*` and `os_fd_*`, omitting values that cannot be read.
pub(super) fn render(out: &mut String) {
    MEMORY.render(out);
    if let Ok(stat) = fs::read_to_string("/proc/self/stat")
        && let Some((_, rest)) = stat.rsplit_once(") ")
    {
        // Field 3 of proc(5) is the first after the name.
        let fields: Vec<&str> = rest.split_ascii_whitespace().collect();
        let field = |number: usize| fields.get(number - 3).and_then(|text| text.parse::<u64>().ok()).unwrap_or(0);
        let ticks_per_second = system::clock_ticks_per_second() as f64;
        let cpu = (field(14) + field(15)) as f64 / ticks_per_second;
        metric(out, "counter", "process_cpu_seconds_total", "Total user and system CPU time spent in seconds.", cpu);
        metric(out, "gauge", "process_virtual_memory_bytes", "Virtual memory size in bytes.", field(23));
        let resident = field(24) * system::page_bytes();
        metric(out, "gauge", "process_resident_memory_bytes", "Resident memory size in bytes.", resident);
        if let Some(booted) = boot_time() {
            let started = booted + field(22) as f64 / ticks_per_second;
            let help = "Start time of the process since unix epoch in seconds.";
            metric(out, "gauge", "process_start_time_seconds", help, started);
        }
    }
    if let Ok(open) = fs::read_dir("/proc/self/fd") {
        let used = open.count();
        metric(out, "gauge", "process_open_fds", "Number of open file descriptors.", used);
        metric(out, "gauge", "os_fd_used", "The number of used file descriptors.", used);
    }
    // As in etcd, unlimited is reported as the maximum value.
    let memory = limit("Max address space").unwrap_or(u64::MAX);
    let help = "Maximum amount of virtual memory available in bytes.";
    metric(out, "gauge", "process_virtual_memory_max_bytes", help, memory);
    for (octets, direction, done) in [("InOctets", "receive", "received"), ("OutOctets", "transmit", "sent")] {
        if let Some(bytes) = ip_octets(octets) {
            let help = format!("Number of bytes {done} by the process over the network.");
            metric(out, "counter", &format!("process_network_{direction}_bytes_total"), &help, bytes);
        }
    }
    if let Some(limit) = fd_limit() {
        metric(out, "gauge", "process_max_fds", "Maximum number of open file descriptors.", limit);
        metric(out, "gauge", "os_fd_limit", "The file descriptor limit.", limit);
    }
}

fn boot_time() -> Option<f64> {
    let stat = fs::read_to_string("/proc/stat").ok()?;
    stat.lines().find_map(|line| line.strip_prefix("btime "))?.trim().parse().ok()
}

pub(crate) fn fd_limit() -> Option<u64> {
    limit("Max open files")
}

/// Returns a soft limit, or `None` if it is unlimited.
fn limit(name: &str) -> Option<u64> {
    let limits = fs::read_to_string("/proc/self/limits").ok()?;
    let line = limits.lines().find_map(|line| line.strip_prefix(name))?;
    line.split_ascii_whitespace().next()?.parse().ok()
}

/// Reads an `IpExt` counter. The kernel prints a row of names followed by a row of values.
fn ip_octets(name: &str) -> Option<u64> {
    let table = fs::read_to_string("/proc/self/net/netstat").ok()?;
    let mut rows = table.lines().filter_map(|line| line.strip_prefix("IpExt: "));
    let (names, values) = (rows.next()?, rows.next()?);
    let at = names.split(' ').position(|known| known == name)?;
    values.split(' ').nth(at)?.parse().ok()
}

#[cfg(target_os = "linux")]
#[cfg(test)]
mod tests {
    use super::*;

    /// The kernel counts pages, which are not always 4 KiB.
    #[test]
    fn resident_memory_matches_the_system_value_in_bytes() {
        let mut out = String::new();
        render(&mut out);
        let reported = out.lines().find_map(|line| line.strip_prefix("process_resident_memory_bytes "));
        let reported: f64 = reported.expect("a metric").parse().expect("a number");
        let status = fs::read_to_string("/proc/self/status").expect("Linux tells");
        let kib = status.lines().find_map(|line| line.strip_prefix("VmRSS:")?.trim().strip_suffix(" kB"));
        let seen = kib.expect("a line").parse::<f64>().expect("a number") * 1_024.0;
        // Concurrent tests allocate and free memory.
        assert!(reported > seen / 2.0 && reported < seen * 2.0, "{reported} bytes, and {seen} are seen");
    }
}
