//! Passes the Git commit to the binary as `CETERA_COMMIT`. Only this crate has it, so a commit rebuilds no other.

#[path = "build/commit.rs"]
mod commit;

fn main() {
    let package = std::env::var_os("CARGO_MANIFEST_DIR").expect("Cargo sets it");
    // A debug build names no commit, because every commit would then recompile this package's tests.
    let commit = match std::env::var_os("CARGO_CFG_DEBUG_ASSERTIONS") {
        Some(_) => commit::Commit { id: "development".to_owned(), sources: Vec::new() },
        None => commit::find(package.as_ref()).unwrap_or_default(),
    };
    println!("cargo::rustc-env=CETERA_COMMIT={}", commit.id);
    println!("cargo::rerun-if-changed=build.rs");
    for path in commit.sources {
        println!("cargo::rerun-if-changed={}", path.display());
    }
}
