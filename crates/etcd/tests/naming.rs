//! Services, and where their instances are.

use crate::common::{Gate, until};
use bytes::{Buf, BufMut};
use cetera_etcd::raw::proto::etcdserverpb::StatusResponse;
use cetera_etcd::{Client, Instance, Op, Put, ServiceChange};
use cetera_testing::Server;
use prost::Message;
use std::time::Duration;
use tonic::codec::{Codec, DecodeBuf, Decoder, EncodeBuf, Encoder};
use tonic::transport::Channel;
use tonic::{Request, Status};

#[tokio::test]
async fn instances_are_added_and_removed() {
    let server = Server::start().expect("a server");
    let client = Client::new(server.endpoint()).expect("an address");
    let greeter = client.service("greeter");
    let lease = client.lease(Duration::from_secs(60)).await.expect("a lease");
    greeter.add("10.0.0.1:80").lease(&lease).await.expect("added");
    client.service("greeter2").add("10.9.9.9:80").await.expect("added");
    client.put("greeter/nonsense", "no JSON").await.expect("written");
    assert_eq!(greeter.instances().await.expect("instances"), [Instance::new("10.0.0.1:80")]);
    assert_eq!(client.get("greeter/10.0.0.1:80").await.expect("read").kvs[0].lease, Some(lease.id()));

    let mut changes = greeter.changes();
    let first = changes.try_next().await.expect("no error").expect("a change");
    assert_eq!(first, ServiceChange::Insert(Instance::new("10.0.0.1:80")));
    // Several at once.
    let more = [Instance::new("10.0.0.2:80").metadata(7), Instance::new("10.0.0.3:80")];
    let puts = more.iter().map(|instance| Op::from(Put::new(greeter.key(&instance.id), instance.to_string())));
    client.txn().then_all(puts).await.expect("added");
    for instance in more {
        assert_eq!(changes.try_next().await, Ok(Some(ServiceChange::Insert(instance))));
    }
    greeter.remove("10.0.0.2:80").await.expect("removed");
    assert_eq!(changes.try_next().await, Ok(Some(ServiceChange::Remove("10.0.0.2:80".to_string()))));
    lease.revoke().await.expect("revoked");
    assert_eq!(changes.try_next().await, Ok(Some(ServiceChange::Remove("10.0.0.1:80".to_string()))));
}

#[tokio::test]
async fn an_instance_removal_missed_during_an_outage_is_reported() {
    let server = Server::start().expect("a server");
    let client = Client::new(server.endpoint()).expect("an address");
    let gate = Gate::to(server.endpoint()).await;
    let greeter = client.service("greeter");
    greeter.add("a:1").await.expect("added");
    let mut changes = Client::new(&gate.endpoint).expect("an address").service("greeter").changes();
    changes.try_next().await.expect("no error");
    gate.close();
    greeter.remove("a:1").await.expect("removed");
    let last = greeter.add("b:1").await.expect("added").revision();
    client.compact(last).await.expect("compacted");
    gate.open();
    assert_eq!(changes.try_next().await, Ok(Some(ServiceChange::Remove("a:1".to_string()))));
    assert_eq!(changes.try_next().await, Ok(Some(ServiceChange::Insert(Instance::new("b:1")))));
}

/// Messages as their bytes: what `tonic` generates is no matter here.
struct AsBytes;

impl Codec for AsBytes {
    type Encode = Vec<u8>;
    type Decode = Vec<u8>;
    type Encoder = AsBytes;
    type Decoder = AsBytes;
    fn encoder(&mut self) -> AsBytes {
        AsBytes
    }
    fn decoder(&mut self) -> AsBytes {
        AsBytes
    }
}

impl Encoder for AsBytes {
    type Item = Vec<u8>;
    type Error = Status;
    fn encode(&mut self, message: Vec<u8>, to: &mut EncodeBuf<'_>) -> Result<(), Status> {
        to.put_slice(&message);
        Ok(())
    }
}

