//! Tests the choice of the point and timeline to restore.

use std::sync::Arc;

use super::fixture::Fixture;
use crate::base::Label;
use crate::records::{self, Cause, Head, Mark, Rewind};
use crate::restore::Target::{Latest, Revision, Time};
use crate::restore::{Archive, BUMP_MARGIN};
use crate::store::{Faults, MemoryStore};
use crate::testing::START_MS;
use crate::{Store as _, layout};

#[test]
fn a_revision_selects_the_last_state_that_has_it() {
    let mut fixture = Fixture::new();
    fixture.base();
    let mut expected = Vec::new();
    for step in 0..8 {
        // Entries that create no revision follow, sometimes in the next chunk or after a base.
        let revision = fixture.cluster.put("key", [step]);
        let time_ms = fixture.mark().time_ms;
        match step % 3 {
            0 => drop(fixture.flush()),
            1 => drop(fixture.base()),
            _ => fixture.cluster.compact(revision),
        }
        fixture.cluster.elect(1);
        expected.push((fixture.mark(), time_ms));
    }
    fixture.flush();
    for (last, first_ms) in expected {
        let restored = fixture.restore(Revision(last.revision));
        assert_eq!(restored.index, last.index);
        assert!((first_ms..=last.time_ms).contains(&restored.time_ms));
    }
    assert_eq!(fixture.restore(Revision(1)).index, 2);
    fixture.assert_fails(Revision(10), &["after the end", "--to-revision 9"]);
}

#[test]
fn a_time_selects_the_preceding_mark() {
    let (mut fixture, _) = Fixture::with_three_chunks();
    fixture.base();
    fixture.puts(2);
    for revision in 1..=10 {
        let time_ms = START_MS + 1_000 * revision as u64;
        for target in [time_ms, time_ms + 999] {
            assert_eq!(fixture.restore(Time(target)), Mark { index: revision as u64 + 1, revision, time_ms });
        }
    }
    fixture.assert_fails(Time(START_MS + 999), &["before the oldest base", "--to-revision 1)"]);
    fixture.assert_fails(Time(START_MS + 13_001), &["after the end", "--to-revision 12)"]);
    // An idle cluster's head extends the window.
    fixture.cluster.advance(60_000);
    let idle = fixture.mark();
    fixture.head(idle);
    assert_eq!(fixture.restore(Time(START_MS + 13_001)).revision, 12);
    assert_eq!(fixture.restore(Latest), idle);
}

#[test]
fn a_time_excludes_entries_that_no_mark_covers() {
    let mut fixture = Fixture::new();
    fixture.base();
    fixture.cluster.put("key", "early");
    let early = fixture.mark();
    for _ in 0..3 {
        fixture.cluster.put("key", "unknown");
    }
    let late = fixture.mark();
    for (first, last) in [(3, 4), (5, 5), (6, 6)] {
        fixture.chunk(first, last, |_, _| {});
    }
    assert_eq!(fixture.restore(Time(late.time_ms - 1)), early);
    assert_eq!(fixture.restore(Time(late.time_ms)), late);
}

#[test]
fn a_time_that_the_clock_passed_twice_needs_a_choice() {
    let (mut fixture, _) = Fixture::with_three_chunks();
    fixture.cluster.lock().now_ms = START_MS + 2_000;
    fixture.puts(2);
    fixture.base();
    fixture.puts(8);
    fixture.assert_fails(Time(START_MS + 6_000), &["ran backwards", "--to-revision 6)", "--to-revision 13)"]);
    fixture.assert_fails(Time(START_MS + 9_999), &["ran backwards", "--to-revision 9)", "--to-revision 16)"]);
    assert_eq!(fixture.restore(Time(START_MS + 2_500)).revision, 2);
    assert_eq!(fixture.restore(Time(START_MS + 11_000)).revision, 18);
}

