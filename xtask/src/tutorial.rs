//! Checks that the tutorial's listings match its programs, and that the programs print the documented output.
//!
//! A listing's code fence names its file (`rust crates/etcd/examples/op.rs`), and an output block names its program
//! (`console op`). Each row in the table of line counts starts with the program's name. The README has one
//! listing, which is checked in the same way.

use std::io::{self, BufRead as _, BufReader, Read as _, Write as _};
use std::net::{TcpListener, TcpStream};
use std::path::{Path, PathBuf};
use std::process::{Child, Command, Stdio};
use std::sync::mpsc;
use std::time::{Duration, Instant};
use std::{fs, thread};

use crate::shell::{self, Result, say};
use crate::workspace::{Build, QUICK};

const PAGES: [&str; 2] = ["docs/getting-started/tutorial.md", "docs/getting-started/tutorial.zh-CN.md"];
pub(crate) const PROGRAMS: [&str; 4] = ["lease", "watch", "op", "lock"];
const README: &str = "README.md";
const README_PROGRAM: &str = "crates/etcd/examples/readme.rs";

/// The timeout for server startup.
const START_LIMIT: Duration = Duration::from_secs(20);
/// The timeout for one program.
const RUN_LIMIT: Duration = Duration::from_secs(20);

pub(crate) fn command(args: &[String]) -> Result {
    match args.iter().map(String::as_str).collect::<Vec<_>>()[..] {
        [] => pages(false),
        ["--write"] => pages(true),
        ["run", "--server", server] => build().and_then(|()| programs(&QUICK, server)),
        _ => Err("usage: cargo xtask tutorial [--write | run --server PATH]".to_owned()),
    }
}

/// Compares the pages with the programs' source files, or updates the pages.
pub(crate) fn pages(write: bool) -> Result {
    for page in PAGES.into_iter().chain([README]) {
        let text = read(page)?;
        let right = match page {
            README => with_listings(&text, vec![README_PROGRAM.to_owned()], read),
            _ => with_files(&text, read),
        };
        let right = right.map_err(|error| format!("{page}: {error}"))?;
        if write {
            fs::write(shell::root().join(page), right).map_err(|error| format!("{page}: {error}"))?;
        } else if text != right {
            return Err(format!("{page} has outdated listings; run `cargo xtask tutorial --write`"));
        }
    }
    say("the tutorial's listings are up to date\n");
    Ok(())
}

/// Builds the Rust programs and the server in the [`QUICK`] build.
pub(crate) fn build() -> Result {
    // Selecting an example enables the features of dev-dependencies, as in the rest of that build.
    let binaries = PROGRAMS.map(|program| format!("--bin={program}"));
    shell::run(QUICK.cargo("build").args(["--bin=cetera", "--bin=readme", "--example=readme"]).args(binaries))
}

/// Runs a build's Rust programs against its server, and compares their output with the pages.
pub(crate) fn rust_only(build: &Build) -> Result {
    let rust = build.directory();
    play(build, &build.binary("cetera"), [("Rust", &rust, &rust)])
}

/// Runs the Go programs and a build's Rust programs on separate servers, and compares their output with the pages.
pub(crate) fn programs(build: &Build, server: &str) -> Result {
    compare(build, server, &build.directory())
}

/// Like [`programs`], with the Rust programs in this directory.
pub(crate) fn compare(build: &Build, server: &str, rust: &Path) -> Result {
    let go = shell::target_dir().join("tutorial-go");
    fs::create_dir_all(&go).map_err(|error| format!("{}: {error}", go.display()))?;
    let module = shell::root().join("conformance/tutorial");
    shell::run(Command::new("go").current_dir(module).args(["build", "-o"]).arg(&go).arg("./..."))?;
    play(build, server, [("Go", &go, rust), ("Rust", rust, &go)])
}

