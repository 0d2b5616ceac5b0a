//! Starts the cluster on etcd, migrates it to the last release, upgrades it, rolls it back and upgrades it again. Kills
//! and partitions occur on the way.

use cetera_rng::Rng;

use super::cluster::{Cluster, LIMITED, MEMBERS, Release, VOTERS, say};
use super::tutorial::{PREFIX, USER};
use super::wait::{ensure, until};
use super::workload::{KUBERNETES, Workload};
use super::{Result, faults};

/// Starts three etcd members, and enables authentication.
pub(super) async fn start_etcd(cluster: &Cluster) -> Result {
    let sizes = cluster.volume_bytes.map(|bytes| bytes >> 20);
    say(&format!("start etcd; the volumes will have {sizes:?} MiB, and m{} has priority", cluster.preferred));
    for n in 0..VOTERS {
        cluster.releases[n].set(Some(Release::Etcd));
        cluster.start(n)?;
    }
    cluster.await_healthy().await?;
    for line in [
        "user add root:root",
        "user grant-role root root",
        &format!("user add {KUBERNETES} --no-password"),
        &format!("user grant-role {KUBERNETES} root"),
        &format!("user add {USER}:{USER}"),
        &format!("role add {USER}"),
        &format!("role grant-permission {USER} --prefix readwrite {PREFIX}"),
        &format!("user grant-role {USER} {USER}"),
        "auth enable",
    ] {
        cluster.command(&format!("ctl {line} --command-timeout=1m --dial-timeout=1m")).await?;
    }
    Ok(())
}

pub(super) async fn run(cluster: &Cluster, workload: &Workload, rng: &mut Rng) -> Result {
    // The API server exits if its store fails while it starts.
    until("the API server", async || {
        let response = crate::member::get("https://127.0.0.1:6443", "/readyz").await?;
        ensure(response.starts_with("HTTP/1.1 200"), response)
    })
    .await?;
    workload.await_progress().await?;
    faults::disturb(cluster, workload, rng).await?;
    roll_out(cluster, workload, Release::Previous, rng).await?;

    say("finalize the migration, add the replica and set limits");
    cluster.command("migrate finalize").await?;
    for n in 0..VOTERS {
        std::fs::remove_dir_all(cluster.member(n).data_dir().join("member/etcd-backup"))?;
    }
    (0..MEMBERS).try_for_each(|n| cluster.volumes[n].resize(cluster.volume_bytes[n]))?;
    cluster.releases[VOTERS].set(Some(Release::Previous));
    cluster.start(VOTERS)?;
    cluster.await_healthy().await?;
    cluster.command(&format!("limit set --prefix {LIMITED} --keys 1")).await?;
    cluster.command(&format!("limit set --client {USER} --writes-per-second 50")).await?;
    cluster.command(&format!("put {LIMITED}first value")).await?;
    faults::disturb(cluster, workload, rng).await?;

    for release in [Release::Current, Release::Previous, Release::Current] {
        roll_out(cluster, workload, release, rng).await?;
    }
    ensure(cluster.harness.has_hooks(), "slow disks need a --server with the feature fault-hooks")?;
    // This limit prevents a rollback, so it must come last.
    cluster.command("limit set --prefix /registry/ --bytes 16000000").await?;
    // This cannot wait until the end, because faults postpone leader placement by up to 16 minutes.
    let leads = async || ensure(cluster.leader().await? == cluster.preferred, "another member leads");
    until("the member with priority to lead", leads).await
}

/// Restarts one member at a time with `release`, and injects faults once while the releases are mixed.
async fn roll_out(cluster: &Cluster, workload: &Workload, release: Release, rng: &mut Rng) -> Result {
    let mut order: Vec<usize> = (0..cluster.size()).collect();
    rng.shuffle(&mut order);
    let disturbed = order[rng.below(order.len() as u64 - 1) as usize];
    for n in order {
        say(&format!("restart m{n} with the release {release:?}"));
        ensure(cluster.stop(n).await?, format!("m{n} did not exit cleanly"))?;
        let replaced = cluster.releases[n].replace(Some(release));
        cluster.start(n)?;
        cluster.await_healthy().await?;
        if replaced == Some(Release::Etcd) {
            cluster.command("migrate status --wait --timeout=3m").await?;
        }
        workload.await_progress().await?;
        if n == disturbed {
            faults::disturb(cluster, workload, rng).await?;
        }
    }
    Ok(())
}
