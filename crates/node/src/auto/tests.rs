//! Tests the decisions that the simulator's `--auto` mode does not reach.

use std::sync::Arc;

use cetera_proto::etcdserverpb::InternalRaftRequest;
use cetera_proto::membershippb::{Attributes, ClusterMemberAttrSetRequest};
use cetera_raft::{Entry, EntryKind};
use cetera_rng::member_id::{automatic_id, replica_id};
use cetera_state::member::{Member, Membership};
use cetera_state::version::KNOWN_FEATURE_LEVEL;
use cetera_state::{EMPTY_ORIGIN, State, StateLimits};
use cetera_storage::revlog::{RevLog, RevLogOptions};
use cetera_storage::vfs::{MemoryVfs, Vfs as _};
use prost::Message as _;

use super::action::Action;
use super::admission::Admission;
use super::learners::Attendance;
use super::pending::pending_urls;
use super::*;
use crate::conditions::{Condition, Finding};
use crate::history::{History, HistoryFile, Peers};
use crate::published::MemberProgress;

const CLUSTER: u64 = 0xc1;
const POLICY: Policy = Policy {
    is_auto: true,
    token: 7,
    verifies_peers: false,
    max_learners: 1,
    encrypts_clients: false,
    verifies_clients: false,
    peer_exposure: Exposure::TlsOnly,
    client_exposure: Exposure::Host,
};

fn member(id: u64) -> Member {
    Member { id, name: format!("m{id}"), peer_urls: vec![format!("http://m{id}")], ..Member::default() }
}

/// Returns the report of a member of the cluster of members 1 to 3.
fn report(id: u64, leader: u64) -> Report {
    let Member { name, peer_urls, .. } = member(id);
    let members = (1..=3).map(|id| Listed::of(&member(id))).collect();
    let own = Report { name, peer_urls, member_id: id, members, leader, has_quorum: id == leader, ..Report::default() };
    Report { cluster_id: CLUSTER, origin: EMPTY_ORIGIN, history_id: 5, last_index: 9, ..own }
}

fn survey(reports: &[Report]) -> Survey {
    let mut survey = Survey::default();
    reports.iter().for_each(|report| survey.insert(report.peer_urls[0].clone(), Ok(report.clone())));
    survey
}

fn request(name: &str, url: &str) -> Report {
    let own = Report { name: name.into(), peer_urls: vec![url.into()], may_displace: true, ..Report::default() };
    let own = Report { compression: Some(CompressionReport::default()), ..own };
    Report { phase: Phase::Empty.into(), member_id: automatic_id(0), joins: CLUSTER, token: POLICY.token, ..own }
}

fn empty_state() -> State {
    let vfs = Arc::new(MemoryVfs::new());
    vfs.create_dir_all("/log".as_ref()).unwrap();
    let log = RevLog::create(vfs, "/log".as_ref(), RevLogOptions::default()).unwrap();
    State::create(cetera_mvcc::Store::create(log), StateLimits::default())
}

/// The view of a leader that has long been without contact to `learner`.
struct Leader(Membership, [MemberProgress; 1], Attendance);

impl Leader {
    fn new(learner: Member) -> Leader {
        let (mut state, member) = (empty_state(), learner.id);
        let addition = Action::Add(Member { is_learner: true, ..learner }).entry(1).unwrap();
        state.apply_conf_change(1, 1, &addition, &[]).unwrap().result.unwrap();
        let progress = [MemberProgress { member, matched: 0, is_active: false, is_learner: true, in_snapshot: false }];
        let mut attendance = Attendance::default();
        (0..100).for_each(|_| attendance.sample(&progress, 1, |_| false));
        Leader(state.membership().clone(), progress, attendance)
    }

    #[track_caller]
    fn assert_decides(&self, policy: Policy, is_auth_enabled: bool, applicant: &Report, expected: &str) {
        let found = self.decide(policy, is_auth_enabled, &[], applicant);
        assert!(found.contains(expected), "{applicant:?} with {policy:?}: {found}");
    }