impl Decoder for AsBytes {
    type Item = Vec<u8>;
    type Error = Status;
    fn decode(&mut self, from: &mut DecodeBuf<'_>) -> Result<Option<Vec<u8>>, Status> {
        Ok(Some(from.copy_to_bytes(from.remaining()).to_vec()))
    }
}

/// Which member answers a call of `tonic`. None: the one asked is gone.
async fn who_answers(channel: &Channel) -> Option<u64> {
    let mut grpc = tonic::client::Grpc::new(channel.clone());
    grpc.ready().await.ok()?;
    let path = "/etcdserverpb.Maintenance/Status".parse().expect("a path");
    let answer = grpc.unary(Request::new(Vec::new()), path, AsBytes).await.ok()?;
    let status = StatusResponse::decode(&answer.into_inner()[..]).expect("a status");
    status.header.map(|header| header.member_id)
}

#[tokio::test]
async fn a_tonic_channel_follows_the_registered_instances() {
    let members = [Server::start().expect("a server"), Server::start().expect("a server")];
    let registry = Server::start().expect("a server");
    let service = Client::new(registry.endpoint()).expect("an address").service("members");
    let channel = service.channel();
    let early = tokio::spawn({
        let channel = channel.clone();
        async move { who_answers(&channel).await }
    });
    service.add(members[0].endpoint()).await.expect("added");
    let first = early.await.expect("no panic").expect("it waits for an instance");
    service.add(members[1].endpoint()).await.expect("added");
    until("the second has its turn", async || who_answers(&channel).await.is_some_and(|id| id != first)).await;
    // The registry may be away for a while, and know another by then.
    registry.stop();
    assert!(who_answers(&channel).await.is_some());
    registry.restart().expect("a server");
    service.remove(members[0].endpoint()).await.expect("removed");
    let only_the_second = async || {
        for _ in 0..16 {
            if who_answers(&channel).await.is_none_or(|id| id == first) {
                return false;
            }
        }
        true
    };
    until("the first has no turn any more", only_the_second).await;
}

#[cfg(target_os = "linux")]
#[tokio::test]
async fn a_tonic_channel_raises_no_sigpipe() {
    use std::sync::atomic::{AtomicBool, Ordering::Relaxed};
    thread_local!(static IS_RAISED: AtomicBool = const { AtomicBool::new(false) });
    extern "C" fn record(_: i32) {
        IS_RAISED.with(|it| it.store(true, Relaxed));
    }
    // SAFETY: The handler only sets a flag. To other tests, it is the same as ignoring the signal.
    unsafe { libc::signal(libc::SIGPIPE, record as *const () as libc::sighandler_t) };
    let (registry, instance) = (Server::start().unwrap(), Server::start().unwrap());
    let (service, gate) = (Client::new(registry.endpoint()).unwrap().service("s"), Gate::to(instance.endpoint()).await);
    service.add(gate.endpoint.as_str()).await.unwrap();
    let channel = service.channel();
    who_answers(&channel).await.unwrap();

    // The gate runs on this thread, so the channel writes before it sees the end of its connection.
    let port = gate.endpoint.parse::<std::net::SocketAddr>().unwrap().port();
    for entry in std::fs::read_dir("/proc/self/fd").unwrap() {
        let descriptor = entry.unwrap().file_name().to_str().unwrap().parse().unwrap();
        // SAFETY: The call writes at most `len` bytes. Only the channel connects to the gate.
        unsafe {
            let (mut peer, mut len) = (std::mem::zeroed::<libc::sockaddr_in>(), size_of::<libc::sockaddr_in>() as u32);
            libc::getpeername(descriptor, (&raw mut peer).cast(), &raw mut len);
            if (i32::from(peer.sin_family), u16::from_be(peer.sin_port)) == (libc::AF_INET, port) {
                libc::shutdown(descriptor, libc::SHUT_WR);
            }
        }
    }
    until("the channel reconnects", async || who_answers(&channel).await.is_some()).await;
    assert!(!IS_RAISED.with(|it| it.load(Relaxed)));
    // SAFETY: The signal has a handler.
    unsafe { libc::raise(libc::SIGPIPE) };
    assert!(IS_RAISED.with(|it| it.load(Relaxed)), "the program still receives its own signals");
}
