//! Tests logs with compressed records.

use super::*;
use crate::compression::tests::{any, random, similar};
use crate::vfs::read_file;

fn compressed_log(segment_bytes: u64) -> (MemoryVfs, RevLog, History) {
    let (vfs, mut log) = memory_log(segment_bytes);
    log.set_compression(Compression::active());
    (vfs, log, History::new())
}

fn put(log: &mut RevLog, history: &mut History, key: &str, value: &[u8]) -> Location {
    let len = match key.len() {
        len @ ..128 => vec![len as u8],
        len => vec![len as u8 | 0x80, (len >> 7) as u8],
    };
    let (payload, revision) =
        ([&[10], &len[..], key.as_bytes(), value].concat(), Revision::new(log.appended.main + 1, 0));
    let location = log.append(revision, false, &[&payload]);
    history.insert(revision, ((false, payload), location));
    location
}

/// Runs every due rewrite, and returns the number of deltas that it moved.
fn rewrite(log: &mut RevLog, history: &mut History, by_location: bool) -> usize {
    let mut deltas = 0;
    log.flush().unwrap();
    log.write_job().run().unwrap();
    while let Some(plan) = log.plan_rewrite(u64::MAX) {
        let mut live: Vec<_> = history.values().map(|(_, location)| *location).collect();
        live.sort();
        let done = if by_location { plan.copy(&live) } else { plan.run(&mut |_, _, _, at| live.contains(&at)) };
        let relocation = log.install_rewrite(done.unwrap());
        for Moved { revision, old, new } in relocation.slice(0, usize::MAX) {
            assert_eq!(std::mem::replace(&mut history.get_mut(&revision).unwrap().1, new), old);
            assert_eq!(relocation.translate(old), Some(new));
            deltas += usize::from(old.frame != 0);
        }
        log.finish_relocation();
        log.remove_retired(&log.manifest()).unwrap();
    }
    deltas
}

#[test]
#[ignore = "slow: run ./scripts/test --all"]
fn random_histories_survive_rewrites_restarts_and_changes_of_the_setting() {
    let mut moved_deltas = 0;
    for seed in 0..24 {
        let rng = &mut Rng::new(seed);
        let (mut vfs, mut log, mut history) = compressed_log([2 << 10, 16 << 10, 400 << 10][seed as usize % 3]);
        for _ in 0..20 {
            for _ in 0..rng.below(30) {
                let key = format!("/{}/{}", "k".repeat(70 * rng.below(3) as usize), rng.below(4));
                put(&mut log, &mut history, &key, &any(rng));
            }
            check_reads(&history, |location| log.read(location, own));
            history.extract_if(.., |_, _| rng.chance(30)).for_each(|(_, (_, location))| log.release(location));
            moved_deltas += rewrite(&mut log, &mut history, rng.coin());
            if rng.chance(20) {
                log.sync_job().run().unwrap();
                let mut manifest = Vec::new();
                log.manifest().encode(&mut manifest);
                vfs = vfs.crash(rng.next_u64());
                let manifest = LogManifest::decode(&manifest).unwrap();
                log = RevLog::open(Arc::new(vfs.clone()), &dir(), log.options(), &manifest).unwrap();
                log.set_compression(if rng.chance(70) { Compression::active() } else { Compression::default() });
                log.defer_writes().unwrap();
            }
            let from = Revision::new(rng.below(log.appended.main as u64 + 1) as i64, 0);
            let found = scan(&log.reader(), from);
            assert!(history.range(from..).all(|(revision, record)| found[revision] == *record), "seed {seed}");
            let counted = log.manifest();
            log.recount_live(history.values().map(|(_, location)| *location));
            assert_eq!(log.manifest(), counted, "seed {seed}");
        }
    }
    assert!(moved_deltas > 100, "{moved_deltas}");
}

#[test]
fn versions_and_siblings_become_deltas_and_other_values_stay_raw() {
    let (rng, (_, mut log, mut history)) = (&mut Rng::new(1), compressed_log(1 << 20));
    let mut put = |key: &str, value: Vec<u8>| put(&mut log, &mut history, key, &value);
    let [web, db] = [("/web-1", 0), ("/db-1", 1)].map(|(key, family)| put(key, similar(rng, family, 8_000)));
    assert!(web.stored > 0 && db.stored > 0 && (web.frame, db.frame) == (0, 0));
    for (key, family, frame) in [("/web-1", 0, web), ("/web-0", 0, web), ("/db-2", 1, db), ("/db-1", 1, db)] {
        let delta = put(key, similar(rng, family, 8_000));
        assert!(delta.frame == frame.offset && delta.stored < 400, "{key}: {delta:?}");
    }
    for value in [vec![0; 255], vec![0; 256 << 10], random(rng, 8_000)] {
        assert_eq!(put("/web-1", value).stored, 0);
    }
    log.flush().unwrap();
    let totals = log.compression.totals(Part::Store);
    assert_eq!((totals.input, totals.output), (log.live_bytes(), log.manifest().segments[0].bytes - SEGMENT_HEADER));
}

