//! Starts, runs and stops one member.
//!
//! The program runs one member; another program may embed many, each on its own [`Machine`]. A member owns its threads
//! and sockets. Signals, resource limits, the exit code and systemd notification belong to the program. All members in
//! a process share the log and the metrics.

mod full_disk;
mod health;
mod host;
mod listeners;
mod local_socket;
mod parts;
mod peer_tls;
mod place;
pub(crate) mod preflight;
mod rivals;

use std::sync::{Arc, mpsc};
use std::thread::{self, JoinHandle};
use std::time::{Duration, Instant};

use cetera_config::Config;
use cetera_log as log;
use cetera_net::socket::PortGuard;
use cetera_net::supervisor::Supervisor;
use cetera_node::Published;
use cetera_node::auto::Phase;
use cetera_otlp::Exporter;
use cetera_proto::services::MethodId;
use cetera_storage::datadir;
use cetera_storage::vfs::{Loss, RealVfs, Vfs};

pub(crate) use self::full_disk::Attempts;
pub(crate) use self::host::Host;
pub(crate) use self::local_socket::LocalSocket;
use self::place::Place;
pub(crate) use self::place::{Restart, prepare_directory};
use self::preflight::Prepared;
use crate::auto::{self, Application, Lobby};
use crate::backup::Backup;
use crate::bootstrap::{self, FastForward, Machine, RootPassword, Running};
use crate::compaction;
use crate::conditions::Files;
use crate::front::http1::Serving;
use crate::front::thread::{Bound, Description, Frontends};
use crate::memory;
use crate::migration;
use crate::node_thread;
use crate::overview::{Overview, Source};
use crate::peer::{Peers, PeersHandle};
use crate::proposer::Proposer;
use crate::requests::audit::{AuditLog, Line};
use crate::shutdown;
use crate::versions;

/// Poll interval while waiting for peers at startup.
const START_POLL: Duration = Duration::from_millis(50);
/// Interval between checks for a stopped node or a removed member.
const NODE_POLL: Duration = Duration::from_millis(200);
/// The interval for a sole member that is serving. No one can remove it, and its clients have nowhere else to go.
const SOLE_MEMBER_POLL: Duration = Duration::from_secs(1);

/// An event for [`Member::serve`].
#[derive(Debug)]
pub enum MemberEvent {
    /// Stop serving and return this signal number.
    Stop(i32),
    /// The member has published itself or failed to. Sent internally.
    Published(Result<(), String>),
}

/// A running member. Dropping it stops it and releases its threads, sockets and memory.
pub struct Member {
    config: Config,
    running: Running,
    peers: Option<Peers>,
    peer_ports: Vec<PortGuard>,
    peers_handle: PeersHandle,
    frontends: Option<Frontends>,
    /// Client listeners. Connections wait in their backlogs until the member is ready.
    clients: Vec<Bound>,
    /// The configured ones among them, for the log.
    descriptions: Vec<Description>,
    /// With `auto`, this serves those listeners in the meantime.
    lobby: Option<Lobby>,
    overview: Arc<Overview>,
    /// Set with `auto`.
    place: Option<Place>,
    restart: Option<Restart>,
    /// Threads that exit with the node.
    background: Vec<JoinHandle<()>>,
    audit: Option<Arc<AuditLog>>,
    exporter: Option<Exporter>,
    backup: Option<Backup>,
    /// The file system for the migration monitor, until that starts.
    monitor_vfs: Option<Arc<dyn Vfs>>,
    _peer_tls: Option<peer_tls::Claim>,
}

impl Member {
    /// Starts a member. Pass the receiver of `events` to [`Member::serve`].
    ///
    /// # Errors
    /// Returns a one-line description of the failure. Nothing is left running.
    pub fn start(config: Config, machine: &Machine, events: mpsc::Sender<MemberEvent>) -> Result<Member, String> {
        Member::start_in(Host::Program(None), config, machine, events, None)
    }

