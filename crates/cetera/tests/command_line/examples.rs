//! Runs the examples of every help page as they are printed, in a private network where the default ports are free.

use std::fs::{self, File};
use std::net::TcpListener;
use std::os::unix::process::CommandExt as _;
use std::process::Stdio;

use cetera_testbed::Cluster;
use cetera_testbed::etcd::etcd_program;
use cetera_testbed::process::Guarded;
use cetera_testbed::volume::with_own_network;
use cetera_testbed::wait::{eventually, retry, until};
use rustix::process::{Pid, Signal, kill_process_group};

use crate::command_line::CETERA;
use crate::command_line::store::Store;

/// The IDs that examples show, and that a user replaces.
const LEASE: &str = "694d77aa9e38260f";
const MEMBER: &str = "8e9e05c52164694d";

/// If a page's examples contain one of the texts, they assume the state that the script creates.
const ASSUMPTIONS: [(&[&str], &str); 8] = [
    (&["backup.db"], "cetera snapshot save backup.db"),
    (&["import app.jsonl"], "cetera export /app/ --output app.jsonl"),
    (&["limit remove", "limit list -w"], "cetera limit set --prefix /app/ --keys 100"),
    (&["downgrade cancel"], "cetera downgrade enable 3.6"),
    (&["auth disable", "auth status"], "cetera user add root:example; cetera auth enable"),
    (&["compaction", "42 DELETE"], "cetera del /app/ --prefix"),
    (&[" ann", " app\n", " app "], "cetera user add ann:pw; cetera role add app; cetera user grant-role ann app"),
    (&["revoke-permission"], "cetera role grant-permission app read /app/ --prefix"),
];

/// The examples that run for a long time, each with a script that succeeds once it works. Its output is in `out`.
const LONG_RUNNING: [(&str, &str); 11] = [
    ("cetera watch /app/", "cetera put /app/new v; grep -q /app/new out"),
    ("cetera watch greeting", "grep -q 'now \"hello\"' out"),
    ("Ctrl-C\n  cetera lease keep-alive", "grep -q keepalived out"),
    ("cetera elect", "grep -q host-a out"),
    ("cetera dev", "cetera get greeting"),
    ("cetera --data-dir data", "cetera backup list \"file://$PWD/archive\""),
    ("cetera --data-dir restored", "cetera get greeting | grep -q hello"),
    ("--namespace /app/", "cetera get config --endpoints=127.0.0.1:23790 | grep -q config"),
    (" start --", "cetera get greeting --endpoints=127.0.0.1:23790 | grep -q hello"),
    ("cetera make-mirror", "cetera get /app/config --endpoints=127.0.0.1:2389 | grep -q config"),
    ("cetera check", "cetera ls | grep -q check"),
];

/// Returns `command` and everything below it, each with its help. It follows both the help and the command tables.
fn pages(store: &Store, command: &str) -> Vec<(String, String)> {
    let help = store.ok(&format!("cetera {command} --help"));
    let is_list = |title: &str| title.ends_with("ommands:") || title.starts_with("Topics");
    let lists = help.split("\n\n").filter(|section| section.lines().next().is_some_and(is_list));
    let mut names: Vec<_> =
        lists.flat_map(|it| it.lines().skip(1)).filter_map(|it| it.split_whitespace().next()).collect();
    if command.is_empty() || help.contains("<command>") {
        for (name, _) in
            store.ok(&format!("cetera __complete {command} ''")).lines().filter_map(|it| it.split_once('\t'))
        {
            assert!(names.contains(&name), "add a page for `{command} {name}` to manual.txt");
        }
    }
    // The other commands of `ctl` are those of the first page.
    names.retain(|name| command != "ctl" || ["help", "version", "completion"].contains(name));
    let below: Vec<_> = names.iter().flat_map(|name| pages(store, format!("{command} {name}").trim())).collect();
    [(command.to_owned(), help)].into_iter().chain(below).collect()
}

/// Returns the examples, each of which starts with a comment.
fn examples(help: &str) -> Vec<&str> {
    let rest = help.split_once("\nExamples:\n").unwrap_or_default().1;
    rest.split("\n\n").take_while(|example| example.starts_with("  # ")).collect()
}

#[test]
fn every_page_has_an_example_and_the_typed_name() {
    let pages = pages(&Store::without_server(), "");
    assert_eq!(pages.len(), 1 + include_str!("../../src/manual.txt").matches("\n== ").count());
    for (command, help) in pages {
        let own = if ["serve", "undo"].contains(&&*command) { "cetera".into() } else { format!("cetera {command}") };
        let mut lines = examples(&help).into_iter().flat_map(|example| example.lines().skip(1));
        assert!(lines.any(|line| line.contains(&own)), "`{own}` has no example:\n{help}");
        for other in ["  etcdctl ", "`etcdctl ", "\"etcdctl ", "  etcdutl ", "`etcdutl ", "\n  etcd "] {
            assert!(!help.contains(other), "{help}");
        }
    }
}

#[test]
#[ignore = "needs REAL_ETCD and user namespaces: run ./scripts/test --all"]
fn the_first_third_of_the_examples_works() {
    run_third(0);
}

#[test]
#[ignore = "needs REAL_ETCD and user namespaces: run ./scripts/test --all"]
fn the_second_third_of_the_examples_works() {
    run_third(1);
}

#[test]
#[ignore = "needs REAL_ETCD and user namespaces: run ./scripts/test --all"]
fn the_last_third_of_the_examples_works() {
    run_third(2);
}

fn run_third(index: usize) {
    with_own_network(|| {
        for (command, help) in pages(&Store::without_server(), "").iter().skip(index).step_by(3) {
            println!("cetera {command}");
            run(command, help);
        }
    });
}

