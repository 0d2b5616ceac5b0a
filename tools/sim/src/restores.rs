//! Checks the backup archive at the end of a run with random faults, with the real restore and verification.

use std::collections::{BTreeMap, BTreeSet};

use cetera_archive::Store;
use cetera_archive::catalog::{Catalog, Window};
use cetera_archive::chunk::Chunk;
use cetera_archive::restore::{Target, verify};
use cetera_check::history::{History, WatchPayload};
use cetera_proto::mvccpb::{Event, KeyValue, event::EventType};
use cetera_state::StateExport;
use prost::Message as _;

use crate::allowances::Allowance;
use crate::backup::truth::Fingerprint;
use crate::backup::{Backup, Restorer};
use crate::world::World;

/// The number of random revisions that are restored from each window.
const RESTORES: usize = 3;

impl World {
    pub(crate) fn backup(&mut self) -> &mut Backup {
        self.core.backup.as_mut().expect("the run has a backup")
    }

    /// Returns whether the cluster has settled, and the archive's last window and head reach its state.
    pub(crate) fn is_archived(&mut self) -> bool {
        let is_settled = self.is_settled();
        let Some(catalog) = self.core.backup.as_ref().filter(|_| is_settled).and_then(Backup::last_catalog) else {
            return false;
        };
        let head = catalog.head.as_ref().filter(|head| head.restorable).map(|head| head.mark.index);
        let applied = self.hosts.iter().find_map(|host| host.applied());
        head == applied && catalog.windows().last().map(|window| window.to.index) == applied
    }

    /// Describes a member that retains checkpointed entries in a log of more than `limit` bytes.
    pub(crate) fn oversized_log(&self, limit: u64) -> Option<String> {
        let options = &self.core.options;
        // The log also retains entries for members that are down.
        let is_whole = self.hosts.iter().all(|host| host.stop_reason.is_none() && !self.waits_for_state(host.index));
        let limit = if is_whole { limit } else { u64::MAX }.min(options.following_log_bytes());
        self.hosts.iter().filter(|host| !self.waits_for_state(host.index)).find_map(|host| {
            let bytes = host.retained_bytes(options.keep.0 as u64)?;
            (bytes > limit).then(|| format!("member {} holds {bytes} bytes of log; the limit is {limit}", host.index))
        })
    }

    /// Restores from an archive that has caught up.
    pub(crate) fn check_restores(&mut self) -> Result<(), String> {
        let backup = self.core.backup.as_mut().expect("the run has a backup");
        let restorer = Restorer::new(&backup.store).map_err(|error| error.to_string())?;
        let archive = &restorer.archive;
        let (catalog, earlier) = archive.catalogs.split_last().ok_or("the archive has no timeline")?;
        let allowances = &self.core.checks.allowances;
        let store = restorer.reader().store;
        if !earlier.iter().all(|it| needs_log_for_proof(store, it) && allowances.grant(Allowance::ExtraTimeline)) {
            return Err(format!("one history has {} timelines", archive.catalogs.len()));
        }
        let windows = catalog.windows();
        backup.count("gaps", windows.len() as u64 - 1);
        let verified = verify(&restorer.reader(), archive, catalog).map_err(|error| error.to_string())?;
        let mismatches: Vec<_> = verified.problems.iter().filter(|problem| !problem.starts_with("gap: ")).collect();
        if !mismatches.is_empty() {
            return Err(format!("verification finds {mismatches:?}"));
        }
        backup.count("hashes", verified.counts.hashes);

        let restored = |target| match restorer.restore(None, target) {
            Ok(restored) => Ok(restored.state),
            Err(error) => Err(format!("cannot restore {target}: {error}")),
        };
        let watched = watched(&self.core.connections.history);
        for target in choose_targets(backup, catalog) {
            let state = match restored(target) {
                Err(error)
                    if matches!(target, Target::Time(_))
                        && error.contains("is ambiguous")
                        && allowances.grant(Allowance::AmbiguousTime) =>
                {
                    continue;
                }
                state => state?,
            };
            backup.check_restored(catalog.number, target, &Fingerprint::of(&state))?;
            compare_values(&state, &watched)?;
            crate::limits::usage(&state.view, &state.usage_limits)?;
        }

        let latest = restored(Target::Latest)?;
        compare_values(&latest, &watched)?;
        let mut healthy = self.hosts.iter().filter(|host| !self.core.checks.corrupted[host.index]);
        let node = healthy.find_map(|host| host.node()).expect("a majority is healthy");
        let (state, hash_kv) = (node.state(), |view: &cetera_mvcc::View| view.hash_kv(0).ok().map(|it| it.hash));
        let found = (latest.applied_index, latest.hash, latest.outline, hash_kv(&latest.view));
        let expected = (state.applied_index(), state.hash(), state.outline(), hash_kv(&node.published().view));
        if found != expected {
            return Err(format!("the latest point is {found:?}, but the cluster is at {expected:?}"));
        }
        Ok(())
    }
}

