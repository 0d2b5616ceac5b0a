//! Changes the membership of a run's cluster.

use cetera_testbed::cluster::ELECTION;
use cetera_testbed::wait::retry;

use super::Run;

impl Run {
    pub(super) fn change_membership(&mut self) {
        let situation = match self.learner.take() {
            Some(learner) if self.rng.coin() => {
                self.cluster.remove(learner);
                "membership: learner removed"
            }
            Some(learner) => self.promote(learner),
            None if self.voters.len() > 1 && self.rng.chance(45) => {
                // The last voter might never learn that the removal of its leader was committed.
                let any = self.voters[self.rng.below(self.voters.len() as u64) as usize];
                let index = if self.voters.len() == 2 { self.follower() } else { any };
                self.cluster.remove(index);
                self.voters.retain(|&voter| voter != index);
                "membership: voter removed"
            }
            None => {
                let index = self.cluster.add(true);
                self.start_members(&[index]);
                if self.rng.coin() {
                    self.promote(index)
                } else {
                    self.learner = Some(index);
                    "membership: learner added"
                }
            }
        };
        self.workload.note(situation);
        // The quorum that recovers must agree on the voters. Another entry makes each one persist its commit index.
        self.cluster.settle();
        for &index in &self.voters {
            retry(ELECTION, || self.cluster[index].connect()?.call::<()>("Maintenance/Alarm", &()));
        }
    }

    fn promote(&mut self, learner: usize) -> &'static str {
        self.cluster.promote(learner);
        self.voters.push(learner);
        "membership: learner promoted"
    }
}
