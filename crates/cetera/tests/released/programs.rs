//! Uses the server's plumbing and entry points as programs written against the releases do. The plumbing may gain
//! fields and variants, so `cargo xtask api` does not protect these uses.

use std::ffi::OsString;
use std::sync::mpsc;

use bytes::Bytes;
use cetera_node::event::{Effects, Event, Proposal, Ticket};
use cetera_node::published::Published;
use cetera_proto::ceterapb::{ChildrenRequest, PeerMessage, peer_message};
use cetera_proto::grpc::{Code, FrameError};
use cetera_proto::services::{METHODS, MethodId};
use cetera_server::bootstrap::Machine;
use cetera_server::config::{Config, ConsoleMode, Discovery, RegistryOptions};
use cetera_server::front::Assembler;
use cetera_server::member::{Happening, Member, MemberEvent};
use cetera_server::node_thread::NodeHandle;
use cetera_server::transport::{CallMetadata, Status};

const _: [fn(Vec<OsString>) -> i32; 4] =
    [cetera_server::main, cetera_ctl::main, cetera_ctl::main_as_cetera, cetera_util::main];
const _: fn(&[OsString]) -> i32 = cetera_server::show_config;

/// Embeds a member.
const _: fn(Config) -> Result<(), String> = |config| {
    let (events, receiver) = mpsc::channel::<Happening>();
    let mut member = Member::start(config, &Machine::own(), events.clone())?;
    let _: Option<i32> = member.serve(&receiver, || drop(events.send(MemberEvent::Stop(0))))?;
    member.stop(std::time::Duration::ZERO)
};

/// Sends events, which needs a literal of each variant that has named fields, and reads the published state.
const _: fn(&NodeHandle) -> (u64, u64) = |node| {
    let ticket = Ticket { frontend: 0, slot: 0 };
    node.send(Event::Propose(vec![Proposal { ticket, id: 1, request: Bytes::new() }]));
    node.send(Event::Transfer { ticket: None, to: 1 });
    node.send(Event::SnapshotSent { to: 1, id: 1, ok: true });
    node.send(Event::Tick { now_ms: 1 });
    let Published { applied_index, committed_index, .. } = *node.published();
    (applied_index, committed_index)
};

/// Starts from a default value, and sets or reads some fields.
const _: fn() -> (ChildrenRequest, CallMetadata, usize) = || {
    let Effects { messages, .. } = Effects { more: true, ..Effects::default() };
    let is_raft = |message: &&PeerMessage| matches!(message.body, Some(peer_message::Body::Raft(_)));
    (
        ChildrenRequest { prefix: Bytes::new(), ..Default::default() },
        CallMetadata { token: None, ..Default::default() },
        messages.iter().filter(is_raft).count(),
    )
};

fn config(flags: &[&str]) -> Config {
    let flags: Vec<OsString> = flags.iter().map(OsString::from).collect();
    Config::read(&flags, std::iter::empty(), &mut Vec::new()).expect("valid flags")
}

#[test]
fn the_console_mode_has_both_of_its_names() {
    let mut config = Config { name: "renamed".to_owned(), ..config(&["--console=read-write"]) };
    assert_eq!(config.console, cetera_console::Mode::ReadWrite);
    config.console = cetera_console::Mode::Off;
    assert_eq!(config.console, ConsoleMode::Off);
}

#[test]
fn the_registry_options_have_both_of_their_names() {
    let config = config(&["--discovery-endpoints=http://127.0.0.1:1", "--discovery-token=a"]);
    let Discovery::Registry(options) = config.discovery else { panic!("{:?}", config.discovery) };
    let options: Box<cetera_discovery::token::Options> = options;
    let options: RegistryOptions = *options;
    assert_eq!(options.token, "a");
    // A future does nothing until it is polled.
    drop(cetera_discovery::token::join(&options, 1, "a=http://127.0.0.1:2", &|_| {}));
}

#[test]
fn an_assembler_error_works_as_a_status_and_as_a_frame_error() {
    let push = || Assembler::new(1, None).push(Bytes::from_static(b"\0\0\0\0\x02ab"), drop);
    let error: FrameError = push().expect_err("too large");
    assert_eq!(error.code, Code::ResourceExhausted);
    assert_eq!(error.code, 8);
    assert_eq!(error.code, cetera_net::grpc::code::RESOURCE_EXHAUSTED);
    let propagate = || -> Result<(), Status> { Ok(push()?) };
    assert_eq!(propagate(), Err(Status { code: 8, message: error.message }));
}

#[test]
fn a_method_id_indexes_the_table() {
    assert!(METHODS.iter().enumerate().all(|(index, method)| method.id as usize == index));
    assert_eq!(MethodId::Put.method().path, "/etcdserverpb.KV/Put");
}