/// Runs one [`Stage`] for each language, given its name, its programs and the programs that contend for its lock.
fn play<const N: usize>(build: &Build, server: &str, languages: [(&str, &Path, &Path); N]) -> Result {
    let results = thread::scope(|scope| {
        let start = |own, other| scope.spawn(move || Stage::new(build, server, own, other)?.play());
        let running = languages.map(|(name, own, other)| (name, start(own, other)));
        running.map(|(name, printed)| (name, printed.join().expect("a stage does not panic")))
    });
    for (language, printed) in results {
        for (program, printed) in PROGRAMS.iter().zip(printed?) {
            for page in PAGES {
                let (printed, shown) = (steps(printed.lines()), steps(shown(&read(page)?, program)));
                if printed != shown {
                    return Err(format!("{program} in {language} printed {printed:#?}\n{page} shows {shown:#?}"));
                }
            }
        }
    }
    say("the tutorial's programs print the documented output\n");
    Ok(())
}

fn read(path: &str) -> Result<String> {
    fs::read_to_string(shell::root().join(path)).map_err(|error| format!("{path}: {error}"))
}

/// Returns the paths of a program's Rust and Go versions.
fn files(program: &str) -> [String; 2] {
    [format!("crates/etcd/examples/{program}.rs"), format!("conformance/tutorial/{program}/main.go")]
}

/// Returns the page with current listings and line counts. Fails if the page omits any of them.
fn with_files(page: &str, read: impl Fn(&str) -> Result<String>) -> Result<String> {
    let mut missing = Vec::new();
    for program in PROGRAMS {
        let files = files(program);
        let [rust, go] = [lines_of_code(&read(&files[0])?), lines_of_code(&read(&files[1])?)];
        if rust >= go {
            return Err(format!("{program} has {rust} lines in Rust, but {go} in Go"));
        }
        missing.extend(files);
        missing.push(format!("| `{program}` | {rust} | {go} |"));
    }
    with_listings(page, missing, read)
}

/// Returns the page with current listings. Fails unless it contains every file and table row in `missing`.
fn with_listings(page: &str, mut missing: Vec<String>, read: impl Fn(&str) -> Result<String>) -> Result<String> {
    let mut right = String::new();
    let mut lines = page.lines();
    while let Some(line) = lines.next() {
        let is_row = |row: &String| row.starts_with('|') && row.split(" | ").next() == line.split(" | ").next();
        if let Some(row) = missing.iter().position(is_row) {
            right += &missing.remove(row);
        } else if let Some(file) = line.strip_prefix("```").and_then(|info| info.split(' ').find(|s| s.contains('/'))) {
            missing.retain(|missing| missing != file);
            right += &format!("{line}\n{}```", read(file)?);
            lines.find(|line| *line == "```").ok_or_else(|| format!("the block with {file} is not closed"))?;
        } else {
            right += line;
        }
        right += "\n";
    }
    if missing.is_empty() { Ok(right) } else { Err(format!("missing {}", missing.join(", "))) }
}

/// Counts the lines that are neither blank nor comments.
fn lines_of_code(program: &str) -> usize {
    program.lines().map(str::trim_start).filter(|line| !line.is_empty() && !line.starts_with("//")).count()
}

/// Returns the output that a page documents for a program.
fn shown<'a>(page: &'a str, program: &str) -> impl Iterator<Item = &'a str> {
    let start = format!("```console {program}");
    let block = page.lines().skip_while(move |line| *line != start).skip(1).take_while(|line| *line != "```");
    block.filter(|line| !line.starts_with("$ "))
}

/// Normalizes a program's output by removing duplicate lines and replacing revisions with N and lease IDs with H. Lease
/// renewals are returned separately, because they interleave unpredictably with the other lines.
fn steps<'a>(lines: impl Iterator<Item = &'a str>) -> [Vec<String>; 2] {
    let (mut steps, mut renewals) = (Vec::new(), Vec::new());
    for line in lines {
        let step = step(line);
        let part = if step == "renewed H" || step == "the lease is gone" { &mut renewals } else { &mut steps };
        if !part.contains(&step) {
            part.push(step);
        }
    }
    // The watch may start after either a write or a deletion. Normalize the first case to the second.
    if steps.len() == 4 && steps[0].starts_with("now: ") && steps[2] == "deleted at N" {
        steps.remove(0);
        steps.swap(1, 2);
    }
    [steps, renewals]
}

