//! Tests that the `--restore-*` flags give a new cluster its data, and never replace newer data.

use super::Site;
use crate::ctl::Ctl as _;

#[test]
#[ignore = "slow: run ./scripts/test --long"]
fn a_new_cluster_starts_from_an_earlier_point_of_a_growing_archive() {
    let source = Site::with_backup(1);
    source.put_and_restore(0, "earlier");
    let time = jiff::Timestamp::now();
    source.put_and_restore(0, "later");

    let mut site = Site::new(3);
    site.flags = vec![format!("--restore-url={}", source.url()), format!("--restore-to-time={time}")];
    site.start_all();
    site.hosts[0].await_log("restored the backup");
    site.await_full_strength();
    site.assert_value(1, "latest", "earlier");

    site.hosts[0].ok(&["put", "latest", "own"]);
    drop(source);
    site.hosts[0].wipe();
    site.start_all();
    site.await_full_strength();
    site.assert_value(0, "latest", "own");
}

#[test]
#[ignore = "slow: run ./scripts/test --long"]
fn a_snapshot_is_restored_only_into_a_cluster_that_never_existed() {
    let mut site = Site::new(1).bootstrap();
    let file = site.hosts.dir.path().join("snapshot.db");
    site.hosts[0].ok(&["snapshot", "save", &file.to_string_lossy()]);
    let whole = std::fs::read(&file).expect("the snapshot");
    site.flags = vec![format!("--restore-snapshot={}", file.display()), format!("--backup-url={}", site.url())];
    site.hosts[0].wipe();
    site.start(0, &["--initial-cluster-bootstrap=false"]);
    site.await_status(0, "--initial-cluster-bootstrap is false");

    std::fs::write(&file, &whole[..whole.len() - 32]).expect("written");
    site.start(0, &[]);
    site.hosts[0].await_log("the file has no checksum");
    std::fs::write(&file, whole).expect("written");
    site.start(0, &[]);
    site.await_full_strength();

    site.put_and_restore(0, "newer");
    site.hosts[0].wipe();
    site.start(0, &[]);
    site.await_status(0, "the backup has data");
    site.flags[0] = format!("--restore-url={}/", site.url());
    site.start(0, &[]);
    site.assert_value(0, "latest", "newer");
}
