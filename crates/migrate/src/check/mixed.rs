//! Checks the settings that matter while etcd members and Cetera members share a cluster.

use cetera_config::flags::gates;
use cetera_formats::parse_unsigned_duration;
use cetera_state::auth::token_options::TokenOptions;

use super::flags::Flags;
use crate::findings::Findings;
use crate::findings::Severity::{Blocker, Note, Warning};

/// The flags that must be equal on every member, and the consequence if they are not.
const EQUAL: [(&str, &str); 4] = [
    ("heartbeat-interval", "Members derive the minimum lease TTL from it, so their leases could differ"),
    ("election-timeout", "Members derive the minimum lease TTL from it, so their leases could differ"),
    ("max-learners", "Members could disagree on whether a learner was added"),
    ("auth-token", "Members would reject each other's tokens"),
];

/// Compares the members' flags. A difference blocks only a rolling migration, and only if both values are certain.
pub(super) fn compare(members: &[Flags], is_rolling: bool, findings: &mut Findings) {
    for (name, consequence) in EQUAL {
        let is_certain = |flags: &&Flags| flags.is_complete || flags.values.is_set(name);
        let differ = |values: Vec<String>| values.windows(2).any(|pair| pair[0] != pair[1]);
        if !differ(members.iter().map(|flags| comparable(flags, name)).collect()) {
            continue;
        }
        let is_proven = differ(members.iter().filter(is_certain).map(|flags| comparable(flags, name)).collect());
        let describe = |flags: &Flags| match is_certain(&flags) {
            true => format!("{}: {}", flags.subject, comparable(flags, name)),
            false => format!("{}: {} unless a variable sets it", flags.subject, comparable(flags, name)),
        };
        let values = members.iter().map(describe).collect::<Vec<_>>().join("; ");
        let verb = if is_proven { "differs" } else { "may differ" };
        let message = format!("--{name} {verb} between members ({values}). {consequence}.");
        let remedy = format!("Give every member the same --{name}, restarting them one at a time, before migrating.");
        findings.add(if is_proven && is_rolling { Blocker } else { Warning }, "flag-differs", "", &message, &remedy);
    }
}

/// Returns a flag's value. For tokens, it omits the key files, whose paths may differ.
fn comparable(flags: &Flags, name: &str) -> String {
    if name != "auth-token" {
        return flags.values.text(name).to_owned();
    }
    match tokens(flags) {
        Some(TokenOptions::Simple) => "simple".to_owned(),
        Some(TokenOptions::Jwt(jwt)) => format!("jwt with {}", jwt.sign_method.name()),
        Some(TokenOptions::Off) => "no tokens".to_owned(),
        None => "invalid".to_owned(),
    }
}

fn tokens(flags: &Flags) -> Option<TokenOptions> {
    TokenOptions::parse(flags.values.text("auth-token"), parse_unsigned_duration).ok()
}

/// Checks one etcd member. Its `metrics` show the feature gates however they were set, but only since etcd 3.6.
pub(super) fn check_member(subject: &str, flags: Option<&Flags>, metrics: &str, findings: &mut Findings) {
    let is_on = |gate: &str| {
        let prefix = format!("etcd_server_feature_enabled{{name=\"{gate}\"");
        match metrics.lines().find(|line| line.starts_with(&prefix)) {
            Some(line) => line.ends_with(" 1"),
            None => flags.is_some_and(|flags| gates::is_on(flags.values.text("feature-gates"), gate)),
        }
    };
    let is_periodic = flags.is_some_and(|flags| !flags.values.duration("corrupt-check-time").is_zero());
    for (is_set, setting) in
        [(is_periodic, "--corrupt-check-time"), (is_on("CompactHashCheck"), "the CompactHashCheck feature gate")]
    {
        if is_set {
            let message = format!(
                "With {setting}, an etcd leader raises the CORRUPT alarm and stops all writes if any member \
                 disagrees, even a learner on trial."
            );
            let remedy = "Turn it off during a rolling migration. Cetera members compare hashes continuously, and \
                          stop only themselves.";
            findings.add(Warning, "corruption-check", subject, &message, remedy);
        }
    }
    if is_on("InitialCorruptCheck") {
        let message = "With InitialCorruptCheck, an etcd member does not start if another member's hash differs.";
        findings.add(Note, "initial-corruption-check", subject, message, "");
    }
    if is_on("LeaseCheckpoint") {
        let message = "LeaseCheckpoint is on, but a Cetera leader records no remaining TTLs until the migration is \
                       finalized. Until then, a leader change can extend leases to their full TTL.";
        let remedy = "If clients depend on long leases expiring on time, finalize soon after the last member.";
        findings.add(Warning, "lease-checkpoint", subject, message, remedy);
    }
    if matches!(flags.and_then(tokens), Some(TokenOptions::Jwt(_))) {
        let message = "Members accept each other's JWTs only with identical keys. The keys were not compared.";
        findings.add(Warning, "jwt-keys", subject, message, "Start Cetera with the same --auth-token and key files.");
    }
}

#[cfg(test)]
mod tests {
    use super::super::flags::tests::{local, remote};
    use super::*;

    #[test]
    fn only_a_certain_difference_blocks_a_rolling_migration() {
        let read = |line| remote("a", line, &mut Findings::default()).unwrap();
        let severities = |members: &[Flags], is_rolling| {
            let mut findings = Findings::default();
            compare(members, is_rolling, &mut findings);
            (findings.of(Blocker).count(), findings.of(Warning).count())
        };
        let two = "etcd --max-learners=2";
        assert_eq!(severities(&[read(two), read("etcd --max-learners 2")], true), (0, 0));
        assert_eq!(severities(&[read(two), read("etcd --max-learners=3")], true), (1, 0));
        assert_eq!(severities(&[read(two), read("etcd --max-learners=3")], false), (0, 1));
        assert_eq!(severities(&[read(two), read("etcd --name=b")], true), (0, 1));
        assert_eq!(severities(&[read(two), local("--name=b", &[], &mut Findings::default()).unwrap()], true), (1, 0));
        let jwt = read("etcd --auth-token=jwt,sign-method=HS256,priv-key=/a");
        assert_eq!(severities(&[jwt, read("etcd --auth-token=jwt,priv-key=/b,sign-method=HS256")], true), (0, 0));
    }

    #[test]
    fn gates_come_from_the_metrics_or_else_from_the_flags() {
        let line = "etcd --experimental-enable-lease-checkpoint --experimental-corrupt-check-time=1m";
        let flags = remote("a", line, &mut Findings::default());
        let warnings = |flags, metrics| {
            let mut findings = Findings::default();
            check_member("a", flags, metrics, &mut findings);
            findings.codes(Warning)
        };
        assert_eq!(warnings(flags.as_ref(), ""), ["corruption-check", "lease-checkpoint"]);
        let metrics = "etcd_server_feature_enabled{name=\"LeaseCheckpointPersist\",stage=\"ALPHA\"} 0\n\
                       etcd_server_feature_enabled{name=\"LeaseCheckpoint\",stage=\"ALPHA\"} 1\n";
        assert_eq!(warnings(None, metrics), ["lease-checkpoint"]);
    }
}
