//! Tests what service managers and startup scripts observe: notifications, signals and log lines.

use std::os::unix::net::UnixDatagram;
use std::os::unix::process::ExitStatusExt as _;
use std::time::Instant;

use cetera_testbed::process::{SIGTERM, SIGUSR1, notify_socket};
use cetera_testbed::wait::TIMEOUT;

use crate::ctl::Ctl as _;
use crate::group::{named, sole};

/// Returns the messages that arrive until one contains `wanted`.
fn receive_until(manager: &UnixDatagram, wanted: &str) -> String {
    let (started, mut received, mut buffer) = (Instant::now(), String::new(), [0; 256]);
    while !received.contains(wanted) {
        assert!(started.elapsed() < TIMEOUT, "waiting for {wanted}:\n{received}");
        let len = manager.recv(&mut buffer).expect(wanted);
        received.push_str(&String::from_utf8_lossy(&buffer[..len]));
    }
    received
}

/// B-9, F-16.
#[test]
fn a_member_extends_its_startup_until_it_has_a_quorum() {
    let dir = tempfile::tempdir().expect("a directory");
    let mut cluster = named(&["one", "two"], &["--heartbeat-interval=50", "--election-timeout=500"]);
    let path = dir.path().join("notify");
    let manager = notify_socket(&path);
    cluster[0].launch.set_env("NOTIFY_SOCKET", path.display());
    cluster[0].launch.set_env("WATCHDOG_USEC", 2_000_000);
    let first = cluster[0].start();
    let alone = receive_until(&manager, "STATUS=Waiting for a quorum\n");
    assert!(alone.contains("EXTEND_TIMEOUT_USEC=") && !alone.contains("READY=1"), "{alone}");
    first.signal(SIGUSR1);

    let second = cluster[1].start();
    receive_until(&manager, "READY=1\n");
    receive_until(&manager, "STATUS=Serving client requests\n");
    for line in ["successfully notified init daemon", "elected leader", "peer became active", "serving peer traffic"] {
        first.await_log(line);
    }

    second.kill();
    receive_until(&manager, "STATUS=Waiting for a quorum\n");
    let without_quorum = receive_until(&manager, "WATCHDOG=1\n");
    assert!(!without_quorum.contains("EXTEND_TIMEOUT_USEC"), "{without_quorum}");
    first.signal(SIGTERM);
    receive_until(&manager, "STOPPING=1\n");
    assert_eq!(first.await_exit().0.signal(), Some(15));
}

#[test]
fn a_changed_peer_scheme_is_reported() {
    const WARNING: &str = "does not match --listen-peer-urls";
    let mut member = sole("one");
    member.start().await_ready();
    assert!(!member.log().contains(WARNING));
    member.ctl(&["put", "key", "value"]).expect("a write");
    member.launch.has_peer_tls = true;
    let line = member.start_with(&["--peer-auto-tls"]).await_log(WARNING);
    assert!(line.contains("member update"), "{line}");
}
