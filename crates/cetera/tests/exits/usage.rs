//! Tests the help output, usage errors, and the log line with the web console's URL.

use std::ffi::OsStr;
use std::os::unix::ffi::OsStrExt as _;
use std::os::unix::process::CommandExt as _;
use std::process::Command;

use cetera_config::flags::table::SECTIONS;
use cetera_testbed::Member;

use super::CETERA;

/// Runs the binary under the program name `name`. Returns its exit code, stdout and stderr.
fn run(name: &str, flag: &str) -> (Option<i32>, String, String) {
    let output = Command::new(CETERA).arg0(name).arg(flag).output().expect("the binary runs");
    let text = |bytes| String::from_utf8(bytes).expect("UTF-8");
    (output.status.code(), text(output.stdout), text(output.stderr))
}

#[test]
fn help_fits_80_columns_and_lists_every_command() {
    for flag in ["--help", "-h"] {
        let (code, help, _) = run("cetera", flag);
        assert_eq!(code, Some(0));
        assert!(help.lines().all(|line| line.len() <= 80), "{help}");
        for word in ["ctl", "util", "backup", "migrate", "dev", "config", "gateway", "grpc-proxy", "--help-all"] {
            assert!(help.contains(&format!("\n  {word} ")), "{word}");
        }
    }
}

#[test]
fn help_all_and_etcd_help_list_every_flag() {
    for (name, argument) in [("cetera", "--help-all"), ("/usr/bin/etcd", "--help"), ("etcd", "-h")] {
        let (code, help, _) = run(name, argument);
        assert_eq!(code, Some(0));
        for flag in SECTIONS.iter().flat_map(|section| section.flags) {
            assert!(help.contains(&format!("\n  --{} '{}'\n", flag.name, flag.default)), "{name}: {}", flag.name);
        }
        assert_eq!(help.contains("Key commands:"), name == "cetera");
    }
}

#[test]
fn a_usage_error_says_how_to_list_the_flags() {
    for (name, start, hint) in [
        ("cetera", "Error: flag provided but not defined: -nope", "\nHint: `cetera --help-all`"),
        ("etcd", "flag provided but not defined: -nope\nUsage:\n\n  etcd [flags]\n", "  etcd -h | --help\n"),
    ] {
        let (code, _, error) = run(name, "--nope");
        assert_eq!(code, Some(2));
        assert!(error.starts_with(start), "{error}");
        assert!(error.contains(hint), "{error}");
    }
}

#[test]
fn the_console_url_is_logged_once_without_a_terminal() {
    for (flag, expected) in [("--console=auto", 1), ("--console=off", 0)] {
        let server = Member::alone(CETERA, "m", &[flag]);
        server.start();
        // This line follows the console's.
        server.await_log("serving client traffic");
        let log = server.log();
        let line = format!(r#""msg":"web console is available","url":"http://{}/ui/"}}"#, server.address());
        assert_eq!((log.matches(&line).count(), log.matches("/ui/").count()), (expected, expected), "{log}");
    }
}

#[test]
fn a_data_directory_variable_that_is_not_utf8_fails_startup() {
    let (dir, value) = (tempfile::tempdir().expect("a directory"), OsStr::from_bytes(b"d\xff"));
    let output = Command::new(CETERA).current_dir(&dir).env("ETCD_DATA_DIR", value).output().expect("the binary runs");
    assert_eq!(output.status.code(), Some(1));
    assert!(String::from_utf8_lossy(&output.stderr).contains("ETCD_DATA_DIR is not valid UTF-8"));
}
