//! Tests how a leader resumes a timeline or claims one.

use cetera_node::history::History;

use super::*;
use crate::archiver::review::PROBE_INTERVAL_MS;
use crate::layout;
use crate::records::{self, Cause, Head};
use crate::restore;
use crate::store::Faults;

/// Starts another cluster on a copy of the world's archive.
fn successor(world: &World, prepare: impl FnOnce(&Cluster)) -> Arc<World> {
    let cluster = Cluster::new();
    cluster.lock().now_ms = world.cluster.now_ms();
    prepare(&cluster);
    let next = World::with(cluster, world.store.fork(), Options::default());
    // The leader may first wait for its followers.
    (0..2).for_each(|_| next.settle());
    next
}

#[test]
fn a_new_leader_resumes_in_a_few_calls() {
    let world = World::running(Options { chunk_bytes: 1, ..Options::default() });
    world.write(50);
    world.settle();
    world.cluster.elect(2);
    assert!(world.archiver(2).is_due());
    let calls = world.store.calls();
    world.archiver(2).sync();
    // The timelines, two records, three for the head, the later chunks, the bases, four for the ownership, and then
    // a chunk and the head. Both follow a check of the identity, and one call looks for the note of a missing archive.
    assert_eq!(world.store.calls() - calls, 17);
    world.settle();
    world.assert_caught_up(0);
    assert_eq!((world.chunks().len(), world.catalog().bases.len()), (52, 1));
}

#[test]
fn a_new_leader_resumes_after_a_stale_missing_or_damaged_head() {
    type Change = fn(&mut Vec<u8>, &[u8]);
    let changes: [Change; 3] =
        [|head, stale| *head = stale.to_vec(), |head, _| head.clear(), |head, _| head.truncate(9)];
    for change in changes {
        let (world, path) = (World::running(Options::default()), layout::head(1));
        let stale = world.store.get(&path).unwrap();
        world.write(1);
        world.settle();
        world.store.damage(&path, |head| change(head, &stale));
        if world.store.get(&path).unwrap().is_empty() {
            world.delete(&path);
        }
        world.cluster.drop_log();
        world.cluster.elect(2);
        world.settle();
        world.assert_caught_up(0);
        assert_eq!((world.catalog().number, world.chunks().len(), world.catalog().bases.len()), (1, 3, 1));
    }
}

#[test]
fn a_damaged_last_chunk_proves_nothing() {
    let world = World::running(Options::default());
    world.store.damage(&world.chunks()[0].path, |data| data[20] ^= 1);
    world.delete("head.json");
    world.cluster.elect(2);
    (0..2).for_each(|_| world.settle());
    world.assert_caught_up(0);
    assert_eq!(world.catalog().number, 2);
}

#[test]
fn a_deposed_leader_does_not_take_its_successors_chunks_for_a_rollback() {
    for is_partitioned in [false, true] {
        let world = World::running(Options::default());
        world.cluster.elect(2);
        world.before("list timelines", move |world| {
            if is_partitioned {
                world.member(2).partition();
            }
            world.cluster.elect(3);
            world.write(3);
            world.archiver(3).sync();
        });
        world.archiver(2).sync();
        assert!(!world.archiver(2).status().archiving);
        world.member(2).lock().partitioned = None;
        world.settle();
        world.assert_caught_up(0);
        assert_eq!(world.catalog().number, 1);
    }
}

#[test]
fn a_log_that_does_not_continue_the_archive_starts_a_timeline() {
    let world = World::running(Options::default());
    world.write(3);
    world.settle();
    let logs: [fn(&Cluster); 3] = [
        |_behind| {},
        |same_term| (0..9).for_each(|_| _ = same_term.put("other", "")),
        |new_term| {
            new_term.elect(1);
            (0..9).for_each(|_| _ = new_term.put("other", ""));
        },
    ];
    for has_head in [true, false] {
        for log in logs {
            let next = successor(&world, log);
            next.assert_caught_up(0);
            assert_eq!((next.catalog().number, next.catalog().timeline.cause), (2, Cause::Rollback));
            assert!(world.store.paths().iter().all(|path| next.store.get(path) == world.store.get(path)));
        }
        if has_head {
            world.delete("head.json");
        }
    }
}

