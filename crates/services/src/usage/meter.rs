//! Follows the client RPCs of one frontend thread, from their first event to their last response.

use std::sync::Arc;

use bytes::Bytes;
use cetera_node::published::Published;
use cetera_proto::ceterapb::Activity;
use cetera_proto::etcdserverpb::{TxnRequest, request_op::Request};
use cetera_proto::grpc::PREFIX_BYTES;
use cetera_proto::services::{Kind, Method, MethodId};

use super::client::Clients;
use super::counters::{Run, Tally, abridged};
use super::recent::Current;
use super::split::Split;
use super::{Access, Cost, Resource, Usage, lock, prefixes};
use crate::calls::IdMap;
use crate::client::{Client, CountWatch};
use crate::transport::{CallId, CallMetadata, Outbound, Status};

/// A thread waits for the member's counters only once it has this many records for them.
const UNRECORDED_MAX: usize = 256;
/// The most keys of one transaction that are counted. The last one stands for the rest.
const KEYS_MAX: usize = 256;

pub(crate) struct Meter {
    pub(crate) usage: Arc<Usage>,
    clients: Clients,
    calls: IdMap<Record>,
    /// The open RPCs that have activity to report at the next tick.
    active: Vec<CallId>,
    unrecorded: Vec<Record>,
}

/// The activity of an RPC that has not been reported yet.
struct Record {
    client: Arc<Client>,
    method: &'static Method,
    activity: Activity,
    /// The first key that the request names, which is charged with the rest of the response, and any others, sorted.
    first: Option<Target>,
    others: Vec<Target>,
    /// Finds the parts of the response that belong to `others`.
    split: Option<Box<Split>>,
    is_active: bool,
}

struct Target {
    key: Box<[u8]>,
    written_bytes: i64,
    read_bytes: i64,
    is_leased: bool,
}

impl Record {
    fn new(client: Arc<Client>, method: &'static Method, requests: i64) -> Record {
        let activity = Activity { requests, ..Activity::default() };
        Record { client, method, activity, first: None, others: Vec::new(), split: None, is_active: false }
    }

    fn touch(&mut self, key: &[u8], written_bytes: usize, is_leased: bool) {
        let target =
            Target { key: abridged(key).into(), written_bytes: written_bytes as i64, read_bytes: 0, is_leased };
        let is_full = self.others.len() + 1 >= KEYS_MAX;
        match self.others.last_mut().or(self.first.as_mut()) {
            None => self.first = Some(target),
            Some(last) if last.key == target.key || is_full => {
                last.written_bytes += target.written_bytes;
                last.is_leased |= is_leased;
            }
            Some(_) => self.others.push(target),
        }
    }

    /// Notes the keys of the operations in both branches, because both are logged.
    fn touch_txn(&mut self, txn: &TxnRequest) {
        for op in txn.success.iter().chain(&txn.failure) {
            match &op.request {
                Some(Request::RequestRange(range)) => self.touch(&range.key, 0, false),
                Some(Request::RequestPut(put)) => self.touch(&put.key, put.key.len() + put.value.len(), put.lease != 0),
                Some(Request::RequestDeleteRange(delete)) => self.touch(&delete.key, 0, false),
                Some(Request::RequestTxn(nested)) => self.touch_txn(nested),
                None => {}
            }
        }
    }

    fn split_response(&mut self, outbound: &Outbound) {
        let Some(split) = &mut self.split else { return };
        let mut charge = |at: usize, bytes: usize| self.others[at].read_bytes += bytes as i64;
        match outbound {
            Outbound::Message { slices, .. } => slices.iter().for_each(|data| split.read(data, 0, &mut charge)),
            Outbound::Part { data, .. } => split.read(data, PREFIX_BYTES, charge),
            _ => {}
        }
    }
}

/// Adds records to the member's counters. Neighbors usually have the same client and prefixes.
struct Batch<'a> {
    current: &'a mut Current,
    client: Run<'a>,
    /// By depth.
    prefixes: [Run<'a>; 2],
}

impl<'a> Batch<'a> {
    fn add_all(records: &'a mut [Record], current: &'a mut Current) {
        let mut batch = Batch { current, client: Run::default(), prefixes: Default::default() };
        records.iter_mut().for_each(|record| batch.add(record));
        batch.client.end(&mut batch.current.clients);
        batch.prefixes.into_iter().for_each(|run| run.end(&mut batch.current.prefixes));
    }

    fn add(&mut self, Record { client, method, activity: request, first, others, .. }: &'a mut Record) {
        let mut activity = *request;
        if let Some(first) = first {
            first.read_bytes = request.read_bytes - others.iter().map(|it| it.read_bytes).sum::<i64>();
            let (first, position) = (&*first, others.partition_point(|it| it.key < first.key));
            let mut previous = None;
            for at in 0..=others.len() {
                let target = if at == position { first } else { &others[at - usize::from(at > position)] };
                activity.written_bytes += self.add_key(request, target, previous.replace(&target.key[..]));
            }
        }
        activity.leases = i64::from(request.errors == 0 && method.id == MethodId::LeaseGrant);
        self.client.add(&client.label, Tally(activity), &mut self.current.clients);
        self.current.total += Tally(activity);
    }