#[test]
fn a_clock_that_steps_back_while_the_cluster_is_idle_needs_a_choice() {
    for takes_base in [true, false] {
        let (mut fixture, _) = Fixture::with_three_chunks();
        fixture.cluster.advance(20_000);
        // Revision 11 is written at second 31. A base or the head then dates it at second 16.
        fixture.puts(1);
        fixture.cluster.lock().now_ms = START_MS + 15_000;
        if takes_base {
            fixture.base();
            fixture.cluster.advance(30_000);
            fixture.puts(1);
        } else {
            let mark = fixture.mark();
            fixture.head(mark);
        }
        fixture.assert_fails(Time(START_MS + 25_000), &["ran backwards", "--to-revision 10)", "--to-revision 11)"]);
        assert_eq!([15_000, 31_000].map(|ms| fixture.restore(Time(START_MS + ms)).revision), [10, 11]);
    }
}

#[test]
fn a_fast_clock_before_a_gap_does_not_hide_the_writes_after_it() {
    for takes_base in [true, false] {
        let (mut fixture, _) = Fixture::with_three_chunks();
        // A base or the head dates revision 10 a day late. Revision 11 is written at second 21, and has no chunk.
        fixture.cluster.advance(86_400_000);
        if takes_base {
            fixture.base();
        } else {
            let mark = fixture.mark();
            fixture.head(mark);
        }
        fixture.cluster.lock().now_ms = START_MS + 20_000;
        fixture.cluster.put("key", "");
        fixture.base();
        fixture.assert_fails(Time(START_MS + 25_000), &["ran backwards", "--to-revision 10)", "--to-revision 11)"]);
    }
}

#[test]
fn a_gap_does_not_hide_the_correction_of_a_fast_clock() {
    for (jumped_ms, stored_second) in [(Some(10_000), 22), (None, 12), (None, 22)] {
        let (mut fixture, _) = Fixture::with_three_chunks();
        // Revisions 11 and 12 are written at those seconds, but dated ten seconds later.
        fixture.cluster.advance(10_000);
        fixture.puts(2);
        fixture.store.set_now_ms(START_MS + stored_second * 1_000);
        fixture.chunk(12, 13, |header, _| header.jumped_ms = jumped_ms);
        // The member restarts, and forgets the jump.
        fixture.cluster.elect(1);
        fixture.flush();
        // Revision 13 has no chunk.
        fixture.cluster.put("key", "");
        fixture.cluster.advance(10_000);
        fixture.base();
        let is_recorded = jumped_ms.is_some() || stored_second < 22;
        for (ms, revision) in [(15_000, 10), (21_500, 11)] {
            let phrases = ["ahead before a gap", "--to-revision 12)", "--to-revision 13)"];
            match is_recorded {
                true => fixture.assert_fails(Time(START_MS + ms), &phrases),
                false => {
                    assert_eq!(fixture.restore(Time(START_MS + ms)).revision, revision);
                    fixture.assert_warned("a gap follows this time");
                }
            }
        }
        assert_eq!(fixture.restore(Time(START_MS + 10_500)).revision, 10);
    }
}

#[test]
fn a_later_base_reveals_a_correction_in_a_gap() {
    // The window ends with entry 11, which is revision 10. Bases at entries 12 and 14 each follow a gap.
    for (index, last_choice) in [(10, None), (11, Some(11)), (13, Some(13))] {
        let (mut fixture, _) = Fixture::with_three_chunks();
        fixture.cluster.put("key", "");
        fixture.base();
        (0..2).for_each(|_| _ = fixture.cluster.put("key", ""));
        let mut label = Label::default();
        label.rewinds[0] = Some(Rewind { index, time_ms: START_MS + 6_000 });
        fixture.base_with(label);
        let target = Time(START_MS + 7_500);
        match last_choice.map(|revision| format!("--to-revision {revision})")) {
            Some(choice) => fixture.assert_fails(target, &["ahead before a gap", "--to-revision 7)", &choice]),
            None => assert_eq!(fixture.restore(target).revision, 7),
        }
        assert_eq!(fixture.restore(Time(START_MS + 5_500)).revision, 5);
    }
}

#[test]
fn the_choice_includes_the_points_before_a_base_from_a_slow_clock() {
    let (mut fixture, _) = Fixture::with_three_chunks();
    // Revisions 11 to 13 are written at those seconds, and share their chunk with a base at second 1.
    for _ in 0..3 {
        fixture.cluster.put("key", "");
        fixture.mark();
    }
    fixture.cluster.lock().now_ms = START_MS;
    fixture.base();
    fixture.puts(1);
    fixture.cluster.advance(30_000);
    fixture.puts(1);
    fixture.assert_fails(Time(START_MS + 12_500), &["ran backwards", "--to-revision 12)", "--to-revision 14)"]);
}

