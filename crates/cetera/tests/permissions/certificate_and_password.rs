//! Tests logins through the JSON gateway by a client whose certificate has a common name (J-14).

use cetera_proto::etcdserverpb as pb;
use cetera_proto::services::MethodId;
use cetera_testbed::process::Place;

use crate::permissions::deployment::{Deployment, free_address};
use crate::permissions::side::of_gateway;
use crate::permissions::wire::{Client, Security, certificate, contains, read_body};

async fn post(client: &mut Client, path: &str, body: &str) -> String {
    let response = client.json(of_gateway(path).expect("a gateway path"), body.into()).await.expect("a response");
    String::from_utf8_lossy(&read_body(response).await).into_owned()
}

#[tokio::test]
async fn the_token_identifies_the_user_and_the_certificate_never_does() {
    let (place, secure) = (Place::alone().expect("free ports"), free_address());
    let flags = [
        format!("--listen-client-urls=http://{},https://{secure}", place.client),
        format!("--cert-file={}", certificate("usual")),
        format!("--key-file={}", certificate("usual")),
        format!("--trusted-ca-file={}", certificate("ca")),
        "--client-cert-auth".to_owned(),
    ];
    let mut deployment = Deployment::start(place, &flags).await;
    // The certificate's user could do everything over gRPC.
    let add = pb::AuthUserAddRequest { name: "usual".into(), password: "unused".into(), ..Default::default() };
    deployment.try_call(MethodId::UserAdd, &add).await.expect("a user");
    let grant = pb::AuthUserGrantRoleRequest { user: "usual".into(), role: "root".into() };
    deployment.try_call(MethodId::UserGrantRole, &grant).await.expect("a role");

    let mut client = Client::new(&secure, Security::Tls(Some("usual")));
    let (range, key) = ("/v3/kv/range", r#"{"key":"aw=="}"#);
    assert!(post(&mut client, range, key).await.starts_with("CommonName of client"));
    for path in ["/v3/cluster/member/list", "/v3/maintenance/status"] {
        assert!(post(&mut client, path, "{}").await.contains("user name is empty"), "{path}");
    }
    let login = post(&mut client, "/v3/auth/authenticate", r#"{"name":"root","password":"root"}"#).await;
    let login: serde_json::Value = serde_json::from_str(&login).expect("JSON");
    for (token, expected) in [
        (login["token"].as_str().expect("a token"), "\"kvs\""),
        (&deployment.tokens.powerless, "permission denied"),
        ("abcdefghijklmnop.1", "invalid auth token"),
    ] {
        client.token = Some(token.to_owned());
        let response = post(&mut client, range, key).await;
        assert!(response.contains(expected), "{response}");
        let call = of_gateway(range).expect("a gateway path");
        let message = client.websocket(call, key.as_bytes()).await.expect("an upgrade");
        assert!(contains(&message, expected), "{}", String::from_utf8_lossy(&message));
    }
}
