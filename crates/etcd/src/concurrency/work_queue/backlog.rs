//! Names the keys of a work queue, and chooses among its unclaimed items.

use std::sync::{Arc, Mutex};
use std::time::Duration;

use ::bytes::Bytes;

use super::search::{Found, Ids, search};
use crate::concurrency::Session;
use crate::concurrency::undo::Undos;
use crate::concurrency::wait::random;
use crate::sync::lock;
use crate::{Client, Error, LeaseId};

pub(super) const ITEMS: &str = ".items/";
pub(crate) const CLAIMS: &str = ".claims/";
pub(super) const DELIVERIES: &str = ".deliveries/";
pub(super) const IDLE: &str = ".idle/";

/// The factor by which a lost item widens a worker's choice. A successful claim halves it.
const SPREAD_GROWTH: usize = 8;
const MAX_SPREAD: usize = 512;
/// The most sessions that a handle keeps for later jobs.
const MAX_IDLE_SESSIONS: usize = 64;

/// What a handle, its clones and their jobs know about the queue.
#[derive(Debug)]
pub(super) struct Backlog {
    pub(super) client: Client,
    pub(super) directory: Bytes,
    pub(super) ttl: Duration,
    pub(super) undos: Undos,
    /// The lease of the last dequeue that was canceled while it waited. Its place is not a competitor's.
    pub(super) abandoned: Mutex<Option<LeaseId>>,
    head: Mutex<Head>,
    /// Sessions that have no claim.
    sessions: Mutex<Vec<Session>>,
}

#[derive(Clone, Debug)]
struct Head {
    window: Ids,
    /// The number of unclaimed items among which a worker chooses. It follows the number of competitors.
    spread: usize,
}

pub(super) enum Next {
    /// The ID of an unclaimed item.
    Item(Bytes),
    /// No item was available at this revision.
    EmptyAt(i64),
}

impl Backlog {
    pub(super) fn new(client: &Client, directory: Bytes, ttl: Duration) -> Arc<Backlog> {
        let head = Mutex::new(Head { window: Ids::default(), spread: 1 });
        let (undos, abandoned, sessions) = Default::default();
        Arc::new(Backlog { client: client.clone(), directory, ttl, undos, abandoned, head, sessions })
    }

    pub(super) fn key(&self, kind: &str, id: &[u8]) -> Bytes {
        [&self.directory, kind.as_bytes(), id].concat().into()
    }

    /// Returns the ID in `key`, if it is a key of this kind.
    pub(super) fn id<'k>(&self, kind: &str, key: &'k [u8]) -> Option<&'k [u8]> {
        key.strip_prefix(&self.directory[..])?.strip_prefix(kind.as_bytes())
    }

    /// Chooses one of the first unclaimed items.
    pub(super) async fn next(&self) -> Result<Next, Error> {
        self.undos.finished().await;
        let Found { mut unclaimed, revision, window } = loop {
            let Head { window, spread } = lock(&self.head).clone();
            match search(self, window, spread).await {
                Err(Error::Compacted { .. }) => {}
                found => break found?,
            }
        };
        let mut head = lock(&self.head);
        head.window = window;
        if unclaimed.is_empty() {
            head.spread = 1;
            return Ok(Next::EmptyAt(revision));
        }
        Ok(Next::Item(unclaimed.swap_remove(random() as usize % unclaimed.len())))
    }

    /// Returns the directory of the default dead-letter queue.
    pub(super) fn dead_letter(&self) -> Bytes {
        self.key("dead/", b"")
    }

    /// Records whether a claim succeeded, or another worker was faster.
    pub(super) fn record_claim(&self, succeeded: bool) {
        let spread = &mut lock(&self.head).spread;
        *spread = if succeeded { *spread / 2 } else { *spread * SPREAD_GROWTH }.clamp(1, MAX_SPREAD);
    }

    /// Returns a live session that has no claim.
    pub(super) async fn session(&self) -> Result<Session, Error> {
        let idle = lock(&self.sessions).pop();
        match idle.filter(Session::is_alive) {
            Some(session) => Ok(session),
            None => Session::with_ttl(&self.client, self.ttl).await,
        }
    }

    /// Keeps a session that has no claim for a later job.
    pub(super) fn reuse(&self, session: Session) {
        let sessions = &mut lock(&self.sessions);
        if sessions.len() < MAX_IDLE_SESSIONS && session.is_alive() {
            sessions.push(session);
        }
    }
}
