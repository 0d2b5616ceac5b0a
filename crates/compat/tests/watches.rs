//! Several watches on one stream, and streams whose server goes away.

use cetera_testing::Server;
use etcd_client::{Client, Error, WatchOptions, WatchResponse, WatchStream};

async fn next(stream: &mut WatchStream) -> WatchResponse {
    stream.message().await.expect("the watch goes on").expect("it has no end")
}

fn keys(response: &WatchResponse) -> Vec<&str> {
    response.events().iter().map(|event| event.kv().expect("a key").key_str().expect("a text")).collect()
}

#[tokio::test]
async fn watches_on_one_stream_have_their_own_ids_and_are_canceled_separately() {
    let server = Server::start().unwrap();
    let mut client = Client::connect([server.endpoint()], None).await.unwrap();
    let before = client.put("a", "1", None).await.unwrap().header().unwrap().revision();

    let mut stream = client.watch("a", Some(WatchOptions::new().with_watch_id(7))).await.unwrap();
    let created = next(&mut stream).await;
    assert!(created.created() && !created.canceled());
    assert_eq!((created.watch_id(), created.header().unwrap().revision()), (7, before));
    stream.watch("b", None).await.unwrap();
    let other = next(&mut stream).await.watch_id();
    assert_ne!(other, 7);
    stream.watch("c", Some(WatchOptions::new().with_watch_id(7))).await.unwrap();
    let refused = next(&mut stream).await;
    assert!(refused.created() && refused.canceled(), "two watches with one id");

    for key in ["b", "a", "a", "b"] {
        client.put(key, "2", None).await.unwrap();
    }
    for (id, key) in [(other, "b"), (7, "a"), (7, "a"), (other, "b")] {
        let told = next(&mut stream).await;
        assert_eq!((told.watch_id(), keys(&told)), (id, vec![key]));
    }
    stream.request_progress().await.unwrap();
    let progress = next(&mut stream).await;
    assert_eq!((progress.events().len(), progress.header().unwrap().revision()), (0, before + 4));

    stream.cancel(other).await.unwrap();
    let ended = next(&mut stream).await;
    assert!(ended.canceled() && ended.watch_id() == other);
    client.put("b", "2", None).await.unwrap();
    client.put("a", "2", None).await.unwrap();
    assert_eq!(keys(&next(&mut stream).await), ["a"]);
}

#[tokio::test]
async fn a_watch_resumes_after_an_outage_and_is_canceled_by_compaction() {
    let server = Server::start().unwrap();
    let mut client = Client::connect([server.endpoint()], None).await.unwrap();
    let mut stream = client.watch("a", None).await.unwrap();
    assert!(next(&mut stream).await.created());
    server.restart().unwrap();
    // A read is repeated until there is a connection; a write on a broken one would be an error.
    client.get("a", None).await.unwrap();
    let revision = client.put("a", "1", None).await.unwrap().header().unwrap().revision();
    assert_eq!(keys(&next(&mut stream).await), ["a"]);

    client.put("a", "2", None).await.unwrap();
    client.compact(revision + 1, None).await.unwrap();
    let mut late = client.watch("a", Some(WatchOptions::new().with_start_revision(1))).await.unwrap();
    assert!(next(&mut late).await.created());
    let ended = next(&mut late).await;
    assert!(ended.canceled());
    assert_eq!(ended.compact_revision(), revision + 1);
}

#[tokio::test]
async fn each_half_of_a_split_stream_detects_that_the_other_was_dropped() {
    let server = Server::start().unwrap();
    let mut client = Client::connect([server.endpoint()], None).await.unwrap();
    let (mut requests, mut responses) = client.watch("a", None).await.unwrap().split();
    let created = responses.message().await.unwrap().unwrap();
    requests.cancel(created.watch_id()).await.unwrap();
    drop(requests);
    assert!(responses.message().await.unwrap().unwrap().canceled());
    assert!(responses.message().await.unwrap().is_none());

    let (mut requests, responses) = client.watch("a", None).await.unwrap().split();
    drop(responses);
    assert!(matches!(requests.watch("b", None).await, Err(Error::WatchError(_))));
}
