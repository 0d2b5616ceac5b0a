//! Servers to test against.

#![allow(dead_code, unreachable_pub)] // Each test program needs its part.

use cetera_etcd::Client;
use std::path::PathBuf;
use std::process::{Child, Command, Stdio};
use std::time::Duration;
use tokio::net::{TcpSocket, TcpStream};
use tokio::sync::watch;

/// Runs a program until its standard input closes, as it does when the tests end, however they do.
const LEASH: &str = r#""$0" "$@" & cat >/dev/null; kill -9 $!; wait $! 2>/dev/null"#;

/// A cluster of real etcd members. They end with this value.
pub struct Etcd {
    pub endpoints: Vec<String>,
    members: Vec<Child>,
    programs: PathBuf,
    flags: Vec<String>,
    data: tempfile::TempDir,
}

impl Etcd {
    /// Starts a cluster from the binaries in `REAL_ETCD`. Tests that call this are `#[ignore]`d.
    pub async fn start(members: usize) -> Etcd {
        Etcd::start_with(members, &[]).await
    }

    /// Starts one member if `REAL_ETCD` is set, for tests that always check Cetera and optionally compare it with etcd.
    pub async fn if_available(flags: &[&str]) -> Option<Etcd> {
        std::env::var_os("REAL_ETCD")?;
        Some(Etcd::start_with(1, flags).await)
    }

    /// Starts a cluster with extra flags for each member.
    pub async fn start_with(members: usize, flags: &[&str]) -> Etcd {
        let programs = PathBuf::from(std::env::var_os("REAL_ETCD").expect("REAL_ETCD=$(./scripts/etcd)"));
        let data = tempfile::tempdir().expect("a scratch directory");
        let flags = flags.iter().map(|flag| flag.to_string()).collect();
        let mut etcd = Etcd { endpoints: Vec::new(), members: Vec::new(), programs, flags, data };
        let ports: Vec<(u16, u16)> = free_ports(2 * members).chunks(2).map(|pair| (pair[0], pair[1])).collect();
        let peers: Vec<String> =
            ports.iter().enumerate().map(|(i, (_, peer))| format!("m{i}=http://127.0.0.1:{peer}")).collect();
        for (i, (client, peer)) in ports.into_iter().enumerate() {
            etcd.start_member(&format!("m{i}"), client, peer, &peers.join(","), "new");
        }
        etcd.client().get("ready").await.expect("etcd serves");
        etcd
    }

    /// Starts a member that was added with this peer URL.
    pub fn join(&mut self, name: &str, peer: u16, cluster: &str) -> String {
        self.start_member(name, free_ports(1)[0], peer, cluster, "existing");
        self.endpoints[self.endpoints.len() - 1].clone()
    }

    fn start_member(&mut self, name: &str, client: u16, peer: u16, cluster: &str, state: &str) {
        let endpoint = format!("127.0.0.1:{client}");
        let mut command = Command::new("sh");
        command.args(["-c", LEASH]).arg(self.programs.join("etcd"));
        command.args(["--name", name, "--data-dir"]).arg(self.data.path().join(name));
        command.args(["--listen-client-urls", &format!("http://{endpoint}")]);
        command.args(["--advertise-client-urls", &format!("http://{endpoint}")]);
        command.args(["--listen-peer-urls", &format!("http://127.0.0.1:{peer}")]);
        command.args(["--initial-advertise-peer-urls", &format!("http://127.0.0.1:{peer}")]);
        command.args(["--initial-cluster", cluster, "--initial-cluster-state", state]);
        command.args(["--heartbeat-interval=20", "--election-timeout=200", "--unsafe-no-fsync", "--log-level=error"]);
        command.args(&self.flags);
        command.stdin(Stdio::piped()).stdout(Stdio::null());
        let log = std::fs::File::create(self.data.path().join(format!("{name}.log"))).expect("a log");
        self.members.push(command.stderr(log).spawn().expect("sh runs"));
        self.endpoints.push(endpoint);
    }

    /// A client of all members.
    pub fn client(&self) -> Client {
        let patient = Client::builder(&self.endpoints).wait_for_connection().timeout(Duration::from_secs(30));
        patient.build().expect("addresses")
    }

    /// One of the programs beside the server, such as `etcdutl`.
    pub fn program(&self, name: &str) -> Command {
        Command::new(self.programs.join(name))
    }
}

impl Drop for Etcd {
    fn drop(&mut self) {
        for member in &mut self.members {
            drop(member.stdin.take());
            let _ = member.wait();
        }
    }
}

/// A way to a server that can be closed.
pub struct Gate {
    pub endpoint: String,
    is_open: watch::Sender<bool>,
}

impl Gate {
    pub async fn to(endpoint: &str) -> Gate {
        let listener = tokio::net::TcpListener::bind("127.0.0.1:0").await.expect("a port");
        let here = listener.local_addr().expect("an address").to_string();
        let (is_open, way) = watch::channel(true);
        let server = endpoint.to_string();
        tokio::spawn(async move {
            while let Ok((mut client, _)) = listener.accept().await {
                let (server, mut way) = (server.clone(), way.clone());
                tokio::spawn(async move {
                    if *way.borrow_and_update()
                        && let Ok(mut server) = TcpStream::connect(server).await
                    {
                        tokio::select! {
                            _ = tokio::io::copy_bidirectional(&mut client, &mut server) => {}
                            _ = way.changed() => {}
                        }
                    }
                });
            }
        });
        Gate { endpoint: here, is_open }
    }

    /// Cuts all connections, and lets no others through.
    pub fn close(&self) {
        self.is_open.send_replace(false);
    }

    pub fn open(&self) {
        self.is_open.send_replace(true);
    }
}

/// Ports that nobody listens on.
pub fn free_ports(count: usize) -> Vec<u16> {
    let reserve = |_| -> std::io::Result<u16> {
        let socket = TcpSocket::new_v4()?;
        socket.set_reuseaddr(true)?;
        socket.bind(([127, 0, 0, 1], 0).into())?;
        let port = socket.local_addr()?.port();
        // While the socket stays bound, a server can listen on the port, but the kernel assigns it to no other socket.
        std::mem::forget(socket);
        Ok(port)
    };
    (0..count).map(reserve).collect::<std::io::Result<_>>().expect("free ports")
}

/// Waits for a condition that comes about by itself, 30 s at most.
pub async fn until<F: Future<Output = bool>>(what: &str, mut holds: impl FnMut() -> F) {
    let waiting = async {
        while !holds().await {
            tokio::time::sleep(Duration::from_millis(20)).await;
        }
    };
    tokio::time::timeout(Duration::from_secs(30), waiting).await.expect(what);
}
