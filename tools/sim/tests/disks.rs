//! Scenarios with slow and stalled disks. All times are simulated.

use cetera_bugs::Bug;
use cetera_check::history::{Outcome, Request, Response};
use cetera_sim::Options;
use cetera_sim::scenario::{Script, ScriptError, assert_scenario, get, grant, keep_alive, put};

type ScriptResult = Result<(), ScriptError>;

const MS: u64 = 1_000;
const SECOND: u64 = 1_000 * MS;
const LEASE: i64 = 7;

fn defaults(_: &mut Options) {}

/// Makes a call that must complete within 100 ms.
fn call_quickly(script: &mut Script, member: usize, request: &Request) -> Result<Response, ScriptError> {
    let sent_us = script.now_us();
    let outcome = script.call(member, request.clone())?;
    match (outcome, script.now_us() - sent_us) {
        (Outcome::Done(response), took_us) if took_us < 100 * MS => Ok(response),
        (outcome, took_us) => {
            Err(ScriptError(format!("{request:?} to member {member} at {sent_us} us took {took_us} us: {outcome:?}")))
        }
    }
}

/// Puts and gets quickly through each of three members for `us`.
fn serve_quickly(script: &mut Script, us: u64) -> ScriptResult {
    let end_us = script.now_us() + us;
    while script.now_us() < end_us {
        for member in 0..3 {
            let value = script.value();
            let written = call_quickly(script, member, &put("k", value.clone(), 0))?;
            script.check(matches!(written, Response::Put(_)), "a put failed");
            let read = call_quickly(script, member, &get("k"))?;
            let is_current = matches!(read, Response::Range(range) if range.kvs.iter().any(|kv| kv.value == value));
            script.check(is_current, "a get missed the preceding put");
        }
        script.wait_us(70 * MS);
    }
    Ok(())
}

fn check_renewed(script: &mut Script, response: &Response) {
    script.check(matches!(response, Response::LeaseKeepAlive(renewed) if renewed.ttl > 0), "a live lease was lost");
}

/// Puts once, and renews the lease until the put has succeeded.
fn put_while_renewing(script: &mut Script, member: usize) -> ScriptResult {
    let value = script.value();
    let id = script.send(member, put("k", value, LEASE));
    while script.outcome(id).is_none() {
        let response = script.call_with_retry(member, &keep_alive(LEASE))?;
        check_renewed(script, &response);
        script.wait_us(500 * MS);
    }
    let outcome = script.wait_for(id)?;
    script.check(matches!(outcome, Outcome::Done(Response::Put(_))), &format!("a slow put failed: {outcome:?}"));
    Ok(())
}

#[test]
fn a_leader_with_a_slow_disk_hands_over_once_and_delays_no_request() {
    assert_scenario(3, &[], defaults, |script| {
        let slow = script.leader()?;
        script.slow_disk(slow, 500 * MS);
        let end_us = script.now_us() + 10 * SECOND;
        while script.handovers() == 0 && script.now_us() < end_us {
            serve_quickly(script, 1)?;
        }
        script.check(script.handovers() == 1, "the slow leader did not hand over");
        serve_quickly(script, SECOND)?;
        script.wait_us(20 * SECOND);
        serve_quickly(script, SECOND)?;
        let leader = script.leader()?;
        script.check(leader != slow, "the slow member leads");
        script.check(script.handovers() == 1, "there was another handover");
        Ok(())
    });
}

#[test]
fn a_cluster_of_slow_disks_keeps_its_leader_and_leases_and_can_elect_another() {
    for latency_us in [1_200 * MS, 2_500 * MS] {
        assert_scenario(3, &[], defaults, |script| {
            script.call_with_retry(0, &grant(LEASE, 5))?;
            let (leader, leaders) = (script.leader()?, script.leaders());
            (0..3).for_each(|member| script.slow_disk(member, latency_us));
            for member in (0..3).cycle().take(9) {
                put_while_renewing(script, member)?;
            }
            script.check(script.leaders() == leaders && script.handovers() == 0, "the leader changed");
            script.kill(leader);
            let successor = script.leader_except(Some(leader))?;
            // The renewal succeeds once the successor has committed an entry.
            let response = script.call_with_retry(successor, &keep_alive(LEASE))?;
            check_renewed(script, &response);
            put_while_renewing(script, successor)
        });
    }
}

#[test]
fn a_single_member_serves_renewals_while_its_disk_is_stalled() {
    assert_scenario(1, &[], defaults, |script| {
        script.call_with_retry(0, &grant(LEASE, 3))?;
        script.stall_disk(0);
        let value = script.value();
        let id = script.send(0, put("k", value, LEASE));
        for _ in 0..10 {
            script.wait_us(500 * MS);
            let response = call_quickly(script, 0, &keep_alive(LEASE))?;
            check_renewed(script, &response);
        }
        let is_pending = script.outcome(id).is_none();
        script.check(is_pending, "a put completed during the stall");
        script.heal_disk(0);
        let outcome = script.wait_for(id)?;
        script.check(matches!(outcome, Outcome::Done(Response::Put(_))), "the put failed after the stall");
        put_while_renewing(script, 0)
    });
}

#[test]
fn a_stalled_follower_becomes_stale_once_its_backlog_is_full_and_recovers() {
    assert_scenario(
        3,
        &[],
        |options| options.backlog_bytes = 64 << 10,
        |script| {
            let leader = script.leader()?;
            let follower = script.others(&[leader])[0];
            script.stall_disk(follower);
            let revision = script.put(leader, "k")?;
            script.until("the follower applies an unsynced entry", |script| script.revision(follower) == revision)?;
            script.check(!script.is_stale(follower), "a current follower is stale");
            for _ in 0..50 {
                let value = script.long_value(2_000);
                script.call_with_retry(leader, &put("k", value, 0))?;
            }
            script.until("the follower is stale", |script| script.is_stale(follower))?;
            script.check(script.revision(follower) < script.revision(leader), "the follower exceeded its backlog");
            script.check(!script.is_stale(leader), "the leader is stale");
            script.heal_disk(follower);
            script.until("the follower recovers", |script| !script.is_stale(follower))?;
            script.check(script.revision(follower) == script.revision(leader), "a lagging follower is not stale");
            Ok(())
        },
    );
}

#[test]
fn a_write_waits_until_a_quorum_has_synced_it() {
    assert_scenario(3, &[Bug::UnsyncedLeaderCounts], defaults, |script| {
        let leader = script.leader()?;
        let follower = script.others(&[leader])[0];
        script.stall_disk(leader);
        script.stall_disk(follower);
        let value = script.value();
        let id = script.send(leader, put("k", value, 0));
        script.wait_us(500 * MS);
        let is_pending = script.outcome(id).is_none();
        script.check(is_pending, "a put was acknowledged with one durable copy");
        script.heal_disk(follower);
        let outcome = script.wait_for(id)?;
        script.check(matches!(outcome, Outcome::Done(Response::Put(_))), "the put failed with two durable copies");
        Ok(())
    });
}

#[test]
fn a_slow_follower_checkpoints_only_durable_entries_and_survives_a_power_loss() {
    assert_scenario(3, &[Bug::CheckpointAheadOfLog], defaults, |script| {
        let leader = script.leader()?;
        let follower = script.others(&[leader])[0];
        script.slow_disk(follower, 300 * MS);
        for _ in 0..100 {
            let value = script.long_value(1_000);
            script.call_with_retry(leader, &put("k", value, 0))?;
            script.wait_us(50 * MS);
        }
        script.lose_power(follower);
        script.start(follower);
        script.put(follower, "after")?;
        Ok(())
    });
}
