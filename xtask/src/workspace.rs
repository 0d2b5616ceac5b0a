//! Defines the two builds of the workspace that the tiers test.

use std::path::PathBuf;
use std::process::Command;

use crate::shell::{self, Result};

/// The packages and features of every command on a build. Any other selection would recompile dependencies.
///
/// The simulator has its own profile. The build helper has no tests, so it is built only as a dependency.
const SELECTION: [&str; 5] = [
    "--locked",
    "--workspace",
    "--exclude=cetera-sim",
    "--exclude=protobuf-build",
    "--features=cetera/fault-hooks,cetera-ctl/fuzz,cetera-pki/fuzz,cetera-server/fuzz",
];

pub(crate) struct Build {
    pub(crate) profile: &'static str,
    /// The profile's directory within the target directory.
    directory: &'static str,
    excluded: &'static [&'static str],
}

/// The build of the default tier. It compiles quickly, and omits most of the test tools.
pub(crate) const QUICK: Build = Build {
    profile: "dev",
    directory: "debug",
    excluded: &["cetera-bench", "cetera-chaos", "cetera-check", "cetera-fuzz", "cetera-testbed", "xtask"],
};

/// The build of the other tiers.
pub(crate) const GATE: Build = Build { profile: "gate", directory: "gate", excluded: &[] };

impl Build {
    /// Returns Cargo's arguments for the packages and features.
    pub(crate) fn selection(&self) -> impl Iterator<Item = String> {
        SELECTION.map(str::to_owned).into_iter().chain(self.excluded.iter().map(|name| format!("--exclude={name}")))
    }

    /// Returns a Cargo command on this build.
    pub(crate) fn cargo(&self, subcommand: &str) -> Command {
        let mut command = Command::new(env!("CARGO"));
        command.current_dir(shell::root()).args([subcommand, "--profile", self.profile]).args(self.selection());
        command
    }

    /// Compiles the libraries, programs and tests.
    pub(crate) fn compile(&self) -> Result {
        shell::run(self.cargo("build").args(["--lib", "--bins", "--tests"]))
    }

    /// Returns the directory that contains the programs.
    pub(crate) fn directory(&self) -> PathBuf {
        shell::target_dir().join(self.directory)
    }

    /// Returns the path of a program.
    pub(crate) fn binary(&self, name: &str) -> String {
        self.directory().join(name).to_string_lossy().into_owned()
    }

    /// Runs a program.
    pub(crate) fn run(&self, name: &str, args: &[&str]) -> Result {
        shell::run(Command::new(self.binary(name)).current_dir(shell::root()).args(args))
    }
}

#[cfg(test)]
mod tests {
    use std::collections::BTreeSet;

    use super::*;

    fn packages_with_features(build: &Build) -> BTreeSet<String> {
        let mut cargo = Command::new(env!("CARGO"));
        cargo.current_dir(shell::root()).args(["tree", "--prefix=none", "--format={p} {f}"]).args(build.selection());
        let tree = shell::output(&mut cargo).expect("a dependency tree");
        tree.lines().map(|line| line.trim_end_matches(" (*)").to_owned()).collect()
    }

    #[test]
    fn both_builds_enable_the_same_features() {
        let (quick, gate) = (packages_with_features(&QUICK), packages_with_features(&GATE));
        assert!(quick.iter().any(|line| line.starts_with("cetera-server ")), "{quick:?}");
        assert_eq!(&quick - &gate, BTreeSet::new());
    }
}
