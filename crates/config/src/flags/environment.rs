//! `ETCD_*` variables (F-2).

use super::{Note, Origin, Stop, Target, Values, shown};

impl Values {
    /// Reads `ETCD_*` variables for flags that the command line left alone. A flag beats its variable.
    ///
    /// # Errors
    /// A malformed value.
    pub fn parse_environment(
        &mut self,
        variables: impl Iterator<Item = (String, String)>,
        notes: &mut Vec<Note>,
    ) -> Result<(), Stop> {
        let mut variables: Vec<_> = variables.filter(|(name, _)| name.starts_with("ETCD_")).collect();
        variables.sort();
        let given: Vec<String> = self.given().map(variable_of).collect();
        let mut failure = None;
        for (variable, text) in variables {
            if variable == "ETCD_VERSION" {
                if !text.is_empty() {
                    notes.push(Note::Version(text));
                }
                continue;
            }
            let Some(target) = self.target(&name_of(&variable)) else {
                notes.push(Note::Unrecognized(format!("{variable}={text}")));
                continue;
            };
            if given.contains(&variable) {
                notes.push(Note::Shadowed(variable));
                continue;
            }
            if text.is_empty() {
                notes.push(Note::Unrecognized(format!("{variable}=")));
                continue;
            }
            match self.take(target, &text, Origin::Environment, notes) {
                Ok(()) if target.is_ignored() => {}
                Ok(()) => {
                    let text = shown(&name_of(&variable), &text);
                    notes.push(Note::Used(variable, text));
                }
                // etcd 3.7 does not know the variable, and files that set one of long ago still start it.
                Err(_) if matches!(target, Target::Earlier(_)) => {
                    notes.push(Note::Unrecognized(format!("{variable}={text}")));
                }
                Err(why) => failure = Some(Stop::Failure(format!("invalid value {text:?} for {variable}: {why}"))),
            }
        }
        failure.map_or(Ok(()), Err)
    }

    /// Names of the flags that were given.
    pub(super) fn given(&self) -> impl Iterator<Item = &'static str> {
        self.values.iter().filter(|value| value.origin != Origin::Default).map(|value| value.flag.name)
    }
}

/// The environment variable of a flag.
fn variable_of(name: &str) -> String {
    format!("ETCD_{}", name.to_ascii_uppercase().replace('-', "_"))
}

/// The flag of an environment variable.
fn name_of(variable: &str) -> String {
    variable.trim_start_matches("ETCD_").to_ascii_lowercase().replace('_', "-")
}
