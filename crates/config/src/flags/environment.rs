//! Reads flag values from `ETCD_*` environment variables (F-2).

use cetera_formats::redact_value;

use super::{Note, Origin, REDACTED, Stop, Target, Values, shown};

impl Values {
    /// Applies `ETCD_*` variables to the flags that the command line did not set.
    pub fn parse_environment(
        &mut self,
        variables: impl Iterator<Item = (String, String)>,
        notes: &mut Vec<Note>,
    ) -> Result<(), Stop> {
        let mut variables: Vec<_> = variables.filter(|(name, _)| name.starts_with("ETCD_")).collect();
        variables.sort();
        // An empty `--config-file` does not hide its variable.
        let has_file = !self.text("config-file").is_empty();
        let overridden: Vec<String> =
            self.set_flags().filter(|name| has_file || *name != "config-file").map(variable_of).collect();
        let mut failure = None;
        for (variable, text) in variables {
            if variable == "ETCD_VERSION" {
                if !text.is_empty() {
                    notes.push(Note::Version(text));
                }
                continue;
            }
            let name = name_of(&variable);
            let Some(target) = self.target(&name).filter(|_| variable_of(&name) == variable) else {
                notes.push(unrecognized(&variable, &text));
                continue;
            };
            if overridden.contains(&variable) {
                notes.push(Note::Shadowed(variable));
                continue;
            }
            if text.is_empty() {
                notes.push(unrecognized(&variable, &text));
                continue;
            }
            // etcd and Cetera 0.2.0 ignore this spelling, and an upgrade must not disable a TLS check.
            if name == "experimental-peer-skip-client-san-verification"
                && cetera_formats::parse_bool(&text) == Ok(true)
                && cetera_formats::parse_go_bool(&text).is_err()
            {
                notes.push(Note::NeedsTrue(variable));
                continue;
            }
            match self.apply(target, &text, Origin::Environment, notes) {
                Ok(()) if target.is_ignored() => {}
                Ok(()) => {
                    let text = shown(&name, &text);
                    notes.push(Note::Used(variable, text));
                }
                // etcd 3.7 ignores this variable, so it must not prevent startup.
                Err(_) if matches!(target, Target::Removed(_)) => notes.push(unrecognized(&variable, &text)),
                Err(reason) => {
                    let text = redact_value(&text);
                    failure = Some(Stop::Failure(format!("invalid value {text:?} for {variable}: {reason}")));
                }
            }
        }
        // A configuration file replaces the variables, so their values do not matter.
        failure.filter(|_| self.text("config-file").is_empty()).map_or(Ok(()), Err)
    }

    pub(super) fn set_flags(&self) -> impl Iterator<Item = &'static str> {
        self.values.iter().filter(|value| value.origin != Origin::Default).map(|value| value.flag.name)
    }
}

/// Masks the value, because any unknown or misspelled variable may hold a password.
fn unrecognized(variable: &str, text: &str) -> Note {
    Note::Unrecognized(format!("{variable}={}", if text.is_empty() { "" } else { REDACTED }))
}

pub(super) fn variable_of(name: &str) -> String {
    format!("ETCD_{}", name.to_ascii_uppercase().replace('-', "_"))
}

fn name_of(variable: &str) -> String {
    variable.trim_start_matches("ETCD_").to_ascii_lowercase().replace('_', "-")
}
