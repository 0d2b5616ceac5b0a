//! Compares Range, RangeStream and ranges in transactions with a naive model (KV-1 to KV-7, KV-10 to KV-12, TX-7, TX-8).
//!
//! The model follows the comments in etcd's `rpc.proto`. Where it needs more than they say, it cites the contract.

use cetera_proto::etcdserverpb::range_request::{SortOrder, SortTarget};
use cetera_proto::etcdserverpb::{request_op::Request, response_op::Response};
use cetera_rng::Rng;
use mvccpb::KeyValue;

use super::*;

const LEASE: i64 = 7;

struct Model {
    /// The whole store at each revision, starting with an unused revision 0.
    stores: Vec<BTreeMap<Bytes, KeyValue>>,
    compacted: i64,
}

impl Model {
    fn revision(&self) -> i64 {
        self.stores.len() as i64 - 1
    }

    /// Applies a put, or a delete if there is no value.
    fn write(&mut self, key: &Bytes, value: Option<&PutRequest>) {
        let (mut store, revision) = (self.stores.last().unwrap().clone(), self.revision() + 1);
        let old = store.remove(key);
        if let Some(put) = value {
            let (create_revision, version) = old.map_or((revision, 1), |old| (old.create_revision, old.version + 1));
            let (value, lease) = (put.value.clone(), put.lease);
            let kv = KeyValue { key: key.clone(), value, create_revision, mod_revision: revision, version, lease };
            store.insert(key.clone(), kv);
        } else if old.is_none() {
            return;
        }
        self.stores.push(store);
    }

    fn check(&self, request: &RangeRequest) -> Result<(), Status> {
        match request.revision {
            revision if revision > self.revision() => Err(Error::FutureRev.into()),
            revision if revision > 0 && revision < self.compacted => Err(Error::Compacted.into()),
            _ => Ok(()),
        }
    }

    /// Returns the response, with only the revision in its header.
    fn range(&self, request: &RangeRequest) -> Result<RangeResponse, Status> {
        self.check(request)?;
        let store = &self.stores[if request.revision <= 0 { self.revision() } else { request.revision } as usize];
        let is_in_range = |kv: &&KeyValue| match &request.range_end[..] {
            b"" => kv.key == request.key,
            b"\0" => kv.key >= request.key,
            end => kv.key >= request.key && kv.key < end,
        };
        let mut kvs: Vec<KeyValue> = store.values().filter(is_in_range).cloned().collect();
        let count = kvs.len() as i64;
        let is_within = |revision, min, max| (min == 0 || revision >= min) && (max == 0 || revision <= max);
        kvs.retain(|kv| {
            !request.count_only
                && is_within(kv.mod_revision, request.min_mod_revision, request.max_mod_revision)
                && is_within(kv.create_revision, request.min_create_revision, request.max_create_revision)
        });
        // KV-6: a target without an order sorts in ascending order, and ties stay in key order.
        kvs.sort_by(|a, b| {
            let ordering = match request.sort_target() {
                SortTarget::Key => a.key.cmp(&b.key),
                SortTarget::Version => a.version.cmp(&b.version),
                SortTarget::Create => a.create_revision.cmp(&b.create_revision),
                SortTarget::Mod => a.mod_revision.cmp(&b.mod_revision),
                SortTarget::Value => a.value.cmp(&b.value),
            };
            if request.sort_order() == SortOrder::Descend { ordering.reverse() } else { ordering }
        });
        let more = request.limit > 0 && kvs.len() as i64 > request.limit;
        if more {
            kvs.truncate(request.limit as usize);
        }
        for kv in kvs.iter_mut().filter(|_| request.keys_only) {
            kv.value.clear();
            // KV-5.
            kv.lease = if request.sort_target() == SortTarget::Value { kv.lease } else { 0 };
        }
        let header = Some(ResponseHeader { revision: self.revision(), ..Default::default() });
        Ok(RangeResponse { header, kvs, more, count })
    }
}

/// KV-11.
fn can_stream(request: &RangeRequest) -> bool {
    let RangeRequest {
        min_mod_revision: a, max_mod_revision: b, min_create_revision: c, max_create_revision: d, ..
    } = *request;
    let order = (request.sort_order(), request.sort_target());
    [a, b, c, d] == [0; 4] && matches!(order, (SortOrder::None, _) | (SortOrder::Ascend, SortTarget::Key))
}

