//! Checks how the programs handle private keys, token secrets and passwords that are given to them.

use std::io::Write as _;
use std::path::Path;
use std::process::{Command, Output, Stdio};

use base64::Engine as _;
use base64::prelude::BASE64_STANDARD;
use cetera_proto::etcdserverpb::AuthenticateRequest;
use cetera_proto::services::MethodId;
use cetera_testbed::Member;
use cetera_testbed::process::{Place, Server};
use cetera_testbed::wait::eventually;

use crate::permissions::CETERA;
use crate::permissions::deployment::{Deployment, free_address};
use crate::permissions::wire::certificate;

/// Runs a command until it exits, serves or keeps retrying. Returns whether it failed, and its output.
fn run(command: &mut Command, dir: &Path) -> (bool, String) {
    let mut child = Server::spawn(command.current_dir(dir), &dir.join("output")).expect("the program runs");
    eventually(&format!("{command:?} to exit or serve"), || {
        let (status, output) = (child.ended(), child.log());
        let is_running = ["ready to serve", "started gRPC proxy", "still trying"].iter().any(|l| output.contains(l));
        if status.is_some() || is_running { Ok((status.is_some_and(|it| !it.success()), output)) } else { Err(output) }
    })
}

fn server() -> Command {
    let Place { client, peer, .. } = Place::alone().expect("free ports");
    let mut command = Command::new(CETERA);
    command
        .args([format!("--listen-client-urls=https://{client}"), format!("--advertise-client-urls=https://{client}")]);
    command.args([format!("--listen-peer-urls=http://{peer}"), format!("--initial-advertise-peer-urls=http://{peer}")]);
    command.args([format!("--initial-cluster=default=http://{peer}"), "--unsafe-no-fsync".to_owned()]);
    command.args(["--cert-file", "--key-file"].map(|flag| format!("{flag}={}", certificate("usual"))));
    command
}

fn proxy() -> Command {
    let mut command = Command::new(CETERA);
    command.args(["grpc-proxy", "start", "--listen-addr", &free_address(), "--endpoints", &free_address()]);
    command
}

fn ctl() -> Command {
    let mut command = Command::new(CETERA);
    command.args(["ctl", "get", "k", "--debug", "--command-timeout=1ms", "--endpoints", &free_address()]);
    command
}

fn config_show() -> Command {
    let mut command = Command::new(CETERA);
    command.args(["config", "show"]);
    command
}

/// A program, and its arguments or environment variables. `{}` stands for the key and `{ok}` for a valid file.
type Usage = (fn() -> Command, &'static [&'static str]);

const USAGES: &[Usage] = &[
    (server, &["--key-file={}"]),
    (server, &["--cert-file={}"]),
    (server, &["--trusted-ca-file={}"]),
    (server, &["--client-crl-file={}"]),
    (server, &["--peer-key-file={}"]),
    (server, &["--peer-cert-file={ok}", "ETCD_PEER_KEY_FILE={}"]),
    (server, &["--key-file=missing", "ETCD_UNKNOWN={}"]),
    (server, &["--auth-token=jwt,sign-method=ES384,priv-key={}"]),
    (server, &["--auth-token=jwt,sign-method=ES256,pub-key={}"]),
    (server, &["--config-file={}"]),
    (server, &["{}"]),
    (config_show, &["--key-file={}"]),
    (proxy, &["--cert-file={ok}", "--key-file={}"]),
    (proxy, &["--cert={ok}", "--key={}"]),
    (proxy, &["--cacert={}"]),
    (ctl, &["--cert={ok}", "--key={}"]),
    (ctl, &["--cert={}", "--key={ok}"]),
    (ctl, &["--cacert={}"]),
    (ctl, &["ETCDCTL_KEY={}"]),
    (ctl, &["ETCDCTL_UNKNOWN={}"]),
    (ctl, &["{}"]),
];

