//! Tests admission, reclamation and catching up on volumes that are full or unequal.

use cetera_proto::etcdserverpb::{RangeRequest, RangeResponse};
use cetera_testbed::cluster::{ELECTION, UNHEALTHY};
use cetera_testbed::volume::{Volume, with_own_mounts};
use cetera_testbed::wait::{eventually, retry};
use cetera_testbed::{Cluster, Member};

use super::{
    AUTO, UNIT, await_finding, await_reads, await_writes, compact, count, deletion, fill, noise, prepare, put, start,
    survive_another_program, when_it_fits,
};

#[test]
#[ignore = "slow: run ./scripts/test --long"]
fn a_compaction_frees_space_on_a_tight_volume() {
    with_own_mounts(|| {
        let (volumes, cluster) = start(&[900], &[]);
        let (client, value) = (cluster[0].client(), noise(1, UNIT));
        for number in 0..330 {
            when_it_fits(|| put(&client, &format!("{}/{number}", ["a", "b", "old"][number % 3]), &value));
        }
        volumes[0].resize_to_leave(115 * UNIT);
        client.call::<()>("KV/DeleteRange", &deletion("old/")).unwrap();
        compact(&client);
        // These fit only if the member rewrites most segments, whose copies do not fit at once.
        (0..80).for_each(|number| when_it_fits(|| put(&client, &format!("new/{number}"), &value)));
        assert_eq!(["a/", "b/", "old/"].map(|prefix| count(&client, prefix)), [110, 110, 0]);
    });
}

#[test]
#[ignore = "slow: run ./scripts/test --long"]
fn writes_through_a_member_with_more_room_stop_when_the_quorum_is_full() {
    with_own_mounts(|| {
        for leader in [0, 1] {
            let (volumes, cluster) = start(&[1_400, 320, 320], &[]);
            cluster.move_leader(leader);
            let (client, value) = (cluster[0].client(), noise(1, UNIT));
            let written = fill(|_| put(&client, "key", &value));
            assert!((64..320).contains(&written), "{written}");
            assert!(volumes.iter().all(|volume| volume.free_bytes() > 32 * UNIT));
            cluster.settle();
            compact(&client);
            cluster.iter().for_each(await_writes);
        }
    });
}

#[test]
#[ignore = "slow: run ./scripts/test --long"]
fn a_member_without_room_falls_behind_and_does_not_stop_writes() {
    with_own_mounts(|| {
        let (volumes, cluster) = start(&[1_400, 1_400, 220], &[]);
        cluster.move_leader(2);
        let (client, value) = (cluster[0].client(), noise(1, UNIT));
        (0..300).for_each(|number| when_it_fits(|| put(&client, &format!("key/{number}"), &value)));
        await_finding(&cluster[0], "disk_behind");
        // It refuses requests at once, so that clients move on to the others.
        let read = RangeRequest { key: "keep".into(), ..Default::default() };
        eventually("a refused read", || match cluster[2].client().call::<()>("KV/Range", &read) {
            Err(status) if status.message == "etcdserver: unhealthy cluster" => Ok(()),
            outcome => Err(outcome),
        });
        let (runtime, all) = (tokio::runtime::Runtime::new().unwrap(), cluster.full_client());
        // The client may use up its attempts on the full member before it has connected to another.
        retry(UNHEALTHY, || runtime.block_on(async { all.get("keep").await }).map_err(|it| it.to_string()));
        for _ in 0..12 {
            retry(ELECTION, || runtime.block_on(async { all.put("any", "value").await }).map_err(|it| it.to_string()));
        }
        volumes[2].resize_to_leave(1_200 * UNIT);
        await_writes(&cluster[2]);
        assert_eq!(count(&cluster[2].client(), "key/"), 300);
    });
}

