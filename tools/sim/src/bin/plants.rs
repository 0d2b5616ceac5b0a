//! Searches for a seed that finds each injected bug: `plants [--bug NAME] [--limit N] [--known FILE] [--markdown
//! FILE]`.
//!
//! Seeds are tried from 0, each with the cluster sizes that suit the bug. A failing run counts only if it passes
//! without the bug. With `--known`, the seed listed in that page is tried first.

use std::fmt::Write as _;
use std::process::ExitCode;
use std::time::Instant;

use cetera_bugs::Bug;
use cetera_sim::{Plan, run};

/// The default number of seeds to try for each bug.
const SEEDS_MAX: u64 = 600;

struct Found {
    seed: u64,
    members: usize,
    runs: u64,
    checker: String,
    text: String,
}

/// Returns the cluster sizes that can expose a bug, the likeliest first.
fn sizes(bug: Bug) -> &'static [usize] {
    match bug {
        Bug::AppendAckBeforeDurable
        | Bug::UnsyncedLeaderCounts
        | Bug::CheckpointAheadOfLog
        | Bug::VoteBeforeDurable
        | Bug::VoteForgotten
        | Bug::ReadJoinsRound
        | Bug::ProposalSentAgain
        | Bug::EarlyDeadline
        | Bug::RequestIdsCollide
        | Bug::ReplayUsesCurrentFlags
        | Bug::RevokeByOldLeader
        | Bug::LeaseEarlyAfterLeaderChange
        | Bug::RemovedMemberCounts
        | Bug::SnapshotKeepsMembers
        | Bug::SnapshotKeepsRoles
        | Bug::FetchedEntriesShifted
        | Bug::WatchGapAfterSnapshot
        | Bug::LearnerCounts
        | Bug::PromotedUnready
        | Bug::EmptiedMemberVotes
        | Bug::RenewalAnsweredByFollower
        | Bug::ApplyDependsOnMember => &[3, 5],
        Bug::AckBeforeSync
        | Bug::NoSync
        | Bug::TornTailKept
        | Bug::DamageSkipped
        | Bug::CheckpointIndexHigh
        | Bug::TombstoneLost
        | Bug::LeaseKeysForgotten => &[1, 3],
        _ => &[3, 1, 5],
    }
}

/// Whether only operator actions can expose the bug.
fn needs_runbook(bug: Bug) -> bool {
    matches!(bug, Bug::RestoredLogOffered | Bug::ComparedAtEqualCompactionOnly | Bug::HistoryIgnored)
}

/// Returns the runs of a seed that can expose the bug.
fn plans(bug: Bug, seed: u64) -> Vec<Plan> {
    match bug {
        Bug::WipedMemberKeepsId
        | Bug::ActiveMemberReplaced
        | Bug::LearnerForgotten
        | Bug::OlderLogElected
        | Bug::SlowArchiveIgnored
        | Bug::RestoreForgetsTerm
        | Bug::ReadyWithHungDisk
        | Bug::HealthyWithFullDisk
        | Bug::AdviceCountsUnsynced => return vec![Plan::auto(seed)],
        Bug::RestorableAsGuest => return vec![Plan { backup: true, ..Plan::runbook(seed) }],
        Bug::LaggingMemberRejectsRenewals
        | Bug::PriorityIgnored
        | Bug::ChosenLeaderYields
        | Bug::ReadWithoutRound
        | Bug::UncommittedApplied => {
            return vec![Plan::networks(seed)];
        }
        Bug::LimitIgnoresGrowth | Bug::LimitsForgotten => return vec![Plan { limits: true, ..Plan::new(seed, 1) }],
        Bug::CompressesEarly | Bug::DeltaReadWithoutFrame => {
            return vec![Plan { compression: true, ..Plan::runbook(seed) }];
        }
        Bug::LimitCountsCompressed => return vec![Plan { limits: true, compression: true, ..Plan::new(seed, 3) }],
        Bug::ReclamationIgnoresBudget
        | Bug::LeaderChecksOwnDisk
        | Bug::TombstonesNotCounted
        | Bug::FullStoreIsFatal
        | Bug::UnknownBudgetBlocksWrites
        | Bug::ReplicaBlocksWrites => return vec![Plan::volumes(seed)],
        _ => {}
    }
    if needs_runbook(bug) {
        return vec![Plan::runbook(seed)];
    }
    let plans = sizes(bug).iter().map(|members| Plan::new(seed, *members));
    plans.map(|plan| Plan { users: plan.users || bug.needs_users(), ..plan }).collect()
}

fn search(bug: Bug, known: Option<(u64, usize)>, limit: u64) -> Option<Found> {
    let known = known.and_then(|(seed, members)| plans(bug, seed).into_iter().find(|plan| plan.members == members));
    let fresh = (0..limit).flat_map(|seed| plans(bug, seed));
    for (runs, plan) in (1..).zip(known.into_iter().chain(fresh)) {
        let Some(what) = run(&Plan { bug: Some(bug), ..plan.clone() }).violations.into_iter().next() else {
            continue;
        };
        if !run(&plan).is_clean() {
            // The seed also fails without the bug.
            continue;
        }
        let (checker, text) = split_violation(&what);
        return Some(Found { seed: plan.seed, members: plan.members, runs, checker, text });
    }
    None
}

