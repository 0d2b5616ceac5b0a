//! Simulates whole clusters from a seed. See `docs/internals/simulator.md`.

use std::fs;
use std::path::{Path, PathBuf};
use std::process::ExitCode;
use std::time::{Duration, Instant};

use cetera_bugs::Bug;
use cetera_sim::evidence::{self, SOURCE, Total};
use cetera_sim::shrink::shrink;
use cetera_sim::{FaultKind, Plan, Report, run};

#[global_allocator]
static ALLOCATOR: mimalloc::MiMalloc = mimalloc::MiMalloc;

const HELP: &str = "\
sim [--seed N | --first A --count N] [--members 1..5]
  --runbooks         random sequences of operator actions instead of faults; the seed selects the members
  --auto             like --runbooks, for members that manage themselves
  --networks         members far apart, with priorities and read replicas, under faults of their links
  --volumes          finite volumes that the store or other programs fill
  --backup           members archive to a faulty object store, and each run restores from it
  --limits           prefixes have limits that change during the faults
  --compression      each start of a member draws --compression
  --plain            add no features besides the requested ones; otherwise each seed draws more
  --trace            print the trace of each run
  --twice            run every seed twice and check that the runs are identical
  --without KINDS    omit these fault kinds (comma-separated)
  --users            enable auth in every run
  --clients N        run at most N clients
  --plant NAME       inject a bug, and succeed only if it is detected (requires --features plants)
  --shrink           remove fault kinds and clients while the seed still fails
  --threads N        threads (default: one per core)
  --minutes M        run untried seeds for M minutes, with 1, 3 and 5 members in turn (or --members)
  --evidence FILE    append statistics to FILE (default with --minutes: target/sim-evidence.jsonl)
";

/// The number of seeds in each batch of a soak.
const SOAK_BATCH: u64 = 100;

#[derive(Debug, Default)]
struct Args {
    first: u64,
    count: u64,
    members: Option<usize>,
    trace: bool,
    twice: bool,
    plain: bool,
    shrink: bool,
    users: bool,
    runbooks: bool,
    auto: bool,
    networks: bool,
    volumes: bool,
    backup: bool,
    limits: bool,
    compression: bool,
    without: Vec<FaultKind>,
    clients: Option<usize>,
    bug: Option<Bug>,
    threads: usize,
    minutes: Option<u64>,
    evidence: Option<PathBuf>,
}

impl Args {
    fn parse() -> Result<Self, String> {
        let threads = std::thread::available_parallelism().map_or(1, usize::from);
        let mut this = Self { count: 1, threads, ..Self::default() };
        let mut args = std::env::args().skip(1);
        while let Some(flag) = args.next() {
            match flag.as_str() {
                "--help" => {
                    say(HELP);
                    std::process::exit(0);
                }
                "--trace" => this.trace = true,
                "--twice" => this.twice = true,
                "--plain" => this.plain = true,
                "--shrink" => this.shrink = true,
                "--runbooks" => this.runbooks = true,
                "--auto" => (this.runbooks, this.auto) = (true, true),
                "--networks" => (this.runbooks, this.networks) = (true, true),
                "--volumes" => (this.runbooks, this.volumes) = (true, true),
                "--backup" => this.backup = true,
                "--limits" => this.limits = true,
                "--compression" => this.compression = true,
                "--users" => this.users = true,
                _ => {
                    let value = args.next().ok_or_else(|| format!("{flag} requires a value\n\n{HELP}"))?;
                    this.set(&flag, &value)?;
                }
            }
        }
        if this.members.is_some_and(|members| !(1..=5).contains(&members)) {
            return Err("--members must be between 1 and 5".to_owned());
        }
        let shapes_faults = !this.without.is_empty() || this.clients.is_some() || this.shrink;
        if this.runbooks
            && (shapes_faults || this.members.is_some() || this.minutes.is_some() || this.evidence.is_some())
        {
            return Err(
                "--runbooks, --auto, --networks and --volumes take only --backup, --compression, --limits, --plain, \
                 --users, --seed, --first, --count, --trace, --twice, --plant and --threads"
                    .to_owned(),
            );
        }
        if [this.auto, this.networks, this.volumes].into_iter().filter(|is_set| *is_set).count() > 1 {
            return Err("--auto, --networks and --volumes conflict with each other".to_owned());
        }
        Ok(this)
    }

