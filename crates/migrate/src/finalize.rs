//! Implements `cetera migrate finalize`, which ends a migration once every member runs Cetera.

use cetera_args::exit::{ERROR, Exit};
use cetera_args::{Command, Invocation};
use cetera_etcd::Code;
use cetera_proto::ceterapb::{MigrationFinalizeRequest, MigrationFinalizeResponse};
use cetera_proto::services::MethodId;
use serde_json::json;

use crate::cluster::{CREDENTIALS, Cluster, Implementation, Member, Phase, Role};
use crate::findings::Findings;
use crate::findings::Severity::Blocker;
use crate::output::Text;
use crate::session::{Session, call, is_denied, read_flags};

pub(crate) const COMMAND: Command = Command {
    long: "End the migration, so that the cluster can use the features that etcd members do not understand.

This cannot be undone: afterwards, etcd members cannot join, and the only way back is a snapshot.
The command does not prompt. It refuses while any member runs etcd, is unreachable or disagrees.
With authentication, it requires the root role. Running it again is harmless.",
    ..Command::new("finalize", "End the migration; etcd members can no longer join", run)
};

fn run(invocation: &Invocation) -> Result<(), Exit> {
    invocation.require_args(0, "finalize takes no arguments; use --endpoints")?;
    let (flags, format) = read_flags(invocation)?;
    let session = Session::open(invocation, &flags)?;
    let mut findings = Findings::default();
    let outcome = session.runtime.block_on(finalize(&session, &mut findings));
    let mut text = Text::default();
    text.section(match outcome {
        Some(true) => "The migration is finalized. etcd members can no longer join this cluster.",
        Some(false) => "Nothing to do: the cluster is already finalized, or never ran etcd.",
        None if findings.of(Blocker).any(|f| f.code == "outcome-unknown") => "The migration may not be finalized.",
        None => "Refused. Nothing was changed.",
    });
    findings.write(&mut text);
    let json = json!({"ok": outcome.is_some(), "changed": outcome == Some(true), "findings": findings.json()});
    format.print(&text, &json)?;
    outcome.map(drop).ok_or(Exit::silent(ERROR))
}

/// Returns whether the cluster was migrating, or `None` with the reasons in `findings`.
async fn finalize(session: &Session, findings: &mut Findings) -> Option<bool> {
    let cluster = Cluster::survey(session).await;
    for member in cluster.running(Implementation::Etcd).filter(|_| cluster.phase() != Phase::Finalized) {
        let remedy = "Migrate or remove every etcd member first; `cetera migrate status` shows the next step.";
        findings.add(Blocker, "etcd-member", &member.name, "Still running etcd.", remedy);
    }
    if cluster.phase() == Phase::Finalized && cluster.reports.is_empty() && cluster.statuses().next().is_some() {
        return Some(false);
    }
    let can_serve = |m: &&Member| m.client.is_some() && !m.is_fenced && m.role != Some(Role::Learner);
    let member = cluster.running(Implementation::Cetera).filter(can_serve).max_by_key(|member| member.role);
    // The leader decides. These refusals only spare a request that would fail or could reach the wrong cluster.
    let mut problems = Findings::default();
    cluster.assess(0, &mut problems);
    let is_ambiguous = problems.of(Blocker).any(|finding| matches!(finding.code, "other-cluster" | "split-cluster"));
    let is_hopeless = findings.is_blocked() || is_ambiguous || cluster.login_error.is_some();
    let Some(client) = member.and_then(|member| member.client.as_ref()).filter(|_| !is_hopeless) else {
        cluster.assess(0, findings);
        if !findings.is_blocked() {
            let remedy = "Pass the client URL of a healthy voter in --endpoints.";
            findings.add(Blocker, "no-voter", "", "No Cetera voter could take the request.", remedy);
        }
        return None;
    };
    let client = client.with_timeout(session.slow_timeout);
    let error = match call(&client, MethodId::MigrationFinalize, MigrationFinalizeRequest {}).await {
        Ok(MigrationFinalizeResponse { was_migrating, .. }) => return Some(was_migrating),
        Err(error) => error,
    };
    let (code, remedy) = match error.code {
        Code::FailedPrecondition => {
            add_refusal(&error.message, findings);
            return None;
        }
        _ if is_denied(&error) => {
            cetera_ctl::connect::hint::blame(Some(&error));
            ("permission", CREDENTIALS)
        }
        _ => ("outcome-unknown", "Run `cetera migrate finalize` again; repeating it is harmless."),
    };
    findings.add(Blocker, code, "", &format!("{}.", error.message.trim_end_matches('.')), remedy);
    None
}

/// Adds one blocker for each reason in the server's refusal.
fn add_refusal(refusal: &str, findings: &mut Findings) {
    for reason in refusal.trim_start_matches("cannot finalize the migration: ").split(". ") {
        let (problem, remedy) = split_reason(reason);
        findings.add(Blocker, "refused", "", &problem, &remedy);
    }
}

/// Splits a server's reason not to finalize, `MEMBERS: PROBLEM; REMEDY`, into two sentences.
pub(crate) fn split_reason(reason: &str) -> (String, String) {
    let reason = reason.trim_end_matches('.');
    let (problem, remedy) = reason.rsplit_once("; ").unwrap_or((reason, "run `cetera migrate status --wait`"));
    let mut rest = remedy.chars();
    let first = rest.next().map(|first| first.to_uppercase().to_string()).unwrap_or_default();
    (format!("{problem}."), format!("{first}{}.", rest.as_str()))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn each_rejection_reason_has_only_its_own_remedy() {
        let mut findings = Findings::default();
        add_refusal(
            "cannot finalize the migration: d: never started; start it. a (1): fenced; see its log",
            &mut findings,
        );
        let found: Vec<_> = findings.of(Blocker).map(|it| (it.message.as_str(), it.remedy.as_str())).collect();
        assert_eq!(found, [("d: never started.", "Start it."), ("a (1): fenced.", "See its log.")]);
    }
}
