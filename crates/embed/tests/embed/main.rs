//! Tests embedded members through the public API.

#![cfg(target_os = "linux")]
#![allow(clippy::unwrap_used, reason = "only tests call these functions")]

mod cluster;
mod host;
mod process;
mod shutdown;
mod single;

use std::time::{Duration, Instant};

use cetera_embed::etcd::Error;
use cetera_embed::{Client, Member, Options};
use cetera_testbed::wait::TIMEOUT;

/// Guards against a hang.
async fn soon<T>(future: impl IntoFuture<Output = T>) -> T {
    tokio::time::timeout(TIMEOUT, future).await.expect("timed out")
}

/// Repeats an attempt until it succeeds.
async fn retry<T, E: std::fmt::Debug>(mut attempt: impl AsyncFnMut() -> Result<T, E>) -> T {
    let started = Instant::now();
    loop {
        match soon(attempt()).await {
            Ok(value) => return value,
            Err(error) => assert!(started.elapsed() < TIMEOUT, "timed out: {error:?}"),
        }
        tokio::time::sleep(Duration::from_millis(20)).await;
    }
}

/// Repeats a request only after a transient error, such as an election causes.
async fn despite_elections<T>(mut request: impl AsyncFnMut() -> Result<T, Error>) -> T {
    let outcome = retry(async || match request().await {
        Err(error) if error.is_transient() => Err(error),
        outcome => Ok(outcome),
    });
    outcome.await.expect("the request succeeds")
}

async fn start(options: &Options) -> Member {
    soon(options.clone().start()).await.expect("the member starts")
}

async fn put(client: &Client, key: &str, value: &str) {
    despite_elections(async || client.put(key, value).await).await;
}

async fn get(client: &Client, key: &str) -> Option<String> {
    despite_elections(async || client.get(key).await).await.first().map(|kv| kv.value_str().into_owned())
}
