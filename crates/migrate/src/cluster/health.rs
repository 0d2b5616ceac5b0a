//! Decides whether a surveyed cluster is healthy enough to stop one of its members.

use std::collections::BTreeSet;

use cetera_node::conditions::Condition;

use super::{Cluster, Hash, Member, Role};
use crate::findings::Findings;
use crate::findings::Severity::{Blocker, Unchecked, Warning};
use crate::session::is_denied;

pub(crate) const CREDENTIALS: &str = "Pass --user root, or the client certificate of a user with the root role.";
const CONNECTION: &str = "Start the member. If it is running, check its log, --cacert, --cert and --key, and add a URL \
    that reaches it to --endpoints. Only if it is lost and the other members have a quorum and all the data, remove it \
    with `etcdctl member remove`.";
const DIFFERENCE: &str = "Do not migrate another member. Keep a copy of this member's data directory and log. Find \
    out which data is right, then replace the wrong member with an empty etcd member.";
const LEARNER_LIMIT: &str = "If the member lists differ, first give all members the same --max-learners, or the \
    replacement will differ again.";
const LIFT_FENCE: &str = "If this member is right, first stop the members that differ. Then stop this member, delete \
    the marker file member/wrong-state.* (not the directory wrong-state), and start it again.";

impl Cluster {
    /// Reports everything except hashes that were not compared.
    ///
    /// A member that only a Cetera member could reach counts as caught up once it has `revision`.
    pub(crate) fn assess(&self, revision: i64, findings: &mut Findings) {
        self.assess_access(findings);
        let has_response = self.members.iter().any(|member| member.is_reachable);
        for member in self.members.iter().filter(|_| has_response || self.unlisted.is_none()) {
            self.assess_member(member, revision, findings);
        }
        let has_roles = self.members.iter().any(|member| member.is_reachable && member.role.is_some());
        let lacks_leader = self.statuses().next().is_some() && self.statuses().all(|status| status.leader == 0);
        let is_led = self.members.iter().any(|member| member.role == Some(Role::Leader));
        // A member without its directory reports no leader even if the cluster has one, so count the voters instead.
        if self.members.iter().any(Member::has_lost_directory) {
            let voters = || self.members.iter().filter(|member| member.role != Some(Role::Learner));
            let intact = voters().filter(|member| member.is_reachable && !member.has_lost_directory());
            if self.unlisted.is_none() && 2 * intact.count() <= voters().count() {
                let message = "Too few voters are reachable and have their data directory to form a quorum.";
                let remedy = "Stop no member. Run `cetera status`, and follow its advice.";
                findings.add(Blocker, "no-leader", "", message, remedy);
            }
        } else if lacks_leader || (has_roles && !is_led && self.unlisted.is_none()) {
            let remedy = "Restore a quorum: start the stopped members, and check the network between them.";
            findings.add(Blocker, "no-leader", "", "No member that responded is the leader.", remedy);
        }
        if self.unlisted.is_none() && self.statuses().next().is_none() {
            let message = "No member returned its status, so alarms and downgrades were not checked.";
            findings.add(Unchecked, "no-status", "", message, "Pass credentials, and a voter in --endpoints.");
        }
        if let Some(target) = self.downgrade_target() {
            let message = format!("A downgrade to {target} is in progress.");
            findings.add(Blocker, "downgrade", "", &message, "Finish it, or run `etcdctl downgrade cancel`.");
        }
        for (alarm, id) in self.alarms() {
            let name = self.members.iter().find(|member| member.id == id).map_or("", |member| &member.name);
            let remedy = match alarm.as_str() {
                "NOSPACE" => "Compact and defragment, or raise --quota-backend-bytes. Then run `etcdctl alarm disarm`.",
                _ => {
                    "The alarm may name a member with the right data. Keep a copy of every data directory, compare the \
                     members, and replace only those with wrong data. Then run `etcdctl alarm disarm`."
                }
            };
            findings.add(Blocker, "alarm", name, &format!("The {alarm} alarm is active."), remedy);
        }
    }

