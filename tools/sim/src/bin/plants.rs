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
    plan: Plan,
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

/// Returns the simulator's options that, with `--plain`, select one of these [`plans`].
fn options(plan: &Plan) -> String {
    let modes = [
        (plan.auto, "--auto"),
        (plan.networks, "--networks"),
        (plan.volumes, "--volumes"),
        (plan.runbook, "--runbooks"),
    ];
    let mode = modes.iter().find(|(is_set, _)| *is_set);
    let mode = mode.map_or_else(|| format!("--members {}", plan.members), |(_, flag)| (*flag).to_owned());
    let features = [
        // Runbooks always have users.
        (plan.users && !plan.runbook, " --users"),
        (plan.backup, " --backup"),
        (plan.limits, " --limits"),
        (plan.compression, " --compression"),
    ];
    let features: String = features.iter().filter(|(is_set, _)| *is_set).map(|(_, flag)| *flag).collect();
    format!("--seed {} {mode}{features}", plan.seed)
}

fn search(bug: Bug, known: Option<Plan>, limit: u64) -> Option<Found> {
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
        return Some(Found { plan, runs, checker, text });
    }
    None
}

/// Returns the run that `page` lists for `bug`.
fn known(bug: Bug, page: &str) -> Option<Plan> {
    let name = format!("| `{}` |", bug.name());
    let listed = page.lines().find(|line| line.starts_with(&name))?.split(" | ").nth(2)?.trim_matches('`');
    let seed = listed.split(' ').nth(1)?.parse().ok()?;
    plans(bug, seed).into_iter().find(|plan| options(plan) == listed)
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

fn row(bug: Bug, found: Option<&Found>) -> String {
    let (name, what) = (bug.name(), bug.what());
    match found {
        Some(Found { plan, checker, .. }) => format!("| `{name}` | {what} | `{}` | {checker} |", options(plan)),
        None => format!("| `{name}` | {what} | **Not found** | |"),
    }
}

const HEAD: &str = "\
# Injected bugs

The simulator must find each of these [deliberate bugs](simulator.md#injected-bugs) with a seed that passes without the
bug. `cargo xtask plants` searches the first 600 seeds and generates this page. `./scripts/test --long` repeats the
search, starting with the seed listed here.

To reproduce a row, run the simulator with `--plain --plant BUG` and the row's options. The last column names the first
[check](simulator.md#checks) that fails.

| Bug | Description | Options | Found by |
| --- | --- | --- | --- |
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
            Some(Found { plan, runs, checker, text }) => {
                let text: String = text.chars().take(140).collect();
                println!("{:32} {:32} runs {runs:3} {took:6.1} s  {checker}: {text}", bug.name(), options(plan));
            }
            None => {
                missed += 1;
                println!("{:32} NOT FOUND in {limit} seeds, {took:.1} s", bug.name());
            }
        }
        let _ = writeln!(table, "{}", row(bug, found.as_ref()));
    }
    if let Some(path) = markdown
        && let Err(error) = std::fs::write(&path, table)
    {
        println!("{path}: {error}");
        return ExitCode::FAILURE;
    }
    if missed == 0 { ExitCode::SUCCESS } else { ExitCode::FAILURE }
}
