//! Compares a member's signals with the rows of its active conditions.

use std::collections::BTreeSet;
use std::fmt::{self, Debug, Display};
use std::io::{Read as _, Write as _};
use std::net::TcpStream;
use std::process::Command;
use std::time::Duration;

use bytes::Bytes;
use cetera_node::conditions::{Condition, FAULT_TOLERANCE, Row, Scope, Severity};
use cetera_proto::etcdserverpb::{RangeRequest, StatusResponse};
use cetera_testbed::Member;
use cetera_testbed::calls::{Metadata, Transport as _};
use cetera_testbed::grpc::GrpcTransport;
use prost::Message;
use serde_json::Value;

use crate::programs::CETERA;

type Outcome<T = ()> = Result<T, String>;

const TIMEOUT: Duration = Duration::from_secs(10);

/// A member's gauge and status page.
pub(super) struct Sample {
    /// In the order of the table.
    active: Vec<Condition>,
    pub(super) status: Value,
}

impl Sample {
    pub(super) fn take(member: &Member) -> Outcome<Sample> {
        Ok(Sample { active: gauge(member)?, status: json(&get(member, "/cetera/status")?.1)? })
    }

    pub(super) fn has(&self, condition: Condition) -> bool {
        if condition.row().scope == Scope::Cluster {
            self.mentions(condition)
        } else {
            self.active.contains(&condition)
        }
    }

    /// Also considers the other members' conditions.
    pub(super) fn mentions(&self, condition: Condition) -> bool {
        self.active.contains(&condition) || findings(&self.status).contains(&condition)
    }

    /// Fails with every signal that differs from the table.
    pub(super) fn compare(&self, member: &Member) -> Outcome {
        let outcomes = [
            self.compare_health(member),
            self.compare_probes(member),
            self.compare_rpcs(member),
            self.compare_admission(member),
            self.compare_endpoint_health(member),
            compare_status(member.address()).and_then(|shown| self.compare_findings(&shown)),
            gauge(member).and_then(|active| same("the gauge afterward", &active, &self.active)),
        ];
        let errors: Vec<_> = outcomes.into_iter().filter_map(Result::err).collect();
        if errors.is_empty() { Ok(()) } else { Err(errors.join("; ")) }
    }

