//! Tests the phase and the blockers of clusters whose members do not all work together.

use cetera_node::conditions::Condition;
use cetera_proto::ceterapb::MigrationMember;
use cetera_proto::ceterapb::migration_member::Agreement;

use super::*;
use crate::findings::Findings;
use crate::findings::Severity::{Blocker, Warning};

const MIGRATING: &str = "migrating";
const NATIVE: &str = "native";
const DOWN: &str = "down";

/// Builds a cluster that m1 leads. Each member is a Cetera member in one of the states above, or a release of etcd.
fn cluster(kinds: &[&str]) -> Cluster {
    let mut cluster = Cluster::default();
    for (id, kind) in (1..).zip(kinds) {
        let mut member = Member { id, name: format!("m{id}"), has_started: true, ..Member::default() };
        let is_cetera = [MIGRATING, NATIVE].contains(kind);
        if *kind != DOWN {
            member.is_reachable = true;
            member.implementation = Some(if is_cetera { Implementation::Cetera } else { Implementation::Etcd });
            member.version = Some((*kind).to_owned());
            member.role = Some(if id == 1 { Role::Leader } else { Role::Follower });
            member.status = Some(StatusResponse { leader: 1, ..Default::default() });
            member.lag_entries = Some(0);
        }
        if is_cetera {
            let header = Some(pb::ResponseHeader { member_id: id, ..Default::default() });
            let migrating = *kind == MIGRATING;
            cluster.reports.push(MigrationStatusResponse { header, migrating, ..Default::default() });
        }
        cluster.members.push(member);
    }
    cluster
}

fn assess(mut cluster: Cluster) -> (Phase, String) {
    let mut findings = Findings::default();
    cluster.find_exclusions();
    cluster.assess(0, &mut findings);
    cluster.assess_possible_refusals(&mut findings);
    let blockers: Vec<_> = findings.of(Blocker).map(|it| format!("{} {}", it.code, it.subjects.join(","))).collect();
    (cluster.phase(), blockers.join("; "))
}

#[test]
fn a_refused_member_is_reported_with_the_cause() {
    for (kinds, phase, blockers) in [
        ([MIGRATING, MIGRATING, "3.7.4"], Phase::Migrating, ""),
        ([NATIVE, NATIVE, "3.7.4"], Phase::Finalized, "etcd-refused m3"),
        ([NATIVE, NATIVE, "3.5.33"], Phase::Finalized, "etcd-refused m3"),
        ([MIGRATING, MIGRATING, "3.5.33"], Phase::Migrating, "version m3"),
        (["3.5.33", "3.5.33", DOWN], Phase::Unknown, "unreachable m3; version m1,m2"),
        (["3.5.33", "3.5.33", "3.5.33"], Phase::NotStarted, ""),
        (["3.7.4", "3.7.4", NATIVE], Phase::Unknown, "split-cluster m3"),
    ] {
        assert_eq!(assess(cluster(&kinds)), (phase, blockers.to_owned()), "{kinds:?}");
    }
}

#[test]
fn a_split_is_attributed_to_the_isolated_member() {
    for (kinds, phase) in
        [(["3.6.14", MIGRATING, NATIVE], Phase::Migrating), ([NATIVE, NATIVE, MIGRATING], Phase::Finalized)]
    {
        let mut cluster = cluster(&kinds);
        let problem = "according to member 1, it belongs to a different cluster history".to_owned();
        let report = MigrationMember { agreement: Agreement::Differs.into(), problem, ..Default::default() };
        cluster.members[1..].iter_mut().for_each(|member| member.merge(&report));
        let error = "etcdserver: unhealthy cluster: other members belong to a different cluster history";
        cluster.members[2].status = Some(StatusResponse { errors: vec![error.into()], ..Default::default() });
        assert_eq!(assess(cluster), (phase, "split-cluster m3".to_owned()));
    }
}

#[test]
fn a_proxy_blocks_only_if_no_member_is_an_endpoint() {
    let list = |id| MemberListResponse { members: vec![pb::Member { id, ..Default::default() }], ..Default::default() };
    assert!(is_from_proxy(&list(0)) && !is_from_proxy(&list(1)));
    let proxies = vec!["proxy:2379".to_owned()];
    let unlisted = Some(Status::new(Code::Unavailable, ""));
    let alone = Cluster { proxies: proxies.clone(), unlisted, ..Cluster::default() };
    assert!(!alone.is_silent());
    assert_eq!(assess(alone), (Phase::Unknown, "proxy proxy:2379".to_owned()));
    let mut findings = Findings::default();
    Cluster { proxies, ..cluster(&[NATIVE]) }.assess(0, &mut findings);
    assert_eq!((findings.is_blocked(), findings.codes(Warning)), (false, vec!["proxy"]));
}