#[test]
fn a_base_dates_a_revision_whose_mark_is_coarse() {
    let (mut fixture, _) = Fixture::with_three_chunks();
    fixture.cluster.put("key", "");
    fixture.base();
    fixture.chunk(12, 12, |header, _| {
        header.marks[0].time_ms += 20_000;
        header.coarse = vec![12];
    });
    fixture.cluster.advance(30_000);
    fixture.puts(1);
    assert_eq!(fixture.restore(Time(START_MS + 25_000)).revision, 11);
}

#[test]
fn a_brief_clock_error_is_detected_wherever_it_is_recorded() {
    for (error_ms, ends_chunk) in [(500_000, true), (500_000, false), (-500_000, true), (-500_000, false)] {
        let (mut fixture, _) = Fixture::with_three_chunks();
        let shift = |fixture: &Fixture, ms| {
            let now_ms = fixture.cluster.now_ms().saturating_add_signed(ms);
            fixture.cluster.lock().now_ms = now_ms;
        };
        shift(&fixture, error_ms);
        fixture.cluster.put("key", "glitch");
        fixture.mark();
        if ends_chunk {
            fixture.flush();
        }
        shift(&fixture, -error_ms);
        fixture.puts(3);
        fixture.puts(3);
        // Revision 11 was written at second 11.
        for second in [10_500, 11_500] {
            fixture.assert_fails(Time(START_MS + second), &["--to-revision 10)", "--to-revision 11)"]);
        }
        match error_ms > 0 {
            true => fixture.assert_fails(Time(START_MS + 15_000), &["--to-revision 15)"]),
            false => assert_eq!(fixture.restore(Time(START_MS + 15_000)).revision, 15),
        }
    }
}

#[test]
fn a_clock_that_stays_ahead_of_the_stores_needs_a_choice() {
    let (mut fixture, _) = Fixture::with_three_chunks();
    fixture.cluster.advance(3_600_000);
    for second in [11, 12] {
        fixture.cluster.put("key", "");
        fixture.mark();
        fixture.store.set_now_ms(START_MS + second * 1_000);
        fixture.flush();
    }
    fixture.assert_fails(Time(START_MS + 11_500), &["ahead of the store's", "--to-revision 10)", "--to-revision 11)"]);
    assert_eq!(fixture.restore(Time(START_MS + 9_000)).revision, 9);
}

#[test]
fn a_clock_that_is_behind_the_stores_needs_a_choice() {
    const SKEW_MS: u64 = 3_600_000;
    for is_outage in [false, true] {
        let (mut fixture, _) = Fixture::with_three_chunks();
        fixture.cluster.put("key", "");
        let mark = fixture.mark();
        fixture.cluster.advance(if is_outage { SKEW_MS } else { 0 });
        fixture.store.set_now_ms(mark.time_ms + SKEW_MS);
        fixture.flush();
        fixture.cluster.advance(SKEW_MS);
        fixture.puts(1);
        let target = Time(mark.time_ms + SKEW_MS - 500);
        match is_outage {
            true => assert_eq!(fixture.restore(target).revision, 11),
            false => fixture.assert_fails(target, &["behind the store's", "--to-revision 10)", "--to-revision 11)"]),
        }
    }
}

#[test]
fn a_first_base_from_a_fast_clock_is_named_as_the_cause() {
    let mut fixture = Fixture::timeline(Arc::new(MemoryStore::new(1)), 1, Cause::Bootstrap, 500_000);
    fixture.base();
    fixture.cluster.lock().now_ms = START_MS;
    (0..2).for_each(|_| _ = fixture.puts(2));
    fixture.assert_fails(Time(START_MS + 2_500), &["clock ran backwards", "--to-revision 3)"]);
}

