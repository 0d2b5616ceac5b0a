//! Sets up the hosts of three voters and a replica, with their volumes, certificates, archive and trace collector.

use std::cell::{Cell, RefCell};
use std::ops::Range;
use std::path::{Path, PathBuf};
use std::process::{Command, Output};
use std::rc::Rc;
use std::time::{Duration, UNIX_EPOCH};

use cetera_etcd::{Client, ClientBuilder, Tls};
use cetera_rng::Rng;
use cetera_testbed::process::{Launch, Place};
use cetera_testbed::s3::{Behavior, S3Double};
use tokio::net::TcpListener;

use super::collector::Collector;
use super::wait::{TIMEOUT, ensure, until};
use super::{Options, Result};
use crate::disk::{Disk, Hooks, copy_dir};
use crate::links::Links;
use crate::member::{AUTO, COMPRESSION, Member, REPLICA, is_clean_exit};
use crate::mixed;
use crate::nemesis::Harness;
use crate::proxy::Proxy;
use crate::sandbox::Sandbox;
use crate::tls::Certificates;

/// The number of voters, which is also the index of the replica.
pub(super) const VOTERS: usize = 3;
pub(super) const MEMBERS: usize = VOTERS + 1;
pub(super) const MIB: u64 = 1 << 20;
pub(super) const YEAR: Duration = Duration::from_secs(365 * 24 * 3600);
/// The prefix of the keys that the operator may delete to make room.
pub(super) const DISPOSABLE: &str = "/scratch/";
/// A prefix that is limited to one key.
pub(super) const LIMITED: &str = "/limited/";
/// The fault hook that makes a disk slow.
pub(super) const SYNC_DELAY: &str = "sync_delay_us";
const VOLUME_BYTES: [u64; MEMBERS] = [224 * MIB, 240 * MIB, 256 * MIB, 304 * MIB];
/// The room that each volume has for etcd's files, until the migration ends.
const ETCD_BYTES: u64 = 160 * MIB;
const REQUEST_TIMEOUT: Duration = Duration::from_secs(5);

#[derive(Clone, Copy, Debug, Eq, Ord, PartialEq, PartialOrd)]
pub(super) enum Release {
    Etcd,
    Previous,
    Current,
}

pub(super) struct Cluster {
    pub(super) options: Options,
    pub(super) dir: PathBuf,
    pub(super) harness: Harness,
    pub(super) links: Links,
    /// Root's certificate, and the CA of all others.
    pub(super) certificates: Certificates,
    pub(super) bucket: S3Double,
    /// The members' route to the bucket.
    pub(super) bucket_proxy: Proxy,
    pub(super) is_bucket_cut_off: Cell<bool>,
    /// The revisions at which the archive may have gaps, because a full disk kept no log for an unreachable bucket.
    pub(super) archive_gaps: RefCell<Vec<Range<i64>>>,
    pub(super) collector: Collector,
    /// The voter that has a leader priority.
    pub(super) preferred: usize,
    /// What each host has installed. The replica's has nothing until the migration ends.
    pub(super) releases: [Cell<Option<Release>>; MEMBERS],
    /// Whether each member's certificate is about to expire.
    pub(super) expires_soon: [Cell<bool>; MEMBERS],
    /// The usual size of each volume.
    pub(super) volume_bytes: [u64; MEMBERS],
    pub(super) volumes: Vec<Disk>,
}

