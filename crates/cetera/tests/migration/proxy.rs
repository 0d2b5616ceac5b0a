//! Tests members that reach each other only through HTTP proxies without support for upgrades.

use std::io::{self, BufRead as _, BufReader, Read as _, Write as _};
use std::net::{TcpListener, TcpStream};

use cetera_testbed::cluster::ELECTION;
use cetera_testbed::wait::{eventually, retry};
use cetera_testbed::{Cluster, Member};

use crate::programs::Implementation::{Cetera, Etcd};

/// Forwards one complete request per connection, and streams only the response.
fn forward(mut client: TcpStream, backend: &str, rejects_upgrades: bool) -> io::Result<()> {
    let (mut reader, mut head, mut length) = (BufReader::new(client.try_clone()?), String::new(), 0);
    for line in reader.by_ref().lines() {
        let line = line?;
        match line.to_ascii_lowercase().split_once(": ") {
            _ if line.is_empty() => break,
            Some(("upgrade", _)) if rejects_upgrades => return client.write_all(b"HTTP/1.1 403 Forbidden\r\n\r\n"),
            Some(("connection" | "upgrade", _)) => continue,
            Some(("content-length", value)) => length = value.parse().map_err(io::Error::other)?,
            _ => {}
        }
        head += &format!("{line}\r\n");
    }
    let mut body = vec![0; length];
    reader.read_exact(&mut body)?;
    let Ok(mut server) = TcpStream::connect(backend) else {
        return client.write_all(b"HTTP/1.1 502 Bad Gateway\r\nContent-Length: 0\r\n\r\n");
    };
    server.write_all(&[head.as_bytes(), b"Connection: close\r\n\r\n", &body].concat())?;
    client.set_nodelay(true)?;
    io::copy(&mut server, &mut client).map(drop)
}

/// Prepares three members. The first one's proxy rejects upgrade requests, and the others drop the header.
fn behind_proxies() -> Cluster {
    let mut cluster = Cluster::new(Cetera, 3, &["--heartbeat-interval=50", "--election-timeout=500"]);
    for (index, member) in cluster.iter_mut().enumerate() {
        let (listener, backend) = (TcpListener::bind("127.0.0.1:0").unwrap(), member.launch.place.peer.clone());
        member.launch.place.advertised = listener.local_addr().unwrap().to_string();
        std::thread::spawn(move || {
            for client in listener.incoming().map_while(Result::ok) {
                let backend = backend.clone();
                std::thread::spawn(move || forward(client, &backend, index == 0));
            }
        });
    }
    cluster.update_initial_cluster();
    cluster
}

fn put(member: &Member, key: &str, value: &str) {
    retry(ELECTION, || member.connect()?.put(key, value));
}

#[test]
fn a_cluster_forms_and_transfers_a_snapshot() {
    let mut cluster = behind_proxies();
    for member in &mut cluster.members {
        let limits = [("CATCH_UP_ENTRIES", "1"), ("CHECKPOINT_BYTES", "100000"), ("WAL_SEGMENT_BYTES", "262144")];
        member.launch.env.extend(limits.map(|(name, value)| (format!("CETERA_TEST_{name}"), value.to_owned())));
        member.start_as(Cetera);
    }
    cluster.settle();
    let stopped = cluster.leader();
    cluster[stopped].kill();
    cluster.settle();
    // Each value spans several chunks of a tunnel.
    let value = "v".repeat(600_000);
    for n in 0..8 {
        put(&cluster[(stopped + 1 + n % 2) % 3], &format!("key{n}"), &value);
    }
    // The restarted members no longer have the entries in memory.
    for other in [1, 2] {
        cluster[(stopped + other) % 3].restart_as(Cetera);
    }
    cluster[stopped].start_as(Cetera).await_log("received database snapshot");
    eventually("the sender's confirmation", || {
        cluster.iter().any(|member| member.log().contains("sent database snapshot")).then_some(()).ok_or(())
    });
    assert!(cluster[stopped].await_ready().client().get("key7").unwrap() == Some(value));
}

#[test]
fn tunnels_are_compressed_in_both_directions() {
    let mut cluster = behind_proxies();
    for member in &mut cluster.members {
        member.launch.flags.push("--compression=on".to_owned());
        member.start_as(Cetera);
    }
    cluster.iter_mut().for_each(|member| _ = member.await_log("started compression"));
    cluster.settle();
    for writer in &cluster.members {
        let value = format!("{:600}", writer.name()).repeat(1_000);
        put(writer, "key", &value);
        for reader in &cluster.members {
            assert!(reader.await_ready().client().get("key").unwrap().as_ref() == Some(&value));
        }
        let metrics = writer.http_get("/metrics").unwrap();
        let ratio = metrics.lines().find_map(|line| line.strip_prefix("cetera_compression_ratio{part=\"peers\"} "));
        assert!(ratio.and_then(|ratio| ratio.parse().ok()) > Some(5.0), "{}: {ratio:?}", writer.name());
    }
}

#[test]
#[ignore = "needs REAL_ETCD"]
fn every_member_serves_after_every_swap() {
    let mut cluster = behind_proxies();
    cluster.iter_mut().for_each(|member| _ = member.start_as(Etcd));
    cluster.settle();
    for swapped in 0..3 {
        cluster[swapped].restart_as(Cetera);
        cluster.settle();
        cluster.iter().for_each(|member| put(member, "key", "value"));
    }
}
