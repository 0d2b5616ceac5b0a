//! Records which histories write to each timeline, and checks every upload and deletion as it takes effect.

use std::collections::{BTreeMap, BTreeSet};

use cetera_archive::catalog::{Base, Catalog};
use cetera_archive::layout::{self, BaseName, ChunkName};
use cetera_archive::records::{self, Head, Hex, Timeline};

use super::Backup;

/// The first bytes of a Zstandard frame, which encryption hides.
const PLAINTEXT: [u8; 4] = [0x28, 0xb5, 0x2f, 0xfd];

/// What has happened to one timeline. Times are true times.
#[derive(Debug, Default)]
pub(crate) struct Ledger {
    id: Option<Hex>,
    pub(crate) claimed_ms: u64,
    /// Whether a second claim replaced the first, because the store ignores conditional writes.
    was_claimed_twice: bool,
    /// When each history last wrote to it.
    pub(crate) writers: BTreeMap<usize, u64>,
    pub(crate) machines: BTreeSet<usize>,
    /// The histories that joined it after a listing that may have omitted another history's objects.
    misinformed: BTreeSet<usize>,
    /// The first and last entry of every chunk, including deleted ones.
    pub(crate) chunks: Vec<(u64, u64)>,
    /// The last entry that a member of each history has reported as restorable.
    pub(crate) promised: BTreeMap<usize, u64>,
    /// Counts the changes that can affect a restore of the latest state.
    pub(crate) version: u64,
    /// The index of the head that was written last, and whether it is restorable.
    head: Option<(u64, bool)>,
    /// Since when its uploads have been encrypted. The outer value is `None` before the first upload.
    encrypted_ms: Option<Option<u64>>,
    /// Whether the last head says that its leader does not encrypt. Only a listing then reveals an encrypted chunk.
    has_plain_head: bool,
    /// When each member last received a listing that may have been incomplete.
    misled_ms: BTreeMap<usize, u64>,
}

/// The member that changed an object.
#[derive(Copy, Clone)]
pub(crate) struct Writer {
    pub(crate) machine: usize,
    pub(crate) history: usize,
    /// The member must know what the archive contained at this true time.
    pub(crate) informed_ms: u64,
}

impl Backup {
    /// Returns whether another history has written to a timeline since this one began.
    pub(crate) fn has_rival(&self, timeline: u32, history: usize) -> bool {
        let began_ms = self.truth.histories.get(&history).map_or(u64::MAX, |it| it.began_ms);
        let mut writers = self.ledgers.get(&timeline).into_iter().flat_map(|ledger| &ledger.writers);
        writers.any(|(other, wrote_ms)| *other != history && *wrote_ms > began_ms)
    }

    /// Returns whether this history shares a timeline with another in a way that no member could have prevented. To a
    /// cluster that starts on copied directories, the original looks like its own past.
    pub(crate) fn is_contested(&self, timeline: u32, history: usize) -> bool {
        self.ledgers.get(&timeline).is_some_and(|ledger| {
            let is_unaware = self.has_rival(timeline, history) || ledger.misinformed.contains(&history);
            ledger.was_claimed_twice || (is_unaware && ledger.writers.contains_key(&history))
        })
    }

    /// Returns whether a history has written to a timeline only in the time that a new leader needs to review it.
    pub(crate) fn is_newcomer(&self, timeline: u32, history: usize) -> bool {
        const REVIEW_MS: u64 = 20_000;
        let wrote_ms = self.ledgers.get(&timeline).and_then(|ledger| ledger.writers.get(&history));
        wrote_ms.is_none_or(|wrote_ms| *wrote_ms < self.truth.histories[&history].began_ms + REVIEW_MS)
    }

    /// Returns whether a listing may have hidden objects of this timeline before this history first wrote to it.
    pub(crate) fn is_misinformed(&self, timeline: u32, history: usize) -> bool {
        self.ledgers.get(&timeline).is_some_and(|ledger| ledger.misinformed.contains(&history))
    }

    /// Records that a member of `history` has listed a directory.
    pub(crate) fn listed(&mut self, dir: &str, machine: usize, history: usize, now_ms: u64) {
        let ledger = dir.split_once('/').and_then(|(number, _)| self.ledgers.get_mut(&number.parse().ok()?));
        let Some(ledger) = ledger.filter(|_| self.omits_objects) else { return };
        ledger.misled_ms.insert(machine, now_ms);
        if !ledger.writers.contains_key(&history) {
            ledger.misinformed.insert(history);
        }
    }