    /// Reports the members whose hashes should have been compared but were not.
    pub(crate) fn assess_hashes(&self, findings: &mut Findings) {
        let is_explained = findings.is_blocked();
        for member in self.members.iter().filter(|member| member.is_reachable && member.exclusion.is_none()) {
            let mut add = |severity, code, reason: &str, remedy| {
                findings.add(severity, code, &member.name, &format!("The hash was not compared: {reason}."), remedy);
            };
            match &member.hash {
                Hash::Agrees | Hash::Differs => {}
                Hash::Denied => add(Blocker, "permission", "HashKV requires the root role", CREDENTIALS),
                Hash::Failed(reason) => {
                    let remedy = "Try again, with a longer --command-timeout if the database is large. If the \
                                  compaction revisions keep differing, the members have diverged.";
                    add(Blocker, "hash-unverified", reason, remedy);
                }
                Hash::NotCompared if member.is_etcd() && member.role == Some(Role::Learner) => {
                    let remedy = "Run this command again after promoting it.";
                    add(Unchecked, "hash-unverified", "an etcd learner does not serve HashKV", remedy);
                }
                Hash::NotCompared if is_explained => {}
                Hash::NotCompared => add(Blocker, "hash-unverified", "no result is available yet", "Try again."),
            }
        }
    }

    fn assess_access(&self, findings: &mut Findings) {
        if let Some(error) = &self.login_error {
            let message = format!("The login failed: {}.", error.message);
            match is_denied(error) {
                true => findings.add(Blocker, "permission", "", &message, "Correct --user and --password."),
                false => {
                    let remedy = "Only a voter with a quorum accepts logins. Add one to --endpoints.";
                    findings.add(Warning, "login", "", &message, remedy);
                }
            }
        }
        for proxy in &self.proxies {
            let severity = if self.unlisted.is_some() { Blocker } else { Warning };
            let message = "This endpoint is a gRPC proxy, which does not list the cluster's members.";
            let remedy = "Endpoints must be members. Pass a member's own client URL in --endpoints.";
            findings.add(severity, "proxy", proxy, message, remedy);
        }
        let has_response = self.members.iter().any(|member| member.is_reachable);
        if self.is_silent() {
            let remedy = "Pass the client URL of a running member in --endpoints. With TLS, check the https:// scheme, \
                          --cacert, --cert and --key.";
            let errors: Vec<_> = self.members.iter().map(|member| member.error.as_str()).collect();
            let message = format!("No endpoint responded, so the cluster was not checked: {}.", errors.join("; "));
            findings.add(Blocker, "no-endpoint", "", &message, remedy);
        } else if let Some(error) = self.unlisted.as_ref().filter(|_| has_response) {
            let message = format!(
                "The member list could not be read, so other members and fault tolerance were not checked: {}.",
                error.message
            );
            // Without a quorum, a login fails although the credentials may be right.
            let is_permission = is_denied(error) && self.login_error.is_none();
            let (code, remedy) = match &self.login_error {
                _ if is_permission => ("permission", CREDENTIALS),
                Some(_) => ("no-member-list", "Resolve the failed login."),
                None => ("no-member-list", "Pass the client URL of a running voter in --endpoints."),
            };
            findings.add(Blocker, code, "", &message, remedy);
        }
        for (endpoint, reason, is_foreign) in &self.strays {
            let (severity, code) = if *is_foreign { (Blocker, "other-cluster") } else { (Warning, "endpoint-unused") };
            let message = format!("This endpoint was not used: {reason}.");
            findings.add(severity, code, endpoint, &message, "Correct it, or remove it from --endpoints.");
        }
    }

