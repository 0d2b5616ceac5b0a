//! Compares a member's timeline with the others: tells the node whether its history was superseded, takes over the
//! archive when that is due, and records in the head whether a restore without options would return this timeline.

use cetera_bugs::{Bug, is_injected};
use cetera_node::Published;
use cetera_node::history::History;
use cetera_node::standing::{ArchiveEnd, ArchiveEvidence, Successor};

use super::Archiver;
use super::end::End;
use super::head::{HeadFile, may_be_write_once};
use super::shared::Tenure;
use super::timelines::{RECENT_MAX, Relation, cause, relation};
use crate::records::{self, Cause, Earlier, FORMAT, Head, Hex, Owner, Timeline, intact};
use crate::succession::{self, Claim, Succession, silence_ms};
use crate::{Error, Store, catalog, layout};

/// How often a leader compares the timelines, unless a takeover is in progress. That takes four requests or more.
pub(super) const REVIEW_INTERVAL_MS: u64 = 15_000;

/// The leader's progress. Its times are elapsed times.
#[derive(Default)]
pub(super) struct Ownership {
    /// The timeline that was last reviewed, and since when this member has seen it as a contender.
    since: Option<(Hex, u64)>,
    pub(super) review_at: u64,
}

struct Entry {
    number: u32,
    timeline: Timeline,
    relation: Relation,
    head: Option<Head>,
    is_owner: bool,
}

/// The timelines in ascending order, from the last owner that precedes or is the member's newest timeline. If that
/// timeline may have an older twin, the owner precedes it.
struct Entries(Vec<Entry>);

impl Entries {
    /// Reads back to the last owner or, with `through_own`, to the last one that the member's history began under.
    fn read(store: &dyn Store, published: &Published, through_own: bool) -> Result<Self, Error> {
        let (mut entries, mut lacks_own) = (Vec::new(), through_own);
        for number in catalog::numbers(store)?.into_iter().rev() {
            let timeline = intact(records::read::<Timeline>(store, &layout::timeline(number)))?;
            let Some(timeline) = timeline.filter(|timeline| timeline.format == FORMAT) else { continue };
            let (relation, is_owner) =
                (relation(&timeline, published), succession::is_owner(store, number, &timeline)?);
            let may_be_twin = lacks_own && timeline.cause == Cause::Rollback;
            entries.push(Entry { number, timeline, relation, head: None, is_owner });
            lacks_own &= relation != Relation::Own;
            if is_owner && !lacks_own && !may_be_twin {
                break;
            }
        }
        if lacks_own {
            entries.clear();
        }
        // Only a later timeline makes a head matter.
        for entry in entries.iter_mut().skip(usize::from(through_own)) {
            entry.head = HeadFile::new((entry.number, entry.timeline.id)).read(store, true)?;
        }
        entries.reverse();
        Ok(Self(entries))
    }

    fn claims(&self) -> Vec<Claim<'_>> {
        self.0
            .iter()
            .map(|it| Claim { timeline: &it.timeline, head: it.head.as_ref(), is_owner: it.is_owner })
            .collect()
    }

    /// Returns the timeline that has taken the place of the member's own, if that had a place to lose.
    fn successor(&self) -> Option<Successor> {
        let claims = self.claims();
        let Succession { guests, .. } = Succession::of(&claims);
        let own = self.0.iter().rposition(|entry| entry.relation == Relation::Own).filter(|at| !guests.contains(at))?;
        let mut later = (own + 1..claims.len()).filter(|at| !guests.contains(at));
        let is_drop = |at: &usize| self.0[*at].is_owner && self.0[*at].relation == Relation::Branch;
        let dropped = later.clone().rfind(is_drop);
        // A cluster that wrote on beside its successor was only cut off from the store.
        let first = later.clone().next().filter(|first| !claims[own].has_outlived(&claims[*first]));
        let Entry { number, timeline, head, .. } = &self.0[dropped.or(first.and(later.next_back()))?];
        let mark = head.as_ref().map(|head| head.mark).or(timeline.start.as_ref().map(|start| start.mark));
        Some(Successor {
            history: History::parse(&timeline.history)?,
            timeline: *number,
            revision: mark.map_or(0, |mark| mark.revision),
            has_dropped: dropped.is_some(),
        })
    }
}

