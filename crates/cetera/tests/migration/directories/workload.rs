//! Sends random requests to etcd and records the writes that it acknowledges.

use std::collections::btree_map::Entry;
use std::collections::{BTreeMap, BTreeSet};
use std::sync::Mutex;
use std::sync::atomic::{AtomicI64, Ordering::Relaxed};
use std::time::Duration;

use bytes::Bytes;
use cetera_proto::etcdserverpb::{self as pb, AlarmType, alarm_request::AlarmAction};
use cetera_rng::Rng;
use cetera_testbed::Client;
use cetera_testbed::calls::Status;

use super::requests::{PASSWORDS, Requests, USERS};
use super::state::State;
use crate::programs::Implementation;

/// Keys with this prefix are written once, and sort before every range that is deleted.
const PERMANENT: &str = "ack/";
/// Abandons a request that an election has dropped, long before etcd does.
const REQUEST_TIMEOUT: Duration = Duration::from_secs(1);

/// The record that all sessions of a run share.
#[derive(Default)]
pub(super) struct Workload {
    pub(super) minor: u32,
    pub(super) has_auth: bool,
    /// The highest revision in any response.
    revision: AtomicI64,
    acknowledged: Mutex<Vec<(i64, pb::PutRequest)>>,
    situations: Mutex<BTreeSet<&'static str>>,
}

impl Workload {
    pub(super) fn new(minor: u32, has_auth: bool) -> Workload {
        Workload { minor, has_auth, ..Workload::default() }
    }

    /// Returns the alarms that may be raised.
    ///
    /// Raising or clearing an alarm makes etcd 3.5 ignore other alarms, and raising one also suspends its permission
    /// checks. A restart ends both effects, so its members would diverge and lose acknowledged writes.
    pub(super) fn alarm_types(&self) -> &'static [AlarmType] {
        match (self.minor, self.has_auth) {
            (5, true) => &[],
            (5, false) => &[AlarmType::Nospace],
            _ => &[AlarmType::Nospace, AlarmType::Nospace, AlarmType::Corrupt],
        }
    }

    pub(super) fn note(&self, situation: &'static str) {
        self.situations.lock().expect("no panic").insert(situation);
    }

    pub(super) fn situations(&self) -> Vec<&'static str> {
        self.situations.lock().expect("no panic").iter().copied().collect()
    }

    /// Asserts that `state` has every acknowledged put that no compaction can have removed.
    pub(super) fn assert_acknowledged(&self, state: &State, implementation: Implementation) {
        assert!(state.revision >= self.revision.load(Relaxed), "{implementation:?} lost revisions");
        let history: BTreeMap<_, _> = state.history.iter().map(|pair| ((pair.mod_revision, &pair.key), pair)).collect();
        for (revision, put) in self.acknowledged.lock().expect("no panic").iter() {
            if put.key.starts_with(PERMANENT.as_bytes()) || Some(*revision) >= state.tables.meta.compacted() {
                let found = history.get(&(*revision, &put.key));
                let is_present = found.is_some_and(|pair| put.ignore_value || pair.value == put.value);
                assert!(is_present, "{implementation:?} lost {:?} at revision {revision}", put.key);
            }
        }
    }
}

/// A sequential client with a connection per member and user.
pub(super) struct Session<'a> {
    workload: &'a Workload,
    addresses: &'a [String],
    requests: Requests,
    clients: BTreeMap<(usize, &'static str), Client>,
}

impl<'a> Session<'a> {
    pub(super) fn new(workload: &'a Workload, addresses: &'a [String], seed: u64) -> Self {
        let requests = Requests { rng: Rng::new(seed), minor: workload.minor, revision: 1, is_root: true };
        Session { workload, addresses, requests, clients: BTreeMap::new() }
    }