/// Returns the seed and cluster size that `page` lists for `bug`.
fn known(bug: Bug, page: &str) -> Option<(u64, usize)> {
    let name = format!("| `{}` |", bug.name());
    let row: Vec<&str> = page.lines().find(|line| line.starts_with(&name))?.split(" | ").collect();
    Some((row.get(3)?.parse().ok()?, row.get(2)?.parse().ok()?))
}

/// Splits the first line of a violation into the name of the check and its message.
fn split_violation(what: &str) -> (String, String) {
    let line = what.lines().next().unwrap_or_default();
    let named = line.split_once(": ").filter(|(name, _)| name.chars().all(|c| c.is_ascii_lowercase() || c == ' '));
    match named {
        Some((name, text)) => (name.to_owned(), text.to_owned()),
        None => ("members".to_owned(), line.to_owned()),
    }
}

fn row(bug: Bug, found: Option<&Found>, limit: u64) -> String {
    let what = bug.what();
    match found {
        Some(Found { seed, members, runs, checker, .. }) => {
            format!("| `{}` | {what} | {members} | {seed} | {runs} | {checker} | {limit} |", bug.name())
        }
        None => format!("| `{}` | {what} | | **not found** | | | {limit} |", bug.name()),
    }
}

const HEAD: &str = "\
# Injected bugs

The `plants` build feature compiles in deliberate bugs to check that the simulator finds them. `crates/bugs` defines
the bugs, and each injection site calls `is_injected`. `cargo xtask plants` generates this page.

The search tries seeds from 0, each with the cluster sizes that suit the bug. A seed counts only if it passes without
the bug, and the command fails if a bug is not found within the seed limit. *Runs* is the number of runs up to and
including the one that found the bug. `./scripts/test --all` repeats the search, starting with the seed listed here.
To reproduce a row, pass `--plain`, `--plant`, `--seed` and `--members` to the [simulator](simulator.md). Add `--users`,
`--limits` or `--compression` for a bug in those features. Replace `--members` with `--runbooks` for a bug in disaster
recovery or in compression alone, with `--auto` for a bug in automatic membership, with `--networks` for a bug in leader
placement, or with `--volumes` for a disk space bug.

*Found by* names the first check that failed:

- `members` compares the logs, states, votes and leaders of all members.
- `linearizable`, `watch`, `lease` and `rights` (permissions) check what the clients observed.
- `liveness` checks that the cluster settles after the faults stop.
- `progress` checks writes, leadership and leases while disks are slow.
- `runbook` checks the expected outcome of an operator action.
- `auto` checks the IDs and the data of members that manage themselves.
- `space` checks the admission of writes and the recovery when volumes fill up.
- `network` checks the placement of the leader.
- `limits` and `compression` check the usage of prefixes and the feature level.
- `panic` is an assertion in the member itself.

| bug | description | members | seed | runs | found by | seed limit |
| --- | --- | --- | --- | --- | --- | --- |
";

#[allow(clippy::print_stdout)]
fn main() -> ExitCode {
    let mut only = None;
    let mut limit = SEEDS_MAX;
    let mut page = String::new();
    let mut markdown = None;
    let mut args = std::env::args().skip(1);
    while let Some(flag) = args.next() {
        let value = args.next().unwrap_or_default();
        match flag.as_str() {
            "--bug" if Bug::from_name(&value).is_some() => only = Bug::from_name(&value),
            "--limit" if value.parse::<u64>().is_ok() => limit = value.parse().unwrap_or(limit),
            "--known" => match std::fs::read_to_string(&value) {
                Ok(text) => page = text,
                Err(error) => {
                    println!("{value}: {error}");
                    return ExitCode::FAILURE;
                }
            },
            "--markdown" => markdown = Some(value),
            _ => {
                println!("unknown argument {flag} {value}");
                return ExitCode::FAILURE;
            }
        }
    }
    let mut table = HEAD.to_owned();
    let mut missed = 0;
    for bug in Bug::ALL.iter().copied().filter(|bug| only.is_none_or(|only| only == *bug)) {
        let started = Instant::now();
        let found = search(bug, known(bug, &page), limit);
        let took = started.elapsed().as_secs_f64();
        match &found {
            Some(Found { seed, members, runs, checker, text }) => {
                let text: String = text.chars().take(140).collect();
                println!(
                    "{:32} seed {seed:3} members {members} runs {runs:3} {took:6.1} s  {checker}: {text}",
                    bug.name()
                );
            }
            None => {
                missed += 1;
                println!("{:32} NOT FOUND in {limit} seeds, {took:.1} s", bug.name());
            }
        }
        let _ = writeln!(table, "{}", row(bug, found.as_ref(), limit));
    }
    if let Some(path) = markdown
        && let Err(error) = std::fs::write(&path, table)
    {
        println!("{path}: {error}");
        return ExitCode::FAILURE;
    }
    if missed == 0 { ExitCode::SUCCESS } else { ExitCode::FAILURE }
}