/// Starts a cluster whose third member needs a snapshot, and has no room for it.
fn start_with_a_snapshot_that_does_not_fit() -> (Vec<Volume>, Cluster) {
    let (volumes, mut cluster) = prepare(&[900; 3], &[AUTO]);
    cluster.iter_mut().for_each(|member| member.launch.set_env("CETERA_TEST_CATCH_UP_ENTRIES", 1));
    cluster.start_all().settle();
    let (client, value) = (cluster[0].client(), noise(1, UNIT));
    (0..245).for_each(|number| when_it_fits(|| put(&client, &format!("key/{number}"), &value)));
    cluster.settle();
    cluster[2].stop();
    await_finding(&cluster[0], "member_down");
    (0..130).for_each(|_| when_it_fits(|| put(&client, "hot", &value)));
    volumes[2].resize_to_leave(150 * UNIT);
    cluster[2].start();
    (volumes, cluster)
}

/// Writes 100 keys while a member lacks the space for a snapshot, and then gives it exactly what the status asks for.
fn write_and_add_the_requested_space(member: &Member, volume: &Volume) {
    let lacks = || -> u64 {
        let text = await_finding(member, "snapshot_space");
        text.split_once(" more bytes").and_then(|(before, _)| before.rsplit(' ').next()?.parse().ok()).expect("a size")
    };
    let (first, client, value) = (lacks(), member.client(), noise(1, UNIT));
    let mut bytes = first;
    // After only a few writes, the leader's log still continues from the refused snapshot.
    for keys in [0..10, 10..100] {
        let least = first + (keys.end - 5) * UNIT;
        keys.for_each(|number| when_it_fits(|| put(&client, &format!("new/{number}"), &value)));
        bytes = eventually("a figure that includes the new keys", || match lacks() {
            bytes if bytes >= least => Ok(bytes),
            bytes => Err((first, bytes)),
        });
    }
    volume.resize_to_leave(volume.free_bytes() + bytes);
}

#[test]
#[ignore = "slow: run ./scripts/test --long"]
fn the_status_says_how_much_space_a_snapshot_lacks() {
    with_own_mounts(|| {
        let (volumes, cluster) = start_with_a_snapshot_that_does_not_fit();
        let text = await_finding(&cluster[0], "snapshot_space");
        assert!(text.contains("m3") && (text.contains(" MB") || text.contains(" MiB")), "{text}");
        write_and_add_the_requested_space(&cluster[0], &volumes[2]);
        await_writes(&cluster[2]);
        assert_eq!(["hot", "new/"].map(|prefix| count(&cluster[2].client(), prefix)), [1, 100]);
    });
}

#[test]
#[ignore = "slow: run ./scripts/test --long"]
fn the_status_says_how_much_space_a_new_member_lacks() {
    with_own_mounts(|| {
        let (_volumes, mut cluster) = prepare(&[900], &[]);
        cluster[0].launch.set_env("CETERA_TEST_CATCH_UP_ENTRIES", 1);
        cluster.start_all().settle();
        let (client, value, volume) = (cluster[0].client(), noise(1, UNIT), Volume::new("tmpfs", 200 * UNIT));
        (0..375).for_each(|number| when_it_fits(|| put(&client, &format!("key/{number}"), &value)));
        let learner = cluster.add(true);
        (cluster[learner].launch.data_dir, cluster[learner].launch.env) =
            (volume.join("data"), cluster[0].launch.env.clone());
        cluster[learner].start();
        write_and_add_the_requested_space(&cluster[0], &volume);
        let read = RangeRequest { key: "new/99".into(), serializable: true, ..Default::default() };
        eventually("the last key", || {
            match cluster[learner].connect().and_then(|it| it.call::<RangeResponse>("KV/Range", &read)) {
                Ok(response) if response.count == 1 => Ok(()),
                outcome => Err(outcome),
            }
        });
    });
}

#[test]
#[ignore = "slow: run ./scripts/test --long"]
fn a_refused_snapshot_is_replaced_once_the_store_has_shrunk() {
    with_own_mounts(|| {
        let (_volumes, cluster) = start_with_a_snapshot_that_does_not_fit();
        await_finding(&cluster[0], "snapshot_space");
        let client = cluster[0].client();
        when_it_fits(|| client.call::<()>("KV/DeleteRange", &deletion("key/")));
        compact(&client);
        await_writes(&cluster[2]);
        assert_eq!(["key/", "hot"].map(|prefix| count(&cluster[2].client(), prefix)), [0, 1]);
    });
}