    /// Sends one request as a random user to a random member. Failures are part of the workload.
    pub(super) fn step(&mut self) {
        let member = self.requests.rng.below(self.addresses.len() as u64) as usize;
        let is_root = !self.workload.has_auth || self.requests.rng.chance(75);
        let user = if is_root { "root" } else { self.requests.pick(&[USERS[0], USERS[0], USERS[1], USERS[2]]) };
        (self.requests.is_root, self.requests.revision) = (is_root, self.workload.revision.load(Relaxed));
        let Err(status) = self.client(member, user).and_then(|client| self.send(&client)) else { return };
        if status.code == "PermissionDenied" {
            self.workload.note("request: permission denied");
        } else if ["token", "user name is empty", "revision of auth"].iter().any(|text| status.message.contains(text)) {
            self.clients.remove(&(member, user));
        }
    }

    fn client(&mut self, member: usize, user: &'static str) -> Result<Client, Status> {
        let password =
            if user == "root" { "root" } else { self.requests.pick(&[PASSWORDS[0], PASSWORDS[0], PASSWORDS[1]]) };
        let vacant = match self.clients.entry((member, user)) {
            Entry::Occupied(known) => return Ok(known.get().clone()),
            Entry::Vacant(vacant) => vacant,
        };
        let mut client = Client::connect(&self.addresses[member])?;
        client.timeout = REQUEST_TIMEOUT;
        // After a failed login, the client sends one anonymous request.
        Ok(vacant.insert(client.clone().login(user, password).unwrap_or(client)).clone())
    }

    fn send(&mut self, client: &Client) -> Result<(), Status> {
        let (requests, workload) = (&mut self.requests, self.workload);
        let (situation, outcome) = match requests.rng.below(if workload.has_auth { 130 } else { 100 }) {
            0..10 => {
                let key = Bytes::from(format!("{PERMANENT}{:x}", requests.rng.next_u64()));
                return put(workload, client, pb::PutRequest { value: key.clone(), key, ..Default::default() });
            }
            10..45 => return put(workload, client, requests.put(true)),
            45..73 => ("request: transaction", client.call("KV/Txn", &requests.txn())),
            73..80 => ("request: delete", client.call("KV/DeleteRange", &requests.delete(true))),
            80..91 => ("request: lease grant", client.call("Lease/LeaseGrant", &requests.grant())),
            91..95 => ("request: lease revocation", client.call("Lease/LeaseRevoke", &requests.revoke())),
            95..97 => {
                let request = pb::CompactionRequest { revision: requests.some_revision(), physical: false };
                ("request: compaction", client.call("KV/Compact", &request))
            }
            97..100 => return self.brief_alarm(client),
            100 => ("request: disable auth", client.call("Auth/AuthDisable", &())),
            101..104 => ("request: enable auth", client.call("Auth/AuthEnable", &())),
            _ => ("request: user or role change", requests.change_auth(client)),
        };
        outcome.map(|()| workload.note(situation))
    }

    /// Raises an alarm for the duration of one request, which may be another alarm.
    fn brief_alarm(&mut self, client: &Client) -> Result<(), Status> {
        let types @ [_, ..] = self.workload.alarm_types() else { return Ok(()) };
        let (member_id, alarm) = (self.requests.pick(&[0, 7]), self.requests.pick(types).into());
        let request = |action: AlarmAction| pb::AlarmRequest { action: action.into(), member_id, alarm };
        client.call::<()>("Maintenance/Alarm", &request(AlarmAction::Activate))?;
        self.workload.note("request: alarm");
        let _ = self.send(client);
        client.call("Maintenance/Alarm", &request(AlarmAction::Deactivate))
    }
}

fn put(workload: &Workload, client: &Client, request: pb::PutRequest) -> Result<(), Status> {
    let revision = client.call::<pb::PutResponse>("KV/Put", &request)?.header.unwrap_or_default().revision;
    workload.revision.fetch_max(revision, Relaxed);
    if request.value.len() > 64 << 10 {
        workload.note("request: value over 64 KiB");
    }
    workload.acknowledged.lock().expect("no panic").push((revision, request));
    Ok(())
}
