//! Drives an etcd cluster through random maintenance, failures and membership changes, and then stops it.

mod ending;
mod membership;

use cetera_proto::authpb::Permission;
use cetera_proto::etcdserverpb::{self as pb, alarm_request::AlarmAction};
use cetera_rng::Rng;
use cetera_testbed::{Cluster, Member};
use tokio::net::TcpSocket;

use super::files::{self, OldDatabase};
use super::requests::{PASSWORDS, ROLES, USERS};
use super::workload::{Session, Workload};
use crate::programs::Implementation::Etcd;

/// The flags of both implementations. The short timeouts make elections cheap.
pub(super) const FLAGS: [&str; 3] =
    ["--heartbeat-interval=30", "--election-timeout=300", "--strict-reconfig-check=false"];

pub(super) struct Run {
    pub(super) cluster: Cluster,
    pub(super) rng: Rng,
    pub(super) workload: Workload,
    /// Indexes into the cluster's members.
    pub(super) voters: Vec<usize>,
    pub(super) learner: Option<usize>,
    has_wal_dir: bool,
    /// The databases that the first members get back after the final kill.
    old_databases: Vec<OldDatabase>,
    /// Reserves the peer ports of a learner that never starts.
    absent: [TcpSocket; 2],
}

impl Run {
    /// Returns a stopped cluster with a random past.
    pub(super) fn random(seed: u64, minor: u32) -> Run {
        let mut rng = Rng::new(seed);
        let (tuning, size) = (tuning(&mut rng, minor), if rng.chance(60) { 3 } else { 1 });
        let flags: Vec<&str> = FLAGS.into_iter().chain(tuning.iter().map(String::as_str)).collect();
        let (has_auth, has_wal_dir) = (rng.chance(70), rng.chance(25));
        let mut run = Run::start(Cluster::new(Etcd, size, &flags), rng, Workload::new(minor, has_auth), has_wal_dir);
        if run.rng.chance(20) {
            run.send(60);
            run.restore(&flags);
        }
        if run.rng.chance(70) {
            run.send(30);
            run.save_databases();
        }
        for _ in 0..run.rng.within(1, 5) {
            run.send(50);
            match run.rng.below(20) {
                0..7 => run.change_membership(),
                7..11 => run.lag(),
                11..14 => run.crash(),
                14..17 => run.defragment(),
                17 => run.fill_segment(),
                _ if run.workload.alarm_types().is_empty() => run.crash(),
                _ => run.raise_alarm(),
            }
        }
        if run.voters.len() > 2 && run.rng.chance(25) {
            let follower = run.follower();
            run.cluster[follower].kill();
            run.workload.note("end: a member is far behind");
        }
        run.send(50);
        let changes_learners = run.rng.chance(30);
        if run.rng.chance(80) {
            run.kill_under_load(changes_learners)
        } else {
            run.stop()
        }
        // Automatic compaction would change the state after recovery.
        run.cluster.iter_mut().for_each(|member| member.launch.flags.retain(|flag| !tuning.contains(flag)));
        run
    }

    pub(super) fn start(cluster: Cluster, rng: Rng, workload: Workload, has_wal_dir: bool) -> Run {
        let absent = [(); 2].map(|()| {
            let socket = TcpSocket::new_v4().expect("a socket");
            socket.bind(([127, 0, 0, 1], 0).into()).expect("a free port");
            socket
        });
        let voters = (0..cluster.len()).collect();
        let mut run =
            Run { cluster, rng, workload, voters, learner: None, has_wal_dir, old_databases: Vec::new(), absent };
        run.cluster.set_user("root", "root");
        run.start_members(&run.voters.clone());
        if run.workload.has_auth {
            run.enable_auth();
            run.add_user();
        }
        run
    }

    /// Returns the current members.
    pub(super) fn members(&self) -> impl Iterator<Item = &Member> {
        self.voters.iter().chain(&self.learner).map(|&index| &self.cluster[index])
    }

    /// Sends `count` random requests, one at a time.
    pub(super) fn send(&mut self, count: u64) {
        let addresses = self.addresses();
        let mut session = Session::new(&self.workload, &addresses, self.rng.next_u64());
        (0..count).for_each(|_| session.step());
    }

    pub(super) fn save_databases(&mut self) {
        self.old_databases = self.cluster.iter().map(OldDatabase::save).collect();
    }

    fn addresses(&self) -> Vec<String> {
        let voters = self.voters.iter().map(|&index| &self.cluster[index]);
        voters.filter(|member| member.is_running()).map(|member| member.launch.place.client.clone()).collect()
    }

    fn follower(&self) -> usize {
        let leader = self.cluster.leader();
        *self.voters.iter().find(|&&index| index != leader).expect("several voters")
    }

    fn wal_dir_flag(&self, index: usize) -> Option<String> {
        self.has_wal_dir.then(|| format!("--wal-dir={}/wal", files::root(&self.cluster[index]).display()))
    }

    fn start_members(&mut self, indexes: &[usize]) {
        for &index in indexes {
            let flag = self.wal_dir_flag(index);
            let member = &mut self.cluster[index];
            if let Some(flag) = flag.filter(|flag| !member.launch.flags.contains(flag)) {
                member.launch.flags.push(flag);
                self.workload.note("start: --wal-dir");
            }
            member.start_as(Etcd);
        }
        indexes.iter().for_each(|&index| _ = self.cluster[index].await_ready());
    }

