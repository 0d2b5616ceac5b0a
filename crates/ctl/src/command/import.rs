//! Implements `import`, which validates an export or a JSON dump and then loads it into a cluster.

mod encoding;
mod input;
mod load;
mod losses;
mod record;
mod scan;
mod summary;
mod utf8;

use super::KEY_VALUE;
use super::signal::Stop;
use crate::connect::Session;
use crate::transfer::client::Bounded;
use crate::transfer::{is_json, open_seekable};
use cetera_args::exit::{ERROR, Exit, INTERRUPTED, INVALID_INPUT};
use cetera_args::{Command, Flag, Invocation, print, warn_always};
use input::Input;
use load::Loader;
use record::Encoding;
use std::ffi::OsStr;
use std::os::unix::ffi::OsStrExt;
use std::path::Path;

pub(super) const COMMAND: Command = Command {
    usage: "import [options] <file>",
    short: "Loads keys from an export or a JSON dump",
    long: "Loads keys from a file, or from stdin if the file is \"-\". The input is the output of \"export\",
\"etcdctl get -w json\" or \"etcdhelper dump\", or JSON objects with \"key\" and \"value\" (\"key_base64\" and
\"value_base64\" for binary data). The whole input is validated before anything is written.

A key that exists with another value is skipped unless --overwrite is set, and a key that has the same value is
never rewritten. No key is deleted. The import is not atomic, but it is safe to run again after an interruption.
If the server accepts requests above the default 1.5 MiB, set --max-request-bytes to import larger values.",
    example: "  etcdctl import app.jsonl --dry-run
  etcdctl import app.jsonl --overwrite
  etcdctl get /app/ --prefix -w json | etcdctl import - --endpoints other:2379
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
        Flag::text("encoding", "auto", "Encoding of keys and values outside a get response: auto, text or base64"),
        Flag::bool("allow-partial", "Import a get response that omits keys, as with --limit"),
        Flag::bool("allow-empty-values", "Import a dump in which no key has a value, as with --keys-only"),
    ],
    run: Some(run),
    ..Command::EMPTY
};

/// etcd's default `--max-request-bytes`.
const REQUEST_BYTES_DEFAULT: usize = 1536 << 10;
const RAISE_LIMIT: &str = "if the server accepts larger requests, pass its limit with --max-request-bytes";

#[derive(Clone, Copy)]
struct Options {
    dry_run: bool,
    overwrite: bool,
    keep_leases: bool,
    /// `None` to detect it.
    encoding: Option<Encoding>,
    allow_partial: bool,
    allow_empty_values: bool,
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
    let encoding = match flags.text("encoding") {
        "auto" => None,
        "text" => Some(Encoding::Text),
        "base64" => Some(Encoding::Base64),
        other => return Err(Exit::bad_args(format!("--encoding must be auto, text or base64, not {other:?}"))),
    };
    let session = Session::open(invocation)?;
    let is_json = is_json(Some(session.format))?;
    // A cluster without authentication accepts any password, so the first key would be lost silently.
    if session.config.user.as_ref().is_some_and(|(_, password)| scan::is_input(password.as_bytes())) {
        return Err(Exit::bad_args("the password prompt read the first line of the input; set ETCDCTL_PASSWORD"));
    }
    let options = Options {
        dry_run: flags.bool("dry-run"),
        overwrite: flags.bool("overwrite"),
        keep_leases,
        encoding,
        allow_partial: flags.bool("allow-partial"),
        allow_empty_values: flags.bool("allow-empty-values"),
        request_bytes_max: session.config.max_send_bytes.unwrap_or(REQUEST_BYTES_DEFAULT),
    };
    let path = Path::new(OsStr::from_bytes(file));
    let name = if file == b"-" { "standard input".to_owned() } else { path.display().to_string() };
    let mut input = Input::new(open_seekable(path).map_err(Exit::error)?, name.clone(), options);
    let total =
        input.validate().map_err(|error| Exit::new(INVALID_INPUT, format!("{error}\n  Nothing was written.")))?;
    if let Some(warning) = input.warning {
        warn_always(format_args!("{name} {warning}"));
    }
    if total == 0 {
        warn_always(format_args!("{name} has no keys; check that the export succeeded"));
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
    loaded.map_err(|(code, error)| Exit::new(code, format!("{error}\n  {}", summary.incomplete())))?;
    print(if is_json { summary.json() } else { summary.text() }.as_bytes())
}
