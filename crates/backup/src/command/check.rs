//! Implements `cetera backup check`, which tries every store operation that the server needs on scratch objects.

use std::hash::{BuildHasher, RandomState};
use std::io::{self, Read, Write};
use std::path::{Path, PathBuf};
use std::time::{SystemTime, UNIX_EPOCH};

use bytes::Bytes;
use cetera_archive::layout;
use cetera_archive::store::StoreErrorKind::{Denied, Exists, NotFound, Unavailable};
use cetera_archive::store::{Store, StoreError};
use cetera_args::exit::Exit;
use cetera_args::{Command, Invocation};
use serde_json::json;

use super::output::{Format, count};
use crate::store::Client;
use crate::{Access, Location};

pub(super) const COMMAND: Command = Command {
    long: "Try every store operation that the server needs, and print each result with its remedy.

Run it with the server's user and AWS_* variables. It writes up to 9 MiB of scratch objects under
check-ID/ and deletes them again. Exits with 1 if the server could not back up to this store. A
warning, such as for a write-once bucket, does not change the exit code.",
    ..Command::new("check URL", "Test that the server can use a store", run)
};

/// S3 refuses requests at 15 minutes.
const CLOCK_SKEW_MAX_MS: u64 = 5 * 60_000;
const KEEP_RETENTION: &str = "if the bucket is write-once, keep --backup-retention at least as long as its lock";

fn run(invocation: &Invocation) -> Result<(), Exit> {
    invocation.require_args(1, "expected one argument: the archive's URL, such as file:///var/backups/cetera")?;
    let format = Format::named(invocation.flags.text("write-out"))?;
    if let Some(flag) = ["timeline", "key-file"].into_iter().find(|flag| invocation.flags.changed(flag)) {
        return Err(Exit::error(format!("--{flag} does not apply to check, which tests only the store")));
    }
    let location = Location::parse(&invocation.arg(0)).map_err(Exit::error)?;
    let store = Client::open(&location, Access::Write).map_err(Exit::error)?;
    let directory = location.directory();
    let missing = directory.iter().flat_map(|dir| dir.ancestors()).take_while(|dir| !dir.exists());
    let missing: Vec<PathBuf> = missing.map(Path::to_owned).collect();

    let dir = format!("check-{:016x}", RandomState::new().hash_one(0));
    let mut check = Check { store, dir, is_s3: directory.is_none(), written: Vec::new(), results: Vec::new() };
    check.run();
    // A directory that this user created could lock the server's user out.
    let _ = missing.iter().try_for_each(std::fs::remove_dir);
    report(format, &check.results)
}

fn report(format: Format, results: &[Finding]) -> Result<(), Exit> {
    let (mut lines, mut values) = (Vec::new(), Vec::new());
    for Finding { operation, verdict, detail, remedy } in results {
        let verdict = match verdict {
            Verdict::Ok => "ok",
            Verdict::Warning => "warning",
            Verdict::Failed => "failed",
            Verdict::Skipped => "skipped",
        };
        lines.push(format!("{verdict:<9}{operation}{}", detail.as_ref().map_or(String::new(), |it| format!(": {it}"))));
        lines.extend(remedy.iter().map(|remedy| format!("{:9}Remedy: {remedy}", "")));
        values.push(json!({ "operation": operation, "result": verdict, "detail": detail, "remedy": remedy }));
    }
    let failed = results.iter().filter(|finding| finding.verdict == Verdict::Failed).count() as u64;
    if failed == 0 {
        lines.push("The server can back up to this store.".to_owned());
    }
    format.print(&lines, &json!({ "ok": failed == 0, "checks": values }))?;
    match failed {
        0 => Ok(()),
        _ => Err(Exit::error(format!("the server cannot use this store: {} failed", count(failed, "check", "checks")))),
    }
}

#[derive(Copy, Clone, Eq, PartialEq)]
enum Verdict {
    Ok,
    /// The server works, with a limitation.
    Warning,
    Failed,
    /// An earlier failure leaves nothing to try.
    Skipped,
}

struct Finding {
    operation: &'static str,
    verdict: Verdict,
    detail: Option<String>,
    remedy: Option<String>,
}

enum Problem {
    Error(StoreError),
    /// What was found, and the advice.
    Warning(String, String),
    Skipped,
}