    /// Counts the key that follows `previous` among a request's sorted keys. Returns the bytes written to it.
    fn add_key(&mut self, request: &Activity, target: &'a Target, previous: Option<&[u8]>) -> i64 {
        let is_done = request.errors == 0;
        let written_bytes = if is_done { target.written_bytes } else { 0 };
        // A transaction is one request to each key and prefix.
        let share = |is_new: bool| {
            Tally(Activity {
                requests: if is_new { request.requests } else { 0 },
                errors: if is_new { request.errors } else { 0 },
                written_bytes,
                read_bytes: target.read_bytes,
                leases: i64::from(is_done && target.is_leased),
                ..*request
            })
        };
        self.current.keys.add(&target.key, share(previous != Some(&target.key[..])));
        let is_new = |prefix: &[u8]| !previous.is_some_and(|key| key.starts_with(prefix));
        let (first, second) = prefixes::pair(&target.key);
        self.prefixes[0].add(first, share(is_new(first)), &mut self.current.prefixes);
        if let Some(second) = second {
            self.prefixes[1].add(second, share(is_new(second)), &mut self.current.prefixes);
        }
        written_bytes
    }
}

impl Meter {
    pub(crate) fn new(usage: Arc<Usage>, now_ms: u64, unix_ms: u64) -> Meter {
        lock(&usage.recent).start(now_ms, unix_ms);
        Meter {
            usage,
            clients: Clients::default(),
            calls: IdMap::default(),
            active: Vec::new(),
            unrecorded: Vec::new(),
        }
    }

