//! Checks that sibling modules have no dependency cycles.
//!
//! A module includes its submodules. It depends on a sibling through a `crate::` or `super::` path that names the
//! sibling, or an item that their parent imports from it with `use`. Test code is exempt.

use std::collections::{BTreeMap, BTreeSet};
use std::path::{Path, PathBuf};
use std::process::Command;
use std::{fs, io};

use proc_macro2::{Delimiter, TokenStream, TokenTree};

use crate::shell::{self, Result};

/// The directories whose modules still form a cycle. Do not add any.
const EXEMPT: &[&str] = &[
    "archive/src/restore",
    "ctl/src/connect",
    "etcd/src/concurrency",
    "etcd/src/concurrency/work_queue",
    "server/src/front",
    "server/src/node_thread",
    "sim/src/host",
    "storage/src/revlog",
    "storage/src/vfs",
    "storage/src/wal",
];

/// Returns an error that lists the references in each cycle.
pub(crate) fn check() -> Result {
    let mut closing = Vec::new();
    for root in roots()? {
        closing.extend(Names::read(&root, &|file| fs::read_to_string(file))?.closing());
    }
    if closing.is_empty() {
        shell::say("no cycles between sibling modules\n");
        return Ok(());
    }
    Err(format!("sibling modules form a cycle:\n  {}", closing.join("\n  ")))
}

/// Returns the root file of each library and binary in the workspace.
fn roots() -> Result<Vec<PathBuf>> {
    const METADATA: [&str; 4] = ["metadata", "--locked", "--no-deps", "--format-version=1"];
    let metadata = shell::output(Command::new(env!("CARGO")).current_dir(shell::root()).args(METADATA))?;
    let files = metadata.split("\"src_path\":\"").skip(1).filter_map(|rest| rest.split('"').next());
    Ok(files.filter(|file| file.contains("/src/")).map(PathBuf::from).collect())
}

/// The references between a crate's modules.
struct Names<'a> {
    /// The directory of the crate root.
    dir: &'a Path,
    text: &'a dyn Fn(&Path) -> io::Result<String>,
    /// The children of each module, by its path from the crate root.
    scopes: BTreeMap<Vec<String>, Siblings>,
}

/// The references between the children of one module.
#[derive(Default)]
struct Siblings {
    modules: BTreeSet<String>,
    /// Maps each name that the parent imports to the module or crate that provides it.
    taken_over: BTreeMap<String, String>,
    /// Each reference: the referring child, the name in the parent and the source location.
    named: Vec<(String, String, String)>,
}