impl From<StoreError> for Problem {
    fn from(error: StoreError) -> Self {
        Self::Error(error)
    }
}

impl From<io::Error> for Problem {
    fn from(error: io::Error) -> Self {
        error.downcast().map_or_else(|error: io::Error| wrong(&error.to_string()), Self::Error)
    }
}

/// Reports a wrong answer to a request that succeeded.
fn wrong(message: &str) -> Problem {
    Problem::Error(StoreError { kind: Unavailable, message: format!("{message}; use a store without caching") })
}

type Step = fn(&mut Check) -> Result<(), Problem>;

/// Each operation with the permission that it needs on S3.
const STEPS: [(&str, &str, Step); 12] = [
    ("List the archive", "s3:ListBucket", |check| Ok(check.store.list(layout::TIMELINES, None).map(drop)?)),
    ("Read a missing object", "s3:GetObject and s3:ListBucket", Check::read_missing),
    ("Create an object", "s3:PutObject", |check| check.add("created", Store::create)),
    ("Write an object", "s3:PutObject", |check| check.add("written", Store::put)),
    ("Read an object", "s3:GetObject", Check::read),
    ("List new objects", "s3:ListBucket", Check::list),
    ("Compare clocks", "s3:ListBucket", Check::compare_clocks),
    ("Refuse a second create", "s3:PutObject", Check::create_again),
    ("Replace an object", "s3:PutObject", Check::replace),
    ("Upload in parts", "s3:PutObject", Check::upload),
    ("Cancel an upload", "s3:AbortMultipartUpload", Check::cancel),
    ("Delete objects", "s3:DeleteObject", Check::delete),
];

struct Check {
    store: Client,
    /// The scratch directory.
    dir: String,
    is_s3: bool,
    /// The scratch objects that exist. A small one holds its own path.
    written: Vec<String>,
    results: Vec<Finding>,
}

impl Check {
    fn run(&mut self) {
        let mut is_reachable = true;
        for (operation, permission, step) in STEPS {
            let (verdict, detail, remedy) = match if is_reachable { step(self) } else { Err(Problem::Skipped) } {
                Ok(()) => (Verdict::Ok, None, None),
                Err(Problem::Skipped) => (Verdict::Skipped, None, None),
                Err(Problem::Warning(detail, remedy)) => (Verdict::Warning, Some(detail), Some(remedy)),
                Err(Problem::Error(error)) => {
                    // Every further step would wait for the same timeout.
                    is_reachable = !self.results.is_empty() || error.kind == Denied;
                    let (detail, remedy) = self.explain(&error, permission);
                    (Verdict::Failed, Some(detail), Some(remedy))
                }
            };
            self.results.push(Finding { operation, verdict, detail, remedy });
        }
    }

    /// Splits an error into its cause and its remedy, which follows a semicolon if the store knows one.
    fn explain(&self, error: &StoreError, permission: &str) -> (String, String) {
        let (cause, advice) = error.message.rsplit_once("; ").unwrap_or((&error.message, ""));
        let (advice, status) = advice.split_at(advice.find(" (HTTP ").unwrap_or(advice.len()));
        let remedy = match (error.kind, self.is_s3) {
            (Denied, true) if !advice.is_empty() => format!("{advice} (this operation needs {permission})"),
            _ if !advice.is_empty() => advice.to_owned(),
            (_, false) => "check that the file system is mounted, writable and not full".to_owned(),
            (_, true) => "check the bucket, the endpoint, the region and the store's own log".to_owned(),
        };
        (format!("{cause}{status}"), remedy)
    }

    fn path(&self, name: &str) -> String {
        format!("{}/{name}", self.dir)
    }

    fn first(&self) -> Result<&str, Problem> {
        self.written.first().map(String::as_str).ok_or(Problem::Skipped)
    }

    fn expect(&self, path: &str, expected: &[u8]) -> Result<(), Problem> {
        let mut data = Vec::new();
        self.store.read(path)?.take(expected.len() as u64 + 1).read_to_end(&mut data)?;
        if data == expected { Ok(()) } else { Err(wrong("the data differs from what was written")) }
    }

