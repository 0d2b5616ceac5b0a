//! Regression scenarios for bugs that etcd had, named after their issues. With the `plants` feature, each scenario must
//! also detect a similar injected bug.

use cetera_bugs::Bug;
use cetera_check::history::{Outcome, Request, Response, WatchPayload};
use cetera_proto::etcdserverpb as pb;
use cetera_sim::Options;
use cetera_sim::scenario::{
    Script, ScriptError, assert_scenario, compact, everything_from, get, grant, keep_alive, put,
};

type ScriptResult = Result<(), ScriptError>;

fn defaults(_: &mut Options) {}

/// Reads a key linearizably through a member.
fn value_at(script: &mut Script, member: usize, key: &str) -> Result<bytes::Bytes, ScriptError> {
    match script.call_with_retry(member, &get(key))? {
        Response::Range(range) => Ok(range.kvs.first().map(|kv| kv.value.clone()).unwrap_or_default()),
        other => Err(ScriptError(format!("unexpected response to a read: {other:?}"))),
    }
}

fn delete(key: &str) -> Request {
    Request::DeleteRange(pb::DeleteRangeRequest { key: key.to_owned().into(), ..Default::default() })
}

fn txn(operations: Vec<pb::request_op::Request>) -> Request {
    let success = operations.into_iter().map(|request| pb::RequestOp { request: Some(request) }).collect();
    Request::Txn(pb::TxnRequest { success, ..Default::default() })
}

/// etcd 3.5: a crash under load left the applied index ahead of the data, and members diverged permanently.
#[test]
fn issue_13766_crash_under_load_keeps_applied_index_and_data_consistent() {
    assert_scenario(3, &[Bug::CheckpointIndexHigh], defaults, |script| {
        for operations in [0, 3, 7, 12, 20, 33, 50] {
            let member = script.leader()?;
            let starts = script.starts(member);
            let mut sent = Vec::new();
            for at in 0..120 {
                let value = script.long_value(300);
                sent.push(script.send(member, put(&format!("k{}", at % 7), value, 0)));
                if at == 60 {
                    script.lose_power_after(member, operations);
                }
                script.wait_us(700);
            }
            script.until("the member restarts", |script| script.starts(member) > starts)?;
            script.wait_until_serving()?;
            for id in sent {
                script.wait_for(id)?;
            }
            for at in 0..3 {
                script.put(at, "after")?;
            }
        }
        Ok(())
    });
}

/// etcd 3.4 and 3.5: a single member acknowledged a put before its log was synced.
#[test]
fn issue_14370_single_member_keeps_acknowledged_writes_after_power_loss() {
    assert_scenario(
        1,
        &[Bug::AckBeforeSync, Bug::NoSync],
        |options| options.sync_us = (5_000, 20_000),
        |script| {
            for _ in 0..12 {
                let value = script.value();
                let outcome = script.call(0, put("k", value.clone(), 0))?;
                script.check(matches!(outcome, Outcome::Done(_)), "a put on a healthy member failed");
                script.lose_power(0);
                script.wait_us(200_000);
                script.start(0);
                script.wait_until_serving()?;
                let read = value_at(script, 0, "k")?;
                script.check(read == value, "a power loss dropped an acknowledged put");
            }
            Ok(())
        },
    );
}

/// etcd 3.5: a member that crashed during defragmentation restarted with a different revision. Cetera reclaims space by
/// rewriting log segments, so this interrupts the rewrite and the preceding compaction.
#[test]
fn issue_14685_power_loss_while_reclaiming_space_preserves_state() {
    assert_scenario(3, &[Bug::CompactionLosesKey], defaults, |script| interrupted_compactions(script, 16, true));
}

/// etcd 3.5: a progress notification was sent before the events that it covered.
#[test]
fn issue_15220_progress_never_precedes_events() {
    assert_scenario(3, &[Bug::ProgressBeforeEvents], defaults, |script| {
        let leader = script.leader()?;
        let member = script.others(&[leader])[0];
        let watcher = script.watch(member, everything_from(1), None);
        script.until("a watcher is created", |script| !script.watch_responses(watcher).is_empty())?;
        for at in 0..60 {
            if at % 20 == 5 {
                script.stall_client(200_000);
            }
            let value = script.long_value(200);
            script.send(leader, put(&format!("k{}", at % 5), value, 0));
            script.progress(member);
            script.wait_us(3_000);
        }
        let last = script.put(leader, "last")?;
        script.until("the watcher catches up", |script| script.revisions(watcher).last() == Some(&last))?;
        script.until("the watcher reports its progress", |script| {
            script.progress(member);
            script.watch_responses(watcher).iter().any(|it| it.payload == WatchPayload::Progress && it.revision == last)
        })?;
        // The watch checker validates all earlier progress notifications.
        Ok(())
    });
}

