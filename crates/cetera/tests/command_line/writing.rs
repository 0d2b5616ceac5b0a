//! Tests `edit`, `put --ttl`, and the flags that `del` adds to etcdctl's.

use crate::command_line::store::Store;

with_both_servers!(
    edit_changes_only_the_value,
    edit_never_loses_work,
    edit_reopens_broken_json,
    edit_refuses_broken_json,
    an_empty_file_cancels_an_edit,
    a_ttl_leaks_no_lease,
    a_dry_run_matches_the_deletion,
    a_deletion_in_parts_selects_the_same_keys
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

fn edit_reopens_broken_json(store: &Store) {
    let value = || store.ok("cetera get k --print-value-only");
    store.ok(r"printf '[\n1\n]' | cetera put k");
    // The second run shows the error, and saves the correction as a Windows editor would.
    let editor = r#"if grep Invalid $0; then sed -i "s/2,/2/; s/$/\r/; 1s/^/\xef\xbb\xbf/" $0; echo >>$0
                    else sed -i s/1/2,/ $0; fi"#;
    let out = store.ok(&edit(editor));
    assert_eq!(out, "# cetera: Not saved. Invalid JSON: trailing comma at line 6, column 1.\nOK\n");
    assert_eq!(value(), "[\r\n2\r\n]\n");
    store.reports(&edit("if grep -q Invalid $0; then sed -i s/2,/2/ $0; else sed -i s/2/2,/ $0; fi"), 0, "No changes");
    // Only an object or an array has to stay JSON.
    store.ok(&format!("cetera put k 30; {}", edit("echo 30s >$0")));
    assert_eq!(value(), "30s\n");
    assert!(!store.ok("ls").contains("cetera-edit"));
}

fn edit_refuses_broken_json(store: &Store) {
    store.ok("cetera put k [1]");
    let mut path = String::new();
    for (editor, reason, kept) in [
        ("printf x >>$0", "trailing characters", "[1]xxxxxxxxxx"),
        ("grep -q Invalid $0 || printf \"# mine\\n[2]\" >$0", "at line 1, column 1", "# mine\n[2]"),
        ("if grep -q Invalid $0; then exit 3; fi; printf [2 >$0", "exit status 3", "[2"),
        ("sed -i s/1]/2,]/ $0", "trailing comma at line 1, column 4", "[2,]"),
    ] {
        let (_, error) = store.run(&edit(editor), 1);
        path = error.trim().split_once("your edit is in ").expect("the file is named").1.to_owned();
        assert!(error.contains(reason), "{error}");
        assert_eq!(store.ok(&format!("stat -c %a {path}; cat {path}")), format!("600\n{kept}"));
        assert_eq!(store.ok("cetera get k"), "k\n[1]\n");
    }
    assert_eq!(store.ok(&format!("EDITOR='cp {path}' cetera edit --force k; cetera get k")), "OK\nk\n[2,]\n");
}

fn an_empty_file_cancels_an_edit(store: &Store) {
    store.ok("cetera put k [1]");
    for script in [
        edit(": >$0"),
        edit(": >$0") + " --binary",
        edit(r#"printf "\357\273\277 \r\n\r\n" >$0"#),
        edit("if grep -q Invalid $0; then sed -i /^x/d $0; else echo x >$0; fi"),
    ] {
        assert_eq!(store.reports(&format!("{script}; cetera get k"), 0, "Edit canceled"), "k\n[1]\n");
    }
    assert!(!store.ok("ls").contains("cetera-edit"));
    assert_eq!(store.ok(&(edit(": >$0") + " --force; cetera get k")), "OK\nk\n\n");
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

fn a_deletion_in_parts_selects_the_same_keys(store: &Store) {
    for range in ["a", "none", "a --prefix", "b --from-key", "a b --range", "b a --range", "'' --prefix"] {
        let [whole, parts] = ["", "--in-parts"].map(|flag| {
            store.put_keys("a a{1..3} b c");
            store.ok(&format!("cetera del {range} {flag}; cetera get '' --prefix --keys-only"))
        });
        assert_eq!(whole, parts, "{range}");
    }
    store.put_keys("a b c");
    store.reports(r"printf '\ndel a --in-parts\n\n\n' | cetera txn", 3, "--in-parts");
    store.reports("cetera del a --in-parts --prev-kv", 128, "--prev-kv");
    store.reports("cetera del --hex-keys --prefix 6", 128, "hexadecimal");
    store.reports("cetera del a --in-parts --dry-run", 0, "would delete 1 key");
    assert_eq!(store.ok("cetera del --hex-keys --range 61 6200"), "2\n");
}