impl Cluster {
    pub(super) async fn prepare(options: &Options, sandbox: Sandbox, dir: &Path, rng: &mut Rng) -> Result<Cluster> {
        let certificates = Certificates::create(&dir.join("certificates"))?;
        let mut volume_bytes = VOLUME_BYTES;
        rng.shuffle(&mut volume_bytes);
        let peers: Vec<_> = sandbox.places().iter().map(|it| format!("{}=http://{}", it.name, it.peer)).collect();
        let (mut members, mut volumes) = (Vec::new(), Vec::new());
        for (n, place) in sandbox.places().iter().enumerate() {
            let home = dir.join(&place.name);
            let volume = Disk::mount(&home.join("volume"), volume_bytes[n] + ETCD_BYTES)?;
            let hooks = Hooks::new(&home.join("faults"));
            let place = Place { cluster: peers[..VOTERS.max(n + 1)].join(","), ..place.clone() };
            let launch = Launch {
                data_dir: volume.dir.join("data"),
                flags: certificates.issue(&place.name, &sandbox.host(n), YEAR)?.server_flags(),
                env: S3Double::CREDENTIALS.map(|(name, value)| (name.to_owned(), value.to_owned())).to_vec(),
                inherits_env: false,
                log_level: "info",
                is_secure: true,
                has_peer_tls: true,
                ..Launch::at(&options.server, &home, place)?
            };
            let launch = launch.with_flags(["--bcrypt-cost=4", "--watch-progress-notify-interval=5s"]);
            members.push(Member::new(launch, hooks, None));
            volumes.push(volume);
        }
        let (bucket, collector) = (S3Double::start(Behavior::default())?, Collector::default());
        let listener = TcpListener::bind((sandbox.clients(), Collector::PORT)).await?;
        tokio::task::spawn_local(collector.clone().listen(listener));
        Ok(Cluster {
            options: options.clone(),
            dir: dir.to_owned(),
            bucket_proxy: Proxy::start(sandbox.clients(), &format!("127.0.0.1:{}", bucket.port), Vec::new(), 0).await?,
            harness: Harness::new(members, Vec::new(), Vec::new(), Rc::new(sandbox)),
            links: Links::default(),
            certificates,
            bucket,
            is_bucket_cut_off: Cell::new(false),
            archive_gaps: RefCell::default(),
            collector,
            preferred: rng.below(VOTERS as u64) as usize,
            releases: Default::default(),
            expires_soon: Default::default(),
            volume_bytes,
            volumes,
        })
    }

    pub(super) fn member(&self, n: usize) -> &Member {
        &self.harness.members[n]
    }

    /// Returns the number of members so far.
    pub(super) fn size(&self) -> usize {
        self.releases.iter().filter_map(Cell::get).count()
    }

    pub(super) fn audit_log(&self, n: usize) -> PathBuf {
        self.member(n).launch.log.with_file_name("audit.log")
    }

    /// Starts a member with every feature that its release has.
    pub(super) fn start(&self, n: usize) -> Result {
        let (member, release) = (self.member(n), self.releases[n].get().ok_or("no release is installed")?);
        let mut launch = member.launch.clone();
        match release {
            Release::Etcd => (launch.program, launch.log) = (self.options.etcd.clone(), member.etcd_log()),
            Release::Previous => launch.program.clone_from(&self.options.previous),
            Release::Current => {
                launch.env.push(member.hooks.variable());
                launch = launch.with_flags([
                    "--enable-distributed-tracing",
                    "--distributed-tracing-sampling-rate=250000",
                    &format!("--distributed-tracing-address={}:{}", self.harness.sandbox.clients(), Collector::PORT),
                ]);
            }
        }
        if release > Release::Etcd {
            launch = launch.with_flags([
                AUTO,
                COMPRESSION,
                "--initial-cluster-bootstrap=false",
                &format!("--audit-log={}", self.audit_log(n).display()),
                &format!("--backup-url=s3://{}/prod?endpoint=http://{}", S3Double::BUCKET, self.bucket_proxy.address()),
                "--backup-interval=1s",
                "--backup-base-interval=2m",
                "--backup-retention=10m",
            ]);
            launch = launch.with_flags((n == self.preferred).then_some("--leader-priority=10"));
            launch = launch.with_flags((n == VOTERS).then_some(REPLICA));
        }
        Ok(member.try_start(&launch)?)
    }

    /// Stops a member with SIGTERM, and returns whether it exited cleanly.
    pub(super) async fn stop(&self, n: usize) -> Result<bool> {
        let _lock = self.member(n).try_lock();
        Ok(is_clean_exit(self.member(n).terminate(TIMEOUT).await.ok_or(format!("m{n} ignored SIGTERM"))?))
    }

    pub(super) fn kill(&self, n: usize) -> Result {
        self.member(n).kill().map_err(|exit| format!("m{n} exited: {}", exit.status).into())
    }

