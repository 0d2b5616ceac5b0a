//! Runs a member's flags through Cetera's configuration parser, and reports those that it rejects or ignores.
//!
//! Findings name flags but never repeat a rejected value or a stray argument, which may be a secret.

use std::ffi::OsString;

use cetera_config::Config;
use cetera_config::flags::{Effect, Note, Stop, Values};
use cetera_formats::parse_unsigned_duration;
use cetera_state::auth::token_options::TokenOptions;
use serde_json::Value;

use crate::findings::Findings;
use crate::findings::Severity::{self, Blocker, Unchecked, Warning};

const V2_FLAGS: [&str; 5] = ["enable-v2", "experimental-enable-v2v3", "proxy", "discovery", "discovery-proxy"];

pub(super) const GIVE_FLAGS: &str = "On each member's host, with its ETCD_* variables exported, run \
    `cetera migrate check -- FLAGS` or `cetera migrate check --config-file FILE`.";

/// The flags of one member.
pub(super) struct Flags {
    /// The name of the member or file.
    pub(super) subject: String,
    pub(super) values: Values,
    /// Whether an unset flag is known to have its default. A live member does not expose its environment.
    pub(super) is_complete: bool,
}

impl Flags {
    /// Reads flags, variables and any configuration file exactly as the server would on this host.
    pub(super) fn local(
        subject: &str,
        arguments: &[OsString],
        environment: impl Iterator<Item = (String, String)>,
        findings: &mut Findings,
    ) -> Option<Flags> {
        let arguments = accepted(subject, arguments, findings);
        let mut notes = Vec::new();
        let environment: Vec<_> = environment.collect();
        let mut config = Config::read(&arguments, environment.iter().cloned(), &mut notes);
        if config.is_err() && has_invalid_token_options(&arguments, environment) {
            // The parser quotes the offending option, which may be a signing key.
            config = Err(Stop::Failure("--auth-token is invalid".to_owned()));
        }
        let values = config.map_err(|stop| refuse(subject, &stop, findings)).ok().map(|config| config.flags);
        report(subject, values.as_ref(), &notes, findings);
        let is_empty =
            |values: &Values| values.iter().all(|(it, _)| it.name == "config-file" || !values.is_set(it.name));
        if values.as_ref().is_some_and(is_empty) && !findings.is_blocked() {
            let message = "No settings were found, so Cetera would start with its defaults.";
            findings.add(
                Warning,
                "no-flags",
                subject,
                message,
                "Pass the flags, variables or file that etcd runs with.",
            );
        }
        Some(Flags { subject: subject.to_owned(), values: values?, is_complete: true })
    }

    /// Reads the command line in a member's `/debug/vars`. The paths in it belong to another host and are not opened.
    pub(super) fn remote(subject: &str, page: Result<Vec<u8>, String>, findings: &mut Findings) -> Option<Flags> {
        let mut unread = |reason: &str| {
            let message = format!("The flags could not be read: {reason}.");
            findings.add(Unchecked, "flags-unread", subject, &message, GIVE_FLAGS);
        };
        let arguments = page.and_then(|page| command_line(&page)).map_err(|reason| unread(&reason)).ok()?;
        let name = |argument: &OsString| flag_name(&argument.to_string_lossy()).map(str::to_owned);
        let has_file = arguments.iter().filter_map(name).any(|name| name == "config-file");
        if has_file || arguments.is_empty() {
            unread(if has_file { "they are in a configuration file" } else { "the command line has none" });
            return None;
        }
        let message = "Only the command line was read. ETCD_* variables are not visible from outside the process.";
        findings.add(Unchecked, "environment-unread", subject, message, GIVE_FLAGS);
        let (mut values, mut notes) = (Values::defaults(), Vec::new());
        let parsed = values.parse(&accepted(subject, &arguments, findings), &mut notes);
        if let Err(stop) = parsed.and_then(|()| values.check_effects(&mut notes)) {
            refuse(subject, &stop, findings);
        }
        report(subject, Some(&values), &notes, findings);
        Some(Flags { subject: subject.to_owned(), values, is_complete: false })
    }
}

