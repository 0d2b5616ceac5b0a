//! Runs a benchmark on each server and prints the results.
//!
//! A benchmark consists of parts. Every run of a part starts with an empty directory, and the servers alternate, so
//! that drift in the machine's speed affects them equally. A failed part is recorded and does not stop the others.

pub(crate) mod chart;
pub(crate) mod members;
pub mod results;
pub(crate) mod table;

use std::fmt::Display;
use std::path::{Path, PathBuf};
use std::str::FromStr;
use std::time::{Duration, Instant, SystemTime, UNIX_EPOCH};
use std::{fs, process};

use cetera_testbed::cli::{self, Arg, ArgAction, ArgMatches, Command, option, value};
use tokio::task::LocalSet;

use self::results::{Figures, INVOCATION, Record, Results, Side};

/// A benchmark and its settings.
pub trait Benchmark: Sized {
    /// Names the flag and the raw data file.
    const NAME: &str;
    /// The description in `--help`.
    const ABOUT: &str;
    /// The parts, in the order in which they run.
    const PARTS: &[&str];
    /// How often a run is attempted before it counts as failed.
    const ATTEMPTS: usize = 1;
    /// Whether the command also fails if a run on etcd or on the previous binary fails.
    const EVERY_SERVER_MUST_PASS: bool = false;

    /// Declares the benchmark's own options.
    fn args() -> Vec<Arg>;

    /// Reads those options.
    ///
    /// # Errors
    /// If a value is out of range.
    fn read(args: &ArgMatches) -> Result<Self, String>;

    /// Returns how often a part runs on each server.
    fn runs(&self, _part: &str, requested: usize) -> usize {
        requested
    }

    /// Returns whether a part also runs on etcd.
    fn supports_etcd(_part: &str) -> bool {
        true
    }

    /// Runs a part once. Figures that were set before a failure are kept.
    fn measure(&self, job: &Job<'_>, figures: &mut Figures) -> impl Future<Output = Result<(), String>>;

    /// Draws a part's results as an SVG image, if the benchmark has one.
    fn chart(_results: &Results, _part: &str) -> Option<String> {
        None
    }
}

/// One run of one part.
#[derive(Debug)]
pub struct Job<'a> {
    pub(crate) part: &'static str,
    pub(crate) side: Side,
    /// The server's binary.
    pub(crate) program: &'a Path,
    /// The directory for the run's files.
    pub(crate) dir: &'a Path,
}

/// A benchmark's command line, and the function that runs it and returns its report.
#[derive(Debug)]
pub struct Entry {
    pub command: Command,
    pub run: fn(&ArgMatches) -> Result<String, String>,
}

/// Returns a benchmark's entry, with the options that all benchmarks share.
pub fn entry<B: Benchmark>() -> Entry {
    let shared = [
        cli::server_option(),
        option::<PathBuf>("peer", "etcd binary to compare with"),
        option::<PathBuf>("previous", "Previous Cetera binary to compare with"),
        option::<String>("only", "").help(format!("Run only these parts [default: {}]", B::PARTS.join(","))),
        setting::<usize>("runs", "Runs per part and server; timelines show the first", "3", "1"),
        Arg::new("smoke").long("smoke").action(ArgAction::SetTrue).help("Use small stores and short runs by default"),
        cli::dir_option(),
        option::<PathBuf>("out", "Directory of raw data and charts to update; parts that do not run are kept"),
    ];
    let command = Command::new(B::NAME).long_flag(B::NAME).about(B::ABOUT).args(shared).args(B::args());
    Entry { command, run: run::<B> }
}

/// Declares an option with two defaults: one for a full run and one for `--smoke`.
pub(crate) fn setting<T>(name: &'static str, help: &'static str, full: &'static str, smoke: &'static str) -> Arg
where
    T: FromStr<Err: Display> + Clone + Send + Sync + 'static,
{
    option::<T>(name, help).default_value(full).default_value_if("smoke", "true", smoke)
}

