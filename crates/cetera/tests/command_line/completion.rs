//! Tests key completion, directly and in each shell.

use cetera_testbed::wait::eventually;
use rustix::process::Signal;

use crate::command_line::store::Store;
use crate::command_line::terminal::Terminal;

with_both_servers!(keys_are_completed_quietly, bash_completes_keys);

fn keys_are_completed_quietly(store: &Store) {
    store.put_keys(r"/app/a /app/db/x '/app/$(id)' '/app/\n' '/app/\xff'");
    let (found, none) = (("/app/a\t\n/app/db/\t\n:6\n".into(), String::new()), (":4\n".into(), String::new()));
    // Completion gives up after a second, which a busy machine can exceed.
    let finds = |store: &Store, script: &str| {
        eventually(script, || {
            let output = store.run(script, 0);
            assert!(output == found || output == none, "{script}: {output:?}");
            (output == found).then_some(()).ok_or("no keys")
        });
    };
    for command in ["etcdctl __complete get", "cetera __complete ctl del --prefix", "cetera __complete ls"] {
        finds(store, &format!("{command} /app/"));
    }
    let elsewhere = Store::without_server();
    assert_eq!(elsewhere.run("etcdctl __complete get /app/", 0), none);
    for flag in ["$AT", "'$AT'"] {
        let script = format!("export AT={}; etcdctl __complete --endpoints {flag} get /app/", store.endpoint);
        finds(&elsewhere, &script);
    }
    store.restrict();
    finds(store, "ETCDCTL_USER=ann:pw etcdctl __complete get /app/");
    assert_eq!(store.run("ETCDCTL_USER=ann etcdctl __complete get /app/", 0), none);
    store.server.as_ref().expect("a server").signal(Signal::STOP.as_raw());
    assert_eq!(store.run("etcdctl __complete get --command-timeout=1h /app/", 0), none);
}

fn bash_completes_keys(store: &Store) {
    let setup = "source <(cetera completion bash); source <(etcdctl completion bash); PS1=ready$((1))";
    complete_in(store, "bash --norc", setup);
}

#[test]
#[ignore = "needs zsh: run ./scripts/test --long"]
fn zsh_completes_keys() {
    let setup =
        "autoload compinit; compinit -uD; source <(cetera completion zsh; etcdctl completion zsh); PS1=ready$((1))";
    complete_in(&Store::start(crate::command_line::CETERA.as_ref()), "zsh -f", setup);
}

#[test]
#[ignore = "needs fish: run ./scripts/test --long"]
fn fish_completes_keys() {
    let setup =
        "cetera completion fish | source; etcdctl completion fish | source; function fish_prompt; echo ready''1; end";
    complete_in(&Store::start(crate::command_line::CETERA.as_ref()), "fish --no-config", setup);
}

fn complete_in(store: &Store, shell: &str, setup: &str) {
    let mut terminal = Terminal::spawn(store.shell(&format!("exec {shell}")));
    terminal.press(&format!("{setup}\n"), &["ready1"]);
    let cases = [
        ("/app/db/host", "cetera ct\tge\t/a\t\t\t"),
        ("/b c/d e", "etcdctl get /b\t\t"),
        ("/c d", "cetera get '/c \t"),
        ("/d e", "cetera get \"/d\t"),
        ("/e$(touch x)`touch x`;'\"\\!x/k*", "cetera get /e\t\t"),
        ("user:1=a@bc", "cetera get --write-out=si\tuser:1=a@b\t"),
        (":4x", "cetera get :\t"),
        ("日本語", "cetera get 日\t"),
    ];
    for (number, (key, typed)) in cases.into_iter().enumerate() {
        store.ok(&format!("cetera put {} value{number}", shlex::try_quote(key).expect("no NUL")));
        terminal.press(&format!("{typed}\n"), &[&format!("value{number}"), "ready1"]);
    }
    store.ok("test ! -e x");
}
