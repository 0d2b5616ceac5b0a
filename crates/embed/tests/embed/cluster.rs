//! Tests clusters whose members share this process.

use std::net::TcpStream;

use cetera_embed::{Error, Member, Options};
use cetera_testbed::process::{Place, free_address};
use tempfile::{TempDir, tempdir};

use crate::{despite_elections, get, put, retry, soon, start};

/// Returns the options of three members that have no client ports.
pub(crate) fn three(dir: &TempDir, scheme: &str) -> [Options; 3] {
    let members = ["m1", "m2", "m3"].map(|name| format!("{name}={scheme}://{}", free_address())).join(",");
    ["m1", "m2", "m3"].map(|name| Options::new(dir.path().join(name)).cluster(name, &members))
}

pub(crate) async fn start_all([a, b, c]: &[Options; 3]) -> Vec<Member> {
    <[Member; 3]>::from(tokio::join!(start(a), start(b), start(c))).into()
}

/// Returns the member's ID, and whether it leads.
async fn identify(member: &Member) -> (u64, bool) {
    let status = soon(member.client().member_at(&member.endpoint()).unwrap().status()).await.unwrap();
    (status.header.member_id, status.is_leader())
}

async fn find_leader(members: &[Member]) -> usize {
    retry(async || {
        for (index, member) in members.iter().enumerate() {
            if identify(member).await.1 {
                return Ok(index);
            }
        }
        Err("no leader")
    })
    .await
}

#[tokio::test]
async fn three_members_replicate_and_restart() {
    let dir = tempdir().unwrap();
    let options = three(&dir, "http");
    let mut members = start_all(&options).await;
    put(&members[0].client(), "a", "1").await;
    assert_eq!(get(&members[2].client(), "a").await.as_deref(), Some("1"));

    drop(members.remove(0));
    put(&members[0].client(), "b", "2").await;
    members.push(start(&options[0]).await);
    assert_eq!(get(&members[2].client(), "b").await.as_deref(), Some("2"));

    for member in members {
        soon(member.shutdown()).await.unwrap();
    }
    for member in &start_all(&options).await {
        assert_eq!(get(&member.client(), "b").await.as_deref(), Some("2"));
    }
}

#[tokio::test]
async fn a_leader_hands_over_before_it_shuts_down() {
    let dir = tempdir().unwrap();
    let mut members = start_all(&three(&dir, "http")).await;
    put(&members[0].client(), "a", "1").await;
    let leader = members.remove(find_leader(&members).await);
    soon(leader.shutdown()).await.unwrap();
    assert!(identify(&members[0]).await.1 || identify(&members[1]).await.1);
}

#[tokio::test]
async fn a_member_with_an_empty_directory_replaces_itself() {
    let dir = tempdir().unwrap();
    let options = three(&dir, "http");
    let mut members = start_all(&options).await;
    put(&members[0].client(), "a", "1").await;
    let old_id = identify(&members[2]).await.0;
    drop(members.pop());
    std::fs::remove_dir_all(dir.path().join("m3")).unwrap();

    let member = start(&options[2]).await;
    assert_ne!(member.client().get("a").await.err(), Some(cetera_embed::etcd::Error::NotSupportedForLearner));
    assert_eq!(get(&member.client(), "a").await.as_deref(), Some("1"));
    assert_ne!(identify(&member).await.0, old_id);
}

#[tokio::test]
async fn a_removal_is_reported_and_the_other_members_continue() {
    let dir = tempdir().unwrap();
    let mut members = start_all(&three(&dir, "http")).await;
    let removed = members.remove((find_leader(&members).await + 1) % 3);
    let id = identify(&removed).await.0;
    // The cluster permits a removal only once its members have been connected for a few seconds.
    despite_elections(async || match members[0].client().remove_member(id).await {
        // An attempt that failed during an election may have taken effect.
        Ok(_) | Err(cetera_embed::etcd::Error::MemberNotFound) => Ok(()),
        Err(error) => Err(error),
    })
    .await;

    assert_eq!(soon(removed.failed()).await, Error::Removed);
    assert_eq!(soon(removed.shutdown()).await, Err(Error::Removed));
    put(&members[0].client(), "a", "1").await;
    assert_eq!(despite_elections(async || members[1].client().members().await).await.len(), 2);
}

#[tokio::test]
async fn a_start_that_waits_for_its_cluster_can_be_canceled() {
    let (dir, places) = (tempdir().unwrap(), Place::group(3, 0).unwrap());
    let options = Options::new(&dir).cluster(&places[0].name, &places[0].cluster);
    tokio::select! {
        result = options.start() => panic!("one of three members cannot be ready: {result:?}"),
        _ = retry(async || TcpStream::connect(&places[0].peer)) => {}
    }
    TcpStream::connect(&places[0].peer).unwrap_err();
    // The directory is unlocked, and still has no member.
    put(&start(&Options::new(&dir)).await.client(), "a", "1").await;
}

/// Requests to other members use one TLS configuration per process.
#[tokio::test]
async fn a_cluster_with_peer_tls_can_share_the_process_with_other_members() {
    let dir = tempdir().unwrap();
    let _plain = start(&Options::new(dir.path().join("before"))).await;
    let options = three(&dir, "https").map(|options| options.flag("peer-auto-tls", "true"));
    let members = start_all(&options).await;
    put(&members[0].client(), "a", "1").await;

    let other = Options::new(dir.path().join("other")).cluster("m", format!("m=https://{}", free_address()));
    let other = other.flag("peer-auto-tls", "true").flag("peer-cert-allowed-cn", "other");
    let error = soon(other.start()).await.unwrap_err();
    assert!(error.to_string().contains("accepts different peer certificates"), "{error}");
}