/// Reads a `--seconds` option that was declared as an `f64`.
pub(crate) fn window(args: &ArgMatches) -> Result<Duration, String> {
    let window = Duration::try_from_secs_f64(value(args, "seconds")).ok().filter(|window| !window.is_zero());
    window.ok_or_else(|| "--seconds must be positive".to_owned())
}

/// Runs `work` on a new single-threaded runtime.
pub(crate) fn block_on<T>(work: impl Future<Output = Result<T, String>>) -> Result<T, String> {
    let runtime = tokio::runtime::Builder::new_current_thread().enable_all().build().map_err(|e| e.to_string())?;
    LocalSet::new().block_on(&runtime, work)
}

/// Runs the selected parts. Fails if the server under test fails one; by default, other failures are only recorded.
fn run<B: Benchmark>(args: &ArgMatches) -> Result<String, String> {
    let (benchmark, parts, servers) = (B::read(args)?, parts::<B>(args)?, servers(args)?);
    let out = args.get_one::<PathBuf>("out");
    let saved = out.and_then(|out| fs::read_to_string(out.join(format!("{}.jsonl", B::NAME))).ok()).unwrap_or_default();
    let mut results = Results { records: saved.lines().filter_map(|line| Record::parse(line, B::PARTS)).collect() };
    let invocation = SystemTime::now().duration_since(UNIX_EPOCH).unwrap_or_default().as_secs() as f64;
    let mut failed = Vec::new();
    for &part in &parts {
        for run in 1..=benchmark.runs(part, value(args, "runs")) {
            for (side, program, version) in &servers {
                if *side == Side::Peer && !B::supports_etcd(part) {
                    continue;
                }
                let dir = cli::dir(args).join(format!("{}-{}-{part}-{run}-{}", B::NAME, process::id(), side.name()));
                let mut figures = measure(&benchmark, &Job { part, side: *side, program, dir: &dir });
                figures.set(INVOCATION, invocation);
                if (*side == Side::Current || B::EVERY_SERVER_MUST_PASS) && figures.failure.is_some() {
                    failed.push(format!("{part} failed; its files are in {}", dir.display()));
                } else {
                    // A leftover directory does not affect other runs.
                    let _ = fs::remove_dir_all(&dir);
                }
                let record = Record { part, side: *side, version: version.clone(), run, figures };
                println!("{}", record.json());
                results.add(record);
                if let Some(out) = out {
                    save::<B>(&results, part, out).map_err(|error| format!("{}: {error}", out.display()))?;
                }
            }
        }
    }
    let report = format!("\n{}\n\n{}", table::machine(), table::format(&results, &parts, invocation));
    if failed.is_empty() { Ok(report) } else { Err(format!("{report}\n{}", failed.join("\n"))) }
}

fn measure<B: Benchmark>(benchmark: &B, job: &Job<'_>) -> Figures {
    let (name, started) = (format!("{} on {}", job.part, job.program.display()), Instant::now());
    let mut figures = Figures::default();
    for attempt in 0..B::ATTEMPTS {
        eprintln!("{name}: starting");
        if attempt > 0 {
            let _ = fs::remove_dir_all(job.dir);
            figures = Figures::default();
            figures.set("failed_attempts", attempt as f64);
        }
        let Err(error) = block_on(benchmark.measure(job, &mut figures)) else { break };
        eprintln!("{name}: {error}");
        // Details follow a semicolon or a line break.
        figures.failure = error.split([';', '\n']).next().map(str::to_owned);
    }
    eprintln!("{name}: took {:.0} s", started.elapsed().as_secs_f64());
    figures
}

fn save<B: Benchmark>(results: &Results, part: &str, out: &Path) -> std::io::Result<()> {
    fs::create_dir_all(out)?;
    let lines: String = results.records.iter().map(|record| record.json() + "\n").collect();
    fs::write(out.join(format!("{}.jsonl", B::NAME)), lines)?;
    B::chart(results, part).map_or(Ok(()), |svg| fs::write(out.join(format!("{}-{part}.svg", B::NAME)), svg))
}

