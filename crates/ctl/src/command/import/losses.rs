//! Detects dumps that have lost keys, values or the last digits of their lease IDs.
//!
//! The console's `transfer/losses.ts` applies the same rules.

use super::Options;
use super::record::{Place, ROUNDED_LEASE};
use super::scan::Item;

/// A double holds every integer below this one exactly.
const EXACT_LIMIT: u64 = 1 << 53;

/// A line and its problem.
type Loss = (u64, String);

pub(super) struct Losses {
    options: Options,
    /// The pairs outside any array, in the current array, and in the current response, indexed by [`Place`].
    groups: [Group; 3],
    /// The line of a response with `more`, and the number of keys that the next response must count to continue it.
    unfinished: Option<(u64, u64)>,
    /// The line of the first large lease ID that is the printed form of a double.
    rounded_line: Option<u64>,
    /// Whether another large ID shows that the input kept its precision.
    has_exact_id: bool,
}

#[derive(Default)]
struct Group {
    pairs: u64,
    first_line: Option<u64>,
    has_value: bool,
}

impl Losses {
    pub(super) fn new(options: Options) -> Losses {
        Losses { options, groups: Default::default(), unfinished: None, rounded_line: None, has_exact_id: false }
    }

    pub(super) fn add(&mut self, item: &Item, line: u64) -> Result<(), Loss> {
        match item {
            Item::Pair(record) => {
                let group = &mut self.groups[record.place as usize];
                group.pairs += 1;
                group.first_line.get_or_insert(line);
                group.has_value |= record.has_value();
                if record.numeric_lease().is_some_and(|id| self.check_id(id.unsigned_abs())) {
                    self.rounded_line.get_or_insert(line);
                }
            }
            Item::ArrayEnd => _ = self.close(Place::Array)?,
            Item::Response(response) => {
                let pairs = self.close(Place::Response)?;
                for id in &response.ids {
                    self.check_id(*id);
                }
                if self.options.allow_partial {
                    return Ok(());
                }
                if pairs == 0 && response.count > 0 {
                    let problem = "the response counts keys but lists none, as with --count-only; dump the keys \
                                   again, or pass --allow-partial to skip it";
                    return Err((line, problem.into()));
                }
                if let Some((line, _)) = self.unfinished.filter(|(_, rest)| *rest == 0 || *rest != response.count) {
                    return Err(partial(line));
                }
                self.unfinished = response.more.then_some((line, response.count.saturating_sub(pairs)));
            }
        }
        Ok(())
    }

    pub(super) fn finish(mut self) -> Result<(), Loss> {
        self.close(Place::Top)?;
        match (self.unfinished, self.rounded_line) {
            (Some((line, _)), _) => Err(partial(line)),
            (_, Some(line)) if self.options.keep_leases && !self.has_exact_id => Err((line, ROUNDED_LEASE.into())),
            _ => Ok(()),
        }
    }

    /// Returns whether `id` looks rounded, and records it if it proves the opposite.
    fn check_id(&mut self, id: u64) -> bool {
        let is_double = (id as f64).to_string() == id.to_string();
        self.has_exact_id |= !is_double;
        is_double && id >= EXACT_LIMIT
    }

    /// Ends a group, and returns its number of pairs.
    fn close(&mut self, place: Place) -> Result<u64, Loss> {
        match std::mem::take(&mut self.groups[place as usize]) {
            Group { first_line: Some(line), has_value: false, .. } if !self.options.allow_empty_values => {
                let problem = "no key in this dump has a value, as with --keys-only; dump the keys again, or pass \
                               --allow-empty-values to import them with empty values";
                Err((line, problem.into()))
            }
            group => Ok(group.pairs),
        }
    }
}

fn partial(line: u64) -> Loss {
    let problem = "the response is incomplete (\"more\" is true), and the next one does not continue it; dump the keys \
                   without --limit, or pass --allow-partial to import those in the file";
    (line, problem.into())
}
