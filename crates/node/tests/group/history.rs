//! Members of different histories keep their data and stay apart; members of one history always get its whole state.

use std::path::Path;

use cetera_node::Unarchived;
use cetera_node::auto::{ForceRequest, Report, Status, Survey};
use cetera_node::event::Event;
use cetera_node::history::{Conflict, History};
use cetera_proto::ceterapb::{Epoch, HistoryStamp, PeerMessage, peer_message::Body};
use cetera_proto::etcdserverpb as pb;
use cetera_proto::membershippb::{Attributes, ClusterMemberAttrSetRequest};
use cetera_proto::raftpb::ConfChangeType::{ConfChangeAddLearnerNode, ConfChangeAddNode};
use cetera_proto::raftpb::MessageType;
use cetera_storage::vfs::{MemoryVfs, Vfs as _, read_file, replace_file};

use crate::group::harness::{Cluster, TICK_MS, seconds};

/// Has each of these members publish itself, as a server does at startup, and writes `key`.
fn serve(cluster: &mut Cluster, members: &[usize], key: &str) {
    let leader = cluster.elect(None);
    for &at in members {
        let attributes = Attributes { name: format!("m{at}"), client_urls: vec![format!("http://m{at}")] };
        let request = ClusterMemberAttrSetRequest { member_id: at as u64 + 1, member_attributes: Some(attributes) };
        cluster.propose(
            at,
            pb::InternalRaftRequest { cluster_member_attr_set: Some(request.into()), ..Default::default() },
        );
    }
    cluster.put(leader, key, "written");
    cluster.tick(3);
    // The commit index becomes durable with the next entry.
    cluster.put(leader, "next", "written");
    cluster.tick(3);
    assert!(members.iter().all(|at| cluster.value(*at, key).is_some()), "{key} reaches {members:?}");
}

fn restored(keys: &[&str]) -> Cluster {
    let mut cluster = Cluster::new(keys.len());
    for (at, key) in keys.iter().enumerate() {
        cluster.restore(at, key);
        cluster.start(at);
    }
    cluster
}

/// Lets several rounds of state reports pass, during which no running member may be fenced.
fn run_unfenced(cluster: &mut Cluster) {
    for _ in 0..seconds(10) {
        cluster.tick(1);
        assert!((0..cluster.hosts.len()).all(|at| !cluster.is_up(at) || !cluster.published(at).fenced));
    }
}

fn keys(cluster: &Cluster, at: usize) -> Vec<&'static str> {
    ["a", "b", "old", "new"].into_iter().filter(|key| cluster.value(at, key).is_some()).collect()
}

fn isolated(cluster: &Cluster) -> Vec<usize> {
    (0..cluster.hosts.len()).filter(|at| cluster.published(*at).history.isolated).collect()
}

fn conflicts(cluster: &Cluster, at: usize) -> Vec<(u64, Conflict)> {
    cluster.published(at).history.conflicts.clone()
}

#[test]
fn initial_members_agree_on_one_history_and_keep_it() {
    let mut cluster = Cluster::new(3);
    cluster.crash(2);
    serve(&mut cluster, &[0, 1], "a");
    cluster.start(2);
    serve(&mut cluster, &[2], "b");
    let history = cluster.published(0).history.history;
    assert!(history.is_decided() && !history.is_legacy());
    cluster.restart();
    assert!((0..3).all(|at| cluster.published(at).history.history == history));
}

#[test]
fn joiners_receive_the_restored_state() {
    for upgraded in [false, true] {
        let mut cluster = restored(&["a"]);
        serve(&mut cluster, &[0], "b");
        if upgraded {
            cluster.forget_history(0);
            cluster.start(0);
        }
        for kind in [ConfChangeAddNode, ConfChangeAddLearnerNode] {
            let leader = cluster.elect(None);
            cluster.change(leader, kind, cluster.hosts.len(), false);
            cluster.tick(2);
            let joiner = cluster.join();
            run_unfenced(&mut cluster);
            assert_eq!(keys(&cluster, joiner), ["a", "b"]);
            assert_eq!(cluster.published(joiner).history.history.is_legacy(), upgraded);
        }
        cluster.assert_equal();
    }
}

