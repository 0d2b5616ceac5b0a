//! Injects faults in episodes. Partitions and slow disks end by themselves; the other faults last until the operator
//! repairs them, so an episode fails if `cetera status` omits a fault or gives a remedy that does not work.

use std::str::FromStr;
use std::time::{Duration, Instant};

use cetera_rng::Rng;
use tokio::time::sleep;

use super::Result;
use super::cluster::{Cluster, DISPOSABLE, MEMBERS, MIB, SYNC_DELAY, say};
use super::operator::Operator;
use super::wait::{POLL_INTERVAL, TIMEOUT, ensure, until};
use super::workload::Workload;
use crate::links::{ALL, End, Link, between};
use crate::proxy::Direction;

/// The percentage of episodes whose first fault targets the leader.
const LEADER_PERCENT: u64 = 40;
/// The least free space that a healthy member has.
const RESERVE: u64 = 92 * MIB;
const HUNG_US: i64 = 3_600_000_000;
/// A flood ends after this many consecutive refusals, or after this long if another fault blocks it.
const FLOOD_LIMITS: (u32, Duration) = (6, Duration::from_secs(45));
const FLOOD_VALUE_BYTES: usize = 512 << 10;
const FLOOD_PAUSE: Duration = Duration::from_millis(30);

/// The faults of an episode start in this order.
#[derive(Clone, Copy, Debug, Eq, Ord, PartialEq, PartialOrd)]
enum Fault {
    /// The bucket resets connections, or does not respond.
    Archive,
    /// The member's certificate is about to expire.
    Certificate,
    Slow,
    Hung,
    /// Another program takes all or most of the volume's free space.
    Full,
    Partition,
    Kill,
    /// The volume loses its files, with or without a crash.
    Lost,
    /// A client writes until the volumes are full.
    Flood,
}

const FAULTS: [(Fault, &str); 9] = [
    (Fault::Archive, "archive"),
    (Fault::Certificate, "certificate"),
    (Fault::Slow, "slow"),
    (Fault::Hung, "hung"),
    (Fault::Full, "full"),
    (Fault::Partition, "partition"),
    (Fault::Kill, "kill"),
    (Fault::Lost, "lost"),
    (Fault::Flood, "flood"),
];

/// Faults that overlap. Its text form joins their names with `+`.
#[derive(Clone, Debug, Eq, PartialEq)]
pub struct Episode(Vec<Fault>);

impl FromStr for Episode {
    type Err = String;

    fn from_str(text: &str) -> std::result::Result<Episode, String> {
        let faults = text.split('+').map(|name| FAULTS.iter().find(|it| it.1 == name).map(|it| it.0));
        let unknown = || format!("the faults are {}", FAULTS.map(|it| it.1).join(", "));
        faults.collect::<Option<_>>().map(Episode).ok_or_else(unknown)
    }
}

impl Episode {
    /// Returns three single faults and three pairs, which cover all faults, and one fault on two members. That is
    /// never a lost volume, because the loss of a majority can lose acknowledged writes.
    pub(super) fn round(rng: &mut Rng) -> Vec<Episode> {
        let mut faults = FAULTS.map(|it| it.0);
        rng.shuffle(&mut faults);
        let twice = [[Fault::Full, Fault::Kill, Fault::Partition, Fault::Slow, Fault::Hung][rng.below(5) as usize]; 2];
        let groups = faults[..3].chunks(1).chain(faults[3..].chunks(2)).chain([&twice[..]]);
        let mut episodes: Vec<_> = groups.map(|group| Episode(group.to_vec())).collect();
        rng.shuffle(&mut episodes);
        episodes
    }

    /// Injects the faults, and waits until the operator has made the cluster healthy and all clients work again.
    pub(super) async fn run(mut self, cluster: &Cluster, workload: &Workload, mut rng: Rng) -> Result {
        let first = workload.history.borrow().revision();
        self.inject(cluster, workload, &mut rng).await?;
        sleep(Duration::from_millis(rng.within(2_000, 10_000))).await;
        let (started, overlap) = (Instant::now(), Duration::from_millis(rng.below(8_000)));
        let mut operator = Operator::new(cluster, workload, &mut rng);
        let repair = async {
            loop {
                let (status, remaining) = (operator.attend().await?, unrepaired(cluster));
                if status["healthy"] == true && remaining.is_empty() && started.elapsed() > overlap {
                    return Ok(());
                }
                let failure = format!("no recovery from {:?}; unrepaired: {remaining:?}; status: {status}", self.0);
                ensure(started.elapsed() < TIMEOUT, failure)?;
                sleep(2 * POLL_INTERVAL).await;
            }
        };
        tokio::try_join!(repair, subside(cluster, overlap))?;
        if self.0.contains(&Fault::Flood) {
            until("the deletion of the flood", async || workload.discard().await).await?;
        }
        workload.await_progress().await?;
        shrink_volumes(cluster).await?;
        cluster.await_healthy().await?;
        if self.0.contains(&Fault::Archive) && self.0.iter().any(|it| matches!(it, Fault::Full | Fault::Flood)) {
            cluster.archive_gaps.borrow_mut().push(first..workload.history.borrow().revision());
        }
        // The bucket would otherwise keep a line for every request.
        cluster.bucket.take_requests();
        say(&format!("  recovered after {} s", started.elapsed().as_secs()));
        Ok(())
    }

