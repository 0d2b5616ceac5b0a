//! Tests timelines that a cluster and its copy have both written to.

use super::fixture::Fixture;
use crate::Store as _;
use crate::layout;
use crate::records::{self, Epoch, Head};
use crate::restore::Target::{Latest, Revision, Time};

const FORKED: &str = "come from different logs";

/// Returns two clusters that share a timeline through revision 10, and have each elected a leader at entry 12.
fn diverging() -> (Fixture, Fixture) {
    let [mut original, mut copy] = [(); 2].map(|()| Fixture::with_three_chunks().0);
    copy.store = original.store.clone();
    for fixture in [&mut original, &mut copy] {
        fixture.cluster.elect(2);
        fixture.mark();
    }
    (original, copy)
}

fn write(fixture: &mut Fixture, key: &str, count: u64) {
    for _ in 0..count {
        fixture.cluster.put(key, "");
        fixture.mark();
    }
}

fn epoch(fixture: &Fixture) -> Option<Epoch> {
    fixture.cluster.export().epochs.current().map(Epoch::from)
}

/// Uploads the entries since the election, but no head.
fn chunk(fixture: &Fixture) -> String {
    fixture.chunk(12, fixture.cluster.index(), |header, _| header.epoch = epoch(fixture))
}

/// Uploads a base, and returns the path of its manifest.
fn base(fixture: &mut Fixture) -> String {
    fixture.base().replace("snapshot.db.zst", layout::MANIFEST)
}

/// Checks that only the shared revisions can be restored until `foreign` is deleted.
#[track_caller]
fn assert_refused_until_deleted(original: &Fixture, foreign: &str) {
    for target in [Revision(11), Revision(13), Latest] {
        original.assert_fails(target, &[FORKED, foreign]);
    }
    assert_eq!(original.restore(Revision(10)).revision, 10);
    assert_eq!(original.verify().latest.map(|mark| mark.revision), Some(10));
    original.store.delete(foreign).unwrap();
    assert_eq!(original.restore(Revision(13)).revision, 13);
}

#[test]
fn a_base_of_a_copy_is_refused_before_at_and_after_the_end_of_the_log() {
    for copied in [1, 3, 6] {
        let (mut original, mut copy) = diverging();
        write(&mut copy, "copy", copied);
        let manifest = base(&mut copy);
        write(&mut original, "original", 3);
        chunk(&original);
        original.assert_fails(Revision(10 + copied as i64), &[FORKED]);
        original.assert_fails(Time(copy.cluster.now_ms()), &[FORKED]);
        assert_refused_until_deleted(&original, &manifest);
    }
}

#[test]
fn an_object_of_a_copy_disputes_a_later_base() {
    for is_base in [true, false] {
        let (mut original, mut copy) = diverging();
        write(&mut copy, "copy", 1);
        let foreign = if is_base { base(&mut copy) } else { chunk(&copy) };
        write(&mut original, "original", 3);
        chunk(&original);
        original.base();
        original.assert_fails(Latest, &[FORKED, &foreign]);
        original.store.delete(&foreign).unwrap();
        assert_eq!(original.restore(Latest).revision, 13);
    }
}

#[test]
fn the_head_disputes_a_log_that_has_no_other_rival() {
    let (mut original, mut copy) = diverging();
    write(&mut original, "original", 3);
    chunk(&original);
    write(&mut copy, "copy", 1);
    let path = layout::head(1);
    let head: Head = records::read(&*copy.store, &path).unwrap().unwrap();
    let head = Head { mark: copy.mark(), epoch: epoch(&copy), ..head };
    copy.store.put(&path, records::encode(&head)).unwrap();
    assert_refused_until_deleted(&original, &path);
}

#[test]
fn a_fork_in_an_earlier_term_is_found_from_the_base() {
    let (mut original, mut copy) = diverging();
    write(&mut original, "original", 3);
    chunk(&original);
    write(&mut copy, "copy", 3);
    for fixture in [&mut original, &mut copy] {
        fixture.cluster.elect(1);
        fixture.mark();
    }
    let (manifest, index) = (base(&mut copy), original.cluster.index());
    original.chunk(index, index, |header, _| header.epoch = epoch(&original));
    original.assert_fails(Latest, &[FORKED, &manifest, "--to-revision 10)"]);
}

#[test]
fn a_chunk_beside_a_gap_disputes_the_log_on_the_other_side() {
    for is_earlier in [true, false] {
        let (mut original, mut copy) = diverging();
        let (first, last) = if is_earlier { (12, 13) } else { (17, 18) };
        write(&mut original, "original", last - 12);
        let own = original.chunk(first, last, |header, _| header.epoch = epoch(&original));
        write(&mut copy, "copy", if is_earlier { 4 } else { 2 });
        let ranges = if is_earlier { [(15, 15), (16, 16)] } else { [(12, 13), (14, 14)] };
        for (first, last) in ranges {
            copy.chunk(first, last, |header, _| header.epoch = epoch(&copy));
        }
        copy.base();
        let revision = copy.cluster.export().view.revision();
        copy.assert_fails(Revision(revision), &[FORKED, &own]);
        let (problems, offer) = (copy.verify().problems, format!("--to-revision {revision}"));
        assert!(!problems.is_empty() && problems.iter().all(|it| !it.contains(&offer)), "{problems:?}");
    }
}

#[test]
fn two_logs_that_meet_without_a_seam_are_told_apart() {
    let (mut original, mut copy) = diverging();
    write(&mut original, "original", 1);
    let own = chunk(&original);
    write(&mut copy, "copy", 3);
    for index in [14, 15] {
        copy.chunk(index, index, |header, _| header.epoch = epoch(&copy));
    }
    copy.base();
    copy.assert_fails(Latest, &[FORKED, &own]);
}

#[test]
fn an_error_offers_no_unverified_point_of_a_forked_timeline() {
    for has_base in [false, true] {
        let (mut original, mut copy) = diverging();
        write(&mut copy, "copy", 1);
        _ = if has_base { base(&mut copy) } else { chunk(&copy) };
        write(&mut original, "original", 3);
        chunk(&original);
        let error = original.restore_from(None, Revision(99)).unwrap_err().to_string();
        assert!(error.contains("cetera backup verify") && !error.contains("--to-revision"), "{error}");
        original.assert_warned(FORKED);
    }
}

#[test]
fn a_base_long_after_the_copy_left_is_restored() {
    let (mut original, mut copy) = diverging();
    write(&mut copy, "copy", 1);
    base(&mut copy);
    chunk(&copy);
    write(&mut original, "original", 3);
    chunk(&original);
    original.cluster.advance(3_600_000);
    write(&mut original, "original", 1);
    original.base();
    assert_eq!(original.restore(Latest).revision, 14);
}
