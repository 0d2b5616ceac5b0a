//! Tests quoting, line editing and Ctrl-C at the prompt of `cetera dev`.

use std::path::Path;

use cetera_testbed::etcd::etcd_program;
use rustix::process::{Pid, Signal, kill_process};

use crate::command_line::store::Store;
use crate::command_line::terminal::Terminal;

const DEV: &str = "exec cetera dev --members 1 --port 0";
const PROMPT: &str = "\n> ";

#[test]
fn the_prompt_works_with_cetera() {
    use_prompt(crate::command_line::CETERA.as_ref());
}

#[test]
#[ignore = "needs REAL_ETCD"]
fn the_prompt_works_with_etcd() {
    use_prompt(&etcd_program("etcd"));
}

fn use_prompt(server: &Path) {
    let store = Store::without_server();
    let mut terminal = Terminal::spawn(store.shell(&format!("{DEV} --binary '{}'", server.display())));
    terminal.press("", &[PROMPT]);
    // Ctrl-A moves to the start of the line, and the up arrow recalls the last command.
    terminal.press("put k \"good evening\"\x01ctl \r", &["OK", PROMPT]);
    terminal.press("\x1b[A\r", &["OK", PROMPT]);
    terminal.press("ctl watch k --rev=3\r", &["\ngood evening"]);
    terminal.press("\x03", &[PROMPT]);
    terminal.press("ctl del k\x03", &[PROMPT]);
    terminal.press("ctl txn -i\r", &["compares:"]);
    terminal.press("\rget k\r\r\r", &["\ngood evening", PROMPT]);
    terminal.press("ctl put a 'x\ty'\rctl get a\r", &["\nx\ty", PROMPT]);
    terminal.press("kill 1\rctl lock l --dial-timeout=100ms\r", &["still trying"]);
    terminal.press("\x03", &[PROMPT]);
    terminal.press("\x04", &[]);
    terminal.await_clean_exit();
}

#[test]
fn every_exit_restores_the_terminal() {
    let store = Store::without_server();
    for (keys, expected, needs_signal) in
        [("\x03", "", false), ("sta", "sta", true), ("ctl put k v\rctl watch k --rev=1\r", "PUT", true)]
    {
        let mut terminal = Terminal::spawn(store.shell(DEV));
        terminal.press("", &[PROMPT]);
        terminal.press(keys, &[expected]);
        if needs_signal {
            kill_process(Pid::from_child(&terminal.child), Signal::TERM).expect("the process exists");
        }
        terminal.await_clean_exit();
    }
}

#[test]
fn a_script_line_is_used_whole_or_refused() {
    let lines = r#"# A comment\nctl put k "a b"\r\nctl put k "c\nctl put k c #d\nctl put k \xff\nctl get k\nquit"#;
    let (out, errors) = Store::without_server().run(&format!("printf '{lines}' | {DEV}"), 1);
    assert!(out.ends_with(".\nOK\nk\na b\n"), "{out}");
    assert!(["unclosed quote", "starts with #", "not UTF-8"].iter().all(|text| errors.contains(text)), "{errors}");
}

#[test]
fn client_commands_need_no_prefix() {
    let lines = "put k v\ncetera get k\netcdctl get k\n--hex get k\ndelete k\nkil 1\nwait 5\nquit";
    let (out, errors) = Store::without_server().run(&format!("{DEV} <<<'{lines}'"), 1);
    assert!(out.ends_with(".\nOK\nk\nv\nk\nv\n\\x6b\n\\x76\n"), "{out}");
    for expected in ["did you mean `del`?", "did you mean `kill`?", "wait takes no arguments"] {
        assert!(errors.contains(expected), "{errors}");
    }
}
