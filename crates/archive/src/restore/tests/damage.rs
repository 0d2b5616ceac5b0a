//! Tests damaged archives, and archives that change while they are read.

use super::fixture::Fixture;
use crate::Store as _;
use crate::layout;
use crate::records::{self, Epoch, Head, Manifest};
use crate::restore::Target::{Latest, Revision, Time};
use crate::restore::{self, Archive};
use crate::retention::prune;
use crate::store::Faults;
use crate::testing::START_MS;
use crate::tests::format::Keyed;

#[test]
fn a_missing_chunk_fails_the_latest_restore() {
    for (lost, flag) in [(0, "--to-revision 1)"), (1, "--to-revision 4)"), (2, "--to-revision 7)")] {
        let (fixture, chunks) = Fixture::with_three_chunks();
        fixture.store.delete(&chunks[lost]).unwrap();
        fixture.assert_fails(Latest, &["are missing", "reached revision 10", flag]);
        fixture.assert_warned("before a gap");
        fixture.assert_problems(&[&["gap", flag]]);
    }
}

#[test]
fn a_corrupt_chunk_fails_only_the_targets_that_need_it() {
    let (mut fixture, chunks) = Fixture::with_three_chunks();
    fixture.corrupt(&chunks[1]);
    for target in [Latest, Revision(5), Time(START_MS + 4_001)] {
        fixture.assert_fails(target, &[&chunks[1], "checksum mismatch", "--to-revision 4)"]);
        fixture.assert_warned("after the restored point");
    }
    assert_eq!(fixture.restore(Time(START_MS + 4_000)).revision, 4);
    assert_eq!(fixture.restore(Revision(3)).revision, 3);
    assert!(fixture.warnings.borrow().is_empty());

    fixture.base();
    let last = fixture.puts(2);
    assert_eq!(fixture.restore(Latest).revision, 12);
    fixture.assert_fails(Revision(8), &["--to-revision 4)", "--to-revision 10)"]);
    fixture.corrupt(&last);
    fixture.assert_problems(&[&[&chunks[1], "--to-revision 4)", "--to-revision 10)"], &[&last, "--to-revision 10)"]]);
}

#[test]
fn overlapping_chunks_replace_a_corrupt_one() {
    let (fixture, chunks) = Fixture::with_three_chunks();
    for (first, last) in [(1, 4), (4, 7), (7, 7), (7, 10)] {
        fixture.chunk(first, last, |_, _| {});
    }
    fixture.assert_problems(&[]);
    fixture.corrupt(&chunks[1]);
    assert_eq!(fixture.restore(Latest).revision, 10);
    fixture.assert_warned(&chunks[1]);
    fixture.assert_problems(&[&[&chunks[1]]]);
}

#[test]
fn overlapping_chunks_must_agree() {
    for (first, last) in [(7, 7), (7, 10)] {
        let (fixture, _) = Fixture::with_three_chunks();
        let forked = fixture.chunk(first, last, |_, entries| *entries[0].last_mut().unwrap() ^= 1);
        fixture.assert_fails(Latest, &[&forked, "differ", "--to-revision 5)"]);
        fixture.assert_problems(&[&[&forked, "differ"]]);
    }
}

#[test]
fn wrong_hashes_marks_and_entries_are_detected() {
    let (fixture, chunks) = Fixture::with_three_chunks();
    fixture.chunk(6, 8, |header, _| header.hash.as_mut().unwrap().sum.0 ^= 1);
    fixture.chunk(9, 11, |header, _| header.hash = None);
    fixture.assert_fails(Latest, &[&chunks[1], "state hash", "--to-revision 4)"]);
    fixture.assert_problems(&[&["state hash", "--to-revision 4)"]]);
    fixture.chunk(6, 8, |header, _| (header.marks[1].revision, header.hash) = (7, None));
    fixture.assert_fails(Latest, &["revision 6 instead of 7", "--to-revision 4)"]);
    fixture.chunk(6, 8, |_, entries| entries.swap(1, 2));
    fixture.assert_fails(Latest, &["entry 7 is malformed", "--to-revision 5)"]);
    fixture.chunk(6, 8, |header, _| header.timeline_id.0 += 1);
    fixture.assert_fails(Latest, &["another cluster", "--to-revision 4)"]);
}

