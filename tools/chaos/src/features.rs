//! Combines Cetera's own features in one round: self-managing members, a read replica, limits and compression.

use std::rc::Rc;
use std::time::Duration;

use cetera_check::history::{History, Outcome};
use cetera_proto::ceterapb::{Limit, LimitSetRequest, LimitSetResponse};
use cetera_proto::services::MethodId;
use cetera_rng::Rng;
use cetera_testbed::process::Launch;
use tokio::time::sleep;

use crate::conn::Reply;
use crate::member::{AUTO, COMPRESSION, REPLICA};
use crate::nemesis::Harness;

/// The checks after the faults write no key with this prefix.
const LIMITED_PREFIX: &str = "/kv/a";
const LIMIT_INTERVAL: Duration = Duration::from_secs(1);

/// Configures member `n` of `cluster`, whose last member is the replica.
pub(crate) fn configure(launch: &mut Launch, n: usize, cluster: &[String]) {
    launch.flags.extend([AUTO, COMPRESSION].map(str::to_owned));
    match cluster.len() - 1 {
        voters if n < voters => launch.place.cluster = cluster[..voters].join(","),
        _ => launch.flags.push(REPLICA.to_owned()),
    }
}

/// Keeps changing a limit to values near its usage, until the task is dropped.
pub(crate) async fn change_limits(harness: Rc<Harness>, mut rng: Rng) {
    for member in harness.members.iter().cycle() {
        let limit = Limit { prefix: LIMITED_PREFIX.into(), bytes: rng.within(300, 4_000) as i64, ..Limit::default() };
        if let Some(conn) = member.dial(LIMIT_INTERVAL).await {
            // Faults make many of these fail. The summary shows whether limits took effect.
            let request = LimitSetRequest { limit: Some(limit) };
            let _: Reply<LimitSetResponse> = conn.call(MethodId::LimitSet, &request, LIMIT_INTERVAL).await;
        }
        sleep(LIMIT_INTERVAL).await;
    }
}

/// Notes what the running members have compressed.
pub(crate) async fn note_compression(harness: &Harness) {
    for member in &harness.members {
        let metrics = member.get("/metrics").await.unwrap_or_default();
        let ratios = metrics.lines().filter_map(|line| line.strip_prefix("cetera_compression_ratio")?.split_once(' '));
        for (part, _) in ratios.filter(|(_, ratio)| ratio.parse().is_ok_and(|ratio: f64| ratio > 1.0)) {
            harness.note(format!("were compressing {part} when the faults ended"));
        }
    }
}

/// Notes the members that rejected a write because of the limit.
pub(crate) fn note_limits(harness: &Harness, history: &History) {
    let is_limited = |outcome: &Outcome| matches!(outcome, Outcome::Refused(text) if text.contains("limit exceeded"));
    for member in 0..harness.members.len() as u32 {
        if history.calls.iter().any(|call| call.member == member && is_limited(&call.outcome)) {
            harness.note("enforced a limit".to_owned());
        }
    }
}
