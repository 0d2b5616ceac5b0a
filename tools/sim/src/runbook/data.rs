//! Client requests: writes that update the model, and snapshot downloads.
//!
//! Requests are sent one at a time and retried until they succeed, so the model is always exact.

use bytes::Bytes;
use cetera_check::generate::rights::ROOT;
use cetera_check::history::{Outcome, Request, Response};
use cetera_proto::{authpb, etcdserverpb as pb};

use super::model::Version;
use super::{Runbook, Snapshot, Step};
use crate::scenario::{ScriptError, compact, get, put};

const KEYS: u64 = 16;
/// No lease expires during a run.
const TTL_SECONDS: (u64, u64) = (100_000, 200_000);
/// Attempts at one request, and the pause between them.
const TRIES: usize = 200;
const RETRY_US: u64 = 50_000;
/// Errors which show that an earlier attempt took effect.
const ALREADY_DONE: [&str; 3] = ["already exists", "lease not found", "has been compacted"];

impl Runbook {
    /// Makes a few random changes through random members.
    pub(super) fn write_some(&mut self) -> Step {
        for _ in 0..self.rng.skewed(1, 12) {
            let machine = self.any_member();
            match self.rng.below(20) {
                0..3 => self.delete_key(machine)?,
                3..5 => self.grant_lease(machine)?,
                5 => self.revoke_lease(machine)?,
                6 => self.add_user(machine)?,
                7 if self.rng.chance(300) => self.compact(machine)?,
                _ => self.put_key(machine)?,
            }
        }
        Ok(())
    }

    /// Retries a request until it succeeds. Returns `None` if an earlier attempt had taken effect.
    fn request(&mut self, machine: usize, request: &Request) -> Step<Option<Response>> {
        let mut last = None;
        for attempt in 0..TRIES {
            match self.script.call(machine, request.clone())? {
                Outcome::Done(response) => return Ok(Some(response)),
                Outcome::Refused(why) if attempt > 0 && ALREADY_DONE.iter().any(|text| why.contains(text)) => {
                    return Ok(None);
                }
                other @ Outcome::Unknown(_) => (last, self.retried_us) = (Some(other), Some(self.script.now_us())),
                other => last = Some(other),
            }
            self.script.wait_us(RETRY_US);
        }
        Err(ScriptError(format!("m{machine} does not serve {request:?}: {last:?}")))
    }

    /// Reads a key linearizably, which brings the member up to date, and returns the revision.
    fn read(&mut self, machine: usize) -> Step<i64> {
        Ok(self.request(machine, &get("key-0"))?.map_or(0, |response| response.revision()))
    }

    fn any_key(&mut self) -> String {
        format!("key-{}", self.rng.below(KEYS))
    }

    fn any_lease(&mut self) -> Option<i64> {
        let leases = &self.cluster.model.leases;
        leases.keys().nth(self.rng.index(leases.len())).copied()
    }

    pub(super) fn unique(&mut self) -> u64 {
        self.script.world.core.unique += 1;
        self.script.world.core.unique
    }

    pub(super) fn put_key(&mut self, machine: usize) -> Step {
        let key = self.any_key();
        self.put_named(machine, key)
    }

    pub(super) fn put_named(&mut self, machine: usize, key: String) -> Step {
        let value = self.script.long_value(self.rng.skewed(0, 1_500) as usize);
        let lease = if self.rng.chance(300) { self.any_lease().unwrap_or(0) } else { 0 };
        let started_us = self.script.now_us();
        let response = self.request(machine, &put(&key, value.clone(), lease))?;
        let mut mod_revision = response.map_or(0, |response| response.revision());
        // An attempt that was given up may still be in flight, and be applied after its retry.
        if self.retried_us.is_some_and(|at_us| at_us >= started_us) {
            self.wait_elections(2);
            mod_revision = self.read(machine)?;
        }
        let model = &mut self.cluster.model;
        if mod_revision <= model.revision {
            return Err(ScriptError(format!(
                "a put at m{machine} has revision {mod_revision}, after {}",
                model.revision
            )));
        }
        model.revision = mod_revision;
        model.keys.insert(key.into(), Version { value, lease, mod_revision });
        Ok(())
    }