#[test]
fn only_an_equal_state_is_confirmed_for_a_backup() {
    for differs in [false, true] {
        let mut cluster = restored(&["a"; 3]);
        (1..3).for_each(|at| cluster.crash(at));
        if differs {
            remove_restored_data(&cluster, 1);
        }
        cluster.start(1);
        cluster.step(0, vec![Event::Archived(Unarchived { after: 0, max_bytes: u64::MAX })]);
        cluster.elect(None);
        cluster.tick(seconds(6));
        let published = cluster.published(0);
        assert_eq!(published.confirmed_index, Some(if differs { 0 } else { published.applied_index }));
        assert_eq!(published.disputed, differs);
    }
}

#[test]
fn a_member_without_epochs_detects_a_later_term_at_an_applied_index() {
    let mut cluster = restored(&["a"; 3]);
    let published = cluster.published(0);
    assert_eq!(published.epoch, None);
    let applied = published.applied_index;
    for (first_index, expected) in [(applied + 1, vec![]), (applied, vec![(2, Conflict::Forked)])] {
        let epoch = Some(Epoch { term: 2, first_index, mark: 7 });
        let history = Some(HistoryStamp { id: 7, epoch, applied_index: first_index, ..HistoryStamp::default() });
        cluster.step(0, vec![Event::Peer(vec![PeerMessage { from: 2, to: 1, history, ..PeerMessage::default() }])]);
        assert_eq!(conflicts(&cluster, 0), expected);
    }
}

#[test]
fn a_repaired_member_sends_a_joiner_the_restored_state() {
    let mut cluster = restored(&["a"; 3]);
    cluster.crash(2);
    remove_restored_data(&cluster, 2);
    cluster.start(2);
    // The member retains its whole log for the archive.
    cluster.step(2, vec![Event::Archived(Unarchived { after: 0, max_bytes: u64::MAX })]);
    serve(&mut cluster, &[0, 1], "b");
    let leader = cluster.elect(None);
    cluster.change(leader, ConfChangeAddLearnerNode, 3, false);
    cluster.tick(seconds(20));
    assert_eq!(keys(&cluster, 2), ["a", "b"]);
    let leader = cluster.elect(None);
    cluster.transfer(leader, Some(2));
    cluster.tick(5);
    assert_eq!(cluster.leader(), Some(2));
    let joiner = cluster.join();
    run_unfenced(&mut cluster);
    assert_eq!([2, joiner].map(|at| cluster.published(at).repairs), [1, 0]);
    assert_eq!([2, joiner].map(|at| cluster.published(at).divergences), [1, 0]);
    assert_eq!(keys(&cluster, joiner), ["a", "b"]);
}

/// Leaves a stopped member with only its log, as release 0.1.0 left a joiner.
fn remove_restored_data(cluster: &Cluster, at: usize) {
    for dir in ["checkpoint", "log"] {
        for name in cluster.files(at, dir) {
            cluster.hosts[at].vfs.remove(&Path::new("/data/member").join(dir).join(name)).expect("a file");
        }
    }
}

/// Release 0.1.0 sent joiners only the log, so they lack the restored data and its compaction.
#[test]
fn a_lagging_member_with_the_only_copy_of_restored_data_fences_itself_instead_of_catching_up() {
    let mut cluster = Cluster::forgetful(3, 20, 0);
    for at in 0..3 {
        cluster.restore(at, "a");
        cluster.start(at);
    }
    serve(&mut cluster, &[0, 1, 2], "b");
    (0..3).for_each(|at| cluster.forget_history(at));
    for at in [1, 2] {
        remove_restored_data(&cluster, at);
        cluster.start(at);
    }
    let leader = cluster.elect(None);
    for _ in 0..100 {
        cluster.put(leader, "new", &"x".repeat(1 << 10));
        cluster.settle();
    }
    cluster.tick(seconds(3));
    assert_eq!(keys(&cluster, leader), ["b", "new"]);
    // They are upgraded only now, when their checkpoints no longer show how their state began.
    for at in [1, 2] {
        cluster.forget_history(at);
        cluster.start(at);
    }
    cluster.elect(None);

    cluster.start(0);
    cluster.tick(seconds(20));
    assert!(cluster.chunks > 0, "no snapshot was sent");
    assert_eq!((keys(&cluster, 0), cluster.published(0).fenced), (vec!["a", "b"], true));
    cluster.crash(0);
    cluster.start(0);
    cluster.tick(seconds(20));
    assert_eq!((keys(&cluster, 0), cluster.published(0).fenced), (vec!["a", "b"], true));
}

