//! Tests what a member does to its process. Each test runs a copy of itself in a child process.

use std::ffi::c_int;
use std::io::{self, ErrorKind};
use std::os::unix::net::UnixDatagram;
use std::process::Command;
use std::sync::atomic::{AtomicUsize, Ordering};
use std::{env, fs};

use cetera_embed::{Client, Error, Options};
use cetera_testbed::etcd::etcd_program;
use cetera_testbed::process::{Place, Server};
use cetera_testbed::wait::eventually;
use tempfile::tempdir;
use tracing::Level;
use tracing_subscriber::fmt::MakeWriter;

use crate::{get, put, retry, soon, start};

/// Is set in the child process, to its arguments.
const CHILD: &str = "CETERA_TEST_EMBED_CHILD";

fn is_child() -> bool {
    env::var_os(CHILD).is_some()
}

fn child(test: &str) -> Command {
    let mut command = Command::new(env::current_exe().unwrap());
    command.args(["--exact", &format!("process::{test}"), "--nocapture", "--include-ignored"]).env(CHILD, "");
    command
}

/// Checks that the child's test ran and passed, and returns its standard output and standard error.
fn run(command: &mut Command) -> (String, String) {
    let output = command.output().unwrap();
    let [stdout, stderr] = [output.stdout, output.stderr].map(|bytes| String::from_utf8(bytes).unwrap());
    assert!(output.status.success() && stdout.contains("1 passed"), "{}\n{stdout}\n{stderr}", output.status);
    (stdout, stderr)
}

/// Writes a large value, and reads it after a restart.
async fn use_a_member() {
    let dir = tempdir().unwrap();
    let member = start(&Options::new(&dir)).await;
    put(&member.client(), "a", &"x".repeat(1 << 20)).await;
    soon(member.shutdown()).await.unwrap();
    let member = start(&Options::new(&dir)).await;
    assert_eq!(get(&member.client(), "a").await.unwrap().len(), 1 << 20);
}

fn handler(signal: c_int) -> usize {
    // SAFETY: zeros are a valid `sigaction`, and the call only fills it in.
    unsafe {
        let mut action: libc::sigaction = std::mem::zeroed();
        libc::sigaction(signal, std::ptr::null(), &raw mut action);
        action.sa_sigaction
    }
}

/// Returns the signal handlers other than for SIGBUS, the resource limits, the umask and the huge page setting.
fn settings() -> (Vec<usize>, String, Vec<String>) {
    let status = fs::read_to_string("/proc/self/status").unwrap();
    (
        (1..=64).filter(|signal| *signal != libc::SIGBUS).map(handler).collect(),
        fs::read_to_string("/proc/self/limits").unwrap(),
        status.lines().filter(|line| line.starts_with("Umask") || line.starts_with("THP")).map(str::to_owned).collect(),
    )
}

#[tokio::test]
async fn a_member_is_silent_ignores_the_environment_and_changes_no_setting() {
    if is_child() {
        let before = settings();
        use_a_member().await;
        return assert_eq!(settings(), before);
    }
    let dir = tempdir().unwrap();
    let supervisor = UnixDatagram::bind(dir.path().join("notify")).unwrap();
    let mut command = child("a_member_is_silent_ignores_the_environment_and_changes_no_setting");
    command.env("NOTIFY_SOCKET", dir.path().join("notify")).env("ETCD_MAX_REQUEST_BYTES", "100");
    let (stdout, stderr) = run(&mut command);
    assert_eq!(stderr, "");
    assert!(!stdout.contains("ready to serve"), "{stdout}");
    supervisor.set_nonblocking(true).unwrap();
    assert_eq!(supervisor.recv(&mut [0; 64]).unwrap_err().kind(), ErrorKind::WouldBlock);
}

