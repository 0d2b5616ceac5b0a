//! Finds the timeline of a member's history, and claims a new one.

use cetera_node::Published;
use cetera_node::history::History;

use super::Archiver;
use crate::catalog::Catalog;
use crate::records::{self, Cause, FORMAT, Head, Hex, Timeline};
use crate::status::{Failure, FailureCause};
use crate::store::StoreErrorKind;
use crate::{Error, Store, layout};

/// The timelines of an archive, as they concern one member.
pub(super) struct Survey {
    /// The newest timeline with the member's history and cluster ID.
    pub(super) own: Option<(u32, Timeline)>,
    /// The highest number in use, or 0.
    pub(super) last: u32,
}

/// Reads the timelines from the newest back to the member's own. Fails if the archive belongs to another cluster.
pub(super) fn survey(store: &dyn Store, published: &Published) -> Result<Survey, Failure> {
    let listed = store.list(layout::TIMELINES, None)?;
    let numbers: Vec<u32> = listed.iter().filter_map(|object| layout::parse_timeline(&object.path)).collect();
    let (last, history) = (numbers.last().copied().unwrap_or(0), published.history.history);
    let (mut foreign, mut may_join) = (None, cause(history) != Cause::Bootstrap);
    for number in numbers.into_iter().rev() {
        let path = layout::timeline(number);
        let Some(timeline) = intact(records::read::<Timeline>(store, &path))? else { continue };
        if timeline.format != FORMAT {
            let message = format!("{path} has format {}, which needs a newer release", timeline.format);
            return Err(Error::other(message).into());
        }
        // The texts may differ, because not every member knows the origin of a history that an older release began.
        let is_same = History::parse(&timeline.history).is_some_and(|it| it.conflict_with(history).is_none());
        match timeline.cluster_id.0 == published.cluster_id {
            true if is_same => return Ok(Survey { own: Some((number, timeline)), last }),
            true => may_join = true,
            false => foreign = foreign.or(Some((number, timeline))),
        }
    }
    match foreign.filter(|_| !may_join) {
        Some((number, timeline)) => Err(refusal(store, number, timeline, published.cluster_id)?),
        None => Ok(Survey { own: None, last }),
    }
}

/// Returns the reason that a history has no timeline yet.
pub(super) fn cause(history: History) -> Cause {
    match history {
        History { branch: 1.., .. } => Cause::ForceNewCluster,
        _ if history.is_restored() => Cause::Restore,
        _ => Cause::Bootstrap,
    }
}

/// Reads the head of the timeline with this number and ID, unless it is missing, damaged or foreign.
pub(super) fn read_head(store: &dyn Store, (number, id): (u32, Hex)) -> Result<Option<Head>, Error> {
    Ok(intact(records::read::<Head>(store, &layout::head(number)))?.filter(|head| head.timeline_id == id))
}

/// Treats a damaged record as missing.
pub(super) fn intact<T>(read: Result<Option<T>, Error>) -> Result<Option<T>, Error> {
    match read {
        Err(Error::Corrupt { .. }) => Ok(None),
        read => read,
    }
}

fn refusal(store: &dyn Store, number: u32, timeline: Timeline, own_id: u64) -> Result<Failure, Error> {
    let other_id = timeline.cluster_id.0;
    let latest = match read_head(store, (number, timeline.id))?.filter(|head| head.restorable) {
        Some(head) => Some(head.mark),
        None => Catalog::load(store, number, timeline)?.windows().last().map(|window| window.to),
    };
    let contents = latest.map_or("has no restorable point yet".to_owned(), |mark| {
        let time = jiff::Timestamp::from_second((mark.time_ms / 1_000) as i64).unwrap_or(jiff::Timestamp::MAX);
        format!("can be restored to revision {} at {time}", mark.revision)
    });
    let message = format!(
        "the archive belongs to cluster {other_id:x} and {contents}, but this is cluster {own_id:x}; set --backup-url \
         to an empty location, or recover the other cluster's data with `cetera backup restore`"
    );
    Ok(Failure { cause: FailureCause::Foreign, message })
}

/// What the archiver remembers between claims.
#[derive(Default)]
pub(super) struct Claims {
    /// The ID of a timeline that this member tried to create. The attempt may have succeeded despite an error.
    attempted: Option<Hex>,
    has_warned: bool,
}

impl Archiver {
    /// Creates a timeline after number `last`, or returns `None` if another member was first.
    pub(super) fn claim(
        &self,
        claims: &mut Claims,
        published: &Published,
        last: u32,
        cause: Cause,
    ) -> Result<Option<(u32, Timeline)>, Error> {
        let next =
            |number: u32| number.checked_add(1).ok_or_else(|| Error::other("the archive has too many timelines"));
        let mut number = next(last)?;
        // Skip the remains of a timeline whose record is gone, because their names would pass for parts of this one.
        while !self.store.list(&format!("{number:08}"), None)?.is_empty() {
            // The record is read second, so that a timeline that was just claimed is not mistaken for remains.
            if intact(records::read::<Timeline>(&*self.store, &layout::timeline(number)))?.is_some() {
                return Ok(None);
            }
            number = next(number)?;
        }
        let mut shared = self.shared();
        let timeline = Timeline {
            format: FORMAT,
            id: Hex(shared.rng.next_u64()),
            cluster_id: Hex(published.cluster_id),
            history: published.history.history.to_string(),
            cause,
            created_ms: shared.clock.now_ms,
        };
        drop(shared);
        claims.attempted = Some(timeline.id);
        match self.store.create(&layout::timeline(number), records::encode(&timeline)) {
            Ok(()) => Ok(Some((number, timeline))),
            Err(error) if error.kind == StoreErrorKind::Exists => Ok(None),
            Err(error) => Err(error.into()),
        }
    }

    /// Announces a timeline if this member has just created it, and tests whether the store could have prevented a
    /// second claim.
    pub(super) fn announce_claim(&self, claims: &mut Claims, number: u32, timeline: &Timeline) {
        if claims.attempted.take() != Some(timeline.id) {
            return;
        }
        let ignores_conditions = self.store.create(&layout::timeline(number), records::encode(timeline)).is_ok();
        let mut shared = self.shared();
        let started = format!("started backup timeline {number}");
        match timeline.cause {
            Cause::Bootstrap => shared.inform(started),
            Cause::Restore => shared.inform(format!("{started}, because the cluster was restored")),
            Cause::ForceNewCluster => shared.inform(format!("{started}, because of --force-new-cluster")),
            Cause::Rollback => shared.warn(format!(
                "{started}, because the cluster's log does not continue its previous timeline; the members may have \
                 been started on old copies of their data directories"
            )),
        }
        if ignores_conditions && !std::mem::replace(&mut claims.has_warned, true) {
            shared.warn(
                "the backup store ignores conditional writes (If-None-Match), so two clusters that start at once can \
                 claim the same timeline; give each cluster its own --backup-url"
                    .to_owned(),
            );
        }
    }
}
