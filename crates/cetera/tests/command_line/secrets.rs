//! Tests that a password in the wrong place appears in no message or log, and that files with data are private.

use std::os::unix::fs::PermissionsExt as _;

use cetera_testbed::process::{Server, free_address};

use crate::command_line::store::Store;

/// Scripts have the halves in `$A` and `$B`, so that they can put punctuation between them.
const HALVES: [&str; 2] = ["hunter2", "swordfish"];

fn assert_private(script: &str, output: &str) {
    assert!(!HALVES.iter().any(|half| output.contains(half)), "{script}\n{output}");
}

fn with_halves(script: &str) -> String {
    format!("A={} B={} EP=$ETCDCTL_ENDPOINTS; exec 2>&1; {script}", HALVES[0], HALVES[1])
}

/// Runs each line, which must mask or refuse the password. It may fail.
fn check(store: &Store, prefix: &str, lines: &str) {
    for line in lines.lines() {
        let output = store.ok(&with_halves(&format!("{prefix}\n{line} || true")));
        assert_private(line, &output);
        assert!(output.contains("********") || output.contains("user or password"), "{line}\n{output}");
    }
}

#[test]
fn a_password_in_a_url_is_never_shown() {
    let store = Store::without_server();
    let lines = r#"etcdctl --debug --endpoints="$URL" get k
        ETCDCTL_ENDPOINTS=$EP,$URL cetera status
        cetera get k --endpoints="${URL#http://}"
        cetera member add m --peer-urls="$URL/path"
        etcdctl make-mirror "x$URL"
        etcdctl endpoint health -w json --endpoints="$URL"
        cetera migrate status --endpoints="$URL"
        cetera migrate check -- --initial-cluster="m=$URL" --listen-peer-urls="$URL/path" "--$URL"
        cetera grpc-proxy start --endpoints="$URL" --listen-addr=
        cetera gateway start --endpoints="$URL/path" --listen-addr=
        cetera --listen-client-urls="$URL/path"
        cetera "$URL"
        ETCD_ADVERTISE_CLIENT_URLS=x$URL cetera config show
        cetera config show --initial-cluster="default=$URL"
        cetera config show --discovery-token=t --discovery-endpoints="$URL"
        cetera config show --config-file <(echo "listen-peer-urls: '$URL/path'")"#;
    let timeouts = "export ETCDCTL_COMMAND_TIMEOUT=10ms ETCDCTL_DIAL_TIMEOUT=10ms";
    for separator in ["", "@", "/", ",", " ", "\""] {
        check(&store, &format!("{timeouts}; URL=http://ann:$A'{separator}'$B@$EP"), lines);
    }
}

/// F-2, T-2.
#[test]
fn a_password_in_a_mistyped_flag_or_variable_is_never_shown() {
    let lines = r#"ETCDCTL_PASWORD=$A etcdctl get k
        ETCDCTL_PASSWORD=$A$'\xff' etcdctl get k
        ETCDCTL_USR=ann:$A cetera migrate status
        ETCD_DISCOVERY_PASWORD=$A cetera config show
        ETCD_ROOT_PW=$A cetera config show
        etcdctl get k -p$A
        etcdctl get k -uann:$A
        etcdctl get k -password="$A $B"
        etcdctl get k -user=ann:$A
        etcdctl get k ---pasword=$A
        etcdctl get k "--password $A"
        etcdctl get k --dial-timeout --password=$A
        etcdctl get k --cacert --user=ann:$A --insecure-transport=false
        cetera member list --user=ann --password $A $B
        cetera config show ---discovery-pasword=$A
        cetera config show "--discovery-password $A"
        cetera config show --discovery-user ann $A
        cetera config show --name --discovery-password=$A"#;
    check(&Store::without_server(), "export ETCDCTL_COMMAND_TIMEOUT=10ms ETCDCTL_DIAL_TIMEOUT=10ms", lines);
}

#[test]
fn a_member_does_not_log_the_passwords_in_its_urls() {
    let (store, dir) = (Store::without_server(), tempfile::tempdir().expect("a directory"));
    let script = r#"C=http://ann:$A@$EP P=http://ann:$B@$PEER
        ETCD_LISTEN_CLIENT_URLS=$C exec cetera --advertise-client-urls=$C --listen-peer-urls=$P \
            --initial-advertise-peer-urls=$P --initial-cluster=default=$P --log-level=debug --heartbeat-interval=10 \
            --election-timeout=100"#;
    let mut command = store.shell(&with_halves(script));
    let server = Server::spawn(command.env("PEER", free_address()), &dir.path().join("log")).expect("bash runs");
    server.await_serving();
    let script = "cetera status --wait=60s; cetera status --wait=60s -w json
                  cetera migrate status || cetera endpoint health --cluster || :";
    assert_private(script, &store.ok(&with_halves(script)));
    assert_private("the log", &server.log());
    assert!(server.log().contains("http://********@"));
}

/// T-7.
#[test]
fn the_user_flag_is_the_whole_name_if_the_password_variable_is_set() {
    let store = Store::start(crate::command_line::CETERA.as_ref());
    store.ok("cetera user add a:b --new-user-password=other; cetera user grant-role a:b root");
    store.restrict();
    store.ok("export ETCDCTL_PASSWORD=other; cetera get k --user=a:b; etcdctl get k --user=a:b");
}

#[test]
fn files_with_data_are_private() {
    let (store, dir) = (Store::start(crate::command_line::CETERA.as_ref()), tempfile::tempdir().expect("a directory"));
    store.ok(&format!(
        "cd '{}'; umask 0; touch saved.part; cetera snapshot save saved; cetera export '' --output exported
         cetera util snapshot restore saved --data-dir restored; cetera util snapshot salvage restored salvaged",
        dir.path().display()
    ));
    for name in ["saved", "exported", "restored", "salvaged"] {
        let mode = dir.path().join(name).metadata().expect(name).permissions().mode();
        assert_eq!(mode & 0o077, 0, "{name}");
    }
}
