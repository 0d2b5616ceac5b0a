//! Holds the object store that all members archive to, and chooses its faults and the members' backup flags.

mod cipher;
pub(crate) mod clocks;
pub(crate) mod ledger;
mod properties;
pub(crate) mod truth;
pub(crate) mod worker;

use std::collections::BTreeMap;

use cetera_archive::archiver::Options;
use cetera_archive::catalog::Catalog;
use cetera_archive::store::{Faults, MemoryStore, StoreErrorKind};
use cetera_archive::{layout, records};

use self::cipher::{Keys, OTHER_KEY, USUAL_KEY};
use self::clocks::{Clocks, DAY_MS};
use self::ledger::Ledger;
pub(crate) use self::properties::{Restorer, reader_on};
use self::truth::{Fingerprint, Truth};
use crate::allowances::{Allowances, Fault};
use crate::plan::Plan;
use crate::rng::{SimRng, Stream};

/// The shortest and longest time for which the store stays healthy or faulty, or a clock stays wrong.
const SPELL_US: (u64, u64) = (200_000, 20_000_000);
/// A longer one-way delay to the store counts as a fault.
const SLOW_US: u64 = 20_000;
const INTERVALS_MS: [u64; 3] = [300, 1_000, 5_000];
const BASE_INTERVALS_MS: [u64; 3] = [5_000, 15_000, 3_600_000];
const RETENTIONS_MS: [u64; 4] = [0, 7 * DAY_MS, 3_000, 20_000];

/// The backup flags of a member.
#[derive(Clone, Debug)]
pub(crate) struct Flags {
    pub(crate) options: Options,
    pub(crate) keys: Option<Keys>,
}

pub(crate) struct Backup {
    pub(crate) store: MemoryStore,
    pub(crate) rng: SimRng,
    /// Whether flags differ between members, clocks jump backward and the store has all its faults, as in a runbook.
    pub(crate) is_varied: bool,
    /// Whether the run can restore or force a cluster, which begins another timeline.
    pub(crate) has_timelines: bool,
    /// The flags that the operator intends.
    pub(crate) usual: Flags,
    /// The flags of each machine's last start, or `None` if it had no `--backup-url`.
    pub(crate) flags: Vec<Option<Flags>>,
    /// The shares of starts with unusual flags, and of changes of the store's faults at which a clock also jumps.
    unusual_per_mille: u64,
    jumps_per_mille: u64,
    shortest_retention_ms: u64,
    /// Whether the members that start now stand in for etcd, which has no backup.
    pub(crate) runs_etcd: bool,
    /// Whether members compare their logs with the archive. If not, they stand in for an older release, which can
    /// leave the archive in states that the others must cope with.
    pub(crate) stops_outdated: bool,
    /// Whether the cluster must come to own the archive, because no other uses it.
    pub(crate) expects_owner: bool,
    /// The most log that a member retains for the archive.
    pub(crate) log_bytes: u64,
    /// The shortest and longest one-way delay to the store.
    pub(crate) delay_us: (u64, u64),
    /// The properties of the store that outlast its faults.
    pub(crate) lasting: Faults,
    /// When an outage begins that lasts until the cluster has passed its own checks.
    last_outage_us: u64,
    /// The end of the store's latest faults.
    pub(crate) faulty_until_us: u64,
    /// How often a response has renewed the wait of a starting member.
    pub(crate) renewals: u64,
    is_healed: bool,
    /// Whether listings are incomplete at the moment.
    omits_objects: bool,
    pub(crate) clocks: Clocks,
    pub(crate) truth: Truth,
    /// By timeline number.
    pub(crate) ledgers: BTreeMap<u32, Ledger>,
    /// The latest state of each timeline, and the version of its ledger at which that was restored.
    latest: BTreeMap<u32, (u64, Result<Fingerprint, String>)>,
    pub(crate) counts: BTreeMap<&'static str, u64>,
    allowances: Allowances,
}

