//! Reads the text of `cetera`'s help pages. It is separate from the command tables, whose text must match etcd's.
//!
//! ```text
//! ==== The heading under which the first page lists the following commands
//! == lease grant: The summary
//! An optional description, which replaces that of the command table.
//! --flag: An optional description of a flag, which does the same.
//! Examples:
//!   # What the example does
//!   cetera lease grant 60
//! ```

use super::as_typed;

#[derive(Clone, Copy, Debug)]
pub struct Manual(pub &'static str);

#[derive(Clone, Copy, Debug)]
pub struct Page {
    /// The words after `cetera`.
    pub command: &'static str,
    pub summary: &'static str,
    heading: &'static str,
    text: &'static str,
    examples: &'static str,
}

impl Manual {
    pub fn pages(self) -> impl Iterator<Item = Page> {
        self.0.split("==== ").flat_map(|section| {
            let mut pages = section.split("\n== ");
            let heading = pages.next().unwrap_or_default().trim();
            pages.filter_map(move |page| {
                let (title, body) = page.split_once('\n')?;
                let ((command, summary), (text, examples)) = (title.split_once(": ")?, body.split_once("Examples:\n")?);
                Some(Page { command, summary, heading, text, examples: examples.trim_end() })
            })
        })
    }

    pub fn page(self, command: &str) -> Option<Page> {
        self.pages().find(|page| page.command == command)
    }

    /// Lists the top-level commands that are `wanted`, under their headings. Each list starts with two line breaks.
    pub fn by_task(self, wanted: impl Fn(&str) -> bool) -> String {
        let pages: Vec<Page> =
            self.pages().filter(|page| !page.command.contains(' ') && wanted(page.command)).collect();
        pages.chunk_by(|a, b| a.heading == b.heading).map(|pages| list(pages[0].heading, pages)).collect()
    }

    /// Lists the subcommands of `parent`, in the same format.
    pub fn subcommands(self, parent: &str) -> String {
        let is_child = |page: &Page| page.command.rsplit_once(' ').is_some_and(|(start, _)| start == parent);
        let pages: Vec<Page> = self.pages().filter(is_child).collect();
        if pages.is_empty() { String::new() } else { list("Commands", &pages) }
    }
}

impl Page {
    /// Returns the last word of the command.
    pub fn name(&self) -> &'static str {
        self.command.rsplit(' ').next().unwrap_or_default()
    }

    /// Returns the summary and the description. Without a description, `long` applies if it has several lines.
    pub fn about(&self, long: &str) -> String {
        let lines: Vec<&str> = self.text.lines().filter(|line| flag_line(line).is_none()).collect();
        as_typed(&match lines.join("\n").trim() {
            "" if long.trim().contains('\n') => long.trim().to_owned(),
            "" => format!("{}.", self.summary),
            description => format!("{}.\n\n{description}", self.summary),
        })
    }

    /// Returns the examples with their heading.
    pub fn examples(&self) -> String {
        format!("Examples:\n{}", as_typed(self.examples))
    }

    pub(crate) fn flag(&self, name: &str) -> Option<&'static str> {
        self.text.lines().filter_map(flag_line).find(|(flag, _)| *flag == name).map(|(_, text)| text)
    }
}

fn flag_line(line: &str) -> Option<(&str, &str)> {
    line.strip_prefix("--")?.split_once(": ").filter(|(name, _)| !name.contains(' '))
}

fn list(heading: &str, pages: &[Page]) -> String {
    let width = pages.iter().map(|page| page.name().len()).fold(11, usize::max);
    let lines: String = pages.iter().map(|page| format!("\n  {:width$}  {}", page.name(), page.summary)).collect();
    format!("\n\n{heading}:{lines}")
}