    fn delete_key(&mut self, machine: usize) -> Step {
        let key: Bytes = self.any_key().into();
        self.request(
            machine,
            &Request::DeleteRange(pb::DeleteRangeRequest { key: key.clone(), ..Default::default() }),
        )?;
        let model = &mut self.cluster.model;
        model.revision += i64::from(model.keys.remove(&key).is_some());
        Ok(())
    }

    pub(super) fn grant_lease(&mut self, machine: usize) -> Step {
        let (id, ttl) = (self.unique() as i64, self.rng.within(TTL_SECONDS.0, TTL_SECONDS.1) as i64);
        self.request(machine, &Request::LeaseGrant(pb::LeaseGrantRequest { id, ttl }))?;
        self.cluster.model.leases.insert(id, ttl);
        Ok(())
    }

    fn revoke_lease(&mut self, machine: usize) -> Step {
        let Some(id) = self.any_lease() else { return Ok(()) };
        self.request(machine, &Request::LeaseRevoke(pb::LeaseRevokeRequest { id }))?;
        let model = &mut self.cluster.model;
        model.leases.remove(&id);
        model.revision += i64::from(model.keys.values().any(|version| version.lease == id));
        model.keys.retain(|_, version| version.lease != id);
        Ok(())
    }

    /// Compacts at or shortly before the current revision.
    pub(super) fn compact(&mut self, machine: usize) -> Step {
        let revision = self.cluster.model.revision - self.rng.below(3) as i64;
        if revision > self.cluster.model.compacted {
            self.note("compact", revision);
            self.request(machine, &compact(revision))?;
            self.cluster.model.compacted = revision;
        }
        Ok(())
    }

    fn change_auth(&mut self, machine: usize, set: impl FnOnce(&mut pb::InternalRaftRequest)) -> Step {
        let mut request = Box::<pb::InternalRaftRequest>::default();
        set(&mut request);
        self.request(machine, &Request::Auth(request)).map(drop)
    }

    /// Adds a user without a password, because hashing one would dominate the run.
    pub(super) fn add_user(&mut self, machine: usize) -> Step {
        let name = format!("user-{}", self.unique());
        let options = Some(authpb::UserAddOptions { no_password: true });
        let user = pb::AuthUserAddRequest { name: name.clone(), options, ..Default::default() };
        self.change_auth(machine, |request| request.auth_user_add = Some(user.into()))?;
        self.cluster.model.users.insert(name, Vec::new());
        Ok(())
    }

    pub(super) fn enable_auth(&mut self, machine: usize) -> Step {
        self.note("enable-auth", machine);
        for request in crate::scenario::enable_auth() {
            self.request(machine, &request)?;
        }
        self.cluster.model.users.insert(ROOT.into(), vec![ROOT.into()]);
        self.cluster.model.auth_enabled = true;
        Ok(())
    }

    /// Saves a snapshot for later restores, and compacts first in half of the cases.
    pub(super) fn save_snapshot(&mut self) -> Step {
        let machine = self.any_member();
        // A unique value makes every snapshot differ from every other.
        self.put_key(machine)?;
        if self.rng.chance(500) {
            self.compact(machine)?;
        }
        let snapshot = self.download(machine)?;
        self.snapshots.push(snapshot);
        Ok(())
    }

    pub(super) fn download(&mut self, machine: usize) -> Step<Snapshot> {
        let mut last = String::new();
        for _ in 0..TRIES {
            self.read(machine)?;
            let conn = self.script.conn(machine);
            let core = &mut self.script.world.core;
            let (call, packet) = core.connections.download(conn);
            core.send_up(conn, call, packet);
            let mut ended = None;
            self.script.until("the snapshot has been downloaded", |script| {
                ended = script.world.core.connections.downloaded();
                ended.is_some()
            })?;
            match ended.expect("the download has ended") {
                Ok(file) => return Ok(Snapshot { file: file.into(), model: self.cluster.model.clone() }),
                Err(why) => last = why,
            }
        }
        Err(ScriptError(format!("m{machine} does not send a snapshot: {last}")))
    }

    /// Returns the index of a snapshot to restore: an old one, or one that is saved now.
    pub(super) fn choose_snapshot(&mut self) -> Step<usize> {
        if self.snapshots.is_empty() || self.rng.chance(400) {
            self.save_snapshot()?;
            self.write_some()?;
            return Ok(self.snapshots.len() - 1);
        }
        Ok(self.rng.index(self.snapshots.len()))
    }
}