    fn decide(&self, policy: Policy, is_auth_enabled: bool, voters: &[Report], applicant: &Report) -> String {
        let Leader(membership, progress, attendance) = self;
        let admission = Admission {
            cluster_id: CLUSTER,
            policy,
            is_auth_enabled,
            feature_level: KNOWN_FEATURE_LEVEL,
            membership,
            progress,
            attendance,
            voters,
        };
        format!("{:?}", admission.next_action(applicant))
    }
}

#[test]
fn a_release_that_could_not_apply_the_log_is_refused() {
    let older = Report { compression: None, ..request("m2", "http://m2") };
    Leader::new(member(2)).assert_decides(POLICY, false, &older, "Upgrade the member");
}

#[test]
fn only_a_new_url_needs_trust() {
    let (leader, verified) = (Leader::new(member(2)), Policy { verifies_peers: true, ..POLICY });
    for (policy, is_auth_enabled, name, url, expected) in [
        (POLICY, false, "new", "http://new", "Add("),
        (Policy { token: 8, ..POLICY }, false, "new", "http://new", "token differs"),
        (Policy { is_auto: false, ..POLICY }, false, "new", "http://new", "does not admit"),
        (POLICY, true, "new", "https://new", "verified peer"),
        (POLICY, true, "m2", "https://new", "verified peer"),
        (verified, true, "new", "http://new", "verified peer"),
        (verified, true, "new", "https://new", "Add("),
        (Policy::default(), true, "m2", "http://m2", "Add("),
        (POLICY, false, "new", "http://m2", "belongs to the member m2"),
    ] {
        leader.assert_decides(policy, is_auth_enabled, &request(name, url), expected);
    }
}

#[test]
fn a_read_replica_replaces_only_a_replica_or_an_unused_learner() {
    let replica = |name, url| Report { member_id: replica_id(0), ..request(name, url) };
    let (started, unused) = (member(2), Member { name: String::new(), ..member(2) });
    let other_replica = Member { id: replica_id(u64::MAX), ..member(2) };
    for (listed, is_auth_enabled, applicant, expected) in [
        (&started, false, replica("new", "http://new"), "Add("),
        (&started, true, replica("new", "http://new"), "admit the URL"),
        (&started, false, replica("m2", "http://m2"), "Remove --read-replica"),
        (&unused, true, replica("m2", "http://m2"), "/pending-"),
        (&other_replica, true, replica("m2", "http://m2"), "/pending-"),
        (&other_replica, false, request("m2", "http://m2"), "Add --read-replica"),
    ] {
        Leader::new(listed.clone()).assert_decides(POLICY, is_auth_enabled, &applicant, expected);
    }
}

#[test]
fn a_read_replica_never_bootstraps_or_joins_during_a_migration() {
    let decide = |survey: &Survey| {
        let (members, own, token) = ((1..=4).map(member).collect(), member(4), 0);
        let (may_bootstrap, was_removed, is_replica) = (true, false, true);
        let plan = Plan { members, own, cluster_id: 0, token, may_bootstrap, was_removed, election_ms: 1, is_replica };
        let mut applicant = Applicant::new(plan, 1, 0);
        format!("{:?} {}", applicant.decide(survey, 9), applicant.report().problem)
    };
    let mut etcd = Survey::default();
    etcd.insert("http://m1".to_owned(), Err(Silence::Etcd));
    for (survey, expected) in [
        (Survey::default(), "Wait It is a read replica"),
        (etcd, "Wait A read replica cannot join"),
        (survey(&[Report { is_migrating: true, ..report(1, 1) }]), "Wait A read replica cannot join"),
        (survey(&[report(1, 1)]), "Join("),
    ] {
        assert!(decide(&survey).starts_with(expected), "{}", decide(&survey));
    }
}

