//! Tests a member on machines with many CPUs, and on file systems that need space to overwrite a file.

use std::collections::BTreeMap;
use std::fs;
use std::io::{BufRead as _, BufReader, Write as _};
use std::net::TcpStream;
use std::time::{Duration, Instant};

use base64::prelude::{BASE64_STANDARD, Engine as _};
use cetera_testbed::Member;
use cetera_testbed::wait::until;

use crate::ctl::Ctl as _;
use crate::group::{enable_faults, set_faults, sole};

/// A connection to the JSON gateway.
struct Connection(BufReader<TcpStream>);

impl Connection {
    fn open(member: &Member) -> Connection {
        let stream = TcpStream::connect(member.address()).expect("a connection");
        stream.set_read_timeout(Some(Duration::from_secs(30))).expect("a timeout");
        Connection(BufReader::new(stream))
    }

    fn post(&mut self, path: &str, body: &str) {
        let request =
            format!("POST {path} HTTP/1.1\r\nHost: localhost\r\nContent-Length: {}\r\n\r\n{body}", body.len());
        self.0.get_mut().write_all(request.as_bytes()).expect("sent");
    }

    /// Reads up to the end of the JSON object that contains `text`.
    fn receive(&mut self, text: &str) {
        let mut read = Vec::new();
        while !String::from_utf8_lossy(&read).contains(text) {
            assert!(self.0.read_until(b'}', &mut read).expect("a response") > 0, "the member closed the connection");
        }
    }