    /// Starts following an RPC, unless the process makes it for itself. `user_of` resolves a token, if auth is enabled.
    pub(crate) fn open(
        &mut self,
        (call, method): (CallId, &'static Method),
        metadata: &CallMetadata,
        user_of: Option<impl FnOnce(&[u8]) -> Option<Arc<str>>>,
    ) {
        let Some(peer) = metadata.sender.as_ref().or(metadata.peer.as_ref()).filter(|_| !metadata.is_internal) else {
            return;
        };
        let token = metadata.token.as_deref().filter(|_| user_of.is_some());
        let client = self.clients.identify(peer, token, |token| user_of?(token));
        // Each message on a stream counts instead.
        self.calls.insert(call, Record::new(client, method, i64::from(method.kind != Kind::Bidi)));
    }

    /// Names the user of an RPC whose token this member has only just applied.
    pub(crate) fn set_user(&mut self, call: CallId, user: Arc<str>) {
        if let Some(record) = self.calls.get_mut(&call) {
            record.client = Arc::new(record.client.with_user(user));
        }
    }

    pub(crate) fn client(&self, call: CallId) -> Option<Arc<Client>> {
        self.calls.get(&call).map(|record| Arc::clone(&record.client))
    }

    /// Returns the number that identifies the client of an RPC to the node, or 0.
    pub(crate) fn client_number(&self, call: CallId) -> u64 {
        self.calls.get(&call).map_or(0, |record| record.client.number)
    }

    /// Notes a key that a request names, and the bytes that it writes there.
    pub(crate) fn touch(&mut self, call: CallId, key: &[u8], written_bytes: usize, is_leased: bool) {
        if let Some(record) = self.calls.get_mut(&call) {
            record.touch(key, written_bytes, is_leased);
        }
    }

    /// Notes the keys of a transaction, so that each is charged with its own operations.
    pub(crate) fn touch_txn(&mut self, call: CallId, txn: &TxnRequest) {
        let Some(record) = self.calls.get_mut(&call) else { return };
        record.touch_txn(txn);
        if !record.others.is_empty() {
            record.others.sort_unstable_by(|one, other| one.key.cmp(&other.key));
            let index_of = |key: &[u8]| {
                let key = abridged(key);
                record.others.binary_search_by(|it| it.key[..].cmp(&key[..])).ok()
            };
            record.split = Some(Box::new(Split::new(txn, &index_of)));
        }
    }

    /// Counts a request on a stream, which may name a key.
    pub(crate) fn count_message(&mut self, call: CallId, key: Option<&[u8]>, is_error: bool) {
        if let Some(stream) = self.calls.get(&call) {
            let mut record = Record::new(Arc::clone(&stream.client), stream.method, 1);
            record.activity.errors = i64::from(is_error);
            key.into_iter().for_each(|key| record.touch(key, 0, false));
            self.unrecorded.push(record);
        }
    }

    /// Counts a request toward the rates of its client. `cost` is called only if that client has a limit, and
    /// also returns the time.
    ///
    /// # Errors
    /// Names the limit that the request exceeds.
    pub(crate) fn admit(
        &self,
        call: CallId,
        published: &Published,
        cost: impl FnOnce() -> Option<(Cost, u64)>,
    ) -> Result<(), Status> {
        let all = &published.usage_limits;
        let Some(record) = all.has_clients().then(|| self.calls.get(&call)).flatten() else { return Ok(()) };
        let mut matching = record.client.names().filter_map(|name| all.of_client(name));
        let limits = [matching.next(), matching.next(), matching.next()];
        let Some((cost, now_ms)) = limits[0].and_then(|_| cost()) else { return Ok(()) };
        let resource = if cost.access() == Access::Write { Resource::Writes } else { Resource::Reads };
        let taken = lock(&self.usage.rates).take(all, limits, cost, now_ms);
        taken.map_err(|limit| self.usage.reject(published, limit, resource))
    }

    /// Returns whether the client of an RPC could write now, or `None` if its writes are not limited.
    pub(crate) fn may_write(&self, call: CallId, published: &Published, now_ms: u64) -> Option<bool> {
        let limits = self.calls.get(&call)?.client.names().filter_map(|name| published.usage_limits.of_client(name));
        let rated = limits.filter(|limit| limit.writes_per_second > 0);
        rated.map(|limit| lock(&self.usage.rates).has_write_token(limit, now_ms)).min()
    }

    /// Counts the watches that `changes` reports as begun (1) or ended (-1).
    pub(crate) fn count_watches(&self, changes: impl FnOnce(&mut CountWatch<'_>)) {
        let mut watches = None;
        changes(&mut |client, key, change| {
            watches.get_or_insert_with(|| lock(&self.usage.watches)).add(client, key, change)
        });
    }

    /// Ends an RPC that its client has abandoned. That is an error unless the RPC would have gone on indefinitely.
    pub(crate) fn cancel(&mut self, call: CallId) {
        if let Some(mut record) = self.calls.remove(&call) {
            record.activity.errors += i64::from(!record.method.is_open_ended());
            self.unrecorded.push(record);
        }
    }

    /// Counts a batch's responses, and reports the RPCs that have ended if the member's counters are free.
    pub(crate) fn sent(&mut self, out: &[Outbound], now_ms: impl FnOnce() -> u64) {
        for outbound in out {
            let bytes = match outbound {
                Outbound::Message { slices, .. } => slices.iter().map(Bytes::len).sum(),
                Outbound::Messages { messages, .. } => messages.message_bytes(),
                Outbound::Part { data, .. } => data.len(),
                Outbound::Finish { call, status } | Outbound::Refused { call, status } => {
                    if let Some(mut record) = self.calls.remove(call) {
                        record.activity.errors += i64::from(status.code != 0);
                        self.unrecorded.push(record);
                    }
                    continue;
                }
                Outbound::Rejected { .. } | Outbound::Identified { .. } | Outbound::Queued { .. } => continue,
            };
            let Some(record) = self.calls.get_mut(&outbound.call()) else { continue };
            record.split_response(outbound);
            // `cetera top` would otherwise rank itself.
            if !matches!(record.method.id, MethodId::Top | MethodId::LimitList) {
                record.activity.read_bytes += bytes as i64;
            }
            if record.method.kind != Kind::Unary && !std::mem::replace(&mut record.is_active, true) {
                self.active.push(outbound.call());
            }
        }
        self.record(self.unrecorded.len() >= UNRECORDED_MAX, now_ms);
    }

    /// Reports what the open streams have sent.
    pub(crate) fn tick(&mut self, published: &Published, now_ms: u64) {
        for call in std::mem::take(&mut self.active) {
            let Some(stream) = self.calls.get_mut(&call) else { continue };
            let mut record = Record::new(Arc::clone(&stream.client), stream.method, 0);
            (record.activity, stream.is_active) = (std::mem::take(&mut stream.activity), false);
            stream.first.iter().for_each(|first| record.touch(&first.key, 0, false));
            self.unrecorded.push(record);
        }
        self.record(true, || now_ms);
        self.unrecorded.shrink_to(UNRECORDED_MAX);
        self.clients.tick(now_ms);
        lock(&self.usage.rates).prune(&published.usage_limits);
    }

    fn record(&mut self, waits: bool, now_ms: impl FnOnce() -> u64) {
        if self.unrecorded.is_empty() {
            return;
        }
        if let Some(mut recent) = if waits { Some(lock(&self.usage.recent)) } else { self.usage.recent.try_lock().ok() }
        {
            recent.advance(now_ms());
            Batch::add_all(&mut self.unrecorded, &mut recent.current);
            drop(recent);
            self.unrecorded.clear();
        }
    }
}
