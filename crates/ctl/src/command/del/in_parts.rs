//! Implements `del --in-parts`, which deletes a range whose tombstones do not fit on the disk at once.
//!
//! The command halves a part that the server refuses, and compacts once not even one key fits. A compaction keeps the
//! tombstones of its own revision, so the last part is always a single key.

use crate::connect::{Session, rpc};
use crate::transfer::client::{Bounded, describe, is_too_large};
use crate::transfer::{Ticker, keys};
use bytes::Bytes;
use cetera_args::exit::Exit;
use cetera_args::warn;
use cetera_etcd::Code;
use cetera_proto::cause::Cause;
use cetera_proto::etcdserverpb::{CompactionRequest, DeleteRangeRequest, DeleteRangeResponse, RangeRequest};
use cetera_proto::mvccpb::KeyValue;
use std::time::{Duration, Instant};

/// Bounds the client's memory, and the time for which one part delays other writes.
const PART_KEYS_MAX: usize = 8_192;
/// How long the command waits for reclamation or an election before it gives up.
const STALL_MAX: Duration = Duration::from_secs(60);
const RETRY_INTERVAL: Duration = Duration::from_millis(200);

/// Deletes the range and compacts. Returns the total as one response.
pub(super) async fn run(session: &Session, range: DeleteRangeRequest) -> Result<DeleteRangeResponse, Exit> {
    let mut deletion =
        Deletion { client: Bounded::new(session)?, total: Default::default(), compacted: 0, ticker: Ticker::new() };
    deletion.delete_range(range).await.map_err(|error| deletion.failure(&error))?;
    match deletion.compact().await {
        Err(error) if is_denied(&error) => {
            warn("the keys are deleted, but only root may compact; to free their space, repeat the command as root")
        }
        result => result.map_err(|error| deletion.failure(&error))?,
    }
    Ok(deletion.total)
}

struct Deletion {
    client: Bounded,
    /// The number of deleted keys, and the latest header.
    total: DeleteRangeResponse,
    compacted: i64,
    ticker: Ticker,
}

impl Deletion {
    /// Reads each page at the current revision, because the compactions discard earlier ones.
    async fn delete_range(&mut self, range: DeleteRangeRequest) -> Result<(), rpc::Error> {
        let DeleteRangeRequest { key, range_end, .. } = range;
        let mut request =
            RangeRequest { key, range_end, keys_only: true, limit: PART_KEYS_MAX as i64, ..Default::default() };
        loop {
            let page = match self.client.call(&request, request.limit as usize).await {
                Err(error) if request.limit > 1 && is_too_large(&error) => {
                    request.limit /= 2;
                    continue;
                }
                result => result?,
            };
            self.total.header = page.header;
            let Some((last, others)) = page.kvs.split_last() else { return Ok(()) };
            if !page.more {
                self.delete_page(others).await?;
                return self.delete_page(std::slice::from_ref(last)).await;
            }
            self.delete_page(&page.kvs).await?;
            request.key = successor(&last.key);
        }
    }

    async fn delete_page(&mut self, mut page: &[KeyValue]) -> Result<(), rpc::Error> {
        let (mut count, mut progressed) = (page.len(), Instant::now());
        while let Some(first) = page.first() {
            count = count.min(page.len());
            let range_end = if count == 1 { Bytes::new() } else { successor(&page[count - 1].key) };
            match self.write(&DeleteRangeRequest { key: first.key.clone(), range_end, prev_kv: false }).await {
                Ok(response) => {
                    self.total = DeleteRangeResponse { deleted: self.total.deleted + response.deleted, ..response };
                    (page, progressed) = (&page[count..], Instant::now());
                    // Reclamation may have made room in the meantime.
                    count *= 2;
                }
                Err(error) if count > 1 && (is_full(&error) || is_too_large(&error)) => count /= 2,
                Err(error) if is_full(&error) && progressed.elapsed() < STALL_MAX => {
                    self.compact().await?;
                    tokio::time::sleep(RETRY_INTERVAL).await;
                    count = page.len();
                }
                Err(error) => return Err(error),
            }
            self.ticker.tick(|| format!("Deleted {} so far", keys(self.total.deleted as u64)));
        }
        Ok(())
    }

    /// Compacts at the latest revision seen, and waits for the member to reclaim the space.
    async fn compact(&mut self) -> Result<(), rpc::Error> {
        let revision = self.total.header.map_or(0, |header| header.revision);
        if revision > self.compacted {
            match self.write(&CompactionRequest { revision, physical: true }).await {
                Err(error) if error.0.reason() != Cause::Compacted => return Err(error),
                _ => self.compacted = revision,
            }
        }
        Ok(())
    }

    /// Sends a delete or a compaction. Both may be repeated when their outcome is unknown.
    async fn write<R: rpc::Request>(&self, request: &R) -> Result<R::Response, rpc::Error> {
        let started = Instant::now();
        let is_transient = |error: &rpc::Error| matches!(error.0.code, Code::Unavailable | Code::DeadlineExceeded);
        loop {
            match self.client.call(request, 0).await {
                Err(error) if is_transient(&error) && started.elapsed() < STALL_MAX => {
                    tokio::time::sleep(RETRY_INTERVAL).await;
                }
                result => return result,
            }
        }
    }

    fn failure(&self, error: &rpc::Error) -> Exit {
        let cause = if is_full(error) {
            "the disk has no room even after a compaction; enlarge the volume or remove other files from it".to_owned()
        } else if is_denied(error) {
            format!("{error}; --in-parts reads and deletes the range, and needs the root role to compact")
        } else {
            describe(error)
        };
        Exit::error(format!(
            "{cause}\nHint: deleted {}; repeat the command to continue",
            keys(self.total.deleted as u64)
        ))
    }
}

fn successor(key: &[u8]) -> Bytes {
    [key, b"\0"].concat().into()
}

fn is_full(error: &rpc::Error) -> bool {
    matches!(error.0.reason(), Cause::NoSpace | Cause::NoSpaceToDelete)
}

fn is_denied(error: &rpc::Error) -> bool {
    error.0.reason() == Cause::PermissionDenied
}