#[test]
fn an_applicant_needs_the_protection_that_the_voters_have() {
    let (mut leader, mut state) = (Leader::new(member(2)), empty_state());
    let secure = vec!["https://m1".to_owned()];
    let voter = Member { peer_urls: secure.clone(), client_urls: secure, ..member(1) };
    let context = cetera_state::member::write_member(&voter).into();
    let addition = cetera_proto::raftpb::ConfChange { node_id: 1, context, ..Default::default() };
    state.apply_conf_change(1, 1, &addition, &[]).unwrap().result.unwrap();
    let learner = Action::Add(Member { is_learner: true, ..member(2) }).entry(2).unwrap();
    state.apply_conf_change(2, 1, &learner, &[]).unwrap().result.unwrap();
    leader.0 = state.membership().clone();
    let (strict, no) = (Policy { verifies_peers: true, verifies_clients: true, ..POLICY }, Some(false));
    let new = || request("new", "https://new");
    for (policy, applicant, expected) in [
        (POLICY, request("new", "http://new"), "peer URL does not use TLS"),
        (strict, Report { verifies_peers: no, ..new() }, "peer certificates"),
        (POLICY, Report { encrypts_clients: no, ..new() }, "client URL does not use TLS"),
        (strict, Report { verifies_clients: no, ..new() }, "client certificates"),
        (POLICY, Report { verifies_peers: no, verifies_clients: no, ..new() }, "Add("),
        (POLICY, Report { peer_exposure: Exposure::Host.into(), ..new() }, "listens for peers"),
        (POLICY, Report { client_exposure: Exposure::Network.into(), ..new() }, "listens for clients"),
        (POLICY, Report { client_exposure: Exposure::Host.into(), ..new() }, "Add("),
        (strict, request("m2", "http://m2"), "Add("),
        (strict, new(), "Add("),
    ] {
        leader.assert_decides(policy, false, &applicant, expected);
    }

    // A weak leader does not lower the standard of half the voters.
    let described = |policy: Policy, mut report| {
        policy.describe(&mut report);
        report
    };
    let strong = Policy { encrypts_clients: true, ..strict };
    for (weak, refusal) in [
        (Policy { verifies_peers: false, ..strong }, "peer certificates"),
        (Policy { verifies_clients: false, ..strong }, "client certificates"),
        (Policy { peer_exposure: Exposure::Network, ..strong }, "listens for peers"),
        (Policy { client_exposure: Exposure::Network, ..strong }, "listens for clients"),
    ] {
        for (voters, expected) in
            [(&[strong][..], refusal), (&[strong, strong, weak], refusal), (&[strong, weak], "Add(")]
        {
            let voters: Vec<_> = voters.iter().map(|&policy| described(policy, Report::default())).collect();
            let found = leader.decide(weak, false, &voters, &described(weak, new()));
            assert!(found.contains(expected), "{voters:?}: {found}");
        }
    }
}

#[test]
fn an_empty_cluster_starts_only_with_equally_protected_members() {
    let start = |id: u64, encrypts_clients: bool| {
        let (members, own) = ((1..=2).map(member).collect(), member(id));
        let plan = Plan {
            members,
            own,
            cluster_id: CLUSTER,
            token: 0,
            may_bootstrap: true,
            was_removed: false,
            election_ms: 1,
            is_replica: false,
        };
        let mut applicant = Applicant::new(plan, id, 0);
        applicant.describe(Policy { encrypts_clients, ..POLICY });
        applicant
    };
    for (origin, encrypts_clients, starts) in
        [(EMPTY_ORIGIN, true, true), (EMPTY_ORIGIN, false, false), (9, false, true)]
    {
        let mut applicants = [start(1, true), start(2, encrypts_clients)];
        applicants.iter_mut().for_each(|applicant| applicant.prepared(Ok(origin), 0));
        let survey = survey(&applicants.each_ref().map(|applicant| applicant.report().clone()));
        for applicant in &mut applicants {
            assert_eq!(applicant.decide(&survey, 10) == Step::Bootstrap, starts, "{}", applicant.report().problem);
            assert_eq!(applicant.report().problem.contains("m2 would protect the data less than m1"), !starts);
        }
    }
}

