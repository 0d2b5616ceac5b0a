//! Tests the first commands that a newcomer tries.

use std::collections::BTreeSet;

use crate::command_line::store::Store;

#[test]
fn help_and_version_are_commands() {
    let store = Store::without_server();
    for (short, long) in [
        ("help", "--help"),
        ("version", "--version"),
        ("help dev", "dev --help"),
        ("help config", "config --help"),
        ("help lease grant", "lease grant --help"),
    ] {
        assert_eq!(store.ok(&format!("cetera {short}")), store.ok(&format!("cetera {long}")));
    }
    store.reports("etcd get k", 1, "is not a valid flag");
}

#[test]
fn a_mistaken_command_gets_a_suggestion_in_plain_text() {
    let store = Store::without_server();
    for (line, code, expected) in [
        ("staus", 1, "Error: unknown command \"staus\"; did you mean `status`?\n"),
        ("gte k", 1, "did you mean `get`?"),
        ("delete k", 1, "did you mean `del`?"),
        ("rm k", 1, "did you mean `del`?"),
        ("set k v", 1, "did you mean `put`?"),
        ("list", 1, "did you mean `ls`?"),
        ("bakcup list", 1, "did you mean `backup`?"),
        ("-w json limt list", 1, "did you mean `limit`?"),
        ("serve --name m", 1, "run `cetera` without a command"),
        ("dance", 1, "Error: unknown command \"dance\"\nHint: `cetera help`"),
        ("''", 1, "Error: unknown command \"\"\n"),
        ("--name m staus", 1, "a command must come first"),
        ("--endpoint a:1 get k", 1, "unknown flag: --endpoint; did you mean `--endpoints`?"),
        ("get k --prefx", 1, "did you mean `--prefix`?\nHint: `cetera get --help`"),
        ("ctl get k -prefix", 1, "did you mean `--prefix`?\nHint: `cetera ctl get --help`"),
        ("lock l sh -c true", 1, "put -- before"),
        ("get k --limit=x", 1, "flag: expected an integer"),
        ("get k --revision=1", 1, "did you mean `--rev`?"),
        ("ctl --hexx get k", 1, "did you mean `--hex`?"),
        ("--hexx get k", 2, "did you mean `--hex`?"),
        ("--data-dri d", 2, "did you mean `--data-dir`?"),
        ("config show --nmae m", 2, "did you mean `--name`?"),
        ("config show --heartbeat-interval=1000", 1, "heartbeat-interval"),
        ("config shwo", 2, "did you mean `show`?"),
        ("completion bsah", 2, "did you mean `bash`?"),
        ("dev --member 1", 2, "did you mean `--members`?"),
        ("util hashkv --rve 1", 1, "did you mean `--rev`?\nHint: `cetera util hashkv --help`"),
        ("gateway strat --listen-addr=x", 1, "for \"cetera gateway\"; did you mean `start`?"),
        ("migrate chekc", 1, "did you mean `check`?"),
        ("proxy", 1, "did you mean `grpc-proxy`?"),
        ("restore", 1, "did you mean `snapshot restore` or"),
        ("undo", 1, "see `cetera help undo`"),
        ("put", 128, "\nHint: `cetera put --help`"),
        ("ctl delete k", 1, "did you mean `del`?"),
        ("member ls", 1, "did you mean `list`?"),
        ("user rm ann", 1, "did you mean `delete`?"),
        ("help tpo", 1, "did you mean `top`?"),
    ] {
        let (_, error) = store.run(&format!("cetera {line}"), code);
        assert!(error.starts_with("Error: ") && error.lines().count() == 2, "{line}: {error}");
        assert!(error.contains(expected), "{line}: {error}");
        assert!(!error.contains("{\"level\"") && !error.contains("etcd [flags]"), "{line}: {error}");
    }
}

#[test]
fn help_uses_the_typed_name() {
    let store = Store::without_server();
    store.ok("ln -s cetera kv");
    for name in ["cetera", "cetera ctl", "kv", "kv ctl", "etcdctl"] {
        let help = store.ok(&format!("{name} put --help"));
        assert!(
            help.contains(&format!("Usage:\n  {name} put ")) && help.contains(&format!("{name} options")),
            "{help}"
        );
        assert_eq!(help.contains(&format!("\n  {name} put greeting hello\n")), name != "etcdctl", "{help}");
    }
}

