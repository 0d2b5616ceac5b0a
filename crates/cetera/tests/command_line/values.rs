//! Checks every size, duration and switch in the tables of flags with each spelling.

use std::time::Duration;

use cetera_args::{Command, Invocation};
use cetera_config::flags::table::SECTIONS;
use cetera_config::flags::{Kind, Values};
use cetera_config::{Config, ConsoleMode};
use cetera_formats::{Size, Unit};

use super::store::Store;

const ON: [&str; 10] = ["true", "True", "TRUE", "t", "1", "yes", "Yes", "y", "on", "ON"];
const OFF: [&str; 10] = ["false", "False", "FALSE", "f", "0", "no", "No", "n", "off", "OFF"];
const SECONDS: [(&str, u64); 7] =
    [("2000ms", 2), ("30s", 30), ("5m", 300), ("1h30m", 5_400), ("7d", 604_800), ("1d12h", 129_600), ("0.5d", 43_200)];
const BYTES: [(&str, u64); 7] = [
    ("8GiB", 8 << 30),
    ("512Mi", 512 << 20),
    ("1.5gib", 3 << 29),
    ("2GB", 2_000_000_000),
    ("100 M", 100_000_000),
    ("64KiB", 64 << 10),
    ("7B", 7),
];
const MALFORMED: [&str; 5] = ["maybe", "7dd", "8GiBs", "1,5s", "99999999999999999999d"];

/// What a flag holds. Its values are compared as numbers: 0 or 1, seconds, or a count of the unit.
#[derive(Clone, Copy)]
enum Class {
    Switch,
    Time,
    Count(Unit),
}

/// Checks `read` with each spelling of its class.
fn check(flag: &str, class: Class, read: impl Fn(&str) -> Option<u64>) {
    let mut spellings = match class {
        Class::Switch => [ON.map(|text| (text, 1)), OFF.map(|text| (text, 0))].concat(),
        Class::Time | Class::Count(Unit::Seconds) => SECONDS.to_vec(),
        Class::Count(Unit::Milliseconds) => SECONDS.map(|(text, seconds)| (text, seconds * 1_000)).to_vec(),
        Class::Count(Unit::Years) => vec![("365d", 1), ("17520h", 2)],
        Class::Count(Unit::Bytes) => BYTES.to_vec(),
        Class::Count(Unit::Mebibytes) => BYTES.map(|(text, bytes)| (text, bytes.div_ceil(1 << 20))).to_vec(),
    };
    spellings.extend(matches!(class, Class::Count(_)).then_some(("12", 12)));
    for (text, expected) in spellings {
        assert_eq!(read(text), Some(expected), "--{flag}={text}");
    }
    for text in MALFORMED {
        assert_eq!(read(text), None, "--{flag}={text}");
    }
}

/// Catches a size or duration that is declared as plain text or as a plain number.
fn assert_is_no_quantity(flag: &str) {
    // Two are points in time, and `nested_values` covers the third.
    const EXCEPTIONS: [&str; 3] = ["to-time", "restore-to-time", "auto-compaction-retention"];
    let endings = "bytes size memory-limit ttl time timeout interval duration delay period retention validity -age -ms";
    let is_quantity = endings.split(' ').any(|ending| flag.ends_with(ending));
    assert!(!is_quantity || EXCEPTIONS.contains(&flag), "declare --{flag} as a duration, or give it a unit");
}

#[test]
fn every_server_flag_variable_and_key() {
    let file = tempfile::NamedTempFile::new().unwrap();
    for flag in SECTIONS.iter().flat_map(|section| section.flags) {
        let name = flag.name;
        let class = match (flag.kind, flag.unit) {
            (_, Some(unit)) => Class::Count(unit),
            (Kind::Size, _) => Class::Count(Unit::Bytes),
            (Kind::Duration | Kind::Period, _) => Class::Time,
            (Kind::Bool, _) => Class::Switch,
            (Kind::Choice(choices), _) if choices.contains(&"off") => Class::Switch,
            _ => {
                assert_is_no_quantity(name);
                continue;
            }
        };
        let read = |argument: String, variable: Option<&str>| {
            let (mut values, notes) = (Values::defaults(), &mut Vec::new());
            let variable = variable.map(|it| (format!("ETCD_{}", name.to_uppercase().replace('-', "_")), it.into()));
            values.parse(&[argument.into()], notes).ok()?;
            values.parse_environment(variable.into_iter(), notes).ok()?;
            values.replace_by_file(notes).ok().filter(|()| values.is_set(name))?;
            match flag.kind {
                Kind::Bool => Some(values.bool(name).into()),
                Kind::Choice(_) => Some((!matches!(values.text(name), "off" | "false")).into()),
                Kind::Duration | Kind::Period => Some(values.duration(name).as_secs()),
                Kind::Size => Size::parse(values.text(name)).map(|size| size.0 as u64),
                _ => values.number(name),
            }
        };
        check(name, class, |text| read(format!("--{name}={text}"), None));
        if name == "version" {
            continue;
        }
        check(name, class, |text| read("--".to_owned(), Some(text)));
        for quote in ["", "'"] {
            check(name, class, |text| {
                // The other discovery keys apply only with these two.
                let yaml = format!("discovery-token: a\ndiscovery-endpoints: b\n{name}: {quote}{text}{quote}\n");
                std::fs::write(&file, yaml).unwrap();
                read(format!("--config-file={}", file.path().display()), None)
            });
        }
    }
}

