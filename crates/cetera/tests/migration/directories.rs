//! Checks that Cetera recovers the same state as etcd from the directories that a random run of etcd leaves behind.
//!
//! `DIRECTORY_RUNS` and `DIRECTORY_SEED` set the number of runs and the first seed. A seed repeats the run's choices,
//! but not the machine's timing, so a failed run keeps its directories.

mod conversion;
mod files;
mod recorded;
mod requests;
mod scenario;
mod state;
mod workload;

use std::collections::BTreeMap;
use std::time::{Duration, Instant};

use cetera_proto::etcdserverpb as pb;
use cetera_testbed::Member;
use cetera_testbed::wait::eventually;

use crate::programs::{Implementation, etcd_minor};
use scenario::Run;
use state::State;

/// Without `DIRECTORY_RUNS`, no further run starts after this time.
const DEFAULT_DURATION: Duration = Duration::from_secs(10);

/// Counts the runs in which each situation occurred.
type Coverage = BTreeMap<&'static str, u64>;

#[test]
#[ignore = "needs etcd"]
fn random_directories_convert_to_the_state_that_etcd_recovers() {
    let number = |name| std::env::var(name).ok().map(|text| text.parse::<u64>().expect(name));
    let (runs, first) = (number("DIRECTORY_RUNS"), number("DIRECTORY_SEED").unwrap_or(1));
    let (minor, started) = (etcd_minor(), Instant::now());
    let has_next = |seed: &u64| runs.map_or(started.elapsed() < DEFAULT_DURATION, |runs| seed - first < runs);
    let (mut coverage, mut failed) = (Coverage::new(), Vec::new());
    for seed in (first..).take_while(has_next) {
        let thread = std::thread::Builder::new().name(format!("seed {seed}"));
        match thread.spawn(move || check(Run::random(seed, minor))).expect("a thread").join() {
            Ok(situations) => situations.into_iter().for_each(|situation| *coverage.entry(situation).or_default() += 1),
            Err(_) => failed.push(seed),
        }
    }
    println!("etcd 3.{minor}, runs per situation: {coverage:#?}");
    assert!(failed.is_empty(), "failed seeds: {failed:?}");
}

/// Recovers a stopped cluster with each implementation. Returns the situations that the run covered.
fn check(mut run: Run) -> Vec<&'static str> {
    let original = run.cluster.dir.path().join("original");
    std::fs::create_dir(&original).expect("a directory");
    for member in run.members() {
        files::copy(&files::root(member), &original);
    }
    // The winner of an election decides which uncommitted entries survive. In a bare quorum, it needs every vote and
    // therefore has the latest log, so both recoveries keep the same entries.
    run.rng.shuffle(&mut run.voters);
    let expected = recover(&mut run, Implementation::Etcd);
    for member in run.members() {
        let root = files::root(member);
        std::fs::rename(&root, root.with_extension("etcd")).expect("renamed");
        files::copy(&original.join(member.name()), run.cluster.dir.path());
    }
    let actual = recover(&mut run, Implementation::Cetera);
    for ((expected, actual), &voter) in expected.iter().zip(&actual).zip(&run.voters) {
        state::assert_same(run.cluster[voter].name(), &expected.text, &actual.text);
    }
    for member in run.members() {
        files::assert_backed_up(&original.join(member.name()), &files::root(member));
    }
    let mut situations = run.workload.situations();
    situations.extend(expected[0].situations());
    situations.push("total");
    situations
}

/// Starts a bare quorum and then the other members. Returns the state of each voter, and stops the cluster again.
fn recover(run: &mut Run, implementation: Implementation) -> Vec<State> {
    let (quorum, others) = run.voters.split_at(run.voters.len() / 2 + 1);
    let members = &mut run.cluster.members;
    for group in [quorum, others, run.learner.as_slice()] {
        for &index in group {
            if implementation == Implementation::Cetera {
                members[index].launch.flags.push("--nospace-alarm-clears=false".to_owned());
            }
            members[index].start_as(implementation);
        }
        group.iter().for_each(|&index| _ = members[index].await_ready());
    }
    // Only one lease can expire. Revoking it has the same effect whether or not it has expired already.
    let revoke = pb::LeaseRevokeRequest { id: requests::SHORT_LEASE };
    run.cluster.despite_elections(|client| match client.call("Lease/LeaseRevoke", &revoke) {
        Err(status) if matches!(status.code, "NotFound" | "DataLoss") => Ok(()),
        outcome => outcome,
    });
    let states: Vec<State> = run.voters.iter().map(|&index| State::read(&run.cluster[index])).collect();
    states.iter().for_each(|state| run.workload.assert_acknowledged(state, implementation));
    if implementation == Implementation::Cetera {
        assert_hashes_agree(&run.members().collect::<Vec<_>>());
    }
    run.cluster.kill_all();
    states
}

/// Returns `/cetera/state` of a Cetera member.
fn summary(member: &Member) -> serde_json::Value {
    serde_json::from_str(&member.http_get("/cetera/state").unwrap()).unwrap()
}

fn assert_hashes_agree(members: &[&Member]) {
    let states = eventually("equal applied indexes", || {
        let states: Vec<_> = members.iter().copied().map(summary).collect();
        let is_equal = |field| states.iter().all(|state| state[field] == states[0][field]);
        if is_equal("applied_index") && is_equal("finished_compaction") { Ok(states) } else { Err(states) }
    });
    for state in &states {
        assert!(state["state_hash"] == states[0]["state_hash"] && state["fenced"] == false, "{states:#?}");
    }
}
