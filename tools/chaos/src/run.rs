//! Runs the rounds, checks their histories and prints the summary.

use std::collections::BTreeMap;
use std::fmt::Write as _;
use std::path::{Path, PathBuf};
use std::rc::Rc;
use std::time::{Duration, Instant};

use cetera_check::Limits;
use cetera_check::history::Outcome;
use cetera_rng::Rng;
use tokio::task::LocalSet;

use crate::kind::Kind;
use crate::mixed::{Exchanges, Mixed};
use crate::round::{self, Round};
use crate::sandbox::Sandbox;

/// How many violations are printed. The saved history has the rest.
const SHOWN: usize = 5;
/// How many characters of each are printed.
const SHOWN_CHARS: usize = 6_000;
/// The time budget of the general search, per round.
const SEARCH_BUDGET: Duration = Duration::from_secs(20);

/// The options of a run.
#[derive(Clone, Debug)]
pub struct Options {
    pub until: Until,
    /// The duration of each round's load and faults. If `None`, the seed picks it.
    pub round: Option<Duration>,
    /// Seeds the test's choices. Timing still differs between runs.
    pub seed: u64,
    /// The cluster size.
    pub members: usize,
    /// The server to run.
    pub binary: PathBuf,
    /// The etcd members, if the cluster is mixed.
    pub mixed: Option<Mixed>,
    /// Where to create data directories.
    pub dir: PathBuf,
    /// The faults that every round injects. If empty, the seed picks them.
    pub faults: Vec<Kind>,
    /// Longest pause before a fault. If `None`, the seed picks it.
    pub gap: Option<Duration>,
    /// Enables continuous backup, and names the program that restores the archive.
    pub backup: Option<PathBuf>,
    /// Enables self-managing members, limits and compression, and makes the last member a read replica.
    pub features: bool,
    /// Makes it an error if some kind of fault cannot be injected on this machine.
    pub require_all_faults: bool,
    /// The file system of the members' small disks. Without one, half of the rounds use a tmpfs.
    pub file_system: Option<String>,
}

/// When a run stops. The current round always finishes.
#[derive(Copy, Clone, Debug)]
pub enum Until {
    /// After this time.
    Time(Duration),
    /// After this many faults.
    Faults(u64),
}

/// Sums over all rounds.
#[derive(Debug, Default)]
struct Totals {
    rounds: u64,
    invalid: u64,
    calls: u64,
    succeeded: u64,
    refused: u64,
    unknown: u64,
    watchers: u64,
    responses: u64,
    undecided: u64,
    starts: u64,
    leaders: u64,
    exchanges: Exchanges,
    recovered: Duration,
    equal: u64,
    states_equal: u64,
    faults: BTreeMap<Kind, u64>,
    notes: BTreeMap<String, u64>,
    unsupported: Vec<&'static str>,
    avoids_divergence: bool,
    violations: Vec<String>,
    kept: Vec<PathBuf>,
    checking: Duration,
}

/// Runs the test. Returns a summary, or else a setup error or the violations and the location of their data.
pub fn run(options: &Options) -> Result<String, String> {
    let started = Instant::now();
    // This must precede the creation of any thread.
    let sandbox = Rc::new(Sandbox::enter(options.members)?);
    for missing in &sandbox.missing {
        println!("*** {missing} ***");
    }
    let dir = options.dir.join(format!("chaos-{}", std::process::id()));
    let runtime = tokio::runtime::Builder::new_current_thread().enable_all().build().map_err(|e| e.to_string())?;
    let mut totals = Totals::default();
    let ended = LocalSet::new().block_on(&runtime, async {
        tokio::select! {
            ended = rounds(options, &sandbox, &dir, &mut totals) => ended,
            _ = tokio::signal::ctrl_c() => Err("interrupted".to_owned()),
        }
    });
    // Do not wait for leftover client tasks.
    runtime.shutdown_timeout(Duration::from_secs(2));
    if totals.kept.is_empty() {
        // Leftover data is not a violation.
        let _ = std::fs::remove_dir_all(&dir);
    }
    let summary = totals.summary(options, started.elapsed());
    ended.map_err(|message| format!("{message}\n{summary}"))?;
    if !totals.violations.is_empty() {
        return Err(totals.explain(&summary));
    }
    if options.mixed.is_some() && !totals.exchanges.is_complete() {
        return Err(format!("a mixed run needs leaders of both kinds and snapshots in both directions\n{summary}"));
    }
    if options.require_all_faults && !totals.unsupported.is_empty() { Err(summary) } else { Ok(summary) }
}

