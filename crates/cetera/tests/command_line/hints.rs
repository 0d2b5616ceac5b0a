//! Tests that a failure prints one plain error, and that following its hint resolves it.

use std::fs;
use std::path::Path;

use cetera_testbed::etcd::etcd_program;
use cetera_testbed::process::{Server, free_address};
use cetera_testbed::wait::{eventually, retry};

use crate::command_line::CETERA;
use crate::command_line::store::Store;

const KEY_COMMANDS: [&str; 14] = [
    "get /k",
    "get /k --stream",
    "put /k v",
    "put /k v --ttl=60",
    "del /k",
    "ls /k",
    "history /k",
    "edit /k",
    "export /k",
    r#"import - <<<'{"key":"/k","value":"v"}'"#,
    r"txn <<<$'\nput /k v\n\n'",
    "watch /k",
    "lock /k true",
    "elect /k --listen",
];
const ROOT_COMMANDS: [&str; 6] =
    ["user list", "role add r", "auth disable", "snapshot save f", "defrag", "endpoint hashkv"];
const OTHER_COMMANDS: [&str; 12] = [
    "status",
    "top",
    "du",
    "limit list",
    "member list",
    "lease grant 5",
    "lease keep-alive 1",
    "alarm list",
    "endpoint health",
    "endpoint status",
    "migrate status",
    "make-mirror unix:none",
];
const PATIENT: &str = "--command-timeout=60s --dial-timeout=60s";

/// Runs a command that must fail with one `error`, and returns its hint.
#[track_caller]
fn hint(store: &Store, command: &str, error: &str) -> String {
    let (_, text) = store.run(&format!("! timeout 100 cetera {command} {PATIENT}"), 0);
    let (first, hint) = text.split_once("\nHint: ").unwrap_or_else(|| panic!("{command}: {text}"));
    assert!(first.starts_with("Error: ") && first.contains(error), "{command}: {text}");
    assert!(first.lines().skip(1).all(|line| line.starts_with("  ")) && !text.contains(":pw"), "{command}: {text}");
    hint.to_owned()
}

/// Runs the commands of a hint, with a value for their placeholder and root's password for each prompt.
#[track_caller]
fn follow(store: &Store, hint: &str, value: &str) {
    for line in hint.lines().filter(|line| line.starts_with("  ")) {
        store.ok(&format!("{} <<<pw", line.replace("ROLE", value).replace("PREFIX", value)));
    }
}

/// Runs `test` against each server, directly and through Cetera's proxy.
fn everywhere(flags: &[&str], test: fn(&Store)) {
    for program in [CETERA.into(), etcd_program("etcd")] {
        println!("{}", program.display());
        test(&Store::start_with(&program, flags));
        println!("through the proxy");
        test(&Store::start_with(&program, flags).proxy_of(CETERA.as_ref()));
    }
}

