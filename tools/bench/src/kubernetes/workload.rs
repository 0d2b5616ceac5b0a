//! Loads the objects, runs all clients of the Kubernetes workload at once, and collects their figures.

use std::cell::RefCell;
use std::io;
use std::rc::Rc;
use std::time::{Duration, Instant};

use tokio::task::JoinSet;
use tokio::time::{sleep, sleep_until, timeout};

use super::Kubernetes;
use super::clients::{Lists, Reads, Updates, list};
use super::objects::{self, MAX_KEY_BYTES, MAX_VALUE_BYTES, RESOURCES, Values};
use crate::load::pace::Pace;
use crate::load::unary::Load;
use crate::load::watch::{Fanout, watch_each};
use crate::load::{batches, wire};
use crate::rng::Rng;
use crate::rpc;
use crate::suite::members::{Members, megabytes};
use crate::suite::results::Figures;

/// The warm-up lasts the measured time divided by this.
const WARM_UP_DIVISOR: u32 = 12;
/// Connections that list. Each runs one list at a time.
const LISTERS: u64 = 3;
/// The time allowed for loading a million keys.
const LOAD_TIMEOUT: Duration = Duration::from_secs(420);
/// The time allowed for members to catch up after loading, and for watches to be created.
const READY_TIMEOUT: Duration = Duration::from_secs(120);
/// The time allowed for the last responses and events.
const DRAIN_TIMEOUT: Duration = Duration::from_secs(10);

/// Records the settings and loads the objects into started members. Returns the revisions of the objects.
pub(crate) async fn fill(settings: &Kubernetes, members: &Members, figures: &mut Figures) -> Result<Vec<i64>, String> {
    figures.set("keys", settings.keys as f64);
    figures.set("seconds", settings.seconds as f64);
    figures.set("update_offered", settings.updates_per_second);
    figures.set("get_offered", settings.gets_per_second);
    figures.set("list_offered", settings.lists_per_second);
    let started = Instant::now();
    let limit = LOAD_TIMEOUT * settings.keys.div_ceil(1_000_000) as u32;
    let revisions = members.guard(limit, load(settings, members)).await?;
    figures.set("load_s", started.elapsed().as_secs_f64());
    figures.set("load_cpu_s", members.cpu().as_secs_f64());
    eprintln!("loaded {} keys in {:.0} s", settings.keys, started.elapsed().as_secs_f64());
    Ok(revisions)
}

/// Runs all clients on the objects that [`fill`] loaded.
pub(crate) async fn sustain(
    settings: &Kubernetes,
    members: &Members,
    revisions: Vec<i64>,
    figures: &mut Figures,
) -> Result<(), String> {
    let clients = members.guard(READY_TIMEOUT, Clients::start(settings, members, revisions)).await?;
    let length = Duration::from_secs(settings.seconds);
    let warm_up = async {
        sleep(length / WARM_UP_DIVISOR).await;
        Ok(())
    };
    members.guard(length + READY_TIMEOUT, warm_up).await?;
    clients.measure();
    members.take_peak();
    let (started, cpu, written) = (Instant::now(), members.cpu(), members.written_bytes()?);
    let (mut memory, mut compactions) = (Vec::new(), Vec::new());
    let sample = async {
        for second in 1..=settings.seconds {
            sleep_until((started + Duration::from_secs(second)).into()).await;
            memory.push(megabytes(members.take_peak()));
        }
    };
    let interval = length / settings.compactions;
    let compact = compact(members.address(), &clients.updater, started, interval, &mut compactions);
    let work = async {
        tokio::select! {
            () = sample => Ok(()),
            () = compact => Ok(()),
        }
    };
    let outcome = members.guard(length + READY_TIMEOUT, work).await;
    figures.set("cpu_cores", members.cpu().saturating_sub(cpu).as_secs_f64() / started.elapsed().as_secs_f64());
    figures.set("memory_peak_mb", memory.iter().copied().fold(megabytes(members.take_peak()), f64::max));
    figures.set("memory_mean_mb", memory.iter().sum::<f64>() / memory.len().max(1) as f64);
    figures.set_series("memory_mb_by_second", memory);
    figures.set("compactions", compactions.len() as f64);
    figures.set_series("compactions_at_s", compactions);
    clients.record(figures);
    outcome?;
    let updates = clients.updates.meter().count().max(1);
    figures.set("disk_bytes_update", (members.written_bytes()? - written) / updates as f64);
    members.guard(DRAIN_TIMEOUT * 3, clients.finish(members.addresses().len() as u64, figures)).await
}

