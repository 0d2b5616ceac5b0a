//! Implements software transactional memory (STM) with optimistic concurrency control.

mod attempt;

pub use attempt::Attempt;

use crate::{Client, Error, Header, IntoBytes};
use ::bytes::Bytes;
use attempt::Reads;

/// The isolation level of an [`Stm`] transaction. The levels match Go's.
#[derive(Copy, Clone, Debug, Default, Eq, Hash, PartialEq)]
pub enum Isolation {
    /// Reads come from one revision. The transaction retries if a key that it read or writes has changed. As in Go,
    /// the deletion of a key that it only writes is not a conflict.
    #[default]
    SerializableSnapshot,
    /// Reads come from one revision. The transaction retries if a key that it read has changed.
    Serializable,
    /// Reads need no quorum and may come from different revisions. The transaction retries if a key that it read has
    /// changed.
    RepeatableReads,
    /// Reads need no quorum, and conflicts are not detected.
    ReadCommitted,
}

impl Isolation {
    /// Returns `true` if all reads come from one revision.
    fn reads_snapshot(self) -> bool {
        matches!(self, Isolation::SerializableSnapshot | Isolation::Serializable)
    }
}

/// A transaction written as a closure, created by [`Client::stm`].
///
/// The closure reads and writes keys. When it returns, its writes are committed atomically. If another client made a
/// conflicting change, the closure runs again. This corresponds to Go's `concurrency.STM`.
///
/// ```
/// # cetera_testing::example! { |client|
/// # client.put("/stock/book", "3").await?;
/// let sold = client.stm().run(async |txn| {
///     let stock = txn.get("/stock/book").await?.and_then(|kv| kv.value_str().parse().ok()).unwrap_or(0);
///     if stock == 0 {
///         return Ok(false);
///     }
///     txn.put("/stock/book", (stock - 1).to_string());
///     txn.put("/orders/17", "book");
///     Ok(true)
/// });
/// if !sold.await?.value {
///     println!("out of stock");
/// }
/// # }
/// ```
///
/// Because the closure may run more than once, write it as `async |txn|` without `move`. It can borrow its environment
/// but not mutate it. To mutate captured state, write `|txn| { runs += 1; async move { … } }`.
#[derive(Clone, Debug)]
#[must_use = "call `run`"]
pub struct Stm {
    client: Client,
    isolation: Isolation,
    prefetch: Vec<Bytes>,
}

/// The result of a committed [`Stm`] transaction.
#[derive(Copy, Clone, Debug, Eq, PartialEq)]
pub struct Committed<T> {
    /// The closure's return value.
    pub value: T,
    /// The header of the commit response.
    pub header: Header,
}

impl<T> Committed<T> {
    /// Returns the revision at which the transaction committed.
    pub fn revision(&self) -> i64 {
        self.header.revision
    }
}

impl Client {
    /// Starts a transaction written as a closure. Use [`Client::txn`] to build one from conditions and operations.
    pub fn stm(&self) -> Stm {
        Stm { client: self.clone(), isolation: Isolation::default(), prefetch: Vec::new() }
    }
}

impl Stm {
    /// Sets the isolation level. The default is the strictest, [`Isolation::SerializableSnapshot`].
    pub fn isolation(mut self, isolation: Isolation) -> Stm {
        self.isolation = isolation;
        self
    }

    /// Reads these keys in one request before the closure runs, which saves a round trip per key.
    pub fn prefetch<K: IntoBytes>(mut self, keys: impl IntoIterator<Item = K>) -> Stm {
        self.prefetch.extend(keys.into_iter().map(IntoBytes::into_bytes));
        self
    }

    /// Runs the closure, retrying on conflicts, and commits its writes.
    ///
    /// # Errors
    ///
    /// If the closure fails, nothing is written and its error is returned. If the commit fails with a timeout or a lost
    /// connection, it may still have been applied.
    ///
    /// # Cancel safety
    ///
    /// This method is not cancel safe. If its future is dropped, the changes are applied either completely or not at
    /// all.
    pub async fn run<T, F, R>(self, body: F) -> Result<Committed<T>, Error>
    where
        F: FnMut(Attempt) -> R,
        R: Future<Output = Result<T, Error>>,
    {
        self.try_run(body).await
    }

    /// Works like [`Stm::run`], but lets the closure return its own error type.
    ///
    /// If the closure fails, its writes are discarded.
    ///
    /// ```
    /// # cetera_testing::example! { |client|
    /// # client.put("/account/a", "3").await?;
    /// enum PaymentError {
    ///     InsufficientFunds,
    ///     Etcd(cetera_etcd::Error),
    /// }
    /// impl From<cetera_etcd::Error> for PaymentError {
    ///     fn from(error: cetera_etcd::Error) -> PaymentError {
    ///         PaymentError::Etcd(error)
    ///     }
    /// }
    ///
    /// let paid = client.stm().try_run(async |txn| {
    ///     let balance: i64 = txn.get("/account/a").await?.and_then(|kv| kv.value_str().parse().ok()).unwrap_or(0);
    ///     txn.put("/account/a", (balance - 5).to_string());
    ///     if balance < 5 { Err(PaymentError::InsufficientFunds) } else { Ok(()) }
    /// });
    /// match paid.await {
    ///     Ok(_) => println!("paid"),
    ///     Err(PaymentError::InsufficientFunds) => println!("insufficient funds"),
    ///     Err(PaymentError::Etcd(error)) => return Err(error.into()),
    /// }
    /// # assert_eq!(client.get("/account/a").await?.kvs[0].value, "3");
    /// # }
    /// ```
    ///
    /// # Errors
    ///
    /// See [`Stm::run`].
    ///
    /// # Cancel safety
    ///
    /// This method is not cancel safe. If its future is dropped, the changes are applied either completely or not at
    /// all.
    pub async fn try_run<T, E, F, R>(self, mut body: F) -> Result<Committed<T>, E>
    where
        E: From<Error>,
        F: FnMut(Attempt) -> R,
        R: Future<Output = Result<T, E>>,
    {
        let mut reads = Reads::default();
        loop {
            let attempt = Attempt::new(&self.client, self.isolation, reads);
            let ran = match attempt.get_all(self.prefetch.clone()).await {
                Ok(_) => body(attempt.clone()).await,
                Err(error) => Err(error.into()),
            };
            reads = match (attempt.failure().await, ran) {
                // The snapshot revision was compacted, so retry at a newer one.
                (Some(Error::Compacted { .. }), _) => Reads::default(),
                // A failed read fails the transaction even if the closure ignored the error.
                (Some(error), _) => return Err(error.into()),
                (None, Err(error)) => return Err(error),
                (None, Ok(value)) => match attempt.commit().await? {
                    Ok(header) => return Ok(Committed { value, header }),
                    Err(conflict) => conflict,
                },
            };
        }
    }
}
