//! Tests the unusual ways to write an endpoint (T-42).

use cetera_testbed::process::{Server, free_address};

use crate::command_line::store::Store;

/// Values of `--endpoints`, with any flags that they need.
const FORMS: [&str; 12] = [
    "HTTP://$EP/v3",
    "http://ann:pw@$EP?a=b#c",
    ":${EP#*:}",
    "http://:${EP#*:}",
    ",$EP,",
    "unix:plain",
    "UNIX://$PWD/pl%61in?a",
    "HTTP://$EP --cacert=cert",
    "HTTPS://$EP/v3 --cacert=cert",
    "unix://named:1 --cacert=cert",
    "unixs:named:1 --cacert=cert",
    "unixs://$PWD/named:1 --cacert=cert",
];

/// Starts a server whose certificate is valid for `name`, and that listens on every address in [`FORMS`].
fn start(name: &str) -> Store {
    let mut store = Store::without_server();
    let identity = rcgen::generate_simple_self_signed(["127.0.0.1", name].map(str::to_owned)).expect("a certificate");
    store.ok(&format!("echo '{}' >cert; echo '{}' >key", identity.cert.pem(), identity.signing_key.serialize_pem()));
    let (address, peer) = (&store.endpoint, free_address());
    let mut command = store.shell(&format!(
        "exec cetera --listen-client-urls=http://{address},https://{address},unix://plain,unixs://named:1 \
         --advertise-client-urls=http://{address} --listen-peer-urls=http://{peer} --cert-file=cert --key-file=key"
    ));
    let log = command.get_current_dir().expect("a directory").join("log");
    store.server.insert(Server::spawn(&mut command, &log).expect("bash runs")).await_serving();
    store
}

fn assert_connects(store: &Store, command: &str) {
    for form in FORMS {
        store.ok(&format!("EP=$ETCDCTL_ENDPOINTS; unset ETCDCTL_ENDPOINTS; {command} --endpoints={form}"));
    }
}

#[test]
fn every_tool_connects_to_every_form() {
    let store = start("named");
    for command in ["etcdctl get k", "cetera status --wait=60s", "cetera migrate status"] {
        assert_connects(&store, command);
    }
}

#[test]
#[ignore = "needs REAL_ETCD"]
fn etcdctl_connects_to_the_same_forms() {
    assert_connects(&start("named"), &format!("'{}' get k", cetera_testbed::etcd::etcd_program("etcdctl").display()));
}

#[test]
fn tls_on_a_socket_is_verified_and_required_by_unixs() {
    start("localhost").ok("cetera get k --endpoints=unixs:named:1 --cacert=cert");
    let store = start("other");
    store.reports("cetera status --endpoints=unixs:named:1 --cacert=cert", 2, "not named");
    store.reports("cetera status --endpoints=unix:named:1 --cacert=cert", 2, "not named");
    store.reports("cetera status --endpoints=unixs:plain --cacert=cert", 2, "TLS");
    store.ok("cetera get k --endpoints=unix:plain --cacert=cert");
    store.ok("cetera status --wait=60s --endpoints=unix:plain --cacert=cert");
}