#[test]
fn empty_initial_members_do_not_outvote_a_restored_one() {
    let mut cluster = Cluster::new(3);
    cluster.restore(0, "a");
    cluster.start(0);
    run_unfenced(&mut cluster);
    assert_eq!((cluster.leader(), isolated(&cluster), keys(&cluster, 0)), (None, vec![0, 1, 2], vec!["a"]));
    assert!(cluster.published(0).withholds_state());
    assert_eq!([1, 2].map(|at| conflicts(&cluster, at)), [[(1, Conflict::Origin)]; 2]);

    for at in [1, 2] {
        cluster.restore(at, "a");
        cluster.start(at);
    }
    serve(&mut cluster, &[0, 1, 2], "b");
    assert_eq!((isolated(&cluster), conflicts(&cluster, 0)), (vec![], vec![]));
    assert!((0..3).all(|at| keys(&cluster, at) == ["a", "b"] && !cluster.published(at).withholds_state()));
}

#[test]
fn a_member_restored_from_another_snapshot_stays_apart() {
    let mut cluster = restored(&["a", "a", "b"]);
    serve(&mut cluster, &[0, 1], "new");
    run_unfenced(&mut cluster);
    assert_eq!((keys(&cluster, 0), keys(&cluster, 2)), (vec!["a", "new"], vec!["b"]));
    assert_eq!((isolated(&cluster), conflicts(&cluster, 0)), (vec![2], vec![(3, Conflict::Origin)]));
}

/// The old member may be running all along or return later, and may come from the same snapshot or an older release.
#[test]
fn an_old_member_does_not_undo_a_restore() {
    for (same_snapshot, returns_later, upgraded) in (0..8).map(|n| (n & 1 != 0, n & 2 != 0, n & 4 != 0)) {
        let mut cluster = if same_snapshot { restored(&["a"; 3]) } else { Cluster::new(3) };
        serve(&mut cluster, &[0, 1, 2], "old");
        let before = keys(&cluster, 2);
        if upgraded {
            cluster.forget_history(2)
        } else {
            cluster.crash(2)
        }
        if !returns_later {
            cluster.start(2);
        }
        for at in [0, 1] {
            cluster.restore(at, "a");
            cluster.start(at);
        }
        serve(&mut cluster, &[0, 1], "new");
        if returns_later {
            cluster.start(2);
        }
        run_unfenced(&mut cluster);
        assert_eq!((keys(&cluster, 0), keys(&cluster, 2), isolated(&cluster)), (vec!["a", "new"], before, vec![2]));
    }
}

#[test]
fn two_wiped_members_do_not_overwrite_the_survivor() {
    for returns_later in [false, true] {
        let mut cluster = Cluster::new(3);
        serve(&mut cluster, &[0, 1, 2], "old");
        cluster.crash(2);
        for at in [0, 1] {
            cluster.wipe(at);
            cluster.start(at);
        }
        if returns_later {
            serve(&mut cluster, &[0, 1], "new");
        }
        cluster.start(2);
        run_unfenced(&mut cluster);
        assert_eq!(keys(&cluster, 2), ["old"]);
        let (expected, conflict) =
            if returns_later { (vec![2], Conflict::Id) } else { (vec![0, 1, 2], Conflict::DataLost) };
        assert_eq!((isolated(&cluster), conflicts(&cluster, 0)), (expected, vec![(3, conflict)]));
    }
}