#[test]
fn a_pending_learner_keeps_its_url() {
    // The second one succeeds a learner that an operator added.
    for (id, is_abandoned) in [(automatic_id(0), true), (automatic_id(0) ^ 1, false)] {
        let leader = Leader::new(Member { id, peer_urls: pending_urls(id, &member(2).peer_urls), ..member(2) });
        leader.assert_decides(POLICY, true, &request("m2", "http://m2"), "Update(");
        leader.assert_decides(POLICY, true, &request("m2", "http://new"), "Another process");
        assert_eq!(leader.2.next_action(&leader.0.list(), false, |_| true), is_abandoned.then_some(Action::Remove(id)));
        assert_eq!(leader.2.next_action(&leader.0.list(), true, |_| true), None);
    }
}

#[test]
fn only_one_process_gets_the_id_of_an_operators_learner() {
    let applicant = request("m2", "http://m2");
    let (this, other) = (Some(applicant.member_id), Some(1));
    for (name, claimant, expected) in [
        ("", None, "Claim"),
        ("", this, "Claim"),
        ("m2", this, "Accepted"),
        ("m2", other, "Add("),
        ("m2", None, "Add("),
    ] {
        let mut leader = Leader::new(Member { name: name.into(), ..member(2) });
        if let Some(applicant) = claimant {
            leader.2.proposed(&Action::Claim { learner: 2, applicant, name: String::new() });
        }
        leader.assert_decides(POLICY, false, &applicant, expected);
    }
}

#[test]
fn an_unapplied_claim_does_not_show_that_the_learner_had_data() {
    for (client_urls, had_data) in [(Vec::new(), false), (vec!["http://m2".to_owned()], true)] {
        let member_attributes = Some(Attributes { name: "m2".into(), client_urls });
        let naming = ClusterMemberAttrSetRequest { member_id: 2, member_attributes };
        let request = InternalRaftRequest { cluster_member_attr_set: Some(naming.into()), ..Default::default() };
        let entry = Entry::new(1, 2, EntryKind::Normal, request.encode_to_vec().into());
        let (file, state) = (HistoryFile::new(Arc::new(MemoryVfs::new()), "/".as_ref()), empty_state());
        assert_eq!(Peers::new(History::default(), file, &state, &[entry]).stamp(2, &state).receiver_started, had_data);
    }
}

#[test]
fn an_applicant_joins_only_an_unambiguous_cluster() {
    for (peers, expected) in [
        ([report(1, 1), report(2, 1)], "Join(\"http://m1\")"),
        ([report(1, 1), Report { history_id: 6, ..report(2, 0) }], "Join(\"http://m1\")"),
        ([report(1, 1), Report { history_id: 6, ..report(2, 2) }], "different clusters"),
        ([report(1, 1), Report { cluster_id: 0xc2, ..report(2, 2) }], "different clusters"),
        ([Report { is_migrating: true, ..report(1, 1) }, report(2, 1)], "migration"),
    ] {
        let (members, own, may_bootstrap, was_removed) = ((1..=3).map(member).collect(), member(3), true, false);
        let plan = Plan {
            members,
            own,
            cluster_id: CLUSTER,
            token: 0,
            may_bootstrap,
            was_removed,
            election_ms: 1,
            is_replica: false,
        };
        let mut applicant = Applicant::new(plan, 1, 0);
        let found = format!("{:?} {}", applicant.decide(&survey(&peers), 10), applicant.report().problem);
        assert!(found.contains(expected), "{peers:?}: {found}");
    }
}

