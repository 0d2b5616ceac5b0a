//! Tests that requests for credentials bypass an HTTP proxy, and that requests to the store use it.

use std::net::TcpListener;
use std::process::{Command, Stdio};

use cetera_testbed::process::Guarded;
use cetera_testbed::wait::eventually;

#[test]
fn only_requests_to_the_store_go_through_the_proxy() {
    let token = tempfile::NamedTempFile::new().unwrap();
    std::fs::write(token.path(), "dummy-token").unwrap();
    for (source, expected) in [("container", "agent"), ("instance", "agent"), ("static", "proxy")] {
        let servers = ["agent", "proxy", "store"].map(|name| (name, TcpListener::bind("127.0.0.1:0").unwrap()));
        let [agent, proxy, store] = servers.each_ref().map(|(_, it)| format!("http://{}", it.local_addr().unwrap()));
        let query = if source == "instance" { "&credentials=instance" } else { "" };
        let mut command = Command::new(env!("CARGO_BIN_EXE_cetera"));
        command.args(["backup", "list", &format!("s3://bucket?endpoint={store}{query}")]).stderr(Stdio::null());
        command.env_clear().env("HTTP_PROXY", proxy).env("AWS_EC2_METADATA_SERVICE_ENDPOINT", &agent);
        command.env("AWS_CONTAINER_CREDENTIALS_FULL_URI", &agent);
        command.env("AWS_CONTAINER_AUTHORIZATION_TOKEN_FILE", token.path());
        if source == "static" {
            command.env("AWS_ACCESS_KEY_ID", "id").env("AWS_SECRET_ACCESS_KEY", "secret");
        }
        let _command = Guarded(command.spawn().unwrap());
        servers.iter().for_each(|(_, server)| server.set_nonblocking(true).unwrap());
        let first = eventually("a request", || servers.iter().find(|(_, it)| it.accept().is_ok()).ok_or("none"));
        assert_eq!(first.0, expected, "{source} credentials");
    }
}