#[test]
#[ignore = "slow: run ./scripts/test --long"]
fn no_output_quotes_a_private_key() {
    let dir = tempfile::tempdir().expect("a scratch directory");
    let text = std::fs::read_to_string(certificate("usual")).expect("a certificate and its key");
    let key = text[text.find("-----BEGIN PRIVATE").expect("a key")..].trim();
    let body: Vec<&str> = key.lines().filter(|line| !line.starts_with('-')).collect();
    let encoded = BASE64_STANDARD.encode(key);
    // Pieces of the key as text, and as Rust prints a list of bytes.
    let pieces = body.iter().copied().chain([encoded.as_str()]).map(|line| &line[line.len() - 56..line.len() - 40]);
    let pieces: Vec<String> = pieces
        .flat_map(|piece| [piece.to_lowercase(), format!("{:?}", piece.as_bytes()).replace(['[', ']'], "")])
        .collect();
    let mut values = vec![key.to_owned(), key.replace('\n', " "), body.join("\n"), encoded.clone()];
    let files = [
        key.to_owned(),
        key.replace('\n', " "),
        key.replace('\n', "\\n"),
        key.replacen('\n', " ", body.len()),
        format!("name: a\nkey-file: {key}\n"),
    ];
    for (number, content) in files.iter().enumerate() {
        values.push(format!("file-{number}"));
        std::fs::write(dir.path().join(format!("file-{number}")), content).expect("written");
    }
    let mut leaks = Vec::new();
    for (program, words) in USAGES {
        for value in &values {
            let mut command = program();
            for word in *words {
                let word = word.replace("{ok}", &certificate("usual")).replace("{}", value);
                match word.split_once('=').filter(|_| word.starts_with("ETCD")) {
                    Some((name, value)) => command.env(name, value),
                    None => command.arg(word),
                };
            }
            let output = run(&mut command, dir.path()).1.to_lowercase();
            assert!(!output.is_empty(), "{command:?}");
            if pieces.iter().any(|piece| output.contains(piece)) {
                leaks.push(format!("{words:?} with {:?}", &value[..value.len().min(30)]));
            }
            // A member that got as far as creating its data directory must not affect the next one.
            let _ = std::fs::remove_dir_all(dir.path().join("default.etcd"));
        }
    }
    assert!(leaks.is_empty(), "{} outputs quote the key:\n{}", leaks.len(), leaks.join("\n"));
}

#[test]
fn an_empty_hmac_secret_fails_startup_and_names_the_file() {
    let dir = tempfile::tempdir().expect("a scratch directory");
    std::fs::write(dir.path().join("token-secret"), "").expect("written");
    let (failed, output) = run(server().arg("--auth-token=jwt,sign-method=HS256,priv-key=token-secret"), dir.path());
    assert!(failed && output.contains("token-secret: the HMAC secret is empty"), "{output}");
}

#[test]
fn an_https_metrics_address_without_a_certificate_fails_startup() {
    let dir = tempfile::tempdir().expect("a scratch directory");
    let (failed, output) = run(proxy().arg(format!("--metrics-addr=https://{}", free_address())), dir.path());
    assert!(failed && output.contains("needs a certificate"), "{output}");
}

