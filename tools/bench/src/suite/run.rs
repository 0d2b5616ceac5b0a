//! Runs the selected parts of a benchmark on each server, and saves the raw data and the report after each one.

use std::path::{Path, PathBuf};
use std::time::{Instant, SystemTime, UNIX_EPOCH};

use cetera_testbed::cli::{self, Arg, ArgMatches, option, value};

use super::results::{INVOCATION, Results};
use crate::side_by_side::page;
use crate::side_by_side::record::{Figures, Record, Side};
use crate::side_by_side::run::{alone, version};

/// A benchmark that consists of parts.
pub trait Benchmark {
    /// Names the command, the raw data file and the section of the page.
    const NAME: &str;
    /// The parts, in the order in which they run.
    const PARTS: &[&str];

    /// Returns how often a part runs on a server.
    fn runs(&self, _part: &str, side: Side) -> usize {
        usize::from(side != Side::Previous)
    }

    /// Runs a part once. Figures that were set before a failure are kept.
    fn measure(&self, job: &Job<'_>, figures: &mut Figures) -> impl Future<Output = Result<(), String>>;

    /// Formats the results as Markdown, and writes any images.
    ///
    /// # Errors
    /// If an image cannot be written.
    fn report(&self, results: &Results, options: &Options) -> Result<String, String>;

    /// Returns whether Cetera's figures for a completed part are acceptable.
    fn accepts(&self, _figures: &Figures) -> bool {
        true
    }
}

/// One run of one part.
#[derive(Debug)]
pub struct Job<'a> {
    /// The part's name.
    pub part: &'static str,
    /// The server's role.
    pub side: Side,
    /// The server's binary.
    pub program: &'a Path,
    /// An empty directory, which is removed afterwards.
    pub dir: &'a Path,
}

/// The options that all of these benchmarks have.
#[derive(Debug)]
pub struct Options {
    servers: Vec<(Side, PathBuf)>,
    only: Option<String>,
    dir: PathBuf,
    out: PathBuf,
    page: PathBuf,
}

impl Options {
    /// Declares the options that [`Options::read`] reads.
    pub fn args<B: Benchmark>() -> [Arg; 6] {
        [
            cli::server_option(),
            option::<PathBuf>("peer", "Baseline server; without it, the baseline's saved results are kept"),
            option::<String>("only", "").help(format!("Run only these parts [default: {}]", B::PARTS.join(","))),
            cli::dir_option(),
            option::<PathBuf>("out", "Directory for the raw data and charts")
                .default_value("docs/reference/benchmarks"),
            option::<PathBuf>("page", "Page whose section is replaced").default_value("docs/reference/benchmarks.md"),
        ]
    }

    /// Reads the options, and `--previous` if the benchmark declares it.
    ///
    /// # Errors
    /// If the server binary does not exist.
    pub fn read(args: &ArgMatches) -> Result<Options, String> {
        let mut servers = vec![(Side::Ours, cli::program(args, "server", "cetera")?)];
        for side in [Side::Peer, Side::Previous] {
            if let Ok(Some(program)) = args.try_get_one::<PathBuf>(side.name()) {
                servers.push((side, program.clone()));
            }
        }
        let only = args.get_one::<String>("only").cloned();
        Ok(Options { servers, only, dir: cli::dir(args), out: value(args, "out"), page: value(args, "page") })
    }

    /// Writes a file to the output directory, and returns a link to it from the page.
    ///
    /// # Errors
    /// If the file cannot be written.
    pub fn write(&self, name: &str, content: &str) -> Result<String, String> {
        let path = self.out.join(name);
        let written = std::fs::create_dir_all(&self.out).and_then(|()| std::fs::write(&path, content));
        written.map_err(|error| format!("{}: {error}", path.display()))?;
        let link = self.page.parent().and_then(|base| path.strip_prefix(base).ok()).unwrap_or(&path);
        Ok(link.display().to_string())
    }

    fn parts<B: Benchmark>(&self) -> Result<Vec<&'static str>, String> {
        let Some(only) = &self.only else { return Ok(B::PARTS.to_vec()) };
        let unknown = |name| format!("unknown part {name:?}; the parts are {}", B::PARTS.join(", "));
        let find = |name| B::PARTS.iter().copied().find(|part| *part == name).ok_or_else(|| unknown(name));
        only.split(',').filter(|name| !name.is_empty()).map(find).collect()
    }
}

/// Runs a benchmark and returns its report.
///
/// # Errors
/// If a file cannot be written, or Cetera fails a part. A failure of another server is only recorded.
pub fn run<B: Benchmark>(benchmark: &B, options: &Options) -> Result<String, String> {
    let parts = options.parts::<B>()?;
    let versions = options.servers.iter().map(|(_, program)| version(program)).collect::<Result<Vec<_>, _>>()?;
    std::fs::metadata(&options.page).map_err(|error| format!("{}: {error}", options.page.display()))?;
    let saved = std::fs::read_to_string(options.out.join(format!("{}.jsonl", B::NAME))).unwrap_or_default();
    let mut results = Results { records: saved.lines().filter_map(|line| Record::parse(line, B::PARTS)).collect() };
    let invocation = SystemTime::now().duration_since(UNIX_EPOCH).unwrap_or_default().as_secs();
    let dir = options.dir.join(format!("{}-{}", B::NAME, std::process::id()));
    let mut failed = Vec::new();
    for part in parts {
        for run in 1..=benchmark.runs(part, Side::Ours) {
            for ((side, program), version) in options.servers.iter().zip(&versions) {
                if run > benchmark.runs(part, *side) {
                    continue;
                }
                let mut figures = measure(benchmark, &Job { part, side: *side, program, dir: &dir });
                figures.set(INVOCATION, invocation as f64);
                if *side == Side::Ours && (figures.failure.is_some() || !benchmark.accepts(&figures)) {
                    failed.push(part);
                }
                let record = Record { cell: part, side: *side, version: version.clone(), run, figures };
                println!("{}", record.json());
                results.add(record);
                save(benchmark, &results, options)?;
            }
        }
    }
    let report = save(benchmark, &results, options)?;
    if failed.is_empty() { Ok(report) } else { Err(format!("{report}\nCetera failed: {}", failed.join(", "))) }
}

fn measure(benchmark: &impl Benchmark, job: &Job<'_>) -> Figures {
    let (name, started) = (format!("{} on {}", job.part, job.side.label()), Instant::now());
    eprintln!("{name}: starting");
    let mut figures = Figures::default();
    if let Err(error) = alone(job.dir, benchmark.measure(job, &mut figures)) {
        eprintln!("{name}: {error}");
        // Details follow a semicolon or a line break.
        figures.failure = error.split([';', '\n']).next().map(str::to_owned);
    }
    eprintln!("{name}: took {:.0} s", started.elapsed().as_secs_f64());
    figures
}

fn save<B: Benchmark>(benchmark: &B, results: &Results, options: &Options) -> Result<String, String> {
    let lines: String = results.records.iter().map(|record| record.json() + "\n").collect();
    options.write(&format!("{}.jsonl", B::NAME), &lines)?;
    let report = results.preamble(B::NAME) + &benchmark.report(results, options)?;
    page::replace(&options.page, B::NAME, &report)?;
    Ok(report)
}
