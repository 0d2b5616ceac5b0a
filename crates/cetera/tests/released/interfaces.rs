//! Opens the data that `make-deployment` recorded, and checks the last release's commands, flags, routes and metrics.

use std::collections::BTreeSet;
use std::fs::File;
use std::io::{self, BufRead as _, BufReader, Write as _};
use std::net::TcpStream;
use std::path::Path;
use std::process::{Command, Output, Stdio};

use cetera_config::flags::Values;
use cetera_testbed::Cluster;
use cetera_testbed::calls::http_get;
use cetera_testbed::process::Guarded;
use cetera_testbed::wait::{TIMEOUT, eventually};
use tempfile::TempDir;

use super::{CETERA, THREE, assert_says, prepare, start, unpack};
use crate::ctl::Ctl as _;

/// The commit of the last release.
const RELEASE: &str = "2dfcce51";
/// The lines of its lists that the next release breaks on purpose. The changelog gives the upgrade step for each.
const INTENDED_BREAKS: &[&str] = &["--stay-awake=true"];

fn recorded(release: &str, list: &str) -> String {
    let path = format!("{}/tests/released/{release}/{list}.txt", env!("CARGO_MANIFEST_DIR"));
    let text = std::fs::read_to_string(&path).expect("a recorded list");
    assert!(!text.is_empty(), "{path} is empty");
    text
}

/// Returns a list of the last release, without the intended breaks.
fn promised(list: &str) -> String {
    recorded(RELEASE, list).split_inclusive('\n').filter(|line| !INTENDED_BREAKS.contains(&line.trim_end())).collect()
}

fn cetera<'a>(directory: &Path, words: impl IntoIterator<Item = &'a str>) -> Output {
    Command::new(CETERA).args(words).current_dir(directory).stdin(Stdio::null()).output().expect("the binary runs")
}

/// Returns the standard output of a command line that must succeed.
fn printed(directory: &Path, line: &str) -> String {
    let output = cetera(directory, line.split(' '));
    assert!(output.status.success(), "{line}: {output:?}");
    String::from_utf8(output.stdout).expect("text")
}

/// Groups lines of the form `command: entry` by their command.
fn by_command(list: &str) -> Vec<(&str, Vec<&str>)> {
    let lines: Vec<_> = list.lines().map(|line| line.split_once(": ").expect("a command")).collect();
    lines.chunk_by(|a, b| a.0 == b.0).map(|group| (group[0].0, group.iter().map(|line| line.1).collect())).collect()
}

#[test]
fn every_intended_break_is_in_a_list() {
    let lists =
        ["commands", "fields", "flags", "methods", "metrics", "routes"].map(|it| recorded(RELEASE, it)).concat();
    for line in INTENDED_BREAKS {
        assert!(lists.lines().any(|listed| listed == *line), "{line}");
    }
}

#[test]
fn the_server_accepts_every_flag() {
    for flag in recorded(RELEASE, "flags").lines() {
        let parsed = Values::defaults().parse(&[flag.into()], &mut Vec::new());
        assert_eq!(parsed.is_err(), INTENDED_BREAKS.contains(&flag), "{flag}: {parsed:?}");
    }
}

/// A command's help is generated from the table that its parser uses, except for `dev`.
#[test]
fn every_command_has_its_subcommands_and_flags() {
    let here = Path::new(".");
    for (command, entries) in by_command(&promised("commands")) {
        let output = cetera(here, command.split(' ').chain(["--help"]));
        let mut help = String::from_utf8_lossy(&[output.stdout, output.stderr].concat()).into_owned();
        if command == "ctl options" {
            help += &printed(here, command);
        }
        for entry in entries {
            let end = if entry.starts_with('-') { "  " } else { " " };
            let is_listed = help.lines().any(|line| line.trim_start().starts_with(&format!("{entry}{end}")));
            assert!(is_listed, "`cetera {command}` lacks `{entry}`:\n{help}");
            if command == "dev" {
                let error = cetera(here, ["dev"].into_iter().chain(entry.split(' ').next())).stderr;
                assert!(String::from_utf8_lossy(&error).contains("needs an argument"), "dev {entry}");
            }
        }
    }
}

#[test]
fn every_grpc_method_has_its_number_and_kind() {
    for line in promised("methods").lines() {
        let method = line.split(' ').nth(1).and_then(cetera_proto::services::method);
        let now = method.map(|method| format!("{} {} {:?}", method.id as u8, method.path, method.kind));
        assert_eq!(now.as_deref(), Some(line));
    }
}

#[test]
fn the_deployments_of_earlier_releases_keep_their_data() {
    open("c906508c", "--compression=off");
    open("5e7ed1af", "--compression=on");
}