#[test]
fn a_wiped_member_does_not_adopt_the_history_from_a_follower_that_lags() {
    let mut cluster = Cluster::new(3);
    cluster.crash(2);
    serve(&mut cluster, &[0, 1], "a");
    let leader = cluster.elect(None);
    let follower = 1 - leader;
    cluster.start(2);
    cluster.tick(5);
    // The follower never learns that member 2 has started.
    cluster.link(leader, follower, false);
    serve(&mut cluster, &[2], "b");
    cluster.wipe(2);
    cluster.start(2);
    // The follower answers its greeting before the leader's first heartbeat arrives.
    cluster.tick_one(2);
    cluster.link(leader, 2, false);
    cluster.settle();
    assert!(!cluster.published(2).history.history.is_decided());
    cluster.link(leader, 2, true);
    // Nor may the follower win its vote later, which would lose the key "b".
    run_unfenced(&mut cluster);
    assert!(!cluster.published(2).history.history.is_decided());
    assert_eq!(conflicts(&cluster, 2), [(leader as u64 + 1, Conflict::DataLost)]);
}

#[test]
fn a_forced_member_ignores_the_members_it_removed() {
    let mut cluster = Cluster::new(3);
    serve(&mut cluster, &[0, 1, 2], "a");
    (0..3).for_each(|at| cluster.crash(at));
    cluster.force_new_cluster = true;
    cluster.start(0);
    cluster.force_new_cluster = false;
    serve(&mut cluster, &[0], "new");
    (1..3).for_each(|at| cluster.start(at));
    run_unfenced(&mut cluster);
    assert_eq!(conflicts(&cluster, 0), [(2, Conflict::Branch), (3, Conflict::Branch)]);
    assert_eq!((keys(&cluster, 0), keys(&cluster, 1)), (vec!["a", "new"], vec!["a"]));
}

#[test]
fn a_member_that_cannot_campaign_gives_up_a_leader_of_another_history() {
    let mut cluster = Cluster::new(1);
    serve(&mut cluster, &[0], "a");
    let learner = cluster.join();
    cluster.change(0, ConfChangeAddLearnerNode, learner, false);
    cluster.tick(seconds(3));
    cluster.isolate(learner, true);
    let history = Some(HistoryStamp { receiver_rejected: true, ..Default::default() });
    for expected in [(1, false), (0, true)] {
        cluster.step(learner, vec![Event::Peer(vec![PeerMessage { from: 1, to: 2, history, ..Default::default() }])]);
        cluster.tick(seconds(2));
        let published = cluster.published(learner);
        assert_eq!((published.leader, published.history.isolated), expected);
    }
}

/// After a cold backup, both sides of the fork usually continue in a term with the same number.
#[test]
fn a_majority_on_old_copies_does_not_overwrite_the_newer_member() {
    for (writes, knows_commit) in [(0, true), (20, true), (0, false)] {
        let mut cluster = Cluster::new(3);
        serve(&mut cluster, &[0, 1, 2], "a");
        (0..3).for_each(|at| cluster.crash(at));
        let copies: Vec<MemoryVfs> = cluster.hosts.iter().take(2).map(|host| host.vfs.crash(0)).collect();
        cluster.restart();
        if knows_commit {
            serve(&mut cluster, &[0, 1, 2], "old");
        } else {
            let leader = cluster.elect(None);
            cluster.put(leader, "old", "written");
            cluster.settle();
        }
        (0..3).for_each(|at| cluster.crash(at));
        for (at, copy) in copies.into_iter().enumerate() {
            cluster.hosts[at].vfs = copy;
            cluster.start(at);
        }
        serve(&mut cluster, &[0, 1], "new");
        for _ in 0..writes {
            cluster.put(0, "new", "again");
            cluster.settle();
        }
        cluster.start(2);
        let before = keys(&cluster, 2);
        assert_eq!(before.contains(&"old"), knows_commit);
        run_unfenced(&mut cluster);
        assert_eq!((keys(&cluster, 0), keys(&cluster, 2)), (vec!["a", "new"], before));
        assert_eq!(isolated(&cluster), [2]);
    }
}

