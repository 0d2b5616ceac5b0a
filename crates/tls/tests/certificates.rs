//! Certificates as people make them, judged as etcd judges them: `certificates/verdicts.txt` says how, and a test in
//! `conformance/go` shows that etcd's own package agrees.

use std::path::Path;

use cetera_tls::{Settings, Tls};

use crate::common::{certificate, load, shake_hands, silent};

/// The authority that a certificate needs.
fn authority_of(name: &str) -> String {
    let own = certificate(&format!("{name}.ca"));
    if Path::new(&own).exists() { own } else { certificate("ca") }
}

fn shown(name: &str) -> Settings {
    Settings { cert: certificate(name), key: certificate(name), ..Settings::default() }
}

#[tokio::test]
async fn certificates_are_judged_as_in_the_table() {
    let table = include_str!("certificates/verdicts.txt");
    let (mut count, mut wrong) = (0, Vec::new());
    for line in table.lines().filter(|line| !line.starts_with('#')) {
        let fields: Vec<&str> = line.split_whitespace().collect();
        let [name, caller, server, ..] = fields[..] else { panic!("{line}") };
        // What Go takes and we do not is marked.
        let expected =
            |verdict: &str| if fields.contains(&"stricter") { "refused".to_owned() } else { verdict.to_owned() };
        let asks = Settings { ca: authority_of(name), ..shown("usual") };
        let verdict = |good: bool| if good { "good" } else { "refused" };
        let (as_caller, as_server) = match Tls::load(shown(name), silent()) {
            // It cannot even be shown.
            Err(error) => (Err(error.clone()), Err(error)),
            Ok(own) => {
                let usual = Settings { ca: certificate("ca"), ..shown(name) };
                let (by_server, _) = shake_hands(&load(asks), &load(usual), "127.0.0.1").await;
                let trusting = Settings { ca: authority_of(name), ..Settings::default() };
                let (_, by_client) = shake_hands(&own, &load(trusting), "127.0.0.1").await;
                (by_server.map(drop), by_client)
            }
        };
        for (side, expected, found) in
            [("caller", expected(caller), as_caller), ("server", expected(server), as_server)]
        {
            if verdict(found.is_ok()) != expected {
                wrong.push(format!("{name} shown by a {side}: {found:?}, not {expected}"));
            }
        }
        count += 1;
    }
    assert!(wrong.is_empty(), "{}", wrong.join("\n"));
    assert!(count > 30, "{count}");
}