#[test]
fn a_time_that_no_member_observed_needs_a_choice() {
    let (mut fixture, _) = Fixture::with_three_chunks();
    fixture.cluster.put("key", "");
    fixture.cluster.advance(30_000);
    fixture.puts(1);
    fixture.chunk(12, 13, |header, _| header.coarse = vec![13]);
    for ms in [10_400, 20_000] {
        fixture.assert_fails(Time(START_MS + ms), &["not recorded", "--to-revision 10)", "--to-revision 12)"]);
    }
    assert_eq!(fixture.restore(Time(START_MS + 10_100)).revision, 10);
}

#[test]
fn a_forked_log_is_not_restored_past_the_fork() {
    let (fixture, _) = Fixture::with_three_chunks();
    let mut copy = Fixture::timeline(fixture.store.clone(), 1, Cause::Bootstrap, 0);
    (0..12).for_each(|_| _ = copy.cluster.put("copy", ""));
    copy.mark();
    copy.chunk(9, 14, |_, _| {});
    fixture.assert_fails(Revision(8), &["an overlapping chunk", "come from different logs", "--to-revision 7)"]);
}

#[test]
fn a_target_in_a_gap_names_both_sides() {
    let (mut fixture, chunks) = Fixture::with_three_chunks();
    fixture.base();
    fixture.puts(1);
    fixture.store.delete(&chunks[1]).unwrap();
    let phrases = ["in a gap", "entries 6 to 8 are missing", "--to-revision 4)", "--to-revision 10)"];
    fixture.assert_fails(Revision(8), &phrases);
    fixture.assert_fails(Time(START_MS + 4_001), &phrases);
    assert_eq!(fixture.restore(Latest).revision, 11);
    fixture.assert_problems(&[&["gap", "--to-revision 4)", "--to-revision 10)"]]);
}

#[test]
fn the_newest_timeline_is_the_default_and_the_bump_passes_all() {
    let (first, _) = Fixture::with_three_chunks();
    let mut second = Fixture::timeline(first.store.clone(), 2, Cause::Restore, 100_000);
    first.assert_fails(Latest, &["timeline 2 is newer, but it has no base yet", "--timeline 1"]);
    assert_eq!(first.restore(Revision(10)).revision, 10);
    first.assert_warned("timeline 2 is newer, but it has no base yet");

    let base = second.base();
    second.puts(2);
    let restored = second.restore_from(None, Latest).unwrap();
    assert_eq!((restored.timeline, restored.state.view.revision(), restored.bump), (2, 3, 7 + BUMP_MARGIN));
    first.assert_fails(
        Revision(2),
        &["several timelines", "--timeline 1: cluster c1, revisions 1 to 10", "--timeline 2"],
    );
    assert_eq!(first.restore_from(Some(1), Revision(2)).unwrap().timeline, 1);
    assert_eq!(first.restore(Revision(4)).revision, 4);
    assert_eq!(first.restore(Time(START_MS + 2_000)).revision, 2);
    first.assert_fails(Time(START_MS + 50_000), &["--timeline 1 --to-revision 10", "--timeline 2 --to-revision 1)"]);
    assert!(first.restore_from(Some(3), Latest).unwrap_err().to_string().contains("it has 1, 2"));

    // Falling back to the older timeline would silently lose the newer one's writes.
    first.store.delete(&base).unwrap();
    first.assert_fails(Latest, &["timeline 2 is newer, but its bases are missing", "--timeline 1"]);
    first.store.list(&layout::bases(2), None).unwrap().iter().for_each(|file| first.store.delete(&file.path).unwrap());
    first.store.damage(&layout::timeline(2), Vec::clear);
    first.assert_fails(Latest, &["timeline 2 is newer, but it cannot be read", "--timeline 1"]);
    assert_eq!(first.restore_from(Some(1), Latest).unwrap().timeline, 1);
}

#[test]
fn an_abandoned_timeline_does_not_silently_supply_a_reused_revision() {
    let (first, _) = Fixture::with_three_chunks();
    let mut second = Fixture::timeline(first.store.clone(), 2, Cause::Rollback, 100_000);
    second.base();
    second.puts(2);
    let lost = second.puts(3);
    assert_eq!(first.restore(Revision(8)).revision, 8);
    first.assert_warned("using timeline 1; timeline 2 is newer");

    first.store.delete(&lost).unwrap();
    first.assert_fails(Revision(5), &["timeline 2 is newer, but revision 5 is in one of its gaps", "--timeline 1"]);
    assert_eq!(first.restore_from(Some(1), Revision(5)).unwrap().timeline, 1);
    assert!(first.warnings.borrow().is_empty());
}

