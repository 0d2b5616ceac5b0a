//! Reads the state from a quarantine directory or a stopped member's data directory, without changing either.
//!
//! The state is the newest checkpoint plus the entries of the write-ahead log (WAL), replayed in memory. If the replay
//! ends early because the WAL is missing or data is corrupt, the later records of the revision log still provide the
//! keys. They also take precedence over entries that contradict them and are not known to be committed. Corrupt records
//! are in turn rebuilt from the WAL. Everything that could not be read is reported.

mod base;
mod later;
mod log;
mod outcomes;
mod partial;
mod source;
mod unmatched;

use std::collections::BTreeSet;
use std::path::Path;

use cetera_mvcc::{KeptRecords, KeyRevision, KeyValueRef, View};
use cetera_proto::etcdserverpb::Metadata;
use cetera_proto::raftpb::HardState;
use cetera_state::{EtcdFlags, State, StateExport};
use cetera_storage::revlog::Record;
use cetera_storage::vfs::Vfs;
use prost::Message as _;

use self::later::{Agreement, LaterRecord};
use self::log::{Damage, Log};
use self::outcomes::Outcomes;
use self::source::Source;
pub use self::source::is_member_directory;
use crate::lost_log;
use crate::replay::{Unannotated, each_logged};

#[derive(Clone, Copy, Debug, Default)]
pub struct Options<'a> {
    /// The WAL of a data directory, if it is not at `member/wal`.
    pub wal_dir: Option<&'a Path>,
    /// Omits the entries that a stopped member did not know to be committed. Some of them may have been acknowledged.
    pub committed_only: bool,
}

pub struct Salvaged {
    /// The state. Its records come from [`Salvaged::each_record`].
    pub state: StateExport,
    pub revision: i64,
    /// Set if the history is corrupt. Only the keys that were alive at this revision are kept, as after a compaction.
    pub compacted: Option<i64>,
    /// What is missing from the state, one sentence each. Empty if it is complete.
    pub problems: Vec<String>,
    /// The corruption that was found, even if another copy has made up for it.
    pub corruption: Vec<String>,
    /// Why the state may not be the cluster's, even if it was read completely.
    pub doubt: Option<&'static str>,
    /// The records to read by location, if corruption prevents a scan.
    listed: Option<Vec<KeyRevision>>,
    /// The records after the revision of `state`.
    later: Vec<LaterRecord>,
    source: Source,
}