    fn set(&mut self, flag: &str, value: &str) -> Result<(), String> {
        let number = || value.parse::<u64>().map_err(|_| format!("{flag} {value}: not a number"));
        match flag {
            "--seed" => (self.first, self.count) = (number()?, 1),
            "--first" => self.first = number()?,
            "--count" => self.count = number()?,
            "--members" => self.members = Some(number()? as usize),
            "--clients" => self.clients = Some(number()? as usize),
            "--threads" => self.threads = number()? as usize,
            "--minutes" => self.minutes = Some(number()?),
            "--evidence" => self.evidence = Some(value.into()),
            "--plant" => self.bug = Some(Bug::from_name(value).ok_or_else(|| format!("--plant: unknown bug {value}"))?),
            "--without" => {
                for name in value.split(',') {
                    let kind = FaultKind::from_name(name);
                    self.without.push(kind.ok_or_else(|| format!("--without: unknown fault kind {name}"))?);
                }
            }
            _ => return Err(format!("unknown argument {flag}\n\n{HELP}")),
        }
        Ok(())
    }

    fn plan(&self, seed: u64, members: usize) -> Plan {
        let plan = if self.auto {
            Plan::auto(seed)
        } else if self.networks {
            Plan::networks(seed)
        } else if self.volumes {
            Plan::volumes(seed)
        } else if self.runbooks {
            Plan::runbook(seed)
        } else {
            Plan::new(seed, members)
        };
        let plan = if self.plain { plan } else { plan.mixed() };
        Plan {
            users: self.users || plan.users,
            backup: self.backup || plan.backup,
            limits: self.limits || plan.limits,
            compression: self.compression || plan.compression,
            bug: self.bug,
            without: self.without.clone(),
            clients: self.clients,
            trace: self.trace,
            ..plan
        }
    }
}

#[allow(clippy::print_stdout)]
fn say(text: &str) {
    println!("{text}");
}

fn main() -> ExitCode {
    let outcome = Args::parse().and_then(|args| match (args.minutes, args.shrink) {
        (Some(minutes), _) => soak(&args, minutes),
        (None, true) => shrink_seed(&args),
        (None, false) => seeds(&args),
    });
    match outcome {
        Ok(true) => ExitCode::SUCCESS,
        Ok(false) => ExitCode::FAILURE,
        Err(error) => {
            say(&error);
            ExitCode::FAILURE
        }
    }
}

fn seeds(args: &Args) -> Result<bool, String> {
    let members = args.members.unwrap_or(3);
    let begun = Instant::now();
    let total = batch(args, members, args.first, args.count, None);
    let is_default =
        args.bug.is_none() && args.without.is_empty() && args.clients.is_none() && !args.users && !args.backup;
    if let Some(file) =
        args.evidence.as_deref().filter(|_| is_default && !args.compression && !args.limits && !args.plain)
    {
        evidence::append(file, members, args.first, &total).map_err(|error| error.to_string())?;
    }
    if args.runbooks {
        runbook_summary(&total, begun.elapsed());
    } else {
        summary(&total, members, begun.elapsed());
    }
    for (title, counts) in [
        ("backup", &total.backup),
        ("starts by compression", &total.compression),
        ("runs by allowance", &total.allowances),
    ] {
        let counts: Vec<String> = counts.iter().map(|(kind, count)| format!("{kind} {count}")).collect();
        if !counts.is_empty() {
            say(&format!("  {title}: {}", counts.join(", ")));
        }
    }
    Ok(match args.bug {
        None => total.violations.is_empty(),
        Some(bug) => {
            let found = total.violations.keys().min();
            say(&match found {
                Some(seed) => format!("{} was found: seed {seed}", bug.name()),
                None => format!("{} was not found in {} seeds", bug.name(), total.seeds),
            });
            found.is_some()
        }
    })
}

