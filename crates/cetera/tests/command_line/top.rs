//! Tests how `top` uses and restores the terminal.

use super::store::Store;
use super::terminal::Terminal;

const FOOTER: &str = "Press q to quit.";

#[test]
fn q_quits_without_waiting_for_a_refresh() {
    let store = Store::start(super::CETERA.as_ref());
    let mut terminal = Terminal::spawn(store.shell("cetera top --interval=1h"));
    terminal.press("", &[FOOTER]);
    terminal.press("xq", &[]);
    terminal.await_clean_exit();
}

#[test]
fn a_signal_restores_the_terminal() {
    let store = Store::start(super::CETERA.as_ref());
    let mut terminal = Terminal::spawn(store.shell("sh -c 'echo $$ >pid; exec cetera top' || [ $? = 143 ]"));
    terminal.press("", &[FOOTER]);
    store.ok("kill $(cat pid)");
    terminal.await_clean_exit();
}
