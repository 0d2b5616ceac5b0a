//! Authorities, certificates and revocation lists of three members and of their clients are replaced while the clients work:
//! no request fails. The status reports a replaced file that would make a restart fail.

use std::path::{Path, PathBuf};
use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Arc, Mutex};

use cetera_etcd::{Client, Error, Tls};
use cetera_testbed::Member;
use cetera_testbed::wait::{TIMEOUT, eventually};
use rcgen::{
    BasicConstraints, CertificateParams, CertificateRevocationListParams, CertifiedIssuer, DnType, IsCa, KeyIdMethod,
    KeyPair, RevokedCertParams, SerialNumber, date_time_ymd,
};
use tokio::sync::watch;
use tokio::task::JoinSet;
use tokio::time::{Instant, timeout};

use crate::group::noisy::findings;
use crate::group::{sole, three};

/// Requests that are answered between two steps at least.
const REQUESTS: u64 = 100;
/// Clients that keep their connections, and clients that make a new one for each request.
const STEADY: usize = 2;
const FRESH: usize = 3;
const SERVING: &str = "ready to serve client requests";

type Authority = CertifiedIssuer<'static, KeyPair>;

fn authority(name: &str) -> Authority {
    let mut params = CertificateParams::new(Vec::new()).expect("no hosts");
    params.distinguished_name.push(DnType::CommonName, name);
    params.is_ca = IsCa::Ca(BasicConstraints::Unconstrained);
    CertifiedIssuer::self_signed(params, KeyPair::generate().expect("a key")).expect("a certificate")
}

/// A certificate for 127.0.0.1 with its key, as PEM.
fn signed(by: &Authority, serial: u64) -> (String, String) {
    let mut params = CertificateParams::new(vec!["127.0.0.1".to_string()]).expect("an address");
    params.serial_number = Some(SerialNumber::from(serial));
    let key = KeyPair::generate_for(&rcgen::PKCS_ECDSA_P256_SHA256).expect("a key");
    (params.signed_by(&key, by).expect("a certificate").pem(), key.serialize_pem())
}

/// The list that takes these certificates back.
fn revoked(by: &Authority, serials: impl IntoIterator<Item = u64>) -> String {
    let revoked = |serial| RevokedCertParams {
        serial_number: SerialNumber::from(serial),
        revocation_time: date_time_ymd(2026, 1, 1),
        reason_code: None,
        invalidity_date: None,
    };
    let params = CertificateRevocationListParams {
        this_update: date_time_ymd(2026, 1, 1),
        next_update: date_time_ymd(2090, 1, 1),
        crl_number: SerialNumber::from(1),
        issuing_distribution_point: None,
        revoked_certs: serials.into_iter().map(revoked).collect(),
        key_identifier_method: KeyIdMethod::Sha256,
    };
    params.signed_by(by).expect("a list").pem().expect("PEM")
}

/// The files of a member, or of the clients.
struct Files(PathBuf);

impl Files {
    fn new(dir: &Path, name: &str) -> Files {
        let files = Files(dir.join(format!("{name}-tls")));
        std::fs::create_dir(&files.0).expect("a directory");
        files
    }

    fn path(&self, name: &str) -> String {
        self.0.join(name).to_str().expect("UTF-8").to_owned()
    }

    /// Puts another file in the place of one, as `mv` does.
    fn replace(&self, name: &str, text: &str) {
        std::fs::write(self.path("new"), text).expect("written");
        std::fs::rename(self.path("new"), self.path(name)).expect("renamed");
    }

    fn show(&self, (certificate, key): &(String, String)) {
        self.replace("cert.pem", certificate);
        self.replace("key.pem", key);
    }

