//! Restores a point of an archive, or a snapshot, as the data directory of an initial member.

use std::io::{self, Read, Write};
use std::path::Path;
use std::sync::Arc;

use cetera_bolt::file::Database;
use cetera_bolt::import;
use cetera_bolt::schema::Tables;
use cetera_bolt::snapshot::check_sum;
use cetera_node::history::History;
use cetera_node::recovery::{self, Start, StartError};
use cetera_state::member::Member;
use cetera_storage::revlog::RevLog;
use cetera_storage::vfs::{File, Vfs};

use super::reader::{BASE_FILE, scratch_error};
use super::timeline::{self, Choice};
use super::{Archive, BUMP_MARGIN, Reader, Target, bump_past, restore_chosen};
use crate::catalog::Catalog;
use crate::{Error, snapshot};

/// The point that [`create_member`] restored.
#[derive(Clone, Debug)]
pub struct Created {
    /// The origin of the new history. Members with the same origin have the same data and revision.
    pub origin: u64,
    pub timeline: u32,
    /// The revision before the bump.
    pub revision: i64,
    pub time_ms: u64,
    /// The members that the cluster had at that point.
    pub members: Vec<Member>,
}

/// Works like [`create_member_at`] with the latest state, for a caller that has seen the archive's owner stop.
///
/// If a cluster was restored from that state, but lost before its first base, this restores the same state again.
pub fn create_member(reader: &Reader, archive: &Archive, dir: &Path, start: &Start) -> Result<Created, Error> {
    create(reader, archive, Choice::Repeated, Target::Latest, dir, start)
}

/// Creates a member in the new directory `dir`, with a bumped and compacted revision. The state passes through a
/// snapshot file, so the result equals that of a manual restore.
pub fn create_member_at(
    reader: &Reader,
    archive: &Archive,
    target: Target,
    dir: &Path,
    start: &Start,
) -> Result<Created, Error> {
    create(reader, archive, Choice::Default, target, dir, start)
}

fn create(
    reader: &Reader,
    archive: &Archive,
    choice: Choice,
    target: Target,
    dir: &Path,
    start: &Start,
) -> Result<Created, Error> {
    let mut restored = restore_chosen(reader, archive, choice, target)?;
    restored.raise_term(archive);
    let file = reader.vfs.create(&reader.scratch.join(BASE_FILE)).map_err(scratch_error)?;
    snapshot::write(&restored.state, &mut Appender(file.as_ref(), 0), &mut |_| Ok(())).map_err(scratch_error)?;
    let (revision, members) = (restored.state.view.revision(), restored.state.members.to_vec());
    drop(restored.state);
    if let Some(lost) = timeline::interrupted(archive).filter(|_| choice == Choice::Repeated) {
        let bump = bump_past(archive.highest_revision_before(lost.number), revision);
        let is_repeated = began_with(reader, lost, Arc::clone(&file), bump);
        // The file stays open.
        reader.clear_scratch();
        let (new, old) = (lost.number, restored.timeline);
        if !is_repeated? {
            let doubt = format!("it has no base, and may not have begun at the end of timeline {old}");
            return Err(Error::other(format!("timeline {new} is newer, but {doubt}")));
        }
        reader
            .observer
            .warn(format!("timeline {new} has no base, so its writes are lost; restoring timeline {old} again"));
    }
    // The members must agree on the bump for an earlier point, although the archive may grow while they read it.
    let bump = if target == Target::Latest { restored.bump } else { restored.bump.next_multiple_of(BUMP_MARGIN) };
    let origin = import_member(&reader.vfs, file, bump, dir, start);
    reader.clear_scratch();
    Ok(Created { origin: origin?, timeline: restored.timeline, revision, time_ms: restored.time_ms, members })
}

/// Does the same with a snapshot that has a checksum, and returns the origin of the new history.
pub fn create_member_from(
    vfs: &Arc<dyn Vfs>,
    mut snapshot: impl Read,
    dir: &Path,
    start: &Start,
) -> Result<u64, Error> {
    let copy = dir.join(BASE_FILE);
    let file = vfs.create(&copy).map_err(scratch_error)?;
    io::copy(&mut snapshot, &mut Appender(file.as_ref(), 0)).map_err(Error::other)?;
    if !check_sum(&file).map_err(Error::other)? {
        return Err(Error::other("the file has no checksum, so it is truncated or was not written by `snapshot save`"));
    }
    let origin = import_member(vfs, file, BUMP_MARGIN, dir, start)?;
    vfs.remove(&copy).map_err(scratch_error)?;
    Ok(origin)
}

/// Returns whether the cluster of a timeline started from this snapshot and bump.
fn began_with(reader: &Reader, catalog: &Catalog, snapshot: Arc<dyn File>, bump: u64) -> Result<bool, Error> {
    let database = Database::open(snapshot).map_err(Error::other)?;
    let tables = Tables::read(&database).map_err(Error::other)?;
    let log = RevLog::create(Arc::clone(&reader.vfs), reader.scratch, reader.log).map_err(scratch_error)?;
    let members = tables.members.clone();
    let origin = import::read(log, &database, tables, members, bump).map_err(scratch_error)?.origin();
    Ok(History::parse(&catalog.timeline.history).is_some_and(|history| history.origin == origin))
}

fn import_member(vfs: &Arc<dyn Vfs>, file: Arc<dyn File>, bump: u64, dir: &Path, start: &Start) -> Result<u64, Error> {
    let database = Database::open(file).map_err(Error::other)?;
    let tables = Tables::read(&database).map_err(Error::other)?;
    let start = &Start { previous_term: Some(tables.meta.term), ..start.clone() };
    let mut origin = 0;
    let created = recovery::create_restored(vfs, dir, start, |log| {
        let state = import::read(log, &database, tables, start.initial_members.clone(), bump);
        state.inspect(|state| origin = state.origin()).map_err(|error| StartError::State(error.to_string()))
    });
    created.map(|()| origin).map_err(Error::other)
}

/// A file and the offset of its next write.
struct Appender<'a>(&'a dyn File, u64);

impl Write for Appender<'_> {
    fn write(&mut self, data: &[u8]) -> io::Result<usize> {
        self.0.write_at(&[data], self.1)?;
        self.1 += data.len() as u64;
        Ok(data.len())
    }

    fn flush(&mut self) -> io::Result<()> {
        Ok(())
    }
}
