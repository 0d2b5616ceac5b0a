use std::sync::LazyLock;

use super::*;

const HISTORY: History = History { origin: 1, id: 7, branch: 0 };
/// The own log has term 2 from entry 4 through entry 10.
static EPOCHS: LazyLock<Epochs> =
    LazyLock::new(|| Epochs::default().extended(1, [(4, 2, Some(&b"request"[..]))].into_iter()));

fn voters(count: u64) -> Vec<Member> {
    (1..=count).map(|id| Member { id, ..Member::default() }).collect()
}

fn own(members: &[Member], elapsed_ms: u64) -> Own<'_> {
    Own {
        member_id: 1,
        members,
        history: HISTORY,
        term: 2,
        last: Position(2, 10),
        applied_index: 10,
        epochs: &EPOCHS,
        revision: 5,
        elapsed_ms,
        stranded_ms: 3_000,
    }
}

fn starting(has_archive: bool) -> Evidence {
    Evidence::new(Patience::usual(1_000, 1, has_archive), None)
}

fn stamp(applied_index: u64) -> HistoryStamp {
    HistoryStamp { epoch: EPOCHS.current(), applied_index, is_starting: true, ..HistoryStamp::default() }
}

fn end(index: u64) -> ArchiveEnd {
    ArchiveEnd { timeline: 1, epoch: EPOCHS.current(), index, revision: 9 }
}

fn archive(ends: &[ArchiveEnd]) -> Option<ArchiveEvidence> {
    Some(ArchiveEvidence { ends: ends.to_vec(), ..ArchiveEvidence::default() })
}

fn cause(standing: Standing) -> Option<Cause> {
    if let Standing::Stopped(stop) = standing { Some(stop.cause) } else { None }
}

#[test]
fn silence_delays_a_start_only_for_a_bounded_time() {
    for (count, has_archive, wait_ms) in [(1, false, 250), (3, false, 2_000), (1, true, 5_000), (3, true, 5_000)] {
        let (members, evidence) = (voters(count), starting(has_archive));
        assert_eq!(decide(&evidence, &own(&members, wait_ms - 1)), Standing::Inquiring);
        assert_eq!(decide(&evidence, &own(&members, wait_ms)), Standing::Current);
    }
}

#[test]
fn the_wait_ends_with_every_voter_or_with_one_that_kept_running() {
    let (members, mut evidence) = (voters(3), starting(false));
    evidence.heard(2, &stamp(10));
    assert_eq!(decide(&evidence, &own(&members, 0)), Standing::Inquiring);
    evidence.heard(3, &stamp(10));
    assert_eq!(decide(&evidence, &own(&members, 0)), Standing::Current);

    let mut evidence = starting(true);
    evidence.heard(2, &HistoryStamp { is_starting: false, is_verified: true, ..stamp(10) });
    assert_eq!(decide(&evidence, &own(&members, 0)), Standing::Current);
}

#[test]
fn a_member_that_is_behind_is_outdated_only_with_most_voters() {
    let (members, mut evidence) = (voters(3), starting(true));
    evidence.archive = archive(&[end(11)]);
    assert_eq!(decide(&evidence, &own(&members, 9_000)), Standing::Behind);
    evidence.heard(2, &HistoryStamp { is_behind: true, ..stamp(10) });
    assert_eq!(decide(&evidence, &own(&members, 2_999)), Standing::Behind);
    assert_eq!(cause(decide(&evidence, &own(&members, 3_000))), Some(Cause::Outdated));
    assert_eq!(cause(decide(&evidence, &own(&voters(1), 250))), Some(Cause::Outdated));
}

#[test]
fn an_entry_of_a_fork_does_not_block_elections() {
    let (members, epoch) = (voters(3), Some(Epoch { term: 3, first_index: 12, mark: 1 }));
    for (forked, applied_index, expected) in [
        (None, 10, Standing::Behind),
        (Some(3), 10, Standing::Behind),
        (Some(2), 10, Standing::Current),
        (None, 12, Standing::Current),
    ] {
        let mut evidence = Evidence { has_started: true, ..starting(false) };
        evidence.heard(2, &HistoryStamp { epoch, ..stamp(20) });
        evidence.retract(forked, &EPOCHS, applied_index);
        assert_eq!(decide(&evidence, &own(&members, 0)), expected, "{forked:?} {applied_index}");
    }
}

