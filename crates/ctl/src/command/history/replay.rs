//! Replays the past changes to a key, up to the revision at which the command started.
//!
//! Only a watch reveals deletions, but it does not say when it has reached the present. The replay of an existing key
//! ends at its last change. That of a missing key ends at a progress notification.

use crate::connect::{Session, rpc};
use crate::transfer::client::describe;
use bytes::Bytes;
use cetera_args::exit::Exit;
use cetera_args::warn_always;
use cetera_etcd::raw::RawWatcher;
use cetera_proto::etcdserverpb::{RangeRequest, RangeResponse, ResponseHeader, WatchCreateRequest};
use cetera_proto::mvccpb::KeyValue;
use std::time::Duration;
use tokio::time::timeout;

/// etcd drops a progress request while the watch is catching up, so the request is repeated.
const PROGRESS_INTERVAL: Duration = Duration::from_millis(50);

pub(super) struct Replay<'a> {
    pub(super) header: ResponseHeader,
    /// The compaction revision, if it cut the history short.
    pub(super) compacted: i64,
    session: &'a Session,
    key: Bytes,
    watcher: RawWatcher,
    /// The revisions that remain to be replayed are `next..=end`.
    next: i64,
    end: i64,
    exists_at_end: bool,
    /// The last replayed change was a put.
    exists: bool,
}

impl<'a> Replay<'a> {
    pub(super) async fn start(session: &'a Session, key: Bytes, next: i64) -> Result<Replay<'a>, Exit> {
        let now = read(session, &key, 0).await?;
        let header = now.header.unwrap_or_default();
        let end = now.kvs.first().map_or(header.revision, |pair| pair.mod_revision);
        let (watcher, exists_at_end) = (watch(session, &key, next), !now.kvs.is_empty());
        Ok(Replay { header, compacted: 0, session, key, watcher, next, end, exists_at_end, exists: false })
    }

    /// Returns the next changes, or `None` at the end.
    pub(super) async fn next(&mut self) -> Result<Option<Vec<KeyValue>>, Exit> {
        if self.next > self.end {
            return Ok(None);
        }
        let mut changes = match timeout(self.session.config.command_timeout, self.receive()).await {
            Ok(changes) => changes?,
            Err(_) if self.may_be_complete() => {
                // etcd's proxy ignores progress requests. A lost server must still be an error.
                read(self.session, &self.key, 0).await?;
                warn_always("the server did not confirm within --command-timeout that this history is complete");
                return Ok(None);
            }
            Err(_) => return Err(Exit::error(describe(&rpc::Error::deadline_exceeded()))),
        };
        let wanted = self.next..=self.end;
        if let Some(last) = changes.last() {
            (self.next, self.exists) = (self.next.max(last.mod_revision + 1), last.version > 0);
        }
        changes.retain(|change| wanted.contains(&change.mod_revision));
        Ok(Some(changes))
    }

    fn may_be_complete(&self) -> bool {
        !self.exists_at_end && !self.exists
    }

    /// Waits for changes, a compaction or the end.
    async fn receive(&mut self) -> Result<Vec<KeyValue>, Exit> {
        loop {
            let Ok(response) = timeout(PROGRESS_INTERVAL, rpc::next_response(&mut self.watcher)).await else {
                if self.may_be_complete() {
                    self.watcher.request_progress();
                }
                continue;
            };
            let response = response?.ok_or_else(|| Exit::error("the server canceled the watch"))?;
            if response.compact_revision > self.compacted {
                return self.restart_at(response.compact_revision).await;
            }
            if let Some(reason) = rpc::watch_error(&response) {
                return Err(Exit::error(reason));
            }
            if !response.events.is_empty() {
                return Ok(response.events.into_iter().filter_map(|event| event.kv).collect());
            }
            if self.may_be_complete() && response.header.is_some_and(|header| header.revision >= self.end) {
                self.next = self.end + 1;
                return Ok(Vec::new());
            }
        }
    }

    /// Continues after a compaction, and returns the value that survived it, which a watch does not deliver.
    async fn restart_at(&mut self, compacted: i64) -> Result<Vec<KeyValue>, Exit> {
        if compacted > self.header.revision {
            return Err(Exit::error("the history was compacted while it was being read; run the command again"));
        }
        (self.compacted, self.exists) = (compacted, false);
        self.watcher = watch(self.session, &self.key, compacted);
        Ok(read(self.session, &self.key, compacted).await?.kvs)
    }
}

fn watch(session: &Session, key: &Bytes, start_revision: i64) -> RawWatcher {
    RawWatcher::new(&session.client, WatchCreateRequest { key: key.clone(), start_revision, ..Default::default() })
}

async fn read(session: &Session, key: &Bytes, revision: i64) -> Result<RangeResponse, Exit> {
    let get = RangeRequest { key: key.clone(), revision, ..Default::default() };
    rpc::quietly(rpc::paced(&session.client, &get)).await.map_err(|error| Exit::error(describe(&error)))
}