#[test]
fn etcds_names_keep_etcds_errors() {
    let store = Store::without_server();
    store.ok("ln -s cetera etcd-3.7");
    for name in ["etcd", "etcd-3.7"] {
        store.reports(&format!("{name} staus"), 1, r#""msg":"failed to verify flags""#);
        assert!(!store.ok(&format!("{name} --help")).contains("Key commands:"));
    }
    store.reports("etcd -w json get k", 2, "flag provided but not defined: -w\n");
    for name in ["etcdctl", "etcdutl"] {
        let expected = format!("Error: unknown command \"remove\" for \"{name}\"\nRun '{name} --help' for usage.\n");
        store.reports(&format!("{name} remove k"), 1, &expected);
    }
}

/// T-41.
#[test]
fn no_unknown_subcommand_succeeds() {
    let store = Store::without_server();
    let groups = cetera_ctl::commands().iter().filter(|command| !command.children.is_empty());
    let groups = groups.flat_map(|group| {
        ["etcdctl", "etcdctl help", "cetera", "cetera help"].map(|tool| format!("{tool} {}", group.name()))
    });
    let tools = [
        "",
        "ctl",
        "dev",
        "util",
        "util snapshot",
        "backup",
        "migrate",
        "config",
        "gateway",
        "grpc-proxy",
        "help",
        "completion",
    ];
    let others = [
        "etcd",
        "etcd gateway",
        "etcdctl --",
        "etcdctl snapshot -h",
        "etcdutl snapshot",
        "etcdutl help",
        "etcdutl completion",
    ];
    for parent in groups.chain(tools.map(|tool| format!("cetera {tool}"))).chain(others.map(str::to_owned)) {
        let (out, error) = store.run(&format!("! {parent} dance"), 0);
        assert!(out.is_empty() && !error.is_empty(), "{parent}: {out}");
    }
    store.reports("etcdctl member ''", 1, r#"unknown command "" for "etcdctl member""#);
    assert_eq!(store.ok("etcdctl member help"), store.ok("etcdctl member"));
}

#[test]
fn global_flags_may_precede_the_command() {
    let store = Store::start(crate::command_line::CETERA.as_ref());
    // Asking for help never runs the command.
    store.ok("cetera --command-timeout 60s put k v; cetera help put -- k");
    assert_eq!(store.ok("cetera --hex get k"), "\\x6b\n\\x76\n");
    for flags in ["-w json", "-wjson", "--write-out=json", "-w json ctl", "--discovery-srv= -w json"] {
        assert_eq!(store.ok(&format!("cetera {flags} get k")), store.ok("cetera get k -w json"), "{flags}");
    }
    assert!(store.ok("cetera -w json migrate status").starts_with('{'));
}

/// Returns the candidates for the last word of `line`.
fn completions(store: &Store, line: &str) -> BTreeSet<String> {
    let output = store.ok(&format!("cetera __complete {line}"));
    output.lines().filter_map(|line| Some(line.split_once('\t')?.0.to_owned())).collect()
}

#[test]
fn help_completion_and_the_prompt_know_the_same_commands() {
    let store = Store::without_server();
    let names = completions(&store, "''");
    let client: Vec<&str> = cetera_ctl::commands().iter().map(|command| command.name()).collect();
    assert!(client.iter().chain(&["top", "limit", "dev", "backup"]).all(|name| names.contains(*name)), "{names:?}");
    assert_eq!(completions(&store, "help ''"), names);

    let help = store.ok("cetera help");
    let lists = help.split("\n\n").filter_map(|section| section.split_once(" commands:\n"));
    let listed = lists.flat_map(|(_, list)| list.lines()).filter_map(|line| line.split_whitespace().next());
    assert_eq!(listed.map(str::to_owned).collect::<BTreeSet<_>>(), names);

    let lines: String = names.iter().map(|name| format!("{name} --help\n")).collect();
    let dev = "cetera dev --members 1 --port 0";
    let (out, errors) = store.run(&format!("{dev} <<<'help\nendpoints\n{lines}quit'"), 1);
    let prompt_help = out.split_once("\n--endpoints ").expect("the output of `endpoints`").0;
    for name in &names {
        assert!(prompt_help.split_whitespace().any(|word| word == name), "{name}: {prompt_help}");
        if client.contains(&name.as_str()) {
            assert!(out.contains(&format!("Usage:\n  cetera ctl {name} ")), "{name}: {errors}");
        } else {
            assert!(name == "ctl" || errors.contains(&format!("run `cetera {name}`")), "{name}: {errors}");
        }
        if name != "backup" || cfg!(feature = "backup") {
            let (usage, warnings) = store.run(&format!("cetera help {name}"), 0);
            assert!(usage.contains("Usage:") && warnings.is_empty(), "{name}: {usage}{warnings}");
        }
    }
}

#[test]
fn completion_follows_the_command() {
    let store = Store::without_server();
    for (line, expected) in [
        ("-w json li", "limit"),
        ("-w js", "json"),
        ("-w json lease gr", "grant"),
        ("--write", "--write-out"),
        ("--name m --data-d", "--data-dir"),
        ("migrate fin", "finalize"),
        ("gateway st", "start"),
        ("snapshot st", "status"),
        ("snapshot restore --skip", "--skip-hash-check"),
        ("util hash", "hashkv"),
        ("dev --mem", "--members"),
        ("dev -- --data-d", "--data-dir"),
        ("config sh", "show"),
        ("config show --data-d", "--data-dir"),
        ("completion z", "zsh"),
    ] {
        assert_eq!(Vec::from_iter(completions(&store, line)), [expected], "{line}");
    }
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
        assert!(
            error.starts_with(&start) && error.lines().count() == 2 && error.contains("\nHint: "),
            "{command}: {error}"
        );
    }
    store.reports(&format!("etcdctl {timeouts} get k"), 1, "}\nError: context deadline exceeded\n");
}
