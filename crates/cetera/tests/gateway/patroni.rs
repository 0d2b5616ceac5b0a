//! What Patroni 4 does with etcd 3 (`patroni/dcs/etcd3.py`): it logs in, holds a leader key with a lease, watches all of its
//! keys, and goes to another member when one fails.

use std::collections::VecDeque;
use std::time::Instant;

use cetera_testbed::Cluster;
use cetera_testbed::wait::{TIMEOUT, eventually};
use serde_json::{Value, json};

use super::base64;
use super::http::{Connection, Messages};
use crate::programs::CETERA;

/// Where a cluster of PostgreSQL has its keys, and where that range ends.
const PREFIX: &str = "/service/orders/";
const PREFIX_END: &str = "/service/orders0";
const LEADER: &str = "/service/orders/leader";
const TTL_SECONDS: u32 = 60;
/// Of a lease that is left to end by itself.
const SHORT_TTL_SECONDS: u32 = 4;

/// One node's way to etcd.
struct Client {
    /// Of the node.
    name: &'static str,
    password: &'static str,
    /// `host:port` of all members. The first one is talked to.
    members: Vec<String>,
    connection: Option<Connection>,
    token: Option<String>,
    /// The highest Raft term that was heard of. A member that names a lower one is behind.
    term: u64,
}

impl Client {
    /// Knows one member, asks it for its version, logs in and learns of the others.
    fn start(name: &'static str, password: &'static str, member: &str) -> Client {
        let members = vec![member.to_owned()];
        let mut client = Client { name, password, members, connection: None, token: None, term: 0 };
        // A new cluster has to decide on its version first.
        let version: Vec<u32> = eventually("the cluster version", || {
            let version = client.send("GET /version", "").expect("an answer").1;
            let numbers = version["etcdcluster"].as_str().expect("text").split('.').map(str::parse::<u32>);
            numbers.collect::<Result<Vec<_>, _>>().map_err(|_| version.to_string())
        });
        assert!(version >= vec![3, 4], "older ones have other paths: {version:?}");
        client.log_in();
        let list = client.call("cluster/member/list", &json!({}));
        let urls = list["members"].as_array().expect("members").iter().flat_map(|member| {
            let urls = member["clientURLs"].as_array().expect("URLs");
            urls.iter().map(|url| url.as_str().and_then(|url| url.strip_prefix("http://")).expect("a URL").to_owned())
        });
        let others: Vec<String> = urls.filter(|url| url != member).collect();
        client.members.extend(others);
        client
    }

    fn log_in(&mut self) {
        self.token = None;
        let user = json!({"name": "patroni", "password": self.password});
        let (status, answer) = self.send("POST /v3/auth/authenticate", &user.to_string()).expect("an answer");
        assert_eq!(status, 200, "{answer}");
        self.token = Some(answer["token"].as_str().expect("a token").to_owned());
    }

    /// One request to the present member.
    fn send(&mut self, line: &str, body: &str) -> std::io::Result<(u16, Value)> {
        let mut connection = match self.connection.take() {
            Some(connection) => connection,
            None => Connection::open(&self.members[0])?,
        };
        let answer = connection.ask(line, &headers(self.token.as_deref()), body)?;
        self.connection = Some(connection);
        Ok(answer)
    }

    /// A call that succeeds, at whichever member.
    fn call(&mut self, path: &str, fields: &Value) -> Value {
        let (line, body) = (format!("POST /v3/{path}"), fields.to_string());
        let begun = Instant::now();
        loop {
            assert!(begun.elapsed() < TIMEOUT, "no member answers {path}");
            let Ok((status, answer)) = self.send(&line, &body) else {
                self.next_member();
                continue;
            };
            // What a stream answers stands one level deeper.
            let header = answer.get("result").unwrap_or(&answer).get("header");
            let term = header.map(|header| header["raft_term"].as_str().expect("text").parse().expect("a number"));
            match status {
                200 if term.is_some_and(|term| term < self.term) => self.next_member(),
                200 => {
                    self.term = term.expect("every answer has a header");
                    return answer;
                }
                401 => {
                    assert_eq!(answer["message"], "etcdserver: invalid auth token");
                    self.log_in();
                }
                // It has no leader, or lost it on the way.
                503 | 504 => self.next_member(),
                _ => panic!("{path} {body}: {status} {answer}"),
            }
        }
    }

