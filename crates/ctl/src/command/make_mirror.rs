//! Implements `make-mirror`, which copies keys to another cluster and then replicates every change.
//!
//! The initial copy reads a single revision, and the watch starts at the next one. Each source revision becomes one
//! transaction at the destination, or several if it exceeds `--max-txn-ops`.

use super::UTILITY;
use crate::connect::{Session, hint, rpc, tls, unreachable, user_and_password};
use cetera_args::exit::Exit;
use cetera_args::{Command, Flag, Invocation, Values, print};
use cetera_etcd::raw::RawWatcher;
use cetera_etcd::{Client, Delete, Op, Put};
use cetera_proto::etcdserverpb::range_request::{SortOrder, SortTarget};
use cetera_proto::etcdserverpb::{PutRequest, RangeRequest, RequestOp, TxnRequest, WatchCreateRequest};
use cetera_proto::mvccpb::Event;
use cetera_proto::mvccpb::event::EventType;
use std::cell::Cell;
use std::time::Duration;

pub(super) const COMMAND: Command = Command {
    usage: "make-mirror [options] <destination>",
    short: "Makes a mirror at the destination etcd cluster",
    group: UTILITY,
    flags: &[
        Flag::text("prefix", "", "Key-value prefix to mirror"),
        Flag::int("rev", "0", "Specify the kv revision to start to mirror"),
        Flag::int(
            "max-txn-ops",
            "128",
            "Maximum number of operations permitted in a transaction during syncing updates.",
        ),
        Flag::text(
            "dest-prefix",
            "",
            "destination prefix to mirror a prefix to a different prefix in the destination cluster",
        ),
        Flag::bool("no-dest-prefix", "mirror key-values to the root of the destination cluster"),
        Flag::text(
            "dest-cert",
            "",
            "Identify secure client using this TLS certificate file for the destination cluster",
        ),
        Flag::text("dest-key", "", "Identify secure client using this TLS key file"),
        Flag::text("dest-cacert", "", "Verify certificates of TLS enabled secure servers using this CA bundle"),
        Flag::bool("dest-insecure-transport", "Disable transport security for client connections").default("true"),
        Flag::text(
            "dest-user",
            "",
            "Destination username[:password] for authentication (prompt if password is not supplied)",
        ),
        Flag::text(
            "dest-password",
            "",
            "Destination password for authentication (if this option is used, --user option shouldn't include password)",
        ),
    ],
    run: Some(run),
    ..Command::EMPTY
};

/// The number of keys per page of the initial copy.
const PAGE: i64 = 1_000;
const PROGRESS_INTERVAL: Duration = Duration::from_secs(30);

fn run(invocation: &Invocation) -> Result<(), Exit> {
    let [destination] = &invocation.args[..] else {
        return Err(Exit::bad_args("make-mirror takes one destination argument"));
    };
    let flags = &invocation.flags;
    let [cert, key, cacert] = ["dest-cert", "dest-key", "dest-cacert"].map(|name| flags.text(name));
    let tls = tls(cert, key, cacert, flags.bool("dest-insecure-transport"), false)?;
    let user = user_and_password(
        flags.text("dest-user"),
        flags.text("dest-password"),
        "Destination Password: ",
        "--dest-password",
    )?;
    let session = Session::open(invocation)?;
    session.warn_without_server();
    let (destination, target) = session.other_cluster_client(&String::from_utf8_lossy(destination), user, tls)?;
    let mirror = Mirror::new(session.without_timeout(), destination.with_timeout(None), target.clone(), flags)?;
    session.block_on(async {
        unreachable::warn_while_trying(&destination, session.config.dial_timeout, target).await;
        tokio::select! {
            ended = mirror.run() => ended,
            reported = mirror.report_progress() => reported,
        }
    })
}

struct Mirror {
    source: Client,
    destination: Client,
    /// The destination, as the subject of a hint.
    target: Option<hint::Target>,
    prefix: Vec<u8>,
    /// Replaces `prefix` at the destination.
    new_prefix: Vec<u8>,
    /// If set, the mirror skips the initial copy and starts watching at this revision.
    first_revision: Option<i64>,
    max_ops: usize,
    total: Cell<i64>,
}

impl Mirror {
    fn new(source: Client, destination: Client, target: Option<hint::Target>, flags: &Values) -> Result<Mirror, Exit> {
        let (prefix, new_prefix) = (flags.text("prefix"), flags.text("dest-prefix"));
        let no_prefix = flags.bool("no-dest-prefix");
        if no_prefix && !new_prefix.is_empty() {
            let text = "`--dest-prefix` and `--no-dest-prefix` cannot be set at the same time, choose one";
            return Err(Exit::bad_args(text));
        }
        let first_revision = Some(flags.int("rev")).filter(|revision| *revision > 1);
        // etcdctl defaults to the source prefix only when it makes an initial copy.
        let keep_prefix = !no_prefix && new_prefix.is_empty() && first_revision.is_none();
        Ok(Mirror {
            source,
            destination,
            target,
            prefix: prefix.into(),
            new_prefix: if keep_prefix { prefix } else { new_prefix }.into(),
            first_revision,
            max_ops: usize::try_from(flags.int("max-txn-ops")).unwrap_or(0).max(1),
            total: Cell::new(0),
        })
    }

    async fn write<R: rpc::Request>(&self, request: &R) -> Result<R::Response, rpc::Error> {
        rpc::paced(&self.destination, request).await.inspect_err(|error| hint::blame_at(&error.0, self.target.clone()))
    }

    async fn report_progress(&self) -> Result<(), Exit> {
        loop {
            tokio::time::sleep(PROGRESS_INTERVAL).await;
            print(format!("{}\n", self.total.get()).as_bytes())?;
        }
    }

