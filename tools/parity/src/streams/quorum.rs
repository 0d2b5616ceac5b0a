//! Records which streams end when the cluster loses its quorum, and how the others continue once it is back.

use cetera_proto::etcdserverpb as pb;
use cetera_testbed::Client;
use cetera_testbed::cluster::ELECTION;
use cetera_testbed::wait::{eventually, retry};

use super::deployment::{Deployment, LEADER, SHORT_TIMEOUT, SPARE};
use super::message::Request;
use super::shape::{Route, Shape};
use super::stream::{REQUIRE_LEADER, Stream};
use super::writes::grant;

pub(super) fn run(deployment: &Deployment, shape: &mut Shape) {
    let (name, key, cluster) = ("quorum lost", "quorum lost/key", &deployment.cluster);
    let (lease, base) = (grant(&deployment.client(), 600), deployment.put(key));
    // A member ends streams only after several election timeouts.
    deployment.followers().for_each(|member| _ = member.start_with(&[SHORT_TIMEOUT]));
    cluster.settle();
    for (_, address) in &deployment.routes {
        eventually("every route to serve", || Client::connect(address)?.get(key));
    }
    let (watch, observe) = (Request::watch(name, 0, 0), Request::Observe(name.to_owned()));
    let patient = [("watch", &watch), ("observe", &observe)].map(|(kind, it)| (kind, open(deployment, &[], it)));
    let requiring = [("watch", &watch), ("observe", &observe), ("renewal", &Request::Renew(lease))]
        .map(|(kind, request)| (kind, open(deployment, &[REQUIRE_LEADER], request)));

    [SPARE, LEADER].into_iter().for_each(|index| cluster[index].kill());
    for (kind, streams) in requiring {
        for mut stream in streams {
            // A replica cannot tell a lost leader from its own lag until a renewal goes unanswered.
            if (kind, stream.route) == ("renewal", Route::Replica) {
                stream.send(&Request::Renew(lease));
            }
            let property = format!("{kind} that requires a leader");
            shape.record(name, &property, stream.route, stream.read_to_end().transcript(base));
        }
    }
    for mut stream in deployment.open(&[Route::Leader], &[REQUIRE_LEADER], &watch) {
        shape.record(name, "new watch that requires a leader", stream.route, stream.read_to_end().transcript(base));
    }

    cluster[SPARE].start();
    cluster.despite_elections(|client| client.call::<()>("KV/Txn", &rewrite_once(key, base)));
    for (kind, streams) in patient {
        for mut stream in streams {
            shape.record(name, kind, stream.route, stream.read_through(base + 1).transcript(base));
        }
    }
}

/// Opens streams although a busy machine can now cause elections. etcd's Observe reports those as OK (EL-4).
fn open(deployment: &Deployment, metadata: &[(&str, &str)], request: &Request) -> Vec<Stream> {
    // A JSON stream of renewals ends with its request.
    let except: &[_] =
        if matches!(request, Request::Renew(_)) { &[Route::Leader, Route::Json] } else { &[Route::Leader] };
    retry(&[ELECTION, &["OK"]].concat(), || {
        let streams = deployment.open(except, metadata, request);
        streams.iter().find_map(|stream| stream.end.clone()).map_or(Ok(streams), Err)
    })
}

/// Returns a write that has no second effect if it is repeated.
fn rewrite_once(key: &'static str, revision: i64) -> pb::TxnRequest {
    let (target, target_union) =
        (pb::compare::CompareTarget::Mod as i32, Some(pb::compare::TargetUnion::ModRevision(revision)));
    let put = pb::request_op::Request::RequestPut(pb::PutRequest { key: key.into(), ..Default::default() });
    pb::TxnRequest {
        compare: vec![pb::Compare { key: key.into(), target, target_union, ..Default::default() }],
        success: vec![pb::RequestOp { request: Some(put) }],
        failure: Vec::new(),
    }
}
