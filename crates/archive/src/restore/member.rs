//! Restores the latest state of an archive as the data directory of an initial member.

use std::io::{self, Write};
use std::path::Path;

use cetera_bolt::file::Database;
use cetera_bolt::import;
use cetera_bolt::schema::Tables;
use cetera_node::recovery::{self, Start, StartError};
use cetera_state::member::Member;
use cetera_storage::vfs::File;

use super::reader::{BASE_FILE, scratch_error};
use super::{Archive, Reader, Target, restore};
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

/// Creates a member in the new directory `dir`, with a bumped and compacted revision. The state passes through a
/// snapshot file, so the result equals that of a manual restore.
pub fn create_member(reader: &Reader, archive: &Archive, dir: &Path, start: &Start) -> Result<Created, Error> {
    let restored = restore(reader, archive, None, Target::Latest)?;
    let file = reader.vfs.create(&reader.scratch.join(BASE_FILE)).map_err(scratch_error)?;
    snapshot::write(&restored.state, &mut Appender(file.as_ref(), 0), &mut |_| Ok(())).map_err(scratch_error)?;
    let (revision, mut origin) = (restored.state.view.revision(), 0);
    let members = restored.state.members.to_vec();
    drop(restored.state);
    let database = Database::open(file).map_err(Error::other)?;
    let tables = Tables::read(&database).map_err(Error::other)?;
    let created = recovery::create_restored(&reader.vfs, dir, start, |log| {
        let state = import::read(log, &database, tables, start.initial_members.clone(), restored.bump);
        state.inspect(|state| origin = state.origin()).map_err(|error| StartError::State(error.to_string()))
    });
    reader.clear_scratch();
    created.map_err(Error::other)?;
    Ok(Created { origin, timeline: restored.timeline, revision, time_ms: restored.time_ms, members })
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
