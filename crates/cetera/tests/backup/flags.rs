//! Tests the server's backup flags: where they come from, which values are rejected, and that secrets stay hidden.

use std::path::Path;
use std::process::{Command, Stdio};

use cetera_testbed::Cluster;

use crate::backup::archive::{Archive, FAST, await_archived};
use crate::programs::Implementation::Cetera;

const SECRET: &str = "hunter2";
const AGE_KEY: &str = "AGE-SECRET-KEY-1HUNTER2HUNTER2";

/// Starts a server in `dir` that must fail without creating its data directory. Returns what it printed.
#[track_caller]
fn rejection(dir: &Path, arguments: &[&str], env: &[(&str, &str)]) -> String {
    let mut command = Command::new(Cetera.program());
    command.current_dir(dir).env_clear().envs(env.iter().copied()).stdin(Stdio::null());
    // A server that accepted the backup flags would fail at this socket instead of running.
    command.args(["--data-dir=data", "--listen-client-urls=unix:///dev/null/client"]);
    let output = command.arg("--advertise-client-urls=unix:///dev/null/client").args(arguments).output().unwrap();
    let text = String::from_utf8([output.stdout, output.stderr].concat()).unwrap();
    assert!(!output.status.success() && !dir.join("data").exists(), "{arguments:?}: {text}");
    assert!(!text.to_lowercase().contains(SECRET), "{arguments:?}: {text}");
    text
}

#[test]
fn invalid_settings_fail_before_the_data_directory_is_created() {
    let dir = tempfile::tempdir().unwrap();
    let url = |name: &str| format!("--backup-url=file://{}/{name}", dir.path().display());
    std::fs::create_dir(dir.path().join("wal")).unwrap();
    std::os::unix::fs::symlink("wal", dir.path().join("link")).unwrap();
    std::fs::write(dir.path().join("mistyped"), AGE_KEY).unwrap();
    let valid = url("archive");
    for (arguments, expected) in [
        (&["--backup-url=/mnt/backup"][..], "--backup-url: the backup URL must look like file:///"),
        (&["--backup-url=s3://bucket?endpoint=http://127.0.0.1:1"], "--backup-url: no S3 credentials"),
        (&[&url("data")], "is inside --data-dir"),
        (&[&url("data/member/backup")], "is inside --data-dir"),
        (&[&url("link/backup"), "--wal-dir=missing/../wal"], "is inside --wal-dir"),
        (&[&valid, "--backup-key-file=missing"], "--backup-key-file: cannot read the key file missing"),
        (&[&valid, "--backup-key-file=mistyped"], "--backup-key-file: invalid key file mistyped"),
        (&[&valid, "--backup-key-file", AGE_KEY], "save the key in a file"),
        (&[&valid, "--backup-key-file=AGE-SECRET-KEY-PQ-1HUNTER2HUNTER2"], "save the key in a file"),
        (&[&valid, "--backup-retention=7"], "must be a duration such as 30s, 12h or 7d"),
        (&[&valid, "--backup-interval=0"], "--backup-interval must be between"),
        (&["--backup-retention=7d"], "--backup-retention requires --backup-url"),
    ] {
        let text = rejection(dir.path(), arguments, &[]);
        assert!(text.contains(expected), "{arguments:?}: {text}");
    }
    assert!(!dir.path().join("archive").exists());
}

#[test]
fn secrets_in_the_url_are_never_printed() {
    let dir = tempfile::tempdir().unwrap();
    let file = dir.path().join("cetera.yaml");
    let from_file = format!("--config-file={}", file.display());
    for url in [
        format!("s3://id:{SECRET}@bucket/prefix"),
        format!("s3://id:a/{SECRET}@bucket"),
        format!("s3://bucket/prefix?secret_access_key={SECRET}"),
        format!("s3://bucket?endpoint=http://id:{SECRET}@127.0.0.1:1"),
        format!("https://id:{SECRET}@127.0.0.1:1/bucket"),
    ] {
        std::fs::write(&file, format!("data-dir: data\nbackup-url: {url}\n")).unwrap();
        assert!(rejection(dir.path(), &["--backup-url", &url], &[]).contains("--backup-url: "));
        assert!(rejection(dir.path(), &[], &[("ETCD_BACKUP_URL", &url)]).contains("--backup-url: "));
        assert!(rejection(dir.path(), &[&from_file], &[]).contains("--backup-url: "));
        let shown = Command::new(Cetera.program()).args(["config", "show", &from_file]).output().unwrap();
        let shown = String::from_utf8([shown.stdout, shown.stderr].concat()).unwrap();
        assert!(shown.contains("://********") && !shown.contains(SECRET), "{shown}");
    }
    let url = format!("s3://id:{SECRET}@bucket");
    assert!(rejection(dir.path(), &["--backup-url=", &url], &[]).contains("is not a valid flag"));
    assert!(rejection(dir.path(), &[], &[("ETCD_BACKUP_URI", &url)]).contains("ETCD_BACKUP_URI=********"));
}

#[test]
fn a_running_member_shows_neither_its_key_nor_an_overridden_url() {
    let archive = Archive::new();
    let (key, key_file) = (cetera_backup::generate_key().0, archive.dir.path().join("key"));
    std::fs::write(&key_file, &key).unwrap();
    let mut cluster = Cluster::new(Cetera, 1, &FAST);
    let launch = &mut cluster.members[0].launch;
    launch.flags.extend(["--backup-url".to_owned(), format!("s3://id:{SECRET}@bucket")]);
    launch.flags.extend([format!("--backup-url=s3://bucket?key={SECRET}"), format!("--backup-url={}", archive.url)]);
    launch.env.push(("ETCD_BACKUP_KEY_FILE".to_owned(), key_file.display().to_string()));
    launch.env.push(("ETCD_BACKUP_RETENTION".to_owned(), "30d".to_owned()));
    cluster.start_all().settle();
    await_archived(&cluster);
    let member = &cluster[0];
    let (log, vars) = (member.log(), member.http_get("/debug/vars").unwrap());
    assert!(log.contains(r#""backup-retention":"720h0m0s""#) && log.contains(r#""encrypted":true"#), "{log}");
    assert!(log.contains("on the same file system as this member's data"), "{log}");
    assert!(vars.contains(&archive.url), "{vars}");
    for text in [log, vars, member.http_get("/metrics").unwrap()] {
        assert!(!text.contains(SECRET) && !text.contains(key.lines().last().unwrap()), "{text}");
    }
}

#[test]
fn a_member_without_the_flag_has_no_backup_metrics() {
    let cluster = Cluster::start(Cetera, 1, &[]);
    let text = cluster[0].http_get("/metrics").unwrap();
    assert!(text.contains("etcd_server_has_leader 1") && !text.contains("cetera_backup_"));
}