#[test]
fn forks_that_begin_the_same_term_at_the_same_index_stay_apart() {
    let write_and_elect = |cluster: &mut Cluster, key| {
        let leader = cluster.elect(None);
        cluster.put(leader, key, "written");
        cluster.tick(3);
        cluster.transfer(leader, Some(usize::from(leader == 0)));
        cluster.tick(seconds(2));
        cluster.published(0).epoch.expect("an epoch")
    };
    let mut cluster = Cluster::new(3);
    serve(&mut cluster, &[0, 1, 2], "a");
    (0..3).for_each(|at| cluster.crash(at));
    let copies: Vec<MemoryVfs> = cluster.hosts.iter().take(2).map(|host| host.vfs.crash(0)).collect();
    cluster.restart();
    let original = write_and_elect(&mut cluster, "old");
    (0..3).for_each(|at| cluster.crash(at));
    for (at, copy) in copies.into_iter().enumerate() {
        cluster.hosts[at].vfs = copy;
        cluster.start(at);
    }
    assert_eq!(write_and_elect(&mut cluster, "new"), original);

    cluster.start(2);
    run_unfenced(&mut cluster);
    assert_eq!((keys(&cluster, 0), keys(&cluster, 2)), (vec!["a", "new"], vec!["a", "old"]));
    assert_eq!(isolated(&cluster), [2]);
}

#[test]
fn a_majority_on_live_copies_does_not_replace_the_last_write() {
    for stops_cleanly in [false, true] {
        let mut cluster = Cluster::new(3);
        serve(&mut cluster, &[0, 1, 2], "a");
        let copies: Vec<MemoryVfs> = cluster.hosts.iter().take(2).map(|host| host.vfs.crash(0)).collect();
        cluster.put(2, "old", "written");
        cluster.tick(1);
        (0..2).for_each(|at| cluster.crash(at));
        match stops_cleanly {
            true => cluster.step(2, vec![Event::Stop]),
            false => cluster.tick(seconds(1)),
        }
        cluster.crash(2);
        for (at, copy) in copies.into_iter().enumerate() {
            cluster.hosts[at].vfs = copy;
            cluster.start(at);
        }
        serve(&mut cluster, &[0, 1], "new");
        cluster.start(2);
        run_unfenced(&mut cluster);
        assert_eq!((keys(&cluster, 2), isolated(&cluster)), (vec!["a", "old"], vec![2]));
    }
}

#[test]
fn an_initial_member_downgraded_before_it_had_an_id_joins_the_legacy_history() {
    let mut cluster = restored(&["a"; 3]);
    let path = Path::new("/data/member/history");
    let undecided = read_file(&cluster.hosts[0].vfs, path).expect("readable").expect("a history file");
    serve(&mut cluster, &[0, 1, 2], "b");
    (0..3).for_each(|at| cluster.forget_history(at));
    replace_file(&cluster.hosts[0].vfs, Path::new("/data/member"), "history", &undecided).expect("written");
    (0..3).for_each(|at| cluster.start(at));
    serve(&mut cluster, &[0, 1, 2], "new");
}

#[test]
fn a_leftover_history_file_does_not_identify_a_new_log() {
    let mut cluster = restored(&["a"; 3]);
    serve(&mut cluster, &[0, 1, 2], "b");
    let member = Path::new("/data/member");
    let history = read_file(&cluster.hosts[0].vfs, &member.join("history")).expect("readable").expect("a history file");
    cluster.wipe(0);
    let vfs = &cluster.hosts[0].vfs;
    vfs.create_dir_all(member).expect("a directory");
    replace_file(vfs, member, "format", b"cetera 1\n").expect("written");
    replace_file(vfs, member, "history", &history).expect("written");
    cluster.start(0);
    run_unfenced(&mut cluster);
    assert_eq!((isolated(&cluster), keys(&cluster, 0)), (vec![0], vec![]));
}

#[test]
fn a_damaged_member_with_unapplied_entries_is_not_taken_for_a_fork() {
    let mut cluster = Cluster::with_checkpoints(3, 1 << 10);
    serve(&mut cluster, &[0, 1, 2], "a");
    let leader = cluster.elect(None);
    cluster.put(leader, "filler", &format!("precious{:02000}", 0));
    cluster.tick(3);
    let (next, corrupt) = ((leader + 1) % 3, (leader + 2) % 3);
    cluster.transfer(leader, Some(next));
    cluster.tick(3);
    for value in ["first", "second", "third"] {
        cluster.put(next, "b", value);
        cluster.settle();
    }
    cluster.crash(corrupt);
    cluster.rot(corrupt, "precious");
    cluster.start(corrupt);
    assert!(cluster.published(corrupt).fenced);
    cluster.tick(seconds(20));
    assert!(!cluster.published(corrupt).fenced && conflicts(&cluster, corrupt).is_empty());
    cluster.assert_equal();
}