impl Archiver {
    /// Tells the node what the archive shows about its history. Writes nothing.
    pub(super) fn testify(&self, published: &Published) -> Result<(), Error> {
        let evidence = self.inquiry.attempt(|store| Self::read_evidence(store, published))?;
        let is_confirmed = !evidence.ends.is_empty() && self.source.published().leader != 0 && self.source.confirm();
        self.source.testify(ArchiveEvidence { is_confirmed, ..evidence });
        Ok(())
    }

    /// Tells a restored member, before its first election, which term its cluster ID has reached.
    pub(super) fn testify_term(&self, published: &Published) -> Result<(), Error> {
        self.shared().has_read_term = Some(false);
        let previous_term = self.inquiry.attempt(|store| highest_term(store, published.cluster_id))?;
        self.shared().has_read_term = Some(true);
        self.source.testify(ArchiveEvidence { previous_term, is_term_only: true, ..ArchiveEvidence::default() });
        Ok(())
    }

    fn read_evidence(store: &dyn Store, published: &Published) -> Result<ArchiveEvidence, Error> {
        let mut entries = Entries::read(store, published, true)?;
        let Succession { guests, .. } = Succession::of(&entries.claims());
        let mut ends = Vec::new();
        for (at, entry) in entries.0.iter_mut().enumerate().rev().filter(|(_, it)| it.relation == Relation::Own) {
            let end = End::read(store, entry.number, entry.timeline.clone())?;
            let (mark, epoch) = end.last().unwrap_or_default();
            let (index, revision) = (mark.index, mark.revision);
            ends.push(ArchiveEnd { timeline: entry.number, epoch: epoch.map(Into::into), index, revision });
            if !guests.contains(&at) {
                break;
            }
        }
        if let Some(last) = entries.0.last_mut().filter(|last| last.relation != Relation::Own) {
            last.head = HeadFile::new((last.number, last.timeline.id)).read(store, true)?;
        }
        let is_recovered = ends.is_empty() && cause(published.history.history) != Cause::Bootstrap;
        let previous_term = if is_recovered { highest_term(store, published.cluster_id)? } else { 0 };
        Ok(ArchiveEvidence { ends, successor: entries.successor(), previous_term, ..ArchiveEvidence::default() })
    }

    /// Returns whether another history has taken the place of this member's.
    pub(super) fn has_successor(&self, published: &Published) -> Result<bool, Error> {
        Ok(Entries::read(&*self.store, published, true)?.successor().is_some())
    }

    /// Returns the ends of the contenders, which a new timeline must record even if many guests have followed them.
    pub(super) fn contenders(&self) -> Result<Vec<Earlier>, Error> {
        let entries = Entries::read(&*self.store, &self.source.published(), false)?;
        let claims = entries.claims();
        let Succession { contenders, .. } = Succession::of(&claims);
        let is_related = |at: usize| entries.0[at].relation != Relation::Unrelated;
        let earlier = |&at: &usize| {
            let claim = &claims[at];
            // The logs are not compared here, so a later contender must account for this one's writes.
            let mut later = contenders.iter().filter(|it| **it > at && is_related(**it)).map(|it| &claims[*it]);
            Earlier {
                timeline_id: claim.timeline.id,
                end: claim.head.map(|it| it.mark).unwrap_or_default(),
                is_ahead: is_related(at) && !later.any(|it| it.has_base() && it.supersedes(claim)),
            }
        };
        Ok(contenders.iter().map(earlier).collect())
    }

