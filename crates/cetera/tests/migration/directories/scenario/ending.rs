//! Stops or kills a run's cluster, and records what its directories contain.

use std::sync::atomic::{AtomicBool, AtomicU64, Ordering::Relaxed};

use cetera_proto::etcdserverpb as pb;
use cetera_testbed::{Client, Member};

use super::{Run, Session, files};

const LOAD_THREADS: usize = 4;

impl Run {
    pub(super) fn stop(&mut self) {
        let leader = self.cluster.leader();
        let order = (0..self.cluster.len()).filter(|&index| index != leader).chain([leader]);
        order.for_each(|index| self.cluster[index].stop());
        self.workload.note("end: clean stop");
        self.inspect(false);
    }

    pub(crate) fn kill_under_load(&mut self, changes_learners: bool) {
        self.load_until_killed(changes_learners);
        self.workload.note("end: kill -9");
        for (old, member) in self.old_databases.iter().zip(&self.cluster.members) {
            if old.put_back(member) {
                self.workload.note("database: replaced with an earlier version");
            }
        }
        self.inspect(true);
    }

    /// Kills the members in random order while clients send requests.
    pub(super) fn load_until_killed(&mut self, changes_learners: bool) {
        let (addresses, sent, is_over) = (self.addresses(), AtomicU64::new(0), AtomicBool::new(false));
        let admin = changes_learners.then(|| self.cluster.despite_elections(|client| Ok(client.clone())));
        let urls = self.absent.each_ref().map(|socket| format!("http://{}", socket.local_addr().expect("bound")));
        std::thread::scope(|scope| {
            for _ in 0..LOAD_THREADS {
                let mut session = Session::new(&self.workload, &addresses, self.rng.next_u64());
                let (sent, is_over) = (&sent, &is_over);
                scope.spawn(move || {
                    while !is_over.load(Relaxed) {
                        session.step();
                        sent.fetch_add(1, Relaxed);
                    }
                });
            }
            if let Some(admin) = &admin {
                scope.spawn(|| {
                    while cycle_learner(admin, &urls).is_some() {
                        if is_over.load(Relaxed) {
                            break;
                        }
                    }
                });
            }
            let target = self.rng.within(10, 150);
            // Unlike `until`, this cannot panic, which would leave the clients running.
            while sent.load(Relaxed) < target {
                std::thread::sleep(std::time::Duration::from_millis(1));
            }
            let mut members: Vec<&Member> = self.cluster.iter().collect();
            self.rng.shuffle(&mut members);
            members.into_iter().for_each(Member::kill);
            is_over.store(true, Relaxed);
        });
    }

    fn inspect(&mut self, may_tear: bool) {
        let logged = [
            ("completed auto periodic compaction", "maintenance: automatic compaction"),
            ("applied snapshot", "maintenance: snapshot received"),
            ("saved snapshot", "maintenance: snapshot file"),
        ];
        for &index in self.voters.iter().chain(&self.learner) {
            let member = &self.cluster[index];
            let tear = (may_tear && self.rng.chance(20)).then_some(&mut self.rng);
            files::inspect(member, tear).into_iter().for_each(|situation| self.workload.note(situation));
            let log = std::fs::read_to_string(&member.launch.log).unwrap_or_default();
            logged.iter().filter(|(line, _)| log.contains(line)).for_each(|(_, found)| self.workload.note(found));
        }
        self.workload.note(if self.voters.len() == 1 { "end: one voter" } else { "end: several voters" });
    }
}

/// Adds, updates and removes a learner that never starts. These changes do not affect the quorum.
fn cycle_learner(client: &Client, urls: &[String; 2]) -> Option<()> {
    let add = pb::MemberAddRequest { peer_urls: urls[..1].to_vec(), is_learner: true };
    let id = client.call::<pb::MemberAddResponse>("Cluster/MemberAdd", &add).ok()?.member?.id;
    client.call::<()>("Cluster/MemberUpdate", &pb::MemberUpdateRequest { id, peer_urls: urls.to_vec() }).ok()?;
    client.call("Cluster/MemberRemove", &pb::MemberRemoveRequest { id }).ok()
}