fn parts<B: Benchmark>(args: &ArgMatches) -> Result<Vec<&'static str>, String> {
    let Some(only) = args.get_one::<String>("only") else { return Ok(B::PARTS.to_vec()) };
    let unknown = |name| format!("unknown part {name:?}; the parts are {}", B::PARTS.join(", "));
    let find = |name| B::PARTS.iter().copied().find(|part| *part == name).ok_or_else(|| unknown(name));
    only.split(',').filter(|name| !name.is_empty()).map(find).collect()
}

/// Returns the role, binary and version of each server.
fn servers(args: &ArgMatches) -> Result<Vec<(Side, PathBuf, String)>, String> {
    let other = |side: Side| Some((side, args.get_one::<PathBuf>(side.name())?.clone()));
    let all =
        [Some((Side::Current, cli::program(args, "server", "cetera")?)), other(Side::Peer), other(Side::Previous)];
    all.into_iter().flatten().map(|(side, program)| version(&program).map(|name| (side, program, name))).collect()
}

/// Returns a server's name and version, such as `cetera 0.1.0` or `etcd 3.5.30`.
fn version(program: &Path) -> Result<String, String> {
    let out =
        process::Command::new(program).arg("--version").output().map_err(|e| format!("{}: {e}", program.display()))?;
    let text = String::from_utf8_lossy(&out.stdout);
    let after = |label: &str| text.lines().find_map(|line| line.strip_prefix(label)).map(str::trim);
    // Invoked as `etcd`, Cetera omits its version line.
    let build =
        after("Git SHA:").filter(|_| after("Go Version:") == Some("none")).map(|sha| sha.trim_start_matches("cetera-"));
    match (after("etcd Version:"), after("Cetera Version:").or(build)) {
        (_, Some(cetera)) => Ok(format!("cetera {cetera}")),
        (Some(etcd), None) => Ok(format!("etcd {etcd}")),
        (None, None) => Err(format!("{} --version printed no version: {text:?}", program.display())),
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::{
        apiserver, backup, cluster, footprint, kubernetes, large_values, overload, scale, single, slow_disk, store,
        sustained,
    };

    fn parse<B: Benchmark>(args: &[&str]) -> ArgMatches {
        let flag = format!("--{}", B::NAME);
        let line = [&["suite", flag.as_str()][..], args].concat();
        let matches = Command::new("suite").subcommand(entry::<B>().command).try_get_matches_from(line).unwrap();
        matches.subcommand_matches(B::NAME).unwrap().clone()
    }

    #[test]
    fn every_benchmark_accepts_its_defaults() {
        fn check<B: Benchmark>() {
            assert_eq!(B::read(&parse::<B>(&[])).err(), None);
            assert_eq!(B::read(&parse::<B>(&["--smoke"])).err(), None);
        }
        check::<sustained::Sustained>();
        check::<crate::everyday::Everyday>();
        check::<single::Single>();
        check::<cluster::Cluster>();
        check::<slow_disk::SlowDisk>();
        check::<crate::sites::Sites>();
        check::<kubernetes::Kubernetes>();
        check::<apiserver::ApiServer>();
        check::<footprint::Footprint>();
        check::<large_values::LargeValues>();
        check::<scale::Scale>();
        check::<overload::Overload>();
        check::<backup::Backup>();
        check::<store::Store>();
        check::<crate::counts::Counts>();
    }

    #[test]
    fn smoke_changes_only_the_defaults() {
        let keys = |args: &[&str]| value::<u64>(&parse::<scale::Scale>(args), "keys");
        assert_eq!([keys(&[]), keys(&["--smoke"]), keys(&["--smoke", "--keys", "30000"])], [1_000_000, 10_000, 30_000]);
    }
}
