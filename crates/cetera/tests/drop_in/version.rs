//! Tests that a build reports its own version and commit (F-1).

#[path = "../../build/commit.rs"]
mod commit;

use std::path::Path;
use std::process::Command;

fn output(command: &mut Command) -> String {
    let output = command.output().expect("the program runs");
    assert!(output.status.success(), "{command:?}: {output:?}");
    String::from_utf8(output.stdout).expect("text")
}

fn git(dir: &Path, arguments: &str) -> String {
    let mut command = Command::new("git");
    command.env_clear().envs(std::env::var_os("PATH").map(|path| ("PATH", path))).current_dir(dir);
    output(command.args(["-c", "user.name=a", "-c", "user.email=a@example.com"]).args(arguments.split(' ')))
}

#[test]
fn the_version_names_the_release_and_the_commit() {
    let text = output(Command::new(env!("CARGO_BIN_EXE_cetera")).arg("--version"));
    let lines: Vec<&str> = text.lines().collect();
    let version = env!("CARGO_PKG_VERSION");
    let commit = Some(env!("CETERA_COMMIT")).filter(|commit| !commit.is_empty());
    let sha = commit.map_or_else(|| format!("cetera-{version}"), str::to_owned);
    assert!(lines[0].starts_with("etcd Version: 3.7."), "{text}");
    assert_eq!([lines[1], lines[4]], [format!("Git SHA: {sha}"), format!("Cetera Version: {version}")]);
}

#[test]
#[ignore = "needs Git: run ./scripts/test --long"]
fn only_a_checkout_of_the_package_has_a_commit() {
    let dir = tempfile::tempdir().expect("a directory");
    let dir = dir.path();
    let [own, vendored] = ["crates/cetera", "vendor/crates/cetera"].map(|path| dir.join(path));
    for package in [&own, &vendored] {
        std::fs::create_dir_all(package).expect("created");
        std::fs::write(package.join("Cargo.toml"), "").expect("written");
    }
    git(dir, "init");
    git(dir, "add vendor");
    git(dir, "commit -m unrelated");
    assert!(commit::find(&own).is_none() && commit::find(&vendored).is_none());

    git(dir, "add crates");
    for step in ["commit -m own", "pack-refs --all", "checkout --detach"] {
        git(dir, step);
        let found = commit::find(&own).expect(step);
        assert!(found.id.len() == 12 && git(dir, "rev-parse HEAD").starts_with(&found.id), "{step}");
        let contents = || found.sources.iter().map(|path| contents(&own.join(path))).collect::<Vec<_>>();
        let before = contents();
        git(dir, "commit --allow-empty -m next");
        assert_ne!(contents(), before, "after {step}, a commit must trigger a rebuild");
    }
}

/// Returns the text of a file, or the names in a directory.
fn contents(path: &Path) -> String {
    match std::fs::read_dir(path) {
        Ok(entries) => format!("{:?}", entries.collect::<Vec<_>>()),
        Err(_) => std::fs::read_to_string(path).expect("a file"),
    }
}
