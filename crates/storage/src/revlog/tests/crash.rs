//! Injects power failures into random workloads and checks that recovery restores exactly the published checkpoint.

use super::*;

const SEGMENT: u64 = 900;
const LIVES: u64 = 4;

/// The contents of a checkpoint: the manifest and the index.
#[derive(Clone, Default)]
struct Checkpoint {
    manifest: Vec<u8>,
    live: History,
    /// Every record appended so far, live or not.
    all: History,
}

enum Rewriting {
    Idle,
    Planned(RewritePlan),
    Done(RewriteDone),
    Moving(Relocation, usize),
}

struct World {
    log: RevLog,
    rng: Rng,
    live: History,
    all: History,
    rewriting: Rewriting,
    /// A checkpoint whose files are being synced.
    writing: Option<(Checkpoint, SyncJob)>,
    durable: Checkpoint,
}

impl World {
    fn step(&mut self) -> Result<(), LogError> {
        match self.rng.below(12) {
            0..4 => {
                let records = 1 + self.rng.below(6) as usize;
                let longest = if self.rng.below(20) == 0 { 2 * SEGMENT } else { 120 };
                let mut new = History::new();
                fill(&mut self.log, &mut self.rng, &mut new, records, longest);
                self.all.extend(new.clone());
                self.live.extend(new);
                Ok(())
            }
            4 | 5 => {
                let count = self.rng.below(8);
                for _ in 0..count {
                    let at = self.rng.below(self.live.len().max(1) as u64) as usize;
                    if let Some(revision) = self.live.keys().nth(at).copied() {
                        self.log.release(self.live.remove(&revision).unwrap().1);
                    }
                }
                Ok(())
            }
            6 | 7 => self.log.flush(),
            8 | 9 => self.checkpoint(),
            _ => self.rewrite(),
        }
    }

    fn checkpoint(&mut self) -> Result<(), LogError> {
        let Some((checkpoint, job)) = self.writing.take() else {
            self.log.flush()?;
            let mut manifest = Vec::new();
            self.log.manifest().encode(&mut manifest);
            let mut live = self.live.clone();
            if let Rewriting::Moving(relocation, _) = &self.rewriting {
                for (_, location) in live.values_mut() {
                    *location = relocation.translate(*location).unwrap_or(*location);
                }
            }
            let checkpoint = Checkpoint { manifest, live, all: self.all.clone() };
            self.writing = Some((checkpoint, self.log.sync_job()));
            return Ok(());
        };
        job.run()?;
        self.durable = checkpoint;
        self.log.remove_retired(&LogManifest::decode(&self.durable.manifest).unwrap())?;
        Ok(())
    }

    fn rewrite(&mut self) -> Result<(), LogError> {
        self.rewriting = match std::mem::replace(&mut self.rewriting, Rewriting::Idle) {
            Rewriting::Idle => match self.log.plan_rewrite(4 * SEGMENT) {
                Some(plan) => Rewriting::Planned(plan),
                None => Rewriting::Idle,
            },
            Rewriting::Planned(plan) => {
                let live = &self.live;
                Rewriting::Done(plan.run(&mut |revision, _, _, at| live.get(&revision).is_some_and(|e| e.1 == at))?)
            }
            Rewriting::Done(done) => Rewriting::Moving(self.log.install_rewrite(done), 0),
            Rewriting::Moving(relocation, from) => {
                let to = from + 1 + self.rng.below(20) as usize;
                for moved in relocation.slice(from, to) {
                    match self.live.get_mut(&moved.revision) {
                        Some((_, location)) => *location = moved.new,
                        None => self.log.release(moved.new),
                    }
                }
                if to < relocation.len() {
                    Rewriting::Moving(relocation, to)
                } else {
                    self.log.finish_relocation();
                    Rewriting::Idle
                }
            }
        };
        Ok(())
    }

    fn check(&self) {
        check_reads(&self.live, |location| self.log.read(location, own));
        let flushed = self.log.flushed;
        let seen = scan(&self.log.reader(), Revision::default());
        check_history(&seen, &self.live, &self.all, flushed);
        if matches!(self.rewriting, Rewriting::Idle | Rewriting::Planned(_) | Rewriting::Done(_)) {
            let live: u64 = self.live.values().map(|(_, location)| location.record_bytes()).sum();
            assert_eq!(self.log.live_bytes(), live);
        }
    }
}

