//! Measures API requests at fixed rates. Latency counts from each request's scheduled time.

use std::time::{Duration, Instant};

use bytes::{Bytes, BytesMut};
use futures_util::stream::{FuturesUnordered, StreamExt as _};
use http_body_util::BodyExt as _;
use hyper::body::Incoming;
use serde_json::json;
use tokio::time::sleep;
use tokio::try_join;

use super::pods;
use super::server::{Api, check_list, parse};
use crate::load::meter::Meter;
use crate::load::pace::Pace;
use crate::suite::members::Member;
use crate::suite::results::Figures;
use crate::usage::Usage;

const CONFIG_MAPS_PATH: &str = "/api/v1/namespaces/shop/configmaps";
const CONFIG_MAPS: usize = 10;
/// The pods that warm up the API server, and that the updates cycle through.
const BUSY_PODS: usize = 200;
/// At this rate, a list seldom falls within the 100 ms that the API server leaves between two progress requests.
const SPARSE_LISTS_PER_SECOND: f64 = 2.0;
/// Further requests wait, and the wait counts as latency.
const MAX_IN_FLIGHT: usize = 64;
/// Different seeds keep the two schedules independent.
const WRITE_SEED: u64 = 1;
const LIST_SEED: u64 = 2;

/// Runs consecutive phases of equal length on one API server.
pub(super) struct Phases<'a> {
    pub(super) api: &'a Api,
    pub(super) store: &'a Member,
    pub(super) window: Duration,
}