async fn rounds(options: &Options, sandbox: &Rc<Sandbox>, dir: &Path, totals: &mut Totals) -> Result<(), String> {
    let started = Instant::now();
    let mut rng = Rng::new(options.seed);
    loop {
        let left = match options.until {
            Until::Time(time) => time.saturating_sub(started.elapsed()).as_secs(),
            Until::Faults(count) if totals.faults.values().sum::<u64>() < count => u64::MAX,
            Until::Faults(_) => 0,
        };
        if left == 0 && totals.rounds > 0 {
            return Ok(());
        }
        let number = totals.rounds + 1;
        let seconds = options.round.map_or_else(|| rng.within(15, 41), |round| round.as_secs());
        let plan = round::Plan {
            binary: options.binary.clone(),
            mixed: options.mixed.clone(),
            dir: round::dir_of(dir, number),
            members: options.members,
            duration: Duration::from_secs(seconds.min(left.max(5))),
            seed: rng.next_u64(),
            faults: options.faults.clone(),
            gap: options.gap,
            file_system: options.file_system.clone(),
            backup: options.backup.clone(),
            features: options.features,
        };
        let round = round::run_round(&plan, sandbox).await.map_err(|message| format!("round {number}: {message}"))?;
        totals.add_round(number, &plan, round)?;
    }
}

impl Totals {
    /// Checks a round and adds it to the totals.
    fn add_round(&mut self, number: u64, plan: &round::Plan, round: Round) -> Result<(), String> {
        let started = Instant::now();
        let usual = Limits::default();
        let limits = Limits {
            faults_end_us: round.faults_end_us,
            clock_slack_us: usual.clock_slack_us + round.clock_slack_us,
            clock_drift_ppm: round.clock_drift_ppm,
            budget: SEARCH_BUDGET,
            resumable_headers: round.is_strict,
            ..usual
        };
        let checked = cetera_check::check(&round.history, &limits);
        let took = started.elapsed();
        self.checking += took;
        self.rounds += 1;
        self.invalid += u64::from(!round.valid);
        self.succeeded += round.succeeded;
        self.starts += round.starts;
        self.leaders += round.leaders;
        self.exchanges.add(round.exchanges);
        if let Some(recovery) = round.recovery {
            self.recovered = self.recovered.max(recovery.recovered);
            self.equal += 1;
            self.states_equal += u64::from(recovery.states_compared);
        }
        let calls = &round.history.calls;
        self.calls += calls.len() as u64;
        self.refused += calls.iter().filter(|call| matches!(call.outcome, Outcome::Refused(_))).count() as u64;
        self.unknown += calls.iter().filter(|call| matches!(call.outcome, Outcome::Unknown(_))).count() as u64;
        self.watchers += round.history.watchers.len() as u64;
        self.responses += round.history.watchers.iter().map(|watcher| watcher.messages.len() as u64).sum::<u64>();
        for (kind, count) in &round.faults {
            *self.faults.entry(*kind).or_default() += count;
        }
        if self.rounds == 1 {
            self.avoids_divergence = round.avoids_divergence;
            self.unsupported = round.harness.unsupported().into_iter().map(Kind::name).collect();
        }
        for (note, count) in &round.notes {
            *self.notes.entry(note.clone()).or_default() += count;
        }
        let mut found: Vec<String> = round.findings.clone();
        match checked {
            Ok(summary) => self.undecided += summary.undecided,
            Err(violations) => found.extend(violations.iter().map(ToString::to_string)),
        }
        let faults: Vec<String> = round.faults.iter().map(|(kind, count)| format!("{count} {}", kind.name())).collect();
        println!(
            "round {number} (seed {}): {} s, {} calls, {} succeeded, {} watchers; {}; {}; checked in {} ms: {}",
            plan.seed,
            plan.duration.as_secs(),
            calls.len(),
            round.succeeded,
            round.history.watchers.len(),
            round.shape,
            faults.join(", "),
            took.as_millis(),
            match (found.is_empty(), round.valid) {
                (false, _) => "VIOLATION",
                (true, true) => "clean",
                (true, false) => "INVALID, too little traffic",
            }
        );
        if found.is_empty() {
            // Leftover data is not a violation.
            let _ = std::fs::remove_dir_all(&plan.dir);
            return Ok(());
        }
        round.keep_disks().map_err(|error| format!("{}: {error}", plan.dir.display()))?;
        let dump = plan.dir.join("history.txt");
        let written = std::fs::File::create(&dump)
            .and_then(|file| cetera_check::dump(&round.history, &limits, &mut std::io::BufWriter::new(file)));
        written.map_err(|error| format!("{}: {error}", dump.display()))?;
        self.kept.push(plan.dir.clone());
        self.violations
            .extend(found.into_iter().map(|message| format!("round {number} (seed {}): {message}", plan.seed)));
        Ok(())
    }