    fn next_member(&mut self) {
        self.connection = None;
        self.members.rotate_left(1);
    }

    fn grant(&mut self, ttl: u32) -> String {
        self.call("lease/grant", &json!({"TTL": ttl}))["ID"].as_str().expect("an id").to_owned()
    }

    /// The seconds that a lease has got anew; none: it is gone.
    fn renew(&mut self, lease: &str) -> Option<String> {
        let answer = self.call("lease/keepalive", &json!({"ID": lease}));
        answer["result"]["TTL"].as_str().map(str::to_owned)
    }

    /// The leader key, held by this node with that lease.
    fn leader_key(&self, lease: &str) -> Value {
        json!({"key": base64(LEADER), "value": base64(self.name), "lease": lease})
    }

    /// Puts the leader key if it is not there.
    fn acquire(&mut self, lease: &str) -> bool {
        let free = json!({"key": base64(LEADER), "target": "CREATE", "create_revision": "0"});
        let put = json!({"request_put": self.leader_key(lease)});
        self.call("kv/txn", &json!({"compare": [free], "success": [put]}))["succeeded"] == true
    }

    /// Puts the leader key with another lease if it is this node's, or if it is gone.
    fn hold_with(&mut self, lease: &str) -> bool {
        let mine = json!({"key": base64(LEADER), "target": "VALUE", "value": base64(self.name)});
        let free = json!({"key": base64(LEADER), "target": "CREATE", "create_revision": "0"});
        let put = json!({"request_put": self.leader_key(lease)});
        let failure = json!({"request_txn": {"compare": [free], "success": [put]}});
        let answer = self.call("kv/txn", &json!({"compare": [mine], "success": [put], "failure": [failure]}));
        answer["succeeded"] == true || answer["responses"][0]["response_txn"]["succeeded"] == true
    }

    /// Deletes the leader key if it is this node's.
    fn release(&mut self) -> bool {
        let mine = json!({"key": base64(LEADER), "target": "VALUE", "value": base64(self.name)});
        let delete = json!({"request_delete_range": {"key": base64(LEADER)}});
        self.call("kv/txn", &json!({"compare": [mine], "success": [delete]}))["succeeded"] == true
    }

    /// All keys, and the revision they are of.
    fn keys(&mut self) -> (Vec<Value>, String) {
        let range = json!({"key": base64(PREFIX), "range_end": base64(PREFIX_END), "serializable": true});
        let mut answer = self.call("kv/range", &range);
        let revision = answer["header"]["revision"].as_str().expect("text").to_owned();
        (answer["kvs"].as_array_mut().map(std::mem::take).unwrap_or_default(), revision)
    }

    /// All changes from a revision on.
    fn watch(&self, revision: &str) -> Changes {
        let range = json!({"key": base64(PREFIX), "range_end": base64(PREFIX_END), "start_revision": revision,
            "filters": []});
        let body = json!({"create_request": range}).to_string();
        let connection = Connection::open(&self.members[0]).expect("it listens");
        let messages = connection.stream("POST /v3/watch", &headers(self.token.as_deref()), &body).expect("a stream");
        Changes { messages, waiting: VecDeque::new() }
    }
}

fn headers(token: Option<&str>) -> Vec<(&str, &str)> {
    let headers = [("User-Agent", "Patroni/4.1.5 Python/3.11.7 Linux"), ("Content-Type", "application/json")];
    headers.into_iter().chain(token.map(|token| ("authorization", token))).collect()
}

/// What a node hears of its cluster's keys.
struct Changes {
    messages: Messages,
    /// Events that came and were not looked at: those of one message.
    waiting: VecDeque<Value>,
}

impl Changes {
    /// Waits until the leader key changes: its new value; none: it was deleted.
    fn next_leader(&mut self) -> Option<String> {
        loop {
            while let Some(event) = self.waiting.pop_front() {
                if event["kv"]["key"] == base64(LEADER) {
                    return (event["type"] != "DELETE")
                        .then(|| event["kv"]["value"].as_str().expect("text").to_owned());
                }
            }
            let mut message = self.messages.wait().expect("the watch goes on");
            let events = message["result"]["events"].as_array_mut().map(std::mem::take);
            self.waiting.extend(events.unwrap_or_default());
        }
    }
}