    async fn inject(&mut self, cluster: &Cluster, workload: &Workload, rng: &mut Rng) -> Result {
        self.0.sort();
        let (leader, size) = (until("a leader", async || cluster.leader().await).await?, cluster.size());
        let random = rng.below(size as u64) as usize;
        let mut n = if rng.chance(LEADER_PERCENT) { leader } else { random };
        say(&format!("{:?}, while m{leader} leads", self.0));
        for (at, fault) in self.0.iter().enumerate() {
            say(&format!("  fault: {}", fault.inject(cluster, workload, n, Rng::new(rng.next_u64())).await?));
            sleep(Duration::from_millis(rng.below(2_000))).await;
            // Different faults may hit the same member.
            n = (n + rng.within(u64::from(self.0.get(at + 1) == Some(fault)), size as u64) as usize) % size;
        }
        Ok(())
    }
}

/// Injects one or two kills or partitions, and ends them without the operator, which needs this release's status.
pub(super) async fn disturb(cluster: &Cluster, workload: &Workload, rng: &mut Rng) -> Result {
    until("a compaction", async || workload.compact().await).await?;
    let faults = (0..rng.within(1, 3)).map(|_| if rng.coin() { Fault::Kill } else { Fault::Partition });
    Episode(faults.collect()).inject(cluster, workload, rng).await?;
    subside(cluster, Duration::from_millis(rng.within(2_000, 6_000))).await?;
    (0..cluster.size()).filter(|n| !cluster.member(*n).is_running()).try_for_each(|n| cluster.start(n))?;
    cluster.await_healthy().await?;
    workload.await_progress().await
}

impl Fault {
    /// Starts the fault on member `n`, and describes it.
    async fn inject(self, cluster: &Cluster, workload: &Workload, n: usize, mut rng: Rng) -> Result<String> {
        let member = cluster.member(n);
        Ok(match self {
            Fault::Archive => {
                let (flow, hangs) = (cluster.bucket_proxy.flow(0), rng.coin());
                cluster.is_bucket_cut_off.set(true);
                if hangs {
                    flow.hold(&Direction::BOTH);
                } else {
                    flow.refuse(true);
                    flow.reset();
                }
                format!("the bucket {}", if hangs { "does not respond" } else { "resets connections" })
            }
            Fault::Certificate => {
                cluster.install_certificate(n, Duration::from_secs(3600))?;
                format!("the certificate of m{n} expires in an hour")
            }
            Fault::Slow | Fault::Hung => {
                let delay_us = if self == Fault::Hung { HUNG_US } else { rng.within(150_000, 900_000) as i64 };
                member.hooks.set(&[(SYNC_DELAY, delay_us)])?;
                format!("a sync on m{n} takes {} ms", delay_us / 1000)
            }
            Fault::Full => {
                let left = if rng.coin() { 0 } else { rng.below(16 * MIB) };
                // A tmpfs allocates nothing if the member has taken any of that space meanwhile.
                until("a full volume", async || {
                    cluster.volumes[n].fill(left)?;
                    ensure(cluster.volumes[n].space()?.1 <= left, "it still has room")
                })
                .await?;
                format!("another program leaves {left} bytes on m{n}")
            }
            Fault::Partition => partition(cluster, n, &mut rng)?,
            Fault::Kill => {
                cluster.kill(n)?;
                format!("m{n} is killed")
            }
            Fault::Lost => {
                if rng.coin() {
                    cluster.kill(n)?;
                }
                cluster.volumes[n].free()?;
                // A running member may create a file meanwhile.
                until("an empty volume", async || Ok(std::fs::remove_dir_all(member.data_dir())?)).await?;
                format!("m{n} loses its volume{}", if member.is_running() { ", and keeps running" } else { "" })
            }
            Fault::Flood => flood(workload, &mut rng).await?,
        })
    }
}

