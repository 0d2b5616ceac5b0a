//! Runs random workloads with power failures, I/O errors and restarts, and compares the log with a simple model.
//!
//! The model records the entire log after every batch. After each stop, the recovered log must equal one of these
//! states, no older than the last successful sync. This detects lost, spurious, reordered and stale entries and hard
//! states.

use cetera_rng::Rng;

use super::recycle::MAX_SPARES;
use super::{
    tests::{entry, options},
    *,
};
use crate::vfs::{
    MemoryVfs,
    memory::{Fault, FaultError, Op},
};

const DIR: &str = "/wal";

#[derive(Clone, Debug, Default, Eq, PartialEq)]
struct Moment {
    entries: Vec<WalEntry>,
    state: Option<Bytes>,
}

impl Moment {
    fn apply(&self, batch: &WalBatch) -> Self {
        let mut next = self.clone();
        if let Some(first) = batch.entries.first() {
            next.entries.retain(|entry| entry.index < first.index);
            next.entries.extend(batch.entries.iter().cloned());
        }
        if batch.state.is_some() {
            next.state = batch.state.clone();
        }
        next
    }
}

struct Life {
    vfs: MemoryVfs,
    rng: Rng,
    term: u64,
    /// Index of the durable checkpoint.
    after: u64,
    /// The states up to index `synced` are durable. The last one may include a batch whose append failed.
    moments: Vec<Moment>,
    synced: usize,
    lying: bool,
}

impl Life {
    fn new(seed: u64, lying: bool) -> Self {
        let vfs = MemoryVfs::new();
        vfs.create_dir_all(Path::new(DIR)).unwrap();
        vfs.sync_dir(Path::new("/")).unwrap();
        if lying {
            vfs.ignore_syncs();
        }
        Self { vfs, rng: Rng::new(seed), term: 1, after: 0, moments: vec![Moment::default()], synced: 0, lying }
    }

    /// Opens or creates the log and compares it with the model.
    fn open(&mut self) -> Result<Option<Wal>, String> {
        let vfs: Arc<dyn Vfs> = Arc::new(self.vfs.clone());
        let dir = Path::new(DIR);
        let opened = match Wal::exists(&*vfs, dir) {
            Ok(true) => Wal::open(vfs, dir, options(), self.after),
            Ok(false) if self.moments[self.synced..].contains(&Moment::default()) => {
                return match Wal::create(vfs, dir, options(), Bytes::from_static(b"meta")) {
                    Ok(wal) => {
                        self.settle(Moment::default());
                        Ok(Some(wal))
                    }
                    Err(error) => stopped(&error),
                };
            }
            Ok(false) => return Err("the log is gone".into()),
            Err(error) => Err(error),
        };
        let (wal, recovered) = match opened {
            Ok(opened) => opened,
            Err(error) => return stopped(&error),
        };
        if recovered.metadata != "meta" {
            return Err(format!("metadata is {:?}", recovered.metadata));
        }
        let found = Moment {
            entries: wal.reader().read_after(self.after).map_err(|error| error.to_string())?,
            state: recovered.state,
        };
        let fits = |moment: &&Moment| {
            let above = moment.entries.iter().filter(|entry| entry.index > self.after);
            moment.state == found.state && above.eq(found.entries.iter())
        };
        let Some(moment) = self.moments[self.synced..].iter().rfind(fits).cloned() else {
            let shape = |m: &Moment| m.entries.iter().map(|e| (e.index, e.term)).collect::<Vec<_>>();
            return Err(format!(
                "found {:?} {:?}, which is no moment since the last sync {:?}",
                found.state,
                shape(&found),
                self.moments[self.synced..].iter().map(|m| (m.state.clone(), shape(m))).collect::<Vec<_>>()
            ));
        };
        // Entries below the checkpoint must also match the model, without gaps.
        let (first, last) = wal.reader().range();
        let held = moment.entries.iter().filter(|entry| entry.index >= first);
        if first <= last && !held.eq(&wal.reader().read_after(first - 1).map_err(|error| error.to_string())?) {
            return Err(format!("entries from {first} on are wrong, with a checkpoint at {}", self.after));
        }
        self.settle(moment);
        let files = self.vfs.list(dir).map_err(|error| error.to_string())?;
        if files.len() != wal.segments.len() + wal.spares.len() || wal.spares.len() > MAX_SPARES {
            return Err(format!("files nobody needs were left: {files:?}"));
        }
        Ok(Some(wal))
    }

    fn settle(&mut self, moment: Moment) {
        self.moments = vec![moment];
        self.synced = 0;
    }

    fn batch(&mut self) -> WalBatch {
        let last = self.moments[self.moments.len() - 1].entries.last().map_or(self.after, |entry| entry.index);
        let mut batch = WalBatch::default();
        if self.rng.below(4) > 0 {
            let mut first = last + 1;
            if self.rng.below(4) == 0 {
                first -= self.rng.below(last - self.after + 1);
                self.term += 1;
            }
            for index in first..first + self.rng.below(5) {
                let len = match self.rng.below(40) {
                    0 => self.rng.below(12_000),
                    1..8 => self.rng.below(1500),
                    _ => self.rng.below(60),
                };
                batch.entries.push(entry(index, self.term, len as usize));
            }
        }
        if self.rng.below(3) == 0 {
            batch.state = Some(Bytes::from(format!("{}/{}", self.term, self.rng.below(100))));
        }
        batch
    }

