//! Scenarios for log retention and resumed snapshots, with kilobytes in place of gigabytes.

use cetera_node::Minimums;
use cetera_sim::Options;
use cetera_sim::scenario::{Script, ScriptError, compact, put, run_scenario};

type ScriptResult = Result<(), ScriptError>;

const RECENT_US: u64 = 10_000_000;
const JOINER: usize = 3;

/// Runs a scenario with the leader and a follower of a cluster that holds `store_kb`.
fn assert_scenario(store_kb: u64, scenario: impl FnOnce(&mut Script, usize, usize) -> ScriptResult) {
    let scale_down = |options: &mut Options| {
        options.machines = JOINER + 1;
        options.keep = (5, 1 << 10);
        options.wal_segment_bytes = 32 << 10;
        options.retention_minimums =
            Minimums { silent_bytes: 4 << 10, following_bytes: 32 << 10, recent_ms: RECENT_US / 1_000 };
    };
    let violations = run_scenario(3, None, scale_down, |script| {
        let leader = script.leader()?;
        for key in 0..store_kb {
            write(script, leader, &format!("k{key}"))?;
        }
        script.wait_us(2 * RECENT_US);
        let follower = script.others(&[leader, JOINER])[0];
        scenario(script, leader, follower)
    });
    assert!(violations.is_empty(), "{violations:#?}");
}

fn write(script: &mut Script, leader: usize, key: &str) -> ScriptResult {
    let value = script.long_value(1_000);
    let call = script.send(leader, put(key, value, 0));
    script.wait_for(call).map(drop)
}

/// Adds to the log, but not to the store.
fn churn(script: &mut Script, leader: usize, kilobytes: u64) -> ScriptResult {
    (0..kilobytes).try_for_each(|_| write(script, leader, "hot"))?;
    let call = script.send(leader, compact(script.revision(leader)));
    script.wait_for(call).map(drop)
}

fn catch_up(script: &mut Script, member: usize, snapshots: u64) -> ScriptResult {
    let leader = script.leader()?;
    script.until("the member catches up", |script| script.applied(member) >= script.applied(leader))?;
    let installed = script.snapshots();
    script.check(installed == snapshots, &format!("{installed} snapshots were installed instead of {snapshots}"));
    Ok(())
}

#[test]
fn an_outage_needs_a_snapshot_only_if_it_is_long_and_its_writes_exceed_the_store() {
    for (store_kb, outage_us, snapshots) in [(10, RECENT_US / 2, 0), (10, 2 * RECENT_US, 1), (300, 2 * RECENT_US, 0)] {
        assert_scenario(store_kb, |script, leader, follower| {
            script.kill(follower);
            churn(script, leader, 150)?;
            script.wait_us(outage_us);
            script.start(follower);
            catch_up(script, follower, snapshots)
        });
    }
}

#[test]
fn a_joiner_needs_one_snapshot_although_more_than_the_store_is_written_meanwhile() {
    assert_scenario(200, |script, leader, _| {
        script.add(JOINER, true)?;
        script.until("the transfer begins", |script| script.snapshot_bytes() > 0)?;
        script.pause(JOINER);
        churn(script, leader, 250)?;
        script.wait_us(2 * RECENT_US);
        script.resume(JOINER);
        catch_up(script, JOINER, 1)
    });
}

#[test]
fn a_transfer_continues_after_either_side_loses_power() {
    for is_sender in [false, true] {
        assert_scenario(400, |script, leader, _| {
            script.add(JOINER, true)?;
            script.until("most of the snapshot arrives", |script| script.snapshot_bytes() > 300_000)?;
            let restarted = if is_sender { leader } else { JOINER };
            script.lose_power(restarted);
            script.start(restarted);
            catch_up(script, JOINER, 1)?;
            let bytes = script.snapshot_bytes();
            script.check(bytes < 520_000, &format!("{bytes} bytes were sent for a store of 400 kB"));
            Ok(())
        });
    }
}