#[test]
fn a_corrupt_leaders_hash_does_not_block_the_points_that_a_later_hash_confirms() {
    let (mut fixture, chunks) = Fixture::with_three_chunks();
    fixture.puts(2);
    fixture.chunk(6, 8, |header, _| header.hash.as_mut().unwrap().sum.0 ^= 1);
    for (target, revision) in [(Latest, 12), (Revision(10), 10), (Time(START_MS + 11_000), 11)] {
        assert_eq!(fixture.restore(target).revision, revision);
        fixture.assert_warned(&chunks[1]);
    }
    for target in [Revision(7), Revision(8), Time(START_MS + 8_000)] {
        fixture.assert_fails(target, &[&chunks[1], "state hash", "--to-revision 4)"]);
    }
    fixture.assert_problems(&[&[&chunks[1], "a later hash confirms"]]);
}

#[test]
fn a_corrupt_leaders_revisions_do_not_block_later_points() {
    for error in [-1, 1, 100] {
        let (fixture, chunks) = Fixture::with_three_chunks();
        fixture.chunk(6, 8, |header, _| {
            header.marks.iter_mut().for_each(|mark| mark.revision += error);
            header.hash.as_mut().unwrap().sum.0 ^= 1;
        });
        assert_eq!(fixture.restore(Latest).revision, 10);
        fixture.assert_warned(&chunks[1]);
        fixture.assert_fails(Revision(6), &["revision 5 instead of", "--to-revision 4)"]);
    }
}

#[test]
fn a_corrupt_leaders_base_is_bypassed_unless_it_is_from_another_log() {
    for (is_same_log, has_two_bases) in [(true, false), (true, true), (false, false), (false, true)] {
        let (mut fixture, _) = Fixture::with_three_chunks();
        let corrupt = crate::testing::Cluster::new();
        // The first request identifies the epoch.
        corrupt.put(if is_same_log { "key2" } else { "other" }, "2");
        (0..7).for_each(|_| _ = corrupt.put("wrong", ""));
        corrupt.advance(9_000);
        let sound = std::mem::replace(&mut fixture.cluster, corrupt);
        if has_two_bases {
            fixture.base();
        }
        fixture.cluster.put("wrong", "");
        fixture.base();
        fixture.cluster = sound;
        fixture.cluster.elect(2);
        fixture.mark();
        fixture.puts(3);
        let epoch = fixture.cluster.export().epochs.current().map(Epoch::from);
        fixture.chunk(12, 15, |header, _| header.epoch = epoch);
        if !is_same_log {
            assert!(fixture.restore_from(None, Latest).unwrap_err().to_string().contains("state hash"));
            continue;
        }
        for (target, revision) in [(Latest, 13), (Revision(12), 12), (Revision(10), 10)] {
            assert_eq!(fixture.restore(target).revision, revision);
            fixture.assert_warned("older base at revision 1");
        }
    }
}

#[test]
fn a_base_must_match_its_manifest_and_the_log() {
    let (mut fixture, _) = Fixture::with_three_chunks();
    let path = fixture.base().replace("snapshot.db.zst", "manifest.json");
    let intact: Manifest = records::read(&*fixture.store, &path).unwrap().unwrap();
    let changes: [fn(&mut Manifest); 4] =
        [|it| it.hash.sum.0 ^= 1, |it| it.outline.0 ^= 1, |it| it.snapshot.crc32c ^= 1, |it| it.tables.raw_bytes -= 1];
    for change in changes {
        let mut manifest = intact.clone();
        change(&mut manifest);
        fixture.store.put(&path, records::encode(&manifest)).unwrap();
        assert_eq!(fixture.restore(Latest).revision, 10);
        fixture.assert_warned("using the older base at revision 1");
        fixture.assert_problems(&[&["is corrupt"]]);
    }
    fixture.store.put(&path, records::encode(&intact)).unwrap();
    // A different value, in a chunk that has no hash to reveal it.
    fixture.chunk(9, 11, |header, entries| {
        header.hash = None;
        let value = entries[2].windows(4).position(|field| field == b"\x12\x0210").unwrap();
        entries[2][value + 3] ^= 1;
    });
    fixture.assert_problems(&[&["does not match the replay", "--to-revision 7)"]]);
}

#[test]
fn a_corrupt_first_base_names_the_next() {
    let mut fixture = Fixture::new();
    let first = fixture.base();
    fixture.puts(3);
    fixture.base();
    fixture.puts(3);
    fixture.corrupt(&first);
    fixture.assert_fails(Revision(2), &[&first, "checksum mismatch", "--to-revision 4)"]);
    fixture.assert_problems(&[&[&first, "--to-revision 4)"]]);
    assert_eq!(fixture.verify().latest.unwrap().revision, 7);
}