#[test]
fn a_deployment_keeps_its_data_routes_metrics_and_output() {
    let deployment = open(RELEASE, "--compression=on");
    let directory = deployment.folder.path();
    let mut proxy = Command::new(CETERA);
    proxy.args(["grpc-proxy", "start", "--endpoints=127.0.77.1:24379", "--listen-addr=127.0.77.5:24379"]);
    let _proxy = Guarded(proxy.current_dir(directory).stdin(Stdio::null()).spawn().expect("the binary runs"));

    assert_routes(&promised("routes"));
    assert_metrics(&promised("metrics"));
    for (command, fields) in by_command(&promised("fields")) {
        let command = command.replace("WORK", &directory.display().to_string());
        eventually(&command, || {
            let text = String::from_utf8_lossy(&cetera(directory, command.split(' ')).stdout).into_owned();
            fields
                .iter()
                .find(|field| !text.contains(**field))
                .map_or(Ok(()), |field| Err(format!("no {field} in {text}")))
        });
    }
}

/// The archive's newest timeline belongs to a cluster that started without the data.
#[test]
fn a_restore_passes_over_an_unrestored_timeline() {
    let (_lock, folder) = unpack("2dfcce51/data");
    let directory = folder.path();
    printed(
        directory,
        &format!("backup restore file://{}/unrestored --key-file=key --output=a.db", directory.display()),
    );
    let export = std::fs::read_to_string(directory.join("export.jsonl")).expect("an export");
    assert_eq!(printed(directory, "ctl export app/ --snapshot a.db"), export);
}

/// The fields are dropped in order, so the members stop before the lock releases their addresses.
struct Deployment {
    _clusters: [Cluster; 2],
    folder: TempDir,
    _lock: File,
}

/// Checks a release's archive, snapshot and export, starts its members, and compares their answers.
fn open(release: &str, compression: &str) -> Deployment {
    let (_lock, folder) = unpack(&format!("{release}/data"));
    let directory = folder.path();
    let work = directory.display().to_string();
    let export = std::fs::read_to_string(directory.join("export.jsonl")).expect("an export");
    printed(directory, &format!("backup verify file://{work}/archive --key-file=key"));
    printed(directory, &format!("backup restore file://{work}/archive --key-file=key --output=restored.db"));
    for snapshot in ["snapshot.db", "restored.db"] {
        assert_eq!(printed(directory, &format!("ctl export app/ --snapshot {snapshot}")), export);
    }

    let flags = [
        &format!("--backup-url=file://{work}/archive")[..],
        &format!("--backup-key-file={work}/key"),
        &format!("--audit-log={work}/audit.log"),
        "--backup-interval=500ms",
        "--metrics=extensive",
        "--memory-limit=1GiB",
        compression,
    ];
    let members = start(directory, THREE, &flags);
    let second = prepare(directory, &["migrating"], 4, &[]);
    let migrating = second[0].start().await_ready();
    assert_says(&members[0], &recorded(release, "answers"));
    assert!(migrating.ok(&["get", "during"]).contains("the migration"));
    migrating.ok(&["import", &format!("{work}/export.jsonl")]);
    assert_eq!(migrating.ok(&["get", "app/1"]), "app/1\nround 2\n");
    members[0].ok(&["lease", "grant", "60"]);
    members[0].ok(&["put", "app/1", "after the upgrade"]);
    Deployment { _clusters: [members, second], folder, _lock }
}

fn assert_routes(routes: &str) {
    let status = |address: &str, path: &str| -> io::Result<String> {
        let (mut socket, mut line) = (TcpStream::connect(address)?, String::new());
        socket.set_read_timeout(Some(TIMEOUT))?;
        socket.write_all(format!("GET {path} HTTP/1.1\r\nHost: {address}\r\n\r\n").as_bytes())?;
        BufReader::new(socket).read_line(&mut line)?;
        Ok(line)
    };
    for line in routes.lines() {
        let words: Vec<_> = line.split(' ').collect();
        eventually(line, || match status(words[0], words[1]) {
            Ok(now) if now.split(' ').nth(1) == Some(words[2]) => Ok(()),
            other => Err(other),
        });
    }
}

fn assert_metrics(metrics: &str) {
    let (rare, mut missing): (BTreeSet<_>, BTreeSet<_>) = metrics.lines().partition(|line| line.ends_with(" rare"));
    eventually("the released metrics", || {
        for (n, path) in [(1, "/metrics"), (2, "/metrics"), (3, "/metrics"), (4, "/metrics"), (5, "/proxy/metrics")] {
            let page = http_get(&format!("127.0.77.{n}:24379"), path).map_err(|error| error.to_string())?;
            for line in page.lines() {
                missing.remove(&*shape(line));
            }
        }
        if missing.is_empty() { Ok(()) } else { Err(format!("{missing:?}")) }
    });
    // These need a slow disk, an alarm or an etcd member, so only their presence in the source is checked.
    for name in rare {
        let mut search = Command::new("grep");
        search.args(["-rqF", &format!("\"{}\"", name.trim_end_matches(" rare")), "../server/src"]);
        assert!(search.current_dir(env!("CARGO_MANIFEST_DIR")).status().expect("grep runs").success(), "{name}");
    }
}

/// Reduces a line of a metrics page to `name type` or `name{label,label}`.
fn shape(line: &str) -> String {
    match line.strip_prefix("# TYPE ") {
        Some(declaration) => declaration.to_owned(),
        None => {
            let series = line.rsplit_once(' ').map_or(line, |(series, _)| series);
            series.split('"').step_by(2).map(|part| part.trim_end_matches('=')).collect()
        }
    }
}