    /// The flags of a member for both of its ports.
    fn flags(&self) -> Vec<String> {
        let mut flags = vec!["--client-cert-auth".to_owned(), "--peer-client-cert-auth".to_owned()];
        for (port, list) in [("", "client-crl"), ("peer-", "peer-crl")] {
            flags.push(format!("--{port}cert-file={}", self.path("cert.pem")));
            flags.push(format!("--{port}key-file={}", self.path("key.pem")));
            flags.push(format!("--{port}trusted-ca-file={}", self.path("ca.pem")));
            flags.push(format!("--{list}-file={}", self.path("revoked.pem")));
        }
        flags
    }
}

/// What the clients share.
#[derive(Default)]
struct Load {
    answered: watch::Sender<u64>,
    failed: Mutex<Vec<String>>,
    ends: AtomicBool,
    /// Held for writing while the clients' certificate and key are replaced. A client that reads them between the two renames
    /// cannot connect.
    identity: tokio::sync::RwLock<()>,
}

impl Load {
    fn goes_on(&self) -> bool {
        !self.ends.load(Ordering::Relaxed)
    }

    fn take(&self, answer: Result<(), Error>) {
        match answer {
            Ok(()) => self.answered.send_modify(|count| *count += 1),
            Err(error) => self.failed.lock().expect("whole").push(error.to_string()),
        }
    }

    /// Waits for some more answers.
    async fn some_more(&self) {
        let enough = *self.answered.borrow() + REQUESTS;
        let mut answered = self.answered.subscribe();
        let waits = timeout(TIMEOUT, answered.wait_for(|count| *count >= enough)).await;
        drop(waits.unwrap_or_else(|_| panic!("requests stand still; failed: {:?}", self.failed.lock())));
    }
}

fn client(endpoints: &[&str], tls: Tls) -> Result<Client, Error> {
    Client::builder(endpoints).tls(tls).timeout(TIMEOUT).build()
}

async fn put(client: &Client) -> Result<(), Error> {
    client.put("key", "value").await.map(drop)
}

/// The clients. They read their files for each connection.
fn start(cluster: &[Member], files: &Files, load: &Arc<Load>) -> JoinSet<()> {
    let endpoints: Vec<String> = cluster.iter().map(|member| member.launch.address()).collect();
    let tls = Tls::new().ca_file(files.path("ca.pem")).identity_files(files.path("cert.pem"), files.path("key.pem"));
    let mut clients = JoinSet::new();
    for number in 0..STEADY + FRESH {
        let (endpoints, tls, load) = (endpoints.clone(), tls.clone(), Arc::clone(load));
        clients.spawn(async move {
            let all: Vec<&str> = endpoints.iter().map(String::as_str).collect();
            if number < STEADY {
                let client = client(&all, tls).expect("good files");
                while load.goes_on() {
                    load.take(put(&client).await);
                }
                return;
            }
            for member in (0..all.len()).cycle().skip(number) {
                if !load.goes_on() {
                    return;
                }
                let _unchanged = load.identity.read().await;
                load.take(match client(&all[member..=member], tls.clone()) {
                    Ok(client) => put(&client).await,
                    Err(error) => Err(error),
                });
            }
        });
    }
    clients
}

/// Waits until a client with these files is answered by every member, or refused by every one.
async fn until_all(cluster: &[Member], answer: bool, authority: &Authority, identity: &(String, String)) {
    let tls = Tls::new().ca_pem(authority.pem()).identity_pem(&identity.0, &identity.1);
    let until = Instant::now() + TIMEOUT;
    for member in cluster {
        loop {
            let asked = put(&client(&[&member.launch.address()], tls.clone()).expect("good files")).await;
            if asked.is_ok() == answer {
                break;
            }
            assert!(Instant::now() < until, "{} still says {asked:?}", member.name());
        }
    }
}

