//! Runs the API server, its client, the tutorial's programs and the watch that records the history.

use std::cell::RefCell;
use std::fs::File;
use std::process::Command;
use std::rc::Rc;

use cetera_etcd::{Client, Error};
use cetera_testbed::process::Server;
use tokio::task::JoinSet;

use super::Result;
use super::cluster::{Cluster, DISPOSABLE, MEMBERS, YEAR, builder, now_ms};
use super::history::{Change, History};
use super::journal::{Journal, Kind};
use super::tutorial::{Tutorial, USER};
use super::wait::{ensure, until};

/// The API server's user, which has only a certificate, and the name of its client's journal.
pub(super) const KUBERNETES: &str = "kubernetes";
const APISERVER_FLAGS: [&str; 16] = [
    "--bind-address=127.0.0.1",
    "--advertise-address=127.0.0.1",
    "--secure-port=6443",
    "--tls-cert-file=cert.pem",
    "--tls-private-key-file=key.pem",
    "--client-ca-file=ca.pem",
    "--etcd-cafile=ca.pem",
    "--etcd-certfile=cert.pem",
    "--etcd-keyfile=key.pem",
    "--etcd-compaction-interval=2m",
    "--authorization-mode=AlwaysAllow",
    "--endpoint-reconciler-type=none",
    "--service-cluster-ip-range=10.0.0.0/24",
    "--service-account-issuer=https://issuer.invalid",
    "--service-account-key-file=cert.pem",
    "--service-account-signing-key-file=key.pem",
];

pub(super) struct Workload {
    pub(super) history: RefCell<History>,
    pub(super) journals: RefCell<Vec<Journal>>,
    pub(super) tutorial: Rc<Tutorial>,
    pub(super) root: Client,
    processes: RefCell<Vec<(&'static str, Server)>>,
    tasks: RefCell<JoinSet<Result>>,
}

impl Workload {
    /// Starts the clients. Each knows the replica's address from the start.
    pub(super) fn start(cluster: &Cluster) -> Result<Workload> {
        let Cluster { options, dir, certificates, .. } = cluster;
        let issue = |name| certificates.issue(name, "127.0.0.1", YEAR);
        let (endpoints, user, kubernetes) = (cluster.endpoints(MEMBERS), issue(USER)?, issue(KUBERNETES)?);
        let mut apiserver = Command::new(std::path::absolute(&options.apiserver)?);
        apiserver.current_dir(kubernetes.dir()).args(APISERVER_FLAGS).arg(format!("--etcd-servers={endpoints}"));
        let go = || Command::new(&options.go_clients);
        let mut processes = Vec::new();
        for (name, command) in [
            ("apiserver", &mut apiserver),
            (KUBERNETES, go().args([KUBERNETES, "https://127.0.0.1:6443"]).arg(kubernetes.dir())),
            ("go", go().args(["tutorial", &endpoints]).arg(user.dir())),
        ] {
            let process = Server::spawn(command.env_clear(), &dir.join(format!("{name}.log")));
            processes.push((name, process.map_err(|error| format!("cannot run {command:?}: {error}"))?));
        }
        let client = builder(endpoints, &user).user(USER, USER).build()?;
        let tutorial = Rc::new(Tutorial { client, journal: File::create(dir.join("rust.log"))? });
        let (mut tasks, running) = (JoinSet::new(), Rc::clone(&tutorial));
        tasks.spawn_local(async move { running.run().await });
        let journals = [KUBERNETES, "go", "rust"].into_iter().map(|name| Journal::open(dir, name));
        Ok(Workload {
            history: RefCell::default(),
            journals: RefCell::new(journals.collect::<Result<_>>()?),
            tutorial,
            root: cluster.client()?,
            processes: RefCell::new(processes),
            tasks: RefCell::new(tasks),
        })
    }

    /// Records the history with a single watch, which must last for the whole run.
    pub(super) async fn observe(&self, cluster: &Cluster) -> Result {
        let client = cluster.client()?;
        let mut events = until("a watch", async || Ok(client.watch("\0").from_key().from_revision(1).await?)).await?;
        loop {
            match events.try_next().await {
                Ok(Some(event)) => self.history.borrow_mut().push(Change::of(event.kv()), now_ms())?,
                other => return Err(format!("the watch of all keys ended with {other:?}").into()),
            }
        }
    }

    pub(super) fn check_running(&self) -> Result {
        for (name, process) in self.processes.borrow_mut().iter_mut() {
            ensure(process.ended().is_none(), format!("a process exited; see {name}.log"))?;
        }
        self.tasks.borrow_mut().try_join_next().unwrap_or(Ok(Ok(())))?
    }

    pub(super) fn stop(&self) {
        self.processes.take();
        self.tasks.take();
    }

    /// Returns the cluster's revision, once the history has reached it.
    pub(super) async fn await_history(&self) -> Result<i64> {
        let revision = until("a read", async || Ok(self.root.get("any").await?.revision())).await?;
        until("the watch of all keys", async || {
            let reached = self.history.borrow().revision();
            ensure(reached >= revision, format!("it is at revision {reached} of {revision}"))
        })
        .await?;
        Ok(revision)
    }

    /// Waits until every client has made a new write and received a new event.
    pub(super) async fn await_progress(&self) -> Result {
        let revision = self.await_history().await?;
        until("the clients to make progress", async || {
            for journal in self.journals.borrow_mut().iter_mut() {
                journal.refresh()?;
                for kind in [Kind::Wrote, Kind::Event] {
                    let is_new = journal.of(kind).next_back().is_some_and(|record| record.number > revision);
                    ensure(is_new, format!("{}.log has no {kind:?} after revision {revision}", journal.name))?;
                }
            }
            Ok(())
        })
        .await
    }

    /// Compacts the store at its current revision, but not ahead of the history.
    pub(super) async fn compact(&self) -> Result {
        match self.root.compact(self.await_history().await?).await {
            Err(Error::Compacted { .. }) => Ok(()),
            outcome => Ok(outcome?),
        }
    }

    /// Deletes the disposable keys, and compacts.
    pub(super) async fn discard(&self) -> Result {
        self.root.delete(DISPOSABLE).prefix().await?;
        self.compact().await
    }
}
