//! Tests a member in a program that has its own signal settings, descriptors, child processes and runtimes.

use std::io::{ErrorKind, IoSlice};
use std::net::{TcpListener, TcpStream};
use std::os::unix::net::UnixListener;
use std::time::Duration;
use std::{env, fs, thread};

use cetera_embed::etcd::raw::ParsedEndpoint;
use cetera_embed::{Client, Options};
use cetera_net::socket::{Accepted, Socket};
use cetera_testbed::host::{Forked, is_isolated, limit_open_files, restore_sigpipe, use_descriptors_except};
use cetera_testbed::process::free_address;
use tempfile::tempdir;
use tokio::io::{AsyncReadExt as _, AsyncWrite, AsyncWriteExt as _};
use tokio::runtime::Builder;
use tokio::task::JoinSet;

use crate::cluster::{start_all, three};
use crate::{get, put, retry, soon, start};

async fn write_until_broken(mut socket: impl AsyncWrite + Unpin) {
    retry(async || match socket.write_vectored(&[IoSlice::new(b"a"), IoSlice::new(b"b")]).await {
        Err(error) if error.kind() == ErrorKind::BrokenPipe => Ok(()),
        other => Err(other),
    })
    .await;
}

#[tokio::test]
async fn no_kind_of_socket_raises_sigpipe() {
    if !is_isolated() {
        return;
    }
    restore_sigpipe();
    let dir = tempdir().unwrap();
    let (path, address) = (dir.path().join("socket"), free_address());
    let listeners = (UnixListener::bind(&path).unwrap(), TcpListener::bind(&address).unwrap());
    let (mut of_clients, mut of_members) = (Vec::new(), Vec::new());
    for endpoint in [format!("unix://{}", path.display()), address.clone()] {
        of_clients.push(ParsedEndpoint::parse(&endpoint).unwrap().connect_http(None).await.unwrap());
    }
    of_members.push(Socket::Left(tokio::net::TcpStream::connect(&address).await.unwrap()));
    of_members.push(Socket::Right(tokio::net::UnixStream::connect(&path).await.unwrap()));
    drop(listeners);
    for socket in of_clients {
        write_until_broken(socket).await;
    }
    for mut socket in of_members {
        write_until_broken(&mut socket).await;
        write_until_broken(Accepted::new(socket)).await;
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "slow: run ./scripts/test --long"]
async fn members_that_stop_under_load_raise_no_sigpipe() {
    if !is_isolated() {
        return;
    }
    restore_sigpipe();
    for (scheme, has_tls) in [("http", "false"), ("https", "true")] {
        let dir = tempdir().unwrap();
        let options = three(&dir, scheme).map(|options| options.flag("peer-auto-tls", has_tls));
        let (mut members, mut load) = (start_all(&options).await, JoinSet::new());
        for client in members.iter().map(|member| member.client().with_timeout(Duration::from_secs(1))) {
            load.spawn(async move {
                for _ in 0..2_000 {
                    let _ = client.put("load", vec![0; 2_000]).await;
                }
            });
        }
        for (index, options) in options.iter().enumerate() {
            put(&members[index].client(), "a", "1").await;
            drop(members.remove(index));
            members.insert(index, start(options).await);
        }
    }
}

#[tokio::test]
#[ignore = "slow: run ./scripts/test --long"]
async fn clients_and_peers_connect_when_the_program_uses_most_descriptors() {
    if !is_isolated() {
        return;
    }
    limit_open_files(1_024);
    let dir = tempdir().unwrap();
    let options = three(&dir, "http");
    let mut members = start_all(&options).await;
    drop(members.pop());
    let _files = use_descriptors_except(120);
    members.push(start(&options[2]).await);
    for member in &members {
        put(&Client::new(member.endpoint()).unwrap(), "a", "1").await;
    }
}

#[tokio::test]
async fn a_full_client_port_leaves_descriptors_for_the_program() {
    if !is_isolated() {
        return;
    }
    limit_open_files(256);
    let (dir, address) = (tempdir().unwrap(), free_address());
    let member = start(&Options::new(&dir).client_url(format!("http://{address}")).flag("threads", "1")).await;
    let _files = use_descriptors_except(90);
    let connect = async || {
        let mut socket = tokio::net::TcpStream::connect(&address).await.unwrap();
        socket.write_all(format!("GET /version HTTP/1.1\r\nHost: {address}\r\n\r\n").as_bytes()).await?;
        soon(socket.read_u8()).await.map(|_| socket)
    };
    let mut open = Vec::new();
    while let Ok(socket) = connect().await {
        open.push(socket);
    }
    // Both ends of each connection are in this process.
    assert!((20..40).contains(&open.len()), "{}", open.len());
    put(&Client::new(member.endpoint()).unwrap(), "a", "1").await;
    drop(open);
    for _ in 0..100 {
        retry(connect).await;
    }
}

#[tokio::test]
#[ignore = "slow: run ./scripts/test --long"]
async fn a_child_process_keeps_neither_ports_nor_the_directory() {
    if !is_isolated() {
        return;
    }
    let (dir, addresses) = (tempdir().unwrap(), [(); 3].map(|()| free_address()));
    let [peer, client, metrics] = addresses.each_ref().map(|address| format!("http://{address}"));
    let options = Options::new(&dir).client_url(client).flag("listen-metrics-urls", metrics);
    let assert_free = || {
        for address in &addresses {
            TcpListener::bind(address).unwrap();
        }
    };

    let waiting = options.clone().cluster("m", format!("m={peer},absent=http://{}", free_address()));
    let mut children = tokio::select! {
        result = waiting.start() => panic!("one of two members cannot be ready: {result:?}"),
        child = retry(async || TcpStream::connect(&addresses[0]).map(|_| Forked::start())) => vec![child],
    };
    assert_free();
    for is_graceful in [true, false, true] {
        let member = start(&options.clone().cluster("m", format!("m={peer}"))).await;
        put(&member.client(), "a", "1").await;
        children.push(Forked::start());
        if is_graceful {
            soon(member.shutdown()).await.unwrap()
        } else {
            drop(member)
        }
        assert_free();
    }
}

#[tokio::test]
#[ignore = "slow: run ./scripts/test --long"]
async fn a_start_without_enough_descriptors_fails_cleanly() {
    if !is_isolated() {
        return;
    }
    limit_open_files(256);
    let dir = tempdir().unwrap();
    let options = Options::new(&dir).client_url(format!("http://{}", free_address()));
    put(&start(&options).await.client(), "a", "1").await;
    for free in 0.. {
        let _files = use_descriptors_except(free);
        let Err(error) = soon(options.clone().start()).await else { break };
        assert!(
            ["os error 24", "file descriptors"].iter().any(|cause| error.to_string().contains(cause)),
            "{free}: {error}"
        );
    }
    assert_eq!(get(&start(&options).await.client(), "a").await.as_deref(), Some("1"));
}

/// A profiler's signal interrupts system calls on any thread.
#[tokio::test]
async fn signals_and_a_new_working_directory_do_not_disturb_a_member() {
    extern "C" fn ignore(_: libc::c_int) {}
    if !is_isolated() {
        return;
    }
    // SAFETY: zeros are a valid `sigaction`, without `SA_RESTART`, and the handler does nothing.
    unsafe {
        let action = libc::sigaction { sa_sigaction: ignore as *const () as usize, ..std::mem::zeroed() };
        libc::sigaction(libc::SIGPROF, &raw const action, std::ptr::null_mut());
    }
    thread::spawn(|| {
        loop {
            for entry in fs::read_dir("/proc/self/task").unwrap().flatten() {
                let thread_id: libc::pid_t = entry.file_name().to_str().unwrap().parse().unwrap();
                // SAFETY: the signal has a handler, and can reach only this process.
                unsafe { libc::syscall(libc::SYS_tgkill, libc::getpid(), thread_id, libc::SIGPROF) };
            }
            thread::sleep(Duration::from_millis(2));
        }
    });
    let (dir, elsewhere) = (tempdir().unwrap(), tempdir().unwrap());
    for round in 1..=3 {
        env::set_current_dir(&dir).unwrap();
        let member = start(&Options::new("data")).await;
        env::set_current_dir(&elsewhere).unwrap();
        for _ in 0..10 {
            soon(member.client().put("a", vec![0; 100_000])).await.unwrap();
        }
        assert_eq!(soon(member.client().get("a")).await.unwrap().kvs[0].version, 10 * round);
        soon(member.shutdown()).await.unwrap();
    }
    assert_eq!(fs::read_dir(&elsewhere).unwrap().count(), 0);
}

#[test]
fn a_member_outlives_runtimes_and_needs_none_of_their_drivers() {
    let dir = tempdir().unwrap();
    let bare = || Builder::new_current_thread().build().unwrap();
    let member = bare().block_on(Options::new(&dir).start()).unwrap();
    for value in ["1", "2"] {
        Builder::new_current_thread().enable_all().build().unwrap().block_on(put(&member.client(), "a", value));
    }
    bare().block_on(member.shutdown()).unwrap();
}