fn step(line: &str) -> String {
    let mut before = "";
    let words = line.split(' ').map(|word| {
        let value = word.trim_end_matches(',');
        let is_id = !value.starts_with('0') && value.chars().all(|c| matches!(c, '0'..='9' | 'a'..='f'));
        let general = match std::mem::replace(&mut before, word) {
            "renewed" if is_id => "H",
            "revision" | "created" | "modified" | "at" if value.parse::<u64>().is_ok() => "N",
            _ => value,
        };
        word.replacen(value, general, 1)
    });
    words.collect::<Vec<_>>().join(" ")
}

/// A server, and the programs of one language that run against it.
struct Stage<'a> {
    /// Provides `cetera ctl`.
    build: &'a Build,
    server: Child,
    address: String,
    data: PathBuf,
    own: &'a Path,
    /// The same programs in the other language.
    other: &'a Path,
}

impl<'a> Stage<'a> {
    /// Starts the server and waits until it is ready.
    fn new(build: &'a Build, server: &str, own: &'a Path, other: &'a Path) -> Result<Stage<'a>> {
        let [address, peer] = free_addresses().map_err(|error| format!("no free port: {error}"))?;
        let data = std::env::temp_dir().join(format!("cetera-tutorial-{}", address.replace(':', "-")));
        let [client_url, peer_url] = [&address, &peer].map(|address| format!("http://{address}"));
        let mut command = Command::new(server);
        command.args(["--name", "m", "--initial-cluster", &format!("m={peer_url}")]).arg("--data-dir").arg(&data);
        command.args(["--log-level", "error", "--listen-client-urls", &client_url]);
        command.args(["--advertise-client-urls", &client_url]);
        command.args(["--listen-peer-urls", &peer_url, "--initial-advertise-peer-urls", &peer_url]);
        let server = command.spawn().map_err(|error| format!("{server}: {error}"))?;
        let stage = Stage { build, server, address, data, own, other };
        let started = Instant::now();
        while !is_healthy(&stage.address).unwrap_or(false) {
            if started.elapsed() > START_LIMIT {
                return Err("timed out waiting for the server to become ready".to_owned());
            }
            thread::sleep(Duration::from_millis(20));
        }
        Ok(stage)
    }

    /// Runs all programs concurrently and returns their output in the order of `PROGRAMS`.
    fn play(&self) -> Result<Vec<String>> {
        thread::scope(|scope| {
            let running = PROGRAMS.map(|program| scope.spawn(|| self.run(program)));
            self.contend_as_in_readme()?;
            running.map(|printed| printed.join().expect("a run does not panic")).into_iter().collect()
        })
    }

    /// Runs the README's program, and a second copy while the first holds the lock.
    fn contend_as_in_readme(&self) -> Result {
        let program = PathBuf::from(self.build.binary("readme"));
        let mut second = String::new();
        let first = self.follow(&program, |_| self.follow(&program, |_| Ok(())).map(|printed| second = printed))?;
        match (first.as_str(), second.as_str()) {
            ("acquired the lock\n", "locked by worker-1\n") => Ok(()),
            printed => Err(format!("two copies of the README's program printed {printed:?}")),
        }
    }

    /// Runs a program and performs the experiments that the tutorial suggests: revoking the lease and contending for
    /// the lock.
    fn run(&self, program: &str) -> Result<String> {
        let mut renewals = 0;
        self.follow(&self.own.join(program), |line| {
            renewals += usize::from(line.starts_with("renewed "));
            match (program, line.strip_prefix("renewed ")) {
                ("lease", Some(id)) if renewals == 2 => self.revoke(id),
                ("lock", None) if line == "working" => {
                    let second = self.follow(&self.other.join(program), |_| Ok(()))?;
                    let refused = second.lines().any(|line| line == "taken by xxx");
                    if refused {
                        Ok(())
                    } else {
                        Err(format!("the lock is held, but a second client printed:\n{second}"))
                    }
                }
                _ => Ok(()),
            }
        })
    }

    /// Runs a program to completion, passing each line to `on_line` as it arrives. Returns the output.
    fn follow(&self, program: &Path, mut on_line: impl FnMut(&str) -> Result) -> Result<String> {
        let failed = |error: &dyn std::fmt::Display| format!("{}: {error}", program.display());
        let child = Command::new(program).arg(&self.address).stdout(Stdio::piped()).spawn();
        let mut child = child.map_err(|error| failed(&error))?;
        let output = BufReader::new(child.stdout.take().expect("stdout is piped"));
        let (end, ended) = mpsc::channel();
        let watchdog = thread::spawn(move || {
            if ended.recv_timeout(RUN_LIMIT).is_err() {
                child.kill()?;
            }
            child.wait()
        });
        let mut printed = String::new();
        for line in output.lines() {
            let line = line.map_err(|error| failed(&error))?;
            on_line(&line)?;
            printed += &format!("{line}\n");
        }
        // The watchdog is gone if it killed the program.
        let _ = end.send(());
        let status = watchdog.join().expect("the watchdog does not panic").map_err(|error| failed(&error))?;
        if status.success() { Ok(printed) } else { Err(failed(&format!("{status}; it printed\n{printed}"))) }
    }

    fn revoke(&self, lease: &str) -> Result {
        let ctl = self.build.binary("cetera");
        let args = ["ctl", "--endpoints", &self.address, "lease", "revoke", lease];
        shell::output(Command::new(ctl).args(args)).map(drop)
    }
}

impl Drop for Stage<'_> {
    fn drop(&mut self) {
        // The process or directory may already be gone.
        let _ = self.server.kill();
        let _ = self.server.wait();
        let _ = fs::remove_dir_all(&self.data);
    }
}

