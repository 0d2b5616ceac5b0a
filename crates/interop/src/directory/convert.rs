//! Runs a conversion: checks the directory, writes and verifies the Cetera member, and switches over.

mod write;

use std::io;
use std::path::Path;
use std::sync::Arc;
use std::time::Instant;

use cetera_log as log;
use cetera_node::recovery::Start;
use cetera_storage::datadir::LOCK_FILE;
use cetera_storage::vfs::{Lock, Vfs};

use super::layout::{Contents, Layout};
use super::source::Source;
use super::{Blocker, Summary, space, switch};

/// Converts the etcd member in `data_dir`, or finishes an interrupted conversion. Does nothing if the directory holds no
/// etcd member. `start` supplies the limits, file sizes and nonce. `approve` runs before anything is written.
///
/// With a `wal_dir`, the caller must then link `member/wal` to it.
///
/// # Errors
/// Returns one line that names the problem and its remedy, and says whether etcd can still use the directory.
pub fn convert(
    vfs: &Arc<dyn Vfs>,
    data_dir: &Path,
    wal_dir: Option<&Path>,
    start: &Start,
    approve: impl FnOnce(&Summary) -> Result<(), String>,
) -> Result<(), String> {
    let started = Instant::now();
    let refused = |Failure(text)| {
        format!("cannot convert the etcd data directory {}: {text}. etcd's files were not changed", data_dir.display())
    };
    let unfinished = |blocker| {
        format!(
            "cannot finish converting the etcd data directory {}: {}. etcd can no longer start on it; start Cetera \
             again to finish",
            data_dir.display(),
            Failure::from(blocker).0
        )
    };
    let find = || Layout::find(vfs.as_ref(), data_dir, wal_dir);
    let (layout, contents) = find().map_err(|blocker| refused(blocker.into()))?;
    // Another Cetera process may have been converting the directory until this one got the lock.
    let lock_member = || {
        let path = layout.member.join(LOCK_FILE);
        let lock = vfs.lock(&path).map_err(|error| match error.kind() {
            io::ErrorKind::WouldBlock => Blocker::Locked(path.clone()),
            _ => Blocker::io(&path)(error),
        })?;
        if find()?.1 == contents { Ok(lock) } else { Err(Blocker::Locked(path)) }
    };
    let _locks = match contents {
        Contents::Other => return Ok(()),
        Contents::Switching => {
            log::info!("finishing an interrupted conversion", "data-dir" = log::Shown(data_dir.display()));
            vec![lock_member().map_err(unfinished)?]
        }
        Contents::Etcd | Contents::Abandoned => {
            let locks = prepare(vfs, &layout, contents, start, approve, lock_member).map_err(refused)?;
            switch::commit(vfs.as_ref(), &layout).map_err(|blocker| refused(blocker.into()))?;
            locks
        }
    };
    let backup = switch::finish(vfs.as_ref(), &layout).map_err(unfinished)?;
    log::info!(
        "converted the etcd data directory; delete the backup when you no longer need it, and never start it in this \
         cluster",
        "backup" = backup.iter().map(|dir| dir.display().to_string()).collect::<Vec<_>>(),
        "took" = log::Shown(format_args!("{:.3}s", started.elapsed().as_secs_f64())),
    );
    Ok(())
}

/// A problem, followed by its remedy if there is one.
struct Failure(String);

impl From<Blocker> for Failure {
    fn from(blocker: Blocker) -> Self {
        Failure(format!("{blocker}. {}", blocker.remedy()))
    }
}

/// Writes the Cetera member next to etcd's. Returns the locks that keep etcd and other conversions out.
fn prepare(
    vfs: &Arc<dyn Vfs>,
    layout: &Layout,
    contents: Contents,
    start: &Start,
    approve: impl FnOnce(&Summary) -> Result<(), String>,
    lock_member: impl Fn() -> Result<Box<dyn Lock>, Blocker>,
) -> Result<Vec<Box<dyn Lock>>, Failure> {
    let mut locks = vec![layout.lock(vfs.as_ref())?];
    if contents == Contents::Abandoned {
        locks.push(lock_member()?);
        log::info!("discarding an interrupted conversion", "data-dir" = log::Shown(layout.data_dir.display()));
        switch::abandon(vfs.as_ref(), layout)?;
    }
    let source = check(vfs.as_ref(), layout, start)?;
    approve(&source.summary).map_err(Failure)?;
    // Taking this lock creates a file, so a refusal comes first.
    if contents == Contents::Etcd {
        locks.push(lock_member()?);
    }
    log_start(layout, &source);
    let begun = switch::begin(vfs.as_ref(), layout).map_err(Failure::from);
    if let Err(failure) = begun.and_then(|()| write::member(vfs, layout, source, start)) {
        // If this fails too, the next conversion discards the files.
        let _ = switch::abandon(vfs.as_ref(), layout);
        return Err(failure);
    }
    Ok(locks)
}

/// Runs the checks of [`super::inspect`], except that it avoids reading the keys, and stops at the first blocker.
fn check(vfs: &dyn Vfs, layout: &Layout, start: &Start) -> Result<Source, Blocker> {
    let mut blockers = Vec::new();
    let source = Source::open(vfs, layout, start.limits, &mut blockers)?;
    if let Some(blocker) = blockers.into_iter().next() {
        return Err(blocker);
    }
    let shortage = |bytes| space::needed(vfs, layout, &source, bytes, start).map(|spaces| space::shortage(&spaces));
    if shortage(space::upper_bound(&source))?.is_some()
        && let Some(blocker) = shortage(space::measure(&source)?)?
    {
        return Err(blocker);
    }
    Ok(source)
}

fn log_start(layout: &Layout, source: &Source) {
    let summary = &source.summary;
    log::info!(
        "converting the etcd data directory",
        "data-dir" = log::Shown(layout.data_dir.display()),
        "wal-dir" = log::Shown(layout.wal.display()),
        "database" = log::Shown(summary.database.display()),
        "database-bytes" = summary.database_bytes,
        "etcd-version" = summary.version.map_or("unknown".to_owned(), |it| format!("{}.{}", it.major, it.minor)),
        "restored" = summary.is_restore,
        "local-member-id" = log::Hex(summary.member_id),
        "cluster-id" = log::Hex(summary.cluster_id),
        "term" = summary.hard_state.term,
        "vote" = log::Hex(summary.hard_state.vote),
        "applied-index" = summary.applied_index,
        "commit-index" = summary.hard_state.commit,
        "last-index" = summary.last_index,
    );
    if let Some((file, offset)) = &source.log.torn {
        log::warning!(
            "ignoring a torn write at the end of etcd's write-ahead log",
            "file" = log::Shown(file.display()),
            "offset" = *offset,
        );
    }
}