impl<'a> Names<'a> {
    fn read(root: &'a Path, text: &'a dyn Fn(&Path) -> io::Result<String>) -> Result<Names<'a>> {
        let dir = root.parent().unwrap_or(root);
        let mut names = Names { dir, text, scopes: BTreeMap::new() };
        names.file(root, &[])?;
        Ok(names)
    }

    /// Scans a file. `module` is its module path from the crate root.
    fn file(&mut self, file: &Path, module: &[String]) -> Result {
        let failed = |error: &dyn std::fmt::Display| format!("{}: {error}", file.display());
        let text = (self.text)(file).map_err(|error| failed(&error))?;
        self.tokens(text.parse().map_err(|error| failed(&error))?, file, module)
    }

    fn tokens(&mut self, tokens: TokenStream, file: &Path, module: &[String]) -> Result {
        let tokens: Vec<TokenTree> = tokens.into_iter().collect();
        let (mut at, mut paths) = (0, Vec::new());
        while let [first, rest @ ..] = &tokens[at..] {
            let behind = at.checked_sub(1).is_some_and(|before| is(&tokens[before], ':'));
            at += 1;
            match (first, rest) {
                (_, [TokenTree::Group(attribute), ..]) if is(first, '#') && is_for_tests(&attribute.stream()) => {
                    at += item(rest);
                }
                (_, [TokenTree::Group(attribute), ..]) if is(first, '#') => paths.extend(path_of(&attribute.stream())),
                (TokenTree::Ident(word), [TokenTree::Ident(name), body, ..]) if word == "mod" => {
                    at += 2;
                    let module = [module, &[name.to_string()]].concat();
                    self.module(body, file, &module, &std::mem::take(&mut paths))?;
                }
                (TokenTree::Ident(word), [TokenTree::Ident(start), ..])
                    if word == "use" && (module.is_empty() || start != "crate") =>
                {
                    self.children_of(module).take_over(&rest[..item(rest)], None);
                }
                (TokenTree::Ident(word), _) if !behind && (word == "crate" || word == "super") => {
                    self.path(&tokens[at - 1..], file, module, module.len());
                }
                (TokenTree::Group(group), _) => self.tokens(group.stream(), file, module)?,
                _ => {}
            }
        }
        Ok(())
    }

    /// Scans a module. `paths` are the files that its `path` attributes name, one for each platform.
    fn module(&mut self, body: &TokenTree, file: &Path, module: &[String], paths: &[String]) -> Result {
        if let [parent @ .., name] = module {
            self.children_of(parent).modules.insert(name.clone());
        }
        if let TokenTree::Group(group) = body {
            return self.tokens(group.stream(), file, module);
        }
        if !paths.is_empty() {
            return paths.iter().try_for_each(|path| self.file(&file.with_file_name(path), module));
        }
        self.file(&self.dir.join(module.join("/")).with_extension("rs"), module)
    }

    /// Records the first name at which a path leaves `module`'s own, or each one for a list in braces. The path starts
    /// at the ancestor `depth` levels below the root.
    fn path(&mut self, path: &[TokenTree], file: &Path, module: &[String], depth: usize) {
        match path {
            [TokenTree::Group(list), ..] if list.delimiter() == Delimiter::Brace => {
                let list: Vec<TokenTree> = list.stream().into_iter().collect();
                list.split(|token| is(token, ',')).for_each(|path| self.path(path, file, module, depth));
            }
            [TokenTree::Ident(word), rest @ ..] => {
                let depth = match word.to_string().as_str() {
                    "crate" => 0,
                    "super" => depth.saturating_sub(1),
                    "self" => depth,
                    name if module.get(depth).is_some_and(|own| own == name) => depth + 1,
                    name => {
                        if let Some(own) = module.get(depth) {
                            let place = format!("{}:{}", file.display(), word.span().start().line);
                            self.children_of(&module[..depth]).named.push((own.clone(), name.to_owned(), place));
                        }
                        return;
                    }
                };
                if let [one, two, rest @ ..] = rest
                    && is(one, ':')
                    && is(two, ':')
                {
                    self.path(rest, file, module, depth);
                }
            }
            _ => {}
        }
    }

    fn children_of(&mut self, module: &[String]) -> &mut Siblings {
        self.scopes.entry(module.to_vec()).or_default()
    }

    fn closing(&self) -> Vec<String> {
        let is_exempt = |parent: &[String]| EXEMPT.iter().any(|dir| self.dir.join(parent.join("/")).ends_with(dir));
        self.scopes.iter().filter(|(parent, _)| !is_exempt(parent)).flat_map(|(_, it)| it.closing()).collect()
    }
}

impl Siblings {
    /// Records the names that a `use` in the parent imports. Inside braces, `from` is the first segment of the
    /// enclosing path.
    fn take_over(&mut self, paths: &[TokenTree], from: Option<&str>) {
        for path in paths.split(|token| is(token, ',')) {
            let (mut from, mut name) = (from.map(str::to_owned), String::new());
            for token in path {
                match token {
                    TokenTree::Ident(word) if word != "crate" && word != "self" => {
                        name = word.to_string();
                        from.get_or_insert_with(|| name.clone());
                    }
                    TokenTree::Group(list) => {
                        self.take_over(&list.stream().into_iter().collect::<Vec<_>>(), from.as_deref());
                    }
                    _ => {}
                }
            }
            self.taken_over.extend(from.map(|from| (name, from)));
        }
    }

    /// Returns the first reference for each dependency that is part of a cycle.
    fn closing(&self) -> Vec<String> {
        let mut lines = BTreeMap::new();
        for (module, name, place) in &self.named {
            let other = if self.modules.contains(name) { Some(name) } else { self.taken_over.get(name) };
            if let Some(other) = other.filter(|other| *other != module && self.modules.contains(*other)) {
                lines.entry((module, other)).or_insert(place);
            }
        }
        let leads = |from: &String, to: &String| {
            let (mut seen, mut next) = (BTreeSet::new(), vec![from]);
            while let Some(module) = next.pop() {
                if seen.insert(module) {
                    next.extend(lines.keys().filter(|(one, _)| *one == module).map(|(_, other)| *other));
                }
            }
            seen.contains(to)
        };
        let closing = lines.iter().filter(|((module, other), _)| leads(other, module));
        closing.map(|((module, other), place)| format!("{place}: {module} uses {other}")).collect()
    }
}

