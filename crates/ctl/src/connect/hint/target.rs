//! Describes the cluster that a request went to, and writes commands that reach the same cluster.

use cetera_args::{Invocation, Kind};
use cetera_formats::shell_word;

use crate::connect::Config;
use crate::program::as_typed;

/// The connection flags that a suggested command repeats. None of them holds a secret.
const REPEATED_FLAGS: [&str; 8] = [
    "cacert",
    "cert",
    "key",
    "insecure-transport",
    "insecure-skip-tls-verify",
    "discovery-srv",
    "discovery-srv-name",
    "insecure-discovery",
];

#[derive(Clone)]
pub(crate) struct Target {
    /// The command line, without the values of environment variables, which a suggested command inherits.
    pub(super) invocation: Invocation,
    pub(super) config: Config,
    pub(crate) endpoints: Vec<String>,
}

impl Target {
    pub(super) fn new(invocation: &Invocation, config: &Config, endpoints: &[String]) -> Target {
        Target { invocation: invocation.clone(), config: config.clone(), endpoints: endpoints.to_vec() }
    }

    /// Returns the target for one `endpoint` that has the settings `config`.
    pub(crate) fn at(self, endpoint: &str, config: &Config) -> Target {
        Target { config: config.clone(), endpoints: vec![crate::connect::masked(endpoint.to_owned())], ..self }
    }

    /// Returns the name of the top-level command.
    pub(super) fn name(&self) -> &'static str {
        self.invocation.path.get(1).map_or("", |command| command.name())
    }

    /// Returns whether this is the destination of `make-mirror`.
    pub(super) fn is_destination(&self) -> bool {
        self.config.tls_flag_prefix != "--"
    }

    /// Returns the flag that sets `name` for this cluster, such as `--user` or `--dest-user`.
    pub(super) fn flag(&self, name: &str) -> String {
        format!("{}{name}", self.config.tls_flag_prefix)
    }

    pub(super) fn user(&self) -> Option<&str> {
        self.config.user.as_ref().map(|(name, _)| name.as_str())
    }

    /// Returns an indented line that runs `words` against this cluster. See [`Target::command_with`].
    pub(super) fn command(&self, words: &str) -> String {
        self.command_with(words, &[])
    }

    /// Adds quoted `arguments` to the line. If the user logged in, it logs in as root, and prompts for the password.
    pub(super) fn command_with(&self, words: &str, arguments: &[&[u8]]) -> String {
        let given = &self.invocation.flags;
        let mut flags = String::new();
        // A variable may have been set for one command only, and the suggestion must not reach another cluster.
        let is_from_environment = ["endpoints", "discovery-srv"].into_iter().any(|name| variable(name).is_some());
        if given.changed("endpoints") || is_from_environment || self.is_destination() {
            flags += &format!(" --endpoints={}", shell_word(self.endpoints.join(",").as_bytes()));
        }
        for name in REPEATED_FLAGS {
            match given.find(&self.flag(name)[2..]).filter(|flag| given.changed(flag.name)) {
                Some(flag) if flag.kind == Kind::Bool => flags += &format!(" --{name}={}", given.bool(flag.name)),
                Some(flag) => flags += &format!(" --{name}={}", shell_word(given.text(flag.name).as_bytes())),
                None => {}
            }
        }
        let is_other_user = self.user().is_some_and(|user| user != "root");
        let has_login_flag = given.changed(&self.flag("user")[2..]) || given.changed("auth-jwt-token");
        let logs_in = is_other_user || has_login_flag;
        if logs_in {
            flags += " --user=root";
        }
        let unwanted = match (self.is_destination(), is_other_user) {
            (true, _) => [&REPEATED_FLAGS[..], &["user", "password", "auth-jwt-token"]].concat(),
            (false, true) => vec!["discovery-srv", "password"],
            (false, false) => vec!["discovery-srv"],
        };
        let unset: Vec<_> = unwanted.into_iter().filter_map(variable).collect();
        let start = if unset.is_empty() { String::new() } else { format!("env -u {} ", unset.join(" -u ")) };
        let command = as_typed(&format!("{start}cetera {words}"));
        let quoted: String = arguments.iter().map(|word| format!(" {}", shell_word(word))).collect();
        match arguments.iter().any(|word| word.starts_with(b"-")) {
            true => format!("\n  {command}{flags} --{quoted}"),
            false => format!("\n  {command}{quoted}{flags}"),
        }
    }
}

/// Returns the name of a flag's environment variable, if that is set.
fn variable(flag: &str) -> Option<String> {
    Some(format!("ETCDCTL_{}", flag.to_uppercase().replace('-', "_"))).filter(|name| std::env::var_os(name).is_some())
}
