//! Provokes the conditions of members that stop or join.

use cetera_node::conditions::Condition as C;
use cetera_testbed::cluster::initial_cluster;
use cetera_testbed::{Cluster, Member};

use super::signals::command;
use super::{AUTO, Trial, await_agreement};
use crate::programs::CETERA;

#[track_caller]
fn assert_fits_one_screen(cluster: &Cluster) {
    let (_, text) = command(cluster[0].address(), &["status"]);
    let has_line = |member: &Member| text.lines().any(|line| line.starts_with(member.name()));
    // Other programs may be filling the machine's disk.
    let lines = text.lines().filter(|line| !line.contains("will be full in")).count();
    assert!(lines <= 24 && cluster.iter().all(has_line), "{text}");
}

pub(super) fn five_members_fit_one_screen_and_lose_their_quorum(trial: &mut Trial) {
    let cluster = Cluster::start(CETERA, 5, &["--compression=on"]);
    let member = &cluster[0];
    await_agreement(member, "all ten round trips", |it| {
        it.status["healthy"] == true && it.status["round_trips"][9].is_object()
    });
    assert_fits_one_screen(&cluster);
    cluster[4].kill();
    trial.shows(member, &[C::MemberDown]);
    assert_fits_one_screen(&cluster);
    cluster[1..].iter().for_each(Member::kill);
    trial.shows(member, &[C::NoLeader, C::NoQuorum]);
    assert_fits_one_screen(&cluster);
    cluster[1..].iter().for_each(|other| _ = other.start());
    trial.clears(member, &[C::MemberDown, C::NoLeader, C::NoQuorum]);
}

pub(super) fn a_leader_exits(trial: &mut Trial) {
    let cluster = Cluster::new(CETERA, 2, &["--initial-election-tick-advance=false"]);
    // This election timeout outlasts the comparison.
    let (member, leader) = (cluster[0].start_with(&["--election-timeout=50000"]), cluster[1].start());
    trial.clears(member, &[C::Unsettled]);
    cluster.move_leader(1);
    leader.kill();
    trial.shows(member, &[C::Electing]);
    leader.start();
    trial.clears(member, &[C::Electing]);
}

pub(super) fn a_cluster_grows(trial: &mut Trial) {
    let mut cluster = Cluster::new(CETERA, 3, &[AUTO, "--strict-reconfig-check=false"]);
    let [first, replica, joiner] = [0, 1, 2].map(|at| &cluster[at]);
    let listing = |members: &[&Member]| format!("--initial-cluster={}", initial_cluster(members.iter().copied()));
    first.start_with(&[&listing(&[first])]).await_ready();

    replica.start_with(&[&listing(&[first, replica]), "--read-replica"]);
    trial.shows(replica, &[C::Replica]);
    replica.kill();
    trial.shows(first, &[C::ReplicaDown]);
    cluster.remove(1);
    trial.clears(first, &[C::Replica, C::ReplicaDown]);

    // The wrong token keeps the member in the first step of joining.
    let both = listing(&[first, joiner]);
    first.start_with(&[&both]);
    joiner.start_with(&[&both, "--initial-cluster-token=other"]);
    trial.shows(first, &[C::MemberJoining]);
    trial.clears(joiner.start_with(&[&both]), &[C::MemberJoining]);

    let learner = cluster.add(true);
    trial.shows(cluster[learner].start(), &[C::Learner]);
    cluster.promote(learner);
    trial.clears(&cluster[learner], &[C::Learner]);
}