/// Returns whether a timeline ends after a term's first entry but before its first request. A leader whose log does not
/// reach back to that entry cannot prove that it continues the timeline, and starts another.
fn needs_log_for_proof(store: &dyn Store, catalog: &Catalog) -> bool {
    let head = catalog.head.as_ref().map(|head| (head.epoch, head.mark.index));
    // A follower uploads chunks without advancing the head.
    let last = catalog.chunks.iter().map(|(name, _)| *name).max_by_key(|name| name.last);
    let chunk = last.and_then(|name| Chunk::read(store, (catalog.number, catalog.timeline.id), name).ok());
    let end = chunk.map(|it| (it.header.epoch, it.header.last)).into_iter().chain(head).max_by_key(|(_, index)| *index);
    end.is_some_and(|(epoch, index)| epoch.is_some_and(|epoch| epoch.mark.0 == 0 && index > epoch.first_index))
}

/// Returns the first and the last recorded revision of each window, some random ones, and a random time.
fn choose_targets(backup: &mut Backup, catalog: &Catalog) -> Vec<Target> {
    let mut targets = Vec::new();
    for Window { from, to } in catalog.windows() {
        let revisions = backup.truth.histories[&0].since(from.revision).map(|point| point.state.revision);
        let recorded: Vec<i64> = revisions.take_while(|revision| *revision <= to.revision).collect();
        if let (Some(first), Some(last)) = (recorded.first(), recorded.last()) {
            let random = (0..RESTORES).map(|_| backup.rng.pick(&recorded));
            targets.extend(random.chain([*first, *last]).collect::<BTreeSet<_>>().into_iter().map(Target::Revision));
        }
        targets.push(Target::Time(backup.rng.within(from.time_ms, to.time_ms)));
    }
    targets
}

/// Returns the puts that clients saw through watches, by key and revision.
fn watched(history: &History) -> BTreeMap<(&[u8], i64), &KeyValue> {
    let responses = history.watchers.iter().flat_map(|watcher| &watcher.messages);
    let events = responses.flat_map(|response| match &response.payload {
        WatchPayload::Events { events, .. } => &events[..],
        _ => &[],
    });
    let puts = events.filter(|event: &&Event| event.r#type() == EventType::Put).filter_map(|event| event.kv.as_ref());
    puts.map(|kv| ((&kv.key[..], kv.mod_revision), kv)).collect()
}

fn compare_values(state: &StateExport, watched: &BTreeMap<(&[u8], i64), &KeyValue>) -> Result<(), String> {
    for (_, live) in state.view.live(&[0], &[0]) {
        let stored = state.view.at(live.location).map_err(|error| error.to_string())?;
        let kv = KeyValue::decode(stored).map_err(|error| error.to_string())?;
        if let Some(seen) = watched.get(&(&kv.key[..], kv.mod_revision)).filter(|seen| ***seen != kv) {
            return Err(format!("revision {} has {kv:?}, but a client saw {seen:?}", state.view.revision()));
        }
    }
    Ok(())
}
