//! Records the order and the headers of the responses to creations, cancellations, progress requests and renewals.

use cetera_proto::etcdserverpb as pb;

use super::deployment::Deployment;
use super::message::{Request, Response, watcher};
use super::shape::{Route, Shape};
use super::writes::{concurrently, grant, mixed};

pub(super) fn run(deployment: &Deployment, shape: &mut Shape) {
    for scenario in [pipelined, churn, requested_progress, periodic_progress, history, renewals] {
        scenario(deployment, shape);
    }
}

fn pipelined(deployment: &Deployment, shape: &mut Shape) {
    let name = "pipelined requests";
    let (base, create) = (deployment.put(name), |id| Request::watch(name, id, 0));
    let requests = [create(0), create(1), Request::Cancel(0), Request::Cancel(7), Request::Cancel(1), create(9)];
    let mut streams = deployment.open(&[Route::Json], &[], &create(0));
    for stream in &mut streams {
        requests.iter().for_each(|request| _ = stream.send(request));
        stream.half_close().read_until(|it| it.watch_id == 9);
    }
    deployment.put(&format!("{name}/key"));
    for mut stream in streams {
        shape.record(name, "watch", stream.route, stream.read_until(|it| !it.events.is_empty()).transcript(base));
    }
}

/// Creates and cancels watchers during a burst.
fn churn(deployment: &Deployment, shape: &mut Shape) {
    let name = "churn";
    let mut streams = deployment.open(&[Route::Json], &[], &Request::watch(name, 0, 0));
    let mut count = 0;
    let mut cycle = || {
        count += 1;
        streams.iter_mut().for_each(|it| _ = it.send(&Request::watch(name, count, 0)).read_until(|it| it.created));
        streams.iter_mut().for_each(|it| _ = it.send(&Request::Cancel(count)).read_until(|it| it.canceled));
    };
    concurrently(deployment, mixed(name, 8), Some(&mut cycle));
    let last = deployment.put(&format!("{name}/last"));
    for mut stream in streams {
        stream.read_through(last);
        let is_complete = |id| {
            let responses: Vec<_> = stream.responses.iter().filter(|it| it.watch_id == id).collect();
            let [first, between @ .., last] = &responses[..] else { return false };
            // In etcd, the first events can be older than the header of the creation.
            let revisions = [&first.header.revision].into_iter().chain(between.iter().flat_map(|it| &it.events));
            let has_no_gap = revisions.is_sorted_by(|earlier, later| **later <= **earlier + 1);
            first.created && last.canceled && has_no_gap && between.iter().all(|it| !it.events.is_empty())
        };
        shape.record(name, "created, events without a gap, canceled", stream.route, (1..=count).all(is_complete));
    }
}

fn requested_progress(deployment: &Deployment, shape: &mut Shape) {
    let name = "requested progress";
    deployment.put(name);
    let mut streams = deployment.open(&[Route::Json], &[], &Request::watch(name, 0, 0));
    let mut requests = 0;
    let mut ask = || {
        requests += 1;
        streams.iter_mut().for_each(|stream| _ = stream.send(&Request::Progress).read_until(Response::is_empty));
    };
    concurrently(deployment, mixed(name, 8), Some(&mut ask));
    let last = deployment.put(&format!("{name}/last"));
    for mut stream in streams {
        stream.read_through(last);
        let pairs: Vec<_> = stream.responses.windows(2).filter(|pair| pair[1].is_empty()).collect();
        shape.record(name, "one response per request", stream.route, pairs.len() == requests);
        // Every revision has an event for this watcher.
        let is_exact = pairs.iter().all(|it| it[1].watch_id == -1 && it[1].header.revision == it[0].header.revision);
        shape.record(name, "has the revision of the preceding response", stream.route, is_exact);
    }
}

fn periodic_progress(deployment: &Deployment, shape: &mut Shape) {
    let name = "periodic progress";
    let base = deployment.put(name);
    let request = Request::Create(pb::WatchCreateRequest { progress_notify: true, watch_id: 1, ..watcher(name) });
    let mut shared = deployment.open(&[Route::Json], &[], &Request::watch(name, 0, 0));
    shared.iter_mut().for_each(|stream| _ = stream.send(&request));
    for (property, streams) in [("watch", deployment.open(&[], &[], &request)), ("one of two watchers", shared)] {
        for mut stream in streams {
            stream.read_until(Response::is_empty).read_until(Response::is_empty);
            shape.record(name, property, stream.route, stream.transcript(base));
        }
    }
}

fn history(deployment: &Deployment, shape: &mut Shape) {
    let name = "old start revision";
    let [_, base, _] = [name, &format!("{name}/key"), name].map(|key| deployment.put(key));
    deployment.call("KV/Compact", &pb::CompactionRequest { revision: base, physical: true });
    deployment.cluster.settle();
    for (property, start) in [("at the compaction", base), ("before the compaction", base - 1)] {
        for mut stream in deployment.open(&[], &[], &Request::watch(name, 0, start)) {
            shape.record(name, property, stream.route, stream.read_through(base).transcript(base));
        }
    }
}

fn renewals(deployment: &Deployment, shape: &mut Shape) {
    let name = "renewals";
    // The TTL identifies the lease of a response.
    let [first, revoked, second] = [600, 700, 800].map(|ttl| grant(&deployment.client(), ttl));
    deployment.call("Lease/LeaseRevoke", &pb::LeaseRevokeRequest { id: revoked });
    let base = deployment.put(name);
    for (property, lease) in [("live lease", first), ("revoked lease", revoked)] {
        for mut stream in deployment.open(&[], &[], &Request::Renew(lease)) {
            shape.record(name, property, stream.route, stream.half_close().read_to_end().transcript(base));
        }
    }
    let mut streams = deployment.open(&[Route::Json], &[], &Request::Renew(first));
    for lease in [second, revoked, first, first, revoked, second] {
        streams.iter_mut().for_each(|stream| _ = stream.send(&Request::Renew(lease)));
    }
    for mut stream in streams {
        shape.record(name, "pipelined", stream.route, stream.half_close().read_to_end().transcript(base));
    }
}