impl Backup {
    pub(crate) fn new(plan: &Plan, machines: usize, allowances: Allowances) -> Self {
        let (mut rng, is_varied) = (SimRng::new(plan.seed, Stream::Backup), plan.runbook && !plan.auto);
        let options = Options {
            interval_ms: rng.pick(&INTERVALS_MS),
            base_interval_ms: rng.pick(&BASE_INTERVALS_MS),
            retention_ms: rng.pick(&RETENTIONS_MS),
            base_log_bytes_min: rng.pick(&[8 << 10, 1 << 30]),
            chunk_bytes: rng.pick(&[1 << 10, 8 << 10, 16 << 20]),
            ..Options::default()
        };
        let lasting = Faults {
            write_once: is_varied && rng.chance(100),
            ignores_conditions: is_varied && rng.chance(100),
            ..Faults::default()
        };
        Self {
            store: MemoryStore::new(rng.bits()),
            is_varied,
            has_timelines: plan.runbook,
            usual: Flags { options, keys: rng.chance(500).then_some(USUAL_KEY) },
            flags: vec![None; machines],
            unusual_per_mille: if is_varied || plan.is_mixed && !plan.is_scripted() {
                rng.pick(&[0, 100, 400])
            } else {
                0
            },
            jumps_per_mille: if is_varied { rng.pick(&[0, 300, 1_000]) } else { 0 },
            shortest_retention_ms: u64::MAX,
            runs_etcd: false,
            stops_outdated: true,
            expects_owner: false,
            log_bytes: rng.pick(&[0, 8 << 10, 1 << 30, 1 << 30]),
            delay_us: rng.pick(&[(100, 2_000), (1_000, 50_000), (1_000, 500_000)]),
            lasting,
            faulty_until_us: 0,
            last_outage_us: if !plan.runbook && rng.chance(200) { rng.within(0, 50_000_000) } else { u64::MAX },
            renewals: 0,
            is_healed: false,
            omits_objects: false,
            clocks: Clocks::new(machines, &mut rng),
            truth: Truth::default(),
            ledgers: BTreeMap::new(),
            latest: BTreeMap::new(),
            counts: BTreeMap::new(),
            allowances,
            rng,
        }
    }

    /// Chooses the flags for a start of a member. Returns whether it archives.
    pub(crate) fn draw_flags(&mut self, machine: usize) -> bool {
        let (mut flags, rng) = (self.usual.clone(), &mut self.rng);
        flags.options.seed = rng.bits();
        let mut is_on = !self.runs_etcd;
        if is_on && !self.is_healed && rng.chance(self.unusual_per_mille) {
            match (rng.below(if self.is_varied { 8 } else { 2 }), flags.keys.filter(|_| self.is_varied)) {
                (0, _) => is_on = false,
                (1..=3, Some(_)) => (flags.keys, flags.options.allows_plaintext) = (None, rng.chance(200)),
                (4, Some(_)) => flags.keys = Some(OTHER_KEY),
                _ => {
                    flags.options.interval_ms = rng.pick(&INTERVALS_MS);
                    flags.options.base_interval_ms = rng.pick(&BASE_INTERVALS_MS);
                    flags.options.retention_ms = rng.pick(&RETENTIONS_MS);
                }
            }
            self.count("unusual-flags", 1);
        }
        if flags.options.retention_ms > 0 {
            self.shortest_retention_ms = self.shortest_retention_ms.min(flags.options.retention_ms);
        }
        self.flags[machine] = is_on.then_some(flags);
        is_on
    }

    /// Returns whether a member's flags prevent it from archiving.
    pub(crate) fn is_misconfigured(&self, machine: usize) -> bool {
        self.flags[machine].as_ref().is_none_or(|flags| flags.keys.is_none() && self.usual.keys.is_some())
    }

