//! Tests the writer thread. The logger is global, so this test has its own process.

use std::sync::mpsc;

use cetera_log::{self as log, Format, Level};

#[test]
fn a_blocked_output_blocks_no_caller_and_a_panic_flushes_the_queue() {
    const LINES: u64 = 40;
    let (unblock, blocked) = mpsc::channel::<()>();
    let (output, written) = mpsc::channel();
    log::hand_to(Level::Info, Format::Json, move |line| {
        let _ = blocked.recv();
        let _ = output.send(line.to_owned());
    });
    log::write_in_background().expect("a writer thread");
    let message = "x".repeat(64 << 10);
    for number in 0..LINES {
        log::info!(&message, "number" = number);
    }
    log::fatal!("last");
    drop(unblock);
    std::panic::catch_unwind(|| panic!("expected")).expect_err("a panic");

    let lines: Vec<String> = written.try_iter().collect();
    let (last, lines) = lines.split_last().expect("some lines");
    assert!(last.contains(r#""msg":"last""#));
    let (mut next, mut dropped) = (0, 0);
    for line in lines {
        let line: serde_json::Value = serde_json::from_str(line).expect("JSON");
        if let Some(count) = line["dropped"].as_u64() {
            (next, dropped) = (next + count, dropped + count);
        } else {
            assert_eq!(line["number"].as_u64(), Some(next));
            next += 1;
        }
    }
    assert!(dropped > 0);
    assert_eq!((next, dropped), (LINES, log::dropped_lines()));
}