#[test]
fn a_doubtful_default_needs_a_choice() {
    let (first, _) = Fixture::with_three_chunks();
    Fixture::timeline(first.store.clone(), 2, Cause::Bootstrap, 100_000).base();
    first.assert_fails(Latest, &["began with a new cluster", "--timeline 1", "--timeline 2"]);

    let (mut first, _) = Fixture::with_three_chunks();
    Fixture::timeline(first.store.clone(), 2, Cause::Restore, 0).base();
    assert_eq!(first.restore_from(None, Latest).unwrap().timeline, 2);
    first.cluster.advance(600_000);
    first.puts(1);
    first.assert_fails(Latest, &["timeline 1 was still written after timeline 2 began"]);
}

#[test]
fn an_empty_archive_is_reported() {
    assert!(Archive::load(&MemoryStore::new(1)).unwrap_err().to_string().contains("no backup archive"));
    Fixture::new().assert_fails(Latest, &["no complete base"]);
}

#[test]
fn concurrent_timelines_need_a_choice_for_every_kind_of_target() {
    let (mut first, _) = Fixture::with_three_chunks();
    let mut second = Fixture::timeline(first.store.clone(), 2, Cause::Restore, 100_000);
    second.record_start(&first, false);
    second.base();
    second.puts(20);
    let targets = [Latest, Revision(20), Time(START_MS + 110_000)];
    assert!(targets.iter().all(|target| first.restore_from(None, *target).unwrap().timeline == 2));
    // Even an idle cluster rewrites its head, whatever its clock says.
    let idle = first.mark();
    first.head(idle);
    for target in targets {
        first.assert_fails(target, &["timeline 1 was still written", "--timeline 1", "--timeline 2"]);
        assert_eq!(first.restore_from(Some(2), target).unwrap().timeline, 2);
    }
    assert_eq!(first.restore(Time(START_MS + 5_000)).revision, 5);
}

#[test]
fn a_cluster_that_is_older_than_its_archive_needs_a_choice() {
    for (cause, is_recorded) in
        [(Cause::ForceNewCluster, true), (Cause::ForceNewCluster, false), (Cause::Rollback, false)]
    {
        let (first, _) = Fixture::with_three_chunks();
        let mut second = Fixture::timeline(first.store.clone(), 2, cause, 100_000);
        if is_recorded {
            second.record_start(&first, true);
        }
        second.base();
        second.puts(20);
        first.assert_fails(Latest, &["timeline 1 may have writes that it lacks", "--timeline 1", "--timeline 2"]);
    }
}

#[test]
fn an_expired_revision_is_not_taken_from_another_timeline() {
    let (first, _) = Fixture::with_three_chunks();
    let mut second = Fixture::timeline(first.store.clone(), 2, Cause::Restore, 100_000);
    second.record_start(&first, false);
    second.puts(8);
    second.base();
    first.assert_fails(Revision(5), &["timeline 2 is newer, but revision 5 is before its oldest base"]);
}

#[test]
fn a_timeline_that_is_incompletely_listed_remains_a_candidate() {
    let (first, _) = Fixture::with_three_chunks();
    let mut second = Fixture::timeline(first.store.clone(), 2, Cause::ForceNewCluster, 0);
    let archive = Archive::load(&*first.store).unwrap();
    let (head, base) = (archive.catalogs[0].head.clone().unwrap(), Some(archive.catalogs[0].bases[0].manifest.mark));
    // The first cluster's clock ran backwards before its last head.
    let head = Head { base, oldest: base, mark: Mark { time_ms: 0, ..head.mark }, ..head };
    first.store.put(&layout::head(1), records::encode(&head)).unwrap();
    second.record_start(&first, true);
    second.base();
    second.puts(20);
    first.store.set_faults(Faults { unlisted: Some("00000001/"), ..Faults::default() });
    first.assert_fails(Latest, &["timeline 1 may have writes that it lacks"]);
    first.assert_fails(Time(START_MS + 5_000), &["objects of timeline 1 are missing"]);
}

