//! Tests the behavior that scripts rely on: exit codes, piped input and closed pipes.

mod prompt;

use std::io::Write as _;
use std::process::{Command, Output, Stdio};

use cetera_testing::Server;

fn etcdctl(server: &Server, args: &[&str]) -> Command {
    let mut command = Command::new(env!("CARGO_BIN_EXE_etcdctl"));
    command.arg("--endpoints").arg(server.endpoint()).args(args);
    command
}

fn run(server: &Server, args: &[&str]) -> Output {
    etcdctl(server, args).output().expect("it runs")
}

fn run_with_input(server: &Server, args: &[&str], input: &str) -> Output {
    let piped = etcdctl(server, args).stdin(Stdio::piped()).stdout(Stdio::piped()).stderr(Stdio::piped()).spawn();
    let mut child = piped.expect("it runs");
    child.stdin.take().expect("piped").write_all(input.as_bytes()).expect("it reads");
    child.wait_with_output().expect("it ends")
}

fn text(bytes: &[u8]) -> String {
    String::from_utf8_lossy(bytes).into_owned()
}

/// T-20.
#[test]
fn a_missing_lease_fails_the_command() {
    let server = Server::start().expect("a server");
    for args in [
        &["lease", "keep-alive", "--once", "0bad1d0"][..],
        &["lease", "keep-alive", "0bad1d0"],
        &["lease", "timetolive", "0bad1d0"],
        &["lease", "revoke", "0bad1d0"],
    ] {
        assert!(!run(&server, args).status.success(), "{args:?}");
    }
    let granted = text(&run(&server, &["lease", "grant", "60"]).stdout);
    let id = granted.split_whitespace().nth(1).expect("lease ID granted with TTL(60s)").to_owned();
    for args in [&["lease", "keep-alive", "--once", &id][..], &["lease", "timetolive", &id], &["lease", "revoke", &id]]
    {
        assert!(run(&server, args).status.success(), "{args:?}");
    }
}

/// T-2.
#[test]
fn a_flag_overrides_its_environment_variable() {
    let server = Server::start().expect("a server");
    assert!(run(&server, &["put", "a", "1"]).status.success());
    let got = etcdctl(&server, &["get", "a", "--print-value-only"]).env("ETCDCTL_ENDPOINTS", "127.0.0.1:1").output();
    let got = got.expect("it runs");
    assert_eq!((text(&got.stdout), text(&got.stderr)), ("1\n".into(), String::new()));
}

/// etcdctl prints the term twice, which breaks scripts that read the fields into a map.
#[test]
fn each_status_field_is_printed_once() {
    let server = Server::start().expect("a server");
    let printed = text(&run(&server, &["endpoint", "status", "-w", "fields"]).stdout);
    let mut names: Vec<&str> = printed.lines().filter_map(|line| Some(line.split_once(" : ")?.0)).collect();
    assert!(names.contains(&"\"RaftTerm\"") && names.contains(&"\"RaftIndex\""), "{printed}");
    names.sort_unstable();
    assert!(names.windows(2).all(|pair| pair[0] != pair[1]), "{printed}");
}

/// T-21.
#[test]
fn a_closed_stdout_pipe_exits_silently() {
    let server = Server::start().expect("a server");
    for key in 0..4 {
        assert!(run(&server, &["put", &format!("k{key}"), &"x".repeat(100_000)]).status.success());
    }
    // The output exceeds the pipe's buffer, and the test never reads it.
    let mut child = etcdctl(&server, &["get", "k", "--prefix"])
        .stdout(Stdio::piped())
        .stderr(Stdio::piped())
        .spawn()
        .expect("it runs");
    drop(child.stdout.take());
    let output = child.wait_with_output().expect("it ends");
    assert_eq!(text(&output.stderr), "");
    assert!(!output.status.success());
}

/// T-22.
#[test]
fn a_transaction_may_lack_its_last_newline() {
    let server = Server::start().expect("a server");
    for input in ["\n\nput a 1\n\n", "\n\nput a 1\n", "\n\nput a 1", "\u{feff}\r\n\r\nput a 1\r\n"] {
        // An empty list of comparisons succeeds, so the failure requests do not run.
        let output = run_with_input(&server, &["txn"], input);
        assert_eq!((text(&output.stdout), text(&output.stderr)), ("SUCCESS\n".into(), String::new()), "{input:?}");
    }
    for (input, missing) in [
        (
            "value(\"a\") = \"1\"",
            "unexpected end of input in the compares: the success and failure requests are missing",
        ),
        ("\nput a 1\n", "unexpected end of input in the success requests: the failure requests are missing"),
    ] {
        let output = run_with_input(&server, &["txn"], input);
        assert_eq!(output.status.code(), Some(3));
        assert!(text(&output.stderr).contains(missing), "{output:?}");
    }
}

/// T-23.
#[test]
fn a_watch_reports_an_unreachable_endpoint() {
    let closed = cetera_testbed::process::free_address();
    let mut child = Command::new(env!("CARGO_BIN_EXE_etcdctl"))
        .args(["--endpoints", &closed, "--dial-timeout=100ms", "watch", "a"])
        .stderr(Stdio::piped())
        .spawn()
        .expect("it runs");
    let mut said = String::new();
    let stderr = child.stderr.take().expect("piped");
    std::io::BufRead::read_line(&mut std::io::BufReader::new(stderr), &mut said).expect("text");
    child.kill().expect("it tries on");
    child.wait().expect("it ends");
    assert!(said.contains(&closed), "{said}");
}