#[test]
fn a_base_ahead_of_the_log_reveals_a_rollback() {
    let world = World::new();
    world.archiver(1).sync();
    world.write(1);
    world.archiver(1).maintain();
    let next = successor(&world, |cluster| _ = cluster.put("other", ""));
    assert_eq!(next.catalog().timeline.cause, Cause::Rollback);
}

#[test]
fn a_new_history_claims_the_next_number() {
    let world = World::running(Options::default());
    let old = world.cluster.lock().history;
    for (history, cluster_id, cause) in [
        (History { id: 8, ..old }, 0xc1, Cause::Bootstrap),
        (History { origin: 999, id: 8, ..old }, 0xc2, Cause::Restore),
        (History { branch: 5, ..old }, 0xc1, Cause::ForceNewCluster),
    ] {
        let next = successor(&world, |cluster| {
            let mut shared = cluster.lock();
            (shared.history, shared.cluster_id) = (history, cluster_id);
        });
        next.assert_caught_up(0);
        assert_eq!((next.catalog().number, next.catalog().timeline.cause), (2, cause));
    }
}

#[test]
fn another_clusters_archive_is_refused() {
    let world = World::running(Options::default());
    let next = successor(&world, |cluster| cluster.lock().cluster_id = 0xc2);
    assert_eq!(next.store.paths(), world.store.paths());
    for id in 1..=3 {
        assert_eq!(next.failure(id), Some(FailureCause::Foreign));
        let [warning] = &next.warnings(id)[..] else { panic!("expected one warning") };
        let parts = ["cluster c1", "revision 2 at 2027-01-15T08:00:30Z", "cluster c2", "--backup-url"];
        assert!(parts.iter().all(|part| warning.contains(part)), "{warning}");
    }
}

#[test]
fn a_lost_or_raced_claim_creates_one_timeline() {
    let interruptions: [fn(&World); 2] = [
        |world| world.store.set_faults(Faults { lost_percent: 100, ..Faults::default() }),
        |world| {
            world.cluster.elect(2);
            world.archiver(2).sync();
        },
    ];
    for interrupt in interruptions {
        let world = World::new();
        world.before("create", interrupt);
        world.archiver(1).sync();
        world.store.set_faults(Faults::default());
        world.settle();
        world.assert_caught_up(0);
        assert_eq!(world.catalog().number, 1);
    }
}

#[test]
fn a_store_that_ignores_conditions_is_reported_once() {
    assert_eq!(World::running(Options::default()).warnings(1), [""; 0]);
    let world = World::new();
    world.store.set_faults(Faults { ignores_conditions: true, ..Faults::default() });
    world.settle();
    world.delete("");
    world.step(60_000);
    world.delete(layout::MISSING);
    world.settle();
    world.assert_caught_up(0);
    assert_eq!(world.warnings(1).iter().filter(|warning| warning.contains("ignores conditional writes")).count(), 1);
}

/// A store that ignores conditions lets a cluster replace the record of a timeline that another has begun to fill.
#[test]
fn objects_of_a_replaced_timeline_past_the_head_start_a_new_one() {
    for is_base in [false, true] {
        let world = World::running(Options::default());
        let (catalog, timeline_id) = (world.catalog(), records::Hex(1));
        let (path, data) = if is_base {
            let base = &catalog.bases[0];
            let manifest = records::Manifest { timeline_id, ..base.manifest.clone() };
            (layout::BaseName { index: 900, ..base.name }.path(1, layout::MANIFEST), records::encode(&manifest))
        } else {
            let header = crate::chunk::Header { timeline_id, first: 900, last: 900, ..Default::default() };
            let name = layout::ChunkName { first: 900, last: 900, ..catalog.chunks[0].0 };
            (name.path(1), crate::chunk::encode(None, &mut |_| Ok(header.clone())).unwrap().1)
        };
        world.store.put(&path, data).unwrap();
        world.step(PROBE_INTERVAL_MS);
        world.settle();
        assert_eq!(world.archiver(1).status().timeline, Some(2), "{path}");
        assert!(world.warnings(1).iter().any(|warning| warning.contains(&path)));
        let is_contested = || world.archiver(1).status().head.unwrap().contested;
        let latest = || restore::latest(&restore::Archive::load(&world.store).unwrap()).map(|end| end.index);
        assert_eq!(is_contested(), latest().is_err(), "{path}");
        world.step(3_600_000);
        world.settle();
        assert_eq!((is_contested(), latest().unwrap()), (false, world.cluster.index()), "{path}");
    }
}

