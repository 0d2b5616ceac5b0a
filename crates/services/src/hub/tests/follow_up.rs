//! Tests the progress notifications that follow a request.

use super::*;

/// Opens a stream that has made `requests` at time 0. Only watcher 0 both wants and may get notifications.
fn requested(requests: usize) -> (World, StreamKey) {
    let mut world = World::new(HubOptions::default());
    let stream = world.hub.open();
    world.create(stream, Create { progress_notify: true, ..on("quiet") });
    world.create(stream, on("quiet"));
    world.create(stream, Create { progress_notify: true, start_revision: 100, ..on("quiet") });
    (0..requests).for_each(|_| world.hub.begin_follow_ups(stream, 0));
    world.take(stream);
    (world, stream)
}

fn sent_at(world: &mut World, stream: StreamKey, now_ms: u64) -> String {
    world.hub.follow_up(now_ms, &mut world.received);
    lines(&world.take(stream)).join(", ")
}

#[test]
fn a_read_soon_after_a_request_reports_progress_once() {
    for (requests, now_ms, expected) in [(1, 10, "0@2"), (0, 10, ""), (1, 200, "")] {
        let (mut world, stream) = requested(requests);
        world.put("busy", "1");
        assert_eq!(sent_at(&mut world, stream, 5), "");
        world.hub.note_read(2);
        assert_eq!(sent_at(&mut world, stream, now_ms), expected);
        world.put("busy", "2");
        assert_eq!(sent_at(&mut world, stream, now_ms + 10), "");
        assert_eq!(world.hub.follow_up_ms(), None);
    }
}

#[test]
fn repeated_requests_make_writes_report_progress_at_a_bounded_rate() {
    let (mut world, stream) = requested(4);
    let sent = [10, 11, 12].map(|now_ms| {
        world.put("busy", "1");
        sent_at(&mut world, stream, now_ms)
    });
    assert_eq!(sent, ["0@2", "", ""]);
    assert_eq!(world.hub.follow_up_ms(), Some(14));
    assert_eq!(sent_at(&mut world, stream, 14), "0@4");
    world.put("busy", "1");
    world.hub.close(stream);
    assert_eq!(world.hub.follow_up_ms(), None);
}

#[test]
fn progress_never_overtakes_events() {
    let (mut world, stream) = requested(4);
    world.write(|txn| _ = txn.put(b"quiet", b"1", 0));
    world.publish();
    world.hub.note_read(2);
    assert_eq!(sent_at(&mut world, stream, 10), "", "the change is still in flight");
    world.hub.full(stream);
    world.notify();
    world.hub.drained(stream);
    assert_eq!(sent_at(&mut world, stream, 20), "", "the watcher has not caught up");
    world.settle();
    assert_eq!(world.take(stream).len(), 2);
    world.put("busy", "1");
    assert_eq!(sent_at(&mut world, stream, 30), "0@3");
}
