use super::*;

fn names() -> Names {
    Names::new("db".to_owned(), "db-1", "https://db-1.db-headless.ns.svc:2380").unwrap()
}

fn member(id: u64, pod: &str) -> Listed {
    let peer_urls = vec![format!("https://{pod}.db-headless.ns.svc:2380")];
    Listed { id, peer_urls, is_active: true, is_current: true, ..Listed::default() }
}

/// Returns the report of the leader `leader`. Each letter is a pod: `v` votes, `d` is down and `l` is a learner.
/// The disk of `h` hangs, and that of `f` is full.
fn cluster(pods: &str, leader: u64) -> Report {
    let describe = |(id, state)| {
        let is_up = state != 'd';
        let (is_learner, member) = (state == 'l', member(id, &format!("db-{id}")));
        let codes = match state {
            'h' => vec!["disk_stalled".to_owned()],
            'f' => vec!["disk_full".to_owned()],
            _ => Vec::new(),
        };
        Listed { is_learner, codes, is_active: is_up, is_current: is_up, is_disconnected: !is_up, ..member }
    };
    let members = (0..).zip(pods.chars()).map(describe).collect();
    Report { member_id: leader, has_quorum: true, members, ..Report::default() }
}

fn step(report: &Report, size: usize, replicas: Option<usize>) -> String {
    match shrink(&names(), report, size, replicas) {
        Some(Step::HandOver(id)) => format!("hand over to {id}"),
        Some(Step::Remove(member)) => format!("remove {}", member.id),
        None => "wait".to_owned(),
    }
}

#[test]
fn shrinking_keeps_the_quorum() {
    for (pods, leader, size, expected) in [
        ("vvv", 0, 3, "wait"),
        ("vvv", 0, 5, "wait"),
        ("vvv", 0, 0, "wait"),
        ("vvv", 0, 1, "remove 1"),
        ("vv", 0, 1, "remove 1"),
        ("vvd", 0, 1, "remove 2"),
        ("dvvvv", 4, 3, "hand over to 1"),
        ("dvvvv", 1, 3, "remove 3"),
        ("ddvvv", 2, 3, "wait"),
        ("dvv", 1, 1, "wait"),
        ("dvv", 1, 2, "wait"),
        ("vhv", 0, 2, "wait"),
        ("vfv", 0, 2, "wait"),
        ("vhf", 0, 2, "wait"),
        ("vvh", 0, 1, "remove 2"),
        ("fff", 0, 2, "remove 2"),
        ("hfvvv", 4, 3, "hand over to 2"),
        ("lvv", 1, 1, "wait"),
        ("vvvl", 0, 3, "remove 3"),
    ] {
        assert_eq!(step(&cluster(pods, leader), size, None), expected, "{pods} to {size}");
    }
    assert_eq!(step(&Report { has_quorum: false, ..cluster("vvv", 0) }, 1, None), "wait");
}

#[test]
fn only_the_releases_own_members_are_removed() {
    let mut report = cluster("v", 0);
    let elsewhere = Listed { peer_urls: vec!["https://db-7.elsewhere:2380".to_owned()], ..member(7, "") };
    report.members.extend([
        elsewhere,
        member(8, "db-replica-2"),
        Listed { is_learner: true, ..member(9, "db-replica-1") },
    ]);
    let steps = [None, Some(2), Some(1)].map(|replicas| step(&report, 1, replicas));
    assert_eq!(steps, ["wait", "wait", "remove 9"]);
}

#[test]
fn a_rollout_is_held_unless_it_waits_by_itself() {
    for (pods, (updated, outdated), expected) in [
        ("vvv", (3, None), None),
        ("vvd", (3, None), None),
        ("dvv", (3, None), Some(3)),
        ("vlv", (3, None), Some(3)),
        ("vdvvd", (5, None), Some(4)),
        // Pod 0 is terminating, but not because of a rollout.
        ("dvv", (2, None), Some(3)),
        // The rollout has deleted pod 1, and then created it again.
        ("vdv", (1, Some(1)), None),
        ("vdv", (2, Some(1)), None),
        // It has yet to replace a running pod above the one that is down.
        ("vdv", (0, Some(3)), Some(3)),
        ("dvv", (1, Some(2)), Some(3)),
        ("dvv", (2, Some(1)), Some(3)),
    ] {
        let set = StatefulSet { size: pods.len(), updated, outdated, partition: Some(0), ..StatefulSet::default() };
        let down = down(&names(), &cluster(pods, 0), set.size);
        assert_eq!(partition(&set, &down, true), expected, "{pods} with {updated} updated");
    }
    let stuck = StatefulSet { size: 3, updated: 2, outdated: Some(1), partition: Some(0), ..StatefulSet::default() };
    assert_eq!(partition(&stuck, &[1], false), Some(3));
    let failing = StatefulSet { updated: 1, outdated: Some(2), ..stuck };
    assert_eq!([true, false].map(|may_be_restarting| partition(&failing, &[2], may_be_restarting)), [None, Some(2)]);
    assert_eq!(partition(&StatefulSet { outdated: None, ..failing }, &[2], false), None);
}

#[test]
fn a_hold_returns_to_the_operators_partition() {
    let read = |strategy: Value, annotations: &Value| {
        let metadata = json!({"resourceVersion": "7", "annotations": annotations});
        StatefulSet::read(&json!({"metadata": metadata, "spec": {"replicas": 3, "updateStrategy": strategy}})).unwrap()
    };
    let rolling = |partition| json!({"type": "RollingUpdate", "rollingUpdate": {"partition": partition}});
    let canary = read(rolling(2), &Value::Null);
    assert_eq!([canary.hold_at(None), canary.hold_at(Some(1))], [None, None]);
    let hold = canary.hold_at(Some(3)).unwrap();
    let held = read(rolling(3), &hold["metadata"]["annotations"]);
    assert_eq!(held.hold_at(Some(3)), None);
    let expected = json!({
        "metadata": {"resourceVersion": "7", "annotations": {HELD: null}},
        "spec": {"updateStrategy": {"rollingUpdate": {"partition": 2}}},
    });
    assert_eq!(held.hold_at(None), Some(expected));
    assert_eq!(read(json!({"type": "OnDelete"}), &Value::Null).hold_at(Some(3)), None);
}

#[test]
fn a_member_stays_while_the_quorum_needs_it() {
    for (pods, size, stays) in [
        ("vvv", Some(3), false),
        ("vvv", None, false),
        ("vvd", None, true),
        ("vvvvd", Some(5), false),
        ("vvv", Some(1), true),
        ("vvvl", Some(3), false),
        ("lvd", Some(3), false),
        ("vv", Some(2), false),
        ("v", Some(1), false),
    ] {
        assert_eq!(reason_to_stay(&names(), &cluster(pods, 0), size).is_some(), stays, "{pods}");
    }
}

#[test]
fn a_read_replica_lists_the_voters_and_itself() {
    let list = names().initial_cluster(1, "db-replica-4");
    let domain = "db-headless.ns.svc:2380";
    assert_eq!(list, format!("db-0=https://db-0.{domain},db-replica-4=https://db-replica-4.{domain}"));
    assert_eq!(names().hosts(), "*.db-headless.ns.svc");
}

#[test]
fn a_hung_disk_holds_a_rollout_but_a_full_one_does_not() {
    assert_eq!(down(&names(), &cluster("fhv", 2), 3), [1]);
}
