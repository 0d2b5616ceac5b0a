//! Tests that the container image and the systemd unit override none of the user's settings.

use std::ffi::OsString;

use cetera_config::{Config, shown};

const IMAGE: &str = include_str!("../../../../packaging/Containerfile");
const UNIT: &str = include_str!("../../../../packaging/cetera.service");
const UNIT_VARIABLES: &str = include_str!("../../../../packaging/cetera.default");

fn lines<'a>(text: &'a str, prefix: &str) -> Vec<&'a str> {
    text.lines().filter_map(|line| line.strip_prefix(prefix)).collect()
}

fn image_arguments() -> Vec<OsString> {
    let command: Vec<String> = serde_json::from_str(lines(IMAGE, "CMD ")[0]).expect("a JSON array");
    assert_eq!(command[0], "/usr/local/bin/etcd");
    command[1..].iter().map(OsString::from).collect()
}

fn read(arguments: &[OsString], variables: &[(&str, &str)]) -> Config {
    let variables = variables.iter().map(|&(name, value)| (name.to_owned(), value.to_owned()));
    Config::read(arguments, variables, &mut Vec::new()).expect("a valid configuration")
}

#[test]
fn the_image_changes_no_setting() {
    let dir = tempfile::tempdir().expect("a directory");
    let file = dir.path().join("etcd.yaml");
    std::fs::write(&file, "name: m1\n").expect("written");
    let url = "http://127.0.0.1:12379";
    for variables in [
        &[("ETCD_LISTEN_CLIENT_URLS", url), ("ETCD_ADVERTISE_CLIENT_URLS", url)][..],
        &[("ETCD_ADVERTISE_CLIENT_URLS", url)],
        &[("ETCD_DATA_DIR", "/data")],
        &[("ETCD_ROOT_PASSWORD", "unknown to etcd")],
        &[("ETCD_CONFIG_FILE", file.to_str().expect("text"))],
    ] {
        let (ours, etcds) = (read(&image_arguments(), variables), read(&[], variables));
        assert_eq!(shown(&ours.flags), shown(&etcds.flags), "{variables:?}");
    }
    // A user's command replaces `CMD`, but these would remain.
    for instruction in ["ENV ", "ENTRYPOINT ", "USER "] {
        assert!(lines(IMAGE, instruction).is_empty(), "etcd's image has no {instruction}");
    }
    assert_eq!(lines(IMAGE, "WORKDIR ").last(), Some(&"/var/lib/etcd"));
}

#[test]
fn an_unconfigured_container_serves_its_published_port() {
    let config = read(&image_arguments(), &[("HOSTNAME", "a")]);
    assert_eq!(config.listen_client.iter().map(ToString::to_string).collect::<Vec<_>>(), ["http://0.0.0.0:2379"]);
    assert!(config.listen_peer.iter().all(|url| url.is_loopback()));
}

/// `EnvironmentFile` overrides `Environment`, whereas a flag would override the file.
#[test]
fn the_unit_overrides_no_variable() {
    assert_eq!(lines(UNIT, "ExecStart="), ["/usr/bin/cetera"]);
    assert_eq!(lines(UNIT, "Environment="), ["ETCD_DATA_DIR=/var/lib/cetera/data"]);
    assert!(lines(UNIT_VARIABLES, "ETCD_").is_empty());
}