#[test]
fn a_lost_record_leads_to_a_new_timeline_and_is_reported_as_a_gap() {
    // The number of a timeline whose objects remain is skipped.
    for (lost, number) in [("", 1), ("timelines/", 2)] {
        let world = World::running(Options::default());
        world.delete(lost);
        world.write(1);
        world.step(15_000);
        world.settle();
        assert_eq!(world.archiver(1).status().timeline, Some(number));
        world.delete(layout::MISSING);
        // An idle follower looks for a new timeline once a minute.
        world.step(60_000);
        world.assert_caught_up(0);
        assert!(world.archiver(2).status().head.unwrap().last_gap_ms.is_some());
        assert_eq!(world.catalog().number, number);
    }
}

#[test]
fn a_log_that_cannot_be_compared_starts_a_timeline() {
    let world = World::running(Options::default());
    // Like a second conversion of etcd's directory, this log is longer and remembers no term that the archive has.
    let next = successor(&world, |cluster| {
        (0..9).for_each(|_| _ = cluster.put("other", ""));
        (0..64).for_each(|_| cluster.elect(1));
    });
    next.assert_caught_up(0);
    assert_eq!(next.catalog().number, 2);
    let [warning] = &next.warnings(1)[..] else { panic!("expected one warning") };
    assert!(warning.contains("no member can prove"), "{warning}");
}

#[test]
fn a_term_without_requests_is_proven_by_the_terms_before_it() {
    let world = World::running(Options::default());
    world.cluster.elect(2);
    world.settle();
    let twin = successor(&world, |cluster| {
        cluster.put("other", "");
        cluster.elect(2);
        cluster.put("other", "");
    });
    assert_eq!(twin.catalog().number, 2);

    world.cluster.elect(3);
    world.write(2);
    world.settle();
    world.assert_caught_up(0);
    assert_eq!(world.catalog().number, 1);
}

#[test]
fn a_head_without_a_lineage_is_proven_by_an_earlier_chunk() {
    let world = World::running(Options::default());
    world.cluster.elect(2);
    world.settle();
    let mut head = world.catalog().head.unwrap();
    assert!(head.epoch.as_mut().unwrap().lineage.take().is_some());
    world.store.put(&layout::head(1), records::encode(&Head { encrypted: None, hash: None, ..head })).unwrap();
    let twin = successor(&world, |cluster| {
        cluster.put("other", "");
        cluster.elect(2);
    });
    assert_eq!(twin.catalog().number, 2);

    world.cluster.elect(3);
    world.write(2);
    world.settle();
    world.assert_caught_up(0);
    assert_eq!(world.catalog().number, 1);
}

/// Returns a copy of an idle cluster from [`World::running`] that uses the same store and has elected a leader.
fn copy_of(world: &World) -> Arc<World> {
    let copy = World::with(Cluster::new(), world.store.clone(), Options::default());
    copy.write(1);
    copy.cluster.lock().now_ms = world.cluster.now_ms();
    copy.cluster.elect(2);
    copy
}

fn timeline_of(world: &World) -> [Option<u32>; 3] {
    [1, 2, 3].map(|id| Some(world.archiver(id).status()).filter(|it| it.lag_entries == 0)?.timeline)
}

#[test]
fn a_cluster_and_its_copy_keep_separate_timelines() {
    let world = World::running(Options::default());
    let copy = copy_of(&world);
    for leader in [2, 3, 1] {
        for (cluster, key) in [(&copy, "copy"), (&world, "original")] {
            cluster.cluster.put(key, "");
            cluster.settle();
            cluster.cluster.elect(leader);
            cluster.settle();
        }
        assert_eq!((timeline_of(&copy), timeline_of(&world)), ([Some(1); 3], [Some(2); 3]));
    }
}

#[test]
fn a_restore_without_options_does_not_choose_between_a_cluster_and_its_copy() {
    // The original's timeline is a guest, or it has taken over while the copy could not reach the store.
    for silent_steps in [0, 60] {
        let world = World::running(Options::default());
        let copy = copy_of(&world);
        copy.write(1);
        copy.settle();
        (0..silent_steps).for_each(|_| world.step(1_000));
        (0..60).for_each(|_| [&world, &copy].into_iter().for_each(|cluster| cluster.step(1_000)));
        let archive = restore::Archive::load(&world.store).unwrap();
        assert_eq!(archive.catalogs[1].is_owner, silent_steps > 0);
        let error = restore::latest(&archive).unwrap_err().to_string();
        assert!(error.contains("its copy wrote timelines 1 and 2") && error.contains("--timeline 2:"), "{error}");
        for status in [&world, &copy].map(|cluster| cluster.archiver(1).status()) {
            assert!(!status.is_restorable() && status.head.unwrap().has_twin, "{silent_steps}");
        }
    }
}