#[test]
fn only_the_own_cluster_sets_data_aside() {
    let (own, remover) = (report(3, 0), Report { removed: vec![3], ..report(1, 1) });
    for (other, expected) in [
        (remover.clone(), "SetAside"),
        (Report { has_quorum: false, ..remover.clone() }, "Stay"),
        (Report { history_id: 6, ..remover.clone() }, "Foreign"),
        (Report { cluster_id: 0xc2, ..remover.clone() }, "Foreign"),
        (Report { cluster_id: 0xc2, members: Vec::new(), ..remover }, "Stay"),
    ] {
        let found = format!("{:?}", review(&own, &own.peer_urls, &survey(&[other])));
        assert!(found.starts_with(expected), "{found} instead of {expected}");
    }
    let electing = [1, 2].map(|id| Report { cluster_id: 0xc2, ..report(id, 0) });
    assert!(matches!(review(&own, &own.peer_urls, &survey(&electing)), Verdict::Foreign(_)));
    assert_eq!(review(&own, &own.peer_urls, &survey(&electing[..1])), Verdict::Stay);
    assert!(check_identity(&own, &member(2).peer_urls).is_err());
}

#[test]
fn another_scheme_is_not_blamed_on_the_volume() {
    let error = |url: &str| check_identity(&report(1, 0), &[url.to_owned()]).unwrap_err();
    assert!(error("https://m1").contains("only the scheme differs"));
    assert!(error("https://m2").contains("Mount the right volume"));
}

#[test]
fn a_member_whose_disk_is_full_gets_no_quota_forecast() {
    for (is_full, seconds_left, expected) in [(false, Some(400), 1), (true, Some(400), 0), (true, None, 1)] {
        let warnings = vec![Warning { topic: Topic::Quota.into(), seconds_left, ..Warning::default() }];
        let findings = is_full.then(|| Finding::about(Condition::DiskFull, "m1", 1)).into_iter().collect();
        assert_eq!(notices::warnings(&[&Report { warnings, findings, ..report(1, 1) }]).len(), expected);
    }
}

#[test]
fn a_member_without_its_directory_keeps_the_newest_copy() {
    let own = Report { is_lost: true, needs_replacement: true, applied_index: Some(9), ..report(3, 0) };
    let verdict = |own: &Report, applied: [u64; 2]| {
        let others = [1, 2].map(|id| Report { applied_index: Some(applied[id as usize - 1]), ..report(id, 1) });
        review(own, &own.peer_urls, &survey(&others))
    };
    assert_eq!(verdict(&own, [8, 8]), Verdict::Stay);
    assert_eq!(verdict(&own, [9, 8]), Verdict::SetAside);
    assert_eq!(verdict(&Report { is_fenced: true, ..own }, [8, 8]), Verdict::SetAside, "its data may be wrong");
}

#[test]
fn a_member_is_ready_once_the_cluster_can_lose_another() {
    // The third column says whether the leader is in contact with the members that this one cannot reach.
    for (others, connected, are_active, is_auto, waited_ms, expected) in [
        (0, 0, Ok(true), true, 0, true),
        (2, 2, Ok(true), true, 0, true),
        (2, 1, Ok(true), true, 60_000, false),
        (2, 1, Ok(true), false, 0, false),
        (2, 1, Ok(false), true, 29_999, false),
        (2, 1, Ok(false), true, 30_000, true),
        (2, 1, Ok(false), false, 0, true),
        (2, 1, Err(Silence::Etcd), false, 0, true),
        (2, 1, Err(Silence::Unreachable), false, 0, false),
        (3, 2, Ok(true), true, 0, false),
        (4, 2, Ok(true), true, 0, false),
        (4, 3, Ok(true), true, 0, true),
    ] {
        let voters = (1..=others).map(|id| Listed { id, is_active: are_active == Ok(true), ..Listed::default() });
        let members = voters.chain([Listed { id: 9, is_learner: true, ..Listed::default() }]).collect();
        let leader = Report { members, ..Report::default() };
        let response = are_active.map(|_| &leader);
        let found = is_safe_to_be_ready(&leader.members, |id| id <= connected, response, is_auto, waited_ms);
        assert_eq!(found, expected, "{connected} of {others}, {are_active:?}, auto {is_auto}, {waited_ms} ms");
    }
}