#[tokio::test]
async fn a_member_without_urls_opens_no_tcp_port() {
    if !is_child() {
        return drop(run(&mut child("a_member_without_urls_opens_no_tcp_port")));
    }
    let dir = tempdir().unwrap();
    let member = start(&Options::new(&dir)).await;
    put(&member.client(), "a", "1").await;
    let links = fs::read_dir("/proc/self/fd").unwrap().filter_map(|entry| fs::read_link(entry.ok()?.path()).ok());
    let inodes: Vec<String> =
        links.filter_map(|link| Some(link.to_str()?.strip_prefix("socket:[")?.replace(']', ""))).collect();
    assert!(!inodes.is_empty());
    let tables = ["tcp", "tcp6"].map(|name| fs::read_to_string(format!("/proc/self/net/{name}")).unwrap_or_default());
    for line in tables.concat().lines() {
        assert!(inodes.iter().all(|inode| line.split_whitespace().nth(9) != Some(inode)), "{line}");
    }
}

#[tokio::test]
async fn sigbus_reaches_the_programs_own_handler() {
    static CALLS: AtomicUsize = AtomicUsize::new(0);
    extern "C" fn count(_: c_int) {
        CALLS.fetch_add(1, Ordering::Relaxed);
    }
    if !is_child() {
        return drop(run(&mut child("sigbus_reaches_the_programs_own_handler")));
    }
    let own = count as *const () as usize;
    // SAFETY: `count` is async-signal-safe.
    unsafe { libc::signal(libc::SIGBUS, own) };
    let dir = tempdir().unwrap();
    let member = start(&Options::new(&dir)).await;
    put(&member.client(), "old", "1").await;
    // The member installs its handler when it first reads a data file, and new writes push the key out to one.
    retry(async || {
        put(&member.client(), "new", &"x".repeat(256 << 10)).await;
        get(&member.client(), "old").await;
        if handler(libc::SIGBUS) == own { Err("the member has not installed its handler") } else { Ok(()) }
    })
    .await;
    // SAFETY: the signal has a handler.
    unsafe { libc::raise(libc::SIGBUS) };
    assert_eq!(CALLS.load(Ordering::Relaxed), 1);
}

#[tokio::test]
async fn the_log_goes_to_tracing() {
    if is_child() {
        tracing_subscriber::fmt().with_max_level(Level::INFO).init();
        return use_a_member().await;
    }
    let (stdout, stderr) = run(&mut child("the_log_goes_to_tracing"));
    assert_eq!(stderr, "");
    let line = |text| stdout.lines().find(|line| line.contains(text)).unwrap_or_else(|| panic!("{text}: {stdout}"));
    let (ready, opened) = (line("ready to serve client requests"), line("opened data directory"));
    assert!(ready.contains("INFO") && ready.contains("server/member.rs:") && !ready.contains("details"), "{ready}");
    assert!(!stdout.contains("listen-peer-urls; other members"), "{stdout}");
    assert!(opened.contains("cetera") && opened.contains("\"first-start\":true"), "{opened}");
}

/// Makes every write beyond this offset of a file fail. `None` restores the hard limit.
fn limit_file_size(bytes: Option<libc::rlim_t>) {
    // SAFETY: the calls only read and write `limit`, and ignoring a signal needs no handler.
    unsafe {
        libc::signal(libc::SIGXFSZ, libc::SIG_IGN);
        let mut limit = libc::rlimit { rlim_cur: 0, rlim_max: 0 };
        assert_eq!(libc::getrlimit(libc::RLIMIT_FSIZE, &raw mut limit), 0);
        limit.rlim_cur = bytes.unwrap_or(limit.rlim_max);
        assert_eq!(libc::setrlimit(libc::RLIMIT_FSIZE, &raw const limit), 0);
    }
}

#[tokio::test]
async fn a_disk_error_is_reported_and_the_member_can_start_again() {
    if !is_child() {
        return drop(run(&mut child("a_disk_error_is_reported_and_the_member_can_start_again")));
    }
    let dir = tempdir().unwrap();
    let member = start(&Options::new(&dir)).await;
    put(&member.client(), "a", "1").await;
    limit_file_size(Some(0));
    soon(member.client().put("b", "2")).await.unwrap_err();
    let error = soon(member.failed()).await;
    assert!(matches!(error, Error::Failed(_)), "{error}");
    assert_eq!(soon(member.shutdown()).await, Err(error));

    limit_file_size(None);
    let member = start(&Options::new(&dir)).await;
    assert_eq!(get(&member.client(), "a").await.as_deref(), Some("1"));
    put(&member.client(), "b", "2").await;
}

