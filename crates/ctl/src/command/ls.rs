//! Implements `ls`, which lists keys as folders.

use super::KEY_VALUE;
use super::get::is_serializable;
use crate::connect::{Session, rpc};
use crate::printer::{Listing, Object, Row, printable};
use crate::transfer::client::{Bounded, describe};
use crate::transfer::quoted;
use crate::walk::{Folders, Walk};
use bytes::Bytes;
use cetera_args::exit::Exit;
use cetera_args::{Command, Flag, Invocation, Values, warn_always};
use cetera_proto::cause::Cause;
use cetera_proto::etcdserverpb::RangeRequest;

pub(super) const COMMAND: Command = Command {
    usage: "ls [options] [folder]",
    short: "Lists the keys and folders in a folder",
    long: "Lists the keys and folders in a folder, or at the top level. A folder is a key prefix that ends with the
delimiter. \"ls /app\" lists the key /app, if it exists, and the contents of /app/.",
    example: "  etcdctl ls /app/
  etcdctl ls --tree --depth=2",
    group: KEY_VALUE,
    flags: &[
        Flag::bool("recursive", "List the keys in all subfolders").letter('r'),
        Flag::bool("tree", "Show all subfolders as an indented tree"),
        Flag::int("depth", "0", "Number of levels to show (default: 1, or all with --recursive or --tree)"),
        Flag::text("delimiter", "/", "Separator between folder names"),
        Flag::int("rev", "0", "Revision to list (default: the latest)"),
        Flag::text("consistency", "l", "Linearizable(l) or Serializable(s)"),
    ],
    run: Some(run),
    complete: Some(crate::complete::keys),
    needs_full_name: true,
    ..Command::EMPTY
};

/// The most levels of a tree. Each level is indented further, so without a limit the output for a deep key would be
/// quadratic in its length.
const LEVELS_MAX: usize = 64;

fn run(invocation: &Invocation) -> Result<(), Exit> {
    let flags = &invocation.flags;
    if invocation.args.len() > 1 {
        return Err(Exit::bad_args("ls takes at most one argument: the folder"));
    }
    if flags.text("delimiter").is_empty() {
        return Err(Exit::bad_args("--delimiter must not be empty"));
    }
    if flags.int("rev") < 0 {
        return Err(Exit::bad_args("--rev must not be negative"));
    }
    let depth = match usize::try_from(flags.int("depth")) {
        Ok(depth @ 1..) => depth,
        _ if flags.changed("depth") => return Err(Exit::bad_args("--depth must be at least 1")),
        _ if flags.bool("recursive") || flags.bool("tree") => usize::MAX,
        _ => 1,
    };
    let session = Session::open(invocation)?;
    session.block_on(list(&session, invocation.args.first().map_or(&[], |name| name), depth, flags))
}

async fn list(session: &Session, name: &[u8], depth: usize, flags: &Values) -> Result<(), Exit> {
    let (client, mut listing) = (Bounded::new(session)?, Listing::new(session.format)?);
    let (delimiter, serializable) = (flags.text("delimiter").as_bytes(), is_serializable(flags.text("consistency"))?);
    let (mut prefix, mut revision, mut header) = (name.to_vec(), flags.int("rev"), None);
    if !name.is_empty() && !name.ends_with(delimiter) {
        let key = Bytes::copy_from_slice(name);
        let get = RangeRequest { key, revision, serializable, keys_only: true, ..Default::default() };
        match client.call(&get, 1).await {
            Ok(found) => {
                header = found.header;
                revision = header.filter(|_| revision == 0).map_or(revision, |header| header.revision);
                found.kvs.into_iter().try_for_each(|pair| listing.push(Entry::flat(pair.key, false)))?;
            }
            // A permission for `/app/` does not cover `/app`.
            Err(error) if is_denied(&error) => {}
            Err(error) => return Err(Exit::error(describe(&error))),
        }
        prefix.extend(delimiter);
    }
    let folders = Folders { prefix_len: prefix.len(), delimiter, depth };
    let (mut walk, mut previous, is_tree) =
        (Walk::keys(&prefix, revision, serializable), Bytes::new(), flags.bool("tree"));
    let failed = |error| match is_denied(&error) {
        true => Exit::error(format!("{error}; name a folder in which you may read every key")),
        false => Exit::error(describe(&error)),
    };
    while let Some(page) = walk.next(&client, (depth != usize::MAX).then_some(&folders)).await.map_err(failed)? {
        header = header.or(page.header);
        for pair in page.kvs {
            let entry = Entry::flat(pair.key.clone(), depth != usize::MAX && folders.cut(&pair.key).is_some());
            if is_tree {
                push_branch(&mut listing, &folders, &previous, entry)?
            } else {
                listing.push(entry)?
            }
            previous = pair.key;
        }
    }
    if listing.count == 0 && !name.is_empty() && session.format.is_simple() {
        warn_always(format_args!("no key starts with {}", quoted(&prefix)));
    }
    listing.finish(header, |_| {})
}

/// Matches the text, because etcd's proxy does not preserve status codes.
fn is_denied(error: &rpc::Error) -> bool {
    error.0.reason() == Cause::PermissionDenied
}

/// Adds an entry to a tree, after those of its folders that the `previous` key has not opened. Below
/// [`LEVELS_MAX`] folders, the rest of the key is one name.
fn push_branch(listing: &mut Listing<Entry>, folders: &Folders<'_>, previous: &[u8], leaf: Entry) -> Result<(), Exit> {
    let (mut level, mut name_start) = (0, 0);
    let root = Some(folders.prefix_len).filter(|len| *len > 0);
    for end in root.into_iter().chain(folders.ends(&leaf.key)).take(LEVELS_MAX).filter(|end| *end < leaf.key.len()) {
        if !previous.starts_with(&leaf.key[..end]) {
            listing.push(Entry { key: leaf.key.slice(..end), is_folder: true, level, name_start })?;
        }
        (level, name_start) = (level + 1, end);
    }
    listing.push(Entry { level, name_start, ..leaf })
}

struct Entry {
    key: Bytes,
    is_folder: bool,
    /// The indentation in a tree.
    level: usize,
    /// The length of the part of the key that a tree has already shown.
    name_start: usize,
}

impl Entry {
    fn flat(key: Bytes, is_folder: bool) -> Entry {
        Entry { key, is_folder, level: 0, name_start: 0 }
    }
}

impl Row for Entry {
    const FIELD: &str = "entries";
    const TITLES: &[&str] = &["name", "type"];

    fn line(&self, hex: bool) -> String {
        "  ".repeat(self.level) + &printable(&self.key[self.name_start..], hex)
    }

    fn cells(&self, hex: bool) -> Vec<String> {
        vec![self.line(hex), if self.is_folder { "folder" } else { "key" }.to_owned()]
    }

    fn json(&self, object: &mut Object) {
        object.bytes_unless_empty("key", &self.key);
        object.scalar("folder", self.is_folder);
    }
}