/// Returns two free loopback addresses.
///
/// Each port is left in `TIME_WAIT`, so the kernel gives it to no other process, but a server can still listen on it.
fn free_addresses() -> io::Result<[String; 2]> {
    let reserve = || -> io::Result<String> {
        let listener = TcpListener::bind("127.0.0.1:0")?;
        let address = listener.local_addr()?;
        let _client = TcpStream::connect(address)?;
        drop(listener.accept()?);
        Ok(address.to_string())
    };
    Ok([reserve()?, reserve()?])
}

fn is_healthy(address: &str) -> io::Result<bool> {
    let mut stream = TcpStream::connect(address)?;
    stream.write_all(b"GET /health HTTP/1.0\r\n\r\n")?;
    let mut answer = String::new();
    stream.read_to_string(&mut answer)?;
    Ok(answer.contains(r#""health":"true""#))
}

#[cfg(test)]
mod tests {
    use super::*;

    fn read(path: &str) -> Result<String> {
        Ok(if path.ends_with(".rs") { "//! One\n\none();\n" } else { "// One\none()\n\ntwo()\n" }.to_owned())
    }

    #[test]
    fn a_page_is_brought_up_to_date() {
        let blocks = PROGRAMS.map(|program| {
            let [rust, go] = files(program);
            format!("| `{program}` | 7 | 7 |\n```rust {rust}\nold();\n```\n```go {go}\n```\n")
        });
        let page = format!("# Title\n{}end\n", blocks.concat());
        let right = with_files(&page, read).unwrap();
        assert!(right.starts_with(
            "# Title\n| `lease` | 1 | 2 |\n```rust crates/etcd/examples/lease.rs\n//! One\n\none();\n```\n"
        ));
        assert!(right.ends_with("```go conformance/tutorial/lock/main.go\n// One\none()\n\ntwo()\n```\nend\n"));
        assert_eq!(with_files(&right, read), Ok(right.clone()));
        let lacking = with_files(&page.replace("| `op` |", "| `do` |"), read);
        assert_eq!(lacking, Err("missing | `op` | 1 | 2 |".to_owned()));
    }

    #[test]
    fn steps_do_not_depend_on_where_a_watch_begins() {
        let early = ["watching from revision 7", "put x, created 7, modified 7", "deleted at 8", "deleted at 10"];
        let late = ["now: x", "watching from revision 8", "deleted at 8", "put x, created 9, modified 9"];
        assert_eq!(steps(early.into_iter()), steps(late.into_iter()));
        assert_eq!(steps(early.into_iter())[0][1], "put x, created N, modified N");
        assert_ne!(steps(early.into_iter()), steps(late[1..].iter().copied()));
        assert_eq!(
            steps(["renewed 7af", "value 7", "renewed 0A"].into_iter()),
            [vec!["value 7", "renewed 0A"], vec!["renewed H"]]
        );
    }
}
