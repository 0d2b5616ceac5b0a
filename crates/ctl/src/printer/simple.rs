//! Renders `-w simple`, the default format, for people and for tools such as `cut` and `grep`.

mod role;

use super::{Output, Text, alarm_name, hash_rows, member_rows, space, status_rows};
use cetera_proto::etcdserverpb::response_op::Response;
use cetera_proto::etcdserverpb::{
    DeleteRangeResponse, LeaseTimeToLiveResponse, PutResponse, RangeResponse, ResponseHeader, TxnResponse,
    WatchResponse,
};
use cetera_proto::mvccpb::KeyValue;
use cetera_proto::mvccpb::event::EventType;
use std::io::Write;

pub(super) fn text(output: &Output<'_>, hex: bool) -> Text {
    let mut printer = Simple { hex, out: Vec::new(), err: Vec::new() };
    printer.output(output);
    Text { out: printer.out, err: printer.err }
}

struct Simple {
    hex: bool,
    out: Vec<u8>,
    err: Vec<u8>,
}

impl Simple {
    fn output(&mut self, output: &Output<'_>) {
        match output {
            Output::Get(r) => self.get(r),
            Output::Values(r) => r.kvs.iter().for_each(|kv| self.bytes(&kv.value)),
            Output::Put(r) => self.put(r),
            Output::Delete(r) => self.delete(r),
            Output::Txn(r) => self.txn(r),
            Output::Watch(r) => self.watch(r),
            Output::Grant(r) => self.line(format_args!("lease {:016x} granted with TTL({}s)", r.id, r.ttl)),
            Output::KeepAlive(r) => self.line(format_args!("lease {:016x} keepalived with TTL({})", r.id, r.ttl)),
            Output::TimeToLive(r, keys) => self.time_to_live(r, *keys),
            Output::Leases(r) => {
                self.line(format_args!("found {} leases", r.leases.len()));
                r.leases.iter().for_each(|l| self.line(format_args!("{:016x}", l.id)));
            }
            Output::MemberAdd(r) => {
                let member = r.member.clone().unwrap_or_default();
                let learner = if member.is_learner { " as learner" } else { "" };
                let cluster = cluster_id(&r.header);
                self.line(format_args!("Member {:16x} added{learner} to cluster {cluster:16x}", member.id));
            }
            Output::MemberRemove(id, r) => {
                self.line(format_args!("Member {id:16x} removed from cluster {:16x}", cluster_id(&r.header)));
            }
            Output::MemberUpdate(id, r) => {
                self.line(format_args!("Member {id:16x} updated in cluster {:16x}", cluster_id(&r.header)));
            }
            Output::MemberPromote(id, r) => {
                self.line(format_args!("Member {id:16x} promoted in cluster {:16x}", cluster_id(&r.header)));
            }
            Output::MemberList(r) => self.rows(&member_rows(r).1),
            Output::MoveLeader { from, to, .. } => {
                self.line(format_args!("Leadership transferred from {from:x} to {to:x}"));
            }
            Output::Health(list) => self.health(list),
            Output::Status(list) => self.rows(&status_rows(list).1),
            Output::HashKv(list) => self.rows(&hash_rows(list).1),
            Output::Space(r) => space::lines(r, self.hex).iter().for_each(|line| self.line(line)),
            Output::Changed(text, _) => self.line(text),
            Output::AuthStatus(r) => {
                self.line(format_args!("Authentication Status: {}", r.enabled));
                self.line(format_args!("AuthRevision: {}", r.auth_revision));
            }
            Output::User(name, r) => {
                let roles: String = r.roles.iter().map(|role| format!(" {role}")).collect();
                self.line(format_args!("User: {name}\nRoles:{roles}"));
            }
            Output::Users(r) => r.users.iter().for_each(|name| self.line(name)),
            Output::Role(name, r) => role::text(&mut self.out, name, &r.perm),
            Output::Roles(r) => r.roles.iter().for_each(|name| self.line(name)),
            Output::Downgrade(what, r) => {
                self.line(format_args!("Downgrade {what} success, cluster version {}", r.version));
            }
            Output::Alarm(r) => {
                for a in &r.alarms {
                    self.line(format_args!("memberID:{}  alarm:{}", a.member_id, alarm_name(a.alarm)));
                }
            }
        }
    }

    fn line(&mut self, text: impl std::fmt::Display) {
        writeln!(self.out, "{text}").expect("writing to a Vec cannot fail");
    }

    fn bytes(&mut self, bytes: &[u8]) {
        if self.hex {
            self.line(super::printable(bytes, true));
        } else {
            self.out.extend_from_slice(bytes);
            self.out.push(b'\n');
        }
    }

    fn kv(&mut self, kv: &KeyValue) {
        self.bytes(&kv.key);
        self.bytes(&kv.value);
    }

    fn get(&mut self, r: &RangeResponse) {
        r.kvs.iter().for_each(|kv| self.kv(kv));
    }

    fn put(&mut self, r: &PutResponse) {
        self.line("OK");
        r.prev_kv.iter().for_each(|kv| self.kv(kv));
    }

    fn delete(&mut self, r: &DeleteRangeResponse) {
        self.line(r.deleted);
        r.prev_kvs.iter().for_each(|kv| self.kv(kv));
    }

    fn txn(&mut self, r: &TxnResponse) {
        self.line(if r.succeeded { "SUCCESS" } else { "FAILURE" });
        for op in &r.responses {
            self.line("");
            match &op.response {
                Some(Response::ResponseRange(r)) => self.get(r),
                Some(Response::ResponsePut(r)) => self.put(r),
                Some(Response::ResponseDeleteRange(r)) => self.delete(r),
                Some(Response::ResponseTxn(r)) => self.txn(r),
                None => {}
            }
        }
    }

    fn watch(&mut self, r: &WatchResponse) {
        for event in &r.events {
            self.line(if event.r#type == EventType::Put as i32 { "PUT" } else { "DELETE" });
            event.prev_kv.iter().chain(&event.kv).for_each(|kv| self.kv(kv));
        }
    }

    fn time_to_live(&mut self, r: &LeaseTimeToLiveResponse, keys: bool) {
        if r.granted_ttl == 0 && r.ttl == -1 {
            return self.line(format_args!("lease {:016x} already expired", r.id));
        }
        let (id, granted, left) = (r.id, r.granted_ttl, r.ttl);
        write!(self.out, "lease {id:016x} granted with TTL({granted}s), remaining({left}s)")
            .expect("writing to a Vec cannot fail");
        if keys {
            self.out.extend_from_slice(b", attached keys([");
            self.out.extend_from_slice(&r.keys.join(&b' '));
            self.out.extend_from_slice(b"])");
        }
        self.out.push(b'\n');
    }

    fn health(&mut self, list: &[super::Health]) {
        for h in list {
            let endpoint = &h.endpoint;
            if h.error.is_empty() {
                let took = &h.took;
                self.line(format_args!("{endpoint} is healthy: successfully committed proposal: took = {took}"));
            } else {
                let error = &h.error;
                writeln!(self.err, "{endpoint} is unhealthy: failed to commit proposal: {error}")
                    .expect("writing to a Vec cannot fail");
            }
        }
    }

    fn rows(&mut self, rows: &[Vec<String>]) {
        rows.iter().for_each(|row| self.line(row.join(", ")));
    }
}

fn cluster_id(header: &Option<ResponseHeader>) -> u64 {
    header.map_or(0, |h| h.cluster_id)
}
