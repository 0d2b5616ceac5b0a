//! Implements `cargo xtask fuzz`, which runs libFuzzer on stable Rust.
//!
//! [`FLAGS`] enables LLVM's coverage instrumentation, and `libfuzzer-sys` compiles libFuzzer's C++ source. By default,
//! xtask acts as `RUSTC_WORKSPACE_WRAPPER` to instrument only the workspace's crates, so the dependencies from the test
//! build are reused. `--deep` also instruments the dependencies, in a separate build.

use std::os::unix::process::CommandExt as _;
use std::path::{Path, PathBuf};
use std::process::{Command, ExitCode, Stdio};
use std::time::{Duration, Instant};

use crate::shell::{self, Result, root, say, target_dir};

/// The rustc flags that report edge coverage and comparisons to libFuzzer.
const FLAGS: &[&str] = &[
    "-Cpasses=sancov-module",
    "-Cllvm-args=-sanitizer-coverage-level=4",
    "-Cllvm-args=-sanitizer-coverage-inline-8bit-counters",
    "-Cllvm-args=-sanitizer-coverage-pc-table",
    "-Cllvm-args=-sanitizer-coverage-trace-compares",
];
/// The environment variable that is set when cargo runs xtask as a rustc wrapper.
const AS_RUSTC: &str = "CETERA_FUZZ_RUSTC";
/// The default duration for each target, in seconds.
const SECONDS: u64 = 60;
/// An input that takes longer than this counts as a hang.
const INPUT_SECONDS_MAX: u64 = 10;
/// The resident memory limit of a run, in MiB.
const MEMORY_MIB_MAX: u64 = 1_500;

/// The command-line options.
struct Options {
    targets: Vec<String>,
    seconds: u64,
    deep: bool,
    keep: bool,
    jobs: usize,
}

/// Acts as the rustc wrapper if cargo invoked xtask as one.
pub(crate) fn as_rustc() -> Option<ExitCode> {
    std::env::var_os(AS_RUSTC)?;
    let mut args = std::env::args_os().skip(1);
    let rustc = args.next()?;
    let args: Vec<_> = args.collect();
    let krate = args.iter().position(|arg| arg == "--crate-name").and_then(|at| args.get(at + 1));
    // Build scripts do not link libFuzzer, so neither they nor their dependencies may be instrumented.
    let builds = |name: &str| name.starts_with("build_script_") || name == "protobuf_build";
    let ours = krate.is_some_and(|name| name != "___" && !builds(&name.to_string_lossy()));
    let mut command = Command::new(rustc);
    command.args(args).args(if ours { FLAGS } else { &[] });
    say(&format!("xtask: cannot run rustc: {}\n", command.exec()));
    Some(ExitCode::FAILURE)
}

/// Implements `cargo xtask fuzz`.
pub(crate) fn run(args: &[String]) -> Result {
    let options = parse(args)?;
    let program = build(options.deep)?;
    report(&program, &options)
}

fn parse(args: &[String]) -> Result<Options> {
    let known = names()?;
    let jobs = 1;
    let mut options = Options { targets: Vec::new(), seconds: SECONDS, deep: false, keep: false, jobs };
    let mut args = args.iter();
    while let Some(arg) = args.next() {
        let number = |text: Option<&String>| {
            text.and_then(|text| text.parse().ok()).ok_or_else(|| format!("{arg} requires a number"))
        };
        match arg.as_str() {
            "--seconds" => options.seconds = number(args.next())?,
            "--jobs" => options.jobs = number(args.next())?.max(1) as usize,
            "--deep" => options.deep = true,
            "--keep" => options.keep = true,
            name if known.iter().any(|known| known == name) => options.targets.push(name.to_owned()),
            other => return Err(format!("unknown target {other:?}; the targets are {}", known.join(", "))),
        }
    }
    if options.targets.is_empty() {
        options.targets = known;
    }
    Ok(options)
}

