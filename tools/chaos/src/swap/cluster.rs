//! Starts the etcd cluster of a round, and runs `cetera migrate` against it.

use std::path::{Path, PathBuf};
use std::process::{Command, Output};
use std::rc::Rc;
use std::time::Duration;

use cetera_testbed::process::{Launch, Place};
use tokio::time::sleep;

use super::Options;
use crate::disk::Hooks;
use crate::load::{Route, Shared};
use crate::member::{Member, SERVE_TIMEOUT};
use crate::mixed::CORRUPTION_CHECKS;
use crate::nemesis::Harness;
use crate::proxy::Proxy;
use crate::sandbox::Sandbox;
use crate::tls::Certificates;

pub(super) const MEMBERS: usize = 3;
/// The members' `--election-timeout`, which is the default.
pub(super) const ELECTION_TIMEOUT: Duration = Duration::from_secs(1);
/// How much history automatic compaction keeps. A watcher must be able to reconnect within this time.
const RETENTION: Duration = Duration::from_secs(5);
/// How often a short run closes the client connections of a member that is stopping.
const DISCONNECT_INTERVAL: Duration = Duration::from_millis(200);

pub(super) struct Cluster {
    pub(super) harness: Rc<Harness>,
    pub(super) shared: Rc<Shared>,
    /// A Cetera member that can join as a learner. It gets no load.
    pub(super) learner: Member,
    certificates: Rc<Certificates>,
    /// The Cetera binary, unless this is a baseline run.
    cetera: Option<PathBuf>,
}

impl Cluster {
    /// Starts three etcd members and waits until they serve.
    pub(super) async fn start(
        options: &Options,
        dir: &Path,
        certificates: Rc<Certificates>,
        jwt: bool,
    ) -> Result<Cluster, String> {
        let sandbox = Sandbox::on_loopback(MEMBERS)?;
        let mut flags = flags(dir, &certificates, jwt).map_err(|error| format!("{}: {error}", dir.display()))?;
        if options.short {
            // The check delays each membership change until the members have been connected for five seconds.
            flags.push("--strict-reconfig-check=false".to_owned());
        }
        let members = sandbox.places().iter().map(|place| member(options, dir, place.clone(), &flags));
        let members = members.collect::<Result<Vec<_>, _>>()?;
        for member in &members {
            member.etcd.replace(Some(options.etcd.program.clone()));
            member.start()?;
        }
        for member in &members {
            member.await_serving(SERVE_TIMEOUT).await?;
        }

        let mut place = Place::alone().map_err(|error| error.to_string())?;
        place.name = "learner".to_owned();
        place.cluster = format!("{},learner=http://{}", sandbox.places()[0].cluster, place.peer);
        flags.push("--initial-cluster-state=existing".to_owned());
        let learner = member(options, dir, place, &flags)?;

        let (mut proxies, mut routes) = (Vec::new(), Vec::new());
        for member in &members {
            let mut address = member.launch.address();
            if options.short {
                let proxy =
                    Proxy::start(sandbox.clients(), &member.launch.place.client, Vec::new(), options.seed).await;
                let proxy = proxy.map_err(|error| format!("cannot start a proxy: {error}"))?;
                address = format!("https://{}", proxy.address());
                proxies.push(proxy);
            }
            routes.push(Route { direct: address.clone(), proxied: address });
        }
        let mut shared = Shared::new(routes, options.etcd.diverges);
        shared.slowdown = if options.short { 10 } else { 4 };
        Ok(Cluster {
            shared: Rc::new(shared),
            harness: Rc::new(Harness::new(members, proxies, Vec::new(), Rc::new(sandbox))),
            learner,
            certificates,
            cetera: Some(options.server.clone()).filter(|server| *server != options.etcd.program),
        })
    }

    /// Stops a member with SIGTERM. etcd then waits up to seven seconds for open watches, unless a proxy closes them.
    pub(super) async fn stop(&self, member: usize) {
        let disconnect = async {
            loop {
                sleep(DISCONNECT_INTERVAL).await;
                if let Some(proxy) = self.harness.proxies.get(member) {
                    proxy.reset();
                }
            }
        };
        tokio::select! {
            () = self.harness.stop_member(&self.harness.members[member]) => {}
            () = disconnect => {}
        }
    }

    /// Runs `cetera migrate ARGS` against the running voters. Returns `None` in a baseline run.
    pub(super) async fn migrate(&self, args: &[&str]) -> Result<Option<Output>, String> {
        let Some(cetera) = &self.cetera else { return Ok(None) };
        let running = self.harness.members.iter().filter(|member| member.is_running());
        let endpoints: Vec<String> = running.map(|member| member.launch.address()).collect();
        let mut command = Command::new(cetera);
        command.arg("migrate").args(args).args(self.certificates.client_flags());
        command.arg(format!("--endpoints={}", endpoints.join(",")));
        let output = tokio::task::spawn_blocking(move || command.output()).await.map_err(|error| error.to_string())?;
        output.map(Some).map_err(|error| format!("cannot run {}: {error}", cetera.display()))
    }
}

/// Returns a command's standard output and standard error.
pub(super) fn printed(output: &Output) -> String {
    String::from_utf8_lossy(&[&output.stdout[..], &output.stderr].concat()).into_owned()
}

/// Returns the flags that all members share, whichever program they run.
fn flags(dir: &Path, certificates: &Certificates, jwt: bool) -> std::io::Result<Vec<String>> {
    let mut flags = certificates.server_flags();
    flags.extend(CORRUPTION_CHECKS.map(str::to_owned));
    flags.extend([
        "--bcrypt-cost=4".to_owned(),
        format!("--election-timeout={}", ELECTION_TIMEOUT.as_millis()),
        "--auto-compaction-mode=periodic".to_owned(),
        format!("--auto-compaction-retention={}s", RETENTION.as_secs()),
    ]);
    if jwt {
        let key = dir.join("jwt.key");
        std::fs::create_dir_all(dir)?;
        std::fs::write(&key, "a signing key for tests only")?;
        flags.push(format!("--auth-token=jwt,sign-method=HS256,priv-key={}", key.display()));
    }
    Ok(flags)
}

fn member(options: &Options, dir: &Path, place: Place, flags: &[String]) -> Result<Member, String> {
    let dir = dir.join(&place.name);
    let launch = Launch::at(&options.server, &dir, place).map_err(|error| format!("{}: {error}", dir.display()))?;
    let launch = Launch { flags: flags.to_vec(), has_peer_tls: true, log_level: "info", is_secure: true, ..launch };
    Ok(Member::new(launch, Hooks::new(&dir.join("faults")), None))
}
