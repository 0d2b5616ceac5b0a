//! Runs unmodified servers under Callgrind, and reads their counts.
//!
//! The servers and the client share one CPU under `SCHED_FIFO`, and the client has the lower priority. A server thread
//! therefore runs until it blocks, the client runs only when all servers are idle, and other programs have no effect on
//! the order. No thread waits for Valgrind's global lock either, so the context switches are the server's own.

use std::collections::BTreeMap;
use std::os::unix::fs::PermissionsExt as _;
use std::process::Command;
use std::{fs, io};

use cetera_testbed::Member;
use cetera_testbed::process::Launch;

use super::at;
use crate::{seccomp, usage};

/// Counts by name. A count is absent if the profile has no call of the functions that define it.
pub(super) type Totals = BTreeMap<&'static str, f64>;

/// The limit on CPU seconds ends a server that spins, which would keep the client from ever running again.
const WRAPPER: &str = r#"#!/bin/sh
ulimit -t 300
exec chrt --fifo 2 valgrind --quiet --tool=callgrind --collect-systime=yes --compress-strings=no \
  --vgdb-prefix="$0.vgdb" --callgrind-out-file="$0.out" "$COUNTED_SERVER" "$@"
"#;

/// Ends the name of the function that encodes each peer message, with Rust's current and legacy symbol mangling.
const PEER_ENCODER: [&str; 2] = ["peer::frame::Encoder>::push", "peer::frame::Encoder::push"];

/// Checks for Valgrind, and sets the CPU and priority of the main thread. The servers inherit the CPU.
pub(super) fn prepare() -> Result<(), String> {
    run("valgrind", &["--version"]).map_err(|error| format!("{error}; install Valgrind"))?;
    hide_auxiliary_vector().map_err(|error| format!("cannot install a seccomp filter: {error}"))?;
    // SAFETY: the call takes no arguments and changes nothing.
    let (cpu, pid) = (unsafe { libc::sched_getcpu() }.to_string(), std::process::id().to_string());
    run("taskset", &["--cpu-list", "--pid", &cpu, &pid])?;
    run("chrt", &["--fifo", "--pid", "1", &pid]).map_err(|error| format!("{error}; run as root, or with `ulimit -r 2`"))
}

/// Makes `launch` start its server under Callgrind.
pub(super) fn wrap(launch: &mut Launch) -> io::Result<()> {
    let wrapper = launch.log.with_file_name("callgrind");
    fs::write(&wrapper, WRAPPER)?;
    fs::set_permissions(&wrapper, fs::Permissions::from_mode(0o755))?;
    let server = std::mem::replace(&mut launch.program, wrapper);
    launch.set_env("COUNTED_SERVER", server.display());
    Ok(())
}

/// Returns a member's profile since the previous dump. Callgrind's `zero` command would not reset the system calls.
pub(super) fn dump(member: &Member) -> Result<String, String> {
    let prefix = format!("--vgdb-prefix={}.vgdb", member.launch.program.display());
    run("vgdb", &[&prefix, &format!("--pid={}", member.pid()), "--max-invoke-ms=1", "dump"])?;
    // Callgrind numbers its dumps.
    let files = (1..).map(|number: u32| member.launch.program.with_extension(format!("out.{number}")));
    let latest = files.take_while(|file| file.exists()).last().ok_or("Callgrind wrote no profile")?;
    fs::read_to_string(&latest).map_err(at(&latest))
}

/// Returns how often a member's current threads have blocked.
pub(super) fn wakeups(member: &Member) -> Result<f64, String> {
    let dir = format!("/proc/{}/task", member.pid());
    let threads = fs::read_dir(&dir).map_err(at(dir.as_ref()))?.flatten();
    let files = threads.map(|thread| format!("task/{}/status", thread.file_name().display()));
    Ok(files.filter_map(|file| usage::field(member.pid(), &file, "voluntary_ctxt_switches").ok()).sum::<u64>() as f64)
}