/// Both generations are trusted, then all certificates are replaced, then the old authority goes, and with it a certificate of
/// the new one that was stolen.
async fn renew(cluster: &[Member], members: &[Files], clients: &Files, load: &Load, old: &Authority) {
    const STOLEN: u64 = 200;
    let new = authority("new");
    let stolen = signed(&new, STOLEN);
    load.some_more().await;

    let both = format!("{}{}", old.pem(), new.pem());
    members.iter().chain([clients]).for_each(|files| files.replace("ca.pem", &both));
    until_all(cluster, true, old, &stolen).await;
    load.some_more().await;

    members.iter().zip(101..).for_each(|(files, serial)| files.show(&signed(&new, serial)));
    let replacing = load.identity.write().await;
    clients.show(&signed(&new, 101 + members.len() as u64));
    drop(replacing);
    until_all(cluster, true, &new, &stolen).await;
    load.some_more().await;

    let list = revoked(&new, (1..=members.len() as u64 + 1).chain([STOLEN]));
    for files in members {
        files.replace("revoked.pem", &list);
        files.replace("ca.pem", &new.pem());
    }
    clients.replace("ca.pem", &new.pem());
    until_all(cluster, false, &new, &stolen).await;
    load.some_more().await;
}

#[test]
#[ignore = "slow: run ./scripts/test --long"]
fn no_request_fails_while_certificates_are_renewed() {
    let dir = tempfile::tempdir().expect("a directory");
    let mut cluster = three(&[]);
    let old = authority("old");
    let make = |(name, serial): (&str, u64)| {
        let files = Files::new(dir.path(), name);
        files.replace("ca.pem", &old.pem());
        files.replace("revoked.pem", &revoked(&old, []));
        files.show(&signed(&old, serial));
        files
    };
    let files: Vec<Files> = cluster.iter().map(Member::name).zip(1..).map(make).collect();
    let clients = make(("clients", files.len() as u64 + 1));
    for (member, files) in cluster.iter_mut().zip(&files) {
        (member.launch.is_secure, member.launch.has_peer_tls) = (true, true);
        member.launch.flags = files.flags();
    }
    cluster.start_all().settle();

    let runtime = tokio::runtime::Builder::new_multi_thread().worker_threads(2).enable_all().build().expect("threads");
    runtime.block_on(async {
        let load = Arc::new(Load::default());
        let tasks = start(&cluster, &clients, &load);
        renew(&cluster, &files, &clients, &load, &old).await;
        load.ends.store(true, Ordering::Relaxed);
        tasks.join_all().await;
        let failed = load.failed.lock().expect("whole");
        assert!(failed.is_empty(), "{} of {}: {failed:?}", failed.len(), *load.answered.borrow());
    });

    // The members' own connections stood all the time. New ones are made with what is there now.
    for member in cluster.iter() {
        member.stop();
        member.start().await_ready();
    }
}

/// Starts a member with `flags`, in which `@` stands for a directory with valid files. `script` runs there first.
fn start_with_files(flags: &str, script: &str) -> (Member, Files) {
    let (mut member, ca) = (sole("m"), authority("ca"));
    let files = Files::new(member.data_dir().parent().expect("a directory"), "m");
    files.show(&signed(&ca, 1));
    files.replace("renewed.pem", &signed(&ca, 2).0);
    files.replace("ca.pem", &ca.pem());
    files.replace("revoked.pem", &revoked(&ca, []));
    files.replace("password", "password");
    #[cfg(feature = "backup")]
    files.replace("age", &cetera_backup::generate_key().0);
    let (dir, client, peer) = (member.data_dir().display(), member.address(), member.peer_url());
    let config = format!("data-dir: {dir}\nlisten-client-urls: http://{client}\nlisten-peer-urls: {peer}\n");
    files.replace("config", &config);
    edit(&files, &format!("mkdir logs; {script}"));
    member.launch.flags = flags.split(' ').map(|flag| flag.replace('@', &files.path(""))).collect();
    member.start().await_log(SERVING);
    (member, files)
}

fn edit(files: &Files, script: &str) {
    cetera_testbed::shell::run(std::process::Command::new("sh").args(["-ec", script]).current_dir(&files.0))
        .expect(script);
}

fn await_unusable(member: &Member) -> String {
    eventually("the finding", || findings(member, "file_unusable").pop().ok_or(&member.launch.flags))
}

