//! Collects the problems that a command finds, each with its remedy.

use serde_json::{Value, json};

use crate::output::Text;

#[derive(Clone, Copy, Debug, Eq, Ord, PartialEq, PartialOrd)]
pub(crate) enum Severity {
    /// The migration must not proceed. This includes a check that safety depends on and that could not be made.
    Blocker,
    Warning,
    /// An optional check that could not be made.
    Unchecked,
    Note,
}

impl Severity {
    /// Each severity with its title in text and its name in JSON.
    const ALL: [(Severity, &str, &str); 4] = [
        (Severity::Blocker, "Blockers", "blocker"),
        (Severity::Warning, "Warnings", "warning"),
        (Severity::Unchecked, "Not checked", "unchecked"),
        (Severity::Note, "Notes", "note"),
    ];
}

#[derive(Debug)]
pub(crate) struct Finding {
    pub(crate) severity: Severity,
    /// A stable name for scripts.
    pub(crate) code: &'static str,
    /// The members, endpoints or files concerned. Empty for the cluster as a whole.
    pub(crate) subjects: Vec<String>,
    pub(crate) message: String,
    /// Empty only in a note.
    pub(crate) remedy: String,
}

impl Finding {
    pub(crate) fn summary(&self) -> String {
        match self.subjects.as_slice() {
            [] => self.message.clone(),
            subjects => format!("{}: {}", subjects.join(", "), self.message),
        }
    }
}

#[derive(Debug, Default)]
pub(crate) struct Findings(Vec<Finding>);

impl Findings {
    /// Adds a finding about `subject`, which may be empty. Equal findings about several subjects are reported once.
    pub(crate) fn add(&mut self, severity: Severity, code: &'static str, subject: &str, message: &str, remedy: &str) {
        let is_same = |f: &Finding| f.severity == severity && f.message == message && f.remedy == remedy;
        let at = self.0.iter().position(is_same).unwrap_or_else(|| {
            let (message, remedy) = (message.to_owned(), remedy.to_owned());
            self.0.push(Finding { severity, code, subjects: Vec::new(), message, remedy });
            self.0.len() - 1
        });
        let subjects = &mut self.0[at].subjects;
        if !subject.is_empty() && !subjects.iter().any(|known| known == subject) {
            subjects.push(subject.to_owned());
        }
    }

    /// Reports the findings with this code as not checked, for a check that turns out to be optional.
    pub(crate) fn waive(&mut self, code: &str) {
        for finding in self.0.iter_mut().filter(|finding| finding.code == code) {
            finding.severity = Severity::Unchecked;
        }
    }

    pub(crate) fn of(&self, severity: Severity) -> impl Iterator<Item = &Finding> {
        self.0.iter().filter(move |finding| finding.severity == severity)
    }

    pub(crate) fn is_blocked(&self) -> bool {
        self.of(Severity::Blocker).next().is_some()
    }

    pub(crate) fn write(&self, text: &mut Text) {
        for (severity, title, _) in Severity::ALL {
            for (at, finding) in self.of(severity).enumerate() {
                if at == 0 {
                    text.section(title);
                }
                text.paragraph("  - ", &finding.summary());
                if !finding.remedy.is_empty() {
                    text.paragraph("    Remedy: ", &finding.remedy);
                }
            }
        }
    }

    pub(crate) fn json(&self) -> Value {
        let sorted = Severity::ALL.iter().flat_map(|(severity, _, name)| self.of(*severity).map(move |f| (name, f)));
        let entry = |(severity, f): (&&str, &Finding)| {
            let Finding { code, subjects, message, remedy, .. } = f;
            json!({"severity": severity, "code": code, "subjects": subjects, "message": message, "remedy": remedy})
        };
        sorted.map(entry).collect()
    }

    #[cfg(test)]
    pub(crate) fn codes(&self, severity: Severity) -> Vec<&'static str> {
        self.of(severity).map(|finding| finding.code).collect()
    }
}