#[test]
fn a_running_member_stays_out_unless_it_was_a_silent_learner() {
    for (has_leader, is_voter, removed_ms, stays_out) in
        [(true, true, 60_000, true), (true, false, 1_000, true), (true, false, 60_000, false), (false, true, 0, false)]
    {
        let mut removal = Removal::default();
        removal.observe(has_leader, is_voter, false, 1_000, 0);
        removal.observe(false, is_voter, true, 1_000, removed_ms);
        assert_eq!(removal.is_deliberate(), stays_out, "{removal:?}");
    }
}

#[test]
fn of_the_members_that_are_asked_to_force_only_the_best_one_does() {
    let asked = |id, last_index| {
        let mut report = Report { is_forcing: true, last_index, ..report(id, 0) };
        report.members.extend([4, 5].map(|id| Listed { is_disconnected: true, ..Listed::of(&member(id)) }));
        report.members[2].is_disconnected = true;
        report
    };
    let decide = |reports: &[Report; 2]| reports.each_ref().map(|own| ForceRequest::of(own, &survey(reports)));
    assert!(matches!(decide(&[asked(1, 9), asked(2, 8)]), [ForceRequest::Apply, ForceRequest::Ignore(_)]));
    assert!(matches!(decide(&[asked(1, 9), asked(2, 9)]), [ForceRequest::Ignore(_), ForceRequest::Apply]));
    // An operator who chooses one member gets that member.
    assert_eq!(decide(&[asked(1, 8), Report { is_forcing: false, ..asked(2, 9) }])[0], ForceRequest::Apply);
    let forced = Report { leader: 2, branch: 1, ..asked(2, 9) };
    assert!(matches!(decide(&[asked(1, 9), forced])[0], ForceRequest::Ignore(_)));
    let damaged = Report { is_fenced: true, is_stopped: true, ..asked(2, 8) };
    assert!(matches!(decide(&[asked(1, 9), damaged]), [ForceRequest::Ignore(_), ForceRequest::Ignore(_)]));
    // Two of three voters run, but the damaged one may not vote.
    let pair = |is_fenced| [Report { is_forcing: true, ..report(1, 0) }, Report { is_fenced, ..report(2, 0) }];
    assert_eq!(decide(&pair(false))[0], ForceRequest::Wait);
    assert!(matches!(decide(&pair(true))[0], ForceRequest::Ignore(_)));
}

#[test]
fn of_two_followers_that_cannot_reach_each_other_one_is_cut_off() {
    let mut leader = report(1, 1);
    leader.members.iter_mut().for_each(|member| member.is_active = true);
    assert_eq!([2, 3].map(|id| is_cut_off(id, |other| other == 1, &leader)), [false, true]);
    // A stopped member is unready already.
    leader.members[1].is_active = false;
    assert!(!is_cut_off(3, |other| other == 1, &leader));
}