    /// As [`Member::start`]. `restart` comes from the previous member of this process, which must have been dropped.
    pub(crate) fn start_in(
        host: Host<'_>,
        mut config: Config,
        machine: &Machine,
        events: mpsc::Sender<MemberEvent>,
        restart: Option<Restart>,
    ) -> Result<Member, String> {
        // The flag was meant for the directory of the first start.
        config.force_new_cluster &= restart != Some(Restart::Reopen);
        let files = Files::new(&config, host.opens_logs());
        let Prepared { target, seed, root_password, client_tls, peer_tls } = Prepared::load(&config)?;
        let listeners = parts::bind(&config, client_tls.as_ref())?;
        let (peer_listeners, peer_ports) = parts::bind_peers(&config)?;
        let (tls, claim) = peer_tls::install(peer_tls, &config.peer_tls)?;
        let audit = parts::open_audit_log(&config)?;
        let handle = PeersHandle::default();
        // Serve the metrics port even while the member waits for its cluster.
        let (metrics_listeners, clients): (Vec<_>, Vec<_>) =
            listeners.into_iter().partition(|bound| bound.serving() == Serving::Metrics);
        let overview = Arc::new(Overview::new(&config));
        let (running, lobby) = if config.is_auto() {
            let lobby = Lobby::for_clients(&clients, &overview, &config.access)?;
            let _metrics = Lobby::for_clients(&metrics_listeners, &overview, &config.access)?;
            prepare_directory(&mut config, machine.vfs.as_ref(), restart)?;
            let application = Application {
                config: &config,
                vfs: &machine.vfs,
                overview: &overview,
                listeners: &peer_listeners,
                tls: &tls,
                backup: target.as_ref(),
                seed: seed.as_ref(),
                supervisor: host.supervisor(),
                is_stopping: host.is_stopping(),
                is_retired: matches!(restart, Some(Restart::Removed { is_deliberate: true, .. })),
            };
            let apply = |dir: &_, start: &_| application.run(dir, start);
            (bootstrap::start_with(&config, machine, handle.clone(), Some(&apply))?, Some(lobby))
        } else {
            (bootstrap::start(&config, machine, handle.clone())?, None)
        };
        let audit = audit.map(|(writer, reads)| AuditLog::start(writer, reads)).transpose();
        let audit = audit.map_err(|error| format!("cannot start the audit log's thread: {error}"))?;
        if let Some(audit) = &audit {
            running.handle.audit_log().get_or_init(|| Arc::clone(audit));
        }
        if config.force_new_cluster {
            let kept = vec![("kept_member", format!("{:x}", running.handle.published().member_id))];
            running.handle.audit(|| Line::of_member("force-new-cluster", MethodId::MemberRemove, kept));
        }
        overview.set(Source::Node(running.handle.clone()));
        let settings = parts::settings(&config, &running);
        let descriptions = clients.iter().map(Bound::describe).collect();
        let mut member = Member {
            config,
            running,
            peers: None,
            peer_ports,
            peers_handle: handle,
            frontends: None,
            clients,
            descriptions,
            lobby,
            overview,
            place: None,
            restart: None,
            background: Vec::new(),
            audit,
            exporter: None,
            backup: None,
            monitor_vfs: Some(Arc::clone(&machine.vfs)),
            _peer_tls: claim,
        };
        // The data directory is locked now, so a socket that is already there belongs to no running member.
        if let Some(socket) = host.socket() {
            member.clients.push(socket.bind(&member.config.data_dir)?);
            // A member without client URLs counts as never started, which would disable the checks for lost data.
            if member.config.advertise_client.is_empty() {
                member.config.advertise_client.extend(socket.url());
            }
        }
        let verdicts =
            auto::monitor::start(&member.running.handle, &member.overview, bootstrap::own_urls(&member.config))?;
        member.place = member.config.is_auto().then(|| Place::new(verdicts, Arc::clone(&machine.vfs)));
        rivals::watch(&member.running.handle, &member.config)?;
        // Write generated certificates only now, because a new data directory must be empty.
        for tls in client_tls.iter().chain([&tls]) {
            tls.keep_generated()?;
        }
        let monitor = files.monitor(member.running.handle.clone(), client_tls.iter().chain([&tls]).cloned().collect());
        member.background.extend(monitor.map_err(|error| error.to_string())?);
        member.backup =
            target.map(|it| Backup::start(it, &member.config, &member.running, &machine.vfs)).transpose()?;
        let monitor = memory::monitor(member.running.handle.clone(), member.config.memory_limit);
        member.background.push(monitor.map_err(|error| error.to_string())?);
        let handle = member.peers_handle.clone();
        let peers =
            parts::start_peers(&member.config, &member.running, Arc::clone(&settings), handle, peer_listeners, tls);
        member.peers = Some(peers?);
        member.exporter = parts::start_tracing(&member.config, &member.running)?;
        let overview = Arc::clone(&member.overview);
        let frontends = parts::start_frontends(
            &member.config,
            &member.running,
            settings,
            metrics_listeners,
            machine.cores,
            overview,
            host.command_line(),
        );
        member.frontends = Some(frontends?);
        listeners::log_open(&member.config, &member.running.handle.published());
        member.start_background(events, root_password, machine)?;
        Ok(member)
    }

