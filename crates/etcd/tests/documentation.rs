//! Checks that every public asynchronous method documents its cancel safety, and that no client uses a timer that a
//! paused clock would affect.

use std::fs;
use std::path::{Path, PathBuf};

/// Returns the paths and the contents of these crates' source files.
fn sources(crates: &[&str]) -> Vec<(PathBuf, String)> {
    let root = Path::new(env!("CARGO_MANIFEST_DIR")).join("..");
    let (mut paths, mut files): (Vec<_>, _) = (crates.iter().map(|it| root.join(it).join("src")).collect(), Vec::new());
    while let Some(path) = paths.pop() {
        if path.is_dir() {
            paths.extend(fs::read_dir(path).expect("a directory").map(|entry| entry.expect("an entry").path()));
        } else {
            let text = fs::read_to_string(&path).expect("a source file");
            files.push((path, text));
        }
    }
    files
}

#[test]
fn every_timer_uses_real_time() {
    for (path, text) in sources(&["etcd", "compat"]).iter().filter(|(path, _)| !path.ends_with("time.rs")) {
        let mut code = text.lines().take_while(|line| *line != "mod tests {").filter(|it| !it.trim().starts_with("//"));
        assert!(!code.any(|line| line.contains("tokio::time")), "{}: use `cetera_etcd::time`", path.display());
    }
}

#[test]
fn every_async_method_documents_its_cancel_safety() {
    let (mut methods, mut missing) = (0, Vec::new());
    for (path, text) in sources(&["etcd"]) {
        let lines: Vec<&str> = text.lines().map(str::trim).collect();
        for (at, line) in lines.iter().enumerate().filter(|(_, line)| line.starts_with("pub async fn ")) {
            let mut docs = lines[..at].iter().rev().take_while(|line| line.starts_with(['/', '#']));
            methods += 1;
            if !docs.any(|line| *line == "/// # Cancel safety") {
                missing.push(format!("{}: {line}", path.display()));
            }
        }
    }
    assert!(methods > 100 && missing.is_empty(), "{missing:#?}");
}