/// A shell whose children end with it.
struct Shell(Guarded);

impl Drop for Shell {
    fn drop(&mut self) {
        let _ = kill_process_group(Pid::from_child(&self.0), Signal::KILL);
    }
}

fn run(command: &str, help: &str) {
    let mut store = Store::without_server();
    store.endpoint = "127.0.0.1:2379".to_owned();
    let text = examples(help).join("\n") + "\n";
    // Each prompt may read ahead by a multiple of the line's length.
    fs::write(store.path("password.txt"), "example\n".repeat(8192)).expect("write");
    fs::write(store.path("config.json"), "{}").expect("write");
    fs::write(store.path("member.yaml"), "name: m1").expect("write");
    await_free_ports();
    let starts_servers = ["", "dev", "serve"].contains(&command);
    let is_offline = ["help", "version", "completion", "config", "keygen"].iter().any(|word| command.contains(word));
    let prepared = (!starts_servers && !is_offline).then(|| prepare(&store, command, &text));
    let _other = text.contains(":2389").then(|| start(Cluster::new(CETERA, 1, &[]), "127.0.0.1:2389"));
    let mut running = Vec::new();
    for example in examples(help) {
        if starts_servers && !example.contains("another terminal") {
            running.clear();
            await_free_ports();
        }
        let id = prepared.as_ref().map_or("", |(_, id)| id);
        let script = example.replace(LEASE, id).replace(MEMBER, id);
        let check = LONG_RUNNING.iter().find(|(text, _)| example.contains(text)).map(|(_, check)| check);
        let mut shell = store.shell(&format!("set -o pipefail; exec >out 2>&1\n{script}"));
        shell.env_remove("ETCDCTL_ENDPOINTS").env("EDITOR", "sed -i s/^/1/").env("ETCDCTL_COMMAND_TIMEOUT", "60s");
        shell.env("ETCDCTL_DIAL_TIMEOUT", "60s").process_group(0);
        let out = || fs::read_to_string(store.path("out")).unwrap_or_default();
        // A new member needs a moment before the cluster accepts a change that depends on it.
        running.push(retry(&["in sync with leader", "etcdserver: unhealthy cluster"], || {
            let passwords = File::open(store.path("password.txt")).expect("open");
            shell.stdin(if check.is_some() { Stdio::null() } else { passwords.into() });
            let mut shell = Shell(Guarded(shell.spawn().expect("bash runs")));
            let works = eventually(&script, || match shell.0.try_wait().expect("wait") {
                Some(status) => Ok(status.success() && check.is_none()),
                None if check.is_some_and(|check| succeeds(&store, check)) => Ok(true),
                None => Err(out()),
            });
            if works && !out().contains("Warning: ignoring") { Ok(shell) } else { Err(format!("{script}\n{}", out())) }
        }));
    }
    if command == "undo" {
        assert_eq!(store.ok("cetera get /app/config --print-value-only"), "41\n");
    }
}

/// Starts the cluster that the examples in `text` assume. Returns it with the ID that they need.
fn prepare(store: &Store, command: &str, text: &str) -> (Cluster, String) {
    let is_etcd = command.starts_with("migrate") && command != "migrate finalize";
    let archive = format!("--backup-url=file://{}", store.path("archive").display());
    let has_archive = text.contains("/archive");
    let flags = if has_archive { &[&*archive][..] } else { &[] };
    let size = if ["move-leader", "member shrink"].contains(&command) { 2 } else { 1 };
    let mut cluster = Cluster::new(if is_etcd { etcd_program("etcd") } else { CETERA.into() }, size, flags);
    cluster[0].launch.data_dir = store.path("default.etcd");
    let mut cluster = start(cluster, &store.endpoint);
    let client = cluster[0].client();
    let await_archive = |revision: u32| {
        let restore =
            format!(r#"cetera backup restore "file://$PWD/archive" --to-revision={revision} --output=probe{revision}"#);
        until(&restore, || !has_archive || succeeds(store, &restore));
    };
    client.put("greeting", "hello").expect("put");
    // Revisions before the first base backup cannot be restored.
    await_archive(2);
    for revision in 3..=if has_archive || text.contains(" 41") { 41 } else { 3 } {
        client.put("/app/config", &revision.to_string()).expect("put");
    }
    for (_, script) in ASSUMPTIONS.iter().filter(|(texts, _)| texts.iter().any(|it| text.contains(it))) {
        store.ok(script);
    }
    await_archive(41);
    let mut id = String::new();
    if text.contains(LEASE) {
        id = store.ok("cetera lease grant 600 | cut -d' ' -f2").trim().to_owned();
    } else if text.contains(MEMBER) {
        if size == 1 {
            let learner = cluster.add(true);
            cluster[learner].start();
        } else {
            cluster.move_leader(0);
        }
        id = format!("{:x}", cluster.id(1));
    }
    if command.starts_with("util") || command == "snapshot restore" {
        drop(client);
        cluster[0].stop();
    }
    (cluster, id)
}

fn start(mut cluster: Cluster, address: &str) -> Cluster {
    cluster[0].launch.place.client = address.to_owned();
    for member in cluster.iter_mut() {
        member.launch.flags.push("--unsafe-no-fsync".to_owned());
        member.launch.set_env("CETERA_TEST_WAL_SEGMENT_BYTES", 256 << 10);
    }
    cluster.start_all().settle();
    cluster
}

fn succeeds(store: &Store, script: &str) -> bool {
    store.shell(script).output().expect("bash runs").status.success()
}

fn await_free_ports() {
    for port in (2371..=2400).chain([23790]) {
        eventually("the previous example to end", || TcpListener::bind(("127.0.0.1", port)));
    }
}