/// etcd 3.4 and 3.5: a partitioned leader kept expiring leases. After it rejoined, the new leader applied those
/// revocations, although the client had renewed its lease throughout.
#[test]
fn issue_15247_no_lease_is_revoked_by_an_old_leader() {
    assert_scenario(3, &[Bug::RevokeByOldLeader], defaults, |script| {
        let old = script.leader()?;
        script.call_with_retry(old, &grant(77, 4))?;
        let value = script.value();
        script.call_with_retry(old, &put("leased", value.clone(), 77))?;
        script.isolate(old, true);
        let new = script.leader_except(Some(old))?;
        for _ in 0..8 {
            script.call_with_retry(new, &keep_alive(77))?;
            script.wait_us(500_000);
        }
        script.isolate(old, false);
        for _ in 0..12 {
            script.call_with_retry(new, &keep_alive(77))?;
            script.wait_us(500_000);
            let read = value_at(script, new, "leased")?;
            script.check(read == value, "a key expired although its lease was renewed");
        }
        Ok(())
    });
}

/// A partitioned leader logs entries that no other member has, loses power and restarts. It must not apply them.
#[test]
fn isolated_leader_does_not_apply_uncommitted_entries() {
    assert_scenario(3, &[Bug::UncommittedApplied], defaults, |script| {
        let old = script.leader()?;
        script.put(old, "k")?;
        script.isolate(old, true);
        for at in 0..5 {
            let value = script.value();
            script.send(old, put(&format!("lost{at}"), value, 0));
        }
        script.wait_us(50_000);
        script.lose_power(old);
        let new = script.leader_except(Some(old))?;
        script.put(new, "k")?;
        script.start(old);
        script.wait_us(200_000);
        script.isolate(old, false);
        script.wait_until_serving()
    });
}

/// etcd 3.4 and 3.5: a client that resumed a watch on a lagging member received older revisions.
#[test]
fn issue_15271_watch_resumed_on_a_lagging_member_gets_no_old_events() {
    assert_scenario(3, &[Bug::FutureWatchOldEvents], defaults, |script| {
        let leader = script.leader()?;
        let lagging = script.others(&[leader])[0];
        let first = script.watch(leader, everything_from(1), None);
        script.put(leader, "before")?;
        script.isolate(lagging, true);
        let mut last = 0;
        for at in 0..20 {
            last = script.put(leader, &format!("k{}", at % 3))?;
        }
        script.until("the watcher catches up", |script| script.revisions(first).last() == Some(&last))?;
        script.check(script.revision(lagging) < last, "the isolated member does not lag");
        script.disconnect(leader);
        let next = script.watch(lagging, everything_from(last + 1), Some(first));
        script.until("the watch resumes", |script| !script.watch_responses(next).is_empty())?;
        script.isolate(lagging, false);
        let new = script.put(leader, "after")?;
        script.until("the watcher receives an event", |script| !script.revisions(next).is_empty())?;
        let revisions = script.revisions(next);
        script.check(revisions.first() == Some(&new), "the first event is not the next revision");
        Ok(())
    });
}

/// etcd 3.5: watchers received the events of a transaction twice if it read its own writes.
#[test]
fn issue_17247_a_transaction_reaches_a_watcher_once() {
    assert_scenario(1, &[Bug::WatchDuplicate, Bug::TxnSplitForWatcher], defaults, |script| {
        use pb::request_op::Request::{RequestDeleteRange, RequestPut, RequestRange};
        script.put(0, "a")?;
        let from = script.put(0, "b")?;
        let past = script.watch(0, everything_from(from), None);
        let live = script.watch(0, everything_from(0), None);
        script.until("both are created", |script| {
            !script.watch_responses(past).is_empty() && !script.watch_responses(live).is_empty()
        })?;
        let value = script.value();
        let key = bytes::Bytes::from_static(b"a");
        let range = || RequestRange(pb::RangeRequest { key: key.clone(), ..Default::default() });
        let operations = vec![
            range(),
            RequestPut(pb::PutRequest { key: key.clone(), value, ..Default::default() }),
            range(),
            RequestDeleteRange(pb::DeleteRangeRequest { key: b"b".to_vec().into(), ..Default::default() }),
        ];
        script.call_with_retry(0, &txn(operations))?;
        let last = script.put(0, "c")?;
        script.until("both watchers catch up", |script| {
            [past, live].into_iter().all(|watcher| script.revisions(watcher).last() == Some(&last))
        })?;
        let revisions = (script.revisions(past), script.revisions(live));
        let once = vec![last - 1, last - 1, last];
        script.check(revisions.1 == once, "the live watcher missed or repeated an event");
        script.check(revisions.0 == [vec![from], once].concat(), "the past watcher missed or repeated an event");
        Ok(())
    });
}

