//! Remembers the inputs with which a step last passed, so that it runs again only after they change.
//!
//! The records are in the user's cache directory, which a new clone shares.

use std::fs;
use std::hash::{DefaultHasher, Hash as _, Hasher as _};
use std::path::{Path, PathBuf};
use std::process::Command;

use crate::shell::{self, Result, at};

/// The contents of a step's inputs at one time.
pub(super) struct Inputs {
    record: PathBuf,
    hash: String,
}

impl Inputs {
    /// Hashes the files below `paths` in the repository `root`, except those that Git ignores.
    pub(super) fn read(root: &Path, paths: &[&str], record: PathBuf) -> Result<Inputs> {
        let list = ["ls-files", "-z", "--cached", "--others", "--exclude-standard", "--error-unmatch"];
        let list = shell::output(Command::new("git").current_dir(root).args(list).args(paths))?;
        let mut files: Vec<_> = list.split_terminator('\0').collect();
        files.sort_unstable();
        let mut hasher = DefaultHasher::new();
        // Git also lists a deleted file until the deletion is staged.
        for (name, path) in files.iter().map(|name| (name, root.join(name))).filter(|(_, path)| path.exists()) {
            (name, fs::read(&path).map_err(at(&path))?).hash(&mut hasher);
        }
        Ok(Inputs { record, hash: hasher.finish().to_string() })
    }

    pub(super) fn have_passed(&self) -> bool {
        fs::read_to_string(&self.record).is_ok_and(|recorded| recorded == self.hash)
    }

    pub(super) fn record(&self, passed: bool) -> Result {
        fs::write(&self.record, if passed { &self.hash } else { "" }).map_err(at(&self.record))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_a_pass_on_the_same_files_counts() {
        let root = tempfile::tempdir().expect("a directory");
        let root = root.path();
        shell::output(Command::new("git").arg("init").arg(root)).expect("a repository");
        fs::create_dir(root.join("chart")).expect("a directory");
        let write = |name: &str, text: &str| fs::write(root.join(name), text).expect("a file");
        let read = || Inputs::read(root, &["chart"], root.join("record")).expect("inputs");

        for (name, text) in [("chart/a", "one"), ("chart/a", "two"), ("chart/b", "")] {
            write(name, text);
            assert!(!read().have_passed(), "{name} {text}");
            read().record(true).expect("a record");
            write("unrelated", text);
            assert!(read().have_passed(), "{name} {text}");
        }
        read().record(false).expect("a record");
        assert!(!read().have_passed());
        assert!(Inputs::read(root, &["chart", "renamed"], root.join("record")).is_err());
    }
}
