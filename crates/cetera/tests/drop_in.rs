//! Tests the program as a drop-in replacement for `etcd`: with other projects' launch files, and as a proxy.

mod between;
mod commands;
mod packaging;
mod version;

use std::path::Path;

/// A link to the program, with the name that those files call it by.
fn link(dir: &Path, name: &str) -> std::path::PathBuf {
    let link = dir.join(name);
    std::os::unix::fs::symlink(env!("CARGO_BIN_EXE_cetera"), &link).expect("a place for a link");
    link
}
