//! Tests the argument parser against etcdctl's commands.

use cetera_args::{Invocation, complete, find};

use crate::command::ROOT;

fn args(text: &str) -> Vec<Vec<u8>> {
    text.split_whitespace().map(|a| a.as_bytes().to_vec()).collect()
}

fn called(text: &str) -> Result<Invocation, String> {
    let (path, rest) = find(&ROOT, args(text));
    Invocation::parse(&path, rest)
}

#[test]
fn commands_are_found_among_flags() {
    let names = |text| find(&ROOT, args(text)).0.iter().map(|c| c.name()).collect::<Vec<_>>();
    assert_eq!(names("--endpoints a:1 get x"), ["etcdctl", "get"]);
    assert_eq!(names("--hex get x"), ["etcdctl", "get"]);
    assert_eq!(names("-w json lease --debug grant 5"), ["etcdctl", "lease", "grant"]);
    assert_eq!(names("compact 5"), ["etcdctl", "compaction"]);
    assert_eq!(names("h"), ["etcdctl", "help"]);
    assert_eq!(names("l list"), ["etcdctl"]);
    assert_eq!(names("-- get"), ["etcdctl"]);
}

#[test]
fn flags_are_accepted_in_any_position() {
    let get = called("get a --limit 5 b -w=json --prefix=false --hex").unwrap();
    assert_eq!(get.args, [b"a", b"b"]);
    assert_eq!((get.flags.int("limit"), get.flags.text("write-out")), (5, "json"));
    assert!(!get.flags.bool("prefix") && get.flags.bool("hex") && get.flags.changed("prefix"));
    let watch = called("watch a -- sh -c x").unwrap();
    assert_eq!((watch.args.len(), watch.dash), (4, Some(1)));
    assert_eq!(called("get --endpoints=a,b --endpoints c x").unwrap().flags.texts("endpoints"), ["a", "b", "c"]);
}

#[test]
fn errors_match_cobra() {
    let error = |text| called(text).err().unwrap();
    assert_eq!(error("get --fly x"), "unknown flag: --fly");
    assert_eq!(error("lock a sh -c x"), "unknown shorthand flag: 'c' in -c");
    assert_eq!(error("get -w"), "flag needs an argument: 'w' in -w");
    assert_eq!(error("get --consistency"), "flag needs an argument: --consistency");
    assert_eq!(
        error("get --limit=x a"),
        "invalid argument \"x\" for \"--limit\" flag: strconv.ParseInt: parsing \"x\": invalid syntax"
    );
    assert_eq!(
        error("watch -i=x"),
        "invalid argument \"x\" for \"-i, --interactive\" flag: strconv.ParseBool: parsing \"x\": invalid syntax"
    );
}

fn words(typed: &str) -> Vec<String> {
    let typed = typed.split(' ').map(|word| word.as_bytes().to_vec()).collect();
    let answer = complete(&ROOT, typed);
    answer.lines().map(|line| line.split('\t').next().unwrap_or_default().to_string()).collect()
}

#[test]
fn commands_flags_and_values() {
    assert_eq!(words("us"), ["user", ":4"]);
    assert_eq!(words("user gr"), ["grant-role", ":4"]);
    assert_eq!(words("--endpoints a:1 role gra"), ["grant-permission", ":4"]);
    assert_eq!(words("get --print"), ["--print-value-only", ":4"]);
    assert_eq!(words("get --write-out js"), ["json", ":4"]);
    assert_eq!(words("get -w t"), ["table", ":4"]);
    assert_eq!(words("get --order=D"), ["DESCEND", ":4"]);
    assert_eq!(words("put key val"), [":0"]);
    assert_eq!(words("snapshot save /tm"), [":0"]);
}
