//! Provokes the conditions of broken links, with a TCP relay in front of each peer port.

use std::io;

use cetera_node::conditions::Condition as C;
use cetera_testbed::Member;
use tokio::io::{AsyncReadExt as _, AsyncWriteExt as _};
use tokio::net::tcp::{ReadHalf, WriteHalf};
use tokio::net::{TcpListener, TcpStream};
use tokio::runtime::{Builder, Runtime};
use tokio::sync::watch;

use super::data::{damage, write_victim};
use super::{Trial, prepare};

const MTU: usize = 1_400;

#[derive(Clone, Copy, PartialEq)]
enum Mode {
    Open,
    RefusesConnections,
    HoldsLargePackets,
}

fn relay(runtime: &Runtime, member: &mut Member) -> watch::Sender<Mode> {
    let listener = runtime.block_on(TcpListener::bind("127.0.0.1:0")).expect("a free port");
    member.launch.place.advertised = listener.local_addr().expect("an address").to_string();
    let ((switch, mode), target) = (watch::channel(Mode::Open), member.launch.place.peer.clone());
    runtime.spawn(async move {
        while let Ok((caller, _)) = listener.accept().await {
            if *mode.borrow() != Mode::RefusesConnections {
                tokio::spawn(connect(caller, target.clone(), mode.clone()));
            }
        }
    });
    switch
}

async fn connect(mut caller: TcpStream, target: String, mode: watch::Receiver<Mode>) -> io::Result<()> {
    let mut callee = TcpStream::connect(target).await?;
    caller.set_nodelay(true)?;
    callee.set_nodelay(true)?;
    let ((from_caller, to_caller), (from_callee, to_callee)) = (caller.split(), callee.split());
    tokio::try_join!(forward(from_caller, to_callee, mode.clone()), forward(from_callee, to_caller, mode)).map(drop)
}

async fn forward(mut from: ReadHalf<'_>, mut to: WriteHalf<'_>, mut mode: watch::Receiver<Mode>) -> io::Result<()> {
    let mut buffer = vec![0; 16 * MTU];
    while let len @ 1.. = from.read(&mut buffer).await? {
        mode.wait_for(|mode| len <= MTU || *mode != Mode::HoldsLargePackets).await.map_err(io::Error::other)?;
        to.write_all(&buffer[..len]).await?;
    }
    to.shutdown().await
}

pub(super) fn a_link_fails(trial: &mut Trial) {
    let runtime = Builder::new_multi_thread().worker_threads(1).enable_all().build().expect("a runtime");
    let mut cluster = prepare(3, &[]);
    let relays: Vec<_> = cluster.iter_mut().map(|member| relay(&runtime, member)).collect();
    cluster.update_initial_cluster();
    cluster.start_all().iter().for_each(|member| _ = trial.clears(member, &[C::Unsettled]));
    let leader = cluster.leader();
    // Of two disconnected followers, the one with the higher ID counts as cut off.
    let mut followers = [(leader + 1) % 3, (leader + 2) % 3];
    followers.sort_by_key(|at| cluster.id(*at));
    let (other, member, relay) = (&cluster[followers[0]], &cluster[followers[1]], &relays[followers[1]]);

    relay.send_replace(Mode::RefusesConnections);
    trial.shows(other, &[C::MemberUnchecked]);
    trial.shows(other.start().await_ready(), &[C::Unsettled]);
    trial.shows(member, &[C::LinkDown, C::CutOff]);
    relay.send_replace(Mode::Open);
    trial.clears(other, &[C::MemberUnchecked, C::Unsettled]);
    trial.clears(member, &[C::LinkDown, C::CutOff]);

    relay.send_replace(Mode::HoldsLargePackets);
    cluster.despite_elections(|client| client.put("key", &"x".repeat(10 * MTU)));
    trial.shows(member, &[C::LinkStalled, C::Stale, C::MemberBehind]);
    relay.send_replace(Mode::Open);
    trial.clears(member, &[C::LinkStalled, C::Stale, C::MemberBehind]);

    write_victim(&cluster);
    member.stop();
    trial.clears(member.start(), &[C::Unsettled]);
    // The relay holds back the snapshot that repairs the member.
    relay.send_replace(Mode::HoldsLargePackets);
    damage(member);
    trial.shows(member, &[C::Fenced]);
    relay.send_replace(Mode::Open);
    trial.clears(member, &[C::Fenced]);
}