fn has_invalid_token_options(arguments: &[OsString], environment: Vec<(String, String)>) -> bool {
    let (mut values, notes) = (Values::defaults(), &mut Vec::new());
    // `Config::read` reports the errors of these steps.
    let _ = values.parse(arguments, notes);
    let _ = values.parse_environment(environment.into_iter(), notes);
    let _ = values.replace_by_file(notes);
    TokenOptions::parse(values.text("auth-token"), parse_unsigned_duration).is_err()
}

fn command_line(page: &[u8]) -> Result<Vec<OsString>, String> {
    let vars: Value = serde_json::from_slice(page).unwrap_or_default();
    let words = vars["cmdline"].as_array().ok_or("/debug/vars has no command line")?;
    let words: Vec<_> = words.iter().filter_map(Value::as_str).collect();
    // A program that embeds etcd, such as k3s, exposes its own command line.
    match words.get(1) {
        Some(word) if !word.starts_with('-') => Err("etcd is embedded in another program".to_owned()),
        _ => Ok(words.iter().skip(1).map(OsString::from).collect()),
    }
}

fn flag_name(argument: &str) -> Option<&str> {
    argument.strip_prefix('-')?.trim_start_matches('-').split('=').next().filter(|name| !name.is_empty())
}

/// Parses each flag by itself, because the parser stops at the first error. Returns the flags that it accepts.
fn accepted(subject: &str, arguments: &[OsString], findings: &mut Findings) -> Vec<OsString> {
    let parse = |words: &[OsString]| Values::defaults().parse(words, &mut Vec::new());
    let (mut kept, mut at) = (Vec::new(), 0);
    while let Some(argument) = arguments.get(at).map(|argument| argument.to_string_lossy()) {
        let Some(name) = flag_name(&argument) else {
            // The words before the first flag are the program's name.
            if at > 0 && argument != "--" {
                let message = format!("Argument {} is not a flag, so Cetera would not start.", at + 1);
                let remedy = "Remove it. A boolean flag takes its value after an equals sign: --flag=false.";
                findings.add(Blocker, "flag-rejected", subject, &message, remedy);
            }
            at += 1;
            continue;
        };
        let next = arguments.get(at + 1).filter(|_| !argument.contains('='));
        let takes_value = Values::defaults().takes_value(name).filter(|_| !argument.starts_with("---"));
        let takes_next = match (parse(&arguments[at..=at]), next) {
            (Err(_), Some(_)) if takes_value == Some(true) => true,
            (Err(_), Some(next)) => !next.to_string_lossy().starts_with('-'),
            _ => false,
        };
        let words = &arguments[at..=at + usize::from(takes_next)];
        at += words.len();
        match parse(words) {
            Ok(()) => kept.extend_from_slice(words),
            Err(_) => reject(subject, name, takes_value.is_some(), findings),
        }
    }
    kept
}

fn reject(subject: &str, name: &str, is_known: bool, findings: &mut Findings) {
    let (problem, remedy) = match is_known {
        _ if V2_FLAGS.contains(&name) => (
            "needs the v2 API",
            "Move any v2 clients and data to the v3 API, then remove the flag. Discovery flags are only needed to \
             bootstrap a cluster.",
        ),
        true => ("has a missing or invalid value", "Correct the value; `cetera --help-all` describes each flag."),
        false => ("is not a server flag", "Remove the flag, or correct its name; `cetera --help-all` lists the flags."),
    };
    let name = cetera_formats::redact_flag(name);
    findings.add(Blocker, "flag-rejected", subject, &format!("--{name} {problem}, so Cetera would not start."), remedy);
}