#[test]
fn a_time_between_coarse_marks_needs_a_choice() {
    let (fixture, _) = Fixture::with_three_chunks();
    fixture.chunk(6, 8, |header, _| header.coarse = vec![6, 7]);
    fixture.assert_fails(Time(START_MS + 5_500), &["were not recorded", "--to-revision 5)", "--to-revision 6)"]);
}

/// A member that catches up dates a whole series of entries too late.
#[test]
fn the_choice_includes_the_last_of_consecutive_coarse_marks() {
    let (mut fixture, _) = Fixture::with_three_chunks();
    fixture.cluster.advance(30_000);
    fixture.cluster.elect(1);
    fixture.flush();
    fixture.puts(3);
    fixture.chunk(12, 12, |header, _| header.coarse = vec![12]);
    fixture.chunk(13, 15, |header, _| header.coarse = vec![13, 14]);
    fixture.assert_fails(Time(START_MS + 20_000), &["not recorded", "--to-revision 10)", "--to-revision 12)"]);
}

/// A follower that lags uploads a short chunk when it stops, and the leader's chunk overlaps it.
#[test]
fn the_choice_includes_the_exact_marks_after_a_late_one() {
    let (mut fixture, _) = Fixture::with_three_chunks();
    fixture.puts(6);
    fixture.samples.get_mut(&12).unwrap().0.time_ms += 4_000;
    fixture.chunk(12, 12, |header, _| header.coarse = vec![12]);
    fixture.assert_fails(Time(START_MS + 14_500), &["not recorded", "--to-revision 10)", "--to-revision 14)"]);
}

/// The first chunk ends between two marks, and the member that writes the others has different marks.
#[test]
fn a_time_after_entries_without_a_mark_needs_a_choice() {
    for (next_mark, others) in
        [(None, &[(13, 14)][..]), (None, &[(12, 14)]), (None, &[(13, 13), (14, 14)]), (Some(13), &[(13, 14)])]
    {
        let (mut fixture, _) = Fixture::with_three_chunks();
        fixture.cluster.put("key", "");
        fixture.cluster.put("key", "");
        fixture.cluster.advance(30_000);
        fixture.cluster.put("key", "");
        fixture.mark();
        fixture.chunk(12, 12, |header, _| header.next_mark = next_mark);
        for (first, last) in others {
            fixture.chunk(*first, *last, |_, _| {});
        }
        fixture.assert_fails(Time(START_MS + 20_000), &["not recorded", "--to-revision 10)", "--to-revision 13)"]);
    }
}

#[test]
fn a_base_does_not_hide_an_unobserved_period() {
    let (mut fixture, _) = Fixture::with_three_chunks();
    fixture.cluster.put("key", "");
    fixture.cluster.advance(30_000);
    fixture.base();
    fixture.puts(1);
    fixture.chunk(12, 13, |header, _| {
        header.marks.retain(|mark| mark.index == 13);
        header.coarse = vec![13];
    });
    fixture.assert_fails(Time(START_MS + 20_000), &["not recorded", "--to-revision 10)", "--to-revision 11)"]);
}

#[test]
fn a_wrong_mark_without_a_new_revision_does_not_hide_later_writes() {
    let (mut fixture, _) = Fixture::with_three_chunks();
    fixture.cluster.lock().now_ms += 30_000;
    fixture.cluster.elect(1);
    fixture.flush();
    fixture.cluster.lock().now_ms -= 30_000;
    fixture.puts(5);
    fixture.assert_fails(Time(START_MS + 14_500), &["ran backwards", "--to-revision 10)", "--to-revision 15)"]);
}

#[test]
fn a_harmless_clock_step_does_not_hide_an_unobserved_period() {
    let (mut fixture, _) = Fixture::with_three_chunks();
    for now_ms in [15_000, 11_000] {
        fixture.cluster.lock().now_ms = START_MS + now_ms;
        fixture.cluster.elect(1);
        fixture.mark();
    }
    fixture.flush();
    fixture.cluster.put("key", "");
    fixture.cluster.advance(30_000);
    fixture.puts(1);
    fixture.chunk(14, 15, |header, _| header.coarse = vec![15]);
    fixture.assert_fails(Time(START_MS + 20_000), &["not recorded", "--to-revision 10)", "--to-revision 12)"]);
}