/// etcd 3.4 and 3.5: a starved watch stream lost events.
#[test]
fn issue_17529_a_starved_stream_loses_no_event() {
    assert_scenario(3, &[Bug::WatchGapAtHandOver], defaults, |script| {
        let leader = script.leader()?;
        let first = script.put(leader, "first")?;
        let member = script.others(&[leader])[0];
        let watchers: Vec<_> = (0..10).map(|_| script.watch(member, everything_from(first), None)).collect();
        let mut last = 0;
        for at in 0..150 {
            if at % 50 == 10 {
                script.stall_client(300_000);
            }
            let value = script.long_value(150);
            script.send(leader, put(&format!("k{}", at % 7), value, 0));
            script.wait_us(if at % 30 == 29 { 400_000 } else { 1_000 });
        }
        for _ in 0..3 {
            last = script.put(leader, "last")?;
        }
        script.until("all watchers catch up", |script| {
            watchers.iter().all(|watcher| script.revisions(*watcher).last() == Some(&last))
        })?;
        for watcher in watchers {
            let revisions = script.revisions(watcher);
            script.check(revisions == (first..=last).collect::<Vec<_>>(), "a watcher missed or repeated a revision");
        }
        Ok(())
    });
}

/// etcd 3.4 and 3.5: after a crash during compaction, the revision was lower than clients had seen.
#[test]
fn issue_17780_a_crash_during_compaction_does_not_lower_the_revision() {
    assert_scenario(1, &[Bug::CompactionLosesKey, Bug::NoSync], defaults, |script| {
        interrupted_compactions(script, 20, false)
    });
}

/// Interrupts each compaction with a power loss, a few disk operations later than the previous one.
fn interrupted_compactions(script: &mut Script, times: u64, load: bool) -> ScriptResult {
    let member = 0;
    let mut seen = 0;
    // A watcher on another member shows the checkers which unacknowledged writes took effect, and in which order.
    if let Some(&witness) = script.others(&[member]).first() {
        script.watch(witness, everything_from(1), None);
    }
    for operations in (0..times).map(|time| 3 * time) {
        let starts = script.starts(member);
        for at in 0..24 {
            let value = script.long_value(400);
            script.call_with_retry(member, &put(&format!("k{}", at % 5), value, 0))?;
            if at % 6 == 5 {
                script.call_with_retry(member, &delete(&format!("k{}", at % 5)))?;
            }
        }
        let last = script.put(member, "last")?;
        script.check(last > seen, "the revision decreased");
        seen = last;
        // Compact everything but the last revision, including deletions, so that whole segments become garbage.
        let sent = script.send(member, compact(last));
        script.lose_power_after(member, operations);
        let mut busy = 0;
        script.until("the member restarts", |script| {
            if load || busy < 200 {
                let value = script.long_value(100);
                script.send(member, put("busy", value, 0));
                busy += 1;
            }
            script.wait_us(2_000);
            script.starts(member) > starts
        })?;
        script.wait_until_serving()?;
        script.wait_for(sent)?;
        let revision = script.put(member, "after")?;
        script.check(revision > seen, "the revision decreased");
        seen = revision;
    }
    // The last compaction pass finishes. The key written at the compacted revision must survive it.
    script.wait_us(1_000_000);
    let last = value_at(script, member, "last")?;
    script.check(!last.is_empty(), "the key written at the compacted revision is lost");
    Ok(())
}

/// etcd 3.5 and 3.6: a watcher that started at the compacted revision missed a deletion at that revision.
#[test]
fn issues_18089_and_19179_watch_receives_a_deletion_at_the_compacted_revision() {
    assert_scenario(1, &[], defaults, |script| {
        for round in 0..6 {
            script.put(0, "a")?;
            script.put(0, "b")?;
            script.call_with_retry(0, &delete("a"))?;
            let deleted = script.revision(0);
            if round % 2 == 0 {
                script.put(0, "c")?;
            }
            script.call_with_retry(0, &compact(deleted))?;
            if round >= 3 {
                script.wait_us(500_000);
                script.lose_power(0);
                script.start(0);
                script.wait_until_serving()?;
            }
            let watcher = script.watch(0, everything_from(deleted), None);
            let last = script.put(0, "d")?;
            script.until("the watcher catches up", |script| script.revisions(watcher).last() == Some(&last))?;
            let revisions = script.revisions(watcher);
            script.check(revisions == (deleted..=last).collect::<Vec<_>>(), "the watcher missed the deletion");
        }
        Ok(())
    });
}