#[test]
fn a_rewrite_does_not_expand_records_after_compression_is_turned_off() {
    let (rng, (_, mut log, mut history)) = (&mut Rng::new(2), compressed_log(32 << 10));
    for _ in 0..1_000 {
        put(&mut log, &mut history, "/pod", &similar(rng, 0, 8_000));
    }
    log.flush().unwrap();
    log.set_compression(Compression::default());
    let before = log.disk_bytes();
    history.extract_if(.., |_, _| rng.chance(80)).for_each(|(_, (_, location))| log.release(location));
    assert!(rewrite(&mut log, &mut history, true) > 50 && log.disk_bytes() < before);
    check_reads(&history, |location| log.read(location, own));
}

#[test]
fn a_segment_is_kept_while_its_copy_would_be_larger() {
    let (rng, (_, mut log, mut history)) = (&mut Rng::new(6), compressed_log(64 << 10));
    log.set_low_on_space(true);
    // The values are different parts of their frame, so they share nothing with each other.
    let whole = similar(rng, 0, 8_000);
    put(&mut log, &mut history, "/pod", &whole);
    for part in whole.chunks(4_000).cycle().take(100) {
        assert!(put(&mut log, &mut history, "/pod", &[part, &[0; 2_000]].concat()).frame > 0);
    }
    log.release(history.pop_first().unwrap().1.1);
    put(&mut log, &mut history, "/next", &random(rng, 64 << 10));
    log.flush().unwrap();
    let (before, live) = (log.disk_bytes(), history.values().map(|(_, location)| *location).collect::<Vec<_>>());
    let error = log.plan_rewrite(u64::MAX).unwrap().copy(&live).err().unwrap();
    assert!(!error.is_corruption() && log.plan_rewrite(u64::MAX).is_none(), "{error}");
    (0..90).for_each(|_| log.release(history.pop_first().unwrap().1.1));
    assert!(rewrite(&mut log, &mut history, true) == 10 && log.disk_bytes() < before);
    check_reads(&history, |location| log.read(location, own));
}

#[test]
fn a_corrupt_frame_is_reported_with_its_dependents() {
    let (rng, (vfs, mut log, mut history)) = (&mut Rng::new(3), compressed_log(1 << 20));
    let [frame, _, delta, other] = [("/a1", 0), ("/b1", 1), ("/a2", 0), ("/b2", 1)]
        .map(|(key, family)| put(&mut log, &mut history, key, &similar(rng, family, 8_000)));
    log.flush().unwrap();
    let path = dir().join(segment_name(0));
    vfs.flip(&path, frame.end() - 100, 1);
    assert!(log.read(other, own).is_ok() && !log.is_corrupt());
    assert!(matches!(log.read(delta, own), Err(LogError::Corrupt { offset: SEGMENT_HEADER, .. })) && log.is_corrupt());
    assert_eq!(put(&mut log, &mut history, "/a3", &similar(rng, 0, 8_000)).frame, 0);

    let (file, mut intact, mut lost) = (vfs.open(&path).unwrap(), Vec::new(), Vec::new());
    let corruption = salvage_segment(file.as_ref(), |found| match found {
        Salvaged::Record(_, location) => intact.push(read_record(file.as_ref(), location, own).unwrap()),
        Salvaged::Undecodable { revision, key, offset } => lost.push((revision.main, key.to_vec(), offset)),
    });
    assert_eq!((corruption.unwrap(), lost), (Some(SEGMENT_HEADER), vec![(3, b"/a2".to_vec(), SEGMENT_HEADER)]));
    assert_eq!(intact, [2, 4].map(|main| Revision::new(main, 0)).map(|it| (it, history[&it].0.clone())));
}

/// A faulty encoder would write wrong bytes with a valid checksum.
#[test]
fn a_wrong_encoding_never_yields_a_wrong_payload() {
    let (rng, (vfs, mut log, mut history)) = (&mut Rng::new(4), compressed_log(4 << 10));
    let [frame, delta] = ["/a", "/b"].map(|key| put(&mut log, &mut history, key, &similar(rng, 0, 600)));
    log.flush().unwrap();
    let path = dir().join(segment_name(0));
    let (file, intact) = (vfs.open(&path).unwrap(), read_file(&vfs, &path).unwrap().unwrap());
    let (expected, mut detected) = (log.read(delta, own).unwrap(), 0);
    for location in [frame, delta] {
        let original = &intact[location.offset as usize..location.end() as usize];
        for bit in 8 * RECORD_HEADER..8 * original.len() {
            let mut record = original.to_vec();
            record[bit / 8] ^= 1 << (bit % 8);
            let crc = crc32c::crc32c(&record[4..]).to_le_bytes();
            file.write_at(&[&crc, &record[4..]], location.offset.into()).unwrap();
            match log.read(delta, own) {
                Ok(found) => assert_eq!(found, expected),
                Err(error) => {
                    assert!(error.is_corruption() && log.reader().verify_decoded().is_err(), "bit {bit}: {error}");
                    detected += 1;
                }
            }
        }
        file.write_at(&[original], location.offset.into()).unwrap();
    }
    assert!(detected > 2_000, "{detected}");
}