#[test]
fn members_with_directories_from_before_histories_stay_one_cluster() {
    let mut cluster = Cluster::new(3);
    serve(&mut cluster, &[0, 1, 2], "a");
    (0..3).for_each(|at| cluster.forget_history(at));
    (0..3).for_each(|at| cluster.start(at));
    serve(&mut cluster, &[0, 1, 2], "b");
    run_unfenced(&mut cluster);
    assert!((0..3).all(|at| cluster.published(at).history.history.is_legacy() && conflicts(&cluster, at).is_empty()));
}

#[test]
fn wiped_members_stay_empty_beside_a_forced_one_and_cannot_supersede_it() {
    let mut cluster = Cluster::new(3);
    serve(&mut cluster, &[0, 1, 2], "old");
    for at in 1..3 {
        cluster.wipe(at);
        cluster.start(at);
    }
    cluster.tick(seconds(3));
    cluster.crash(0);
    cluster.force_new_cluster = true;
    cluster.start(0);
    cluster.tick(seconds(10));
    assert!((1..3).all(|at| !cluster.published(at).history.history.is_decided()));

    let forced = cluster.published(0);
    let History { origin, id, branch } = forced.history.history;
    let epoch = Some(Epoch { term: 2, first_index: 4, mark: 7 });
    let history = Some(HistoryStamp { origin, id, branch, epoch, applied_index: 9, ..HistoryStamp::default() });
    cluster.step(0, vec![Event::Peer(vec![PeerMessage { from: 2, to: 1, history, ..PeerMessage::default() }])]);
    assert!(conflicts(&cluster, 0).contains(&(2, Conflict::Forked)));
    serve(&mut cluster, &[0], "new");
}

#[test]
fn a_lagging_follower_and_its_reverted_leader_report_that_they_wait_for_newer_data() {
    let mut cluster = Cluster::new(3);
    serve(&mut cluster, &[0, 1, 2], "old");
    let leader = cluster.elect(None);
    let (current, lagging) = ((leader + 1) % 3, (leader + 2) % 3);
    let copy = cluster.hosts[leader].vfs.crash(0);
    cluster.put(leader, "a", "written");
    cluster.tick(3);

    // The lagging follower learns of the next entry from a heartbeat, but does not receive it.
    cluster.isolate(lagging, true);
    cluster.put(leader, "new", "written");
    cluster.tick(1);
    cluster.now_ms += TICK_MS;
    cluster.tick_one(leader);
    let mut heartbeats = cluster.take_messages(lagging);
    heartbeats.retain(|it| matches!(&it.body, Some(Body::Raft(it)) if it.r#type() == MessageType::MsgHeartbeat));
    cluster.step(lagging, vec![Event::Peer(heartbeats)]);
    cluster.crash(current);
    cluster.crash(leader);
    cluster.queue.clear();
    cluster.isolate(lagging, false);

    cluster.hosts[leader].vfs = copy;
    cluster.start(leader);
    cluster.tick(seconds(10));
    assert_eq!(cluster.published(lagging).leader, 0);
    let reports = [leader, lagging].map(|at| {
        let mut report = Report { is_forcing: true, ..cluster.node(at).report() };
        report.members[current].is_disconnected = true;
        report
    });
    let mut survey = Survey::default();
    reports.iter().for_each(|it| survey.insert(it.peer_urls[0].clone(), Ok(it.clone())));
    for own in &reports {
        let status = Status::of(own, &survey);
        assert!(status.summary.contains("lack a committed write"), "{status:?}");
        assert!(status.details.concat().contains(&format!("continue from m{lagging}")), "{status:?}");
    }
    assert!(matches!(ForceRequest::of(&reports[0], &survey), ForceRequest::Ignore(_)));
    assert_eq!(ForceRequest::of(&reports[1], &survey), ForceRequest::Apply);

    cluster.start(current);
    cluster.tick(seconds(10));
    assert!(isolated(&cluster).is_empty());
    assert!((0..3).all(|at| keys(&cluster, at) == ["a", "old", "new"]));
}