    /// Performs random operations, ending early if the machine stops or the log fails.
    fn steps(&mut self, wal: &mut Wal, steps: u64) -> Result<(), String> {
        let mut jobs = Vec::new();
        for _ in 0..steps {
            let done = match self.rng.below(24) {
                0..10 => self.append(wal),
                10..15 => wal.sync().map(|()| self.synced = self.moments.len() - 1),
                15..17 => {
                    jobs.extend(wal.prepare_job());
                    Ok(())
                }
                17 => jobs.pop().map_or(Ok(()), |job| wal.install(job.run(|| {}))),
                18 => self.checkpoint(wal),
                19..22 => wal.seal(),
                22 => wal.seal_synced().map(|()| self.synced = self.moments.len() - 1),
                _ => {
                    self.fault();
                    Ok(())
                }
            };
            match done {
                Ok(()) | Err(WalError::NoSpace) => {}
                Err(WalError::Failed | WalError::Io { .. }) => break,
                Err(error) => return Err(format!("unexpected: {error}")),
            }
        }
        self.vfs.clear_faults();
        Ok(())
    }

    fn append(&mut self, wal: &mut Wal) -> Result<(), WalError> {
        let batch = self.batch();
        let next = self.moments[self.moments.len() - 1].apply(&batch);
        let at_once = self.rng.coin();
        let done = if at_once { wal.append_synced(&batch) } else { wal.append(&batch) };
        // A batch rejected for lack of space must never reappear. After any other failure, it may or may not survive.
        if !matches!(done, Err(WalError::NoSpace)) {
            self.moments.push(next);
        }
        if at_once && done.is_ok() {
            self.synced = self.moments.len() - 1;
        }
        done
    }

    fn checkpoint(&mut self, wal: &mut Wal) -> Result<(), WalError> {
        wal.sync()?;
        self.synced = self.moments.len() - 1;
        if let Some(last) = self.moments[self.synced].entries.last().map(|entry| entry.index) {
            self.after += self.rng.below(last.saturating_sub(self.after) + 1);
        }
        wal.release(self.after)
    }

    fn fault(&mut self) {
        let on = [Op::Sync, Op::Write, Op::Create, Op::Rename, Op::SyncDir, Op::Allocate][self.rng.below(6) as usize];
        let error = if self.rng.coin() { FaultError::Eio } else { FaultError::Enospc };
        self.vfs.fail(Fault::once(on, error).after(self.rng.below(4)));
    }

    /// Simulates a power failure or a process exit.
    fn stop(&mut self, power: bool) {
        if power {
            self.vfs = self.vfs.crash(self.rng.next_u64());
            if self.lying {
                self.vfs.ignore_syncs();
            }
        }
    }
}

/// Accepts errors that are caused by the simulated machine stopping.
fn stopped<T>(error: &WalError) -> Result<Option<T>, String> {
    match error {
        WalError::Io { error, .. } if MemoryVfs::is_crash(error) => Ok(None),
        error => Err(error.to_string()),
    }
}

/// Opens one log four times. Each run may end at a random operation.
fn run(seed: u64, lying: bool) -> Result<(), String> {
    let mut life = Life::new(seed, lying);
    for _ in 0..4 {
        if life.rng.coin() {
            life.vfs.crash_after(life.vfs.ops() + life.rng.below(120));
        }
        let wal = life.open()?;
        if let Some(mut wal) = wal {
            let steps = 10 + life.rng.below(60);
            life.steps(&mut wal, steps)?;
        }
        // A stopped machine has lost power. Otherwise, choose either kind of stop.
        let dead = life.vfs.has_stopped();
        let power = dead || life.rng.coin();
        life.stop(power);
    }
    life.vfs.crash_after(u64::MAX);
    // Recovery must be idempotent across a power failure.
    life.open()?.ok_or("stopped")?;
    life.stop(true);
    life.open()?.ok_or("stopped")?;
    Ok(())
}

#[test]
#[ignore = "slow: run ./scripts/test --all"]
fn no_seed_loses_or_invents_anything() {
    for seed in 0..3000 {
        if let Err(error) = run(seed, false) {
            panic!("seed {seed}: {error}");
        }
    }
}

#[test]
#[ignore = "slow: run ./scripts/test --all"]
fn a_crash_at_any_operation_is_recoverable() {
    for seed in 0..6 {
        let script = |stop_after: Option<u64>, crash: u64| -> Result<u64, String> {
            let mut life = Life::new(seed, false);
            let begun = life.vfs.ops();
            life.vfs.crash_after(stop_after.map_or(u64::MAX, |ops| begun + ops));
            // Run two processes, so that every operation of `open` is interrupted too.
            for _ in 0..2 {
                if let Some(mut wal) = life.open()? {
                    life.steps(&mut wal, 50)?;
                }
            }
            let ops = life.vfs.ops() - begun;
            life.rng = Rng::new(crash);
            life.stop(true);
            life.open()?.ok_or("stopped")?;
            life.stop(true);
            life.open()?.ok_or("stopped")?;
            Ok(ops)
        };
        let total = script(None, 0).unwrap();
        assert!(total > 20, "seed {seed} does too little: {total}");
        for stop_after in 0..total {
            for crash in 0..8 {
                if let Err(error) = script(Some(stop_after), crash) {
                    panic!("seed {seed}, stopped after {stop_after} of {total}, crash {crash}: {error}");
                }
            }
        }
    }
}

#[test]
fn a_disk_that_lies_about_syncs_is_caught() {
    let caught = (0..20).filter(|seed| run(*seed, true).is_err()).count();
    assert!(caught >= 10, "only {caught} of 20 seeds noticed that nothing was synced");
}