/// etcd 3.5: whether a transaction could read a compacted revision depended on the member's compaction progress.
#[test]
fn issue_18667_txn_that_reads_a_compacted_revision_fails_on_every_member() {
    assert_scenario(3, &[Bug::ApplyDependsOnMember], defaults, |script| {
        use pb::request_op::Request::{RequestPut, RequestRange};
        for round in 0..20 {
            let leader = script.leader()?;
            let old = script.put(leader, "k")?;
            for at in 0..10 {
                script.put(at % 3, "k")?;
            }
            let member = round % 3;
            let last = script.put(member, "k")?;
            let compacted = script.send(member, compact(last));
            script.wait_us(round as u64 * 50);
            let value = script.value();
            let key = bytes::Bytes::from_static(b"k");
            let operations = vec![
                RequestPut(pb::PutRequest { key: b"side".to_vec().into(), value, ..Default::default() }),
                RequestRange(pb::RangeRequest { key, revision: old, ..Default::default() }),
            ];
            let sent = script.send((member + 1) % 3, txn(operations));
            script.wait_for(compacted)?;
            script.wait_for(sent)?;
        }
        Ok(())
    });
}

/// etcd 3.5 and 3.6: a watcher that started at a future revision received earlier events.
#[test]
fn issue_20221_watch_on_a_future_revision_gets_no_earlier_events() {
    assert_scenario(1, &[Bug::FutureWatchOldEvents], defaults, |script| {
        for ahead in 1..12 {
            let now = script.put(0, "k")?;
            let watcher = script.watch(0, everything_from(now + ahead), None);
            script.until("the watcher is created", |script| !script.watch_responses(watcher).is_empty())?;
            if ahead % 3 == 0 {
                script.progress(0);
            }
            for _ in 0..ahead + 2 {
                script.put(0, "k")?;
            }
            script.until("the watcher receives events", |script| script.revisions(watcher).len() >= 3)?;
            let revisions = script.revisions(watcher);
            script.check(revisions.first() == Some(&(now + ahead)), "the first event is not at the start revision");
        }
        Ok(())
    });
}

/// etcd 3.4 to 3.6: a leader that was paused during a leader change served a stale read when it resumed.
#[test]
fn issue_20418_no_stale_read_after_a_pause() {
    assert_scenario(3, &[Bug::ReadWithoutRound], defaults, |script| {
        for wait_ms in [0, 1, 5, 100] {
            let old = script.leader()?;
            script.put(old, "k")?;
            script.pause(old);
            // The old leader learns of the new one late or never.
            for other in script.others(&[old]) {
                script.cut(other, old);
            }
            let new = script.leader_except(Some(old))?;
            let value = script.value();
            script.call_with_retry(new, &put("k", value.clone(), 0))?;
            let waiting = script.send(old, get("k"));
            script.wait_us(wait_ms * 1_000 + 200);
            if wait_ms % 2 == 0 {
                script.isolate(old, false);
            }
            script.resume(old);
            let late = script.send(old, get("k"));
            script.wait_us(50_000);
            script.isolate(old, false);
            for id in [waiting, late] {
                if let Outcome::Done(Response::Range(range)) = script.wait_for(id)? {
                    let read = range.kvs.first().map(|kv| kv.value.clone());
                    script.check(read == Some(value.clone()), "a read after a pause is stale");
                }
            }
            script.wait_until_serving()?;
        }
        Ok(())
    });
}

/// A variant in which the confirmations that arrive after the pause belong to a round from before it.
#[test]
fn issue_20418_confirmations_from_before_a_pause_serve_no_read_after_it() {
    let quick = |options: &mut Options| {
        options.tick_ms = 20;
        options.election_ms = 100;
    };
    assert_scenario(3, &[Bug::ReadJoinsRound], quick, |script| {
        for delay_us in (140_000..300_000).step_by(15_000) {
            let old = script.leader()?;
            script.put(old, "k")?;
            // Delay the confirmations until another member leads, but not so long that the old leader misses them.
            for other in script.others(&[old]) {
                script.delay(other, old, delay_us);
            }
            let first = script.send(old, get("k"));
            script.wait_us(2_500);
            script.pause(old);
            let new = script.leader_except(Some(old))?;
            let value = script.value();
            script.call_with_retry(new, &put("k", value.clone(), 0))?;
            script.resume(old);
            let second = script.send(old, get("k"));
            script.wait_for(first)?;
            if let Outcome::Done(Response::Range(range)) = script.wait_for(second)? {
                let read = range.kvs.first().map(|kv| kv.value.clone());
                script.check(read == Some(value.clone()), "a read is served by a round that began before it");
            }
            for other in script.others(&[old]) {
                script.delay(other, old, 0);
            }
            script.wait_us(1_000_000);
            script.wait_until_serving()?;
        }
        Ok(())
    });
}