#[test]
fn startup_errors_name_the_flag_and_the_fix() {
    let dir = tempfile::tempdir().expect("a scratch directory");
    let text = std::fs::read_to_string(certificate("usual")).expect("a certificate and its key");
    let (cert, key) = text.split_at(text.find("-----BEGIN PRIVATE").expect("a key"));
    let other = std::fs::read_to_string(certificate("rsa")).expect("another key");
    for (name, content) in [("cert", cert), ("key", key), ("other", &other)] {
        std::fs::write(dir.path().join(name), content).expect("written");
    }
    let taken = std::net::TcpListener::bind("127.0.0.1:0").expect("a free port");
    let taken = taken.local_addr().expect("an address").to_string();
    let missing = "none: No such file or directory (os error 2); check the path and its permissions";
    let swapped = "are the certificate and key files swapped?";
    let in_use = r#"bind: address already in use","hint":"free the port or change"#;
    let cases = [
        (server as fn() -> Command, "--key-file=none", "--key-file: none", missing),
        (server, "--trusted-ca-file=none", "--trusted-ca-file: none", missing),
        (server, "--cert-file=key --key-file=cert", "--cert-file: key", swapped),
        (server, "--key-file=other", "--key-file: other", "use the key that the certificate was issued for"),
        (server, "--listen-client-urls=https://{}", "--listen-client-urls", in_use),
        (server, "--listen-peer-urls=http://{}", "--listen-peer-urls", in_use),
        (proxy, "--cacert=none", "--cacert: none", missing),
        (proxy, "--cert=key --key=cert", "--cert: key", swapped),
        (proxy, "--cert=cert --key=key", "cert has non empty Common Name (usual): cert\n", "Hint: set --cert to"),
        (ctl, "--cacert=none", "--cacert: none", missing),
        (ctl, "--cert=key --key=cert", "--cert: key", swapped),
        (ctl, "--cert=cert --key=other", "--key: other", "use the key that the certificate was issued for"),
    ];
    for (program, flags, named, fix) in cases {
        let (failed, output) = run(program().args(flags.replace("{}", &taken).split(' ')), dir.path());
        assert!(failed && output.contains(named) && output.contains(fix), "{flags}: {output}");
    }
}

fn tls_member() -> Member {
    let mut member = Member::alone(CETERA, "m", &[]);
    member.launch.is_secure = true;
    member.launch.flags.extend(["--cert-file", "--key-file"].map(|flag| format!("{flag}={}", certificate("usual"))));
    member
}

#[test]
fn an_unknown_ca_error_names_the_flag_and_the_fix() {
    let dir = tempfile::tempdir().expect("a scratch directory");
    let member = tls_member();
    let launch = &member.start().await_ready().launch;
    let mut command = Command::new(CETERA);
    command.args(["ctl", "get", "k", "--command-timeout=30s", "--cacert", &certificate("own.ca")]);
    let (failed, output) = run(command.arg(format!("--endpoints={}", launch.address())), dir.path());
    assert!(failed && output.contains("certificate signed by unknown authority; set --cacert"), "{output}");
    let (url, trusted) = (format!("https://{}", launch.place.client), format!("--cacert={}", certificate("ca")));
    let mut put = Command::new(CETERA);
    assert!(
        !run(put.args(["ctl", "put", "k", "v", "--command-timeout=30s", "--endpoints", &url, &trusted]), dir.path()).0
    );
    for (arguments, flag) in [
        (&["snapshot", "save", "file"][..], "--cacert"),
        (&["watch", "k"], "--cacert"),
        (&["make-mirror", &url, &trusted], "--dest-cacert"),
    ] {
        let mut command = Command::new(CETERA);
        command.args(["ctl", "--endpoints", &url]).args(arguments).env("SSL_CERT_FILE", certificate("own.ca"));
        // On a busy machine, reading the system's CAs can outlast the dial timeout.
        command.env("SSL_CERT_DIR", dir.path().join("none"));
        let output = run(&mut command, dir.path()).1;
        assert!(output.contains(&format!("unknown authority; set {flag} to")), "{arguments:?}: {output}");
    }
}

