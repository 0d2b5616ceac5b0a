//! Renders the manual as a searchable site with mdBook.
//!
//! The site has the repository's layout, so the pages' relative links work in both. `docs/README.md` is the table of
//! contents: each list item there becomes a chapter.

use std::collections::BTreeSet;
use std::fs;
use std::path::{Path, PathBuf};
use std::process::Command;

use pulldown_cmark::{Event, Parser, Tag, TagEnd};

use crate::links;
use crate::shell::{self, Result, at};

const CONTENTS: &str = "docs/README.md";

/// Implements `cargo xtask site`.
pub(crate) fn command(args: &[String]) -> Result {
    if !args.is_empty() {
        return Err("usage: cargo xtask site".to_owned());
    }
    shell::say(&format!("{}\n", build()?.display()));
    Ok(())
}

/// Builds the site, and returns its directory.
pub(crate) fn build() -> Result<PathBuf> {
    let (root, book) = (shell::root().canonicalize().map_err(at(&shell::root()))?, shell::target_dir().join("site"));
    let (source, summary) = (book.join("src"), summary(&read(&root.join(CONTENTS))?));
    shell::recreate(&source)?;
    let chapters: BTreeSet<_> =
        links::relative(&summary).iter().map(|link| resolve(&root, link)).collect::<Result<_>>()?;
    let mut files = chapters.clone();
    list(&root.join("docs"), &mut files)?;
    for page in &chapters {
        let links = links::relative(&read(page)?);
        for file in links.iter().filter_map(|link| link.split('#').next()).filter(|file| !file.is_empty()) {
            files.insert(resolve(page.parent().unwrap_or(&root), file)?);
        }
    }
    for file in files {
        let name = file.strip_prefix(&root).map_err(|_| format!("{} is outside the repository", file.display()))?;
        if file.extension().is_some_and(|it| it == "md") && !chapters.contains(&file) {
            return Err(format!("{} is part of the manual; add it to {CONTENTS}", name.display()));
        }
        let copy = source.join(name);
        fs::create_dir_all(copy.parent().unwrap_or(&source))
            .and_then(|()| fs::copy(&file, &copy))
            .map_err(at(&file))?;
    }
    fs::write(source.join("SUMMARY.md"), summary).map_err(at(&source))?;
    fs::copy(root.join("docs/book.toml"), book.join("book.toml")).map_err(at(&book))?;
    let mut mdbook = Command::new(shell::locate("mdbook", &[])?);
    mdbook.arg("build").arg(&book).env("MDBOOK_BOOK__TITLE", format!("Cetera {}", env!("CARGO_PKG_VERSION")));
    let (output, result) = shell::run_captured(mdbook.env("MDBOOK_LOG", "warn"));
    // mdBook only warns about text that it would drop, such as a placeholder that looks like an HTML tag.
    if result.is_err() || output.contains("WARN") {
        return Err(output);
    }
    Ok(book.join("html"))
}

/// Converts the table of contents to mdBook's format, in which an item consists of one link.
fn summary(contents: &str) -> String {
    let mut summary = format!("[Introduction](README.md)\n[Contents]({CONTENTS})\n");
    let (mut depth, mut needs_link) = (0, false);
    for (event, range) in Parser::new(contents).into_offset_iter() {
        match event {
            Event::Start(Tag::Heading { .. }) if range.start > 0 => {
                summary += &format!("\n{}\n", &contents[range][1..])
            }
            Event::Start(Tag::Item) => (depth, needs_link) = (depth + 1, true),
            Event::End(TagEnd::Item) => (depth, needs_link) = (depth - 1, false),
            Event::Start(Tag::Link { dest_url, .. }) if std::mem::take(&mut needs_link) => {
                let path = dest_url.strip_prefix("../").map_or_else(|| format!("docs/{dest_url}"), str::to_owned);
                let title = contents[range].split("](").next().unwrap_or_default();
                summary += &format!("{}- {title}]({path})\n", "  ".repeat(depth - 1));
            }
            _ => {}
        }
    }
    summary
}

fn list(dir: &Path, files: &mut BTreeSet<PathBuf>) -> Result {
    for entry in fs::read_dir(dir).map_err(at(dir))? {
        let path = entry.map_err(at(dir))?.path();
        if path.is_dir() {
            list(&path, files)?;
        } else {
            files.insert(path);
        }
    }
    Ok(())
}

fn resolve(dir: &Path, link: &str) -> Result<PathBuf> {
    dir.join(link).canonicalize().map_err(at(&dir.join(link)))
}

fn read(path: &Path) -> Result<String> {
    fs::read_to_string(path).map_err(at(path))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_first_link_of_each_item_is_a_chapter() {
        let contents = "# Manual\n\nSee [x](x.md).\n\n## Part\n\n- [A `b`](a.md): not [c](c.md)\n  - [D](../D.md)\n";
        let chapters = "\n# Part\n\n- [A `b`](docs/a.md)\n  - [D](D.md)\n";
        assert_eq!(summary(contents), format!("[Introduction](README.md)\n[Contents](docs/README.md)\n{chapters}"));
    }
}
