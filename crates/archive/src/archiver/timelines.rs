//! Finds the timeline of a member's history, and claims a new one.

use cetera_node::Published;
use cetera_node::history::{Conflict, History};
use cetera_state::StateExport;

use super::Archiver;
use super::end::End;
use super::head::HeadFile;
use crate::catalog::{self, Catalog};
use crate::records::{self, Cause, Earlier, Epoch, FORMAT, Hex, Mark, Start, Timeline, intact};
use crate::status::{Failure, FailureCause};
use crate::store::StoreErrorKind;
use crate::succession::{self, Claim};
use crate::{Error, Store, layout};

/// A member considers this many of the newest timelines, and older ones only until it finds its own history.
pub(super) const RECENT_MAX: usize = 8;

/// The timelines of an archive, as they concern one member.
pub(super) struct Survey {
    /// The recent timelines, newest first, and how each relates to the member.
    recent: Vec<((u32, Timeline), Relation)>,
    /// The highest number in use, or 0.
    last: u32,
}

#[derive(Copy, Clone, Eq, PartialEq)]
pub(super) enum Relation {
    /// The timeline has the member's history and cluster ID.
    Own,
    /// One of the two was branched from the other with `--force-new-cluster`.
    Branch,
    Unrelated,
}

impl Survey {
    pub(super) fn is_empty(&self) -> bool {
        self.last == 0
    }

    /// Returns the timelines with the member's history and cluster ID, newest first.
    pub(super) fn own(&self) -> impl Iterator<Item = &(u32, Timeline)> {
        self.recent.iter().filter(|(_, relation)| *relation == Relation::Own).map(|(timeline, _)| timeline)
    }
}

/// Reads the recent timelines. Fails if the archive belongs to another cluster.
pub(super) fn survey(store: &dyn Store, published: &Published) -> Result<Survey, Failure> {
    let (numbers, history) = (catalog::numbers(store)?, published.history.history);
    let mut survey = Survey { recent: Vec::new(), last: numbers.last().copied().unwrap_or(0) };
    let mut may_join = cause(history) != Cause::Bootstrap;
    for number in numbers.into_iter().rev() {
        let (path, has_own) = (layout::timeline(number), survey.own().next().is_some());
        if has_own && survey.recent.len() >= RECENT_MAX {
            break;
        }
        let Some(timeline) = intact(records::read::<Timeline>(store, &path))? else { continue };
        if timeline.format != FORMAT {
            let message = format!("{path} has format {}, which needs a newer release", timeline.format);
            return Err(Error::other(message).into());
        }
        may_join |= timeline.cluster_id.0 == published.cluster_id;
        let relation = relation(&timeline, published);
        if survey.recent.len() < RECENT_MAX || relation == Relation::Own {
            survey.recent.push(((number, timeline), relation));
        }
    }
    match survey.recent.first().filter(|_| !may_join) {
        Some(((number, timeline), _)) => Err(refusal(store, *number, timeline.clone(), published.cluster_id)?),
        None => Ok(survey),
    }
}