#[test]
fn a_spelling_that_was_ignored_does_not_disable_a_tls_check() {
    let store = Store::start(super::CETERA.as_ref());
    for (text, is_applied) in [("true", true), ("1", true), ("yes", false), ("ON", false), ("tRue", false)] {
        let get = "cetera get k --debug --dial-timeout=50ms --command-timeout=50ms 2>&1 || :";
        let client = store.ok(&format!("ETCDCTL_INSECURE_SKIP_TLS_VERIFY={text} {get}"));
        assert!(client.contains(&format!("SKIP_TLS_VERIFY={}", if is_applied { text } else { "false" })), "{client}");
        let server =
            store.ok(&format!("ETCD_EXPERIMENTAL_PEER_SKIP_CLIENT_SAN_VERIFICATION={text} cetera config show 2>&1"));
        let row = server.lines().find(|line| line.starts_with("peer-skip-client-san-verification")).unwrap();
        assert_eq!(row.ends_with("true"), is_applied, "{row}");
        assert_eq!([client, server].map(|output| output.contains("write `true`")), [!is_applied; 2], "{text}");
    }
}

fn walk(path: &[&'static Command]) {
    use cetera_args::Kind;

    let command = path[path.len() - 1];
    for flag in command.flags.iter().chain(command.persistent) {
        let name = flag.name;
        let class = match (flag.kind, flag.unit) {
            (_, Some(unit)) => Class::Count(unit),
            (Kind::Duration, _) => Class::Time,
            (Kind::Bool, _) => Class::Switch,
            _ => {
                assert_is_no_quantity(name);
                continue;
            }
        };
        check(name, class, |text| {
            let flags = Invocation::parse(path, vec![format!("--{name}={text}").into()]).ok()?.flags;
            match flag.kind {
                Kind::Bool => Some(flags.bool(name).into()),
                Kind::Duration => Some(flags.duration(name).as_secs()),
                Kind::Int | Kind::Uint => Some(flags.uint(name)),
                Kind::Text | Kind::Texts => flags.amount(name)?.try_into().ok(),
            }
        });
    }
    command.children.iter().for_each(|child| walk(&[path, &[child]].concat()));
}

#[test]
fn every_flag_of_every_command() {
    for root in [cetera_ctl::root(), cetera_util::root(), cetera_migrate::root(), cetera_proxy::root()] {
        walk(&[root]);
    }
    #[cfg(feature = "backup")]
    walk(&[cetera_backup::root()]);
}

#[test]
fn nested_values() {
    let read = |line: &str| {
        let arguments: Vec<_> = line.split(' ').map(Into::into).collect();
        Config::read(&arguments, std::iter::empty(), &mut Vec::new()).unwrap()
    };
    let retention = |text| read(&format!("--auto-compaction-retention={text}")).auto_compaction;
    assert_eq!(retention("7d"), retention("168"));
    let tokens = |ttl| read(&format!("--auth-token=jwt,sign-method=HS256,priv-key=k,ttl={ttl}")).tokens;
    assert_eq!(tokens("1d"), tokens("24h"));
    let rotation = |json| read(&format!("--enable-log-rotation --log-outputs=f --log-rotation-config-json={json}"));
    assert_eq!(
        rotation(r#"{"maxsize":"1GiB","maxage":"7d","compress":"on"}"#).log_rotation,
        rotation(r#"{"maxsize":1024,"maxage":7,"compress":true}"#).log_rotation
    );
    read("--feature-gates=CompactHashCheck=on --experimental-bootstrap-defrag-threshold-megabytes=1GiB");
    assert_eq!(read("--console=true").console, ConsoleMode::ReadOnly);
    assert_eq!(read("--auth-token-ttl=1ms").token_ttl, Duration::from_secs(1));
}

#[test]
fn arguments_and_variables_take_units_except_in_etcdctl() {
    let store = Store::start(super::CETERA.as_ref());
    check("lease grant", Class::Count(Unit::Seconds), |text| {
        store.ok(&format!("cetera lease grant {text} || :")).split_once("TTL(")?.1.strip_suffix("s)\n")?.parse().ok()
    });
    store.ok("cetera put k v --ttl=7d; cetera lock l --ttl=1m true; cetera dev --for=7d --help");
    store.reports("ETCDCTL_MAX_REQUEST_BYTES=1KiB cetera put k $(printf %02000d 0)", 1, "1024");
    assert_eq!(store.ok("export ETCDCTL_HEX=yes; cetera get k; etcdctl get k"), "\\x6b\n\\x76\nk\nv\n");
    store.reports("etcdctl lease grant 5m", 128, "strconv.ParseInt");
    store.reports("etcdctl get k --dial-timeout=1d", 1, "unknown unit");
    store.reports("cetera config show --self-signed-cert-validity=30d", 2, "a multiple of 365d");
}

#[test]
fn import_reads_utf16_from_a_file_or_a_pipe() {
    let store = Store::start(super::CETERA.as_ref());
    store.ok("cetera put /k é😀; cetera export / | iconv -f UTF-8 -t UTF-16 >dump");
    for import in ["cetera import dump", "cat dump | cetera import -"] {
        assert!(store.ok(&format!("cetera del /k; {import}; cetera get /k")).ends_with("/k\né😀\n"));
    }
    store.reports("cetera txn <dump", 3, "UTF-16");
}