    /// Starts the threads for version monitoring, auto-compaction and publishing, which may wait indefinitely.
    fn start_background(
        &mut self,
        events: mpsc::Sender<MemberEvent>,
        root_password: Option<RootPassword>,
        machine: &Machine,
    ) -> Result<(), String> {
        let proposer = self.proposer();
        let monitor = versions::monitor(proposer.clone(), bootstrap::feature_level_wanted());
        self.background.push(monitor.map_err(|error| error.to_string())?);
        let compaction = compaction::start(proposer.clone(), &self.config, machine);
        self.background.push(compaction.map_err(|error| error.to_string())?);
        let config = self.config.clone();
        let publish = move || {
            let published = bootstrap::publish(&proposer, &config);
            let secured = published.and_then(|()| root_password.map_or(Ok(()), |it| it.enable_auth(&proposer)));
            let _ = events.send(MemberEvent::Published(secured));
        };
        let thread = thread::Builder::new().name("publish".into()).spawn(publish);
        self.background.push(thread.map_err(|error| error.to_string())?);
        Ok(())
    }

    /// Reports this member's status and liveness to the service manager, if there is one, until the member stops.
    pub(crate) fn report_to(&mut self, supervisor: &Supervisor) -> Result<(), String> {
        if supervisor.is_present() {
            let (node, supervisor) = (self.running.handle.clone(), supervisor.clone());
            let thread = thread::Builder::new().name("health".into()).spawn(move || health::report(&node, &supervisor));
            self.background.push(thread.map_err(|error| error.to_string())?);
        }
        Ok(())
    }

    /// Serves until the member stops. Calls `ready` after opening the client listeners. Returns the number in
    /// [`MemberEvent::Stop`], if that ended it.
    ///
    /// # Errors
    /// Returns the reason why this member must not participate in its cluster.
    pub fn serve(&mut self, events: &mpsc::Receiver<MemberEvent>, ready: impl FnMut()) -> Result<Option<i32>, String> {
        self.serve_observed(events, ready, |_, _| {})
    }

