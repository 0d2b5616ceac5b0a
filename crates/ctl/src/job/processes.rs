//! Finds the running processes that a command has started.

use rustix::process::Signal;
use std::collections::BTreeSet;
use std::fs;
use std::time::{SystemTime, UNIX_EPOCH};

/// The environment variable that identifies a command's processes after their parents have exited.
pub(super) const VARIABLE: &str = "CETERA_JOB_ID";

#[derive(Debug, Default, PartialEq)]
pub(super) struct Process {
    pub(super) pid: i32,
    parent: i32,
    pub(super) group: i32,
    session: i32,
    /// Distinguishes the process from a later one with the same ID.
    started: String,
    pub(super) is_stopped: bool,
    /// Bit `n - 1` is set if the process ignores signal `n`.
    ignored: u64,
}

impl Process {
    pub(super) fn ignores(&self, signal: Signal) -> bool {
        self.ignored & (1 << (signal.as_raw() - 1)) != 0
    }
}

/// The processes of one command.
pub(super) struct Tree {
    id: String,
    /// The ID and start time of each process in the last listing.
    known: BTreeSet<(i32, String)>,
}

impl Tree {
    pub(super) fn new() -> Tree {
        let now = SystemTime::now().duration_since(UNIX_EPOCH).unwrap_or_default();
        Tree { id: format!("{}-{}", std::process::id(), now.as_nanos()), known: BTreeSet::new() }
    }

    /// Returns the value of [`VARIABLE`] for the command.
    pub(super) fn id(&self) -> &str {
        &self.id
    }

    /// Lists the processes, with parents before their children so that a shell is signaled before it can start its
    /// next step. `command` is the ID of the command, unless it has ended. Omits daemons, which are orphans in another
    /// session.
    pub(super) fn list(&mut self, command: Option<i32>) -> Vec<Process> {
        let all = if cfg!(target_os = "linux") { from_proc() } else { from_ps() }.unwrap_or_default();
        let session = all.iter().find(|p| p.pid == std::process::id().cast_signed()).map(|own| own.session);
        let (mut found, mut others): (Vec<_>, Vec<_>) = all.into_iter().partition(|p| {
            Some(p.pid) == command
                || self.known.contains(&(p.pid, p.started.clone()))
                || (Some(p.session) == session && self.is_marked(p.pid))
        });
        if let Some(pid) = command.filter(|pid| found.iter().all(|p| p.pid != *pid)) {
            // The system does not list the command, which can be signaled nevertheless.
            found.push(Process { pid, group: own_group(), ..Process::default() });
        }
        let pids: BTreeSet<i32> = found.iter().map(|p| p.pid).collect();
        others.extend(found.extract_if(.., |p| pids.contains(&p.parent)));
        let mut next = 0;
        while let Some(parent) = found.get(next).map(|p| p.pid) {
            found.extend(others.extract_if(.., |p| p.parent == parent));
            next += 1;
        }
        self.known = found.iter().map(|p| (p.pid, p.started.clone())).collect();
        found
    }

    fn is_marked(&self, pid: i32) -> bool {
        let mark = format!("{VARIABLE}={}", self.id);
        fs::read(format!("/proc/{pid}/environ"))
            .is_ok_and(|variables| variables.split(|byte| *byte == 0).any(|variable| variable == mark.as_bytes()))
    }
}

/// Returns the ID of this process's group. It is 0 if the leader is in another PID namespace, as under `nsenter`, which
/// rustix's `Pid` cannot represent.
#[allow(unsafe_code)]
pub(super) fn own_group() -> i32 {
    // SAFETY: the call accesses no memory of this process.
    unsafe { libc::getpgrp() }
}

/// Returns whether this process leads its session, whose ID can be 0 like that of [`own_group`].
#[allow(unsafe_code)]
pub(super) fn leads_session() -> bool {
    // SAFETY: the call accesses no memory of this process.
    unsafe { libc::getsid(0) == std::process::id().cast_signed() }
}

fn from_proc() -> Option<Vec<Process>> {
    // The IDs in the `/proc` of another PID namespace would name the wrong processes.
    if fs::read_link("/proc/self").ok()?.to_str()? != std::process::id().to_string() {
        return None;
    }
    let read = |entry: fs::DirEntry| {
        let pid = entry.file_name().to_str()?.parse().ok()?;
        parse_stat(pid, &String::from_utf8_lossy(&fs::read(entry.path().join("stat")).ok()?))
    };
    Some(fs::read_dir("/proc").ok()?.flatten().filter_map(read).collect())
}

/// Parses `/proc/PID/stat`. Returns `None` for a process that has exited.
fn parse_stat(pid: i32, stat: &str) -> Option<Process> {
    // The second field is the program's name in parentheses, which may contain any character.
    let fields: Vec<&str> = stat.rsplit_once(')')?.1.split_whitespace().collect();
    let field = |number: usize| fields.get(number - 3).copied();
    let (state, threads) = (field(3)?, field(20)?);
    // A process whose main thread has exited looks like a zombie while its other threads run.
    if state == "X" || (state == "Z" && matches!(threads, "0" | "1")) {
        return None;
    }
    Some(Process {
        pid,
        parent: field(4)?.parse().ok()?,
        group: field(5)?.parse().ok()?,
        session: field(6)?.parse().ok()?,
        started: field(22)?.to_owned(),
        is_stopped: state == "T",
        ignored: field(33)?.parse().ok()?,
    })
}

fn from_ps() -> Option<Vec<Process>> {
    let listing =
        std::process::Command::new("/bin/ps").args(["-A", "-o", "pid,ppid,pgid,stat,lstart"]).output().ok()?;
    Some(String::from_utf8_lossy(&listing.stdout).lines().filter_map(parse_ps).collect())
}

/// Parses a line from `ps`. Returns `None` for the heading and for a process that has exited.
fn parse_ps(line: &str) -> Option<Process> {
    let mut fields = line.split_whitespace();
    let mut number = || fields.next()?.parse().ok();
    let (pid, parent, group) = (number()?, number()?, number()?);
    let is_stopped = fields.next().filter(|state| !state.starts_with('Z'))?.starts_with('T');
    Some(Process { pid, parent, group, is_stopped, started: fields.collect(), ..Process::default() })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_program_name_cannot_forge_fields() {
        let stat = |state| format!("7 (a) R 1 (b) {state} 6 5 4 {}1 0 99 {}6 0", "0 ".repeat(13), "0 ".repeat(10));
        let process = parse_stat(7, &stat("T")).expect("a process");
        let started = "99".to_owned();
        assert_eq!(process, Process { pid: 7, parent: 6, group: 5, session: 4, started, is_stopped: true, ignored: 6 });
        assert!(process.ignores(Signal::INT) && !process.ignores(Signal::HUP));
        assert_eq!(parse_stat(7, &stat("Z")), None);
    }

    #[test]
    fn ps_lines_are_parsed() {
        let process = parse_ps("  7   6   5 S+   Mon Jan  5 10:00:00 2026").expect("a process");
        assert_eq!((process.pid, process.parent, process.group, process.is_stopped), (7, 6, 5, false));
        assert_eq!(parse_ps("  7   6   5 Z+   Mon Jan  5 10:00:00 2026"), None);
        assert_eq!(parse_ps("PID PPID PGID STAT STARTED"), None);
    }
}
