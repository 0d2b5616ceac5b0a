//! Members: listed, added, promoted, removed, and followed by the client's endpoints.

use crate::common::until;
use cetera_etcd::{Client, Error};
use cetera_testbed::etcd::etcd_cluster;
use std::time::Duration;

#[tokio::test]
#[ignore = "needs etcd: run ./scripts/test --long"]
async fn a_learner_joins_is_promoted_and_leaves_again() {
    let mut etcd = etcd_cluster(1, &[]);
    let client = etcd.full_client();
    let first = client.members().await.expect("members").remove(0);
    assert!(first.has_started() && !first.is_learner);
    assert_eq!(first.client_urls, [format!("http://{}", etcd[0].address())]);

    let joiner = etcd.prepare_joiner(true);
    let url = etcd[joiner].peer_url();
    let learner = client.add_learner(&url).await.expect("a learner");
    assert!(learner.is_learner && !learner.has_started());
    assert_eq!(learner.peer_urls, std::slice::from_ref(&url));
    // Its id depends on the second in which it is added.
    let again = client.add_learner(&url).await;
    assert!(matches!(again, Err(Error::MemberExists | Error::PeerUrlExists)), "{again:?}");
    assert_eq!(client.promote_member(learner.id).await, Err(Error::LearnerNotReady));
    // It serves nothing yet, so clients stay away from it.
    client.sync().await.expect("synced");
    assert_eq!(client.endpoints(), first.client_urls);

    let endpoint = etcd[joiner].start().await_ready().address().to_owned();
    until("it catches up", || async {
        let promoted = client.promote_member(learner.id).await;
        promoted.inspect_err(|error| assert_eq!(*error, Error::LearnerNotReady)).is_ok()
    })
    .await;
    let members = client.members().serializable().await.expect("members");
    let joined = members.iter().find(|member| member.id == learner.id).expect("the new one");
    assert_eq!((joined.name.as_str(), joined.is_learner), ("m2", false));
    assert_eq!(joined.client_urls, [format!("http://{endpoint}")]);

    let moved = url.replace("127.0.0.1", "localhost");
    client.update_member(learner.id, &moved).await.expect("another URL");
    assert!(client.members().await.expect("members").iter().any(|member| member.peer_urls == [moved.clone()]));
    until("it may go", || async {
        client.remove_member(learner.id).await.inspect_err(|error| assert_eq!(*error, Error::Unhealthy)).is_ok()
    })
    .await;
    assert_eq!(client.members().await.expect("members").len(), 1);
    assert_eq!(client.remove_member(learner.id).await, Err(Error::MemberNotFound));
}

#[tokio::test]
#[ignore = "needs etcd: run ./scripts/test --long"]
async fn a_learner_among_the_endpoints_does_not_fail_a_login() {
    let mut etcd = etcd_cluster(1, &[]);
    let (client, voter) = (etcd.full_client(), etcd[0].address().to_owned());
    let joiner = etcd.prepare_joiner(true);
    let url = etcd[joiner].peer_url();
    client.add_learner(&url).await.expect("a learner");
    let learner = etcd[joiner].start().await_ready().address().to_owned();
    let auth = client.auth();
    auth.add_user("root", "secret").await.expect("a user");
    auth.add_role("root").await.expect("a role");
    auth.grant_role("root", "root").await.expect("granted");
    auth.enable().await.expect("enabled");

    let endpoints = [learner, voter];
    for _ in 0..10 {
        let root = Client::builder(&endpoints[..]).user("root", "secret").build().expect("a client");
        root.put("key", "value").await.expect("the voter checks the password");
    }
}

#[tokio::test]
#[ignore = "needs etcd: run ./scripts/test --long"]
async fn an_invalid_peer_url_is_rejected() {
    let etcd = etcd_cluster(1, &[]);
    assert_eq!(etcd.full_client().add_member("no url").await, Err(Error::MemberBadUrls));
}

#[tokio::test]
#[ignore = "needs etcd: run ./scripts/test --long"]
async fn endpoint_sync_tracks_the_serving_members() {
    let etcd = etcd_cluster(3, &[]);
    let mut all: Vec<String> = etcd.endpoints().iter().map(|endpoint| format!("http://{endpoint}")).collect();
    all.sort();
    let sorted = |client: &Client| {
        let mut endpoints = client.endpoints();
        endpoints.sort();
        endpoints
    };

    let client = Client::new(etcd[0].address()).expect("an address");
    client.sync().await.expect("synced");
    assert_eq!(sorted(&client), all);
    client.get("still there").await.expect("the new endpoints serve");

    let builder = Client::builder(etcd[1].address()).sync_every(Duration::from_millis(50));
    let following = builder.build().expect("an address");
    following.get("begins with the first call").await.expect("served");
    until("it follows", || async { sorted(&following) == all }).await;
}