/// Runs a batch of seeds and prints every failure. For a single seed, also prints its statistics.
fn batch(args: &Args, members: usize, first: u64, count: u64, until: Option<Instant>) -> Total {
    let each = |report: &Report| {
        for line in &report.text {
            say(line);
        }
        if args.twice {
            let again = run(&args.plan(report.seed, members));
            if again.trace_hash != report.trace_hash {
                say(&format!(
                    "seed {} is not deterministic: trace hashes {:016x} and {:016x}",
                    report.seed, report.trace_hash, again.trace_hash
                ));
                // Results from a nondeterministic simulator are meaningless.
                std::process::exit(2);
            }
        }
        if count == 1 && args.runbooks {
            say(&format!("runbook {}: trace {:016x}", report.seed, report.trace_hash));
        } else if count == 1 {
            single(report);
        }
        if !report.is_clean() {
            failure(args, report);
        }
        (report.is_clean() || args.bug.is_none()) && until.is_none_or(|until| Instant::now() < until)
    };
    evidence::sweep(first..first.saturating_add(count), args.threads, &|seed| args.plan(seed, members), &each)
}

fn failure(args: &Args, report: &Report) {
    say(&format!("seed {} with {} members:", report.seed, report.members));
    for violation in &report.violations {
        say(&format!("  {violation}"));
    }
    if args.trace || args.bug.is_some() {
        return;
    }
    // Repeat the run with a readable trace.
    let again = run(&Plan { trace: true, ..args.plan(report.seed, report.members) });
    let kind = if args.runbooks { "runbook".to_owned() } else { report.members.to_string() };
    let file = Path::new("target").join(format!("sim-{kind}-{}.trace", report.seed));
    let mut text = again.text.join("\n");
    for violation in &again.violations {
        text.push_str(&format!("\nVIOLATION {violation}"));
    }
    match fs::create_dir_all("target").and_then(|()| fs::write(&file, text)) {
        Ok(()) => say(&format!("  trace: {}", file.display())),
        Err(error) => say(&format!("  cannot write the trace to {}: {error}", file.display())),
    }
}

fn single(report: &Report) {
    say(&format!("seed {} with {} members: trace {:016x}", report.seed, report.members, report.trace_hash));
    say(&format!(
        "  {:.1} s simulated, {} events, {} calls ({} unknown, {} rejected), {} watchers, {} watch events",
        report.simulated_us as f64 / 1e6,
        report.trace_events,
        report.operations,
        report.unknown,
        report.rejected,
        report.watchers,
        report.watch_events
    ));
    let faults: Vec<String> = report.faults.iter().map(|(kind, count)| format!("{kind} {count}")).collect();
    say(&format!("  {} faults, {} overlapping: {}", report.fault_count(), report.overlaps, faults.join(", ")));
    say(&format!(
        "  {} starts, {} leaders; recovered {:.2} s after the last fault ({:.1} election timeouts)",
        report.starts,
        report.leaders,
        report.recovered_us as f64 / 1e6,
        report.recovered_elections as f64 / 1e3
    ));
}

fn summary(total: &Total, members: usize, took: Duration) {
    let faults: Vec<String> = total.faults.iter().map(|(kind, count)| format!("{kind} {count}")).collect();
    say(&format!(
        "{} seeds with {members} members, {} failed; source {SOURCE}, {:.1} s, {:.0} simulated seconds per second",
        total.seeds,
        total.violations.len(),
        took.as_secs_f64(),
        total.simulated_us as f64 / 1e6 / took.as_secs_f64()
    ));
    say(&format!(
        "  {} s simulated, {} calls ({} unknown), {} revisions checked, {} watch events, {} checks undecided",
        total.simulated_us / 1_000_000,
        total.operations,
        total.unknown,
        total.revisions,
        total.watch_events,
        total.undecided
    ));
    say(&format!(
        "  {} faults, {} overlapping: {}; {} starts, {} entry and state comparisons, \
         slowest recovery {:.1} election timeouts",
        total.fault_count(),
        total.overlaps,
        faults.join(", "),
        total.starts,
        total.compared,
        total.recovered_elections as f64 / 1e3
    ));
}

