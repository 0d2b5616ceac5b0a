//! Implements `snapshot restore`, which creates a data directory for a member of a new cluster from a snapshot's keys,
//! leases, users and roles.

mod changes;
mod target;

use std::fs::File;
use std::path::{Path, PathBuf};

use cetera_args::exit::Exit;
use cetera_args::log;
use cetera_args::{Command, Flag, Invocation};
use cetera_bolt::file::Database;
use cetera_bolt::import;
use cetera_bolt::schema::Tables;
use cetera_bolt::snapshot::check_sum;
use cetera_config::Founding;
use cetera_formats::json_string;
use cetera_node::recovery::{self, Start, StartError};
use cetera_state::member::Member;

use self::target::Target;
use crate::input::{self, Input};
use crate::{file_of, unreadable};

pub const COMMAND: Command = Command {
    usage: "restore <filename> --data-dir {output dir} [options]",
    short: "Restores an etcd member snapshot to an etcd directory",
    flags: &[
        Flag::text("data-dir", "", "Path to the output data directory"),
        Flag::text("wal-dir", "", "Path to the WAL directory (use --data-dir if none given)"),
        Flag::text(
            "initial-cluster",
            "default=http://localhost:2380",
            "Initial cluster configuration for restore bootstrap",
        ),
        Flag::text(
            "initial-cluster-token",
            "etcd-cluster",
            "Initial cluster token for the etcd cluster during restore bootstrap",
        ),
        Flag::text(
            "initial-advertise-peer-urls",
            "http://localhost:2380",
            "List of this member's peer URLs to advertise to the rest of the cluster",
        ),
        Flag::text("name", "default", "Human-readable name for this member"),
        Flag::bool("skip-hash-check", "Ignore snapshot integrity hash value (required if copied from data directory)"),
        Flag::uint(
            "initial-memory-map-size",
            "10737418240",
            "Initial memory map size of the database in bytes. It uses the default value if not defined or defined to 0",
        ).bytes(),
        Flag::uint("bump-revision", "0", "How much to increase the latest revision after restore"),
        Flag::bool(
            "mark-compacted",
            "Mark the latest revision after restore as the point of scheduled compaction (required if --bump-revision > 0, \
             disallowed otherwise)",
        ),
    ],
    run: Some(restore),
    ..Command::EMPTY
};

fn restore(invocation: &Invocation) -> Result<(), Exit> {
    invocation.require_args(1, "snapshot restore requires exactly one argument")?;
    let flags = &invocation.flags;
    let bump = flags.uint("bump-revision");
    if (bump > 0) != flags.bool("mark-compacted") {
        return Err(Exit::bad_args("--mark-compacted required if --revision-bump > 0"));
    }
    let name = flags.text("name");
    let advertised = flags.texts("initial-advertise-peer-urls");
    let founding =
        Founding::read(name, flags.text("initial-cluster"), flags.text("initial-cluster-token"), &advertised)
            .map_err(Exit::error)?;
    let path = |flag: &str| Some(flags.text(flag)).filter(|text| !text.is_empty()).map(PathBuf::from);
    let data_dir = path("data-dir").unwrap_or_else(|| format!("{name}.etcd").into());
    let target = Target::new(data_dir, path("wal-dir")).map_err(Exit::error)?;
    let file = file_of(invocation);
    if let Some(source) = input::member_of(file).map_err(Exit::error)? {
        target.check_outside(&source).map_err(Exit::error)?;
    }
    let text = |path: &Path| json_string(path.display().to_string().as_bytes());
    let fields = [("path", text(file)), ("wal-dir", text(&target.wal_dir())), ("data-dir", text(target.data_dir()))];
    log::step("info", None, "restoring snapshot", &fields);
    let added: Vec<_> = founding.members.iter().map(|member| added(member, founding.cluster_id)).collect();
    target.fill(|vfs, dir| {
        let snapshot = open(invocation, dir)?;
        let tables = Tables::read(&snapshot).map_err(|error| unreadable(file, error))?;
        log::step("info", None, "Trimming membership information from the backend...", &[]);
        let start = Start { previous_term: Some(tables.meta.term), ..start(founding) };
        let members = start.initial_members.clone();
        recovery::create_restored(vfs, dir, &start, |log| Ok(import::read(log, &snapshot, tables, members, bump)?))
            .map_err(|failed| match failed {
                Failed::Snapshot(text) => unreadable(file, text),
                Failed::Flag(text) => Exit::error(text),
                Failed::Disk(text) => Exit::error(format!(
                    "{text}; nothing was restored to {:?} or {:?}. Check their free space, and restore again before \
                     you start the member, or it may start without data",
                    target.data_dir(),
                    target.wal_dir()
                )),
            })
    })?;
    for fields in added {
        log::line("info", None, "added member", &fields);
    }
    log::line("info", None, "restored snapshot", &fields);
    Ok(())
}

/// Returns the log fields of an added member.
fn added(member: &Member, cluster_id: u64) -> [(&'static str, String); 4] {
    let text = |text: &str| json_string(text.as_bytes());
    let urls: Vec<_> = member.peer_urls.iter().map(|url| text(url)).collect();
    [
        ("cluster-id", text(&format!("{cluster_id:x}"))),
        ("added-peer-id", text(&format!("{:x}", member.id))),
        ("added-peer-peer-urls", format!("[{}]", urls.join(","))),
        ("added-peer-is-learner", member.is_learner.to_string()),
    ]
}

/// Opens the snapshot and verifies its checksum. A temporary copy goes to `scratch`, because the target's disk is more
/// likely to have space than `/tmp`.
fn open(invocation: &Invocation, scratch: &Path) -> Result<Database<File>, Exit> {
    let Input { file, is_generated } = input::open(invocation, "open", scratch)?;
    if !is_generated && !invocation.flags.bool("skip-hash-check") && !check_sum(&file).map_err(Exit::error)? {
        return Err(Exit::error("snapshot missing hash but --skip-hash-check=false"));
    }
    Database::open(file).map_err(|error| unreadable(file_of(invocation), error))
}

fn start(founding: Founding) -> Start {
    let Founding { members, member_id, cluster_id } = founding;
    let mut start = Start { initial_members: members, member_id, cluster_id, ..Start::default() };
    // The salt distinguishes this WAL's segments from stale ones.
    let now = std::time::SystemTime::now().duration_since(std::time::UNIX_EPOCH).unwrap_or_default();
    start.wal.salt = now.as_nanos() as u64 ^ u64::from(std::process::id()) << 48;
    start
}

/// The cause of a failure, with its message.
enum Failed {
    Snapshot(String),
    Flag(String),
    Disk(String),
}

impl From<import::Error> for Failed {
    fn from(error: import::Error) -> Failed {
        match error {
            import::Error::Snapshot(text) => Failed::Snapshot(text),
            import::Error::Log(text) => Failed::Disk(text),
            import::Error::BumpTooHigh(_) => Failed::Flag(error.to_string()),
        }
    }
}

impl From<StartError> for Failed {
    fn from(error: StartError) -> Failed {
        Failed::Disk(error.to_string())
    }
}