#[test]
#[ignore = "slow: run ./scripts/test --long"]
fn puts_resume_once_the_reserve_in_the_status_is_free() {
    with_own_mounts(|| {
        let (volumes, cluster) = start(&[400], &[AUTO]);
        volumes[0].resize_to_leave(40 * UNIT);
        let mib: u64 = eventually("the size of the reserve", || {
            let text = await_finding(&cluster[0], "disk_full");
            text.split_once("reserve of ").and_then(|(_, rest)| rest.split_once(" MiB")?.0.parse().ok()).ok_or(text)
        });
        assert_eq!(mib, (92 * UNIT).div_ceil(1 << 20));
        volumes[0].resize_to_leave(mib << 20);
        await_writes(&cluster[0]);
    });
}

#[test]
#[ignore = "slow: run ./scripts/test --long"]
fn the_status_suggests_deleting_keys_only_if_that_can_make_room() {
    with_own_mounts(|| {
        let (volumes, cluster) = start(&[400], &[AUTO]);
        let (client, value) = (cluster[0].client(), noise(1, UNIT));
        (0..16).for_each(|number| when_it_fits(|| put(&client, &format!("key/{number}"), &value)));
        for (free, is_advised) in [(40, false), (86, true)] {
            eventually("the advice for this much space", || {
                // The member may release some of its log.
                volumes[0].resize_to_leave(free * UNIT);
                let text = await_finding(&cluster[0], "disk_full");
                (text.contains("delete some") == is_advised).then_some(()).ok_or(text)
            });
        }
        when_it_fits(|| client.call::<()>("KV/DeleteRange", &deletion("key/")));
        compact(&client);
        await_writes(&cluster[0]);
    });
}

#[test]
#[ignore = "slow: run ./scripts/test --long"]
fn the_status_says_how_to_free_the_records_of_the_latest_delete() {
    with_own_mounts(|| {
        let (volumes, cluster) = start(&[400], &[AUTO]);
        let (client, value) = (cluster[0].client(), noise(1, UNIT));
        // The store must be larger than the missing space, or no delete could help.
        (0..60).for_each(|number| when_it_fits(|| put(&client, &format!("large/{number}"), &value)));
        for key in ["key/1", "key/2", "key/3", "one", "other"] {
            when_it_fits(|| client.put(key, "value"));
        }
        volumes[0].resize_to_leave(40 * UNIT);
        for (prefix, is_advised) in [("key/", true), ("one", false)] {
            when_it_fits(|| client.call::<()>("KV/DeleteRange", &deletion(prefix)));
            compact(&client);
            eventually("the advice after a compaction", || {
                let text = await_finding(&cluster[0], "disk_full");
                let advice = if is_advised { "kept the 3 records of the latest delete" } else { "compaction" };
                (text.contains(advice) == is_advised).then_some(()).ok_or(text)
            });
        }
    });
}

#[test]
#[ignore = "slow: run ./scripts/test --long"]
fn members_restart_and_serve_reads_while_another_program_takes_every_byte() {
    with_own_mounts(|| {
        for sizes in [&[400][..], &[400; 3]] {
            let (volumes, cluster) = start(sizes, &[]);
            survive_another_program(&volumes, &cluster, &noise(1, UNIT / 4));
        }
    });
}

#[test]
#[ignore = "slow: run ./scripts/test --long"]
fn a_quorum_serves_reads_if_another_program_fills_one_volume_before_the_others() {
    with_own_mounts(|| {
        let (volumes, cluster) = start(&[400; 3], &[]);
        cluster.move_leader(0);
        let (client, value) = (cluster[0].client(), noise(1, UNIT / 4));
        eventually("the full member falls behind", || {
            volumes[2].fill();
            when_it_fits(|| put(&client, "early", &value));
            if await_reads(&cluster[2]) { Err("it is current") } else { Ok(()) }
        });
        survive_another_program(&volumes, &cluster, &value);
    });
}