impl Phases<'_> {
    /// Measures pod creations and then updates, and the time until a watcher receives each of them.
    pub(super) async fn writes(&self, rate: f64, figures: &mut Figures) -> Result<(), String> {
        let epoch = Instant::now();
        let mut watch = Watch { body: self.api.watch(pods::PATH).await?, buffer: BytesMut::new(), epoch };
        try_join!(self.create_busy_pods(), watch.receive(BUSY_PODS))?;
        for phase in ["create", "update"] {
            let write = async |n, scheduled: Instant| {
                let stamp = (scheduled - epoch).as_nanos() as u64;
                match phase {
                    "create" => pods::create(self.api, BUSY_PODS + n, stamp).await,
                    _ => pods::update(self.api, n % BUSY_PODS, stamp).await,
                }
            };
            let work = async { try_join!(self.paced(rate, WRITE_SEED, write), watch.receive(self.count(rate))) };
            let (writes, events) = self.record_cpu(phase, figures, work).await?;
            figures.set_latency(phase, &writes);
            figures.set_latency(&format!("{phase}_watch"), &events);
        }
        Ok(())
    }

    /// Measures lists of unchanging ConfigMaps while pods are updated. Two phases without lists give the baseline.
    pub(super) async fn lists(&self, write_rate: f64, list_rate: f64, figures: &mut Figures) -> Result<(), String> {
        for n in 0..CONFIG_MAPS {
            let object = json!({"metadata": {"name": format!("settings-{n}")}, "data": {"settings": "v".repeat(500)}});
            self.api.create(CONFIG_MAPS_PATH, &object).await?;
        }
        self.create_busy_pods().await?;
        check_list(&self.api.get(CONFIG_MAPS_PATH).await?, CONFIG_MAPS)?;
        let idle = async {
            sleep(self.window).await;
            Ok(())
        };
        self.record_cpu("idle", figures, idle).await?;

        let epoch = Instant::now();
        let update = async |n, _| pods::update(self.api, n % BUSY_PODS, epoch.elapsed().as_nanos() as u64).await;
        let updates = || self.paced(write_rate, WRITE_SEED, &update);
        let writes = self.record_cpu("busy", figures, updates()).await?;
        figures.set_latency("busy_update", &writes);

        for (phase, query, rate) in [
            ("cached", "?resourceVersion=0", list_rate),
            ("consistent", "", list_rate),
            ("sparse", "", SPARSE_LISTS_PER_SECOND),
        ] {
            let path = format!("{CONFIG_MAPS_PATH}{query}");
            let lists = self.paced(rate, LIST_SEED, async |_, _| self.api.get(&path).await);
            let (seconds_before, reads_before) = self.cache_waits().await?;
            let (writes, lists) = self.record_cpu(phase, figures, async { try_join!(updates(), lists) }).await?;
            let (seconds, reads) = self.cache_waits().await?;
            figures.set_latency(&format!("{phase}_update"), &writes);
            figures.set_latency(&format!("{phase}_list"), &lists);
            figures.set(format!("{phase}_list_mean_ms"), lists.latency.mean_us() / 1e3);
            if reads > reads_before {
                let mean = (seconds - seconds_before) / (reads - reads_before);
                figures.set(format!("{phase}_cache_wait_mean_ms"), mean * 1e3);
            }
        }
        Ok(())
    }

    async fn create_busy_pods(&self) -> Result<(), String> {
        for pod in 0..BUSY_PODS {
            pods::create(self.api, pod, 0).await?;
        }
        Ok(())
    }

    /// Returns the total seconds that reads have waited for the ConfigMap watch cache, and the number of those reads.
    async fn cache_waits(&self) -> Result<(f64, f64), String> {
        let metrics = self.api.get("/metrics").await?;
        let metrics = String::from_utf8_lossy(&metrics);
        let sample = |suffix| {
            let name = format!("apiserver_watch_cache_read_wait_seconds_{suffix}");
            let line = metrics.lines().find(|line| line.starts_with(&name) && line.contains("\"configmaps\""));
            let value = line.and_then(|line| line.rsplit_once(' ')?.1.parse().ok());
            value.ok_or_else(|| format!("the API server does not report {name}"))
        };
        Ok((sample("sum")?, sample("count")?))
    }

    /// Runs `work`, and records the CPU usage of both processes meanwhile.
    async fn record_cpu<T>(
        &self,
        phase: &str,
        figures: &mut Figures,
        work: impl Future<Output = Result<T, String>>,
    ) -> Result<T, String> {
        let (store, api, started) = (self.store.usage()?, Usage::of(&self.api.process)?, Instant::now());
        let outcome = work.await?;
        let elapsed = started.elapsed();
        figures.set(format!("{phase}_store_cpu_ms_s"), self.store.usage()?.cpu_ms_per_second(&store, elapsed));
        let api = Usage::of(&self.api.process)?.cpu_ms_per_second(&api, elapsed);
        figures.set(format!("{phase}_apiserver_cpu_ms_s"), api);
        Ok(outcome)
    }

    /// Returns the number of requests in a phase.
    fn count(&self, rate: f64) -> usize {
        (rate * self.window.as_secs_f64()).ceil() as usize
    }

    /// Sends a phase's requests without waiting for responses. `request` receives a number and the scheduled time.
    async fn paced(
        &self,
        rate: f64,
        seed: u64,
        request: impl AsyncFn(usize, Instant) -> Result<Bytes, String>,
    ) -> Result<Meter, String> {
        let (mut pace, mut meter) = (Pace::new(rate, seed)?, Meter::default());
        let send = async |n, scheduled| request(n, scheduled).await.map(|response| (scheduled, response.len()));
        let (mut in_flight, mut sent) = (FuturesUnordered::new(), 0);
        meter.start();
        loop {
            tokio::select! {
                due = pace.wait(), if sent < self.count(rate) && in_flight.len() < MAX_IN_FLIGHT => {
                    due.map_err(|error| error.to_string())?;
                    in_flight.push(send(sent, pace.advance()));
                    sent += 1;
                }
                Some(outcome) = in_flight.next() => {
                    let (scheduled, bytes) = outcome?;
                    meter.succeeded(scheduled, bytes);
                }
                else => return Ok(meter),
            }
        }
    }
}

/// A watch on pods whose stamps count nanoseconds since `epoch`.
struct Watch {
    body: Incoming,
    buffer: BytesMut,
    epoch: Instant,
}

impl Watch {
    /// Receives `count` events, and measures the time since their stamps.
    async fn receive(&mut self, count: usize) -> Result<Meter, String> {
        let mut meter = Meter::default();
        meter.start();
        while meter.count() < count as u64 {
            if let Some(end) = self.buffer.iter().position(|byte| *byte == b'\n') {
                let event = parse(&self.buffer.split_to(end + 1))?;
                let stamp = pods::stamp(&event["object"]).ok_or_else(|| format!("unexpected watch event\n{event}"))?;
                meter.succeeded(self.epoch + Duration::from_nanos(stamp), end);
            } else {
                let frame = self.body.frame().await.ok_or("the API server ended the watch")?;
                let frame = frame.map_err(|error| format!("the watch failed: {error}"))?;
                self.buffer.extend_from_slice(&frame.into_data().unwrap_or_default());
            }
        }
        Ok(meter)
    }
}