#[test]
fn a_wrong_key_names_the_right_one_and_what_is_readable() {
    let (mut fixture, _) = Fixture::with_three_chunks();
    fixture.cipher = Some(Box::new(Keyed(1)));
    fixture.puts(1);
    fixture.base();
    assert_eq!(fixture.restore(Latest).revision, 11);
    fixture.assert_problems(&[]);
    for cipher in [None, Some(Box::new(Keyed(2)) as _)] {
        fixture.cipher = cipher;
        fixture.assert_fails(Latest, &["cannot decrypt", "key-1 in --key-file", "--to-revision 10)"]);
        fixture.assert_problems(&[&["cannot decrypt"], &["cannot decrypt", "--to-revision 10)"]]);
    }
}

#[test]
fn a_failing_store_never_yields_an_earlier_state() {
    let (fixture, _) = Fixture::with_three_chunks();
    let calls = fixture.store.calls();
    fixture.restore(Latest);
    for allowed in 0..fixture.store.calls() - calls {
        fixture.store.set_faults(Faults { fail_after: Some(allowed), ..Faults::default() });
        let error = fixture.restore_from(None, Latest).unwrap_err().to_string();
        assert!(!error.contains("corrupt"), "{error}");
    }
}

#[test]
fn verification_tolerates_a_live_archive() {
    let (mut fixture, chunks) = Fixture::with_three_chunks();
    fixture.base();
    fixture.puts(2);
    fixture.store.set_now_ms(START_MS);
    // A base can be complete before the chunk that leads to it.
    fixture.cluster.put("key", "");
    fixture.base();
    fixture.assert_problems(&[]);
    fixture.assert_warned("is not uploaded yet");

    let archive = Archive::load(&*fixture.store).unwrap();
    let pruned = prune(&*fixture.store, &archive.catalogs[0], START_MS + 12_500, 1_000).unwrap();
    assert_eq!(pruned.bases, 1);
    assert!(fixture.store.get(&chunks[0]).is_none());
    let verified = restore::verify(&fixture.reader(), &archive, &archive.catalogs[0]).unwrap();
    assert_eq!((verified.problems, verified.counts.entries), (vec![], 2));
    fixture.assert_warned("expired");
}

#[test]
fn a_timeline_is_restored_without_its_record() {
    let (fixture, _) = Fixture::with_three_chunks();
    let latest = fixture.restore(Latest);
    fixture.store.damage(&layout::timeline(1), Vec::clear);
    assert_eq!(fixture.restore(Latest), latest);
    fixture.assert_problems(&[&["timelines/00000001.json is corrupt", "cluster ID and origin are unknown"]]);
    fixture.store.delete(&layout::timeline(1)).unwrap();
    assert_eq!(fixture.restore(Latest), latest);
    fixture.assert_problems(&[&["timelines/00000001.json", "missing"]]);
}

#[test]
fn verify_warns_if_the_oldest_base_is_gone() {
    let mut fixture = Fixture::new();
    let (oldest, first) = (fixture.mark(), fixture.base());
    fixture.puts(2);
    fixture.base();
    let path = layout::head(1);
    let head: Head = records::read(&*fixture.store, &path).unwrap().unwrap();
    fixture.store.put(&path, records::encode(&Head { oldest: Some(oldest), ..head })).unwrap();
    let dir = first.rsplit_once('/').unwrap().0;
    fixture.store.list(dir, None).unwrap().iter().for_each(|file| fixture.store.delete(&file.path).unwrap());
    fixture.assert_problems(&[]);
    fixture.assert_warned("a base was lost");
}

#[test]
fn a_base_is_never_combined_with_the_log_of_a_copy() {
    for has_hash in [true, false] {
        let (mut original, _) = Fixture::with_three_chunks();
        let (mut copy, _) = Fixture::with_three_chunks();
        copy.store = original.store.clone();
        original.cluster.put("original", "");
        original.base();
        copy.cluster.put("copy", "");
        (0..2).for_each(|_| copy.cluster.elect(1));
        (0..2).for_each(|_| _ = copy.cluster.put("copy", ""));
        copy.mark();
        // Without a hash, the epochs differ.
        let epoch = copy.cluster.export().epochs.current().map(|it| Epoch { first_index: 12, ..it.into() });
        copy.chunk(12, 16, |header, _| {
            (header.hash, header.epoch) = if has_hash { (header.hash, None) } else { (None, epoch) };
        });
        let expected = if has_hash { "--to-revision 11)" } else { "--to-revision 10)" };
        original.assert_fails(Revision(12), &[expected]);
    }
}