/// Users on, and one that may do as it likes with the keys of all clusters of PostgreSQL.
fn turn_users_on(member: &str) {
    let mut root = Connection::open(member).expect("it listens");
    let permission = json!({"permType": "READWRITE", "key": base64("/service/"), "range_end": base64("/service0")});
    for (path, fields) in [
        ("user/add", json!({"name": "root", "password": "top"})),
        ("role/add", json!({"name": "root"})),
        ("user/grant", json!({"user": "root", "role": "root"})),
        ("user/add", json!({"name": "patroni", "password": "secret"})),
        ("role/add", json!({"name": "patroni"})),
        ("role/grant", json!({"name": "patroni", "perm": permission})),
        ("user/grant", json!({"user": "patroni", "role": "patroni"})),
        ("enable", json!({})),
    ] {
        let (status, answer) = root.ask(&format!("POST /v3/auth/{path}"), &[], &fields.to_string()).expect("an answer");
        assert_eq!(status, 200, "{path}: {answer}");
    }
}

#[test]
#[ignore = "slow: run ./scripts/test --long"]
fn patroni_keeps_its_leader_while_members_fail() {
    let mut cluster = Cluster::start(CETERA, 3, &[]);
    let leads = cluster.leader();
    turn_users_on(cluster[leads].address());
    cluster.set_user("root", "top");
    cluster.settle();

    // One node talks to the member that leads, the other one to another.
    let mut ann = Client::start("ann", "secret", cluster[leads].address());
    let mut bob = Client::start("bob", "secret", cluster[(leads + 1) % 3].address());
    assert_eq!((ann.members.len(), bob.members.len()), (3, 3));
    let (keys, revision) = bob.keys();
    assert_eq!(keys, [] as [Value; 0]);
    let mut changes = bob.watch(&revision);

    // The race for the leader key has one winner, and the other node sees it.
    let (anns, bobs) = (ann.grant(TTL_SECONDS), bob.grant(TTL_SECONDS));
    assert!(ann.acquire(&anns) && !bob.acquire(&bobs));
    assert_eq!(changes.next_leader(), Some(base64("ann")));
    let member = json!({"key": base64("/service/orders/members/ann"), "value": base64("{}"), "lease": anns});
    ann.call("kv/put", &member);
    assert_eq!(ann.renew(&anns), Some(TTL_SECONDS.to_string()));
    assert!(!bob.release(), "it is not his");

    // A token that nobody knows, as after a restart of all members.
    ann.token = Some("forgotten.1".to_owned());
    assert_eq!(ann.keys().0.len(), 2);

    // The member that leads dies: the lease lives on, and so does the watch at another member.
    cluster[leads].check_running().expect("it ran");
    cluster[leads].kill();
    assert_eq!(ann.renew(&anns), Some(TTL_SECONDS.to_string()));
    assert_ne!(ann.members[0], cluster[leads].address());
    let leader = ann.keys().0.into_iter().find(|kv| kv["key"] == base64(LEADER)).expect("it is held");
    assert_eq!((&leader["value"], &leader["lease"]), (&json!(base64("ann")), &json!(anns)));

    // She gets a shorter time to live, and dies.
    let short = ann.grant(SHORT_TTL_SECONDS);
    assert!(ann.hold_with(&short));
    assert_eq!(changes.next_leader(), Some(base64("ann")));
    assert_eq!(changes.next_leader(), None);
    assert!(bob.acquire(&bobs));
    assert_eq!(changes.next_leader(), Some(base64("bob")));

    // She comes back, finds her lease gone, and follows.
    assert_eq!(ann.renew(&short), None);
    assert!(!ann.hold_with(&anns));
    assert!(bob.release());
    assert_eq!(changes.next_leader(), None);
}

#[test]
fn a_wrong_password_is_reported_as_such() {
    let cluster = Cluster::start(CETERA, 1, &[]);
    let at = cluster[0].address().to_owned();
    let mut member = Connection::open(&at).expect("it listens");
    let user = json!({"name": "patroni", "password": "wrong"}).to_string();
    let mut log_in = || member.ask("POST /v3/auth/authenticate", &headers(None), &user).expect("an answer");
    // Patroni goes on without a token.
    let off = json!({"code": 9, "message": "etcdserver: authentication is not enabled"});
    assert_eq!(log_in(), (400, off));
    turn_users_on(&at);
    // Patroni ends.
    let failed = "etcdserver: authentication failed, invalid user ID or password";
    assert_eq!(log_in(), (400, json!({"code": 3, "message": failed})));
}