struct World {
    harness: Harness,
    model: Model,
    rng: Rng,
}

impl World {
    fn new(seed: u64, sizes: ResponseSizes) -> World {
        let node =
            TestNode::with_limits(StateLimits { inline_response_bytes: sizes.inline_bytes, ..Default::default() });
        node.0.borrow_mut().sizes = sizes;
        node.lead();
        let mut harness = Harness { frontend: node.frontend(1_024, None), node };
        let _: LeaseGrantResponse = harness.ok(GRANT, &LeaseGrantRequest { id: LEASE, ttl: 1 << 30 });
        let model = Model { stores: vec![BTreeMap::new(); 2], compacted: 0 };
        let mut world = World { harness, model, rng: Rng::new(seed) };
        for _ in 0..60 {
            let put = world.put();
            let _: PutResponse = world.harness.ok(PUT, &put);
            world.model.write(&put.key, Some(&put));
        }
        world
    }

    /// Returns one of 39 keys, many of which are prefixes or immediate successors of others.
    fn key(&mut self) -> Bytes {
        (0..self.rng.within(1, 4)).map(|_| [0, b'a', 0xff][self.rng.below(3) as usize]).collect()
    }

    fn put(&mut self) -> PutRequest {
        let value = vec![self.rng.below(3) as u8; [0, 1, 8, 9, 300][self.rng.below(5) as usize]].into();
        PutRequest { key: self.key(), value, lease: LEASE * self.rng.below(2) as i64, ..Default::default() }
    }

    fn revision_since(&mut self, oldest: i64) -> i64 {
        self.rng.within(oldest.max(1) as u64, self.model.revision() as u64 + 1) as i64
    }

    /// Returns a request with the options that `combination` selects, and random keys and revisions.
    fn request(&mut self, mut combination: usize) -> RangeRequest {
        let mut choose = |choices: usize| (combination % choices, combination /= choices).0;
        let (sort_order, sort_target) = (choose(3) as i32, choose(5) as i32);
        let (keys_only, count_only) = (choose(2) == 1, choose(2) == 1);
        let limit = match choose(2) {
            0 => [0, 0, -1, i64::MAX][self.rng.below(4) as usize],
            _ => self.rng.within(1, 30) as i64,
        };
        let oldest = self.model.revision() - 60;
        let filters = [(); 4].map(|()| if choose(2) == 1 { self.revision_since(oldest) } else { 0 });
        let key = self.key();
        let (key, range_end) = match self.rng.below(8) {
            0 => (key, Bytes::new()),
            1 => (key, self.key()),
            2 => ("a".into(), "b".into()),
            3 => (key, "\0".into()),
            _ => ("\0".into(), "\0".into()),
        };
        let revision = match self.rng.below(16) {
            0..5 => 0,
            5..8 => [-1, -2, i64::MIN][self.rng.below(3) as usize],
            8 => self.model.compacted - self.rng.below(2) as i64,
            9 => self.model.revision() + self.rng.below(2) as i64,
            _ => self.revision_since(self.model.compacted),
        };
        RangeRequest {
            key,
            range_end,
            limit,
            revision,
            sort_order,
            sort_target,
            serializable: self.rng.coin(),
            keys_only,
            count_only,
            min_mod_revision: filters[0],
            max_mod_revision: filters[1],
            min_create_revision: filters[2],
            max_create_revision: filters[3],
        }
    }

    fn call<R: Message + Default>(&mut self, path: &str, request: &impl Message) -> Result<Vec<R>, Status> {
        let call = self.harness.call(path, request);
        let status = self.harness.read_to_end(call);
        let messages = self.harness.frontend.take_messages(call).into_iter();
        if status == ok() { Ok(messages.map(|message| R::decode(message).unwrap()).collect()) } else { Err(status) }
    }

    fn check_range(&mut self, request: &RangeRequest) {
        let response = self.call(RANGE, request).map(|mut responses| anonymous(responses.remove(0)));
        assert_eq!(response, self.model.range(request), "Range {request:?}");
    }