/// Writes the objects in random order, so that the objects of a list are not adjacent on disk. Returns their revisions.
async fn load(settings: &Kubernetes, members: &Members) -> Result<Vec<i64>, String> {
    let keys = settings.keys;
    let mut order: Vec<usize> = (0..keys).collect();
    Rng::new(1).shuffle(&mut order);
    let (shuffled, values) = (order.clone(), Values::new());
    let put =
        move |n: usize, body: &mut Vec<u8>| wire::then_put(body, &objects::key(shuffled[n]), values.of(shuffled[n]));
    let (leader, largest) = (members.leader().await?.address(), MAX_KEY_BYTES + MAX_VALUE_BYTES);
    let written = batches::load_at_most(settings.max_puts_per_txn, &leader, keys, largest, put).await?;
    let mut revisions = vec![0; keys];
    for (object, revision) in order.into_iter().zip(written) {
        revisions[object] = revision;
    }
    Ok(revisions)
}

/// Compacts once per `interval` to the revision seen at the previous compaction, as the API server does, and records
/// the second of each success. Never returns.
async fn compact(address: String, updater: &RefCell<Updates>, started: Instant, interval: Duration, at: &mut Vec<f64>) {
    let mut revision = updater.borrow().revision;
    for n in 0..=u32::MAX {
        sleep_until((started + interval / 2 + interval * n).into()).await;
        let second = started.elapsed().as_secs_f64();
        let previous = std::mem::replace(&mut revision, updater.borrow().revision);
        if let Ok(Ok(())) = timeout(interval, rpc::compact(&address, previous, false)).await {
            at.push(second);
        }
    }
}

/// The clients of one simulated API server per member.
struct Clients {
    updater: Rc<RefCell<Updates>>,
    updates: Load,
    gets: Load,
    lists: Rc<RefCell<Lists>>,
    watchers: Rc<Fanout>,
    /// The listers and watch streams, which end only on an error.
    tasks: JoinSet<io::Result<()>>,
}

impl Clients {
    async fn start(settings: &Kubernetes, members: &Members, revisions: Vec<i64>) -> Result<Clients, String> {
        let (addresses, watchers, mut tasks) = (members.addresses(), Rc::new(Fanout::default()), JoinSet::new());
        for address in &addresses {
            // A follower that is still applying the load would send its events to the watchers.
            while rpc::read(address).await.is_err() {}
            for prefix in RESOURCES.map(objects::resource_prefix) {
                let mut create = Vec::new();
                wire::watch_range(&mut create, prefix.as_bytes(), &objects::prefix_end(&prefix));
                tasks.spawn_local(watch_each(address.clone(), vec![create], Rc::clone(&watchers)));
            }
        }
        if !rpc::wait_until(READY_TIMEOUT, || watchers.created.get() == tasks.len()).await {
            return Err("the watches were not created".to_owned());
        }
        let lists = Rc::new(RefCell::new(Lists::default()));
        for (n, address) in (0..LISTERS).zip(addresses.iter().cycle()) {
            let pace = Pace::new(settings.lists_per_second / LISTERS as f64, 10 + n)?;
            tasks.spawn_local(list(address.clone(), settings.keys, pace, Rng::new(20 + n), Rc::clone(&lists)));
        }
        let updater = Rc::new(RefCell::new(Updates::new(revisions, Rc::clone(&watchers))));
        let reads = Rc::new(RefCell::new(Reads { keys: settings.keys, rng: Rng::new(3) }));
        let updates = Load::paced(&addresses, settings.updates_per_second, 30, updater.clone())?;
        let gets = Load::paced(&addresses, settings.gets_per_second, 40, reads)?;
        Ok(Clients { updater, updates, gets, lists, watchers, tasks })
    }

    fn measure(&self) {
        self.updates.measure();
        self.gets.measure();
        self.lists.borrow_mut().pages.start();
        self.lists.borrow_mut().whole.start();
        self.watchers.meter.borrow_mut().start();
    }

    fn record(&self, figures: &mut Figures) {
        let (lists, events) = (self.lists.borrow(), self.watchers.meter.borrow());
        figures.set_meter("list", &lists.whole);
        figures.set_meter("page", &lists.pages);
        figures.set_meter("event", &events);
        figures.set_meter_by_second("update", &self.updates.meter());
        figures.set_meter_by_second("get", &self.gets.meter());
        figures.set("conflicts", self.updater.borrow().conflicts as f64);
    }

    /// Stops the clients, and checks that every member delivered an event for every write.
    async fn finish(mut self, members: u64, figures: &mut Figures) -> Result<(), String> {
        let drained = timeout(DRAIN_TIMEOUT, async { tokio::join!(self.updates.stop(), self.gets.stop()) });
        let drained = drained.await;
        let missing = || (self.updater.borrow().written * members).saturating_sub(self.watchers.received.get());
        rpc::wait_until(DRAIN_TIMEOUT, || missing() == 0).await;
        figures.set("event_errors", missing() as f64);
        if let Some(Ok(Err(error))) = self.tasks.try_join_next() {
            return Err(format!("a lister or watcher stopped: {error}"));
        }
        let (updates, gets) = drained.map_err(|_| "requests were still pending after the run")?;
        updates.and(gets)?;
        if missing() == 0 { Ok(()) } else { Err(format!("{} watch events were not delivered", missing())) }
    }
}