#[test]
fn the_advice_recommends_the_newest_copy() {
    let holder = |id, last_index| {
        let (applied_term, applied_index) = (Some(3), Some(last_index));
        Report { last_term: 3, last_index, applied_term, applied_index, revision: last_index as i64, ..report(id, 0) }
    };
    let lost = |id, last_index| Report { is_lost: true, ..holder(id, last_index) };
    let empty = |backup| Report { has_backup: Some(true), backup, ..request("m3", "http://m3") };
    let end = |term, index| BackupEnd::of(&report(1, 0), term, index, index as i64);
    // The entries after the fifth have left the revision unchanged.
    let applied = |index, it: Report| Report { revision: 5, applied_index: Some(index), ..it };
    let mut with_replica = holder(1, 9);
    with_replica.members.push(Listed { id: replica_id(4), is_learner: true, ..Listed::of(&member(4)) });
    for (one, other, text) in [
        (holder(1, 9), empty(Some(end(3, 10))), "first stop m1"),
        (Report { last_index: 20, ..holder(1, 9) }, empty(Some(end(4, 10))), "restore the continuous backup"),
        (holder(1, 9), empty(Some(end(3, 8))), "continue from m1"),
        (holder(1, 9), empty(Some(BackupEnd::default())), "continue from m1"),
        (holder(1, 9), empty(Some(BackupEnd { cluster_id: 2, ..end(3, 10) })), "different histories"),
        (holder(1, 9), empty(None), "`cetera backup list`"),
        (with_replica, holder(2, 8), "The read replica m4 may have newer data"),
        (lost(1, 9), lost(2, 8), "`etcdctl snapshot save` against m1"),
        (lost(1, 9), holder(2, 8), "`etcdctl snapshot save` against m1"),
        (lost(1, 9), holder(2, 9), "continue from m2"),
        (lost(1, 9), Report { history_id: 6, ..holder(2, 9) }, "m1 has lost its data directory, so run"),
        (applied(9, lost(1, 9)), applied(8, holder(2, 8)), "`etcdctl snapshot save` against m1"),
        (applied(9, lost(1, 9)), applied(8, Report { last_term: 2, ..holder(2, 20) }), "snapshot save` against m1"),
        (applied(8, lost(1, 9)), applied(7, lost(2, 9)), "`etcdctl snapshot save` against m1"),
        (applied(7, lost(1, 9)), applied(6, holder(2, 8)), "continue from m2"),
    ] {
        let advice = advice::recovery_advice(&[&one, &other], &Survey::default());
        assert!(advice.contains(text), "{text}: {advice}");
    }
}

#[test]
fn the_status_advises_a_snapshot_of_a_removed_member_without_its_directory() {
    let mut own = report(1, 1);
    own.members = vec![Listed { is_active: true, is_current: true, ..Listed::of(&member(1)) }];
    let Status { details, .. } = Status::of(&own, &survey(&[Report { is_lost: true, revision: 51, ..report(2, 0) }]));
    assert!(details.iter().any(|it| it.contains("snapshot save") && it.contains("revision 51")), "{details:?}");
}

#[test]
fn a_member_without_its_directory_does_not_speak_for_etcd_members() {
    let mut own = Report { is_lost: true, ..report(3, 0) };
    own.add(Finding::own(Condition::DirectoryLost));
    own.members[1].is_disconnected = true;
    for (second, has_quorum, text) in [
        (Silence::Etcd, true, "Only the cluster's etcd members can tell"),
        (Silence::Unreachable, false, "The newest data may be on m1"),
    ] {
        let mut survey = Survey::default();
        survey.insert("http://m1".into(), Err(Silence::Etcd));
        survey.insert("http://m2".into(), Err(second));
        let Status { summary, details, .. } = Status::of(&own, &survey);
        let status = format!("{summary} {details:?}");
        assert!(status.contains(text) && !status.contains("newest reachable"), "{status}");
        assert_eq!(Status::has_quorum_elsewhere(&own, &survey), has_quorum);
    }
}

#[test]
fn the_advice_does_not_interrupt_a_restore() {
    let holder = Report { last_term: 3, ..report(1, 0) };
    for (index, is_covered) in [(8, false), (9, true), (10, true)] {
        let empty = Report { backup: Some(BackupEnd::of(&holder, 3, index, 0)), ..request("m3", "http://m3") };
        for voter in [Report { problem: advice::PREPARING.into(), ..empty.clone() }, Report { origin: 77, ..empty }] {
            let advice = advice::recovery_advice(&[&holder, &voter], &Survey::default());
            assert_eq!(advice.contains("Keep m1 running"), is_covered, "{advice}");
            assert_eq!(advice.contains("continue from") || advice.contains("first stop"), !is_covered, "{advice}");
        }
    }
}