#[test]
fn certificates_and_keys_can_come_from_pipes() {
    let dir = tempfile::tempdir().expect("a scratch directory");
    let piped = |command: &Command, flags: &str| {
        let mut shell = Command::new("bash");
        shell.args(["-c", &format!(r#"exec "$@" {flags} < <(cat "$PAIR")"#), "bash"]);
        shell.env("PAIR", certificate("p521")).env("CA", certificate("ca"));
        shell.arg(command.get_program()).args(command.get_args());
        shell
    };
    let mut member = tls_member();
    member.launch.flags.push(format!("--trusted-ca-file={}", certificate("ca")));
    let launch = &member.start().await_ready().launch;
    let mut put = Command::new(CETERA);
    put.args(["ctl", "put", "k", "v", "--command-timeout=60s", &format!("--endpoints={}", launch.address())]);
    let jwt = "--auth-token=jwt,sign-method=ES512,priv-key=/dev/stdin,pub-key=/dev/stdin";
    let serving = r#"--cert-file <(cat "$PAIR") --key-file /dev/stdin --trusted-ca-file <(cat "$CA")"#;
    for (command, flags, expected) in [
        (put, r#"--cert /dev/stdin --key /dev/stdin --cacert <(cat "$CA")"#, "OK"),
        (server(), &format!("{serving} {jwt}"), "ready to serve"),
        (proxy(), &format!(r#"{serving} --cacert <(cat "$CA")"#), "started gRPC proxy"),
    ] {
        let (failed, output) = run(&mut piped(&command, flags), dir.path());
        assert!(!failed && output.contains(expected), "{flags}: {output}");
    }
}

fn etcdctl(deployment: &Deployment, arguments: &str, input: &[u8]) -> Output {
    let mut command = Command::new(CETERA);
    command.args(["ctl", "--endpoints", &deployment.place.client]).args(arguments.split(' '));
    let mut child =
        command.stdin(Stdio::piped()).stdout(Stdio::piped()).stderr(Stdio::piped()).spawn().expect("etcdctl");
    child.stdin.take().expect("a pipe").write_all(input).expect("written");
    child.wait_with_output().expect("etcdctl exits")
}

async fn can_log_in(deployment: &mut Deployment, name: &str, password: &str) -> bool {
    let request = AuthenticateRequest { name: name.into(), password: password.into() };
    deployment.try_call(MethodId::Authenticate, &request).await.is_ok()
}

#[tokio::test]
async fn a_password_on_stdin_is_the_whole_line_for_setting_and_for_logging_in() {
    let mut deployment = Deployment::start(Place::alone().expect("free ports"), &[]).await;
    for (number, (start, end)) in [("", "\n"), ("", "\r\n"), ("\u{feff}", "\r\n")].into_iter().enumerate() {
        for interactive in [false, true] {
            let name = format!("user-{number}-{interactive}");
            for (command, password) in [("add", "correct horse battery"), ("passwd", " pä:ss\tword ")] {
                let input = format!("{start}{password}{end}{password}{end}");
                let set = format!("--user=root:root user {command} {name} --interactive={interactive}");
                let output = etcdctl(&deployment, &set, input.as_bytes());
                assert!(output.status.success(), "{set}: {output:?}");
                assert!(can_log_in(&mut deployment, &name, password).await, "{set} with {input:?}");
                let output = etcdctl(&deployment, &format!("--user={name} member list"), input.as_bytes());
                assert!(output.status.success(), "logging in with {input:?}: {output:?}");
            }
        }
    }
    assert!(etcdctl(&deployment, "--user=root member list", b"root").status.success(), "no line ending");
}

#[tokio::test]
async fn an_empty_or_misencoded_password_on_stdin_is_rejected() {
    let mut deployment = Deployment::start(Place::alone().expect("free ports"), &[]).await;
    let unusable: [(&[u8], &str); 4] = [
        (b"", "empty password"),
        (b"\xef\xbb\xbf\r\n", "empty password"),
        (b" \n", "password"),
        (b"\xff\xfea\0\n\0", "UTF-8"),
    ];
    for (input, why) in unusable {
        for command in [
            "--user=root:root user add new --interactive=false",
            "--user=root:root user add new",
            "--user=root:root user passwd powerless --interactive=false",
            "--user=root:root user passwd powerless",
            "--user=powerless member list",
        ] {
            let output = etcdctl(&deployment, command, input);
            let error = String::from_utf8_lossy(&output.stderr);
            let last = error.lines().rfind(|line| !line.starts_with("Hint: ")).unwrap_or_default();
            assert!(!output.status.success() && last.contains(why), "{command} with {input:?}: {error}");
        }
    }
    assert!(!can_log_in(&mut deployment, "new", "").await);
    assert!(can_log_in(&mut deployment, "powerless", "powerless").await);
    let output = etcdctl(&deployment, "--user=powerless:powerless user passwd root --interactive=false", b"");
    assert!(String::from_utf8_lossy(&output.stderr).contains("permission denied\n"), "{output:?}");
}
