//! Finds out up to which revision the store is compacted. No RPC tells that to a caller without credentials, so it is
//! read from a member's metrics.

use std::time::Duration;

use http_body_util::BodyExt as _;
use tokio::sync::Mutex;
use tokio::time::{Instant, timeout};

use crate::grpc::pages::Pages;

const METRIC: &str = "etcd_debugging_mvcc_compact_revision ";
const TIMEOUT: Duration = Duration::from_secs(2);

/// When the last lookup started, and its result. Streams that end together share a lookup.
#[derive(Default)]
pub(super) struct Compaction(Mutex<Option<(Instant, Option<i64>)>>);

impl Compaction {
    pub(super) async fn revision(&self, pages: &Pages) -> Option<i64> {
        let asked = Instant::now();
        let mut last = self.0.lock().await;
        if last.is_none_or(|(started, _)| started < asked) {
            *last = Some((Instant::now(), timeout(TIMEOUT, look_up(pages)).await.ok().flatten()));
        }
        last.and_then(|(_, revision)| revision)
    }
}

async fn look_up(pages: &Pages) -> Option<i64> {
    let page = pages.answer("/metrics").await.into_body().collect().await.ok()?.to_bytes();
    let value = std::str::from_utf8(&page).ok()?.lines().find_map(|line| line.strip_prefix(METRIC))?;
    Some(value.parse::<f64>().ok()? as i64)
}
