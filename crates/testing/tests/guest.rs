//! A server is a guest in the process. Each test runs a process of its own, which looks at itself.

use std::process::{Command, Output};

use cetera_etcd::Client;
use cetera_testing::{Options, Server};

/// Set in the process that is looked at.
const GUEST: &str = "CETERA_TEST_GUEST";

fn is_guest() -> bool {
    std::env::var_os(GUEST).is_some()
}

/// Runs this test's other half.
fn guest(test: &str, log: Option<&str>) -> Output {
    let mut command = Command::new(std::env::current_exe().expect("a path"));
    command
        .args(["--exact", &format!("guest::{test}"), "--nocapture", "--quiet"])
        .env(GUEST, "1")
        .env_remove("CETERA_TESTING_LOG");
    command.envs(log.map(|level| ("CETERA_TESTING_LOG", level)));
    let output = command.output().expect("it runs");
    assert!(output.status.success(), "{output:?}");
    output
}

/// Starts, restarts, writes, reads, and asks for what cannot be.
fn use_servers() {
    let directory = tempfile::tempdir().expect("a directory");
    for options in [Options::new(), Options::new().directory(&directory)] {
        let server = options.start().expect("a server");
        let runtime = tokio::runtime::Runtime::new().expect("a runtime");
        runtime.block_on(async {
            let client = Client::new(server.endpoint()).expect("an address");
            client.put("a", vec![7; 1_000_000]).await.expect("written");
            client.put("a", vec![7; 2_000_000]).await.expect_err("too large");
            assert_eq!(client.get("a").await.expect("read").kvs.len(), 1);
            server.restart().expect("the same port");
            let client = Client::new(server.endpoint()).expect("an address");
            assert_eq!(client.get("a").await.expect("read").kvs.len(), 1);
        });
    }
    Server::on("/proc/self/status").expect_err("no directory");
}

#[test]
fn the_server_prints_nothing_by_default() {
    if is_guest() {
        return use_servers();
    }
    let test = "the_server_prints_nothing_by_default";
    let quiet = guest(test, None);
    assert_eq!(String::from_utf8_lossy(&quiet.stderr), "");
    let said = String::from_utf8_lossy(&quiet.stdout).into_owned();
    assert!(!said.contains("member") && !said.contains("server"), "{said}");
    let loud = guest(test, Some("info"));
    assert!(String::from_utf8_lossy(&loud.stderr).contains("ready to serve client requests"));
}

/// What each signal does.
fn handlers() -> Vec<usize> {
    let handler = |signal| {
        // SAFETY: a question about the process; the answer is made of numbers, for which zeros will do.
        unsafe {
            let mut action: libc::sigaction = std::mem::zeroed();
            libc::sigaction(signal, std::ptr::null(), &raw mut action);
            action.sa_sigaction
        }
    };
    (1..=64).map(handler).collect()
}

#[test]
fn the_server_handles_no_signal_and_changes_no_limit() {
    if !is_guest() {
        drop(guest("the_server_handles_no_signal_and_changes_no_limit", None));
        return;
    }
    let limits = || std::fs::read_to_string("/proc/self/limits").expect("Linux has it");
    let before = (handlers(), limits());
    use_servers();
    assert_eq!((handlers(), limits()), before);
}