/// Adds the counts of a profile to `totals`.
pub(super) fn add(profile: &str, totals: &mut Totals) {
    let mut count = |name, line: &str, column| {
        *totals.entry(name).or_default() += line.split(' ').nth(column).and_then(|n| n.parse().ok()).unwrap_or(0.0);
    };
    let (mut function, mut callee, mut lines) = ("", "", profile.lines());
    while let Some(line) = lines.next() {
        match line.split_once('=') {
            Some(("fn", name)) => function = symbol(name),
            Some(("cfn", name)) => callee = symbol(name),
            Some(("calls", calls)) => {
                if allocates(callee) && !allocates(function) {
                    count("allocations", calls, 0);
                } else if PEER_ENCODER.iter().any(|name| callee.ends_with(name)) {
                    count("peer_messages", calls, 0);
                }
                // The next line repeats the callee's cost.
                lines.next();
            }
            None if line.starts_with(|first: char| first.is_ascii_digit() || "+-*".contains(first)) => {
                count("instructions", line, 1);
                // Reading the clock is a system call only under Valgrind, which hides the vDSO.
                count(if function.contains("clock_gettime") { "clock_reads" } else { "syscalls" }, line, 2);
            }
            _ => {}
        }
    }
}

/// Returns whether a function is an entry point of mimalloc or of the C library's allocator.
fn allocates(function: &str) -> bool {
    matches!(
        function.trim_start_matches("mi_").trim_end_matches("_aligned"),
        "malloc" | "calloc" | "zalloc" | "realloc" | "wmalloc_small" | "wzalloc_small"
    )
}

/// Removes the symbol version and the recursion depth from a function's name.
fn symbol(name: &str) -> &str {
    name.split(['@', '\'']).next().unwrap_or(name)
}

/// Makes `prctl(PR_GET_AUXV)` fail, as it does before Linux 6.4. Otherwise, rustix learns the address of the vDSO,
/// which Valgrind 3.19 has unmapped, and the server crashes.
fn hide_auxiliary_vector() -> io::Result<()> {
    const PR_GET_AUXV: u32 = 0x4155_5856;
    let mut filter = [
        seccomp::load(0),
        seccomp::skip_unless(libc::SYS_prctl as u32, 3),
        seccomp::load(16),
        seccomp::skip_unless(PR_GET_AUXV, 1),
        seccomp::finish(libc::SECCOMP_RET_ERRNO | libc::EINVAL as u32),
        seccomp::finish(libc::SECCOMP_RET_ALLOW),
    ];
    seccomp::install(&mut filter, 0).map(drop)
}

fn run(program: &str, args: &[&str]) -> Result<(), String> {
    let output = Command::new(program).args(args).output().map_err(|error| format!("cannot run {program}: {error}"))?;
    let error = String::from_utf8_lossy(&output.stderr);
    if output.status.success() { Ok(()) } else { Err(format!("{program} failed: {}", error.trim())) }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_profile_counts_each_cost_once() {
        let profile = "events: Ir sysCount sysTime\nsummary: 135 9 1\n\
            fn=step\n0 100\ncfn=realloc\ncalls=2 0\n0 20\ncfn=mi_wmalloc_small\ncalls=1 0\n0 0\n\
            cfn=<cetera_peer::frame::Encoder>::push'2\ncalls=4 0\n0 0\n\
            fn=realloc\n0 20\ncfn=malloc\ncalls=1 0\n0 0\n\
            fn=write\n+1 10 2 1\nfn=clock_gettime@@GLIBC_2.17\n* 5 7\ntotals: 135 9 1\n";
        let mut totals = Totals::new();
        add(profile, &mut totals);
        let names = ["instructions", "allocations", "peer_messages", "syscalls", "clock_reads"];
        assert_eq!(names.map(|name| totals[name]), [135.0, 3.0, 4.0, 2.0, 7.0]);
    }
}
