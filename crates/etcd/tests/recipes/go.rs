//! Go's programs and ours keep each other out.

use super::{client, endpoint, soon};
use cetera_etcd::Error;
use std::fs;
use std::path::Path;
use tokio::process::Command;

/// Adds one to the number in a file, in two steps.
async fn add_one(file: &Path) {
    let number: u32 = fs::read_to_string(file).expect("the file").trim().parse().expect("a number");
    tokio::task::yield_now().await;
    fs::write(file, (number + 1).to_string()).expect("the file");
}

#[tokio::test]
#[ignore = "needs etcd: run ./scripts/test --long"]
async fn etcdctl_and_a_mutex_never_hold_a_lock_together() -> Result<(), Error> {
    let etcdctl = cetera_testbed::etcd::etcd_program("etcdctl");
    let file = tempfile::NamedTempFile::new().unwrap();
    fs::write(&file, "0").unwrap();
    let mutex = client().mutex("/both");
    let mut gos = Vec::new();
    for _ in 0..5 {
        let script = "echo $(($(cat \"$0\") + 1)) > \"$0\"";
        let mut go = Command::new(&etcdctl);
        go.args(["--endpoints", endpoint(), "lock", "/both", "--", "sh", "-c", script]).arg(file.path());
        gos.push(tokio::spawn(async move { go.kill_on_drop(true).status().await }));
        for _ in 0..5 {
            let lock = soon(mutex.lock()).await?;
            add_one(file.path()).await;
            lock.unlock().await?;
        }
    }
    for go in gos {
        assert!(soon(go).await.unwrap().unwrap().success());
    }
    assert_eq!(fs::read_to_string(&file).unwrap().trim(), "30");
    Ok(())
}