    /// As [`Member::serve`]. Also passes the member and its state to `observe`, at least once a second.
    pub(crate) fn serve_observed(
        &mut self,
        events: &mpsc::Receiver<MemberEvent>,
        mut ready: impl FnMut(),
        mut observe: impl FnMut(&Member, &Published),
    ) -> Result<Option<i32>, String> {
        let (mut removed, mut is_published, mut is_outliving) = (None::<Instant>, false, false);
        let mut fast_forward = FastForward::new(&self.config);
        let creates_root = !self.config.flags.text("root-password-file").is_empty();
        let is_terminal = self.config.log_format == log::Format::Terminal;
        loop {
            let poll = match self.clients.is_empty() && self.running.handle.published().is_alone && removed.is_none() {
                _ if !fast_forward.is_done() => START_POLL,
                true => SOLE_MEMBER_POLL,
                false => NODE_POLL,
            };
            match events.recv_timeout(poll) {
                Ok(MemberEvent::Stop(number)) => return Ok(Some(number)),
                // Publishing fails only if the node has stopped, and `stop` reports why.
                Ok(MemberEvent::Published(result)) => is_published = result.is_ok(),
                Err(_) => {}
            }
            self.restart = self.check_place()?;
            if self.restart.is_some() {
                return Ok(None);
            }
            if self.has_lost_thread() {
                return Err("one of the member's threads panicked".to_owned());
            }
            if is_published && self.place.as_ref().is_none_or(Place::is_confirmed) {
                is_published = false;
                self.open();
                ready();
                self.descriptions.iter().for_each(|listener| listener.log(is_terminal));
            }
            let published = self.running.handle.published();
            observe(self, &published);
            // Such a member may never become ready, but it must serve health checks and status requests.
            let awaits_auth = !published.auth.is_enabled() && creates_root;
            let lacks_space = published.serves_unpublished() && self.place.as_ref().is_none_or(Place::is_confirmed);
            if !awaits_auth && (lacks_space || published.history.isolated || published.migrating && published.fenced) {
                self.listen();
            } else if !self.clients.is_empty() && self.lobby.is_none() && self.peers_handle.refuses_old_peer() {
                // The member may never have a leader, and its status names the upgrade path. A failure is retried.
                self.lobby = Lobby::for_clients(&self.clients, &self.overview, &self.config.access).ok();
            }
            // A joiner learns of the migration only from its first message.
            if let Some(vfs) = self.monitor_vfs.take_if(|_| published.migrating) {
                let member_dir = self.config.data_dir.join("member");
                migration::start(self.running.handle.clone(), vfs, member_dir).map_err(|error| error.to_string())?;
            }
            let (node, peers) = (&self.running.handle, &self.peers_handle);
            if node.has_ended() {
                return Ok(None);
            }
            fast_forward.poll(node, |member| peers.connected_since_ms(member).is_some());
            if removed.is_none() && node.outlives_removal() {
                if !std::mem::replace(&mut is_outliving, true) {
                    shutdown::log_dropped_without_directory();
                }
            } else if self.is_removed() {
                let since = match removed {
                    Some(since) => since,
                    None => {
                        log::warning!(
                            "the member was removed from its cluster; waiting for the other members to confirm"
                        );
                        let since = *removed.insert(Instant::now());
                        self.stop_serving_clients();
                        since
                    }
                };
                let timeout = Duration::from_millis(self.config.election_ms);
                // With `auto`, the member keeps its vote available until the leader confirms the removal.
                let exits = self.place.is_none() || self.peers_handle.is_removed_by_force();
                if exits && shutdown::may_exit(since.elapsed(), self.peers_handle.is_let_go(), timeout) {
                    shutdown::log_removed(self.peers_handle.is_removed_by_force());
                    return Ok(None);
                }
            }
        }
    }

    /// Returns whether a panic has ended a thread. Unless panics abort the process, the member would otherwise hang.
    fn has_lost_thread(&mut self) -> bool {
        // The peer thread also exits when the cluster refuses this member.
        let has_lost_peers = self.peers.as_ref().is_some_and(Peers::has_ended) && self.peers_handle.refused().is_none();
        has_lost_peers
            || self.frontends.as_ref().is_some_and(Frontends::has_lost_thread)
            || self.running.threads.has_lost_thread()
            || node_thread::any_panicked(&mut self.background)
    }

    /// Serves clients on one more listener.
    pub(crate) fn add_listener(&self, listener: Bound) {
        if let Some(frontends) = &self.frontends {
            frontends.listen(vec![listener]);
        }
    }

    /// Returns whether the member knows that it was removed from its cluster.
    pub(crate) fn is_removed(&self) -> bool {
        self.running.handle.published().removed || self.peers_handle.is_removed()
    }

    /// Returns a restart that is due, or fails if this member must not participate.
    fn check_place(&mut self) -> Result<Option<Restart>, String> {
        // The files that this process has open stay on their own volume, so a restart loses nothing.
        if self.running.handle.published().directory_loss == Some(Loss::Covered)
            && datadir::find_data(&RealVfs, &self.config.data_dir).is_ok_and(|found| found.is_some())
        {
            log::warning!(
                "a volume with a member's data was mounted over the data directory; restarting on that volume",
                "note" = "the writes since this process started remain in the directory below the mount"
            );
            return Ok(Some(Restart::Reopen));
        }
        if self.running.threads.can_reopen_log() && self.running.handle.published().directory_loss.is_none() {
            log::info!("disk space is available; restarting this member");
            return Ok(Some(Restart::Reopen));
        }
        match (self.peers_handle.refused(), &mut self.place) {
            // The bootstrap check rejected a directory that has never been used.
            (Some(_), Some(_)) if self.overview.report().is_some_and(|own| own.phase() == Phase::Unstarted) => {
                Ok(Some(Restart::Removed { member_id: self.running.member_id, is_deliberate: false }))
            }
            (Some(reason), Some(_)) => Err(format!(
                "{reason}\nHint: this directory is from a different cluster or history than the other members. With \
                 --initial-cluster-state=auto, mount the right volume, or an empty one to replace this member"
            )),
            (Some(reason), None) => Err(reason),
            (None, Some(place)) => {
                place.poll(&self.running.handle, &self.config, self.peers_handle.is_removed_by_force())
            }
            (None, None) => Ok(None),
        }
    }