    fn add(&mut self, name: &str, write: fn(&Client, &str, Bytes) -> Result<(), StoreError>) -> Result<(), Problem> {
        let path = self.path(name);
        write(&self.store, &path, path.clone().into())?;
        self.written.push(path);
        Ok(())
    }

    fn read_missing(&mut self) -> Result<(), Problem> {
        match self.store.read(&self.path("missing")) {
            Err(error) if error.kind == NotFound => Ok(()),
            Err(error) => Err(error.into()),
            Ok(_) => Err(wrong("the store returned an object that does not exist")),
        }
    }

    fn read(&mut self) -> Result<(), Problem> {
        self.expect(self.first()?, self.first()?.as_bytes())
    }

    fn list(&mut self) -> Result<(), Problem> {
        for (after, expected) in [(None, &self.written[..]), (Some(self.first()?), &self.written[1..])] {
            let listed = self.store.list(&self.dir, after)?;
            let is_listed = |path: &String| listed.iter().any(|it| it.path == *path && it.bytes == path.len() as u64);
            if !expected.iter().all(is_listed) {
                return Err(wrong("the listing lacks an object that was just written"));
            }
        }
        Ok(())
    }

    fn compare_clocks(&mut self) -> Result<(), Problem> {
        let listed = self.store.list(&self.dir, None).unwrap_or_default();
        let modified_ms = listed.iter().map(|object| object.modified_ms).max().ok_or(Problem::Skipped)?;
        let now = SystemTime::now().duration_since(UNIX_EPOCH).unwrap_or_default();
        match modified_ms.abs_diff(now.as_millis() as u64) {
            ..=CLOCK_SKEW_MAX_MS => Ok(()),
            skew_ms => Err(Problem::Warning(
                format!("the store's clock differs from this machine's by {} minutes", skew_ms / 60_000),
                "synchronize both clocks, because retention uses them".to_owned(),
            )),
        }
    }

    fn create_again(&mut self) -> Result<(), Problem> {
        match self.store.create(self.first()?, self.first()?.to_owned().into()) {
            Err(error) if error.kind == Exists => Ok(()),
            Err(error) => Err(error.into()),
            Ok(()) => Err(Problem::Warning(
                "the store ignores or rejects conditional writes (If-None-Match)".to_owned(),
                "give each cluster its own URL, because two that start together could claim one timeline".to_owned(),
            )),
        }
    }

    fn replace(&mut self) -> Result<(), Problem> {
        match self.store.put(self.first()?, "replaced".into()) {
            Ok(()) => self.expect(self.first()?, b"replaced"),
            Err(error) if matches!(error.kind, Exists | Denied) => Err(Problem::Warning(
                format!("the store refuses, so the server adds objects instead: {}", self.explain(&error, "").0),
                KEEP_RETENTION.to_owned(),
            )),
            Err(error) => Err(error.into()),
        }
    }

    fn upload(&mut self) -> Result<(), Problem> {
        self.first()?;
        // The period is prime, so that no two parts are equal.
        let (path, data) = (self.path("parts"), Vec::from_iter(0..251).repeat(self.store.part_bytes() / 251 + 1));
        let mut upload = self.store.upload(&path)?;
        upload.write_all(&data)?;
        upload.finish()?;
        self.written.push(path.clone());
        self.expect(&path, &data)
    }

    fn cancel(&mut self) -> Result<(), Problem> {
        self.first()?;
        self.store.try_cancel(&self.path("cancelled")).map_err(|error| {
            let (cause, remedy) = self.explain(&error, "s3:AbortMultipartUpload");
            Problem::Warning(format!("failed uploads will keep their space: {cause}"), remedy)
        })
    }

    fn delete(&mut self) -> Result<(), Problem> {
        self.first()?;
        let errors: Vec<_> = self.written.iter().filter_map(|path| self.store.delete(path).err()).collect();
        match errors.into_iter().next() {
            Some(error) if error.kind == Denied => Err(Problem::Warning(
                format!("the store refuses, so {}/ remains: {}", self.dir, self.explain(&error, "").0),
                format!("{KEEP_RETENTION}; otherwise allow deletes (s3:DeleteObject), or the archive only grows"),
            )),
            Some(error) => Err(error.into()),
            None if self.store.read(self.first()?).is_ok() => Err(wrong("a deleted object can still be read")),
            None => Ok(()),
        }
    }
}