pub(super) fn relation(timeline: &Timeline, published: &Published) -> Relation {
    // The texts may differ, because not every member knows the origin of a history that 0.1.0a or 0.1.0b began.
    let theirs = History::parse(&timeline.history).filter(|_| timeline.cluster_id.0 == published.cluster_id);
    match theirs.map(|theirs| theirs.conflict_with(published.history.history)) {
        Some(None) => Relation::Own,
        Some(Some(Conflict::Branch)) => Relation::Branch,
        _ => Relation::Unrelated,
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

fn refusal(store: &dyn Store, number: u32, timeline: Timeline, own_id: u64) -> Result<Failure, Error> {
    let other_id = timeline.cluster_id.0;
    let latest = match HeadFile::new((number, timeline.id)).read(store, true)?.filter(|head| head.restorable) {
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

/// A recent timeline, as read for a claim.
struct Predecessor<'a> {
    end: &'a End,
    relation: Relation,
    is_owner: bool,
}

/// What the archiver remembers between claims.
#[derive(Default)]
pub(super) struct Claims {
    /// The ID of a timeline that this member tried to create. The attempt may have succeeded despite an error.
    attempted: Option<Hex>,
    has_warned: bool,
}

impl Archiver {
    /// Creates the next timeline. Returns `None` if another member was first, or if this one does not lead in `term`.
    pub(super) fn claim(&self, claims: &mut Claims, term: u64, survey: &Survey) -> Result<Option<End>, Failure> {
        let next =
            |number: u32| number.checked_add(1).ok_or_else(|| Error::other("the archive has too many timelines"));
        let mut number = next(survey.last)?;
        // Skip the remains of a timeline whose record is gone, because their names would pass for parts of this one.
        while !self.store.list(&format!("{number:08}"), None)?.is_empty() {
            // The record is read second, so that a timeline that was just claimed is not mistaken for remains.
            if intact(records::read::<Timeline>(&*self.store, &layout::timeline(number)))?.is_some() {
                return Ok(None);
            }
            number = next(number)?;
        }
        let read = |((number, timeline), _): &((u32, Timeline), _)| End::read(&*self.store, *number, timeline.clone());
        let ends = survey.recent.iter().map(read).collect::<Result<Vec<_>, _>>()?;
        let mut recent = Vec::new();
        for ((_, relation), end) in survey.recent.iter().zip(&ends) {
            let is_owner = succession::is_owner(&*self.store, end.number(), &end.timeline)?;
            recent.push(Predecessor { end, relation: *relation, is_owner });
        }
        // The newest timeline may belong to another cluster, which says nothing about this one's own.
        let related = recent.iter().find(|it| it.relation != Relation::Unrelated);
        ends.first().into_iter().chain(related.map(|it| it.end)).try_for_each(|end| self.check_encryption(end))?;
        let mut distant = if survey.recent.len() < RECENT_MAX { Vec::new() } else { self.contenders()? };
        distant.retain(|it| ends.iter().all(|end| end.timeline.id != it.timeline_id));
        let Some(state) = self.current_state().filter(|_| self.leads_in(term)) else { return Ok(None) };
        let earlier = [self.compare(&state, recent), distant].concat();
        let (published, index) = (self.source.published(), state.applied_index);
        let mut shared = self.shared();
        let mark = Mark { index, revision: state.view.revision(), time_ms: shared.clock.now_ms };
        let timeline = Timeline {
            format: FORMAT,
            id: Hex(shared.rng.next_u64()),
            cluster_id: Hex(published.cluster_id),
            history: published.history.history.to_string(),
            cause: survey.own().next().map_or(cause(published.history.history), |_| Cause::Rollback),
            created_ms: mark.time_ms,
            start: Some(Start {
                mark,
                epoch: Epoch::at(&state.epochs, index),
                encrypted: self.cipher.is_some(),
                earlier,
            }),
        };
        drop((shared, state));
        self.record_absence(survey)?;
        claims.attempted = Some(timeline.id);
        match self.store.create(&layout::timeline(number), records::encode(&timeline)) {
            Ok(()) => Ok(Some(End::empty(number, timeline))),
            Err(error) if error.kind == StoreErrorKind::Exists => Ok(None),
            Err(error) => Err(error.into()),
        }
    }

    /// Describes the ends of the recent timelines, and whether they have writes that `state` may lack.
    fn compare<'a>(&self, state: &StateExport, recent: Vec<Predecessor<'a>>) -> Vec<Earlier> {
        // The last timeline that has a base and is not a guest stands for the earlier ones that it supersedes.
        let mut chosen: Option<Claim> = None;
        let describe = |Predecessor { end, relation, is_owner }: Predecessor<'a>| {
            let claim = Claim { timeline: &end.timeline, head: end.head.as_ref(), is_owner };
            let is_given_up = chosen.is_some_and(|chosen| chosen.supersedes(&claim));
            let (is_relevant, reach) = (relation != Relation::Unrelated && !is_given_up, end.reach());
            if is_relevant && claim.head.is_some_and(|head| head.base.is_some() && !head.guest) {
                chosen = Some(claim);
            }
            // Forcing a new cluster appends membership changes to the last term, where the epochs cannot show them.
            let is_continued = || self.continues(state, end) && self.is_membership_change(reach.index) == Some(false);
            let is_ahead =
                is_relevant && if relation == Relation::Own { end.contradicts(state) } else { !is_continued() };
            Earlier { timeline_id: end.timeline.id, end: reach, is_ahead }
        };
        recent.into_iter().map(describe).collect()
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
        let start = timeline.start.as_ref();
        let ahead =
            start.and_then(|start| start.earlier.iter().filter(|it| it.is_ahead).max_by_key(|it| it.end.revision));
        match timeline.cause {
            Cause::Bootstrap => shared.inform(started),
            Cause::Restore => shared.inform(format!("{started}, because the cluster was restored")),
            Cause::ForceNewCluster => shared.inform(format!("{started}, because of --force-new-cluster")),
            Cause::Rollback if ahead.is_some() => shared.warn(format!(
                "{started}, because the cluster's log does not continue its previous timeline; the members may have \
                 been started on old copies of their data directories"
            )),
            Cause::Rollback => shared.warn(format!(
                "{started}, because no member can prove that the cluster's log continues its previous timeline; this \
                 is expected if etcd ran on the data directories in between"
            )),
        }
        if let Some((start, ahead)) = start.zip(ahead) {
            let (theirs, ours) = (ahead.end.revision, start.mark.revision);
            let reason = if theirs > ours { "" } else { " but may not continue that timeline's log" };
            shared.warn(format!(
                "the backup archive may have writes that this cluster lacks: an earlier timeline reaches revision \
                 {theirs}, and timeline {number} starts at revision {ours}{reason}; compare them with `cetera backup \
                 list`"
            ));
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
