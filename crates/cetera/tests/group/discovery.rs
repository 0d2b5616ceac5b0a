//! Members that no flag tells of each other: they meet in a registry, or in DNS.

use cetera_testbed::Member;
use cetera_testbed::cluster::settle;

use crate::ctl::Ctl as _;
use crate::group::sole;

/// The flags that lead to a registry.
fn registry(member: &Member, token: &str) -> [String; 2] {
    [format!("--discovery-endpoints=http://{}", member.address()), format!("--discovery-token={token}")]
}

/// Prepares a member without `--initial-cluster`.
fn unlisted(name: &str) -> Member {
    let mut member = sole(name);
    member.launch.place.cluster.clear();
    member
}

/// All serve the same cluster.
fn are_one(cluster: &[Member]) {
    settle(cluster);
    cluster[0].ok(&["put", "key", "value"]);
    for member in cluster {
        assert_eq!(member.value("key"), "value");
        let members = member.await_output(&["member", "list"], |printed| !printed.contains("unstarted"));
        assert!(members.lines().count() == 3 && cluster.iter().all(|it| members.contains(it.name())), "{members}");
    }
}

#[test]
fn members_bootstrap_through_a_discovery_registry() {
    let meeting = unlisted("registry");
    meeting.start_with(&["--initial-cluster-token=registry"]).await_ready();
    meeting.ok(&["put", "/_etcd/registry/orders/_config/size", "3"]);
    let flags = registry(&meeting, "orders");
    let flags = flags.each_ref().map(String::as_str);
    let cluster = ["one", "two", "three"].map(unlisted);

    let first = cluster[0].start_with(&flags);
    assert!(first.await_log("waiting for peers from discovery service").contains("\"missing-peers\":2"));
    // Who is interrupted while it waits comes back to its place.
    first.stop();
    cluster.iter().for_each(|member| _ = member.start_with(&flags));
    are_one(&cluster);

    let (status, log) = unlisted("four").start_with(&flags).await_exit();
    assert_eq!(status.code(), Some(1), "{log}");
    assert!(log.contains("failed to join discovery cluster (discovery: cluster is full)"), "{log}");
    let unknown = registry(&meeting, "nobody");
    let (status, log) = unlisted("five").start_with(&unknown.each_ref().map(String::as_str)).await_exit();
    assert_eq!(status.code(), Some(1), "{log}");
    assert!(log.contains("discovery: size key not found"), "{log}");

    // The registry is not needed any more.
    meeting.kill();
    cluster.iter().for_each(Member::kill);
    cluster.iter().for_each(|member| _ = member.start_with(&flags));
    are_one(&cluster);
}

/// An etcd and a member of ours read the same from the registry: the order and the ids are the same.
#[test]
#[ignore = "needs etcd: run ./scripts/test --long"]
fn etcd_and_cetera_discover_each_other_through_a_registry() {
    let real = |name| {
        let mut member = unlisted(name);
        member.launch.program = cetera_testbed::etcd::etcd_program("etcd");
        member
    };
    let meeting = real("registry");
    meeting.start_with(&[&format!("--initial-cluster=registry={}", meeting.peer_url())]).await_ready();
    meeting.ok(&["put", "/_etcd/registry/both/_config/size", "2"]);
    let flags = registry(&meeting, "both");
    let flags = flags.each_ref().map(String::as_str);
    let (theirs, ours) = (real("theirs"), unlisted("ours"));
    let members = [theirs.start_with(&flags), ours.start_with(&flags)];
    let [theirs, ours] = members.each_ref().map(|member| {
        let line = member.await_log("discovery joined cluster successfully");
        let (_, rest) = line.split_once("\"cluster\":\"").expect("it tells the cluster");
        let cluster = rest.split('"').next().expect("a text").to_owned();
        // The id depends on all URLs and on the token.
        let line = member.await_log("\"cluster-id\":\"");
        let (_, rest) = line.split_once("\"cluster-id\":\"").expect("just found");
        (cluster, rest.split('"').next().expect("a text").to_owned())
    });
    assert_eq!(theirs, ours);
}

#[cfg(feature = "fault-hooks")]
#[test]
fn members_bootstrap_through_dns() {
    use cetera_discovery::name_server::{NameServer, Record};
    use cetera_discovery::srv::VARIABLE;
    use cetera_testbed::cluster::UNHEALTHY;

    let cluster = ["one", "two", "three"].map(unlisted);
    let port = |url: &str| url.rsplit(':').next().and_then(|port| port.parse().ok()).expect("a port");
    let record = |name, url: &str| Record { name, priority: 0, host: "localhost.", port: port(url) };
    let mut records = Vec::new();
    for (number, member) in cluster.iter().enumerate() {
        records.push(record("_etcd-server._tcp.example.com.", &member.peer_url()));
        records.push(record("_etcd-client._tcp.example.com.", member.address()));
        if number < 2 {
            records.push(record("_etcd-server-founders._tcp.example.com.", &member.peer_url()));
        }
    }
    let server = NameServer::start(records);
    let address = server.address().to_string();
    let start = |member: &Member, more: &str| {
        let own = format!("--initial-advertise-peer-urls=http://localhost:{}", port(&member.peer_url()));
        let mut launch = member.launch.clone().with_flags(["--discovery-srv=example.com", &own, more]);
        launch.set_env(VARIABLE, &address);
        member.try_start(&launch).expect("the binary runs");
    };
    cluster[..2].iter().for_each(|member| start(member, "--discovery-srv-name=founders"));
    settle(&cluster);
    let third = format!("--peer-urls=http://localhost:{}", port(&cluster[2].peer_url()));
    // Not before the founders have been connected for a while.
    cetera_testbed::wait::retry(UNHEALTHY, || cluster[0].ctl(&["member", "add", "three", &third]));
    settle(&cluster);
    start(&cluster[2], "--initial-cluster-state=existing");
    are_one(&cluster);

    // Scripts find them in the same way.
    let printed = |more: &[&str]| {
        let mut command = std::process::Command::new(crate::programs::CETERA);
        command.args(["ctl", "--discovery-srv=example.com", "get", "key", "--print-value-only"]).args(more);
        let output = command.env(VARIABLE, &address).output().expect("the binary runs");
        (output.status.code(), String::from_utf8_lossy(&[output.stdout, output.stderr].concat()).into_owned())
    };
    assert_eq!(printed(&[]), (Some(0), "value\n".to_owned()));
    let (code, text) = printed(&["--discovery-srv-name=nobody"]);
    assert!(code == Some(1) && text.contains("lookup _etcd-client-nobody._tcp.example.com"), "{text}");

    let four = unlisted("four");
    start(&four, "--discovery-srv-name=");
    let (status, log) = four.await_exit();
    assert_eq!(status.code(), Some(1), "{log}");
    assert!(log.contains(r#"cannot find local etcd member \"four\" in SRV records"#), "{log}");

    // DNS is not asked again.
    drop(server);
    start(&cluster[2], "--discovery-srv-name=");
    cluster[2].await_ready();
}