/// Returns the target names, which are the subdirectories of the corpus.
fn names() -> Result<Vec<String>> {
    let corpus = root().join("fuzz/corpus");
    let entries = std::fs::read_dir(&corpus).map_err(|error| format!("{}: {error}", corpus.display()))?;
    let mut names: Vec<String> =
        entries.flatten().map(|entry| entry.file_name().to_string_lossy().into_owned()).collect();
    names.sort();
    Ok(names)
}

/// Returns whether a C++ compiler is available.
fn has_compiler() -> bool {
    std::env::var_os("CXX").is_some() || ["c++", "g++", "clang++"].iter().any(|name| shell::has(name, "--version"))
}

/// Builds the fuzz binary and returns its path.
fn build(deep: bool) -> Result<PathBuf> {
    if !has_compiler() {
        return Err("libFuzzer needs a C++ compiler; install g++ or clang++, or set CXX".to_owned());
    }
    let mut cargo = Command::new(env!("CARGO"));
    cargo.current_dir(root()).args(["build", "--locked", "--quiet", "--profile=gate", "--bin", "fuzz"]);
    cargo.env("CARGO_PROFILE_GATE_DEBUG", "line-tables-only");
    if deep {
        let dir = target_dir().join("fuzz-deep");
        // An explicit `--target` keeps the flags away from build scripts.
        let host = host()?;
        cargo.args(["-p", "cetera-fuzz", "--features", "libfuzzer", "--target", &host, "--target-dir"]).arg(&dir);
        cargo.env("RUSTFLAGS", FLAGS.join(" "));
        shell::run(&mut cargo)?;
        return Ok(dir.join(host).join("gate/fuzz"));
    }
    let wrapper = std::env::current_exe().map_err(|error| error.to_string())?;
    cargo.args(["-p", "cetera-fuzz", "--features", "libfuzzer"]);
    cargo.env("RUSTC_WORKSPACE_WRAPPER", wrapper).env(AS_RUSTC, "1");
    shell::run(&mut cargo)?;
    Ok(target_dir().join("gate/fuzz"))
}

fn host() -> Result<String> {
    let text = shell::output(Command::new("rustc").arg("-vV"))?;
    let host = text.lines().find_map(|line| line.strip_prefix("host: "));
    host.map(str::to_owned).ok_or_else(|| "`rustc -vV` printed no host triple".to_owned())
}

/// The statistics and finding of one run.
#[derive(Default)]
struct Outcome {
    executions: u64,
    edges: u64,
    features: u64,
    inputs: u64,
    peak_mib: u64,
    finding: Option<String>,
}

fn report(program: &Path, options: &Options) -> Result {
    let begun = Instant::now();
    let mut findings = Vec::new();
    say("target          runs      /s   edges  features  corpus     MiB\n");
    for chunk in options.targets.chunks(options.jobs) {
        let running: Vec<_> = chunk.iter().map(|name| (name, start(program, name, options))).collect();
        for (name, child) in running {
            let outcome = wait(name, child?)?;
            let rate = outcome.executions / options.seconds.max(1);
            say(&format!(
                "{name:<12} {:>8} {rate:>7} {:>7} {:>9} {:>7} {:>7}\n",
                outcome.executions, outcome.edges, outcome.features, outcome.inputs, outcome.peak_mib
            ));
            findings.extend(outcome.finding.map(|text| format!("{name}: {text}")));
        }
    }
    let took: Duration = begun.elapsed();
    say(&format!("fuzz: {} targets, {} s, {} findings\n", options.targets.len(), took.as_secs(), findings.len()));
    if options.keep && findings.is_empty() {
        options.targets.iter().try_for_each(|name| minimize(program, name))?;
    }
    if findings.is_empty() { Ok(()) } else { Err(findings.join("\n")) }
}

