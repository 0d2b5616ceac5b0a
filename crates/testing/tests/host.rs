//! Tests servers in a process that is short of descriptors or starts child processes.

use std::error::Error as _;
use std::io::{self, ErrorKind, Read as _, Write as _};
use std::net::{TcpListener, TcpStream};

use cetera_etcd::Client;
use cetera_testbed::host::{Forked, is_isolated, limit_open_files, use_descriptors_except};
use cetera_testbed::wait::TIMEOUT;
use cetera_testing::{Options, Server};

#[tokio::test]
async fn many_servers_work_within_the_default_limit_of_macos() {
    if !is_isolated() {
        return;
    }
    limit_open_files(256);
    let servers = [(); 12].map(|()| Server::start().unwrap());
    let mut clients = Vec::new();
    for server in servers.iter().cycle().take(36) {
        let client = Client::builder(server.endpoint()).dial_timeout(TIMEOUT).build().unwrap();
        client.put("a", "1").await.unwrap();
        clients.push(client);
    }
}

#[test]
fn a_start_without_enough_descriptors_returns_a_one_line_error() {
    if !is_isolated() {
        return;
    }
    limit_open_files(256);
    // The first Tokio runtime in a process panics if it cannot create its signal pipe.
    drop(Server::start().unwrap());
    for free in 0.. {
        let _files = use_descriptors_except(free);
        let Err(error) = Server::start() else { break };
        assert!(error.to_string().contains("os error 24") && !error.to_string().contains('\n'), "{free}: {error}");
    }
}

#[test]
fn a_child_process_keeps_neither_connections_nor_the_port_nor_the_directory() {
    if !is_isolated() {
        return;
    }
    let dir = tempfile::tempdir().unwrap();
    let server = Server::on(&dir).unwrap();
    let mut connection = TcpStream::connect(server.endpoint()).unwrap();
    connection.set_read_timeout(Some(TIMEOUT)).unwrap();
    write!(connection, "GET /version HTTP/1.1\r\nHost: localhost\r\n\r\n").unwrap();
    connection.read_exact(&mut [0]).unwrap();
    let _child = Forked::start();
    server.stop();
    connection.read_to_end(&mut Vec::new()).unwrap();
    assert_eq!(TcpStream::connect(server.endpoint()).unwrap_err().kind(), ErrorKind::ConnectionRefused);
    server.restart().unwrap();
}

#[test]
fn a_port_in_use_is_the_source_of_the_error() {
    let listener = TcpListener::bind("127.0.0.1:0").unwrap();
    let error = Options::new().port(listener.local_addr().unwrap().port()).start().unwrap_err();
    assert_eq!(error.source().unwrap().downcast_ref::<io::Error>().unwrap().kind(), ErrorKind::AddrInUse);
}
