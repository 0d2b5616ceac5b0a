//! Tests `edit`, `put --ttl` and `del --dry-run`.

use crate::store::Store;

with_both_servers!(
    edit_changes_only_the_value,
    edit_never_loses_work,
    a_ttl_leaks_no_lease,
    a_dry_run_matches_the_deletion
);

/// Returns a script that edits the key `k`. The `editor` is a script that gets the file as `$0`.
fn edit(editor: &str) -> String {
    format!(r#"SCRIPT='{editor}' EDITOR='sh -ec "$SCRIPT"' cetera edit k"#)
}

fn edit_changes_only_the_value(store: &Store) {
    let pair = || store.json("cetera get k")["kvs"][0].clone();
    store.reports(&edit("true"), 0, "No changes");
    assert!(pair().is_null());
    assert_eq!(store.ok(&edit("stat -c %a $0 ${0%/*}; echo new >$0")), "600\n700\nOK\n");
    assert_eq!(store.ok("cetera get k"), "k\nnew\n");
    store.reports(&edit(r#"printf "\357\273\277new\r\n" >$0"#), 0, "No changes");
    store.ok("echo old | cetera put k --ttl=600");
    let lease = pair()["lease"].as_i64().expect("a lease");
    store.proxy().ok("EDITOR='sed -i s/old/new/' cetera edit k");
    assert_eq!((store.ok("cetera get k"), pair()["lease"].as_i64()), ("k\nnew\n\n".into(), Some(lease)));
    store.ok(r"printf '\0' | cetera put k");
    store.reports(&edit("true"), 1, "--binary");
    store.ok(&(edit("echo >>$0") + " --binary"));
    assert_eq!(store.ok("cetera get k"), "k\n\0\n\n");
    assert!(!store.ok("ls").contains("cetera-edit"));
}

fn edit_never_loses_work(store: &Store) {
    for (meanwhile, reason, stored) in [
        ("cetera put k created", "while you were editing", "k\ncreated\n"),
        ("cetera put k theirs", "while you were editing", "k\ntheirs\n"),
        ("exit 3", "exit status 3", "k\ntheirs\n"),
        ("yes | head -c 1800000 >>$0", "too large", "k\ntheirs\n"),
        ("cetera del k", "while you were editing", ""),
    ] {
        let (_, error) = store.run(&edit(&format!("echo mine >$0; {meanwhile}")), 1);
        let (_, path) = error.trim().split_once("your edit is in ").expect("the file is named");
        assert!(error.contains(reason), "{error}");
        assert!(std::fs::read(path).expect("the file is kept").starts_with(b"mine\n"));
        assert_eq!(store.ok("cetera get k"), stored);
    }
}

fn a_ttl_leaks_no_lease(store: &Store) {
    for flags in ["--ttl=0", "--ttl=-5", "--ttl=", "--ttl=soon", "--ttl=9 --lease=1", "--ttl=9 --ignore-lease"] {
        store.reports(&format!("cetera put k v {flags}"), 128, "--ttl");
    }
    store.reports("cetera put k --ignore-value --ttl=600", 1, "key not found");
    store.reports("head -c 3000000 /dev/zero | cetera put k --ttl=600", 1, "larger than max");
    store.reports(r"printf '\nput k v --ttl=9\n\n\n' | cetera txn", 3, "--ttl");
    store.restrict();
    store.reports("cetera put k v --ttl=600 --user=ann:pw", 1, "permission denied");
    store.ok("cetera auth disable --user=root:pw");
    assert_eq!(store.ok("cetera lease list; cetera put k v --ttl=10m"), "found 0 leases\nOK\n");
    let lease = store.ok("cetera lease timetolive --keys $(cetera lease list | tail -n 1)");
    assert!(lease.contains("TTL(600s)") && lease.contains("keys([k])"), "{lease}");
}

fn a_dry_run_matches_the_deletion(store: &Store) {
    for range in ["a", "none", "a --prefix", "b --from-key", "a b --range", "b a --range", "'' --prefix"] {
        store.put_keys("a a{100..200} b c");
        let preview = store.reports(&format!("cetera del {range} --prev-kv --dry-run"), 0, "would delete");
        assert_eq!(preview, store.ok(&format!("cetera del {range} --prev-kv")), "{range}");
    }
    store.put_keys("a b c");
    store.reports(r"printf '\ndel b\ndel a --dry-run\n\n\n' | cetera txn", 3, "--dry-run");
    assert_eq!(store.run("cetera del a c --dry-run", 0), ("2\na\nb\n".into(), "Dry run: would delete 2 keys\n".into()));
    assert_eq!(store.json("cetera del '' --from-key --dry-run")["deleted"], 3);
}