    /// Updates the tenure's next head, and takes over the archive if that is due. Returns whether the member may write.
    pub(super) fn review_ownership(&self, ownership: &mut Ownership, tenure: &Tenure) -> Result<bool, Error> {
        let now = self.shared().clock.elapsed_ms;
        if now < ownership.review_at {
            return Ok(true);
        }
        let mut entries = Entries::read(&*self.store, &self.source.published(), true)?;
        if let Some(successor) = entries.successor().filter(|successor| successor.has_dropped) {
            self.source.testify(ArchiveEvidence { successor: Some(successor), ..ArchiveEvidence::default() });
            return Ok(false);
        }
        let own = entries.0.iter().position(|entry| entry.timeline.id == tenure.timeline.id);
        if let Some(own) = own {
            // The head that follows this review is later than any that another timeline has recorded.
            let head = entries.0[own].head.get_or_insert_default();
            head.mark.index = u64::MAX;
        }
        let claims = entries.claims();
        let Succession { contenders, guests } = Succession::of(&claims);
        let is_unrestored = own.is_some_and(|own| guests.contains(&own))
            && tenure.timeline.cause == Cause::Bootstrap
            && self.source.published().history.history.has_started_empty();
        let place = contenders.iter().position(|at| Some(*at) == own);
        let has_twin = own.is_some_and(|own| succession::twin(&claims, own).is_some());
        let mut is_default = false;
        ownership.review_at = now + REVIEW_INTERVAL_MS;
        if let Some((own, place)) = own.zip(place) {
            ownership.since.take_if(|(id, _)| *id != tenure.timeline.id);
            let (_, since) = *ownership.since.get_or_insert((tenure.timeline.id, now));
            let waits = contenders[..place].iter().map(|at| silence_ms(claims[*at].head, self.options.interval_ms));
            let is_due = now - since >= waits.max().unwrap_or(0) && tenure.next_head().restorable;
            if is_due && !claims[own].is_owner {
                self.take_over(tenure, &claims, own)?;
            }
            let is_owner = is_due || claims[own].is_owner;
            is_default = !has_twin && place + 1 == contenders.len() && (is_owner || is_undisputed(&claims, own));
            if !is_owner {
                ownership.review_at = now;
            }
        }
        let mut shared = self.shared();
        let Some(Tenure { head, number, .. }) = shared.tenure_in(tenure.run) else { return Ok(true) };
        head.contested = !is_default && !is_injected(Bug::RestorableAsGuest);
        (head.unrestored, head.has_twin) = (is_unrestored, has_twin);
        if !std::mem::replace(&mut head.guest, place.is_none()) && place.is_none() {
            let restore =
                if is_unrestored { "restore the archive if this cluster should have its data, or " } else { "" };
            let warning = format!(
                "another cluster owns the backup archive, so this cluster's timeline is restored only with --timeline \
                 {number}; {restore}give this cluster its own --backup-url"
            );
            shared.warn(warning);
        }
        Ok(true)
    }

    fn take_over(&self, tenure: &Tenure, claims: &[Claim], own: usize) -> Result<(), Error> {
        let (path, record) = (layout::owner(tenure.number), Owner { timeline_id: tenure.timeline.id });
        match self.guarded(tenure.id()).put(&path, records::encode(&record)) {
            Err(error)
                if may_be_write_once(&error)
                    && succession::is_owner(&*self.store, tenure.number, &tenure.timeline)? => {}
            stored => stored?,
        }
        if own > 0 {
            let mut shared = self.shared();
            let is_ahead = claims[..own].iter().any(|it| claims[own].record_of(it).is_some_and(|it| it.is_ahead));
            let message = format!(
                "timeline {} has taken over the backup archive; restore earlier timelines with --timeline",
                tenure.number
            );
            if is_ahead { shared.warn(message) } else { shared.inform(message) }
        }
        Ok(())
    }
}

/// Returns the highest term in the recent timelines of a cluster ID, or 0.
fn highest_term(store: &dyn Store, cluster_id: u64) -> Result<u64, Error> {
    let mut term = 0;
    for number in catalog::numbers(store)?.into_iter().rev().take(RECENT_MAX) {
        let timeline = intact(records::read::<Timeline>(store, &layout::timeline(number)))?;
        let Some(timeline) = timeline.filter(|timeline| timeline.cluster_id.0 == cluster_id) else { continue };
        let head = HeadFile::new((number, timeline.id)).read(store, true)?;
        let epoch = head.and_then(|head| head.epoch).or(timeline.start.and_then(|start| start.epoch));
        term = term.max(epoch.map_or(0, |epoch| epoch.term));
    }
    Ok(term)
}

/// Returns whether a restore would choose the contender at `own` although it is not the owner yet.
fn is_undisputed(claims: &[Claim], own: usize) -> bool {
    let (claim, earlier) = (&claims[own], &claims[..own]);
    let is_continued =
        |older: &Claim| !older.has_outlived(claim) && claim.record_of(older).is_some_and(|it| !it.is_ahead);
    let follows = claim.timeline.cause != Cause::Bootstrap && earlier.iter().all(is_continued);
    own + 1 == claims.len() && (earlier.is_empty() || follows)
}
