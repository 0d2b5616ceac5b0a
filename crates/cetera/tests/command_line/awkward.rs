//! Sends the keys, values and names of `testdata/awkward.json` through every command.
//!
//! Each command must preserve the data, keep it from controlling the terminal or the shell, and stay within limits on
//! CPU time and output that quadratic work would exceed. `CETERA_SEEDS=N` runs more seeds than the default.

use std::ffi::OsStr;
use std::fs;
use std::os::unix::ffi::OsStrExt as _;
use std::process::Command;

use base64::Engine as _;
use base64::engine::general_purpose::STANDARD;
use cetera_rng::Rng;
use cetera_testbed::process::{Server, free_address};
use cetera_testbed::wait::until;
use serde_json::{Value, json};
use tempfile::TempDir;

use crate::command_line::store::Store;

/// The scripts for each command, in the order in which they run.
///
/// `$K` is a key, `$N` a UTF-8 name, `$F` a file name and `$URL` the archive. The file `value` holds a value, and
/// `pairs` holds the pairs for `/app/`. Output in a format that is shared with etcd is redirected to a file; all other
/// output must be printable.
const TABLE: &[(&str, &str)] = &[
    (
        "import",
        r#"cp pairs "$F.in"; formats import "$F.in" --dry-run; cetera import "$F.in"; fails cetera import "$F""#,
    ),
    ("import", r#"cp value "$F.in"; fails cetera import "$F.in"; : >"$F.in"; cetera import "$F.in""#),
    ("import", r#"sed 's/"value_base64":"/&AAAA/' pairs >changed; formats import changed"#),
    ("put", r#"cetera put -- "$K" "$K" "$K"; cetera put --ttl=1h -- "$K" <value"#),
    ("get", r#"cetera get --print-value-only -- "$K" | cmp - <(cat value; echo); cetera get /app/ --prefix -w table"#),
    ("ls", r#"formats ls -r; formats ls --tree; cetera ls --tree -w table; cetera ls --depth=99999 -- "$K""#),
    ("du", r#"formats du /app/; cetera du -w table --depth=3; cetera du -w fields; cetera du --depth=99999 -- "$K""#),
    ("history", r#"formats history -- "$K"; cetera history -w table -- "$K"; cetera history -- "$K.missing""#),
    ("edit", r#"EDITOR='cmp value' cetera edit --binary -- "$K"; EDITOR='echo >>' cetera edit --binary -- "$K""#),
    ("edit", r#"EDITOR=false fails cetera edit -- "$K""#),
    ("txn", r#"fails cetera txn < <(printf 'x%s\n\n\n\n' "$K"); fails cetera txn < <(printf x; cat value)"#),
    (
        "watch",
        r#"fails cetera watch --rev=1 "/$K" --prev-kv --max-pending-bytes="x$K"; fails cetera watch -i <<<"x$N""#,
    ),
    ("watch", r#"fails cetera watch /app/ --prefix --rev=1 -- false "$K" >shared"#),
    ("export", r#"cetera export /app/; cetera export /app/ --output "$F.out"; cetera export -- "$K.missing""#),
    (
        "export",
        r#"cetera del /app/ --prefix; cetera import "$F.out"; cetera import pairs | grep '^.* 0 created.* 0 s'"#,
    ),
    ("del", r#"formats del /app/ --prefix --dry-run; cetera del /app/ --prefix --dry-run --prev-kv -w table"#),
    ("del", r#"test "$(cetera del -- "$K")" = 1"#),
    ("lock", r#"K=$K cetera lock -- "$K" bash -c 'test "${ETCD_LOCK_KEY%/*}" = "$K"'; fails cetera lock l "./$N.x""#),
    ("elect", r#"exec 3< <(exec cetera elect -- "$K" "$K"); read -ru 3; kill $!; cat <&3 >shared"#),
    (
        "make-mirror",
        r#"cetera put /from v; cetera make-mirror --prefix=/from --dest-prefix="/to$N" $EP & trap "kill $!" EXIT
           fails cetera watch --rev=1 "/to$N" -- false >shared"#,
    ),
    ("lease grant", r#"fails cetera lease grant "x$K"; cetera lease grant 600 | cut -d' ' -f2 >lease"#),
    ("lease keep-alive", r#"fails cetera lease keep-alive "x$K""#),
    ("lease timetolive", r#"cetera put --lease=$(<lease) -- "$K" v; cetera lease timetolive $(<lease) --keys >shared"#),
    ("lease list", r#"cetera lease list -w table -- "$K""#),
    ("lease revoke", r#"fails cetera lease revoke "x$K"; cetera lease revoke $(<lease)"#),
    ("role add", r#"cetera role add -- "$N" >shared"#),
    ("role grant-permission", r#"cetera role grant-permission --prefix -- "$N" read "$K" >shared"#),
    ("role get", r#"cetera role get -- "$N" >shared; cetera role get -w fields -- "$N""#),
    ("role list", r#"cetera role list | cmp - <(printf '%s\n' "$N")"#),
    ("user add", r#"cetera user add --new-user-password=pw -- "$N" >shared"#),
    ("user passwd", r#"cetera user passwd --interactive=false -- "$N" <<<other"#),
    ("user grant-role", r#"cetera user grant-role -- "$N" "$N" >shared"#),
    ("user get", r#"cetera user get --detail -- "$N" >shared"#),
    ("user list", r#"cetera user list | cmp - <(printf '%s\n' "$N")"#),
    ("snapshot save", r#"cetera snapshot save "$F.db" >shared; cetera export /app/ --snapshot="$F.db""#),
    ("user revoke-role", r#"cetera user revoke-role -- "$N" "$N" >shared"#),
    ("user delete", r#"cetera user delete -- "$N" >shared"#),
    ("role revoke-permission", r#"cetera role revoke-permission --prefix -- "$N" "$K" >shared"#),
    ("role delete", r#"cetera role delete -- "$N" >shared"#),
    ("auth enable", r#"fails cetera auth enable -- "$K""#),
    ("auth disable", r#"fails cetera auth disable -- "$K""#),
    ("auth status", r#"cetera auth status --debug --user="$N" --password=pw"#),
    // The machine's disk may be slow for a moment, which makes the member unhealthy.
    ("status", "formats status --wait=60s"),
    // The prefix of a limit has at most 1,024 bytes.
    ("limit set", r#"formats limit set --prefix="${K::256}" --keys=1; formats limit set --client="$N" --watches=1"#),
    ("limit set", r#"fails cetera limit set --prefix="$K$(printf %1024s)" --keys=1"#),
    (
        "limit set",
        r#"cetera put -- "$K.1" v; fails cetera put -- "$K.2" v; fails cetera limit set --client=a --watches="x$K""#,
    ),
    ("limit list", "formats limit list; cetera limit list -w table"),
    ("top", r#"formats top --once --limit=200; fails cetera top --sort-by="x$K""#),
    ("limit remove", r#"cetera limit remove --prefix="${K::256}"; cetera limit remove --client="$N" -w json"#),
    ("member list", r#"cetera member list -- "$K" >shared; cetera member list -w fields"#),
    ("member shrink", r#"cetera member shrink --keep="$N"; fails cetera member shrink --keep="x$N""#),
    ("migrate status", "formats migrate status"),
    ("migrate finalize", "formats migrate finalize"),
    ("migrate check", r#"cetera migrate check || :; fails cetera migrate check "$F.missing" -- "--x$N" "$K""#),
    ("member add", r#"cetera member add --learner --peer-urls=http://$SPARE -- "$N" >shared"#),
    ("member update", r#"fails cetera member update 1 --peer-urls="x$K""#),
    ("member promote", r#"fails cetera member promote "x$K""#),
    ("member remove", r#"fails cetera member remove "x$K""#),
    ("move-leader", r#"fails cetera move-leader "x$K""#),
    ("endpoint health", r#"cetera endpoint health -- "$K""#),
    ("endpoint status", r#"cetera endpoint status -- "$K""#),
    ("endpoint hashkv", r#"cetera endpoint hashkv -- "$K""#),
    ("alarm list", r#"fails cetera alarm list -- "$K""#),
    ("alarm disarm", r#"fails cetera alarm disarm -- "$K""#),
    ("defrag", r#"cetera defrag -- "$K""#),
    ("compaction", r#"fails cetera compaction "x$K""#),
    ("downgrade validate", r#"fails cetera downgrade validate "x$K""#),
    ("downgrade enable", r#"fails cetera downgrade enable "x$K""#),
    ("downgrade cancel", r#"cetera downgrade cancel -- "$K""#),
    ("check perf", r#"fails cetera check perf --prefix="/to$N""#),
    ("check datascale", r#"fails cetera check datascale --load="x$K""#),
    ("completion", r#"fails cetera ctl completion "x$K"; cetera __complete get /app/ | tr -d '\t'"#),
    ("options", r#"cetera options -- "$K"; fails cetera options "--x$K"; fails cetera options "-x$K""#),
    ("version", r#"cetera version "$K"; cetera ctl version -- "$K""#),
    ("help", r#"fails cetera help "x$K"; fails cetera ctl help "x$K"; fails cetera ctl "x$K""#),
    ("help", r#"fails cetera "x$K"; fails cetera -w json "x$K"; fails cetera --name=m "x$K""#),
    ("snapshot status", r#"formats snapshot status "$F.db"; fails cetera snapshot status "$F.out""#),
    ("snapshot restore", r#"cetera snapshot restore "$F.db" --data-dir="./$N.ctl""#),
    ("util snapshot status", r#"formats util snapshot status "$F.db"; fails cetera util snapshot status "$F.out""#),
    ("util hashkv", r#"formats util hashkv "$F.db""#),
    ("util snapshot restore", r#"cetera util snapshot restore "$F.db" --data-dir="./$N.dir""#),
    ("util snapshot salvage", r#"cetera util snapshot salvage "./$N.dir" "$F.salvaged""#),
    ("util defrag", r#"cetera util defrag --data-dir="./$N.dir"; fails cetera util defrag --data-dir="$F""#),
    ("util migrate", r#"fails cetera util migrate --data-dir="./$N.dir" --target-version=3.6"#),
    ("util completion", r#"fails cetera util completion "x$K""#),
    ("util version", r#"cetera util version -- "$K""#),
    ("util help", r#"fails cetera util help "x$K""#),
    ("backup list", r#"formats backup list $URL; fails cetera backup list "file:///missing/$K""#),
    ("backup verify", r#"cetera backup verify $URL; fails cetera backup verify $URL --temp-dir="$F""#),
    (
        "backup restore",
        r#"advice=$(cetera backup restore $URL --output="$F.new" | tee /dev/stderr | grep '^  cetera ctl export')
           eval "${advice/PREFIX//app/}"; cetera import keys.jsonl --dry-run | grep ' 0 would be created.* 0 s'"#,
    ),
    ("backup check", r#"fails cetera backup check "file://$PWD/value/$K""#),
    ("backup keygen", r#"cetera backup keygen --output="$F.key"; fails cetera backup keygen --output="$F.key""#),
    ("config show", r#"env "ETCD_X$N=$K" cetera config show --name="$N"; fails cetera config show --config-file="$F""#),
    ("config show", r#"fails cetera config show "--x$K"; fails cetera config show --listen-client-urls="x$K""#),
    ("dev", r#"fails cetera dev "--x$K"; fails cetera dev --data-dir="value/$F""#),
    ("gateway start", r#"fails cetera gateway start --endpoints=$EP --listen-addr=$EP --trusted-ca-file="$F""#),
    ("grpc-proxy start", r#"fails cetera grpc-proxy start --endpoints=$EP --listen-addr=$EP --namespace="$K""#),
];

/// Precedes each script. The exit codes from 101 that `fails` rejects mean a panic or a signal.
const PRELUDE: &str = r#"ulimit -t 60 -f 500000; set -o pipefail; exec >output 2>&1
    fails() { local code=0; "$@" || code=$?; ((code > 0 && code <= 5 || code == 128)); }
    formats() { cetera "$1" -w simple "${@:2}"; cetera "$1" -w json "${@:2}"; }
"#;

/// The sizes of a repeated text. Commands interpret only slashes and line breaks, so those texts are large enough for
/// quadratic work to exceed the limits. The others are small, because an unoptimized build is slow to escape them.
const STRUCTURED_BYTES: usize = 200_000;
const REPEATED_BYTES: usize = 4_000;
/// Leaves room for a suffix in a file name.
const NAME_BYTES_MAX: usize = 200;

struct Sample {
    key: Vec<u8>,
    value: Vec<u8>,
    /// Each becomes a folder, a key and a value.
    stored: Vec<Vec<u8>>,
}

fn load(set: &str) -> Vec<Vec<u8>> {
    let sets: Value = serde_json::from_str(include_str!("../../../../testdata/awkward.json")).expect("JSON");
    let decode = |entry: &Value| {
        let hex = entry["hex"].as_str().expect("text");
        let byte = |at: usize| u8::from_str_radix(&hex[at..at + 2], 16).expect("hexadecimal");
        let bytes: Vec<u8> = (0..hex.len()).step_by(2).map(byte).collect();
        let size = if bytes.ends_with(b"/") || bytes == b"\n" { STRUCTURED_BYTES } else { REPEATED_BYTES };
        bytes.repeat(if entry["count"].is_null() { 1 } else { size / bytes.len() })
    };
    sets[set].as_array().expect("a list").iter().map(decode).collect()
}

/// Runs scripts against a member that has an awkward name.
struct Scene {
    store: Store,
    dir: TempDir,
    variables: Vec<(&'static str, Vec<u8>)>,
}

impl Scene {
    fn start(sample: &Sample) -> Scene {
        let (store, dir) = (Store::without_server(), tempfile::tempdir().expect("a directory"));
        // An argument cannot contain NUL, and an empty key or value is an error.
        let key: Vec<u8> = sample.key.iter().copied().filter(|byte| *byte != 0).chain(*b"k").collect();
        let file: Vec<u8> = key.iter().copied().filter(|byte| *byte != b'/').take(NAME_BYTES_MAX).collect();
        let name = file.utf8_chunks().map(|chunk| chunk.valid()).collect::<String>().replace([',', '='], "");
        let variables = vec![
            ("K", key),
            ("N", format!("n{name}n").into()),
            ("F", [b"./", &file[..], b"f"].concat()),
            ("URL", format!("file://{}/archive", dir.path().display()).into()),
            ("EP", store.endpoint.clone().into()),
            ("PEER", free_address().into()),
            ("SPARE", free_address().into()),
        ];
        let pairs = sample.stored.iter().enumerate().map(|(at, text)| {
            let key = [b"/app/", &text[..], format!("/{at}").as_bytes(), &text[..text.len().min(100)]].concat();
            format!("{}\n", json!({"key_base64": STANDARD.encode(key), "value_base64": STANDARD.encode(text)}))
        });
        fs::write(dir.path().join("pairs"), pairs.collect::<String>()).expect("written");
        fs::write(dir.path().join("value"), [&sample.value[..], b"v"].concat()).expect("written");
        let mut scene = Scene { store, dir, variables };
        let mut command = scene.shell(
            r#"exec cetera --name="$N" --data-dir=data --bcrypt-cost=4 \
               --listen-client-urls=http://$EP --advertise-client-urls=http://$EP \
               --listen-peer-urls=http://$PEER --initial-advertise-peer-urls=http://$PEER \
               --heartbeat-interval=50 --election-timeout=250 --backup-url=$URL --backup-interval=100ms"#,
        );
        let server = Server::spawn(&mut command, &scene.dir.path().join("log")).expect("bash runs");
        server.await_serving();
        scene.store.server = Some(server);
        scene
    }

    fn shell(&self, script: &str) -> Command {
        let mut shell = self.store.shell(script);
        shell.envs(self.variables.iter().map(|(name, value)| (name, OsStr::from_bytes(value))));
        shell.env("ETCDCTL_COMMAND_TIMEOUT", "60s").current_dir(&self.dir).stdin(std::process::Stdio::null());
        shell
    }

    /// Returns whether the script succeeded, and its output.
    fn run(&self, script: &str) -> (bool, Vec<u8>) {
        let status = self.shell(&format!("{PRELUDE}{script}")).status().expect("bash runs");
        (status.success(), fs::read(self.dir.path().join("output")).expect("the output"))
    }
}

/// Describes the first line that a terminal would not show as text, or that the data has made up.
fn flaw(output: &[u8]) -> Option<String> {
    let Ok(text) = str::from_utf8(output) else { return Some("invalid UTF-8".to_owned()) };
    let is_unsafe =
        |c: char| c.is_control() || matches!(c as u32, 0x61c | 0x200e | 0x200f | 0x2028..=0x202e | 0x2066..=0x2069);
    let line = text.split('\n').find(|line| line.starts_with("forged") || line.contains(is_unsafe))?;
    Some(format!("the line {:?}", line.chars().take(400).collect::<String>()))
}

fn check(label: &str, sample: &Sample) {
    let scene = Scene::start(sample);
    let input_bytes = sample.key.len() + sample.value.len() + sample.stored.iter().map(Vec::len).sum::<usize>();
    let mut failures = Vec::new();
    for (command, script) in TABLE {
        if *command == "backup list" {
            let script = r#"revision=$(cetera get k -w fields | sed -n 's/"Revision" : //p')
                            cetera backup restore $URL --to-revision=$revision --output=latest"#;
            until("the archive is complete", || scene.run(script).0);
        }
        let (succeeded, output) = scene.run(script);
        let end = || String::from_utf8_lossy(&output[output.len().saturating_sub(600)..]).into_owned();
        let problem = match flaw(&output) {
            Some(flaw) => flaw,
            None if !succeeded => format!("failed after {:?}", end()),
            // Each of the 64 levels of a tree may repeat a key.
            None if output.len() > 1_000_000 + 200 * input_bytes => format!("{} bytes of output", output.len()),
            None => continue,
        };
        failures.push(format!("{command}: {problem}"));
    }
    failures.extend(
        flaw(scene.store.server.as_ref().expect("a server").log().as_bytes()).map(|it| "log: ".to_owned() + &it),
    );
    assert!(failures.is_empty(), "{label}\n{}", failures.join("\n"));
    assert!(!scene.dir.path().join("ran").exists(), "{label}: a shell ran part of the data");
}

#[test]
#[ignore = "slow: run ./scripts/test --long"]
fn every_command_handles_combined_fragments() {
    let mut fragments = load("fragments");
    for seed in 0..std::env::var("CETERA_SEEDS").map_or(2, |count| count.parse().expect("CETERA_SEEDS is a number")) {
        let mut rng = Rng::new(seed);
        let mut combine = || {
            rng.shuffle(&mut fragments);
            fragments[..rng.within(1, 6) as usize].concat()
        };
        let (mut key, value, stored) = (combine(), combine(), (0..50).map(|_| combine()).collect());
        // The first seed uses every fragment. Those that need escaping come first, so that they are also in the names.
        if seed == 0 {
            fragments.sort_by_key(|fragment| flaw(fragment).is_none() && !fragment.contains(&b'\''));
            key = fragments.concat();
        }
        check(&format!("seed {seed}"), &Sample { key, value, stored });
    }
}

#[test]
#[ignore = "slow: run ./scripts/test --long"]
fn every_command_handles_repeated_text() {
    let sample = Sample { key: vec![b'/'; 20_000], value: vec![b'\n'; 250_000], stored: load("repeated") };
    check("repeated text", &sample);
}

/// Returns the commands below `path` that have no subcommands, as the help lists them.
fn leaves(store: &Store, path: &str) -> Vec<String> {
    let help = store.ok(&format!("cetera {path} --help"));
    let lists = help.split("\n\n").filter(|section| {
        section.lines().next().is_some_and(|title| title == "Commands:" || title.ends_with(" commands:"))
    });
    let names = lists.flat_map(|list| list.lines().skip(1)).filter_map(|line| line.split_whitespace().next());
    let found: Vec<String> = names.flat_map(|name| leaves(store, &format!("{path} {name}"))).collect();
    if found.is_empty() { vec![path.trim_start_matches("ctl ").to_owned()] } else { found }
}

#[test]
fn the_table_has_every_command() {
    let store = Store::without_server();
    let completions = store.ok("cetera __complete ''");
    let is_client = |name: &&str| cetera_ctl::commands().iter().any(|command| command.name() == *name);
    let programs =
        completions.lines().filter_map(|line| Some(line.split_once('\t')?.0)).filter(|name| !is_client(name));
    let mut commands: Vec<String> = programs.flat_map(|program| leaves(&store, program)).collect();
    commands.sort();
    let mut listed: Vec<&str> = TABLE.iter().map(|(command, _)| *command).collect();
    listed.sort_unstable();
    listed.dedup();
    assert_eq!(listed, commands);
}
