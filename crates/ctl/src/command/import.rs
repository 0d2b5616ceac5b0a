//! Implements `import`, which validates the output of `export` and then loads it into a cluster.

mod input;
mod load;
mod summary;

use super::KEY_VALUE;
use super::signal::Stop;
use crate::cli::{Command, Flag, Invocation, print};
use crate::connect::Session;
use crate::exit::{ERROR, Exit, INTERRUPTED, INVALID_INPUT};
use crate::transfer::client::Bounded;
use crate::transfer::{is_json, line, open_seekable};
use input::Input;
use load::Loader;
use std::ffi::OsStr;
use std::io::{self, Write};
use std::os::unix::ffi::OsStrExt;
use std::path::Path;

pub(super) const COMMAND: Command = Command {
    usage: "import [options] <file>",
    short: "Loads keys from the output of export",
    long: "Loads keys from a file, or from stdin if the file is \"-\". Each line is a JSON object with \"key\" and
\"value\" (\"key_base64\" and \"value_base64\" for binary data). All lines are validated before anything is written.

A key that exists with another value is skipped unless --overwrite is set, and a key that has the same value is
never rewritten. No key is deleted. The import is not atomic, but it is safe to run again after an interruption.
If the server accepts requests above the default 1.5 MiB, set --max-request-bytes to import larger values.",
    example: "  etcdctl import app.jsonl --dry-run
  etcdctl import app.jsonl --overwrite
  etcdctl export /app/ --snapshot backup.db | etcdctl import -",
    group: KEY_VALUE,
    flags: &[
        Flag::bool("dry-run", "Report what would change without writing anything"),
        Flag::bool("overwrite", "Replace keys that exist with another value"),
        Flag::text(
            "leases",
            "keep",
            "keep: attach each key to its lease, and skip it if the lease is gone; drop: import keys without leases",
        ),
    ],
    run: Some(run),
    ..Command::EMPTY
};

/// etcd's default `--max-request-bytes`.
const REQUEST_BYTES_DEFAULT: usize = 1536 << 10;

#[derive(Clone, Copy)]
struct Options {
    dry_run: bool,
    overwrite: bool,
    keep_leases: bool,
    request_bytes_max: usize,
}

fn run(invocation: &Invocation) -> Result<(), Exit> {
    let flags = &invocation.flags;
    let [file] = &invocation.args[..] else {
        return Err(Exit::bad_args("import takes one argument: the file, or - for standard input"));
    };
    let keep_leases = match flags.text("leases") {
        "keep" => true,
        "drop" => false,
        other => return Err(Exit::bad_args(format!("--leases must be keep or drop, not {other:?}"))),
    };
    let session = Session::open(invocation)?;
    let is_json = is_json(Some(session.format))?;
    // A cluster without authentication accepts any password, so the first key would be lost silently.
    if session.config.user.as_ref().is_some_and(|(_, password)| line::parse(password.as_bytes()).is_ok()) {
        return Err(Exit::bad_args("the password prompt read the first line of the input; set ETCDCTL_PASSWORD"));
    }
    let options = Options {
        dry_run: flags.bool("dry-run"),
        overwrite: flags.bool("overwrite"),
        keep_leases,
        request_bytes_max: session.config.max_send_bytes.unwrap_or(REQUEST_BYTES_DEFAULT),
    };
    let path = Path::new(OsStr::from_bytes(file));
    let name = if file == b"-" { "standard input".to_owned() } else { path.display().to_string() };
    let mut input = Input::new(open_seekable(path).map_err(Exit::error)?, name.clone(), options);
    let total = input.validate().map_err(|error| Exit::new(INVALID_INPUT, format!("{error}\nNothing was written.")))?;
    if total == 0 {
        let _ = writeln!(io::stderr(), "Warning: {name} has no keys; check that the export succeeded");
    }

    let mut loader = Loader::new(Bounded::new(&session)?, options, total);
    let loaded = session.block_on(async {
        let mut stop = Stop::new().map_err(|error| (ERROR, error.to_string()))?;
        tokio::select! {
            loaded = loader.load(&mut input) => loaded.map_err(|error| (ERROR, error)),
            () = stop.wait() => Err((INTERRUPTED, "interrupted".to_owned())),
        }
    });
    let summary = &loader.summary;
    loaded.map_err(|(code, error)| Exit::new(code, format!("{error}\n{}", summary.incomplete())))?;
    print(if is_json { summary.json() } else { summary.text() }.as_bytes())
}