    /// Mirrors until a request fails or the source ends the watch.
    async fn run(&self) -> Result<(), Exit> {
        let start_revision = match self.first_revision {
            Some(revision) => revision,
            None => self.copy().await? + 1,
        };
        let (key, range_end) = rpc::prefix_range(&self.prefix);
        let watch = WatchCreateRequest { key, range_end, start_revision, ..Default::default() };
        let mut watcher = RawWatcher::new(&self.source, watch);
        while let Some(response) = rpc::next_response(&mut watcher).await? {
            if let Some(reason) = rpc::watch_error(&response) {
                return Err(Exit::error(reason));
            }
            for ops in self.transactions(&response.events) {
                let count = ops.len() as i64;
                let success = ops.into_iter().map(RequestOp::from).collect();
                self.write(&TxnRequest { success, ..Default::default() }).await?;
                self.total.set(self.total.get() + count);
            }
        }
        Err(Exit::error("the source cluster closed the watch"))
    }

    /// Copies all keys at the current revision, and returns that revision.
    async fn copy(&self) -> Result<i64, Exit> {
        // A read of any key returns the current revision.
        let probe = if self.prefix.is_empty() { b"foo".to_vec() } else { self.prefix.clone() };
        let revision = rpc::get(&self.source, probe).await?.header.map_or(0, |header| header.revision);
        let (key, range_end) = rpc::prefix_range(&self.prefix);
        let mut page = RangeRequest { key, range_end, limit: PAGE, revision, ..Default::default() };
        page.set_sort_target(SortTarget::Key);
        page.set_sort_order(SortOrder::Ascend);
        loop {
            let response = rpc::paced(&self.source, &page).await?;
            let last = response.kvs.last().map(|kv| kv.key.clone());
            for kv in response.kvs {
                let put = PutRequest { key: self.renamed(&kv.key).into(), value: kv.value, ..Default::default() };
                self.write(&put).await?;
                self.total.set(self.total.get() + 1);
            }
            match last {
                Some(last) if response.more => page.key = [&last[..], b"\0"].concat().into(),
                _ => return Ok(revision),
            }
        }
    }

    /// Groups events into one transaction per revision, splitting those that are too large.
    fn transactions(&self, events: &[Event]) -> Vec<Vec<Op>> {
        let revision = |event: &Event| event.kv.as_ref().map_or(0, |kv| kv.mod_revision);
        let by_revision = events.chunk_by(|a, b| revision(a) == revision(b));
        let batches = by_revision.flat_map(|events| events.chunks(self.max_ops));
        batches.map(|events| events.iter().map(|event| self.op(event)).collect()).collect()
    }

    fn op(&self, event: &Event) -> Op {
        let kv = event.kv.clone().unwrap_or_default();
        let key = self.renamed(&kv.key);
        if event.r#type == EventType::Delete as i32 { Delete::new(key).into() } else { Put::new(key, kv.value).into() }
    }

    fn renamed(&self, key: &[u8]) -> Vec<u8> {
        let rest = key.strip_prefix(&self.prefix[..]).unwrap_or(key);
        [&self.new_prefix[..], rest].concat()
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use cetera_proto::mvccpb::KeyValue;

    fn mirror(args: &[&str]) -> Result<Mirror, Exit> {
        let args = args.iter().map(|arg| arg.as_bytes().to_vec()).collect();
        let call = cetera_args::parse_line(&MAKE_MIRROR, args).map_err(Exit::bad_args)?;
        let client = || Client::new("127.0.0.1:1").expect("a client");
        Mirror::new(client(), client(), None, &call.flags)
    }

    static MAKE_MIRROR: Command = COMMAND;

    #[test]
    fn keys_get_their_new_prefix() {
        for (args, key, renamed) in [
            (&["d"][..], "a/b", "a/b"),
            (&["--prefix=a/", "d"], "a/b", "a/b"),
            (&["--prefix=a/", "--dest-prefix=c/", "d"], "a/a/b", "c/a/b"),
            (&["--dest-prefix=c/", "d"], "a", "c/a"),
            (&["--prefix=a/", "--no-dest-prefix", "d"], "a/b", "b"),
            (&["--prefix=a/", "--rev=5", "d"], "a/b", "b"),
        ] {
            assert_eq!(mirror(args).expect("good flags").renamed(key.as_bytes()), renamed.as_bytes(), "{args:?}");
        }
        let both = mirror(&["--dest-prefix=c", "--no-dest-prefix", "d"]).err().expect("refused");
        assert_eq!(both.code, cetera_args::exit::BAD_ARGS);
    }

    #[test]
    fn one_revision_is_one_transaction_if_it_fits() {
        let event = |key: &str, mod_revision, r#type: EventType| Event {
            r#type: r#type as i32,
            kv: Some(KeyValue { key: key.to_owned().into(), mod_revision, ..Default::default() }),
            prev_kv: None,
        };
        let events = [
            event("a", 2, EventType::Put),
            event("b", 2, EventType::Delete),
            event("c", 2, EventType::Put),
            event("a", 3, EventType::Put),
        ];
        let lengths = |mirror: Mirror| mirror.transactions(&events).iter().map(Vec::len).collect::<Vec<_>>();
        assert_eq!(lengths(mirror(&["d"]).expect("good")), [3, 1]);
        assert_eq!(lengths(mirror(&["--max-txn-ops=2", "d"]).expect("good")), [2, 1, 1]);
        let ops = mirror(&["d"]).expect("good").transactions(&events);
        assert!(matches!(ops[0][1], Op::Delete(_)) && matches!(ops[0][2], Op::Put(_)));
    }
}
