//! Defines the command tree. Each top-level command has its own module.

mod alarm;
mod auth;
mod check;
mod compaction;
mod completion;
mod defrag;
mod del;
mod downgrade;
mod du;
mod edit;
mod elect;
mod endpoint;
mod export;
mod get;
mod help;
mod history;
mod holder;
mod import;
mod lease;
mod limit;
mod lock;
mod ls;
mod make_mirror;
mod member;
mod move_leader;
mod options;
mod progress;
mod put;
mod role;
mod signal;
mod snapshot;
mod status;
mod top;
pub(crate) mod txn;
mod user;
mod version;
mod watch;

use cetera_args::Command;

use crate::connect::GLOBAL_FLAGS;

const KEY_VALUE: &str = "Key-value commands";
const MAINTENANCE: &str = "Cluster maintenance commands";
const CONCURRENCY: &str = "Concurrency commands";
const AUTHENTICATION: &str = "Authentication commands";
const UTILITY: &str = "Utility commands";

pub(crate) static ROOT: Command = Command {
    usage: "etcdctl",
    short: "A simple command line client for etcd3.",
    persistent: GLOBAL_FLAGS,
    hides_persistent: true,
    // Contract T-8.
    groups: &[KEY_VALUE, MAINTENANCE, CONCURRENCY, AUTHENTICATION, UTILITY],
    children: &[
        get::COMMAND,
        put::COMMAND,
        del::COMMAND,
        txn::COMMAND,
        compaction::COMMAND,
        ls::COMMAND,
        history::COMMAND,
        edit::COMMAND,
        du::COMMAND,
        export::COMMAND,
        import::COMMAND,
        alarm::COMMAND,
        defrag::COMMAND,
        endpoint::COMMAND,
        move_leader::COMMAND,
        watch::COMMAND,
        version::COMMAND,
        lease::COMMAND,
        member::COMMAND,
        status::COMMAND,
        top::COMMAND,
        limit::COMMAND,
        snapshot::COMMAND,
        make_mirror::COMMAND,
        lock::COMMAND,
        elect::COMMAND,
        auth::COMMAND,
        user::COMMAND,
        role::COMMAND,
        check::COMMAND,
        completion::COMMAND,
        downgrade::COMMAND,
        options::COMMAND,
        help::COMMAND,
    ],
    ..Command::EMPTY
};