    fn enable_auth(&self) {
        let root = || "root".to_owned();
        let add = pb::AuthUserAddRequest { name: root(), password: root(), ..Default::default() };
        self.cluster.despite_elections(|client| {
            // These fail if an earlier attempt got this far. Enabling auth checks their effect.
            let _ = client.call::<()>("Auth/UserAdd", &add);
            let _ =
                client.call::<()>("Auth/UserGrantRole", &pb::AuthUserGrantRoleRequest { user: root(), role: root() });
            client.call::<()>("Auth/AuthEnable", &())
        });
    }

    /// Adds a user that may access about half of the keys, until the workload changes that.
    fn add_user(&self) {
        let client = self.cluster.despite_elections(|client| Ok(client.clone()));
        let [user, role, password] = [USERS[0], ROLES[0], PASSWORDS[0]].map(String::from);
        let perm = Some(Permission { perm_type: 2, key: "ka".into(), range_end: "kh".into() });
        let add = pb::AuthUserAddRequest { name: user.clone(), password, ..Default::default() };
        let grant = pb::AuthRoleGrantPermissionRequest { name: role.clone(), perm };
        // The run is still valid if an election makes one of these fail.
        let _ = client.call::<()>("Auth/UserAdd", &add);
        let _ = client.call::<()>("Auth/RoleAdd", &pb::AuthRoleAddRequest { name: role.clone() });
        let _ = client.call::<()>("Auth/RoleGrantPermission", &grant);
        let _ = client.call::<()>("Auth/UserGrantRole", &pb::AuthUserGrantRoleRequest { user, role });
    }

    /// Replaces the cluster with one that the stock `etcdutl` restores from its snapshot.
    fn restore(&mut self, flags: &[&str]) {
        let restored = Cluster::new(Etcd, self.voters.len(), flags);
        let file = restored.dir.path().join("snapshot.db");
        let snapshot = self.cluster.despite_elections(|client| client.get("any").and_then(|_| client.snapshot()));
        std::fs::write(&file, snapshot).expect("written");
        self.cluster = restored;
        self.cluster.set_user("root", "root");
        let bump: &[&str] = if self.rng.coin() { &["--bump-revision=1000", "--mark-compacted"] } else { &[] };
        for (index, member) in self.cluster.iter().enumerate() {
            member.restore(Etcd.restore(&file).args(bump).args(self.wal_dir_flag(index)));
        }
        self.start_members(&self.voters.clone());
        self.workload.note("start: restored snapshot");
    }

    /// Keeps a follower down until it needs a snapshot.
    fn lag(&mut self) {
        if self.voters.len() < 3 {
            return self.crash();
        }
        let follower = self.follower();
        self.cluster[follower].kill();
        self.send(50);
        if self.workload.minor == 5 {
            // 3.5 always keeps 5,000 entries behind a snapshot, except after a restart.
            self.crash();
        }
        self.start_members(&[follower]);
    }

    /// Kills and restarts all running members.
    fn crash(&mut self) {
        let is_running = |index: &usize| self.cluster[*index].is_running();
        let running: Vec<usize> = self.voters.iter().copied().chain(self.learner).filter(is_running).collect();
        self.load_until_killed(false);
        self.start_members(&running);
        self.workload.note("maintenance: earlier crash");
    }

    fn defragment(&mut self) {
        self.cluster.despite_elections(|client| client.call::<()>("Maintenance/Defragment", &()));
        self.workload.note("maintenance: defragmentation");
    }

    /// Fills a WAL segment with puts that fail, so that the database stays small.
    fn fill_segment(&mut self) {
        let request =
            pb::PutRequest { key: "k".into(), value: vec![1; 1_400_000].into(), lease: 404, ..Default::default() };
        let client = self.cluster.despite_elections(|client| Ok(client.clone()));
        (0..48).for_each(|_| drop(client.call::<()>("KV/Put", &request)));
    }

    fn raise_alarm(&mut self) {
        let (member_id, alarm) = (self.cluster.id(self.voters[0]), pb::AlarmType::Nospace.into());
        let request = pb::AlarmRequest { action: AlarmAction::Activate.into(), member_id, alarm };
        self.cluster.despite_elections(|client| client.call::<()>("Maintenance/Alarm", &request));
    }
}

impl Drop for Run {
    fn drop(&mut self) {
        if std::thread::panicking() {
            self.cluster.dir.disable_cleanup(true);
            eprintln!("kept {}; the run covered {:?}", self.cluster.dir.path().display(), self.workload.situations());
        }
    }
}

/// Returns flags that vary how far the database, the snapshots and compactions lag behind the log.
fn tuning(rng: &mut Rng, minor: u32) -> Vec<String> {
    let prefix = if minor == 5 { "experimental-" } else { "" };
    let mut flags = Vec::new();
    if rng.chance(55) {
        flags.push(format!("--snapshot-count={}", rng.within(5, 60)));
        flags.extend((minor > 5).then(|| "--snapshot-catchup-entries=10".to_owned()));
    }
    flags.extend(rng.chance(60).then(|| "--backend-batch-interval=1m".to_owned()));
    flags.extend(rng.chance(35).then(|| "--auto-compaction-retention=1s".to_owned()));
    flags.extend(rng.chance(40).then(|| format!("--{prefix}compaction-batch-limit=5")));
    flags
}
