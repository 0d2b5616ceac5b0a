//! Provokes the conditions of quotas, limits and certificates.

use std::fs;
use std::time::{Duration, UNIX_EPOCH};

use cetera_node::conditions::Condition as C;
use cetera_proto::etcdserverpb::StatusResponse;
use cetera_testbed::process::free_address;
use rcgen::{CertificateParams, KeyPair, date_time_ymd};

use super::signals::command;
use super::{Trial, prepare, set_faults, start};
use crate::collector::Collector;
use crate::ctl::Ctl as _;

const DAY: Duration = Duration::from_secs(86_400);

pub(super) fn space_runs_out(trial: &mut Trial) {
    let cluster = start(1, &["--compression=on"]);
    let (member, client) = (&cluster[0], cluster[0].client());
    member.await_log("started compression");
    (0..50).for_each(|number| _ = client.put(&format!("/app/{number}"), &"x".repeat(10_000)).expect("a put"));
    set_faults(member, "no_free_space 1");
    trial.shows(member, &[C::RestoreSpace, C::DiskFull]);
    set_faults(member, "no_free_space 0");
    trial.clears(member, &[C::RestoreSpace, C::DiskFull]);

    let StatusResponse { db_size, .. } = client.status().expect("a status");
    let start_at = |percent: i64| member.start_with(&[&format!("--quota-backend-bytes={}", 100 * db_size / percent)]);
    trial.shows(start_at(85).await_ready(), &[C::QuotaFilling, C::Growth, C::Compression]);
    let (code, text) = command(member.address(), &["status", "--wait=30s"]);
    assert!(code == Some(0) && text.lines().next().is_some_and(|line| line.contains("warning")), "{text}");
    assert!(text.split_once("of its quota").is_some_and(|(_, rest)| rest.contains("ompress")), "{text}");

    trial.shows(start_at(101).await_ready(), &[C::QuotaFull]);
    member.client().put("key", "value").expect_err("the quota is used up");
    trial.shows(member, &[C::NoSpaceAlarm]);
    member.ok(&["del", "--prefix", "/app/"]);
    let header = member.client().status().expect("a status").header.expect("a header");
    member.ok(&["compact", &header.revision.to_string()]);
    trial.clears(member, &[C::QuotaFilling, C::Growth, C::QuotaFull, C::NoSpaceAlarm]);
    trial.clears(member.start_with(&["--compression=off"]), &[C::Compression]);
}

pub(super) fn files_and_limits_need_attention(trial: &mut Trial) {
    let mut cluster = prepare(1, &[]);
    cluster[0].launch.has_peer_tls = true;
    let (key, now) = (KeyPair::generate().expect("a key"), UNIX_EPOCH.elapsed().expect("the time"));
    let [cert_file, key_file] = ["cert.pem", "key.pem"].map(|name| cluster.dir.path().join(name).display().to_string());
    let certify_until = |end: Duration| {
        let mut params = CertificateParams::new(vec!["127.0.0.1".to_owned()]).expect("a host");
        (params.not_before, params.not_after) = (date_time_ymd(2020, 1, 1), date_time_ymd(1970, 1, 1) + end);
        fs::write(&cert_file, params.self_signed(&key).expect("a certificate").pem()).expect("write the certificate");
    };
    fs::write(&key_file, key.serialize_pem()).expect("write the key");
    certify_until(now + 3_650 * DAY);
    let member = &cluster[0];
    member.start_with(&[&format!("--peer-cert-file={cert_file}"), &format!("--peer-key-file={key_file}")]);

    // This warning outlasts its cause by half a minute, so the other conditions are provoked meanwhile.
    member.await_ready().ok(&["limit", "set", "--prefix=/app/", "--keys=1"]);
    member.ok(&["put", "/app/1", "value"]);
    member.ctl(&["put", "/app/2", "value"]).expect_err("the limit is reached");
    trial.shows(member, &[C::LimitRejecting]);
    member.ok(&["limit", "set", "--prefix=/app/", "--keys=2"]);
    member.ok(&["put", "/app/2", "value"]);

    certify_until(now + DAY);
    trial.shows(member, &[C::CertificateExpiring]);
    certify_until(now - DAY);
    trial.shows(member, &[C::CertificateExpired]);
    certify_until(now + 3_650 * DAY);
    trial.clears(member, &[C::CertificateExpiring, C::CertificateExpired]);

    fs::write(&cert_file, "truncated").expect("write the certificate");
    trial.shows(member, &[C::FileUnusable]);
    certify_until(now + 3_650 * DAY);
    trial.clears(member, &[C::FileUnusable, C::LimitRejecting]);
}

pub(super) fn the_trace_collector_starts_late(trial: &mut Trial) {
    let address = free_address();
    let cluster = start(1, &["--enable-distributed-tracing", "--distributed-tracing-address", &address]);
    trial.shows(&cluster[0], &[C::TracingFailing]);
    let _collector = Collector::start(&address);
    trial.clears(&cluster[0], &[C::TracingFailing]);
}
