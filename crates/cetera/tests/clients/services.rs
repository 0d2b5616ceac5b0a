//! Checks service registration and load-balanced channels.

use std::net::SocketAddr;
use std::time::Duration;

use cetera_etcd::{Client, Instance};
use cetera_testbed::cluster::try_settle;
use tonic::client::GrpcService;
use tonic::transport::Channel;

use crate::clients::common::{Gate, until};
use crate::clients::setup::{HOUR, Outcome, count, start};
use crate::programs::Implementation;

on_both_servers!(
    a_registration_survives_an_outage_and_logs_it,
    nested_services_are_independent,
    an_address_can_be_any_string_or_a_socket_address,
    a_channel_skips_a_crashed_instance
);

async fn a_registration_survives_an_outage_and_logs_it(kind: Implementation) -> Outcome {
    let (cluster, client) = start(kind, 1).await?;
    let log = tempfile::NamedTempFile::new()?;
    // With only one subscriber, `tracing` disables an event for all threads if a thread without one reaches it first.
    let _second = tracing::Dispatch::new(tracing_subscriber::registry());
    let _logging = tracing::subscriber::set_default(tracing_subscriber::fmt().with_writer(log.reopen()?).finish());
    let gate = Gate::to(cluster[0].address()).await;
    let registration = Client::new(&gate.endpoint)?.service("api").register("a:1", Duration::from_secs(2)).await?;
    let has = async |keys| count(&client, "api/").await == keys && registration.is_registered() == (keys == 1);

    client.revoke_lease(client.get("api/a:1").await?.kvs[0].lease.ok_or("no lease")?).await?;
    until("it survives a revocation", || has(1)).await;
    client.delete("api/a:1").await?;
    until("it survives a delete", || has(1)).await;
    gate.close();
    until("it expires", || has(0)).await;
    gate.open();
    until("it survives an outage", || has(1)).await;
    registration.deregister().await?;
    assert_eq!(count(&client, "api/").await, 0);

    let log = std::fs::read_to_string(log)?;
    for event in ["endpoint is unreachable", "endpoint is reachable again", "lease lost", "registered again"] {
        assert!(log.contains(event), "{event} is missing from:\n{log}");
    }
    Ok(())
}

async fn nested_services_are_independent(kind: Implementation) -> Outcome {
    let (_cluster, client) = start(kind, 1).await?;
    let named = |id: &str| Instance { id: id.to_owned(), ..Instance::new("a:1") };
    let instances = [Instance::new("a:1"), Instance::new("http://a:1"), named("node"), named("zone/a:1")];
    for name in ["api/v2", "api"] {
        for instance in instances.clone() {
            client.service(name).add(instance).await?;
        }
        assert_eq!(client.service(name).instances().await?, instances);
    }
    Ok(())
}

async fn an_address_can_be_any_string_or_a_socket_address(kind: Implementation) -> Outcome {
    let (_cluster, client) = start(kind, 1).await?;
    let (service, text, socket) = (client.service("api"), "a:1".to_owned(), "[::1]:2".parse::<SocketAddr>()?);
    let _instances = (service.register(&text, HOUR).await?, service.register(socket, HOUR).await?);
    assert_eq!(service.instances().await?, [Instance::new("[::1]:2"), Instance::new(text)]);
    let _key = client.register("key", socket, HOUR).await?;
    assert_eq!(client.get("key").await?.kvs[0].value, "[::1]:2");
    Ok(())
}

async fn a_channel_skips_a_crashed_instance(kind: Implementation) -> Outcome {
    let (registry, client) = start(kind, 1).await?;
    let (crashing, _) = start(kind, 1).await?;
    let service = client.service("api");
    service.add(crashing[0].address()).await?;
    let channel = service.channel();
    assert!(calls_succeed(&channel).await);
    let healthy = service.register(registry[0].address(), HOUR).await?;

    crashing.kill_all();
    until("calls skip the crashed instance", || calls_succeed(&channel)).await;
    healthy.deregister().await?;
    until("calls fail without a live instance", async || !calls_succeed(&channel).await).await;
    try_settle(crashing.start_all()).await?;
    until("calls reach the restarted instance", || calls_succeed(&channel)).await;
    Ok(())
}

/// Returns `true` if many consecutive calls reach a server.
async fn calls_succeed(channel: &Channel) -> bool {
    let mut channel = channel.clone();
    for _ in 0..40 {
        let request = http::Request::post("/test.Service/Method").header("content-type", "application/grpc");
        let request = request.body(tonic::body::Body::empty()).expect("a valid request");
        if std::future::poll_fn(|cx| channel.poll_ready(cx)).await.is_err() || channel.call(request).await.is_err() {
            return false;
        }
    }
    true
}
