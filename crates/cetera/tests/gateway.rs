//! Programs that speak JSON with the server: the `curl` lines of etcd's documentation, and what Patroni does.

mod curl;
mod http;
mod invalid;
mod large;
mod patroni;
mod waiting;
mod watch;

use std::path::Path;

use base64::Engine as _;
use base64::engine::general_purpose::STANDARD;
use cetera_testbed::process::{Launch, Place, Server, await_ready, notify_socket};

/// Starts members with their data in `dir`, and waits until all of them serve.
fn serving(dir: &Path, places: &[Place]) -> Vec<Server> {
    serving_with(dir, places, &[])
}

/// Like [`serving`], with additional flags.
fn serving_with(dir: &Path, places: &[Place], flags: &[&str]) -> Vec<Server> {
    let path = dir.join("notify");
    let systemd = notify_socket(&path);
    let start = |place: &Place| {
        let program = Path::new(env!("CARGO_BIN_EXE_cetera"));
        let mut launch = Launch::at(program, &dir.join(&place.name), place.clone()).expect("a directory");
        launch.env.push(("NOTIFY_SOCKET".to_owned(), path.to_str().expect("text").to_owned()));
        launch.flags.extend(flags.iter().map(|flag| (*flag).to_owned()));
        launch.start().expect("it starts")
    };
    let servers: Vec<Server> = places.iter().map(start).collect();
    for _ in &servers {
        await_ready(&systemd).expect("it becomes ready");
    }
    servers
}

/// Bytes as JSON has them.
fn base64(text: &str) -> String {
    STANDARD.encode(text)
}
