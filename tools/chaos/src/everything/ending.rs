//! Checks the clients' journals, the members' data and features, and a restored backup, after the last fault.

use std::process::Command;

use cetera_etcd::{Client, Error};
use cetera_proto::etcdserverpb as pb;
use cetera_proto::services::MethodId;
use cetera_testbed::process::Launch;
use cetera_testbed::{Member, shell};

use super::Result;
use super::cluster::{Cluster, LIMITED, MEMBERS, builder, say};
use super::history::Change;
use super::journal::{Journal, Kind};
use super::tutorial::{FENCED, LEASED, PREFIX, USER};
use super::wait::{TIMEOUT, ensure, until};
use super::workload::{KUBERNETES, Workload};
use crate::backup::Archive;
use crate::conn::Reply;
use crate::{logs, state};

/// Stops the clients, and reports each failed check to the harness.
pub(super) async fn verify(cluster: &Cluster, workload: &Workload) -> Result {
    let report = |subject: &str, outcome: Result| {
        if let Err(error) = outcome {
            cluster.harness.report(format!("{subject}: {error}"));
        }
    };
    say("stop the clients, and check the members");
    workload.stop();
    cluster.collector.hosts.take();
    for n in 0..MEMBERS {
        report(&format!("m{n}"), check_outputs(cluster, n).await);
        report(&format!("m{n}"), check_rules(cluster, cluster.member(n)).await);
    }
    let have_expired = async || ensure(workload.root.get(LEASED).prefix().await?.is_empty(), "their keys remain");
    until("the leases to expire", have_expired).await?;
    let revision = workload.await_history().await?;
    for journal in workload.journals.borrow_mut().iter_mut() {
        journal.refresh()?;
        let history = workload.history.borrow();
        report(journal.name, history.check_writes(&journal.records));
        report(journal.name, history.check_watch(&journal.records));
        report(journal.name, history.check_leases(&journal.records));
        report(journal.name, check_coverage(journal));
    }
    report("the fence", workload.history.borrow().check_fence());
    for n in 0..MEMBERS {
        report(&format!("m{n}"), check_keys(&cluster.client_of(n)?, workload, revision).await);
    }
    // A member that repairs a difference meanwhile leaves a log line, which also fails this check.
    let are_equal = async || ensure(state::equal_states(&cluster.harness).await?, "no member reports its state");
    report("the members", until("equal states", are_equal).await);
    say(&format!("restore revision {revision}"));
    report("the restore", check_restore(cluster, workload, revision).await);
    cluster.await_healthy().await
}

/// Prints what a client did, and fails if it left a check without input.
fn check_coverage(journal: &Journal) -> Result {
    let [writes, events, watches, renewals, refusals] =
        [Kind::Wrote, Kind::Event, Kind::Watch, Kind::Renewed, Kind::Refused].map(|kind| journal.of(kind).count());
    let summary = format!("  {}: {writes} writes, {events} events in {watches} watch(es)", journal.name);
    if journal.name == KUBERNETES {
        say(&summary);
        return Ok(());
    }
    let passes = journal.of(Kind::Wrote).filter(|record| record.key == FENCED).count();
    say(&format!("{summary}, {renewals} renewals; the fence passed {passes} writes and refused {refusals}"));
    ensure(![renewals, passes, refusals].contains(&0), "the lease or the fence was not exercised")
}

/// Checks that a member audits, traces and compresses new writes.
async fn check_outputs(cluster: &Cluster, n: usize) -> Result {
    let (client, key) = (cluster.client_of(n)?, format!("/probe/m{n}"));
    until("the features to take effect", async || {
        client.put(key.clone(), "compressible ".repeat(4_000)).await?;
        let metrics = cluster.member(n).get("/metrics").await?;
        let mut ratios = metrics.lines().filter_map(|it| it.strip_prefix("cetera_compression_ratio")?.split_once(' '));
        let effects = [
            ("compression", ratios.any(|(_, ratio)| ratio.parse().is_ok_and(|ratio: f64| ratio > 1.0))),
            ("audit log", logs::read(&cluster.audit_log(n))?.contains(&key)),
            ("tracing", cluster.collector.hosts.borrow().contains(&cluster.harness.sandbox.host(n))),
        ];
        ensure(effects.iter().all(|effect| effect.1), format!("{effects:?}"))
    })
    .await
}

/// Checks that a member enforces the permissions and the limit that older releases stored.
async fn check_rules(cluster: &Cluster, member: &Member) -> Result {
    let connect = || builder(member.launch.address(), &cluster.certificates).timeout(TIMEOUT);
    let (root, user) = (connect().build()?, connect().user(USER, USER).build()?);
    user.get(PREFIX).await?;
    let read = user.get(LIMITED).await;
    ensure(matches!(read, Err(Error::PermissionDenied)), format!("a forbidden read returned {read:?}"))?;
    let put = root.put(format!("{LIMITED}second"), "value").await;
    let is_limited = put.as_ref().is_err_and(|error| error.to_string().contains("limit exceeded"));
    ensure(is_limited, format!("a put beyond the limit returned {put:?}"))
}

async fn check_keys(client: &Client, workload: &Workload, revision: i64) -> Result {
    let found = client.with_timeout(TIMEOUT).get("\0").from_key().revision(revision).await?;
    workload.history.borrow().check_keys(revision, &found.iter().map(Change::of).collect::<Vec<_>>())
}

/// Verifies the archive, starts a new member from it, and compares that with the cluster.
async fn check_restore(cluster: &Cluster, workload: &Workload, revision: i64) -> Result {
    let server = &cluster.options.server;
    let conn = cluster.member(0).dial(TIMEOUT).await.ok_or("cannot connect to m0")?;
    let hash: pb::HashKvResponse = match conn.call(MethodId::HashKv, &pb::HashKvRequest { revision }, TIMEOUT).await {
        Reply::Done(hash) => hash,
        other => return Err(format!("HashKV returned {other:?}").into()),
    };
    let mut archive = Archive::at(server, cluster.bucket.url(), &cluster.dir);
    archive.expected_gaps = cluster.archive_gaps.take();
    archive.verify(&hash).await?;

    let launch = Launch::new(server, &cluster.dir.join("restored"))?.with_flags(cluster.certificates.server_flags());
    let member = Member::new(Launch { is_secure: true, has_peer_tls: true, inherits_env: false, ..launch });
    let (name, url) = (member.name(), member.peer_url());
    let mut restore = Command::new(server);
    restore
        .args(["util", "snapshot", "restore", &archive.snapshot, "--name", name, "--data-dir"])
        .arg(member.data_dir());
    shell::run(restore.args(["--initial-advertise-peer-urls", &url, "--initial-cluster", &format!("{name}={url}")]))?;
    member.try_start(&member.launch)?;
    let client = builder(member.launch.address(), &cluster.certificates).build()?;
    until("the restored member", async || Ok(client.get("any").await?)).await?;
    check_keys(&client, workload, revision).await?;
    check_rules(cluster, &member).await
}