#[test]
#[ignore = "needs REAL_ETCD"]
fn logins_and_permissions() {
    everywhere(&[], |store| {
        assert!(
            hint(store, "auth enable", "root user does not exist").contains("\n  cetera user add root --endpoints=")
        );
        store.restrict();
        for command in KEY_COMMANDS.iter().chain(&ROOT_COMMANDS) {
            assert!(hint(store, command, "").contains("log in with --user NAME"), "{command}");
            let wrong = hint(store, &format!("{command} --user=ann:pwrong"), "authentication failed");
            assert_eq!(wrong, "check the name in --user, and its password\n");
            let denied = hint(store, &format!("{command} --user=ann:pw"), "permission denied");
            let expected = if ROOT_COMMANDS.contains(command) { "lacks the root role" } else { "grant-permission" };
            assert!(denied.contains(expected), "{command}: {denied}");
        }
        hint(store, "migrate status --user=ann:pwrong", "authentication failed");
        assert!(hint(store, "get k --user=ann:pw --password=pw", "authentication failed").contains("only once"));
        assert!(hint(store, "del k --prefix --in-parts", "user name is empty").contains("--user NAME"));
        let mirror = "make-mirror $ETCDCTL_ENDPOINTS --user=root:pw";
        store.ok("cetera put /k v --user=root:pw");
        assert!(hint(store, mirror, "user name is empty").contains("--dest-user NAME"));
        for (at, command) in
            ["get a b", "del c --prefix", r#"put $'it\'s $(x)\n' v"#, "lock d true", "ls e", "ls"].iter().enumerate()
        {
            let command = format!("{command} --user=ann:pw");
            follow(store, &hint(store, &command, "permission denied"), &format!("role{at}"));
            store.ok(&format!("cetera {command}"));
        }
        store.reports("etcdctl get k", 1, "}\nError: etcdserver: user name is empty\n");
        assert!(!store.run("etcdctl get k", 1).1.contains("Hint"));
    });
}

#[test]
#[ignore = "needs REAL_ETCD"]
fn revisions() {
    everywhere(&[], |store| {
        store.ok("for n in 2 3 4 5; do cetera put k $n; done; cetera compaction 4");
        for command in ["get k", "ls k", "export k", "watch k", "endpoint hashkv", "make-mirror $ETCDCTL_ENDPOINTS"] {
            let hint = hint(store, &format!("{command} --rev=2"), "required revision has been compacted");
            assert!(hint.starts_with("the oldest available is --rev=4;"), "{command}: {hint}");
        }
        assert_eq!(store.ok("cetera get k --rev=4"), "k\n4\n");
        assert_eq!(hint(store, "get k --rev=9", "future revision"), "the latest revision is 5\n");
        assert_eq!(store.ok("cetera compaction latest"), "compacted revision 5\n");
        store.reports("etcdctl compaction latest", 1, "invalid syntax");
    });
}

#[test]
#[ignore = "needs REAL_ETCD"]
fn a_full_quota() {
    everywhere(&["--quota-backend-bytes=1000000", "--backend-batch-limit=1"], |store| {
        let fill = "for n in {1..99}; do head -c 60000 /dev/urandom | cetera put /big/$n; done";
        store.reports(fill, 1, "database space exceeded\nHint: the quota");
        let hints = ["put k v", "lease grant 5", "lock l true"].map(|it| hint(store, it, "database space exceeded"));
        assert!(hints.iter().all(|hint| hint.starts_with("the quota is used up")), "{hints:?}");
        follow(store, &hints[0], "/big/");
        await_writes(store);
    });
}

#[cfg(target_os = "linux")]
#[test]
#[ignore = "needs user namespaces: run ./scripts/test --long"]
fn a_full_disk() {
    use cetera_testbed::volume::{Volume, with_own_mounts};
    with_own_mounts(|| {
        let (volume, mut cluster) = (Volume::new("tmpfs", 1 << 30), cetera_testbed::Cluster::new(CETERA, 1, &[]));
        cluster[0].launch.data_dir = volume.join("data");
        cluster.start_all().settle();
        let mut store = Store::without_server();
        store.endpoint = cluster[0].address().to_owned();
        volume.resize_to_leave(8 << 20);
        cetera_testbed::wait::until("writes fail", || cluster[0].client().put("k", "v").is_err());
        for store in [&store, &store.proxy_of(CETERA.as_ref())] {
            let hint = hint(store, "put k v", "database space exceeded");
            assert!(hint.starts_with("a member's disk is nearly full") && !hint.contains("alarm"), "{hint}");
        }
        volume.resize_to_leave(1 << 30);
        await_writes(&store);
    });
}

fn await_writes(store: &Store) {
    retry(&["database space exceeded"], || cetera_testbed::shell::run(&mut store.shell("cetera put k v")));
}

/// Requires the `expected` hint from commands that cannot connect, including those that keep trying.
#[track_caller]
fn assert_diagnosed(store: &Store, commands: &[&str], flags: &str, expected: &str) {
    for command in commands {
        let line = format!("exec cetera {command} {flags} --command-timeout=100ms --dial-timeout=100ms");
        // On a loaded machine, the probe itself can time out.
        retry(&["Hint: the server did not respond", "no hint"], || {
            let mut process = Server::spawn(&mut store.shell(&line), &store.path("out")).expect("bash runs");
            let text = eventually(&line, || {
                let (has_ended, text) = (process.ended().is_some(), process.log());
                if has_ended || (text.contains("\nHint: ") && text.ends_with('\n')) { Ok(text) } else { Err(text) }
            });
            assert!(!text.contains("{\"level\"") && text.matches("Error: ").count() <= 1, "{line}: {text}");
            match text.split_once("\nHint: ") {
                Some((_, hint)) if hint.contains(expected) => Ok(()),
                Some(_) => Err(format!("{line}: {text}")),
                None => Err(format!("no hint from {line}: {text}")),
            }
        });
    }
}

#[test]
#[ignore = "slow: run ./scripts/test --long"]
fn every_command_explains_a_missing_server() {
    let all = [&KEY_COMMANDS[..], &ROOT_COMMANDS, &OTHER_COMMANDS].concat();
    assert_diagnosed(&Store::without_server(), &all, "", "check that a server is running there");
}

#[test]
fn a_waiting_command_warns_if_the_cluster_behind_a_proxy_is_down() {
    let proxy = Store::start(CETERA.as_ref()).proxy();
    for command in ["watch k", "lock l"] {
        let mut shell = proxy.shell(&format!("exec cetera {command} --dial-timeout=200ms"));
        Server::spawn(&mut shell, &proxy.path("out")).expect("bash runs").await_log("still trying");
    }
}

/// Starts a server or a proxy that requires a client certificate.
fn secure(command: &str) -> Store {
    let mut store = Store::without_server();
    let identity = rcgen::generate_simple_self_signed(["127.0.0.1".to_owned()]).expect("a certificate");
    fs::write(store.path("cert"), identity.cert.pem()).expect("write");
    fs::write(store.path("key"), identity.signing_key.serialize_pem()).expect("write");
    let line = format!("EP=$ETCDCTL_ENDPOINTS; exec {command} --cert-file=cert --key-file=key --trusted-ca-file=cert");
    store.server = Some(Server::spawn(&mut store.shell(&line), &store.path("log")).expect("bash runs"));
    // These are the flags that the hints lead to.
    store.ok(&format!(
        "cetera get k --endpoints=https://$ETCDCTL_ENDPOINTS --cacert=cert --cert=cert --key=key {PATIENT}"
    ));
    store
}

#[test]
#[ignore = "needs REAL_ETCD"]
fn schemes_and_certificates() {
    let commands = ["get k", "get k --user=a:pw", "status", "snapshot save f", "migrate status", "watch k", "lock l"];
    let (plain, etcd) = (Store::start(CETERA.as_ref()), etcd_program("etcd"));
    for store in [&plain, &plain.proxy(), &Store::start(&etcd)] {
        let expected = format!("without encryption, use --endpoints=http://{}\n", store.endpoint);
        assert_diagnosed(store, &commands, "--endpoints=https://$ETCDCTL_ENDPOINTS", &expected);
    }
    let server = |program: &Path, version: &str| {
        format!(
            "'{}' --listen-client-urls=https://$EP --advertise-client-urls=https://$EP --listen-peer-urls=http://{} \
             --client-cert-auth --tls-max-version={version}",
            program.display(),
            free_address()
        )
    };
    let proxy = format!("cetera grpc-proxy start --listen-addr=$EP --endpoints={}", plain.endpoint);
    for command in [server(CETERA.as_ref(), "TLS1.3"), server(&etcd, "TLS1.3"), server(&etcd, "TLS1.2"), proxy] {
        println!("{command}");
        let store = secure(&command);
        let https = format!("--endpoints=https://{}", store.endpoint);
        assert_diagnosed(&store, &commands, "", &format!("requires TLS; use {https}\n"));
        assert_diagnosed(&store, &commands, &https, "--cacert FILE");
        assert_diagnosed(&store, &commands, &format!("{https} --cacert=cert"), "--cert FILE --key FILE");
    }
}

#[test]
fn a_hint_repeats_the_typed_name_and_the_connection_flags() {
    let store = Store::start(CETERA.as_ref());
    let expected = format!("\n  kv ctl user list --endpoints={} --user=root\n", store.endpoint);
    store.reports("ln -s cetera kv; kv ctl user get x --endpoints=$ETCDCTL_ENDPOINTS --user=a:pw", 1, &expected);
    // A variable may have been set for one command only.
    store.reports("cetera user get x", 1, &format!("\n  cetera user list --endpoints={}\n", store.endpoint));
    let several = hint(&store, "snapshot save f --endpoints=$ETCDCTL_ENDPOINTS,unix:none", "one selected node");
    assert!(several.ends_with(&format!("--endpoints={}\n", store.endpoint)), "{several}");
}

#[test]
fn a_missing_password_names_its_setting() {
    let store = Store::start(CETERA.as_ref());
    store.reports("cetera get k --user=ann", 128, "\nHint: to log in without a prompt, set ETCDCTL_PASSWORD\n");
    store.reports("cetera make-mirror unix:none --dest-user=ann", 128, "set --dest-password\n");
    assert!(!store.run("etcdctl get k --user=ann", 128).1.contains("Hint"));
}

#[test]
fn a_server_that_logs_to_a_file_also_prints_its_failure() {
    let (store, taken) = (Store::without_server(), std::net::TcpListener::bind("127.0.0.1:0").expect("a port"));
    let (client, peer) = (taken.local_addr().expect("an address"), free_address());
    let flags = format!("--{{listen,advertise}}-client-urls=http://{client} --listen-peer-urls=http://{peer}");
    store.reports(&format!("cetera {flags} --log-outputs=log"), 1, "address already in use\nHint: free the port");
    for command in ["etcd --log-outputs=log", "cetera --log-outputs=log,stderr"] {
        assert!(!store.run(&format!("{command} {flags}"), 1).1.contains("Error: "), "{command}");
    }
}

#[test]
#[ignore = "needs REAL_ETCD"]
fn migrate_explains_a_missing_root_role() {
    let store = Store::start(&etcd_program("etcd"));
    store.restrict();
    for command in ["migrate check --user=ann:pw", "migrate status --user=ann:pw"] {
        assert!(hint(&store, command, "permission denied").contains("lacks the root role"), "{command}");
    }
}

#[test]
fn the_tools_log_no_json() {
    let store = Store::start(CETERA.as_ref());
    let (_, log) = store.run("ETCDCTL_NOPE=pw cetera snapshot save f; cetera util snapshot restore f", 0);
    assert!(log.starts_with("Warning: unrecognized") && log.contains("\nrestored snapshot"), "{log}");
    assert!(!log.contains('{') && !log.contains("=pw"), "{log}");
    let (_, warnings) = store.run("ETCD_NOPE=1 cetera config show", 0);
    assert!(warnings.contains("ETCD_NOPE") && !warnings.contains('{'), "{warnings}");
    let (_, error) = store.run("cetera snapshot restore missing --data-dir=other", 1);
    assert!(error.starts_with("Error: ") && error.lines().count() == 1, "{error}");
}
