//! Starts a server, and runs shell scripts in which `cetera` and `etcdctl` connect to it.

use std::path::{Path, PathBuf};
use std::process::Command;

use cetera_testbed::Cluster;
use cetera_testbed::process::{Server, free_address};
use tempfile::TempDir;

pub(crate) struct Store {
    pub(crate) endpoint: String,
    /// The process at `endpoint`.
    pub(crate) server: Option<Server>,
    cluster: Option<Cluster>,
    dir: TempDir,
}

impl Store {
    pub(crate) fn without_server() -> Store {
        let dir = tempfile::tempdir().expect("a directory");
        for name in ["cetera", "etcdctl", "etcdutl", "etcd"] {
            std::os::unix::fs::symlink(crate::command_line::CETERA, dir.path().join(name)).expect("a link");
        }
        Store { endpoint: free_address(), server: None, cluster: None, dir }
    }

    pub(crate) fn start(program: &Path) -> Store {
        Store::start_with(program, &[])
    }

    pub(crate) fn start_with(program: &Path, flags: &[&str]) -> Store {
        let flags = [&["--heartbeat-interval=10", "--election-timeout=100"], flags].concat();
        let cluster = Cluster::start(program, 1, &flags);
        let (endpoint, server) = (cluster[0].address().to_owned(), cluster[0].detach());
        Store { endpoint, server, cluster: Some(cluster), ..Store::without_server() }
    }

    /// Starts the gRPC proxy of the same program in front of this server.
    pub(crate) fn proxy(&self) -> Store {
        self.proxy_of(&self.cluster.as_ref().expect("a server")[0].launch.program)
    }

    pub(crate) fn proxy_of(&self, program: &Path) -> Store {
        let store = Store::without_server();
        let mut command = Command::new(program);
        command.args(["grpc-proxy", "start", "--endpoints", &self.endpoint, "--listen-addr", &store.endpoint]);
        command.args(["--advertise-client-url", &store.endpoint]).current_dir(&store.dir);
        let server = Some(Server::spawn(&mut command, &store.dir.path().join("log")).expect("the proxy starts"));
        store.ok("cetera get ready --command-timeout=60s");
        Store { server, ..store }
    }

    /// Enables authentication, with a user `ann:pw` that has access only to `/app/`.
    pub(crate) fn restrict(&self) {
        self.ok("cetera user add root:pw; cetera user add ann:pw; cetera role add app; cetera user grant-role ann app
                 cetera role grant-permission app readwrite /app/ --prefix; cetera auth enable");
    }

    /// Returns the path of a file in the scripts' working directory.
    pub(crate) fn path(&self, name: &str) -> PathBuf {
        self.dir.path().join(name)
    }

    pub(crate) fn shell(&self, script: &str) -> Command {
        let (mut shell, dir) = (Command::new("bash"), self.dir.path());
        let path = format!("{}:{}", dir.display(), std::env::var("PATH").expect("PATH is set"));
        shell.args(["-ec", script]).current_dir(dir).env_clear().env("PATH", path).env("TMPDIR", dir).env("HOME", dir);
        shell.env("ETCDCTL_ENDPOINTS", &self.endpoint).env("TERM", "xterm").env("LANG", "C.UTF-8");
        shell
    }

    /// Runs a script that must exit with `code`, and returns its stdout and stderr.
    #[track_caller]
    pub(crate) fn run(&self, script: &str, code: i32) -> (String, String) {
        let output = self.shell(script).output().expect("bash runs");
        let [out, err] = [output.stdout, output.stderr].map(|bytes| String::from_utf8(bytes).expect("UTF-8"));
        assert_eq!(output.status.code(), Some(code), "{script}\n{out}{err}");
        (out, err)
    }

    #[track_caller]
    pub(crate) fn ok(&self, script: &str) -> String {
        self.run(script, 0).0
    }

    /// Runs a script that must exit with `code` and print `text` on stderr, and returns its stdout.
    #[track_caller]
    pub(crate) fn reports(&self, script: &str, code: i32, text: &str) -> String {
        let (out, err) = self.run(script, code);
        assert!(err.contains(text), "{script}\n{err}");
        out
    }

    #[track_caller]
    pub(crate) fn json(&self, script: &str) -> serde_json::Value {
        serde_json::from_str(&self.ok(&format!("{script} -w json"))).expect("one JSON document")
    }

    /// Sets up to 128 keys to `v` in one revision. The keys are shell words that may contain Go's escapes.
    pub(crate) fn put_keys(&self, keys: &str) {
        self.ok(&format!(r#"{{ echo; printf 'put "%s" v\n' {keys}; echo; }} | cetera txn"#));
    }
}