    fn rows(&self) -> impl Iterator<Item = &'static Row> {
        self.active.iter().map(|condition| condition.row())
    }

    fn compare_health(&self, member: &Member) -> Outcome {
        let waivers: BTreeSet<_> = Condition::ALL.iter().flat_map(|it| it.row().waivers).copied().collect();
        let single = waivers.iter().map(|waiver| vec![*waiver]);
        for given in single.chain([Vec::new(), waivers.iter().copied().collect()]) {
            let mut rows = self.rows().filter(|row| !row.waivers.iter().any(|waiver| given.contains(waiver)));
            let (reason, path) = (rows.find_map(|row| row.health), format!("/health?{}", given.join("&")));
            let (passes, body) = get(member, &path)?;
            same(&path, (passes, json(&body)?["reason"].as_str()), (reason.is_none(), reason.or(Some(""))))?;
        }
        Ok(())
    }

    fn compare_probes(&self, member: &Member) -> Outcome {
        same("/livez", get(member, "/livez")?.0, !self.rows().any(|row| row.needs_restart))?;
        let mut failures: Vec<_> = self.rows().filter_map(|row| row.readyz).collect();
        // This check runs only once the others have passed.
        if failures.iter().any(|(check, _)| *check != FAULT_TOLERANCE) {
            failures.retain(|(check, _)| *check != FAULT_TOLERANCE);
        }
        // This check waits for an election, as other requests do.
        let waits = self.has(Condition::Electing) && failures.is_empty();
        let (passes, body) = get(member, if waits { "/readyz?exclude=linearizable_read" } else { "/readyz" })?;
        same(&format!("/readyz ({body})"), passes, failures.is_empty())?;
        let mut checks = BTreeSet::new();
        for (check, reason) in failures.into_iter().filter(|(check, _)| checks.insert(*check)) {
            let line = format!("[-]{check} failed: {reason}");
            same(&format!("{line} in /readyz ({body})"), body.contains(&line), true)?;
        }
        Ok(())
    }

    fn compare_rpcs(&self, member: &Member) -> Outcome {
        // The response has one field, in which 1 is SERVING and 2 is NOT_SERVING.
        let expected: Outcome<i32> = match self.has(Condition::Learner) {
            // G-10.
            true => Err("etcdserver: rpc not supported for learner".to_owned()),
            false => Ok(if self.rows().any(|row| row.is_not_serving) { 2 } else { 1 }),
        };
        same("gRPC health", call(member, "/grpc.health.v1.Health/Check", Vec::new(), &()), expected)?;
        let status: StatusResponse = call(member, "/etcdserverpb.Maintenance/Status", Vec::new(), &())?;
        let (alarms, errors): (Vec<_>, Vec<_>) =
            status.errors.iter().map(String::as_str).partition(|error| error.starts_with("memberID:"));
        same("the errors of Status", errors, self.rows().filter_map(|row| row.error).collect())?;
        same("an alarm in Status", !alarms.is_empty(), self.active.iter().any(|it| it.code().ends_with("_alarm")))
    }

    fn compare_admission(&self, member: &Member) -> Outcome {
        let request = RangeRequest { key: "absent".into(), serializable: true, ..RangeRequest::default() };
        let refusal = |metadata| call::<()>(member, "/etcdserverpb.KV/Range", metadata, &request).err();
        let (plain, strict) = (refusal(Vec::new()), refusal(vec![("hasleader".to_owned(), Bytes::from("true"))]));
        if self.rows().any(|row| row.withholds_keys) {
            // A restored member has no cluster version until it reaches a leader.
            let expected = ["etcdserver: unhealthy cluster", "etcdserver: not capable"];
            let is_withheld = plain.as_deref().is_some_and(|error| expected.contains(&error));
            return same(&format!("the refusal of keys ({plain:?})"), is_withheld && strict.is_some(), true);
        }
        same("the error of a read", plain, None)?;
        let expected = self.rows().any(|row| row.is_stale).then_some("etcdserver: no leader");
        same("the error of a read that requires a leader", strict.as_deref(), expected)
    }

    fn compare_endpoint_health(&self, member: &Member) -> Outcome {
        // The rationales of these rows describe both exceptions.
        let is_exception =
            self.has(Condition::Learner) || self.has(Condition::DiskHung) && self.has(Condition::NoQuorum);
        let fails = self.rows().any(|row| row.health.is_some()) || is_exception;
        let (code, _) = command(member.address(), &["ctl", "endpoint", "health", "--command-timeout=2s"]);
        same("the exit code of `endpoint health`", code, Some(fails.into()))
    }

    fn compare_findings(&self, shown: &[Condition]) -> Outcome {
        use Condition as C;
        same("the findings of `status`", shown, &findings(&self.status))?;
        for condition in &self.active {
            // The status describes these from the cluster's point of view.
            let summaries: &[Condition] = match condition {
                C::Electing | C::Unsettled => continue,
                C::Stale if self.has(C::DiskBehind) || self.has(C::SnapshotSpace) => continue,
                C::NoLeader | C::Stale => &[C::NoQuorum, C::HistoryConflict, C::Outdated, C::MemberBehind],
                C::Isolated => &[C::HistoryConflict],
                C::CutOff => &[C::LinkDown],
                _ => &[],
            };
            let is_shown = shown.iter().any(|it| it == condition || summaries.contains(it));
            same(&format!("a finding for {condition:?}"), is_shown, true)?;
        }
        Ok(())
    }
}

impl Display for Sample {
    fn fmt(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        let (summary, findings) = (&self.status["summary"], findings(&self.status));
        write!(formatter, "the gauge has {:?}, and the status has {findings:?}: {summary}", self.active)
    }
}