/// Checks that the log contains every live record, no record that was never written, and nothing beyond its end.
fn check_history(seen: &History, live: &History, all: &History, end: Revision) {
    for (revision, (content, _)) in live.range(..=end) {
        assert_eq!(seen.get(revision).map(|(content, _)| content), Some(content), "{revision:?}");
    }
    for (revision, (content, _)) in seen {
        assert!(*revision <= end);
        assert_eq!(all.get(revision).map(|(content, _)| content), Some(content), "{revision:?}");
    }
}

fn is_crash(error: &LogError) -> bool {
    matches!(error, LogError::Io { source, .. } if MemoryVfs::is_crash(source)) || matches!(error, LogError::Failed)
}

/// Runs several workloads on one disk, each ending in a power failure. Returns the number of rewrites installed.
fn run(seed: u64) -> u64 {
    let mut rng = Rng::new(seed);
    let mut vfs = MemoryVfs::new();
    let mut durable = Checkpoint::default();
    LogManifest::default().encode(&mut durable.manifest);
    let mut rewrites = 0;
    for life in 0..LIVES {
        let manifest = LogManifest::decode(&durable.manifest).unwrap();
        let open = |vfs: &MemoryVfs| RevLog::open(Arc::new(vfs.clone()), &dir(), options(SEGMENT), &manifest);
        if rng.coin() {
            // Power also fails while the log is being opened.
            let half = vfs.crash(rng.next_u64());
            half.crash_after(rng.below(6));
            match open(&half) {
                Ok(_) => {}
                Err(error) => assert!(is_crash(&error), "seed {seed} life {life}: {error}"),
            }
            vfs = half.crash(rng.next_u64());
        }
        let mut log = open(&vfs).unwrap_or_else(|error| panic!("seed {seed} life {life}: {error}"));
        assert_eq!(log.manifest(), manifest);
        assert_eq!(vfs.list(&dir()).unwrap().len(), manifest.segments.len());
        check_reads(&durable.live, |location| log.read(location, own));
        check_history(
            &scan(&log.reader(), Revision::default()),
            &durable.live,
            &durable.all,
            manifest.last().unwrap_or_default(),
        );
        log.reader().verify(u64::MAX).unwrap();
        log.recount_live(durable.live.values().map(|(_, location)| *location));

        let (live, all) = (durable.live.clone(), durable.all.clone());
        let seed = rng.next_u64();
        let mut world =
            World { log, rng: Rng::new(seed), live, all, rewriting: Rewriting::Idle, writing: None, durable };
        vfs.crash_after(vfs.ops() + rng.below(80));
        let generation = world.log.generation;
        for step in 0..250 {
            if let Err(error) = world.step() {
                assert!(is_crash(&error), "step {step}: {error}");
                break;
            }
            if step % 16 == 0 {
                world.check();
            }
        }
        rewrites += world.log.generation - generation;
        durable = world.durable.clone();
        drop(world);
        vfs = vfs.crash(rng.next_u64());
    }
    rewrites
}

#[test]
#[ignore = "slow: run ./scripts/test --all"]
fn the_last_durable_checkpoint_is_recovered_exactly() {
    let rewrites: u64 = (0..400).map(run).sum();
    assert!(rewrites > 400, "only {rewrites} rewrites were met");
}

#[test]
fn a_disk_that_does_not_sync_is_detected() {
    // Shows that the test above can fail: without syncs, some crash loses data that a checkpoint refers to.
    let lost = (0..20).any(|seed| {
        let vfs = MemoryVfs::new();
        vfs.ignore_syncs();
        let mut log = RevLog::create(Arc::new(vfs.clone()), &dir(), options(SEGMENT)).unwrap();
        let mut history = History::new();
        fill(&mut log, &mut Rng::new(seed), &mut history, 30, 100);
        log.flush().unwrap();
        let manifest = log.manifest();
        log.sync_job().run().unwrap();
        match RevLog::open(Arc::new(vfs.crash(seed)), &dir(), options(SEGMENT), &manifest) {
            Ok(log) => log.reader().verify(u64::MAX).is_err(),
            Err(_) => true,
        }
    });
    assert!(lost);
}