    fn check_stream(&mut self, request: &RangeRequest) {
        let response = self.call::<RangeStreamResponse>("/etcdserverpb.KV/RangeStream", request).map(|chunks| {
            let mut merged = RangeResponse::default();
            for chunk in chunks {
                assert!(merged.header.is_none() && !merged.more && merged.count == 0, "the totals come last");
                merged.merge(&chunk.range_response.unwrap().encode_to_vec()[..]).unwrap();
            }
            anonymous(merged)
        });
        if can_stream(request) {
            assert_eq!(response, self.model.range(request), "RangeStream {request:?}");
        } else {
            assert_eq!(response.map_err(|status| status.code), Err(12), "RangeStream {request:?}");
        }
    }

    /// Reads before and after an optional write, in either branch of a transaction with `depth` enclosing ones.
    fn check_txn(&mut self, request: &RangeRequest, writes: bool, depth: u64) {
        let mut ops = vec![range_op(request.clone())];
        let mut expected = self.model.range(request).map(|response| vec![response]);
        if writes {
            let (put, is_put) = (self.put(), self.rng.chance(75));
            let delete = DeleteRangeRequest { key: put.key.clone(), ..Default::default() };
            let write = if is_put { Request::RequestPut(put.clone()) } else { Request::RequestDeleteRange(delete) };
            ops.extend([RequestOp { request: Some(write) }, range_op(request.clone())]);
            if let Ok(expected) = &mut expected {
                self.model.write(&put.key, is_put.then_some(&put));
                expected.push(self.model.range(request).unwrap());
            }
        }
        let mut txn = self.in_either_branch(ops);
        for _ in 0..depth {
            txn = self.in_either_branch(vec![RequestOp { request: Some(Request::RequestTxn(txn)) }]);
        }
        let responses = self.call(TXN, &txn).map(|mut responses| ranges(responses.remove(0)));
        assert_eq!(responses, expected, "Txn {txn:?}");
        assert_eq!(self.harness.revision(), self.model.revision(), "Txn {txn:?}");
    }

    fn in_either_branch(&mut self, ops: Vec<RequestOp>) -> TxnRequest {
        if self.rng.coin() {
            return TxnRequest { success: ops, ..Default::default() };
        }
        let exists =
            Compare { key: "none".into(), result: compare::CompareResult::Greater as i32, ..Default::default() };
        TxnRequest { compare: vec![exists], success: Vec::new(), failure: ops }
    }

    fn compact(&mut self) {
        let revision = self.model.revision() - 10;
        if revision > self.model.compacted {
            let _: CompactionResponse = self.harness.ok(COMPACT, &CompactionRequest { revision, physical: false });
            self.model.compacted = revision;
        }
    }
}

fn anonymous(response: RangeResponse) -> RangeResponse {
    let header = response.header.map(|header| ResponseHeader { revision: header.revision, ..Default::default() });
    RangeResponse { header, ..response }
}

fn ranges(txn: TxnResponse) -> Vec<RangeResponse> {
    let of_op = |op: ResponseOp| match op.response {
        Some(Response::ResponseRange(range)) => vec![range],
        Some(Response::ResponseTxn(nested)) => ranges(nested),
        _ => Vec::new(),
    };
    txn.responses.into_iter().flat_map(of_op).collect()
}

/// Checks every combination of options without filters, and every `stride`th one with any subset of the filters.
fn check_combinations(seed: u64, sizes: ResponseSizes, stride: usize) {
    /// Sort order, sort target, `keys_only`, `count_only` and limit.
    const UNFILTERED: usize = 3 * 5 * 2 * 2 * 2;
    let mut world = World::new(seed, sizes);
    // Those without filters run several times, because only they can be streamed.
    let combinations = (0..UNFILTERED * 4).map(|n| n % UNFILTERED).chain((UNFILTERED..UNFILTERED * 16).step_by(stride));
    for (n, combination) in combinations.enumerate() {
        let request = world.request(combination);
        world.check_range(&request);
        world.check_stream(&request);
        world.check_txn(&request, false, 0);
        let (writes, depth) = [(true, 0), (true, 1), (true, 2), (false, 1)][world.rng.below(4) as usize];
        world.check_txn(&request, writes, depth);
        if n % 100 == 99 {
            world.compact();
        }
    }
}

#[test]
#[ignore = "slow: run ./scripts/test --all"]
fn small_responses_match_the_model() {
    check_combinations(1, ResponseSizes::default(), 1);
}

#[test]
#[ignore = "slow: run ./scripts/test --all"]
fn responses_in_parts_match_the_model() {
    check_combinations(2, ResponseSizes { inline_bytes: 0, part_bytes: 250 }, 7);
}
