//! Provokes the conditions of the continuous backup, and of a leader that drops a duty.

use std::fs;
use std::os::unix::fs::symlink;
use std::process::Command;

use cetera_node::conditions::Condition as C;
use cetera_testbed::shell::succeed;
use cetera_testbed::wait::eventually;
use cetera_testbed::{Cluster, Member};

use super::signals::compare_status;
use super::{AUTO, Trial, await_agreement, prepare, restore, save};
use crate::ctl::Ctl as _;
use crate::programs::CETERA;

const FLAGS: [&str; 2] = [AUTO, "--backup-interval=100ms"];

fn url_flag(cluster: &Cluster) -> String {
    format!("--backup-url=file://{}/backup", cluster.dir.path().display())
}

fn archive_a_write(member: &Member) {
    let revision = member.await_ready().client().put("key", "value").expect("a put");
    await_agreement(member, "an archived write", |it| it.status["members"][0]["archived_revision"] == revision);
}

pub(super) fn an_archive_is_misused(trial: &mut Trial) {
    let (mut cluster, mut drill) = (prepare(1, &FLAGS), prepare(1, &FLAGS));
    let ((private, public), file) = (cetera_backup::generate_key(), cluster.dir.path().join("key"));
    let (url, key) = (url_flag(&cluster), format!("--backup-key-file={}", file.display()));
    drill[0].launch.flags.extend([url.clone(), key.clone()]);
    cluster[0].launch.flags.push(url);
    let (member, flags) = (&cluster[0], [key.as_str(), "--backup-auto-restore"]);

    fs::write(&file, public).expect("write the key");
    trial.shows(member.start_with(&flags), &[C::AutoRestoreBlocked]);
    archive_a_write(member);
    // A member without the key refuses to continue an encrypted archive.
    trial.shows(member.start(), &[C::BackupFailing]);
    member.kill();
    let old = cluster.dir.path().join("old");
    succeed(Command::new("cp").arg("-a").arg(member.data_dir()).arg(&old));
    fs::write(&file, private).expect("write the key");
    archive_a_write(member.start_with(&flags));
    trial.clears(member, &[C::AutoRestoreBlocked, C::BackupFailing]);

    trial.shows(member.start_with(&[&key, &format!("--data-dir={}", old.display())]), &[C::Outdated]);
    archive_a_write(member.start_with(&flags));
    trial.clears(member, &[C::Outdated]);

    restore(&drill[0], &save(member));
    trial.shows(&drill[0], &[C::BackupForeign]);
    archive_a_write(drill[0].start_with(&[&url_flag(&drill)]));
    trial.clears(&drill[0], &[C::BackupForeign]);

    // Only the command finds this condition.
    let both = format!("{},{}", member.address(), drill[0].address());
    let shown = eventually("the status of two clusters", || compare_status(&both));
    trial.active.extend(shown.into_iter().filter(|it| *it == C::EndpointsDisagree));
    trial.clears(member, &[C::EndpointsDisagree]);
}

pub(super) fn a_copy_shares_the_archive(trial: &mut Trial) {
    let (cluster, copy) = (prepare(1, &FLAGS[1..]), prepare(1, &FLAGS[1..]));
    let (member, url) = (&cluster[0], url_flag(&cluster));
    archive_a_write(member.start_with(&[&url]));
    eventually("the owner's record", || fs::metadata(cluster.dir.path().join("backup/00000001/owner.json")));
    member.stop();
    let [data, archive] = ["copy", "archive"].map(|name| copy.dir.path().join(name));
    succeed(Command::new("cp").arg("-a").arg(member.data_dir()).arg(&data));
    succeed(Command::new("cp").arg("-a").arg(cluster.dir.path().join("backup")).arg(&archive));
    // Each must start before it can see the other's writes.
    let data = format!("--data-dir={}", data.display());
    mount(&copy, "archive");
    archive_a_write(member.start_with(&[&url]));
    archive_a_write(copy[0].start_with(&[&url_flag(&copy), &data]));
    mount(&copy, &cluster.dir.path().join("backup").to_string_lossy());
    trial.shows(&copy[0], &[C::BackupAmbiguous]);
    trial.shows(member, &[C::BackupAmbiguous]);
    copy[0].stop();
    archive_a_write(member.start_with(&[&format!("{url}-new")]));
    trial.clears(member, &[C::BackupAmbiguous]);
}

pub(super) fn a_leader_lacks_flags(trial: &mut Trial) {
    let cluster = prepare(3, &[]);
    let url = url_flag(&cluster);
    let (member, flags) = (cluster[0].start(), [url.as_str(), "--auto-compaction-retention=1h"]);
    cluster[1..].iter().for_each(|other| _ = other.start_with(&flags));
    let stopped = [C::BackupStopped, C::CompactionStopped];
    // If the member wins the first election, it hands over.
    trial.clears(member, &stopped);
    trial.shows(member, &[C::FlagsDiffer]);
    cluster.move_leader(0);
    trial.shows(member, &stopped);
    cluster.move_leader(1);
    trial.clears(member, &stopped);
    trial.clears(member.start_with(&flags), &[C::FlagsDiffer]);
}

pub(super) fn the_volume_is_mounted_late(trial: &mut Trial) {
    let cluster = prepare(1, &FLAGS);
    let (member, url, path) = (&cluster[0], url_flag(&cluster), |name| cluster.dir.path().join(name));
    mount(&cluster, "volume");
    archive_a_write(member.start_with(&[&url]));
    member.await_log("took and verified a base backup");
    eventually("the record of the URL", || fs::metadata(member.data_dir().join("member/backup-url")));
    member.stop();
    mount(&cluster, "bare");
    archive_a_write(member.start_with(&[&url]));
    trial.shows(member, &[C::BackupMissing]);
    mount(&cluster, "volume");
    trial.clears(member, &[C::BackupMissing]);
    archive_a_write(member);
    succeed(Command::new(CETERA).args(["backup", "verify", &format!("file://{}", path("volume").display())]));
}

pub(super) fn a_wiped_member_starts_before_the_volume(trial: &mut Trial) {
    let cluster = prepare(1, &FLAGS);
    let (member, url) = (&cluster[0], url_flag(&cluster));
    mount(&cluster, "volume");
    archive_a_write(member.start_with(&[&url]));
    eventually("the owner's record", || fs::metadata(cluster.dir.path().join("volume/00000001/owner.json")));
    // A new cluster with the same ID adds a timeline, and one with another ID does not.
    for token in [None, Some("--initial-cluster-token=other")] {
        member.wipe();
        mount(&cluster, if token.is_some() { "bare-1" } else { "bare-2" });
        member.start_with(&token.into_iter().chain([url.as_str()]).collect::<Vec<_>>());
        await_agreement(member, "a new archive", |it| it.status["members"][0]["archived_revision"] == 1);
        mount(&cluster, "volume");
        trial.shows(member, &[C::BackupUnrestored]);
    }
    member.wipe();
    trial.clears(member.start_with(&[&url, "--backup-auto-restore"]), &[C::BackupUnrestored]);
    assert_eq!(member.value("key"), "value");
}

/// Replaces a link, which has the same effect on the archive's path as a mount.
fn mount(cluster: &Cluster, name: &str) {
    let [volume, link, backup] = [name, "link", "backup"].map(|name| cluster.dir.path().join(name));
    fs::create_dir_all(&volume).and_then(|()| symlink(&volume, &link)).expect("create a link");
    fs::rename(link, backup).expect("replace the link");
}