    fn put(&mut self, key: &str) {
        self.post("/v3/kv/put", &format!(r#"{{"key":"{}"}}"#, BASE64_STANDARD.encode(key)));
        self.receive("revision");
    }
}

/// Returns how often each frontend thread has slept.
fn sleeps(member: &Member) -> BTreeMap<String, u64> {
    let threads = fs::read_dir(format!("/proc/{}/task", member.pid())).expect("the member runs");
    let statuses = threads.filter_map(|thread| fs::read_to_string(thread.ok()?.path().join("status")).ok());
    let counts = statuses.filter_map(|status| {
        let field = |name| status.lines().find_map(|line| line.strip_prefix(name)).map(str::trim);
        Some((field("Name:")?.to_owned(), field("voluntary_ctxt_switches:")?.parse().ok()?))
    });
    counts.filter(|(name, _)| name.starts_with("front-")).collect()
}

#[test]
fn a_write_wakes_only_the_threads_that_watch_its_key() {
    const PUTS: u64 = 300;
    let member = sole("one");
    member.start_with(&["--threads=256"]).await_ready();
    let watch = |number| {
        let (mut connection, key) = (Connection::open(&member), BASE64_STANDARD.encode(format!("watched/{number}")));
        connection.post("/v3/watch", &format!(r#"{{"create_request":{{"key":"{key}"}}}}"#));
        connection.receive("created");
        connection
    };
    let (watches, mut writer) = ((0..100).map(watch).collect::<Vec<_>>(), Connection::open(&member));

    let (before, began) = (sleeps(&member), Instant::now());
    assert!((10..30).contains(&before.len()), "{before:?}");
    (0..PUTS).for_each(|number| writer.put(&format!("other/{number}")));
    // A thread also wakes up to ten times per second for its timers.
    let (after, allowed) = (sleeps(&member), PUTS / 10 + 10 * (began.elapsed().as_secs() + 1));
    let woken = before.iter().filter(|(name, count)| after[*name] - **count > allowed);
    assert!(woken.count() <= 1, "{before:?}, then {after:?}");

    for (number, mut watch) in watches.into_iter().enumerate() {
        writer.put(&format!("watched/{number}"));
        watch.receive("events");
    }
}

#[test]
fn a_member_whose_log_failed_on_a_full_disk_serves_reads_and_then_resumes() {
    for fault in ["write_error", "sync_error"] {
        let mut member = sole("one");
        enable_faults(&mut member);
        member.start().await_ready();
        member.ok(&["put", "before", "kept"]);

        // The member reads its faults in the background. A put that still succeeds could leave records unwritten, after
        // which the member exits instead, so these requests change no key.
        until("the record to be written", || {
            let segments = fs::read_dir(member.data_dir().join("member/log")).expect("a revision log");
            let mut contents = segments.filter_map(|segment| fs::read(segment.ok()?.path()).ok());
            contents.any(|bytes| bytes.windows(4).take(4_096).any(|bytes| bytes == b"kept"))
        });
        set_faults(&member, &format!("{fault} {}\n", rustix::io::Errno::NOSPC.raw_os_error()));
        until("a write to fail", || member.ctl(&["del", "missing"]).is_err());
        // A write that follows an unsynced seal goes through the page cache, so its failure leaves the log usable.
        let is_waiting = || fault == "write_error" && member.log().contains("log is waiting for free space");
        let has_failed = || member.log().contains("this member restarts itself once there is free space");
        until("the log to wait or fail", || is_waiting() || has_failed());
        if is_waiting() {
            set_faults(&member, "write_error 0\n");
            member.await_log("the write-ahead log has resumed");
            continue;
        }
        member.await_output(&["get", "before", "--consistency=s"], |printed| printed.contains("kept"));
        // A restart would not help yet, so nothing asks for one.
        let page = |path| member.http_get(path).expect("a page");
        until("the status to name the cause", || page("/cetera/status").contains("Free some space"));
        assert!(!page("/cetera/status").contains("electing"));
        assert_eq!(page("/livez"), "ok\n");

        set_faults(&member, &format!("{fault} 0\n"));
        until("the restart", || member.log().matches("ready to serve client requests").count() > 1);
        member.await_ready().ok(&["put", "after", "value"]);
        assert_eq!(member.ctl(&["get", "before", "--print-value-only"]).expect("a read"), "kept\n");
    }
}

/// Returns a member with one key that has been restarted while `fault` reports a full disk.
fn waiting_for_space(fault: &str) -> Member {
    let mut member = sole("one");
    enable_faults(&mut member);
    member.start().await_ready();
    member.ok(&["put", "before", "kept"]);
    member.kill();

    set_faults(&member, &format!("{fault} {}\n", rustix::io::Errno::NOSPC.raw_os_error()));
    member.start();
    until("a second attempt", || member.log().matches("this member starts once there is free space").count() > 1);
    member
}

#[test]
fn a_member_that_cannot_start_on_a_full_disk_waits_for_space() {
    for fault in ["write_error", "sync_error"] {
        let member = waiting_for_space(fault);
        set_faults(&member, &format!("{fault} 0\n"));
        member.await_ready().ok(&["put", "after", "value"]);
        assert_eq!(member.ctl(&["get", "before", "--print-value-only"]).expect("a read"), "kept\n");
    }
}

#[test]
fn a_waiting_member_whose_directory_is_moved_neither_starts_nor_exits() {
    let member = waiting_for_space("write_error");
    let moved = member.data_dir().with_extension("moved");
    fs::rename(member.data_dir(), &moved).expect("a move");
    member.await_log("was moved or deleted while this member waited");
    assert!(!member.data_dir().exists());

    set_faults(&member, "write_error 0\n");
    fs::rename(&moved, member.data_dir()).expect("a move");
    assert!(!member.log().contains("server failed"));
    member.kill();
    member.start().await_ready();
    assert_eq!(member.ctl(&["get", "before", "--print-value-only"]).expect("a read"), "kept\n");
}

#[test]
fn a_new_member_exits_on_a_full_disk() {
    let mut member = sole("one");
    enable_faults(&mut member);
    set_faults(&member, &format!("sync_error {}\n", rustix::io::Errno::NOSPC.raw_os_error()));
    // The second start finds the files that the first one left.
    for _ in 0..2 {
        let (status, log) = member.start().await_exit();
        assert_eq!(status.code(), Some(1), "{log}");
        assert!(log.contains("No space left on device") || log.contains("out of disk space"), "{log}");
    }
}