#[test]
fn the_remedy_for_a_fence_names_the_marker_file() {
    let (mut cluster, mut findings) = (cluster(&[MIGRATING]), Findings::default());
    cluster.members[0].is_fenced = true;
    cluster.assess(0, &mut findings);
    assert!(findings.of(Blocker).any(|it| it.code == "fenced" && it.remedy.contains("member/wrong-state.*")));
}

#[test]
fn a_lost_directory_is_the_only_blocker_whichever_route_reports_it() {
    let errors = vec!["etcdserver: unhealthy cluster: the data directory is lost".to_owned()];
    for status in [Some(StatusResponse { errors: errors.clone(), ..Default::default() }), None] {
        let mut cluster = cluster(&[MIGRATING, MIGRATING, "3.7.4"]);
        let member = &mut cluster.members[0];
        if status.is_none() {
            member.merge(&MigrationMember { reachable: true, errors: errors.clone(), ..Default::default() });
        }
        (member.status, member.role, member.lag_entries) = (status, Some(Role::Follower), Some(3));
        assert_eq!(assess(cluster).1, "directory-lost m1");
    }
}

#[test]
fn members_without_their_directories_do_not_count_toward_the_quorum() {
    let errors = vec!["etcdserver: unhealthy cluster: the data directory is lost".to_owned()];
    let mut cluster = cluster(&[MIGRATING, MIGRATING, "3.7.4"]);
    cluster.members[..2].iter_mut().for_each(|member| member.reported_errors.clone_from(&errors));
    assert_eq!(assess(cluster).1, "directory-lost m1,m2; no-leader ");
}

#[test]
fn a_stale_voter_still_counts_toward_the_quorum() {
    let mut cluster = cluster(&[MIGRATING, MIGRATING, MIGRATING]);
    for (at, condition) in [(1, Condition::DirectoryLost), (2, Condition::Stale)] {
        cluster.members[at].reported_errors.extend(condition.row().error.map(str::to_owned));
    }
    assert_eq!(assess(cluster).1, "directory-lost m2");
}

#[test]
fn roles_and_lag_do_not_come_from_a_member_without_its_directory() {
    let errors = vec!["etcdserver: unhealthy cluster: the data directory is lost".to_owned()];
    let entry = |id| MigrationMember { id, reachable: true, revision: 5, ..Default::default() };
    let report = |member_id, is_leader| MigrationStatusResponse {
        header: Some(pb::ResponseHeader { member_id, ..Default::default() }),
        members: vec![
            MigrationMember { errors: errors.clone(), ..entry(1) },
            MigrationMember { is_leader, ..entry(2) },
        ],
        ..Default::default()
    };
    let known = |id, reports: &[_]| {
        let member = Member::new(&pb::Member { id, ..Default::default() }, None, None, reports);
        (member.role, member.reported_progress)
    };
    assert_eq!([1, 2].map(|id| known(id, &[report(1, false)])), [(None, None); 2]);
    assert_eq!(known(2, &[report(1, false), report(3, true)]), (Some(Role::Leader), Some((5, 0))));
}

#[test]
fn an_error_that_only_a_peer_relays_blocks_with_its_own_remedy() {
    let (mut cluster, mut findings) = (cluster(&[MIGRATING, MIGRATING]), Findings::default());
    let errors = vec!["etcdserver: unhealthy cluster: the write-ahead log has no space".to_owned()];
    (cluster.members[1].status, cluster.members[1].lag_entries) = (None, None);
    cluster.members[1].merge(&MigrationMember { reachable: true, revision: 1, errors, ..Default::default() });
    cluster.assess(1, &mut findings);
    assert!(findings.of(Blocker).any(|it| it.code == "member-error" && it.remedy.contains("Free some space")));
}

#[test]
fn a_different_learner_limit_is_corrected_before_a_member_is_replaced() {
    for problem in ["--max-learners differs between the members", "disagrees about the membership"] {
        let (mut cluster, mut findings) = (cluster(&[MIGRATING]), Findings::default());
        (cluster.members[0].is_fenced, cluster.members[0].problem) = (true, problem.to_owned());
        cluster.assess(0, &mut findings);
        let fenced = findings.of(Blocker).find(|it| it.code == "fenced").expect("a finding");
        assert!(fenced.remedy.contains("the same --max-learners"), "{problem}");
    }
}