#[test]
#[ignore = "slow: run ./scripts/test --long"]
fn a_file_that_would_make_a_restart_fail_is_reported() {
    // The finding must name the first flag and its file.
    let cases = [
        (
            "--cert-file=@cert.pem --key-file=@key.pem --listen-metrics-urls=https://127.0.0.1:0",
            "cp renewed.pem cert.pem",
        ),
        ("--peer-key-file=@key.pem --peer-cert-file=@cert.pem", "rm key.pem"),
        ("--peer-client-key-file=@key.pem --peer-client-cert-file=@cert.pem", "echo SECRET >key.pem"),
        ("--peer-trusted-ca-file=@ca.pem", ": >ca.pem"),
        ("--peer-crl-file=@revoked.pem --peer-trusted-ca-file=@ca.pem", "echo SECRET >revoked.pem"),
        ("--peer-auto-tls", "echo SECRET | tee ../*/fixtures/peer/key.pem"),
        ("--auth-token=jwt,sign-method=ES256,priv-key=@key.pem", "echo SECRET >key.pem"),
        ("--root-password-file=@password --bcrypt-cost=4", ": >password"),
        #[cfg(feature = "backup")]
        ("--backup-key-file=@age --backup-url=file://@backup", "echo SECRET >age"),
        ("--config-file=@config", "echo 'heartbeat-interval: SECRET' >>config"),
        ("--config-file=@config", "echo 'peer-transport-security: {trusted-ca-file: SECRET}' >>config"),
        ("--audit-log=@logs/audit", "mv logs gone"),
        ("--log-outputs=stderr,@logs/log", "mv logs gone"),
        ("--listen-metrics-urls=unix://@logs/s", "mv logs gone"),
    ];
    let started = cases.map(|(flags, damage)| {
        let (member, files) = start_with_files(flags, "");
        edit(&files, damage);
        (flags.split(' ').next().expect("a flag"), member, files)
    });
    for (flag, member, files) in started {
        let text = await_unusable(&member);
        assert!(text.contains(flag.split('=').next().expect("a name")) && !text.contains("SECRET"), "{text}");
        assert!(flag.split_once('@').is_none_or(|(_, file)| text.contains(&files.path(file))), "{text}");
        member.kill();
        assert_eq!(member.start().await_exit().0.code(), Some(1), "{flag}");
    }
}

#[test]
#[ignore = "slow: run ./scripts/test --long"]
fn a_repaired_or_unneeded_file_is_not_reported() {
    let cases = [
        ("--cert-file=@cert.pem --key-file=@key.pem", "", "rm key.pem"),
        ("--peer-trusted-ca-file=@ca.pem", "", "head -n 2 cert.pem >>ca.pem"),
        ("--peer-auto-tls", "", "rm -r ../*/fixtures"),
        ("--discovery-cacert=@ca.pem", "", "rm ca.pem"),
        ("--log-outputs=stderr,@logs/log", "", "rm logs/log"),
        ("--log-outputs=stderr,@logs/log --enable-log-rotation", "", "mv logs gone"),
        (
            "--peer-cert-file=@cert.pem --peer-key-file=@pipe",
            "mkfifo pipe; cp key.pem pipe >/dev/null 2>&1 &",
            "rm pipe",
        ),
    ];
    // The JWT key is damaged last, so its finding would include any false alarm.
    let started = cases.map(|(flags, setup, change)| {
        let flags = format!("{flags} --auth-token=jwt,sign-method=HS256,priv-key=@password");
        let (member, files) = start_with_files(&flags, setup);
        edit(&files, &format!("{change}; rm password"));
        (member, files, setup)
    });
    for (member, files, _) in &started {
        let text = await_unusable(member);
        assert!(text.contains("--auth-token") && text.matches(" --").count() == 1, "{text}");
        files.replace("password", "password");
    }
    for (member, files, setup) in started {
        eventually("the finding to clear", || findings(&member, "file_unusable").pop().map_or(Ok(()), Err));
        member.kill();
        edit(&files, setup);
        member.start().await_log(SERVING);
    }
}
