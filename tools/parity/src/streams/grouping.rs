//! Records how concurrent writes are grouped into responses for clients that keep up.

use cetera_proto::etcdserverpb as pb;
use cetera_testbed::{Client, Member};

use super::deployment::Deployment;
use super::message::{Request, Response, watcher};
use super::shape::{Route, Shape};
use super::stream::Stream;
use super::writes::{concurrently, mixed};

/// A burst of such values exceeds the 1 MiB that Cetera sends to a stream at once.
const LARGE_BYTES: usize = 72 << 10;

pub(super) fn run(deployment: &Deployment, shape: &mut Shape) {
    burst(deployment, shape, "concurrent writes", 8, &[]);
    // A member that resumes applies many revisions at once.
    let followers: Vec<_> = deployment.followers().collect();
    burst(deployment, shape, "paused member", 8, &followers);
    burst(deployment, shape, "large values", LARGE_BYTES, &followers);
    beside_replays(deployment, shape);
    proclamations(deployment, shape);
}

fn burst(deployment: &Deployment, shape: &mut Shape, name: &str, value_bytes: usize, paused: &[&Member]) {
    let base = deployment.put(name);
    let filters = vec![pb::watch_create_request::FilterType::Nodelete as i32];
    let requests = [
        ("watch", Request::watch(name, 0, 0)),
        ("watch from the next revision", Request::watch(name, 0, base + 1)),
        ("filtered watch", Request::Create(pb::WatchCreateRequest { filters, ..watcher(name) })),
    ];
    let singles = requests.map(|(property, request)| (property, deployment.open(&[], &[], &request)));
    // The proxy gives each watcher its own upstream stream, and so does not order different watchers.
    let mut pairs = deployment.open(&[Route::Json, Route::Proxy], &[], &Request::watch(name, 0, 0));
    for stream in &mut pairs {
        stream.send(&Request::watch(&format!("{name}/0"), 1, 0)).read_until(|it| it.created);
    }

    paused.iter().for_each(|member| member.pause());
    concurrently(deployment, mixed(name, value_bytes), None);
    paused.iter().for_each(|member| member.resume());
    let last = deployment.put(&format!("{name}/last"));

    for (property, streams) in singles {
        for mut stream in streams {
            shape.record(name, property, stream.route, summary(stream.read_through(last)));
        }
    }
    for mut stream in pairs {
        let is_ordered = stream.read_through(last).responses.iter().flat_map(|it| &it.events).is_sorted();
        // Under backpressure, Cetera's watchers catch up separately.
        if value_bytes < LARGE_BYTES {
            shape.record(name, "two watchers of a stream are in revision order", stream.route, is_ordered);
        }
        shape.record(name, "one of two watchers", stream.route, summary(&stream));
    }
}

/// A watcher keeps up while others on its stream read history.
fn beside_replays(deployment: &Deployment, shape: &mut Shape) {
    let name = "beside replays";
    deployment.put("history/key");
    let mut streams = deployment.open(&[Route::Json], &[], &Request::watch(name, 0, 0));
    let mut id = 0;
    let mut replay = || {
        id += 1;
        streams.iter_mut().for_each(|stream| _ = stream.send(&Request::watch("history", id, 1)));
        streams.iter_mut().for_each(|stream| _ = stream.read_until(|it| it.watch_id == id && !it.created));
    };
    concurrently(deployment, mixed(name, 8), Some(&mut replay));
    let last = deployment.put(&format!("{name}/last"));
    for mut stream in streams {
        shape.record(name, "watch", stream.route, summary(stream.read_through(last)));
    }
}

fn proclamations(deployment: &Deployment, shape: &mut Shape) {
    let (name, key) = ("proclamations", "proclamations/leader");
    deployment.put(key);
    let mut streams = deployment.open(&[], &[], &Request::Observe(name.to_owned()));
    // Only the second response shows that the observer's internal watcher has caught up.
    let second = deployment.put(key);
    streams.iter_mut().for_each(|stream| _ = stream.read_through(second));
    let proclaim = |client: &Client, _| (0..5).for_each(|_| _ = client.put(key, "").expect("write a key"));
    concurrently(deployment, proclaim, None);
    let last = deployment.put(&format!("{name}/successor"));
    deployment.call("KV/DeleteRange", &pb::DeleteRangeRequest { key: key.into(), ..Default::default() });
    for mut stream in streams {
        shape.record(name, "observe", stream.route, summary(stream.read_through(last - 1)));
        stream.responses.clear();
        shape.record(name, "observe the successor", stream.route, stream.read_through(last).transcript(last));
    }
}

/// Summarizes the responses of watcher 0.
fn summary(stream: &Stream) -> String {
    let responses = || stream.responses.iter().filter(|it| it.watch_id <= 0 && !it.created);
    let count = |holds: fn(&Response) -> bool| responses().filter(|it| holds(it)).count();
    let events: Vec<_> = responses().flat_map(|it| &it.events).collect();
    format!(
        "{} {} events in {} responses: {} merged, {} empty, {} with another header revision",
        events.len(),
        if events.is_sorted() { "ordered" } else { "unordered" },
        responses().count(),
        count(|it| it.events.first() != it.events.last()),
        count(Response::is_empty),
        count(|it| it.events.last() != Some(&it.header.revision)),
    )
}
