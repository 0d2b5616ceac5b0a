//! Builds the console, checks that the server's embedded copy is current, and runs the browser tests.

use std::path::PathBuf;
use std::process::Command;

use crate::shell::{self, Result};

/// The file that npm writes after installing the packages.
const INSTALLED: &str = "node_modules/.package-lock.json";

pub(crate) fn command(args: &[String]) -> Result {
    match args.iter().map(String::as_str).collect::<Vec<_>>()[..] {
        [] => page(false),
        ["--write"] => page(true),
        ["browser", "--server", server] => browser(server, None),
        ["browser", "--server", server, "--screenshots"] => browser(server, Some(["screenshots", "SCREENSHOTS", "1"])),
        ["browser", "--server", server, "--keys", count] => browser(server, Some(["millions", "KEYS", count])),
        _ => Err("usage: cargo xtask console [--write | browser --server PATH [--screenshots | --keys N]]".to_owned()),
    }
}

/// Lints, tests and builds the console, then compares it with the embedded copy or overwrites that copy.
pub(crate) fn page(write: bool) -> Result {
    install()?;
    for script in ["check", "test"] {
        shell::run(npm().args(["run", "--silent", script]))?;
    }
    build(write)
}

/// Runs the browser tests against `server`. `only` selects one test file, with the name and value of the environment
/// variable that it needs.
pub(crate) fn browser(server: &str, only: Option<[&str; 3]>) -> Result {
    if !shell::has("chromium", "--version") {
        return Err("the browser tests need `chromium` on PATH".to_owned());
    }
    install()?;
    let server = std::path::absolute(server).map_err(|error| error.to_string())?;
    let mut tests = npm();
    tests.args(["run", "--silent", "browser"]).env("CETERA", server);
    if let Some([file, variable, value]) = only {
        tests.args(["--", file]).env(variable, value);
    }
    shell::run(&mut tests)
}

/// Builds the manual's site, and checks it in the browser.
pub(crate) fn site() -> Result {
    install()?;
    let site = std::path::absolute(crate::site::build()?).map_err(|error| error.to_string())?;
    shell::run(npm().args(["run", "--silent", "browser", "--", "site.test"]).env("SITE", site))
}

fn build(write: bool) -> Result {
    shell::run(npm().args(["run", "--silent", "build", "--", "--logLevel=warn"]))?;
    shell::run(Command::new("node").current_dir(dir()).arg("bundle.js").args(write.then_some("--write")))
}

/// Installs the npm packages, unless they are up to date.
pub(crate) fn install() -> Result {
    let changed = |name: &str| dir().join(name).metadata().and_then(|file| file.modified()).ok();
    if changed(INSTALLED) >= changed("package-lock.json") && dir().join("node_modules/eslint").exists() {
        return Ok(());
    }
    shell::run(npm().args(["ci", "--no-audit", "--no-fund"]))
}

fn npm() -> Command {
    let mut npm = Command::new("npm");
    npm.current_dir(dir());
    npm
}

fn dir() -> PathBuf {
    shell::root().join("console")
}