#[test]
fn a_chunk_from_a_copy_ends_the_timeline() {
    let world = World::running(Options::default());
    let copy = copy_of(&world);
    copy.cluster.put("copy", "");
    // The copy uploads after the leader has checked the head, and its head is then overwritten.
    world.before("put 00000001/log", move |_| _ = copy.archiver(2).sync());
    world.write(3);
    world.settle();
    world.settle();
    assert!(world.warnings(1).iter().any(|warning| warning.contains("a copy of this cluster")));
    world.step(60_000);
    world.assert_caught_up(0);
    assert_eq!(world.catalog().number, 2);
}

#[test]
fn a_forced_cluster_that_is_older_than_the_archive_says_so() {
    let world = World::running(Options::default());
    let history = History { branch: 5, ..world.cluster.lock().history };
    for writes in [0, 1] {
        let next = successor(&world, |cluster| {
            (0..writes).for_each(|_| _ = cluster.put("key", format!("{:100}", cluster.index())));
            cluster.lock().history = history;
            cluster.elect(1);
            (0..9).for_each(|_| _ = cluster.put("other", ""));
        });
        let warning = next.warnings(1).into_iter().find(|warning| warning.contains("writes that this cluster lacks"));
        let is_ahead = next.catalog().timeline.start.unwrap().earlier[0].is_ahead;
        assert_eq!((warning.is_some(), is_ahead), (writes == 0, writes == 0));
        // This cluster has the higher revision, so the revisions alone would contradict the warning.
        assert!(warning.is_none_or(|warning| warning.contains("may not continue that timeline's log")));
    }
}

#[test]
fn an_abandoned_branch_does_not_hide_the_writes_that_a_forced_cluster_lacks() {
    let world = World::running(Options::default());
    let history = world.cluster.lock().history;
    let force = |branch| {
        successor(&world, |cluster| {
            cluster.lock().history = History { branch, ..history };
            cluster.elect(1);
        })
    };
    // The first branch stops before it can notice that the original cluster is still running.
    let abandoned = force(5);
    assert!(abandoned.catalog().head.is_some_and(|head| head.base.is_some() && !head.guest));
    world.write(3);
    world.settle();
    for path in [layout::timeline(2), layout::head(2)] {
        world.store.put(&path, abandoned.store.get(&path).unwrap()).unwrap();
    }
    assert!(force(6).catalog().timeline.start.unwrap().earlier[1].is_ahead);
}

#[test]
fn repeated_forcing_gives_up_the_original_writes_only_with_a_takeover() {
    let mut world = World::running(Options::default());
    world.write(3);
    world.settle();
    let (history, original) = (world.cluster.lock().history, world.catalog().timeline.id);
    // The original timeline is eventually too old to be among the recent ones.
    for number in 2..=13 {
        world = successor(&world, |cluster| {
            cluster.lock().history = History { branch: number, ..history };
            cluster.elect(1);
        });
        let earlier = world.catalog().timeline.start.unwrap().earlier;
        let is_ahead = earlier.iter().any(|it| it.timeline_id == original && it.is_ahead);
        let is_warned = world.warnings(1).iter().any(|it| it.contains("an earlier timeline reaches revision 5,"));
        assert_eq!((is_ahead, is_warned), (number <= 12, number <= 12), "timeline {number}");
        if number < 12 {
            world.delete(&layout::owner(world.catalog().number));
        }
    }
}

#[test]
fn repeated_forcing_of_a_current_member_reports_no_lost_writes() {
    let mut world = World::running(Options::default());
    for branch in 2..=12 {
        world.cluster.lock().history.branch = branch;
        world.cluster.elect(1);
        world = World::with(world.cluster.clone(), world.store.fork(), Options::default());
        world.write(1);
        (0..2).for_each(|_| world.settle());
        let earlier = world.catalog().timeline.start.unwrap().earlier;
        assert_eq!(earlier.iter().filter(|it| !it.is_ahead).count() as u64, branch - 1, "{earlier:?}");
        world.delete(&layout::owner(world.catalog().number));
    }
}