    /// Changes the store's faults, unless it is healed. Returns their name and duration.
    pub(crate) fn change_faults(&mut self, now_us: u64) -> (&'static str, u64) {
        let lasts_us = self.rng.skewed(SPELL_US.0, SPELL_US.1);
        if self.is_healed {
            return ("store-healed", lasts_us);
        }
        let (none, percent) = (self.lasting, self.rng.pick(&[5, 20, 50]));
        let kinds = if self.is_varied { 14 } else { 8 };
        let (name, faults) = match if now_us >= self.last_outage_us { 0 } else { self.rng.below(kinds) } {
            0 => ("store-outage", Faults { outage: Some(StoreErrorKind::Unavailable), ..none }),
            1 => ("store-denied", Faults { outage: Some(StoreErrorKind::Denied), ..none }),
            2 => ("store-errors", Faults { failed_percent: percent, ..none }),
            3 => ("store-lost-replies", Faults { lost_percent: percent, ..none }),
            8 => ("store-full", Faults { capacity: Some(self.store.bytes() + self.rng.skewed(0, 20_000)), ..none }),
            9 => ("store-write-once", Faults { write_once: true, ..none }),
            10 | 11 => ("store-incomplete-listings", Faults { unlisted_percent: percent, ..none }),
            _ => ("store-healthy", none),
        };
        self.store.set_faults(faults);
        if name != "store-healthy" {
            self.allowances.injected(Fault::StoreFailure);
            self.faulty_until_us = now_us + lasts_us;
        }
        self.omits_objects = faults.unlisted_percent > 0;
        self.count(name, 1);
        (name, lasts_us)
    }

    /// Sometimes sets a machine's clock to a wrong time. Returns the machine, the jump and how long it lasts.
    pub(crate) fn disturb_clock(&mut self, machines: &[usize], now_us: u64) -> Option<(usize, i64, u64)> {
        if self.is_healed || machines.is_empty() || !self.rng.chance(self.jumps_per_mille) {
            return None;
        }
        let machine = self.rng.pick(machines);
        let by_ms = self.rng.pick(&[700, 4_000, 30_000, DAY_MS, 10 * DAY_MS]) as i64 * self.rng.pick(&[-1, 1]);
        self.clocks.jump(machine, by_ms, now_us);
        self.count(if by_ms < 0 { "clock-back" } else { "clock-forward" }, 1);
        Some((machine, by_ms, self.rng.skewed(SPELL_US.0, SPELL_US.1)))
    }

    pub(crate) fn correct_clock(&mut self, machine: usize, now_us: u64) {
        self.clocks.jump(machine, -self.clocks.jumped_ms(machine), now_us);
    }

    /// Suspends the faults of the store, the jumps of clocks and unusual flags, or lets them resume.
    pub(crate) fn set_healed(&mut self, is_healed: bool) {
        (self.is_healed, self.omits_objects) = (is_healed, false);
        self.store.set_faults(self.lasting);
    }

    /// Makes the store unreachable until it is healed.
    pub(crate) fn begin_outage(&mut self) {
        self.set_healed(true);
        self.store.set_faults(Faults { outage: Some(StoreErrorKind::Unavailable), ..self.lasting });
    }

    /// Returns the time that a starting member may need to read the archive.
    pub(crate) fn reading_us(&self) -> u64 {
        30 * self.delay_max_us()
    }

    pub(crate) fn delay_max_us(&self) -> u64 {
        self.delay_us.1
    }

    pub(crate) fn delay_us(&mut self) -> u64 {
        let delay_us = self.rng.skewed(self.delay_us.0, self.delay_us.1);
        if delay_us > SLOW_US {
            self.allowances.injected(Fault::SlowStore);
        }
        delay_us
    }

    pub(crate) fn count(&mut self, name: &'static str, count: u64) {
        *self.counts.entry(name).or_default() += count;
    }

    /// Returns a timeline's catalog, regardless of the store's faults.
    pub(crate) fn catalog(&self, number: u32) -> Option<Catalog> {
        let store = self.store.fork();
        let timeline = records::read(&store, &layout::timeline(number)).expect("timelines are readable")?;
        Some(Catalog::load(&store, number, timeline).expect("the copy has no faults"))
    }

    pub(crate) fn last_catalog(&self) -> Option<Catalog> {
        (1..u32::MAX).map_while(|number| self.catalog(number)).last()
    }
}