fn is(token: &TokenTree, sign: char) -> bool {
    matches!(token, TokenTree::Punct(punct) if punct.as_char() == sign)
}

/// Returns whether an attribute restricts its item to test builds.
fn is_for_tests(attribute: &TokenStream) -> bool {
    let text = attribute.to_string().replace(' ', "");
    text == "cfg(test)" || text.starts_with("cfg(all(test,")
}

/// Returns the file that a conditional `path` attribute names.
fn path_of(attribute: &TokenStream) -> Option<String> {
    let text = attribute.to_string().replace(' ', "");
    Some(text.strip_prefix("cfg_attr(")?.split_once(",path=\"")?.1.split_once('"')?.0.to_owned())
}

/// Counts the tokens in an item, which ends at a semicolon or at braces other than a `use` list.
fn item(tokens: &[TokenTree]) -> usize {
    let braces = |token: &TokenTree| matches!(token, TokenTree::Group(group) if group.delimiter() == Delimiter::Brace);
    let ends = |at: &usize| is(&tokens[*at], ';') || braces(&tokens[*at]) && !(*at > 0 && is(&tokens[*at - 1], ':'));
    (0..tokens.len()).find(ends).map_or(tokens.len(), |end| end + 1)
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Returns the references that form cycles in a crate with these files.
    fn closing(files: &[(&str, &str)]) -> Vec<String> {
        let text = |file: &Path| {
            let found = files.iter().find(|(name, _)| Path::new(name) == file);
            found.map(|(_, text)| (*text).to_owned()).ok_or_else(|| io::ErrorKind::NotFound.into())
        };
        Names::read(Path::new("lib.rs"), &text).expect("all files exist").closing()
    }

    #[test]
    fn a_cycle_is_found_through_every_kind_of_path() {
        let files = [
            ("lib.rs", "mod above; mod one; mod two; mod three;\npub use crate::{two::{self, deep::Deep as Renamed}};"),
            ("above.rs", "use crate::one;"),
            ("one.rs", "// A comment.\nuse std::fmt;\nuse crate::{Renamed, one::Own};"),
            ("two.rs", "mod deep;\nuse super::two;"),
            ("three.rs", "mod inner { use super::super::one; }"),
            ("two/deep.rs", "fn f() {\n    println!(\"{}\", super::super::three::Three);\n}"),
        ];
        let lines = ["one.rs:3: one uses two", "three.rs:1: three uses one", "two/deep.rs:2: two uses three"];
        assert_eq!(closing(&files), lines);
    }

    #[test]
    fn a_cycle_is_found_between_submodules() {
        let files = [
            ("lib.rs", "mod top; mod one {}"),
            ("top.rs", "mod one; mod two; mod three; mod leaf; use self::three::Three; use crate::one::Outer;"),
            ("top/one.rs", "use super::{leaf, two::Two};"),
            ("top/two.rs", "use super::Three;"),
            ("top/three.rs", "use crate::top::one::One;"),
            ("top/leaf.rs", "use super::Outer; use crate::one;"),
        ];
        let lines = ["top/one.rs:1: one uses two", "top/three.rs:1: three uses one", "top/two.rs:1: two uses three"];
        assert_eq!(closing(&files), lines);
    }

    #[test]
    fn the_file_of_each_platform_is_scanned() {
        let root = r#"mod one; #[cfg_attr(unix, path = "a.rs")] #[cfg_attr(windows, path = "b.rs")] mod two;"#;
        let files = [("lib.rs", root), ("one.rs", "use crate::two;"), ("a.rs", ""), ("b.rs", "use crate::one;")];
        assert_eq!(closing(&files), ["one.rs:1: one uses two", "b.rs:1: two uses one"]);
    }

    #[test]
    fn acyclic_modules_pass() {
        let files = [
            ("lib.rs", "mod one;\nmod two;\n#[cfg(test)]\nmod tests;\npub use one::One;\nfn own() {}"),
            ("one.rs", "use crate::two::Two;\npub(crate) fn f(two: Two) { super::own(); self::g(); }"),
            (
                "two.rs",
                "/// See [`crate::one`].\nfn f() { \"crate::one\"; }\n\
                 #[cfg(test)]\nuse crate::{one::One};\n\
                 #[cfg(test)]\nmod tests {\n    use crate::one;\n}",
            ),
        ];
        assert_eq!(closing(&files), [""; 0]);
    }
}
