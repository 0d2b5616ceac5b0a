//! Obtains the programs of the "everything on" test, and runs it.

use std::fs::{self, File};
use std::path::PathBuf;
use std::process::Command;

use crate::api::{RELEASE, unpack_release};
use crate::shell::{self, Result, at};
use crate::workspace::GATE;

/// Runs the test with these further arguments.
pub(crate) fn run(args: &[String]) -> Result {
    if !shell::is_root()? {
        return Err("this test creates namespaces and mounts volumes; run it as root".to_owned());
    }
    shell::run(shell::script("test-deps").args(["git", "ip:iproute2", "nft:nftables"]))?;
    let mut test = Command::new(GATE.binary("everything"));
    test.args(["--etcd", &shell::locate("etcd", &[])?, "--kubernetes", &shell::locate("conda", &crate::KUBERNETES)?]);
    test.arg("--go-clients").arg(go_clients()?).arg("--previous").arg(released_server()?);
    GATE.compile()?;
    shell::run(test.args(args))
}

fn go_clients() -> Result<PathBuf> {
    let program = shell::target_dir().join("everything-go");
    let build = r#". scripts/toolchain && need_go && go -C conformance/go build -o "$1" ./everything"#;
    shell::run(Command::new("bash").current_dir(shell::root()).args(["-c", build, "bash"]).arg(&program))?;
    Ok(program)
}

/// Returns the server of the last release, which is built once into the user's cache directory.
pub(crate) fn released_server() -> Result<PathBuf> {
    let cache = shell::cache_dir()?.join(format!("server-{}", &RELEASE[..8]));
    fs::create_dir_all(&cache).map_err(at(&cache))?;
    let lock = File::create(cache.join("lock")).map_err(at(&cache))?;
    lock.lock().map_err(at(&cache))?;
    let (server, source) = (cache.join("cetera"), cache.join("source"));
    if !server.exists() {
        unpack_release(&source)?;
        let build = ["build", "--locked", "--release", "--package=cetera", "--target-dir=target"];
        shell::run(Command::new(env!("CARGO")).current_dir(&source).args(build))?;
        fs::rename(source.join("target/release/cetera"), &server).map_err(at(&server))?;
        fs::remove_dir_all(&source).map_err(at(&source))?;
    }
    Ok(server)
}