    fn assess_member(&self, member: &Member, revision: i64, findings: &mut Findings) {
        if let Some(exclusion) = member.exclusion {
            exclusion.report(&member.name, findings);
            if !member.is_fenced {
                return;
            }
        }
        let mut add =
            |severity, code, text: &str, remedy: &str| findings.add(severity, code, &member.name, text, remedy);
        if member.has_lost_directory() {
            let row = Condition::DirectoryLost.row();
            return add(Blocker, "directory-lost", row.message, row.remedy);
        }
        if member.hash == Hash::Differs || member.is_fenced {
            let state =
                if member.is_fenced { "It has stopped serving" } else { "Its data differs from other members'" };
            let message = match member.problem.trim_end_matches('.') {
                "" => format!("{state}."),
                problem => format!("{state}: {problem}."),
            };
            match member.is_fenced {
                true => add(Blocker, "fenced", &message, &format!("{DIFFERENCE} {LEARNER_LIMIT} {LIFT_FENCE}")),
                false => add(Blocker, "hash-differs", &message, &format!("{DIFFERENCE} {LEARNER_LIMIT}")),
            }
        }
        if !member.is_reachable {
            let message = match member.has_started {
                true => format!("Unreachable, and therefore not checked: {}.", member.error),
                false => "It was added to the cluster but has not started.".to_owned(),
            };
            return add(Blocker, "unreachable", &message, CONNECTION);
        }
        if member.implementation.is_none() {
            let message = format!("It did not say whether it runs etcd or Cetera: {}.", member.error);
            add(Blocker, "unidentified", &message, "Try again, with a longer --command-timeout.");
        }
        let is_behind = match (member.lag_entries, member.reported_progress) {
            (Some(entries), _) => entries > 0,
            (None, Some((own, _))) => own < revision,
            (None, None) if self.unlisted.is_some() => false,
            (None, None) => {
                let message = format!("Its lag, size and alarms were not checked: {}.", member.error);
                let remedy = match (&member.client, &self.login_error) {
                    (None, _) => "Add its client URL to --endpoints.",
                    (Some(_), Some(_)) => "Resolve the failed login.",
                    (Some(_), None) => CREDENTIALS,
                };
                return add(Blocker, "no-status", &message, remedy);
            }
        };
        if is_behind {
            let remedy = "Wait for it with `cetera migrate status --wait`. If it does not catch up, check its log.";
            add(Blocker, "behind", "It has not caught up.", remedy);
        }
        if member.status.as_ref().is_some_and(|status| status.leader == 0) && self.statuses().any(|s| s.leader != 0) {
            add(Blocker, "no-leader", "It has no leader.", "Check its log and its connections to the other members.");
        }
        // These have their own findings, with remedies for a migration.
        let described =
            [Condition::NoLeader, Condition::Stale, Condition::Fenced, Condition::Disputed].map(|it| it.row().error);
        for error in member.errors().filter(|error| parse_alarm(error).is_none() && !described.contains(&Some(error))) {
            let condition = Condition::of_errors(std::slice::from_ref(error));
            let remedy = condition.first(|row| Some(row.remedy)).unwrap_or("Resolve it; its log has details.");
            add(Blocker, "member-error", &format!("It reports an error: {error}."), remedy);
        }
    }

    pub(crate) fn downgrade_target(&self) -> Option<&str> {
        let mut jobs = self.statuses().filter_map(|status| status.downgrade_info.as_ref());
        jobs.find(|job| job.enabled).map(|job| job.target_version.as_str())
    }

    /// Returns the active alarms and their members. Status lists them without the proposal that the Alarm RPC makes.
    pub(crate) fn alarms(&self) -> BTreeSet<(String, u64)> {
        self.statuses().flat_map(|status| &status.errors).filter_map(|error| parse_alarm(error)).collect()
    }
}

/// Parses `memberID:7 alarm:NOSPACE`.
fn parse_alarm(text: &str) -> Option<(String, u64)> {
    let field = |name| text.split_whitespace().find_map(|word| word.strip_prefix(name));
    let alarm = field("alarm:").filter(|alarm| !alarm.is_empty())?;
    Some((alarm.to_owned(), field("memberID:").and_then(|id| id.parse().ok()).unwrap_or(0)))
}