/// Reads the state in `dir`.
///
/// # Errors
/// `dir` holds no readable state, or a server is running on it.
pub fn salvage(vfs: &dyn Vfs, dir: &Path, options: Options<'_>) -> Result<Salvaged, String> {
    let mut source = Source::open(vfs, dir, options.wal_dir)?;
    let mut problems = Vec::new();
    let checkpoint = base::load(&source, &mut problems);
    let has_base = checkpoint.is_ok();
    let (mut state, corruption) = checkpoint.or_else(|error| {
        problems.push(format!(
            "the checkpoint cannot be used ({error}): the snapshot has no leases, users or roles, authentication is off, \
             and keys that were deleted and compacted may reappear"
        ));
        base::empty(source.overlay()?).map(|state| (state, None))
    })?;
    let mut corruption = Vec::from_iter(corruption);
    if let Ok(wal) = &mut source.wal {
        wal.skip_damage_through(state.applied_index());
        let contents = &mut wal.contents;
        // A quarantine's segments end with their last batch, and its applied index shows whether they are complete.
        contents.lost.take_if(|_| source.applied.is_some());
        if lost_log::awaited_term(&source.losses, &contents.reader, state.applied_term()).is_some() {
            contents.lost.get_or_insert_with(|| lost_log::PROBLEM.to_owned());
            // The revision log may reach further than the shortened log that the member applied.
            source.applied = None;
        }
        corruption.extend(contents.lost.clone());
        match &wal.damage {
            Some(Damage::Corrected(error)) => problems.push(format!(
                "{error}: one flipped bit was corrected; only the keys can be verified against the revision log"
            )),
            Some(Damage::Cut(error) | Damage::Skipped(error)) => corruption.push(error.clone()),
            None => {}
        }
    }
    let mut later_problems = Vec::new();
    let (mut later, mut dependents) = later::find(&source, state.store().revision(), false, &mut later_problems);
    let mut is_ahead = false;
    let mut outcomes = Outcomes::default();
    let replayed = match &source.wal {
        // The log may begin at index 1 even though the state began with a restored snapshot.
        _ if !has_base => Err(None),
        Ok(wal) => replay(&source, wal, &mut state, &later, options, &mut outcomes, &mut problems).map_err(|stop| {
            is_ahead = matches!(stop, Stop::Behind(_));
            let (Stop::Behind(error) | Stop::Failed(error)) = stop;
            Some(error)
        }),
        Err(error) => Err(Some(error.clone())),
    };
    outcomes.report(&mut problems);
    if let Err(error) = replayed {
        problems.extend(error.map(|error| {
            format!(
                "{error}: keys written after index {} were read from the revision log alone, so the last writes and later \
                 changes to leases, users, roles and authentication may be missing",
                state.applied_index()
            )
        }));
        let mut omitted = Vec::new();
        if !later_problems.is_empty() {
            later_problems.clear();
            (omitted, dependents) = later::find(&source, state.store().revision(), true, &mut later_problems);
            if !is_ahead {
                later = std::mem::take(&mut omitted);
            }
        }
        problems.append(&mut later_problems);
        later.retain(|record| record.revision.main > state.store().revision());
        if is_ahead {
            partial::omit_last(&source, &mut later, omitted, &mut problems);
        }
        partial::report(&source, has_base.then(|| state.store().revision()), &later, &mut problems);
        if !is_ahead {
            unmatched::name(&source, &state.view().map_err(text)?, state.applied_index(), &later, &mut problems);
        }
        if let (true, Ok(wal)) = (has_base, &source.wal) {
            wal.apply_tables_after_damage(
                &mut state,
                source.applied.unwrap_or(u64::MAX),
                &later::leases(&source, &later),
            );
        }
    } else {
        later.clear();
    }
    dependents.retain(|revision, _| revision.main > state.store().revision());
    problems.extend(dependents.into_values());
    if !has_base && later.is_empty() {
        return Err(format!("{}: nothing could be read: {}", dir.display(), problems.join("; ")));
    }
    let knows_members = has_base && (state.applied_index() > 0 || later.is_empty());
    let state = state.export().map_err(text)?;
    let revision = later.last().map_or(state.view.revision(), |record| record.revision.main);
    let (view, mut compacted, mut listed) = (&state.view, None, None);
    if let Err(error) = each_kept(view, &mut |_| Ok(())) {
        let mut records: Vec<_> = view.kept().map(|(_, change)| change).collect();
        if records.iter().any(|change| view.at(change.location).is_err()) {
            problems.push(format!("{error}: the history before revision {} is left out", view.revision()));
            (compacted, records) = (Some(view.revision()), readable_keys(view, &source, &later, &mut problems));
        }
        records.sort_by_key(|change| change.modified);
        listed = Some(records);
    }
    let doubt = doubt(&source, &state).filter(|_| knows_members || source.is_fenced);
    Ok(Salvaged { state, revision, compacted, problems, corruption, doubt, listed, later, source })
}

fn doubt(source: &Source, state: &StateExport) -> Option<&'static str> {
    if source.is_fenced {
        return Some("the member was fenced because its state is corrupt or differs from the cluster's");
    }
    let id = Metadata::decode(source.wal.as_ref().ok()?.contents.metadata.clone()).ok()?.node_id;
    let has_joined = state.members.iter().any(|member| member.id == id) || state.removed_members.contains(&id);
    (!has_joined).then_some("the member stopped before it had received the cluster's data")
}

