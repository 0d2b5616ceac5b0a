//! Records or checks scripts: `cetera-parity record|check --server PATH [FILES..]`.
//!
//! FILES defaults to all scripts in `testscripts`. The `streams` command compares a server with a running etcd instead.

use cetera_parity::{Launcher as _, Mode, ProcessLauncher, Verdict, collect_scripts, run_scripts, streams};
use std::path::PathBuf;
use std::process::ExitCode;
use std::sync::Arc;

const USAGE: &str = "usage: cetera-parity record|check --server PATH [FILES..]
       cetera-parity streams --server PATH --etcd DIR";

fn main() -> ExitCode {
    match run() {
        Ok(true) => ExitCode::SUCCESS,
        Ok(false) => ExitCode::from(1),
        Err(error) => {
            eprintln!("{error}");
            ExitCode::from(2)
        }
    }
}

fn compare_streams(mut args: impl Iterator<Item = String>) -> Result<bool, String> {
    let (mut server, mut etcd) = (None, None);
    while let Some(arg) = args.next() {
        match arg.as_str() {
            "--server" => server = args.next().map(PathBuf::from),
            "--etcd" => etcd = args.next().map(PathBuf::from),
            _ => return Err(USAGE.to_owned()),
        }
    }
    streams::compare(&etcd.ok_or(USAGE)?.join("etcd"), &server.ok_or(USAGE)?)
}

fn run() -> Result<bool, String> {
    let mut args = std::env::args().skip(1);
    let mode = match args.next().as_deref() {
        Some("record") => Mode::Record,
        Some("check") => Mode::Check,
        Some("streams") => return compare_streams(args),
        _ => return Err(USAGE.to_owned()),
    };
    let (mut server, mut files) = (None, Vec::new());
    while let Some(arg) = args.next() {
        match arg.as_str() {
            "--server" => server = Some(PathBuf::from(args.next().ok_or(USAGE)?)),
            _ if arg.starts_with('-') => return Err(USAGE.to_owned()),
            _ => files.push(PathBuf::from(arg)),
        }
    }
    if files.is_empty() {
        files.push(PathBuf::from("testscripts"));
    }
    let paths = collect_scripts(&files)?;
    let launcher = ProcessLauncher::new(&server.ok_or(USAGE)?);
    if mode == Mode::Record && launcher.is_cetera() {
        return Err("only etcd's responses are recorded; pass its binary to --server".to_owned());
    }
    let report = run_scripts(Arc::new(launcher), &paths, mode).map_err(|e| e.to_string())?;
    let mut recorded = 0;
    for script in &report.scripts {
        let path = script.path.display();
        match &script.verdict {
            Verdict::Passed => {}
            Verdict::Differs(_) if mode == Mode::Record => {
                recorded += 1;
                println!("recorded {path}");
            }
            Verdict::Differs(diff) => println!("FAILED {path}\n{diff}"),
            Verdict::Broken(error) => println!("BROKEN {path}\n  {error}"),
        }
    }
    let failed = report.failed() - recorded;
    match mode {
        Mode::Check => println!("{} passed, {failed} failed", report.passed()),
        Mode::Record => println!("{recorded} recorded, {} unchanged, {failed} failed", report.passed()),
    }
    Ok(failed == 0)
}