#[test]
fn frames_that_are_not_in_memory_are_loaded_together_and_never_awaited() {
    let (rng, (vfs, mut log, mut history)) = (&mut Rng::new(5), compressed_log(4 << 20));
    let mut round = |log: &mut RevLog| -> Vec<_> {
        (0..20).map(|at| put(log, &mut history, &format!("/{at}"), &similar(rng, at, 20_000))).collect()
    };
    round(&mut log);
    put(&mut log, &mut History::new(), "/padding", &[0; 1 << 20]);
    let (from, deltas) = (Revision::new(22, 0), round(&mut log));
    assert!(deltas.iter().all(|delta| delta.frame != 0));
    assert!(deltas.iter().all(|delta| log.is_cached(*delta)));
    log.flush().unwrap();
    log.sync_job().run().unwrap();
    vfs.evict();
    let mut loads = 0;
    while let Err(error) = log.reader().nonblocking().scan(from, &mut |_, _| ControlFlow::Continue(())) {
        let LogError::Cold(cold) = error else { panic!("{error}") };
        assert!(!log.is_cached(deltas[0]) && loads < 2);
        cold.load();
        loads += 1;
    }
    assert!(loads == 2 && log.cold(deltas.clone()).is_none());
    vfs.evict();
    log.cold([deltas[7]]).unwrap().load();
    assert!(log.is_cached(deltas[7]) && !log.is_cached(deltas[19]));
    vfs.evict();
    assert!(round(&mut log).iter().all(|location| location.frame == 0));
}

#[test]
fn few_keys_share_a_frame_in_any_order_and_after_a_rewrite() {
    for step in [1, 499, 137] {
        let (rng, (_, mut log, mut history)) = (&mut Rng::new(7), compressed_log(64 << 10));
        log.set_low_on_space(true);
        for number in 0..1_000 {
            put(&mut log, &mut history, &format!("/{:03}", number * step % 500), &similar(rng, 0, 600));
        }
        let check = |history: &History| {
            let mut keys = BTreeMap::<_, std::collections::BTreeSet<_>>::new();
            for ((_, payload), at) in history.values() {
                let frame = (at.segment, if at.frame == 0 { at.offset } else { at.frame });
                keys.entry(frame).or_default().insert(&payload[..6]);
            }
            assert!(keys.values().all(|keys| keys.len() <= encoder::FRAME_KEYS_MAX));
            assert!(keys.len() < 50, "{} frames", keys.len());
        };
        check(&history);
        log.flush().unwrap();
        history.extract_if(.., |_, _| rng.chance(80)).for_each(|(_, (_, location))| log.release(location));
        assert!(rewrite(&mut log, &mut history, true) > 0);
        check(&history);
    }
}

#[test]
fn damage_anywhere_in_a_record_hides_no_later_one_and_only_its_copy_replaces_it() {
    let (rng, (vfs, mut log, mut history)) = (&mut Rng::new(8), compressed_log(4 << 10));
    let keys = [("/a", 600), ("/b", 600), ("/c", 30), ("/d", 600)];
    let locations = keys.map(|(key, len)| put(&mut log, &mut history, key, &similar(rng, 0, len)));
    log.flush().unwrap();
    let path = dir().join(segment_name(0));
    let file = vfs.open(&path).unwrap();
    for (location, (key, _)) in locations.into_iter().zip(keys).skip(1) {
        let (revision, (tombstone, payload)) = log.read(location, own).unwrap();
        let wrong = [&payload[..payload.len() - 1], b"?"].concat();
        for (at, mask) in (location.offset.into()..location.end()).flat_map(|at| [(at, 1 << (at % 8)), (at, 0xff)]) {
            vfs.flip(&path, at, mask);
            let (mut intact, mut lost) = (0, Vec::new());
            let corruption = search_segment(file.as_ref(), |found| match found {
                Salvaged::Record(..) => intact += 1,
                Salvaged::Undecodable { revision, key, .. } => lost.push((revision, key.to_vec())),
            });
            assert_eq!((corruption.unwrap(), intact), (Some(location.offset.into()), 3), "{at} {mask}");
            assert!(mask == 0xff || lost == [(revision, key.into())], "{at}: {lost:?}");
            assert!(!log.substitute(location, Record { revision, tombstone, payload: &wrong }));
            assert!(log.substitute(location, Record { revision, tombstone, payload: &payload }));
            check_reads(&history, |location| log.read(location, own));
            vfs.flip(&path, at, mask);
        }
    }
}