/// Reports a configuration that is invalid as a whole.
fn refuse(subject: &str, stop: &Stop, findings: &mut Findings) {
    let reason = match stop {
        Stop::Usage(error) | Stop::Failure(error) => error,
        Stop::Help | Stop::HelpAll | Stop::Version => "these flags only print the help or the version",
    };
    let message = format!("Cetera would not start: {}.", reason.trim_end_matches('.'));
    let remedy = "Correct the configuration and run this check again, because later settings were not checked.";
    findings.add(Blocker, "configuration-rejected", subject, &message, remedy);
}

fn report(subject: &str, values: Option<&Values>, notes: &[Note], findings: &mut Findings) {
    let variable = |pair: &str| pair.split('=').next().unwrap_or_default().to_owned();
    let mut ignored = Vec::new();
    for note in notes {
        let mut warn = |message: String, remedy: &str| findings.add(Warning, "flag-ignored", subject, &message, remedy);
        match note {
            Note::NoEffect(name, _) => warn(
                format!("--{name} has no effect in Cetera."),
                "Remove the flag after the migration, and check that nothing depends on it.",
            ),
            Note::Unrecognized(pair) if !pair.ends_with('=') => {
                warn(format!("Cetera ignores the variable {}.", variable(pair)), unknown_setting(&variable(pair)));
            }
            Note::UnknownKey(key) => warn(format!("Cetera ignores the key {key}."), unknown_setting(key)),
            Note::OverriddenByFile(name) => {
                warn(format!("--{name} is ignored because --config-file is set."), "Move it to the file or remove it.");
            }
            Note::Shadowed(name) => warn(format!("{name} is ignored because its flag is set."), "Remove one of them."),
            Note::NeedsTrue(name) => {
                warn(format!("Cetera ignores the variable {name}."), "Write `true` to disable this TLS check.")
            }
            Note::NeedsPeerTls(name) => {
                warn(format!("--{name} is ignored without peer TLS."), "Configure peer TLS, or remove the flag.");
            }
            Note::DuplicateKey(key) => warn(format!("The key {key} is repeated."), "Keep only the last value."),
            Note::LaterDocuments => {
                warn("Only the first YAML document is read.".to_owned(), "Merge the documents into one.");
            }
            Note::FlagAsKey(key) => {
                let message = format!("etcd ignores the top-level key {key}, but Cetera applies it.");
                findings.add(Warning, "flag-applied", subject, &message, "Remove the key to keep etcd's behavior.");
            }
            Note::Renamed(name, replacement) => {
                let message = format!("Cetera reads --{name} as {replacement}.");
                findings.add(Severity::Note, "flag-renamed", subject, &message, "");
            }
            Note::Ignored(name) => ignored.push(format!("--{name}")),
            Note::Used(..)
            | Note::Unrecognized(_)
            | Note::Version(_)
            | Note::FromFile(_)
            | Note::Unquoted(..)
            | Note::Expected(..) => {}
        }
    }
    let Some(values) = values else { return };
    let unused = values.iter().filter(|(flag, text)| flag.effect == Effect::Unused && *text != flag.default);
    // Some renamed flags become feature gates.
    let is_renamed =
        |name| notes.iter().any(|note| matches!(note, Note::Renamed(_, new) if new[2..].starts_with(name)));
    ignored.extend(unused.filter(|(flag, _)| !is_renamed(flag.name)).map(|(flag, _)| format!("--{}", flag.name)));
    if !ignored.is_empty() {
        let message = format!("Cetera accepts but does not need {}.", ignored.join(", "));
        findings.add(Severity::Note, "flag-unused", subject, &message, "");
    }
    if values.bool("force-new-cluster") {
        let message = "--force-new-cluster is set, so the next start would remove every other member.";
        findings.add(Blocker, "force-new-cluster", subject, message, "Remove the flag before restarting the member.");
    }
}