#[test]
fn the_timeline_of_a_copy_does_not_stop_the_original() {
    let forked = ArchiveEnd { epoch: Some(Epoch { term: 3, first_index: 8, mark: 1 }), ..end(20) };
    let (members, mut evidence) = (voters(1), starting(true));
    evidence.archive = archive(&[forked, end(10)]);
    assert_eq!(decide(&evidence, &own(&members, 250)), Standing::Current);
    assert!(evidence.archive_agrees(&own(&members, 250)));
    evidence.archive = archive(&[forked]);
    assert_eq!(cause(decide(&evidence, &own(&members, 250))), Some(Cause::Superseded));
}

#[test]
fn only_a_forced_recovery_stops_a_member_that_has_verified_the_archive() {
    let members = voters(1);
    for (is_verified, has_dropped, stops) in [(false, false, true), (true, false, false), (true, true, true)] {
        let successor = Some(Successor { history: HISTORY, timeline: 2, revision: 9, has_dropped });
        let archive = Some(ArchiveEvidence { successor, ..ArchiveEvidence::default() });
        let evidence = Evidence { archive, is_verified, has_started: true, ..starting(true) };
        assert_eq!(cause(decide(&evidence, &own(&members, 0))), stops.then_some(Cause::Superseded));
    }
}

#[test]
fn a_reverted_member_resumes_in_the_next_term() {
    let (members, evidence) = (voters(3), Evidence { reverted_term: 4, has_started: true, ..starting(false) });
    assert_eq!(decide(&evidence, &Own { term: 4, ..own(&members, 0) }), Standing::Reverted);
    assert_eq!(decide(&evidence, &Own { term: 5, ..own(&members, 0) }), Standing::Current);
}

#[test]
fn a_member_without_an_archive_takes_the_evidence_from_one_that_has_it() {
    let (members, mut reader, mut evidence) = (voters(3), starting(true), starting(false));
    let relayed = |reader: &Evidence| HistoryStamp { is_starting: true, ..reader.relay(&own(&members, 0)) };
    evidence.heard(2, &relayed(&reader));
    evidence.heard(3, &HistoryStamp { is_behind: true, ..stamp(10) });
    assert_eq!(decide(&evidence, &own(&members, 4_999)), Standing::Inquiring);
    assert_eq!(decide(&evidence, &own(&members, 5_000)), Standing::Current);
    reader.archive = archive(&[end(11)]);
    evidence.heard(2, &relayed(&reader));
    assert_eq!(cause(decide(&evidence, &own(&members, 3_000))), Some(Cause::Outdated));
    reader.is_verified = true;
    evidence.heard(2, &relayed(&reader));
    assert_eq!(decide(&evidence, &own(&members, 3_000)), Standing::Current);
}

#[test]
fn progress_renews_the_wait_for_the_archive() {
    let (sole, members) = (voters(1), voters(3));
    let reader = Evidence { progress_ms: 90_000, ..starting(true) };
    assert_eq!(decide(&reader, &own(&sole, 94_999)), Standing::Inquiring);
    assert_eq!(decide(&reader, &own(&sole, 95_000)), Standing::Current);
    for (has_archive, relay_ms, end_ms) in [(false, 9_000, 14_000), (true, 9_000, 14_000), (true, 59_000, 60_000)] {
        let mut evidence = Evidence { relay_ms, ..starting(has_archive) };
        evidence.heard(2, &reader.relay(&own(&members, relay_ms)));
        assert_eq!(decide(&evidence, &own(&members, end_ms - 1)), Standing::Inquiring);
        assert_eq!(decide(&evidence, &own(&members, end_ms)), Standing::Current);
    }
}