#[test]
fn a_rival_lists_the_member_or_was_recovered_like_it() {
    let sole = |id| Report { members: vec![Listed::of(&member(id))], cluster_id: id, origin: 77, ..report(id, id) };
    assert!(is_rival(&sole(1), &member(1).peer_urls, &report(2, 2)));
    for copy in [sole(4), Report { origin: 78, ..sole(4) }, Report { cluster_id: CLUSTER, origin: 78, ..sole(4) }] {
        assert!(!is_rival(&Report { origin: 77, ..report(1, 1) }, &member(1).peer_urls, &copy), "{copy:?}");
    }
    for (peer, expected) in [
        (report(2, 2), false),
        (Report { origin: 78, ..report(2, 2) }, false),
        (Report { origin: 77, ..report(2, 2) }, true),
        (Report { origin: 78, ..sole(2) }, true),
        (Report { leader: 0, ..sole(2) }, false),
        (Report { cluster_id: 4, ..report(2, 2) }, true),
        (Report { name: "m2".into(), ..sole(4) }, true),
        (sole(4), false),
    ] {
        assert_eq!(is_rival(&sole(4), &member(4).peer_urls, &peer), expected, "{peer:?}");
    }
}

#[test]
fn a_restore_counts_as_running_only_if_no_voter_holds_it_up() {
    let holder = report(1, 0);
    let backup = Some(BackupEnd::of(&holder, 0, 9, 0));
    let ready = Report { backup, origin: 77, problem: advice::READY.into(), ..request("m2", "http://m2") };
    for (problem, text) in [
        (advice::PREPARING, "are restoring"),
        (advice::NO_QUORUM, "held up on m3."),
        ("It cannot restore the backup.", "the log of m3"),
    ] {
        let third = Report { problem: problem.into(), ..request("m3", "http://m3") };
        let advice = advice::recovery_advice(&[&holder, &ready, &third], &Survey::default());
        assert_eq!(advice.contains("--backup"), problem == advice::NO_QUORUM, "{advice}");
        assert!(advice.contains(text), "{advice}");
    }
}

#[test]
fn a_conflict_is_decided_only_if_the_restored_backup_had_all_of_the_old_data() {
    for (index, text) in [(8, "keep both"), (9, "Stop m4")] {
        let restored_from = Some(BackupEnd::of(&report(4, 0), 0, index, 0).into());
        let advice = advice::describe_conflict(&report(4, 0), &Report { origin: 77, restored_from, ..report(1, 1) });
        assert!(advice.contains(text), "{advice}");
    }
}

fn sole_plan() -> Plan {
    Plan {
        members: vec![member(1)],
        own: member(1),
        cluster_id: CLUSTER,
        token: 0,
        may_bootstrap: true,
        was_removed: false,
        election_ms: 1,
        is_replica: false,
    }
}

fn sole_applicant() -> Applicant {
    Applicant::new(sole_plan(), 1, 0)
}

#[test]
fn a_replica_without_a_cluster_names_the_cause() {
    for (silence, text) in [
        (Silence::Unreachable, "Check --initial-cluster"),
        (Silence::Etcd, "migration"),
        (Silence::TooOld, "to 0.3.0 first"),
    ] {
        let plan = Plan { members: vec![member(1), member(2)], is_replica: true, ..sole_plan() };
        let (mut applicant, mut survey) = (Applicant::new(plan, 1, 0), Survey::default());
        survey.insert("http://m2".into(), Err(silence));
        assert_eq!(applicant.decide(&survey, 10), Step::Wait);
        assert!(applicant.report().problem.contains(text), "{}", applicant.report().problem);
    }
}

#[test]
fn a_wait_for_an_omitted_member_names_the_cause() {
    for (silence, text) in [
        (Silence::Unreachable, "Start m4"),
        (Silence::Etcd, "Upgrade m4"),
        (Silence::TooOld, "Upgrade m4"),
        (Silence::Misdirected, "another peer URL"),
    ] {
        let mut applicant = sole_applicant();
        let omitted = Member { client_urls: vec!["http://c4".into()], ..member(4) };
        applicant.staged(BackupEnd::default(), vec![member(1), omitted]);
        let mut survey = survey(std::slice::from_ref(applicant.report()));
        survey.insert("http://m4".into(), Err(silence));
        assert_eq!(applicant.decide(&survey, 10), Step::Wait);
        assert!(applicant.report().problem.contains(text), "{}", applicant.report().problem);
    }
}