/// Returns the remedy for a variable or key that the server starts without.
fn unknown_setting(name: &str) -> &'static str {
    match V2_FLAGS.contains(&name.trim_start_matches("ETCD_").to_ascii_lowercase().replace('_', "-").as_str()) {
        true => "Cetera has no v2 API. Move any v2 clients and data to the v3 API, then remove the setting.",
        false => "Correct its name if it is misspelled, or remove it.",
    }
}

#[cfg(test)]
pub(super) mod tests {
    use super::*;

    pub(in crate::check) fn remote(subject: &str, line: &str, findings: &mut Findings) -> Option<Flags> {
        let page = serde_json::json!({"cmdline": line.split(' ').collect::<Vec<_>>()});
        Flags::remote(subject, Ok(page.to_string().into_bytes()), findings)
    }

    pub(in crate::check) fn local(line: &str, variables: &[(&str, &str)], findings: &mut Findings) -> Option<Flags> {
        let arguments: Vec<_> = line.split(' ').map(OsString::from).collect();
        let variables = variables.iter().map(|(name, value)| (name.to_string(), value.to_string()));
        Flags::local("given", &arguments, variables, findings)
    }

    #[test]
    fn every_rejected_flag_is_reported_and_the_others_are_read() {
        let mut findings = Findings::default();
        let line = "etcd --enable-v2 --nope 1 --name -a --pre-vote false --max-learners=x --election-timeout 2000";
        let values = remote("a", line, &mut findings).unwrap().values;
        assert_eq!((values.text("name"), values.text("election-timeout")), ("-a", "2000"));
        let blockers: Vec<_> = findings.of(Blocker).map(|f| f.message.split(',').next().unwrap()).collect();
        let expected = [
            "--enable-v2 needs the v2 API",
            "--nope is not a server flag",
            "Argument 7 is not a flag",
            "--max-learners has a missing or invalid value",
        ];
        assert_eq!(blockers, expected);
    }

    #[test]
    fn secrets_are_not_repeated() {
        let mut findings = Findings::default();
        let line = "--discovery=https://d/SECRET --password SECRET --pre-vote SECRET --discovery-password=SECRET \
                    --auth-token=jwt,priv-key=SECRET==";
        local(line, &[("ETCD_TOKEN", "SECRET")], &mut findings);
        assert_eq!((findings.of(Blocker).count(), findings.codes(Warning)), (4, vec!["flag-ignored"]));
        let file = tempfile::NamedTempFile::new().unwrap();
        std::fs::write(&file, "auth-token: jwt,SECRET\n").unwrap();
        assert!(local(&format!("--config-file {}", file.path().display()), &[], &mut findings).is_none());
        assert!(local("--name a", &[("ETCD_AUTH_TOKEN", "SECRET")], &mut findings).is_none());
        assert!(!findings.json().to_string().contains("SECRET"), "{findings:?}");
    }

    #[test]
    fn only_a_local_configuration_file_is_opened() {
        let file = tempfile::NamedTempFile::new().unwrap();
        std::fs::write(&file, "force-new-cluster: true\nenable-v2: true\n").unwrap();
        let line = format!("etcd --config-file {}", file.path().display());
        let mut findings = Findings::default();
        assert!(remote("a", &line, &mut findings).is_none());
        assert_eq!((findings.codes(Unchecked), findings.is_blocked()), (vec!["flags-unread"], false));
        assert!(local(&line, &[], &mut findings).is_some());
        assert_eq!(findings.codes(Blocker), ["force-new-cluster"]);
        assert!(findings.of(Warning).any(|finding| finding.remedy.contains("no v2 API")));
    }

    #[test]
    fn the_command_line_of_an_embedding_program_is_not_judged() {
        let mut findings = Findings::default();
        assert!(remote("a", "k3s server --cluster-init", &mut findings).is_none());
        assert_eq!((findings.codes(Unchecked), findings.is_blocked()), (vec!["flags-unread"], false));
    }
}
