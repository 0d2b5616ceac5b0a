//! Checks that every relative link in the Markdown files leads to an existing file and heading.

use std::fs;
use std::path::Path;

use pulldown_cmark::{Event, Options, Parser, Tag, TagEnd};

use crate::contract;
use crate::shell::{self, Result};

pub(crate) fn check() -> Result {
    let root = shell::root();
    let mut problems = Vec::new();
    for page in contract::files().map_err(|error| error.to_string())?.keys().filter(|name| name.ends_with(".md")) {
        problems.extend(broken_links(&root.join(page))?.iter().map(|link| format!("{page}: broken link {link}")));
    }
    if problems.is_empty() { Ok(()) } else { Err(problems.join("\n")) }
}

fn broken_links(page: &Path) -> Result<Vec<String>> {
    let text = fs::read_to_string(page).map_err(|error| format!("{}: {error}", page.display()))?;
    Ok(relative(&text).into_iter().filter(|link| !resolves(page, link)).collect())
}

/// Returns the targets of a page's relative links and images.
pub(crate) fn relative(text: &str) -> Vec<String> {
    let links = Parser::new_ext(text, Options::ENABLE_TABLES).filter_map(|event| match event {
        Event::Start(Tag::Link { dest_url, .. } | Tag::Image { dest_url, .. }) => Some(dest_url.to_string()),
        _ => None,
    });
    links.filter(|link| !link.contains(':')).collect()
}

fn resolves(page: &Path, link: &str) -> bool {
    let (file, anchor) = link.split_once('#').unwrap_or((link, ""));
    let target = if file.is_empty() { page.to_owned() } else { page.with_file_name(file) };
    if anchor.is_empty() {
        return target.exists();
    }
    fs::read_to_string(target).is_ok_and(|text| anchors(&text).iter().any(|found| found == anchor))
}

/// Returns the anchors that GitHub generates for the headings.
fn anchors(text: &str) -> Vec<String> {
    let (mut anchors, mut heading) = (Vec::new(), String::new());
    for event in Parser::new(text) {
        match event {
            Event::Start(Tag::Heading { .. }) => heading.clear(),
            Event::Text(text) | Event::Code(text) => heading += &text,
            Event::End(TagEnd::Heading(_)) => {
                let slug = heading.to_lowercase().replace(' ', "-");
                anchors.push(slug.chars().filter(|&c| c.is_alphanumeric() || c == '-' || c == '_').collect());
            }
            _ => {}
        }
    }
    anchors
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn missing_files_and_headings_are_reported() {
        let dir = tempfile::tempdir().expect("a directory");
        fs::write(dir.path().join("b.md"), "# Run `etcd`, it's fine\n```\n# comment\n```\n").expect("a page");
        let links = ["b.md#run-etcd-its-fine", "#top", "https://example.org/", "b.md#comment", "c.md"];
        let page = dir.path().join("a.md");
        fs::write(&page, format!("# Top\n{}", links.map(|link| format!("[x]({link})")).join(" "))).expect("a page");
        assert_eq!(broken_links(&page).expect("a page"), ["b.md#comment", "c.md"]);
    }
}
