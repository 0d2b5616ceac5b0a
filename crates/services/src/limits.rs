//! Defines the memory limits and stall timeouts of the services and frontends. The node's are in `cetera_node::limits`.
//!
//! Memory that is held for a client is a *charge* against a category's *allowance* in the member's budget. Memory is
//! *low* while a category uses more than half of its allowance, and the `LOW_` limits then apply. A client that reads
//! nothing is *stalled*.

/// The allowance for responses, even without a memory limit. More would not make any client faster.
pub(crate) const RESPONSES_BYTES_MAX: usize = 128 << 20;
/// The same for requests, and for streams.
pub(crate) const REQUESTS_BYTES_MAX: usize = 512 << 20;
/// The allowance of each category even when the process is over its limit.
pub const ALLOWANCE_BYTES_MIN: usize = 4 << 20;
/// The same for the state of watchers. It holds about 75,000 of them.
pub(crate) const WATCHERS_BYTES_MIN: usize = 32 << 20;
/// 1/`HEADROOM_DIVISOR` of the limit stays free, for growth between two measurements and for the page cache.
pub(crate) const HEADROOM_DIVISOR: usize = 5;
/// Requests get at most 1/`REQUESTS_DIVISOR` of the limit. They pass through several threads, and the allocator keeps
/// what each of those has freed for a while.
pub(crate) const REQUESTS_DIVISOR: usize = 2;
/// Room beyond an allowance. The services do not use it, so that scans cannot crowd out point reads.
pub const RESERVE_BYTES: usize = 8 << 20;
/// A connection may always hold this much for each purpose, so that small requests work while memory is low.
pub const CONNECTION_BYTES_MIN: usize = 64 << 10;

/// The memory for one element of a list in a request, from decoding it through building its response.
pub const ELEMENT_BYTES: usize = 1 << 10;
/// The copies of its request that a lock or an election needs for its keys and transactions.
pub const RECIPE_COPIES: usize = 14;

/// The largest response that is encoded at once while memory is low.
pub(crate) const LOW_INLINE_BYTES_MAX: u64 = 16 << 10;
/// The memory for the parts of one client's large responses. A client with many responses gets smaller parts.
pub(crate) const CLIENT_PARTS_BYTES_MAX: usize = 4 << 20;
pub(crate) const LOW_PART_BYTES_MAX: usize = 64 << 10;
/// The smallest part. Every client may have one, even if memory is exhausted, so that no client can block another.
pub(crate) const PART_BYTES_MIN: usize = 16 << 10;

/// A thread's unsent stream output, above which the frontend applies backpressure and the hub hands each stream less at
/// a time. A memory limit may lower it.
pub const STREAM_OUTPUT_BYTES_MAX: usize = 64 << 20;
/// The hub's threshold while memory is low. One healthy stream can have this much in flight.
pub(crate) const LOW_WATCH_OUTPUT_BYTES_MAX: usize = 2 << 20;
/// The hub's threshold for what one turn copies. Small responses are copied for each watcher.
pub(crate) const TURN_WATCH_OUTPUT_BYTES_MAX: usize = 16 << 20;
/// A thread's requests that are left unread because their clients are not reading responses. A memory limit may
/// lower it.
pub const UNREAD_BYTES_MAX: usize = 64 << 20;
/// An HTTP/2 connection gets no new pages while this much waits for its client. HTTP/1.1 has one response in flight.
/// A burst of requests passes this check before any has a response, so the budget is what bounds large reads.
pub const HTTP_OUTPUT_BYTES_MAX: usize = 64 << 20;
/// While a category holds more than this, the JSON gateway's calls buffer as little as they can, even without a limit.
pub const LOCAL_OUTPUT_BYTES_MAX: usize = 64 << 20;
/// The changes that wait for a busy thread. Older batches are dropped, and watchers catch up from the revision log.
pub const MAILBOX_BYTES_MAX: usize = 64 << 20;
/// The snapshots that one thread streams. Each pins a different state.
pub(crate) const SNAPSHOTS_MAX: usize = 32;

/// The longest wait for earlier requests. Reading must resume, because they may depend on the client's window updates.
pub const THROTTLE_MS: u64 = 1_000;
/// How long a connection may stall before it is closed, without and with large responses.
pub const LOW_CONNECTION_STALL_MS: u64 = 10_000;
pub const LOW_PARTS_STALL_MS: u64 = 45_000;
/// How long a large response may stall while its view is detached by a compaction, or memory is low.
pub(crate) const RESPONSE_STALL_MS: u64 = 30_000;
/// How long a response may stay detached.
pub(crate) const DETACHED_MS: u64 = 600_000;
pub(crate) const LOW_DETACHED_MS: u64 = 60_000;
/// How long a snapshot may stall. The shorter time also applies at [`SNAPSHOTS_MAX`].
pub(crate) const SNAPSHOT_STALL_MS: u64 = 300_000;
pub(crate) const LOW_SNAPSHOT_STALL_MS: u64 = 30_000;
/// How long a large revision stays available to slow watchers after it has been compacted. It pins disk space.
pub(crate) const COMPACTED_REVISION_MS: u64 = 60_000;

const _: () = {
    // The node's limit on pending proposals is reached first.
    assert!(REQUESTS_BYTES_MAX > cetera_node::limits::WAITING_BYTES_MAX);
    assert!(ALLOWANCE_BYTES_MIN <= RESPONSES_BYTES_MAX && CLIENT_PARTS_BYTES_MAX <= ALLOWANCE_BYTES_MIN);
    assert!(PART_BYTES_MIN <= LOW_PART_BYTES_MAX && LOW_PART_BYTES_MAX <= CONNECTION_BYTES_MIN);
    assert!(LOW_WATCH_OUTPUT_BYTES_MAX < STREAM_OUTPUT_BYTES_MAX);
    // The services fail the stalled calls before the frontend closes their whole connection.
    assert!(RESPONSE_STALL_MS < LOW_PARTS_STALL_MS && THROTTLE_MS < LOW_CONNECTION_STALL_MS);
    assert!(RESPONSE_STALL_MS < LOW_DETACHED_MS && LOW_DETACHED_MS < DETACHED_MS);
    assert!(LOW_SNAPSHOT_STALL_MS < SNAPSHOT_STALL_MS);
};
