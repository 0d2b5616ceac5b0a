//! Names the source that a build exercises: evidence from other source proves nothing about this one.

use std::fs;
use std::path::{Path, PathBuf};

const CRATES: [&str; 12] =
    ["proto", "raft", "storage", "mvcc", "state", "node", "bolt", "services", "server", "plant", "check", "sim"];

fn main() {
    let crates = Path::new("..");
    let mut files = Vec::new();
    for name in CRATES {
        println!("cargo::rerun-if-changed=../{name}/src");
        println!("cargo::rerun-if-changed=../{name}/Cargo.toml");
        walk(&crates.join(name).join("src"), &mut files);
        files.push(crates.join(name).join("Cargo.toml"));
    }
    println!("cargo::rerun-if-changed=../../Cargo.lock");
    files.push(crates.join("../Cargo.lock"));
    files.sort();
    let mut hash: u64 = 0xcbf2_9ce4_8422_2325;
    for file in files {
        let name = file.to_string_lossy().into_owned();
        let content = fs::read(&file).unwrap_or_default();
        for byte in name.bytes().chain(content) {
            hash = (hash ^ u64::from(byte)).wrapping_mul(0x0100_0000_01b3);
        }
    }
    println!("cargo::rustc-env=CETERA_SOURCE={hash:016x}");
}

fn walk(dir: &Path, files: &mut Vec<PathBuf>) {
    let Ok(entries) = fs::read_dir(dir) else { return };
    for path in entries.flatten().map(|entry| entry.path()) {
        if path.is_dir() {
            walk(&path, files);
        } else {
            files.push(path);
        }
    }
}