/// Returns the directory for a target's working corpus, log and findings.
fn work_dir(name: &str) -> PathBuf {
    target_dir().join("fuzz").join(name)
}

fn start(program: &Path, name: &str, options: &Options) -> Result<std::process::Child> {
    let work = work_dir(name);
    let corpus = work.join("corpus");
    std::fs::create_dir_all(&corpus).map_err(|error| format!("{}: {error}", corpus.display()))?;
    let log = std::fs::File::create(work.join("log")).map_err(|error| error.to_string())?;
    let mut command = Command::new(program);
    command
        .env("CETERA_FUZZ_TARGET", name)
        .env("RUST_BACKTRACE", "1")
        .arg(format!("-max_total_time={}", options.seconds))
        .arg(format!("-timeout={INPUT_SECONDS_MAX}"))
        .arg(format!("-rss_limit_mb={MEMORY_MIB_MAX}"))
        .arg(format!("-artifact_prefix={}/", work.display()))
        .args(["-print_final_stats=1", "-use_value_profile=1", "-len_control=50"])
        .arg(&corpus)
        .arg(root().join("fuzz/corpus").join(name))
        .arg(root().join("fuzz/findings").join(name).display().to_string())
        .stdout(Stdio::null())
        .stderr(log);
    std::fs::create_dir_all(root().join("fuzz/findings").join(name)).map_err(|error| error.to_string())?;
    command.spawn().map_err(|error| format!("{}: {error}", program.display()))
}

fn wait(name: &str, mut child: std::process::Child) -> Result<Outcome> {
    let status = child.wait().map_err(|error| error.to_string())?;
    let log = work_dir(name).join("log");
    let text = std::fs::read(&log).map_err(|error| error.to_string())?;
    let text = String::from_utf8_lossy(&text);
    let mut outcome = Outcome::default();
    for line in text.lines() {
        // Progress lines read `#123 NEW cov: 45 ft: 67 corp: 8/9b ...`, and final ones `stat::number_of_executed_units:
        // 123`.
        let mut words = line.split_ascii_whitespace();
        while let Some(word) = words.next() {
            let slot = match word {
                "cov:" => &mut outcome.edges,
                "ft:" => &mut outcome.features,
                "corp:" => &mut outcome.inputs,
                "stat::number_of_executed_units:" => &mut outcome.executions,
                "stat::peak_rss_mb:" => &mut outcome.peak_mib,
                _ => continue,
            };
            let number = words.next().and_then(|text| text.split('/').next()).and_then(|text| text.parse().ok());
            *slot = number.unwrap_or(*slot);
        }
    }
    if !status.success() {
        let panicked = text.lines().position(|line| line.contains("panicked at"));
        let lines: Vec<&str> = text.lines().collect();
        let what = match panicked {
            Some(at) => lines[at..(at + 3).min(lines.len())].join(" "),
            None => lines.iter().rev().find(|line| line.starts_with("SUMMARY")).unwrap_or(&"run failed").to_string(),
        };
        let input = lines.iter().find_map(|line| line.split("Test unit written to ").nth(1)).unwrap_or("not saved");
        outcome.finding = Some(format!("{what}\n  input: {input}\n  log: {}", log.display()));
    }
    Ok(outcome)
}

/// Merges the smallest inputs that add coverage into the committed corpus.
fn minimize(program: &Path, name: &str) -> Result {
    let (from, to) = (work_dir(name).join("corpus"), root().join("fuzz/corpus").join(name));
    let status = Command::new(program)
        .env("CETERA_FUZZ_TARGET", name)
        .args(["-merge=1", "-max_len=1024"])
        .arg(format!("-timeout={INPUT_SECONDS_MAX}"))
        .args([&to, &from])
        .stdout(Stdio::null())
        .stderr(Stdio::null())
        .status()
        .map_err(|error| error.to_string())?;
    if status.success() { Ok(()) } else { Err(format!("{name}: cannot minimize the corpus: {status}")) }
}
