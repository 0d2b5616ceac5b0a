//! Defines the position of a change in the store's history.

/// A revision: `main` counts the store's write transactions, and `sub` the operations within one (contract D-1).
#[derive(Copy, Clone, Debug, Default, Eq, Hash, Ord, PartialEq, PartialOrd)]
pub struct Revision {
    /// The transaction counter. An empty store is at 1, and the first write is 2 (KV-19).
    pub main: i64,
    /// The index of the operation within the transaction, starting at 0.
    pub sub: i64,
}

impl Revision {
    /// Returns whether `next` can be the change directly after this one.
    pub fn is_followed_by(self, next: Self) -> bool {
        next == Self::new(self.main, self.sub + 1) || next == Self::new(self.main.saturating_add(1), 0)
    }

    pub const fn new(main: i64, sub: i64) -> Self {
        Self { main, sub }
    }
}