fn runbook_summary(total: &Total, took: Duration) {
    say(&format!(
        "{} runbooks, {} failed; source {SOURCE}, {:.1} s, {} s simulated, {} starts, {} entry and state comparisons",
        total.seeds,
        total.violations.len(),
        took.as_secs_f64(),
        total.simulated_us / 1_000_000,
        total.starts,
        total.compared
    ));
    let actions: Vec<String> = total.faults.iter().map(|(kind, count)| format!("{kind} {count}")).collect();
    say(&format!("  {}", actions.join(", ")));
}

/// Runs untried seeds until the time is up.
fn soak(args: &Args, minutes: u64) -> Result<bool, String> {
    if args.bug.is_some() || !args.without.is_empty() || args.clients.is_some() || args.users || args.backup {
        return Err("--minutes conflicts with --plant, --without, --clients, --users and --backup".to_owned());
    }
    let until = Instant::now() + Duration::from_secs(60 * minutes);
    let file = args.evidence.clone().unwrap_or_else(|| Path::new("target").join("sim-evidence.jsonl"));
    let sizes = args.members.map_or(vec![1, 3, 5], |members| vec![members]);
    let mut clean = true;
    'time: loop {
        for &members in &sizes {
            if Instant::now() >= until {
                break 'time;
            }
            let first = evidence::read(&file).next_seed.get(&members).copied().unwrap_or(args.first);
            let begun = Instant::now();
            let total = batch(args, members, first, SOAK_BATCH, Some(until));
            evidence::append(&file, members, first, &total).map_err(|error| error.to_string())?;
            summary(&total, members, begun.elapsed());
            clean &= total.violations.is_empty();
        }
    }
    say(&format!("evidence for source {SOURCE} in {}:", file.display()));
    for (members, sum) in evidence::read(&file).sums {
        say(&format!(
            "  {members} members: {} seeds, {} failed, {} faults, {} calls, {} s simulated",
            sum.seeds, sum.violations, sum.faults, sum.operations, sum.simulated_s
        ));
    }
    Ok(clean)
}

/// Shrinks a failing seed.
fn shrink_seed(args: &Args) -> Result<bool, String> {
    let members = args.members.unwrap_or(3);
    let Some(shrunk) = shrink(&Plan { trace: false, ..args.plan(args.first, members) }) else {
        say("the seed does not fail");
        return Ok(args.bug.is_none());
    };
    let kinds: Vec<&str> = shrunk.kinds.iter().map(|kind| kind.name()).collect();
    let without: Vec<&str> = shrunk.plan.without.iter().map(|kind| kind.name()).collect();
    let faults = if kinds.is_empty() { "no faults".to_owned() } else { kinds.join(", ") };
    say(&format!("after {} runs the seed still fails with {faults}:", shrunk.runs));
    for violation in &shrunk.report.violations {
        say(&format!("  {violation}"));
    }
    let mut again = format!("--seed {} --members {members}", args.first);
    if !without.is_empty() {
        again.push_str(&format!(" --without {}", without.join(",")));
    }
    let Args { plain, users, backup, limits, compression, .. } = *args;
    let flags = [
        (plain, " --plain"),
        (users, " --users"),
        (backup, " --backup"),
        (limits, " --limits"),
        (compression, " --compression"),
    ];
    again.extend(flags.into_iter().filter_map(|(is_set, flag)| is_set.then_some(flag)));
    if let Some(clients) = shrunk.plan.clients {
        again.push_str(&format!(" --clients {clients}"));
    }
    let mut command = "cargo xtask sim";
    if let Some(bug) = args.bug {
        command = "cargo run --profile sim -p cetera-sim --features plants --bin sim --";
        again.push_str(&format!(" --plant {}", bug.name()));
    }
    say(&format!("reproduce with: {command} {again} --trace"));
    Ok(false)
}