impl Salvaged {
    /// Passes all records to `each` in revision order. Every call passes the same records.
    pub fn each_record(&self, each: &mut dyn FnMut(Record<'_>) -> Result<(), String>) -> Result<(), String> {
        if self.listed.is_none() {
            each_kept(&self.state.view, each)?;
        }
        for key in self.listed.iter().flatten() {
            let payload = self.state.view.at(key.location).map_err(text)?;
            each(Record { revision: key.modified, tombstone: key.is_tombstone(), payload: &payload })?;
        }
        self.later.iter().try_for_each(|record| record.read(&self.source, &mut *each)?)
    }
}

/// The reason that a replay ended early.
enum Stop {
    /// The write-ahead log is intact, but lacks entries whose records are in the revision log.
    Behind(String),
    Failed(String),
}

impl From<String> for Stop {
    fn from(error: String) -> Self {
        Self::Failed(error)
    }
}

/// Applies the entries that the member had applied, or would apply at its next start. After an error, `state` holds the
/// entries before the first one that failed or may have been replaced.
fn replay(
    source: &Source,
    log: &Log,
    state: &mut State,
    later: &[LaterRecord],
    options: Options<'_>,
    outcomes: &mut Outcomes,
    problems: &mut Vec<String>,
) -> Result<(), Stop> {
    let (wal, is_corrected) = (&log.contents, matches!(log.damage, Some(Damage::Corrected(_))));
    let (start, (first, last)) = (state.applied_index(), wal.reader.range());
    if first > start + 1 {
        return Err(format!("the write-ahead log begins at index {first}, and no checkpoint reaches that far").into());
    }
    if !wal.reader.continues(start, state.applied_term()) {
        return Err(format!("the write-ahead log does not continue the checkpoint at index {start}").into());
    }
    let member_id = Metadata::decode(wal.metadata.clone()).map_err(text)?.node_id;
    let commit = HardState::decode(wal.state.clone().unwrap_or_default()).map_err(text)?.commit;
    let through = source.applied.unwrap_or(last);
    let is_cut = matches!(log.damage, Some(Damage::Cut(_))) || wal.lost.is_some();
    // The lost batches may have replaced uncommitted entries, and a quarantine's records cannot show that.
    let last = if is_cut && source.applied.is_some() { last.min(commit.max(start)) } else { last };
    // A restore discards the salvaged members, so an addition with an unknown outcome must not stop the replay.
    let mut unannotated = Unannotated::new(&wal.reader, member_id, EtcdFlags::DEFAULT.deciding(true));
    let mut apply = |state: &mut State, outcomes: &mut Outcomes, entry| {
        let entry = unannotated.complete(state, entry)?;
        outcomes.apply(source, later, state, entry)
    };
    let start_revision = state.store().revision();
    let last_revision = later.last().map_or(0, |record| record.revision.main);
    let mut applied = start;
    // The last entry that is committed whatever the revision log holds, and its revision.
    let (mut known, mut known_revision) = (start, start_revision);
    // The last entry that wrote a revision before the last one in the revision log.
    let mut recorded = start;
    let replayed = each_logged(&wal.reader, start + 1, through.min(last), |entry| {
        // The stored commit index lags: a sole voter commits all of its log, and the revision log shows what was applied.
        let is_known = source.applied.is_some() || entry.index <= commit || state.conf_state().voters == [member_id];
        let before = state.store().revision();
        if entry.index == applied + 1 && (is_known || before < last_revision || !options.committed_only) {
            apply(state, outcomes, entry)
                .map_err(|error| format!("entry {} cannot be applied ({error})", applied + 1))?;
            let revision = state.store().revision();
            if is_known && known == applied {
                (known, known_revision) = (known + 1, revision);
            }
            applied += 1;
            if (before + 1..last_revision).contains(&revision) {
                recorded = applied;
            }
        }
        Ok::<(), String>(())
    });
    let mut rewind = |state: &mut State, outcomes: &mut Outcomes, index| {
        (*state, *outcomes) = (base::load(source, &mut Vec::new())?.0, Outcomes::default());
        each_logged(&wal.reader, start + 1, index, |entry| apply(state, outcomes, entry))
    };
    if replayed.is_err() {
        // The failed entry may have been applied in part.
        rewind(state, outcomes, applied)?;
    }
    if let Some(index) = outcomes.first_inferred
        && (state.revision() < last_revision && source.applied.is_none()
            || matches!(later::compare(source, later, state, start_revision)?, Agreement::Differs(_)))
    {
        rewind(state, outcomes, known.min(index - 1))?;
        return Err(format!("entry {index} reads a corrupt record").into());
    }
    // A wrong state may have other records than its entries produce.
    let is_comparable = source.applied.is_none() && (!source.is_fenced || wal.lost.is_some());
    if is_comparable
        && is_corrected
        && matches!(later::compare(source, later, state, start_revision)?, Agreement::Differs(_))
    {
        rewind(state, outcomes, start)?;
        return Err("the corrected write-ahead log differs from the revision log".to_owned().into());
    }
    let agreement = if is_comparable { later::compare(source, later, state, known_revision)? } else { Agreement::Same };
    if let Agreement::Differs(revision) = agreement {
        rewind(state, outcomes, known)?;
        let stop = if is_cut { Stop::Failed } else { Stop::Behind };
        return Err(stop(format!(
            "entries {} to {last} of the write-ahead log are left out because they differ from the revision log at \
             revision {revision}, so a later leader has replaced some of them",
            known + 1
        )));
    }
    let revision = state.store().revision();
    let is_behind = is_comparable && revision < last_revision;
    let proven = known.max(recorded);
    if options.committed_only && (is_behind || agreement == Agreement::Partial) && proven < applied {
        applied = proven;
        rewind(state, outcomes, applied)?;
    }
    replayed?;
    if is_cut && (source.applied.is_none() || through > last) {
        return Err(format!("the write-ahead log is corrupt after index {last}").into());
    }
    if through > last {
        return Err(format!("the write-ahead log ends at index {last}, before the applied index {through}").into());
    }
    if is_behind {
        return Err(Stop::Behind(format!(
            "the write-ahead log ends at revision {revision}, but the member had reached {last_revision}"
        )));
    }
    if applied < through {
        problems.push(format!(
            "entries {} to {through} of the write-ahead log are left out because this member did not know them to be \
             committed; some may have been acknowledged",
            applied + 1
        ));
    }
    Ok(())
}

fn each_kept(view: &View, each: &mut dyn FnMut(Record<'_>) -> Result<(), String>) -> Result<(), String> {
    KeptRecords::new(view.clone()).try_step(u64::MAX, each)?.map(drop).map_err(text)
}

/// Returns the intact current records of the live keys, and names the other keys unless a `later` record replaces them.
fn readable_keys(view: &View, source: &Source, later: &[LaterRecord], problems: &mut Vec<String>) -> Vec<KeyRevision> {
    let key_of = |record: Record<'_>| KeyValueRef::decode(record.payload).map(|pair| pair.key.to_vec());
    let replaced: BTreeSet<_> = later.iter().filter_map(|record| record.read(source, key_of).ok()?).collect();
    let mut live = Vec::new();
    for (key, current) in view.live(b"\0", b"\0") {
        match view.at(current.location) {
            Ok(_) => live.push(current),
            Err(_) if replaced.contains(&key.to_vec()) => {}
            Err(error) => problems.push(format!("key \"{}\" is left out: {error}", key.to_vec().escape_ascii())),
        }
    }
    live
}

fn text(error: impl std::fmt::Display) -> String {
    error.to_string()
}
