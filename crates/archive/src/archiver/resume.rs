//! Finds where a new leader continues the archive, or starts a timeline if its log continues none.

use cetera_state::StateExport;

use super::Archiver;
use super::marks::Sample;
use super::shared::Tenure;
use super::timelines::{Claims, cause, intact, read_head, survey};
use crate::chunk::Chunk;
use crate::layout::{self, BaseName, ChunkName};
use crate::records::{self, Cause, Epoch, Head, Hex, Manifest, Mark, Timeline};
use crate::status::Failure;
use crate::{Error, Store};

/// A member that loses a claim finds the winner's timeline on its next attempt, unless other clusters keep claiming.
const CLAIM_ATTEMPTS: usize = 3;

/// The end of a timeline.
#[derive(Default)]
pub(super) struct End {
    /// The head as it is stored.
    head: Option<Head>,
    /// The end of the log, and the chunk that ends there.
    pub(super) log: Option<(Mark, Option<String>)>,
    /// Whether entries are missing between the head and the end of the log.
    has_gap: bool,
    damaged_chunk: Option<ChunkName>,
    /// The latest states that the timeline's cluster is known to have had.
    states: Vec<(Mark, Option<Epoch>)>,
}

impl Archiver {
    /// Starts a tenure for `term`, unless the member turns out not to lead.
    pub(super) fn resume(&self, claims: &mut Claims, term: u64) -> Result<(), Failure> {
        for _ in 0..CLAIM_ATTEMPTS {
            let survey = survey(&*self.store, &self.source.published())?;
            let end = survey.own.as_ref().map(|(number, it)| End::read(&*self.store, (*number, it.id))).transpose()?;
            // The archive was read first, so after this the member has applied all of it, even if a successor wrote it.
            if !self.source.confirm() {
                return Ok(());
            }
            let Some(state) = self.source.export() else { return Ok(()) };
            let end = end.filter(|end| end.is_continued_by(&state));
            drop(state);
            let published = self.source.published();
            if !super::leads(&published) || published.term != term {
                return Ok(());
            }
            let (found, end) = match (survey.own, end) {
                (own, Some(end)) => (own, end),
                (own, None) => {
                    let cause = if own.is_some() { Cause::Rollback } else { cause(published.history.history) };
                    (self.claim(claims, &published, survey.last, cause)?, End::default())
                }
            };
            if let Some((number, timeline)) = found {
                self.announce_claim(claims, number, &timeline);
                self.begin_tenure(term, number, timeline, end);
                return Ok(());
            }
        }
        Err(Error::other("cannot claim a timeline, because the next number is taken but not listed").into())
    }

    fn begin_tenure(&self, term: u64, number: u32, timeline: Timeline, end: End) {
        let published = self.source.published();
        let mut shared = self.shared();
        shared.set_head(Some((number, timeline.id)), end.head.clone());
        let now = Sample::of(&published, shared.clock);
        let (mark, chunk) = end.log.unwrap_or((now.mark, None));
        let summary = end.head.unwrap_or(Head {
            timeline_id: timeline.id,
            mark,
            epoch: None,
            chunk: None,
            oldest: None,
            base: None,
            verified_ms: None,
            gaps: 0,
            last_gap_ms: shared.lost_ms.take(),
            restorable: false,
        });
        let is_restorable = summary.restorable && !end.has_gap && end.damaged_chunk.is_none();
        shared.archived = mark.index;
        shared.tenure = Some(Tenure {
            term,
            number,
            timeline,
            run: shared.rng.next_u64(),
            // The epoch is set along with the mark before the head is written.
            head: Head { mark, epoch: None, chunk, ..summary },
            restorable_from: is_restorable.then_some(0),
            log_bytes: 0,
            damaged_chunk: end.damaged_chunk,
        });
    }
}

impl End {
    /// Reads the head and what was written after it. This takes a few calls, however long the timeline is.
    pub(super) fn read(store: &dyn Store, (number, id): (u32, Hex)) -> Result<Self, Error> {
        let mut end = Self { head: read_head(store, (number, id))?, ..Self::default() };
        end.log = end.head.as_ref().map(|head| (head.mark, head.chunk.clone()));
        end.states.extend(end.head.as_ref().map(|head| (head.mark, head.epoch)));
        end.read_chunks(store, (number, id))?;
        end.read_base(store, (number, id))?;
        Ok(end)
    }

    fn read_chunks(&mut self, store: &dyn Store, (number, id): (u32, Hex)) -> Result<(), Error> {
        let dir = layout::log(number);
        let after = self.log.clone().map(|(mark, chunk)| chunk.unwrap_or_else(|| format!("{dir}/{:020}", mark.index)));
        let (mut index, mut last) = (self.log.as_ref().map_or(0, |(mark, _)| mark.index), None);
        for name in store.list(&dir, after.as_deref())?.iter().filter_map(|it| ChunkName::parse(number, &it.path)) {
            if name.last > index {
                self.has_gap |= name.first > index + 1;
                (index, last) = (name.last, Some(name));
            }
        }
        let Some(name) = last else { return Ok(()) };
        let chunk = intact(Chunk::read(store, (number, id), name).map(Some))?;
        let mark = Mark { index, revision: name.revision, time_ms: name.time_ms };
        self.damaged_chunk = chunk.is_none().then_some(name);
        self.states.push((mark, chunk.and_then(|chunk| chunk.header.epoch)));
        self.log = Some((mark, Some(name.path(number))));
        Ok(())
    }

    /// Reads the newest base if it is ahead of the log.
    fn read_base(&mut self, store: &dyn Store, (number, id): (u32, Hex)) -> Result<(), Error> {
        let dir = layout::bases(number);
        let after = self.log.as_ref().map(|(mark, _)| format!("{dir}/{:020}", mark.index.saturating_add(1)));
        let is_manifest = |path: &str| BaseName::parse(number, path).is_some_and(|(_, file)| file == layout::MANIFEST);
        let listed = store.list(&dir, after.as_deref())?;
        let Some(newest) = listed.iter().rfind(|object| is_manifest(&object.path)) else { return Ok(()) };
        if let Some(base) = intact(records::read::<Manifest>(store, &newest.path))?.filter(|it| it.timeline_id == id) {
            self.states.push((base.mark, base.epoch));
            self.log.get_or_insert((base.mark, None));
        }
        Ok(())
    }

    pub(super) fn is_continued_by(&self, state: &StateExport) -> bool {
        let applied = state.applied_index;
        self.states.iter().all(|(mark, epoch)| {
            mark.index <= applied
                && mark.revision <= state.view.revision()
                && !epoch.is_some_and(|epoch| state.epochs.contradict(applied, &epoch.into(), mark.index))
        })
    }
}
