//! Tests the first commands that a newcomer tries.

use crate::store::Store;

#[test]
fn help_and_version_are_commands() {
    let store = Store::without_server();
    for (short, long) in [
        ("help", "--help"),
        ("version", "--version"),
        ("help dev", "dev --help"),
        ("help config", "config --help"),
        ("help lease grant", "ctl lease grant --help"),
    ] {
        assert_eq!(store.ok(&format!("cetera {short}")), store.ok(&format!("cetera {long}")));
    }
    store.reports("etcd get k", 1, "is not a valid flag");
}

#[test]
fn a_missing_server_is_reported_in_one_sentence() {
    let (store, timeouts) = (Store::without_server(), "--command-timeout=100ms --dial-timeout=100ms");
    for (command, code) in [
        ("get k", 1),
        ("get k --stream", 1),
        ("get k --user=a:b", 2),
        ("put k v --ttl=5", 1),
        ("ls", 1),
        ("history k", 1),
        ("edit k", 1),
        (r"txn <<<$'\n'", 1),
        ("member list", 1),
        ("lease list", 2),
        ("lease keep-alive 1", 2),
        ("snapshot save file", 5),
    ] {
        let (_, error) = store.run(&format!("cetera ctl {timeouts} {command}"), code);
        let start = format!("Error: cannot connect: {}", store.endpoint);
        assert!(error.starts_with(&start) && error.lines().count() == 1, "{command}: {error}");
    }
    store.reports(&format!("etcdctl {timeouts} get k"), 1, "}\nError: context deadline exceeded\n");
}
