//! Runs command-line clients against members.

use std::process::Command;

use cetera_testbed::Member;
use cetera_testbed::shell::run;
use cetera_testbed::wait::eventually;

use crate::programs::Implementation::Cetera;

/// Runs `cetera ctl` once, without a login. Returns its standard output, or all of its output if it fails.
pub(crate) fn ctl(endpoints: &str, arguments: &[&str]) -> Result<String, String> {
    let flags = ["ctl", "--command-timeout=30s", "--endpoints", endpoints];
    run(Command::new(Cetera.program()).args(flags).args(arguments))
}

/// Commands for one member, which log in as its user.
pub(crate) trait Ctl {
    /// Runs `cetera ctl` once.
    fn ctl(&self, arguments: &[&str]) -> Result<String, String>;

    /// Runs the stock `etcdctl` once.
    #[cfg(target_os = "linux")]
    fn etcdctl(&self, arguments: &[&str]) -> Result<String, String>;

    /// Runs a command that must succeed at the first attempt.
    #[track_caller]
    fn ok(&self, arguments: &[&str]) -> String {
        self.ctl(arguments).expect("the command succeeds")
    }

    /// Works like [`Ctl::ok`] on words that are separated by spaces, and returns the output in the same form.
    #[track_caller]
    fn line(&self, line: &str) -> String {
        self.ok(&line.split(' ').collect::<Vec<_>>()).split_whitespace().collect::<Vec<_>>().join(" ")
    }

    /// Reads a value linearizably.
    #[track_caller]
    fn value(&self, key: &str) -> String {
        self.ok(&["get", key, "--print-value-only"]).trim().to_owned()
    }

    /// Polls a read-only command until `wanted` accepts its output.
    #[track_caller]
    fn await_output(&self, arguments: &[&str], wanted: impl Fn(&str) -> bool) -> String {
        eventually(&format!("the output of {arguments:?}"), || {
            self.ctl(arguments).and_then(|output| if wanted(&output) { Ok(output) } else { Err(output) })
        })
    }
}

impl Ctl for Member {
    fn ctl(&self, arguments: &[&str]) -> Result<String, String> {
        run(Command::new(Cetera.program()).arg("ctl").args(client_flags(self)).args(arguments))
    }

    #[cfg(target_os = "linux")]
    fn etcdctl(&self, arguments: &[&str]) -> Result<String, String> {
        run(Command::new(cetera_testbed::etcd::etcd_program("etcdctl")).args(client_flags(self)).args(arguments))
    }
}

fn client_flags(member: &Member) -> Vec<String> {
    let mut flags = vec![format!("--endpoints={}", member.launch.address()), "--command-timeout=30s".to_owned()];
    if let Some((name, password)) = &member.user {
        flags.extend([format!("--user={name}:{password}"), "--dial-timeout=30s".to_owned()]);
    }
    flags
}