    /// Fails if a member has exited by itself, which no fault of this test excuses.
    pub(super) fn check_running(&self) -> Result {
        let mut members = self.harness.members.iter().filter(|member| member.try_lock().is_some());
        Ok(members.try_for_each(|member| member.check_running())?)
    }

    /// Kills the members, and returns the violations that were reported or that their logs show.
    pub(super) fn shut_down(&self) -> Vec<String> {
        for member in &self.harness.members {
            drop(member.detach());
            mixed::check_logs(&self.harness, member);
        }
        self.harness.findings.take()
    }

    pub(super) fn save_volumes(&self) -> Result {
        for volume in &self.volumes {
            volume.free()?;
            copy_dir(&volume.dir, &volume.dir.with_extension("saved"))?;
        }
        Ok(())
    }

    pub(super) fn install_certificate(&self, n: usize, lifetime: Duration) -> Result {
        self.certificates.issue(self.member(n).name(), &self.harness.sandbox.host(n), lifetime)?;
        self.expires_soon[n].set(lifetime < YEAR);
        Ok(())
    }

    /// Returns the client URLs of the first `count` members.
    pub(super) fn endpoints(&self, count: usize) -> String {
        (0..count).map(|n| self.member(n).launch.address()).collect::<Vec<_>>().join(",")
    }

    /// Returns root's client of all members.
    pub(super) fn client(&self) -> Result<Client> {
        Ok(builder(self.endpoints(MEMBERS), &self.certificates).build()?)
    }

    /// Returns root's client of one member.
    pub(super) fn client_of(&self, n: usize) -> Result<Client> {
        Ok(builder(self.member(n).launch.address(), &self.certificates).build()?)
    }

    pub(super) async fn leader(&self) -> Result<usize> {
        for n in 0..VOTERS {
            let status = self.member(n).status().await.unwrap_or_default();
            if status.header.is_some_and(|header| header.member_id == status.leader) {
                return Ok(n);
            }
        }
        Err("no member leads".into())
    }

    /// Runs a command line as root, with the newest release of Cetera that any member has.
    pub(super) async fn output(&self, line: &str) -> Result<Output> {
        let is_current = self.releases.iter().any(|release| release.get() == Some(Release::Current));
        let mut command = Command::new(if is_current { &self.options.server } else { &self.options.previous });
        command.env_clear().args(line.split(' ')).args(self.certificates.client_flags());
        command.arg(format!("--endpoints={}", self.endpoints(self.size())));
        Ok(tokio::task::spawn_blocking(move || command.output()).await??)
    }

    /// Like [`Cluster::output`], but the command must succeed.
    pub(super) async fn command(&self, line: &str) -> Result {
        let Output { status, stdout, stderr } = self.output(line).await?;
        let printed = String::from_utf8_lossy(&[stdout, stderr].concat()).into_owned();
        ensure(status.success(), format!("`cetera {line}` failed: {printed}"))
    }

    pub(super) async fn await_healthy(&self) -> Result {
        until("a healthy cluster", async || {
            if self.releases.iter().any(|release| release.get() > Some(Release::Etcd)) {
                self.command("status").await?;
            }
            for n in 0..self.size() {
                self.member(n).health().await.map_err(|error| format!("m{n}: {error}"))?;
            }
            Ok(())
        })
        .await
    }
}

pub(super) fn builder(endpoints: String, certificates: &Certificates) -> ClientBuilder {
    let file = |name| certificates.dir().join(name);
    let tls = Tls::new().ca_file(file("ca.pem")).identity_files(file("cert.pem"), file("key.pem"));
    Client::builder(endpoints).tls(tls).timeout(REQUEST_TIMEOUT)
}

/// Returns the Unix time, which the Go clients share.
pub(super) fn now_ms() -> i64 {
    UNIX_EPOCH.elapsed().unwrap_or_default().as_millis() as i64
}

/// Prints a step with the time of day in UTC, for comparison with the members' logs.
pub(super) fn say(text: &str) {
    let seconds = now_ms() / 1000;
    println!("{:02}:{:02}:{:02} {text}", seconds / 3600 % 24, seconds / 60 % 60, seconds % 60);
}