    fn summary(&self, options: &Options, took: Duration) -> String {
        let mut text = format!(
            "chaos: {} rounds of {} in {:.0} s, seed {}, {} member(s): {}\n",
            self.rounds,
            options.binary.display(),
            took.as_secs_f64(),
            options.seed,
            options.members,
            match self.violations.len() {
                0 => "no violation".to_owned(),
                count => format!("{count} violations"),
            }
        );
        let faults: Vec<String> = self.faults.iter().map(|(kind, count)| format!("{count} {}", kind.name())).collect();
        let total: u64 = self.faults.values().sum();
        let _ = writeln!(text, "faults: {total} ({}); {} starts", faults.join(", "), self.starts);
        let _ = writeln!(
            text,
            "leaders: {}; after the last fault of a round all members accepted writes within {} ms",
            self.leaders,
            self.recovered.as_millis()
        );
        if let Some(mixed) = &options.mixed {
            let _ = writeln!(text, "{} etcd {} member(s); {}", mixed.etcd_members, mixed.etcd.version, self.exchanges);
        }
        if options.members > 1 {
            let _ = writeln!(
                text,
                "equal on all members: HashKV after {} rounds, the state hash after {}",
                self.equal, self.states_equal
            );
        }
        let _ = writeln!(
            text,
            "calls: {} ({} succeeded, {} rejected, {} unknown); {} undecided",
            self.calls, self.succeeded, self.refused, self.unknown, self.undecided
        );
        if !self.unsupported.is_empty() {
            let _ = writeln!(
                text,
                "NOT INJECTED (needs root, `nft` and a server built with fault hooks): {}",
                self.unsupported.join(", ")
            );
        }
        if self.avoids_divergence {
            text +=
                "NOT SENT, because etcd 3.5 and 3.6 diverge on them: transactions that write and read at a revision\n";
        }
        for (note, count) in &self.notes {
            let _ = writeln!(text, "members that {note}: {count}");
        }
        let _ = writeln!(text, "watchers: {}, with {} responses", self.watchers, self.responses);
        let _ = write!(
            text,
            "rounds with too little traffic: {}; checking took {:.1} s",
            self.invalid,
            self.checking.as_secs_f64()
        );
        text
    }

    fn explain(&self, summary: &str) -> String {
        let mut text = String::new();
        for message in self.violations.iter().take(SHOWN) {
            let _ = writeln!(text, "VIOLATION {}", message.chars().take(SHOWN_CHARS).collect::<String>());
        }
        for dir in &self.kept {
            let _ = writeln!(text, "history and data are kept in {}", dir.display());
        }
        text + summary
    }
}