    pub(crate) fn proposer(&self) -> Proposer {
        self.running.proposer(&self.config)
    }

    /// Returns why the process should start a member again, after [`Member::serve`] has returned.
    pub(crate) fn restart(&self) -> Option<Restart> {
        self.restart
    }

    /// B-9.
    fn open(&mut self) {
        self.listen();
        log::info!("ready to serve client requests");
    }

    fn listen(&mut self) {
        if let Some(frontends) = self.frontends.as_ref().filter(|_| !self.clients.is_empty()) {
            self.lobby = None;
            frontends.listen(std::mem::take(&mut self.clients));
        }
    }

    /// Closes the client ports of a removed member so that clients fail over immediately. Unary calls in flight finish
    /// first, because one of them may be the removal.
    fn stop_serving_clients(&mut self) {
        self.running.handle.usage().leave();
        self.clients.clear();
        let Some(frontends) = self.frontends.take() else { return };
        let grace = Duration::from_millis(self.config.request_timeout_ms());
        let stop = move || {
            frontends.stop(grace);
            log::info!("stopped serving client requests");
        };
        match thread::Builder::new().name("parting".into()).spawn(stop) {
            Ok(thread) => self.background.push(thread),
            // The process is about to exit anyway.
            Err(error) => log::error!("failed to close client connections", "error" = log::Shown(error)),
        }
    }

    /// Transfers leadership if this member leads and another voter is connected.
    pub(crate) fn hand_over(&self) {
        if !self.running.handle.has_ended() {
            shutdown::transfer_leadership(&self.running.handle, |member| {
                self.running.handle.connected_since_ms(member)
            });
        }
    }

    /// Stops the frontends, the node and the peer transport, giving calls in flight `grace` to finish. Background jobs
    /// continue until the member is dropped.
    ///
    /// # Errors
    /// Returns the node's fatal error, if any.
    pub fn stop(&mut self, grace: Duration) -> Result<(), String> {
        let Config { name, data_dir, .. } = &self.config;
        log::info!("closing etcd server", "name" = name, "data-dir" = log::Shown(data_dir.display()));
        // A stopped node cannot complete the calls in flight.
        let result = self.end(if self.running.handle.has_ended() { Duration::ZERO } else { grace });
        let Config { name, data_dir, .. } = &self.config;
        log::info!("closed etcd server", "name" = name, "data-dir" = log::Shown(data_dir.display()));
        result
    }

    fn end(&mut self, grace: Duration) -> Result<(), String> {
        self.running.handle.usage().leave();
        // Remove the sockets while the data directory is still locked.
        self.clients.clear();
        if let Some(frontends) = self.frontends.take() {
            frontends.stop(grace);
        }
        if let Some(audit) = self.audit.take() {
            audit.end();
        }
        // Clients can no longer write through this member, so the final upload covers all that it acknowledged.
        if let Some(backup) = self.backup.take() {
            backup.finish();
        }
        self.running.handle.stop();
        let result = self.running.threads.join_node().map_err(|fatal| fatal.to_string());
        if let Some(peers) = self.peers.take() {
            peers.stop();
        }
        self.peer_ports.clear();
        self.running.threads.close_log();
        self.exporter = None;
        result
    }
}

impl Drop for Member {
    fn drop(&mut self) {
        // Callers that need the error use `stop`.
        let _ = self.end(Duration::ZERO);
        for thread in self.background.drain(..) {
            let _ = thread.join();
        }
        self.running.threads.join_helpers();
    }
}