fn partition(cluster: &Cluster, n: usize, rng: &mut Rng) -> Result<String> {
    let mut peers: Vec<usize> = (0..cluster.size()).filter(|other| *other != n).collect();
    rng.shuffle(&mut peers);
    let extent = rng.below(3);
    peers.truncate(if extent == 0 { 1 } else { MEMBERS });
    let mut links: Vec<Link> = peers.iter().flat_map(|other| between(n, *other)).collect();
    links.extend((extent == 2).then_some(Link { from: End::Clients, to: End::Member(n) }));
    cluster.links.drop_packets(&cluster.harness.sandbox, &links, ALL)?;
    Ok(format!("m{n} is cut off from the members {peers:?}{}", if extent == 2 { " and the clients" } else { "" }))
}

async fn flood(workload: &Workload, rng: &mut Rng) -> Result<String> {
    let (started, mut written, mut refusals) = (Instant::now(), 0, 0);
    let mut noise = vec![0; FLOOD_VALUE_BYTES];
    while refusals < FLOOD_LIMITS.0 && started.elapsed() < FLOOD_LIMITS.1 {
        let (key, tag) = (format!("{DISPOSABLE}{written}"), format!("flood-{};", rng.next_u64()));
        noise.as_chunks_mut().0.fill_with(|| rng.next_u64().to_le_bytes());
        match workload.root.put(key.clone(), [tag.as_bytes(), &noise].concat()).await {
            Ok(put) => {
                workload.tutorial.record(format!("wrote {} {key} {tag}", put.revision()))?;
                (written, refusals) = (written + 1, 0);
                sleep(FLOOD_PAUSE).await;
            }
            Err(error) => {
                refusals += u32::from(error == cetera_etcd::Error::NoSpace);
                workload.tutorial.record(format!("error in the flood: {error}"))?;
                sleep(POLL_INTERVAL).await;
            }
        }
    }
    Ok(format!("a client wrote {} MiB, and was then refused {refusals} times", (written * FLOOD_VALUE_BYTES) >> 20))
}

/// Ends the partitions and the slow disks after `delay`.
async fn subside(cluster: &Cluster, delay: Duration) -> Result {
    sleep(delay).await;
    let hooks = cluster.harness.members.iter().map(|member| &member.hooks);
    hooks.filter(|hooks| hooks.get(SYNC_DELAY) != HUNG_US).try_for_each(crate::disk::Hooks::heal)?;
    Ok(cluster.links.heal(&cluster.harness.sandbox)?)
}

/// Lists the faults that the operator has yet to repair.
fn unrepaired(cluster: &Cluster) -> Vec<String> {
    let mut faults = Vec::from_iter(cluster.is_bucket_cut_off.get().then(|| "the bucket".to_owned()));
    for (n, member) in cluster.harness.members.iter().enumerate() {
        let parts = [
            (!member.is_running(), "process"),
            (!member.data_dir().exists(), "data"),
            (member.hooks.get(SYNC_DELAY) != 0, "disk"),
            (cluster.volumes[n].space().is_ok_and(|(_, free)| free < RESERVE), "space"),
            (cluster.expires_soon[n].get(), "certificate"),
        ];
        faults.extend(parts.iter().filter(|it| it.0).map(|(_, part)| format!("the {part} of m{n}")));
    }
    faults
}

/// Takes back the space that the operator added, as fast as the members reclaim theirs.
async fn shrink_volumes(cluster: &Cluster) -> Result {
    for (n, volume) in cluster.volumes.iter().enumerate() {
        volume.free()?;
        until(&format!("m{n} to fit its original volume"), async || {
            let ((size, free), usual) = (volume.space()?, cluster.volume_bytes[n]);
            let target = (size - free + RESERVE / 2).clamp(usual, size);
            volume.resize(target)?;
            ensure(size - free + RESERVE <= usual, format!("it uses {} bytes", size - free))
        })
        .await?;
    }
    Ok(())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_round_follows_from_its_seed_and_has_every_fault() {
        for seed in 0..20 {
            let round = Episode::round(&mut Rng::new(seed));
            assert_eq!(round, Episode::round(&mut Rng::new(seed)));
            assert!(FAULTS.iter().all(|(fault, _)| round.iter().any(|episode| episode.0.contains(fault))));
            assert!(!round.contains(&"lost+lost".parse().unwrap()));
        }
    }
}
