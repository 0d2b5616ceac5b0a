//! Checks that every integration test is compiled.
//!
//! A package that has `tests/main.rs` turns off Cargo's discovery of tests, so Cargo would silently ignore a new file.

use std::fs;
use std::path::{Path, PathBuf};

use crate::shell::{self, Result, at};

pub(crate) fn check() -> Result {
    for parent in ["crates", "examples", "tools"] {
        entries(&shell::root().join(parent))?.iter().try_for_each(|package| check_package(package))?;
    }
    Ok(())
}

fn check_package(package: &Path) -> Result {
    let main = package.join("tests/main.rs");
    if !main.exists() {
        return Ok(());
    }
    let read = |path: &Path| fs::read_to_string(path).map_err(at(path));
    let (modules, manifest) = (read(&main)?, read(&package.join("Cargo.toml"))?);
    for path in entries(&package.join("tests"))? {
        let is_test = path.extension().is_some_and(|extension| extension == "rs") || path.join("main.rs").exists();
        let name = path.file_stem().unwrap_or_default().display();
        let is_module = modules.lines().any(|line| line == format!("mod {name};"));
        let is_target = manifest.lines().any(|line| line == format!("name = \"{name}\""));
        if is_test && path != main && !is_module && !is_target {
            return Err(format!("{} is never compiled; add `mod {name};` to {}", path.display(), main.display()));
        }
    }
    Ok(())
}

fn entries(directory: &Path) -> Result<Vec<PathBuf>> {
    fs::read_dir(directory).and_then(|entries| entries.map(|entry| Ok(entry?.path())).collect()).map_err(at(directory))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_file_must_be_a_module_or_a_target() {
        let package = tempfile::tempdir().unwrap();
        let write = |name: &str, text: &str| fs::write(package.path().join(name), text).unwrap();
        fs::create_dir(package.path().join("tests")).unwrap();
        write("Cargo.toml", "[[test]]\nname = \"memory\"\n");
        write("tests/main.rs", "mod keys;\n");
        ["tests/keys.rs", "tests/memory.rs", "tests/data.txt"].iter().for_each(|name| write(name, ""));
        assert_eq!(check_package(package.path()), Ok(()));
        write("tests/locks.rs", "");
        assert!(check_package(package.path()).is_err_and(|error| error.contains("add `mod locks;`")));
    }
}