/// Compares both forms of `cetera status` with the rows of its findings, which it returns.
pub(super) fn compare_status(endpoints: &str) -> Outcome<Vec<Condition>> {
    let (code, output) = command(endpoints, &["status", "-w", "json"]);
    let status = json(&output)?;
    let (shown, summary) = (findings(&status), status["summary"].as_str().unwrap_or_default());
    let degrades = shown.iter().any(|it| it.row().degrades);
    same("the verdict of `status`", (code, status["healthy"] == true), (Some(degrades.into()), !degrades))?;
    same("\"is healthy\" in the summary", summary.contains("is healthy"), !degrades)?;
    same("\"not available\" in the summary", summary.contains("is not available"), status["quorum"] == false)?;
    assert!(!shown.contains(&Condition::NoQuorum) || status["quorum"] == false, "{status}");
    let severities: Vec<_> = shown.iter().map(|it| it.row().severity).collect();
    assert!(severities.iter().rev().is_sorted(), "the most severe finding must come first: {status}");
    let warnings = severities.iter().filter(|it| **it == Severity::Warning).count();
    let counted = summary.rsplit_once(" warning").and_then(|(before, _)| before.rsplit(' ').next()?.parse().ok());
    same("the count of warnings in the summary", counted, (warnings > 0).then_some(warnings))?;

    let (code, text) = command(endpoints, &["status", "--fail-on=warning"]);
    let fails = severities.iter().any(|it| *it >= Severity::Warning);
    same("the exit code of `status --fail-on=warning`", code, Some(fails.into()))?;
    same("the first line of `status`", text.lines().next(), Some(summary))?;
    // Estimates change between the two commands.
    let words = |line: &str| line.replace(|it: char| it.is_ascii_digit(), "");
    let lines: Vec<_> = text.lines().filter_map(|line| line.strip_prefix("- ")).map(words).collect();
    let texts = status["findings"].as_array().into_iter().flatten().filter_map(|it| it["text"].as_str());
    same("the lines of `status`", lines, texts.map(words).collect())?;
    Ok(shown)
}

/// Runs `cetera`, and returns its exit code and its standard output.
pub(super) fn command(endpoints: &str, arguments: &[&str]) -> (Option<i32>, String) {
    let output = Command::new(CETERA).args(arguments).args(["--endpoints", endpoints]).output().expect("cetera runs");
    (output.status.code(), String::from_utf8_lossy(&output.stdout).into_owned())
}

fn findings(status: &Value) -> Vec<Condition> {
    let condition = |finding: &Value| {
        let condition = finding["code"].as_str().and_then(Condition::of_code).expect("a known code");
        assert_eq!(finding["severity"], condition.row().severity.name(), "{finding}");
        condition
    };
    status["findings"].as_array().into_iter().flatten().map(condition).collect()
}

fn gauge(member: &Member) -> Outcome<Vec<Condition>> {
    let ((_, metrics), mut active) = (get(member, "/metrics")?, Vec::new());
    let lines: Vec<_> = metrics.lines().filter_map(|line| line.strip_prefix("cetera_condition")).collect();
    for condition in Condition::ALL.iter().filter(|it| it.row().scope != Scope::Cluster) {
        let labels = format!(r#"{{code="{}",severity="{}"}} "#, condition.code(), condition.row().severity.name());
        match lines.iter().find_map(|line| line.strip_prefix(&labels)) {
            Some("0") => {}
            Some("1") => active.push(*condition),
            other => return Err(format!("the gauge {labels}is {other:?}")),
        }
    }
    Ok(active)
}

/// Returns whether the response's status is 200, and its body.
fn get(member: &Member, path: &str) -> Outcome<(bool, String)> {
    let mut response = String::new();
    let exchange = TcpStream::connect(member.address()).and_then(|mut socket| {
        socket.set_read_timeout(Some(TIMEOUT))?;
        socket.write_all(format!("GET {path} HTTP/1.0\r\nHost: localhost\r\n\r\n").as_bytes())?;
        socket.read_to_string(&mut response)
    });
    exchange.map_err(|error| format!("{path}: {error}"))?;
    let (head, body) = response.split_once("\r\n\r\n").ok_or_else(|| format!("{path}: no response"))?;
    Ok((head.split(' ').nth(1) == Some("200"), body.to_owned()))
}

fn call<R: Message + Default>(member: &Member, path: &str, metadata: Metadata, request: &impl Message) -> Outcome<R> {
    let exchange = async {
        let transport = GrpcTransport::connect(member.address()).await?;
        let response = tokio::time::timeout(TIMEOUT, transport.unary(path, metadata, request.encode_to_vec().into()));
        response.await.map_err(|error| format!("{path}: {error}"))?.map_err(|status| status.message)
    };
    let runtime = tokio::runtime::Builder::new_current_thread().enable_all().build().expect("a runtime");
    Ok(R::decode(runtime.block_on(exchange)?).expect("a valid response"))
}

fn json(text: &str) -> Outcome<Value> {
    serde_json::from_str(text).map_err(|error| format!("{error}: {text}"))
}

fn same<T: Debug + PartialEq>(signal: &str, found: T, expected: T) -> Outcome {
    if found == expected { Ok(()) } else { Err(format!("{signal} is {found:?} instead of {expected:?}")) }
}
