//! Tests `ls`, `history` and the tables.

use serde_json::json;

use crate::command_line::store::Store;

with_both_servers!(
    ls_lists_folders,
    ls_pages_at_one_revision,
    ls_misses_nothing_in_a_large_range,
    history_spans_deletions_and_compactions,
    tables_escape_and_align
);

#[test]
fn du_quotes_names_and_reads_every_page() {
    let store = Store::start(crate::command_line::CETERA.as_ref());
    store.put_keys(r"'a/\x1b[2J\n\u009b\u202e/k' b/{10..21}$(printf %0100000d 0)/k");
    for format in ["simple", "table"] {
        let out = store.ok(&format!("cetera du a/ -w {format}"));
        assert!(out.contains(r#" "a/\x1b[2J\n\u009b\u202e/""#), "{out}");
    }
    // These names exceed the size of a page.
    assert_eq!(store.json("cetera du b/")["folders"].as_array().map(Vec::len), Some(12));
}

#[test]
fn a_tree_shows_the_rest_of_a_deep_key_as_one_name() {
    let (store, key) = (Store::start(crate::command_line::CETERA.as_ref()), "b/".repeat(100) + "k");
    store.put_keys(&key);
    let tree = store.ok("cetera ls --tree");
    assert_eq!((tree.lines().count(), tree.replace([' ', '\n'], "")), (64 + 1, key));
}

/// T-32.
fn ls_lists_folders(store: &Store) {
    assert_eq!(store.json("cetera ls")["entries"], json!([]));
    store.put_keys(r"/app /app/a /app/db /app/db/host /app/db/x/y /apple top u::1 'z/\x1b[2J\n' 'z/\xff/k'");
    assert_eq!(store.ok("cetera ls"), "/app\n/app/\n/apple\ntop\nu::1\nz/\n");
    assert_eq!(store.ok("cetera ls /"), "/app\n/app/\n/apple\n");
    assert_eq!(store.proxy().ok("cetera ls /app"), "/app\n/app/a\n/app/db\n/app/db/\n");
    assert_eq!(store.ok("cetera ls -r /app/db/"), "/app/db/host\n/app/db/x/y\n");
    assert_eq!(store.ok("cetera ls --tree /app/"), "/app/\n  a\n  db\n  db/\n    host\n    x/\n      y\n");
    assert_eq!(store.ok("cetera ls --tree --depth=2 /app/"), "/app/\n  a\n  db\n  db/\n    host\n    x/\n");
    assert_eq!(store.ok("cetera ls u --delimiter=::"), "u::1\n");
    assert_eq!(store.ok("cetera ls z"), "\"z/\\x1b[2J\\n\"\n\"z/\\xff/\"\n");
    assert_eq!(store.json("cetera ls z")["entries"][1], json!({"key": "ei//Lw==", "folder": true}));
    assert_eq!(store.reports("cetera ls /app --rev=1", 0, "no key starts with"), "");
    store.restrict();
    assert_eq!(store.run("cetera ls /app --user=ann:pw", 0), ("/app/a\n/app/db\n/app/db/\n".into(), String::new()));
    store.reports("cetera ls --user=ann:pw", 1, "name a folder");
}

fn ls_pages_at_one_revision(store: &Store) {
    for folder in ["a", "b", "c"] {
        store.put_keys(&format!("/{folder}/{{100..220}}{} /{folder}0", "x".repeat(2_000)));
    }
    assert_eq!(store.ok("cetera ls /"), "/a/\n/a0\n/b/\n/b0\n/c/\n/c0\n");
    // The first page overfills the pipe, so the later ones are read after the deletion.
    assert_eq!(store.ok("cetera ls -r | { read -r; cetera del /c --prefix; wc -l; }"), "122\n365\n");
}

fn ls_misses_nothing_in_a_large_range(store: &Store) {
    store.ok(r#"printf '{"key":"%s","value":""}\n' /{1..70}/{1..70} /{1..200} z | cetera import -"#);
    for (command, keys) in [("ls", "/{1..70}/ /{1..200} z"), ("ls -r /", "/{1..70}/{1..70} /{1..200}")] {
        assert_eq!(store.ok(&format!("cetera {command}")), store.ok(&format!(r"printf '%s\n' {keys} | sort")));
    }
}

fn history_spans_deletions_and_compactions(store: &Store) {
    assert_eq!(store.reports("cetera history k", 0, "found no changes"), "");
    store.ok(r"cetera put k a; cetera put k $'b\e\n'; cetera del k; cetera put k c; cetera put other x");
    let all = "2 PUT a\n3 PUT \"b\\x1b\\n\"\n4 DELETE\n5 PUT c\n";
    assert_eq!(store.run("cetera history k", 0), (all.into(), String::new()));
    assert_eq!(store.ok("cetera history k --limit=2"), "4 DELETE\n5 PUT c\n");
    assert_eq!(store.ok("cetera history k --rev=5; cetera history k --rev=99"), "5 PUT c\n");
    store.ok("cetera del k; cetera put last x");
    assert_eq!(store.run("cetera history k", 0), (format!("{all}7 DELETE\n"), String::new()));
    for revision in [5, 6] {
        store.ok(&format!("cetera compaction --physical {revision}"));
        assert_eq!(store.reports("cetera history k", 0, "has been compacted"), "5 PUT c\n7 DELETE\n");
    }
    assert_eq!(store.proxy().ok("cetera history k --command-timeout=2s"), "5 PUT c\n7 DELETE\n");
    let history = store.json("cetera history k");
    assert_eq!((&history["events"][1]["type"], &history["compact_revision"]), (&json!("DELETE"), &json!(6)));
    store.ok("cetera compaction --physical 8");
    assert_eq!(store.ok("cetera history k; cetera history other"), "6 PUT x\n");
    store.ok("cetera put /app/k a; cetera del /app/k; cetera put last y");
    store.restrict();
    assert_eq!(store.ok("cetera history /app/k --user=ann:pw"), "9 PUT a\n10 DELETE\n");
    store.reports("cetera history k --user=ann:pw", 1, "permission denied");
}

fn tables_escape_and_align(store: &Store) {
    store.ok(r"cetera put k/日本 $'\e[2J\n'; cetera put k/large $(printf %070000d 0); cetera put l v --ttl=600");
    let table = store.ok("cetera get k/ --prefix -w table");
    assert!(table.contains(r#"│ k/日本  │ 2          │ 2       │ 1       │       │ "\x1b[2J\n" │"#), "{table}");
    assert!(table.contains(&"0".repeat(70_000)));
    assert!(store.ok("cetera get l -w table --hex").contains(r"│ \x6c │"));
    let (id, table) = (store.ok("cetera lease list | tail -n 1"), store.ok("cetera lease list -w table"));
    assert!(table.contains(&format!("│ {} │        600s │", id.trim())) && table.contains("s │    1 │"), "{table}");
}