    /// Records that an object was written or deleted, and describes the promise that this has broken, if any.
    pub(crate) fn changed(&mut self, path: &str, writer: Writer, now_ms: u64) -> Result<(), String> {
        let claimed = layout::parse_timeline(path);
        let Some(number) = claimed.or_else(|| path.split_once('/')?.0.parse().ok()) else { return Ok(()) };
        let (chunk, base) = (ChunkName::parse(number, path), BaseName::parse(number, path));
        let ledger = self.ledgers.entry(number).or_default();
        ledger.writers.insert(writer.history, now_ms);
        ledger.machines.insert(writer.machine);
        let Some(data) = self.store.get(path) else {
            ledger.version += 1;
            self.count("deletes", 1);
            return self.check_deletion(number, chunk, base, writer, now_ms);
        };
        // A member that may stop encrypting does so with its first write, even if that has no data.
        if self.flags[writer.machine].as_ref().is_some_and(|it| it.keys.is_none() && it.options.allows_plaintext) {
            ledger.encrypted_ms = Some(None);
        }
        if path == layout::owner(number) {
            self.count("takeovers", 1);
            return Ok(());
        }
        if claimed.is_none() && chunk.is_none() && base.is_none() {
            let head = records::read::<Head>(&self.store.fork(), path).ok().flatten();
            let position = head.as_ref().map(|head| (head.mark.index, head.restorable));
            ledger.has_plain_head = head.as_ref().is_some_and(|head| head.encrypted == Some(false));
            ledger.version += u64::from(std::mem::replace(&mut ledger.head, position) != position);
            return head.filter(|_| !self.is_varied).map_or(Ok(()), |head| self.check_head(number, &head));
        }
        ledger.version += 1;
        if claimed.is_some() {
            let id = records::read::<Timeline>(&self.store.fork(), path).ok().flatten().map(|it| it.id);
            ledger.was_claimed_twice |= ledger.id.is_some() && ledger.id != id;
            (ledger.id, ledger.claimed_ms) = (id, now_ms);
            self.count("timelines", 1);
            return Ok(());
        }
        let is_manifest = base.is_some_and(|(_, file)| file == layout::MANIFEST);
        let mut payload = &data[..];
        if let Some(ChunkName { first, last, .. }) = chunk {
            ledger.chunks.push((first, last));
            payload = data.splitn(3, |byte| *byte == b'\n').last().unwrap_or_default();
        }
        if payload.starts_with(&PLAINTEXT) {
            return self.check_plaintext(number, writer);
        }
        // The files of a base count once it is complete.
        let has_key = self.flags[writer.machine].as_ref().is_some_and(|flags| flags.keys.is_some());
        if chunk.is_some() || (is_manifest && has_key) {
            ledger.encrypted_ms.get_or_insert(None).get_or_insert(now_ms);
        }
        Ok(())
    }

    /// A timeline without data continues the encryption of the one before it.
    fn check_plaintext(&mut self, number: u32, writer: Writer) -> Result<(), String> {
        let encrypted_ms = self.ledgers.range(..=number).rev().find_map(|(_, ledger)| ledger.encrypted_ms).flatten();
        let ledger = self.ledgers.entry(number).or_default();
        ledger.encrypted_ms = Some(None);
        let was_hidden = ledger.has_plain_head && ledger.misled_ms.get(&writer.machine) >= Some(&writer.informed_ms);
        let is_intended = self.flags[writer.machine].as_ref().is_some_and(|flags| flags.options.allows_plaintext);
        match encrypted_ms.is_some_and(|since_ms| since_ms < writer.informed_ms) && !is_intended && !was_hidden {
            true => Err("the encrypted archive contains plain text".to_owned()),
            false => Ok(()),
        }
    }

    /// Data may be deleted only if a later base is as old as the member's retention period, or if it is part of a base
    /// that was never completed.
    fn check_deletion(
        &self,
        number: u32,
        chunk: Option<ChunkName>,
        base: Option<(BaseName, &str)>,
        writer: Writer,
        now_ms: u64,
    ) -> Result<(), String> {
        let is_incomplete = |name: BaseName| self.store.get(&name.path(number, layout::MANIFEST)).is_none();
        let needed = match (chunk, base) {
            (Some(chunk), _) => chunk.last,
            (_, Some((name, file))) if file == layout::MANIFEST || !is_incomplete(name) => name.index + 1,
            _ => return Ok(()),
        };
        let Some(catalog) = self.catalog(number).filter(|_| !self.is_contested(number, writer.history)) else {
            return Ok(());
        };
        let window_ms = self.flags[writer.machine].as_ref().map_or(0, |flags| flags.options.retention_ms);
        // Another member may have a shorter retention period, and have deleted the base that this one relies on.
        let window_ms = window_ms.min(self.shortest_retention_ms);
        let is_old = |base: &Base| {
            catalog.base_files.iter().any(|(name, it)| *name == base.name && it.modified_ms + window_ms <= now_ms)
        };
        let is_covered = window_ms > 0 && catalog.bases.iter().any(|base| base.name.index >= needed && is_old(base));
        is_covered.then_some(()).ok_or_else(|| format!("no later base covers the retention window of {window_ms} ms"))
    }

    fn check_head(&self, number: u32, head: &Head) -> Result<(), String> {
        let (index, windows) =
            (head.mark.index, self.catalog(number).as_ref().map(Catalog::windows).unwrap_or_default());
        // A deposed leader may write a head that retention has already passed.
        let is_true = !head.restorable
            || windows.first().is_some_and(|first| index < first.from.index)
            || windows.iter().any(|window| (window.from.index..=window.to.index).contains(&index));
        is_true
            .then_some(())
            .ok_or_else(|| format!("the head calls entry {index} restorable, but the windows are {windows:?}"))
    }
}
