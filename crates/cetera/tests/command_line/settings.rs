//! Tests the command lines and settings that must not start a server.

use cetera_testbed::process::free_address;

use super::store::Store;

/// Makes a server fail when it binds its client port.
const UNBINDABLE: &str = "export ETCD_{LISTEN,ADVERTISE}_CLIENT_URLS=unix:///dev/null/client";

#[test]
fn the_default_argument_of_the_image_reaches_the_server() {
    let line = format!("{UNBINDABLE}; cetera --listen-all-if-unconfigured");
    Store::without_server().reports(&format!("export ETCD_LOG_LEVEL=loud; {line}"), 1, "loud");
}

#[test]
fn a_near_miss_starts_no_server() {
    let store = Store::without_server();
    for line in ["-v", "--v", "-V", "--name --version"] {
        assert!(store.ok(&format!("{UNBINDABLE}; cetera {line}")).contains("Cetera Version"), "{line}");
    }
    for line in ["--data-dir --help", "--name -h"] {
        assert!(store.ok(&format!("{UNBINDABLE}; cetera {line}")).contains("--help-all"), "{line}");
    }
    for line in ["--config=f", "--config f", "-config f", "--config", "--name a --config f", "config show --config=f"] {
        store.reports(&format!("{UNBINDABLE}; cetera {line}"), 2, "use --config-file");
    }
    for line in ["serve", "server", "start --name a", "run"] {
        store.reports(&format!("{UNBINDABLE}; cetera {line}"), 1, "without a command");
    }
    for line in ["etcd -v", "etcd --config=f", "cetera -v --name a", "cetera --force"] {
        store.reports(&format!("{UNBINDABLE}; {line}"), 1, "/dev/null/client");
    }
}

#[test]
fn config_show_rejects_what_the_server_rejects() {
    let (client, peer) = (free_address(), free_address());
    let urls = format!("--{{listen,advertise}}-client-urls=http://{client} --listen-peer-urls=http://{peer}");
    for (flags, cause) in [
        ("--backup-url=/archive", "--backup-url"),
        ("--backup-url=file://$PWD/default.etcd/archive", "--backup-url"),
        ("--backup-url=file://$PWD/archive --backup-key-file=missing", "--backup-"),
        ("--initial-cluster-state=auto --restore-url=file://$PWD/old --restore-to-time=noon", "--restore-"),
        ("--root-password-file=missing", "--root-password-file"),
        ("--peer-cert-file=missing --peer-key-file=missing", "--peer-cert-file"),
        ("--cipher-suites=NONE", "NONE"),
        ("--tls-min-version=TLS9", "TLS9"),
        ("--auth-token=jwt,sign-method=RS256,priv-key=missing", "--auth-token"),
        ("--initial-cluster=other=http://127.0.0.1:1", "couldn't find local name"),
        ("--initial-cluster=default=http://127.0.0.1:1", "missing from"),
        ("--initial-cluster=default", "error setting up initial cluster"),
        ("--wal-dir=default.etcd/member", "--wal-dir"),
        ("--data-dir=cetera/data", "a directory"),
        ("--audit-log=missing/log", "--audit-log"),
        ("--log-outputs=missing/log", "missing/log"),
        (&format!("--listen-metrics-urls=http://{client}"), &client),
    ] {
        let store = Store::without_server();
        store.reports(&format!("cetera config show {urls} {flags}"), 1, cause);
        store.reports(&format!("timeout 60 cetera {urls} {flags}"), 1, cause);
    }
}

#[test]
fn config_show_creates_nothing_and_ignores_what_a_restart_ignores() {
    let store = Store::without_server();
    let before = store.ok("ls -A");
    let backup = if cfg!(feature = "backup") { "--backup-url=file://$PWD/archive" } else { "" };
    store.ok(&format!("cetera config show --peer-auto-tls --audit-log=audit --log-outputs=log --wal-dir=wal {backup}"));
    store.ok("cetera config show --initial-cluster=default=http://later.invalid:2380");
    assert_eq!(store.ok("ls -A"), before);
    store.ok("mkdir -p d/member/snap; touch d/member/snap/db; cetera config show --data-dir=d --initial-cluster=old");
}
