//! Tests ignored and oversized input.

use crate::command_line::store::Store;

with_both_servers!(ignored_input_causes_a_warning, oversized_input_is_refused);

/// T-33.
fn ignored_input_causes_a_warning(store: &Store) {
    assert_eq!(store.run("etcdctl put k good evening", 0), ("OK\n".to_owned(), String::new()));
    assert_eq!(store.reports("cetera put k good evening; cetera get k", 0, "\"evening\""), "OK\nk\ngood\n");
    for (script, code, ignored) in [
        (r"cetera get a b $'\e'", 0, r#""\x1b""#),
        ("cetera put k -h", 0, "the arguments"),
        ("cetera lease list x", 0, "\"x\""),
        ("cetera member list x", 0, "\"x\""),
        ("cetera endpoint status x", 0, "\"x\""),
        ("cetera util version x", 0, "\"x\""),
        ("cetera role add r; cetera role grant-permission r read a b x", 0, "\"x\""),
        ("cetera user add u --no-password --new-user-password=x", 0, "--new-user-password"),
        ("cetera get k --password=x", 0, "--password"),
        ("ETCDCTL_COMMAND_TIMEOUT=10 cetera get k", 0, "ETCDCTL_COMMAND_TIMEOUT"),
        (r"cetera txn <<<$'\nput k v x\n'", 0, "\"x\""),
        (r#"cetera txn <<<$'\nput k "v\n'"#, 0, "a quote"),
        (r#"cetera txn <<<$'mod("k") > "0" x\n\n'"#, 0, "\"x\""),
        (r"cetera txn <<<$'\n\n\nput k v'", 0, "\"put k v\""),
        ("cetera watch -i <<<'watch a b c'", 3, "\"b c\""),
        ("cetera watch -i <<<'progress x'", 3, "\"x\""),
        ("cetera watch -i x", 3, "\"x\""),
        ("cetera watch -i --prefix", 3, "--prefix"),
    ] {
        store.reports(script, code, &format!("Warning: ignoring {ignored}"));
    }
    assert_eq!(store.run(r#"cetera put k 'a b'; cetera txn <<<$'\nput k "a b"\n\n\n\n'"#, 0).1, "");
    // The rest of the transaction must not become the value.
    store.reports(r"cetera txn <<<$'\nput k\n\nget k\n'", 128, "put command needs");
}

/// T-34.
fn oversized_input_is_refused(store: &Store) {
    for (script, code) in [
        ("cetera txn </dev/zero", 3),
        ("{ echo; yes put k v; } | cetera txn", 3),
        ("cetera watch -i </dev/zero", 3),
        ("cetera put k </dev/zero", 1),
        ("cetera get k --user=ann </dev/zero", 1),
    ] {
        store.reports(script, code, "too large");
    }
    assert_eq!(store.ok(r"printf '\nput k %01000000d\n\n' 0 | cetera txn"), "SUCCESS\n\nOK\n");
}