/// Panics when the thread with this name logs.
struct PanicOn(&'static str);

impl MakeWriter<'_> for PanicOn {
    type Writer = io::Sink;

    fn make_writer(&self) -> io::Sink {
        assert_ne!(std::thread::current().name(), Some(self.0), "injected panic");
        io::sink()
    }
}

#[tokio::test]
async fn a_panic_is_reported_and_the_process_continues() {
    if let Ok(thread) = env::var(CHILD) {
        tracing_subscriber::fmt().with_max_level(Level::INFO).with_writer(PanicOn(thread.leak())).init();
        let dir = tempdir().unwrap();
        // The second attempt shows that the first one has released the directory.
        for _ in 0..2 {
            let error = soon(Options::new(&dir).start()).await.unwrap_err();
            assert!(matches!(&error, Error::Failed(reason) if reason.contains("panicked")), "{error}");
        }
        return;
    }
    for thread in ["cetera-member", "publish"] {
        let (_, stderr) = run(child("a_panic_is_reported_and_the_process_continues").env(CHILD, thread));
        assert!(stderr.contains("injected panic"), "{stderr}");
    }
}

#[tokio::test]
#[ignore = "needs etcd: run ./scripts/test --long"]
async fn three_processes_survive_sigkill_and_serve_etcdctl() {
    if let Ok(arguments) = env::var(CHILD) {
        let [dir, name, members, address] = arguments.lines().collect::<Vec<_>>()[..] else { panic!("{arguments}") };
        tracing_subscriber::fmt().init();
        let member = start(&Options::new(dir).cluster(name, members).client_url(format!("http://{address}"))).await;
        panic!("{}", member.failed().await);
    }
    let (dir, places) = (tempdir().unwrap(), Place::group(3, 0).unwrap());
    let spawn = |place: &Place| {
        let Place { name, cluster, client, .. } = place;
        let mut command = child("three_processes_survive_sigkill_and_serve_etcdctl");
        command.env(CHILD, format!("{}\n{name}\n{cluster}\n{client}", dir.path().join(name).display()));
        Server::spawn(&mut command, &dir.path().join(format!("{name}.log"))).unwrap()
    };
    let etcdctl = |place: &Place, arguments: &[&str]| {
        eventually("etcdctl to succeed", || {
            let mut command = Command::new(etcd_program("etcdctl"));
            let output = command.env_clear().args(["--endpoints", &place.client]).args(arguments).output().unwrap();
            if output.status.success() { Ok(String::from_utf8(output.stdout).unwrap()) } else { Err(output) }
        })
    };
    let mut servers: Vec<Server> = places.iter().map(spawn).collect();
    servers.iter().for_each(Server::await_serving);
    etcdctl(&places[0], &["put", "key/a", "1"]);
    servers.remove(0).kill().unwrap();
    etcdctl(&places[1], &["put", "key/b", "2"]);
    servers.into_iter().for_each(|server| server.kill().unwrap());

    let servers: Vec<Server> = places.iter().map(spawn).collect();
    servers.iter().for_each(Server::await_serving);
    for place in &places {
        assert_eq!(etcdctl(place, &["get", "--prefix", "key/"]), "key/a\n1\nkey/b\n2\n");
    }
    assert_eq!(etcdctl(&places[0], &["member", "list"]).matches("started").count(), 3);
    // The member has replaced the socket that the killed process left behind.
    let socket = format!("unix://{}/m1/.cetera-socket/client", dir.path().display());
    assert_eq!(get(&Client::new(socket).unwrap(), "key/b").await.as_deref(), Some("2"));
}