#[test]
fn a_member_that_is_cut_off_does_not_report_the_head_of_a_copy() {
    let world = World::running(Options::default());
    let (copy, before) = (copy_of(&world), world.archiver(3).status().head);
    world.member(3).partition();
    copy.write(1);
    copy.settle();
    world.archiver(3).sync();
    assert_eq!(world.archiver(3).status().head, before);
    assert_eq!(world.archiver(3).status().unproven_head.unwrap().mark.index, copy.cluster.index());
}

#[test]
fn followers_ignore_the_newer_timeline_of_an_idle_original() {
    let world = World::running(Options::default());
    let copy = copy_of(&world);
    copy.write(1);
    copy.settle();
    world.settle();
    copy.step(60_000);
    assert_eq!((timeline_of(&copy), timeline_of(&world)), ([Some(1); 3], [Some(2); 3]));
}

#[test]
fn a_base_from_a_copy_ends_the_timeline() {
    let world = World::running(Options::default());
    let copy = copy_of(&world);
    copy.write(1);
    let (timeline, label) = ((1, world.catalog().timeline.id), crate::base::Label::default());
    crate::base::write(&world.store, None, timeline, &copy.cluster.export(), label, &mut || Ok(())).unwrap();
    world.write(3);
    world.step(PROBE_INTERVAL_MS);
    assert!(world.warnings(1).iter().any(|warning| warning.contains("a copy of this cluster")));
    world.settle();
    world.step(60_000);
    world.assert_caught_up(0);
    assert_eq!(world.catalog().number, 2);
}

#[test]
fn a_base_from_a_copy_ends_the_timeline_even_if_it_is_not_the_newest() {
    let world = World::running(Options { base_interval_ms: 60_000, ..Options::default() });
    let copy = copy_of(&world);
    copy.write(1);
    world.write(3);
    world.step(60_000);
    world.settle();
    assert!(world.catalog().bases.last().unwrap().name.index > copy.cluster.index());
    let (timeline, label) = ((1, world.catalog().timeline.id), crate::base::Label::default());
    crate::base::write(&world.store, None, timeline, &copy.cluster.export(), label, &mut || Ok(())).unwrap();
    world.step(PROBE_INTERVAL_MS);
    assert!(world.warnings(1).iter().any(|warning| warning.contains("a copy of this cluster")));
}

/// A review is expensive, so a base that stays unusable must not cause one at every probe.
#[test]
fn an_unusable_later_base_is_reviewed_once() {
    let world = World::running(Options::default());
    let name = layout::BaseName { index: world.cluster.index(), id: 1 };
    world.store.put(&name.path(1, layout::MANIFEST), Bytes::from_static(b"damaged")).unwrap();
    world.step(PROBE_INTERVAL_MS);
    assert!(world.warnings(1).iter().any(|warning| warning.contains("ignoring an object")));
    world.before("0000000000000001/manifest.json", |_| panic!("the base was read again"));
    (0..3).for_each(|_| world.step(PROBE_INTERVAL_MS));
    world.hooked.hook.lock().unwrap().take();
    world.assert_caught_up(0);
}

#[test]
fn a_forced_cluster_cannot_rule_out_a_loss_without_its_log() {
    let world = World::running(Options::default());
    world.cluster.lock().history.branch = 5;
    world.cluster.elect(2);
    world.member(2).forget_log();
    world.settle();
    assert!(world.catalog().timeline.start.unwrap().earlier[0].is_ahead);
}

#[test]
fn a_timeline_that_was_given_up_is_not_resumed() {
    let world = World::running(Options::default());
    let copy = copy_of(&world);
    copy.cluster.put("copy", "");
    world.before("put 00000001/log", move |_| _ = copy.archiver(2).sync());
    world.write(3);
    (0..2).for_each(|_| world.settle());
    // The second timeline ends at a point that the restarted members do not have.
    let head = world.catalog().head.unwrap();
    let ahead = Head { mark: records::Mark { index: 99, ..head.mark }, ..head };
    world.store.put(&layout::head(2), records::encode(&ahead)).unwrap();
    let restarted = World::with(world.cluster.clone(), world.store.clone(), Options::default());
    restarted.cluster.elect(1);
    [2, 1].into_iter().for_each(|id| _ = restarted.archiver(id).sync());
    assert_eq!([2, 1].map(|id| restarted.archiver(id).status().timeline), [None, Some(3)]);
}
