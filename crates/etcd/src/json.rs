//! Stores typed values as JSON.

use std::fmt;
use std::marker::PhantomData;
use std::pin::Pin;
use std::task::{Context, Poll};
use std::time::Duration;

use ::bytes::Bytes;
use futures_core::Stream;
use serde::Serialize;
use serde::de::DeserializeOwned;

use crate::concurrency::random;
use crate::time::sleep;
use crate::{Cache, Client, Compare, Error, Event, IntoBytes, KeyValue, Put, Watch, Watcher};

/// The longest delay before an update is retried after a conflict, in milliseconds.
const MAX_BACKOFF_MS: u64 = 128;

fn invalid(key: &[u8], error: &serde_json::Error) -> Error {
    Error::Json { key: String::from_utf8_lossy(key).into_owned(), cause: error.to_string() }
}

fn encode<C>(client: C, key: Bytes, value: &(impl Serialize + ?Sized)) -> Result<Put<C>, Error> {
    let json = serde_json::to_vec(value).map_err(|error| invalid(&key, &error))?;
    Ok(Put::of(client, key, json))
}

impl KeyValue {
    /// Parses the value as JSON, ignoring a UTF-8 byte order mark.
    ///
    /// # Errors
    ///
    /// Returns [`Error::Json`] if the value is not a valid `T`.
    pub fn json<T: DeserializeOwned>(&self) -> Result<T, Error> {
        let json = self.value.strip_prefix("\u{feff}".as_bytes()).unwrap_or(&self.value);
        serde_json::from_slice(json).map_err(|error| invalid(&self.key, &error))
    }
}

impl Put {
    /// Creates an operation that sets `key` to `value` as JSON.
    pub fn json(key: impl IntoBytes, value: &(impl Serialize + ?Sized)) -> Result<Put, Error> {
        encode((), key.into_bytes(), value)
    }
}

impl Client {
    /// Reads a JSON value, or returns `None` if the key does not exist. For ranges, use [`KeyValue::json`].
    ///
    /// # Cancel safety
    ///
    /// This method is cancel safe, like every [read](crate#cancel-safety).
    pub async fn get_json<T: DeserializeOwned>(&self, key: impl IntoBytes) -> Result<Option<T>, Error> {
        self.get(key).await?.first().map(KeyValue::json).transpose()
    }

    /// Works like [`Client::put`], but encodes the value as JSON.
    ///
    /// ```
    /// # cetera_testing::example! { |client|
    /// client.put_json("/ports", &[80, 443])?.await?;
    /// assert_eq!(client.get_json("/ports").await?, Some(vec![80, 443]));
    /// # }
    /// ```
    pub fn put_json(&self, key: impl IntoBytes, value: &(impl Serialize + ?Sized)) -> Result<Put<Client>, Error> {
        encode(self.clone(), key.into_bytes(), value)
    }

    /// Replaces a JSON value with compare-and-swap, and returns the new value.
    ///
    /// `update` receives the current value, or `None` if the key does not exist. It runs again if another client
    /// changes the key first. The key keeps its lease, but fields that `T` does not have are dropped.
    ///
    /// ```
    /// # cetera_testing::example! { |client|
    /// let visits = client.update_json("/visits", |visits: Option<u64>| visits.unwrap_or(0) + 1).await?;
    /// # assert_eq!(visits, 1);
    /// # }
    /// ```
    ///
    /// # Errors
    ///
    /// Returns [`Error::Json`] without writing if the current value is not a valid `T`. After a
    /// [transient](Error::is_transient) error, the update may have been applied, but never twice.
    ///
    /// # Cancel safety
    ///
    /// This method is not cancel safe. If its future is dropped, the changes are applied either completely or not at
    /// all.
    pub async fn update_json<T>(&self, key: impl IntoBytes, mut update: impl FnMut(Option<T>) -> T) -> Result<T, Error>
    where
        T: Serialize + DeserializeOwned,
    {
        self.try_update_json(key, |current| Ok(update(current))).await
    }

    /// Works like [`Client::update_json`], but writes nothing if `update` fails, and returns its error.
    ///
    /// # Cancel safety
    ///
    /// This method is not cancel safe. If its future is dropped, the changes are applied either completely or not at
    /// all.
    pub async fn try_update_json<T, E>(
        &self,
        key: impl IntoBytes,
        mut update: impl FnMut(Option<T>) -> Result<T, E>,
    ) -> Result<T, E>
    where
        T: Serialize + DeserializeOwned,
        E: From<Error>,
    {
        let (key, mut backoff_ms) = (key.into_bytes(), 1);
        loop {
            let found = self.get(&key).await?;
            let value = update(found.first().map(KeyValue::json).transpose()?)?;
            let put = Put::json(&key, &value)?;
            let (unchanged, put) = match found.first() {
                Some(current) => (Compare::mod_revision(&key).eq(current.mod_revision), put.ignore_lease()),
                None => (Compare::missing(&key), put),
            };
            if self.txn().when(unchanged).then(put).await?.succeeded {
                return Ok(value);
            }
            backoff_ms = (backoff_ms * 2).min(MAX_BACKOFF_MS);
            sleep(Duration::from_millis(random() % backoff_ms)).await;
        }
    }
}

impl Cache {
    /// Parses the cached value of `key` as JSON, or returns `None` if the key does not exist.
    pub fn get_json<T: DeserializeOwned>(&self, key: impl AsRef<[u8]>) -> Result<Option<T>, Error> {
        self.get(key).as_ref().map(KeyValue::json).transpose()
    }
}

impl Watch {
    /// Starts the watch, and parses each value as JSON.
    ///
    /// ```
    /// # cetera_testing::example! { |client|
    /// use cetera_etcd::JsonEvent;
    ///
    /// let mut limits = client.watch("/limits/").prefix().json::<u32>().await?;
    /// # client.put("/limits/a", "7").await?;
    /// while let Some(event) = limits.try_next().await? {
    ///     match event {
    ///         JsonEvent::Put(kv, limit) => println!("{} is now {limit}", kv.key_str()),
    ///         JsonEvent::Delete(kv) => println!("{} was deleted", kv.key_str()),
    ///         JsonEvent::Invalid(_, error) => eprintln!("{error}"),
    ///     }
    /// #   break;
    /// }
    /// # }
    /// ```
    ///
    /// # Cancel safety
    ///
    /// This method is cancel safe. Dropping its future cancels the watch.
    pub async fn json<T: DeserializeOwned>(self) -> Result<JsonWatcher<T>, Error> {
        Ok(JsonWatcher { watcher: self.await?, value: PhantomData })
    }
}

/// A change to a key with a JSON value.
#[derive(Clone, Debug, Eq, PartialEq)]
pub enum JsonEvent<T> {
    /// The key was set to this value.
    Put(KeyValue, T),
    /// The key was deleted.
    Delete(KeyValue),
    /// The key was set to a value that is not a valid `T`. The watch continues.
    Invalid(KeyValue, Error),
}

impl<T: DeserializeOwned> From<Event> for JsonEvent<T> {
    fn from(event: Event) -> JsonEvent<T> {
        match event {
            Event::Delete(kv) => JsonEvent::Delete(kv),
            Event::Put(kv) => match kv.json() {
                Ok(value) => JsonEvent::Put(kv, value),
                Err(error) => JsonEvent::Invalid(kv, error),
            },
        }
    }
}

/// A [`Stream`] of typed events, created by [`Watch::json`]. Its methods work like those of [`Watcher`].
pub struct JsonWatcher<T> {
    watcher: Watcher,
    value: PhantomData<fn() -> T>,
}

impl<T: DeserializeOwned> JsonWatcher<T> {
    /// Returns the next event.
    ///
    /// # Cancel safety
    ///
    /// This method is cancel safe. Dropping its future loses no items, and the stream keeps working between calls.
    pub async fn next(&mut self) -> Option<Result<JsonEvent<T>, Error>> {
        self.try_next().await.transpose()
    }

    /// Returns the next event, in a form that suits `?`.
    ///
    /// # Cancel safety
    ///
    /// This method is cancel safe. Dropping its future loses no items, and the stream keeps working between calls.
    pub async fn try_next(&mut self) -> Result<Option<JsonEvent<T>>, Error> {
        Ok(self.watcher.try_next().await?.map(JsonEvent::from))
    }

    /// Returns the next batch of whole revisions.
    ///
    /// # Cancel safety
    ///
    /// This method is cancel safe. Dropping its future loses no items, and the stream keeps working between calls.
    pub async fn batch(&mut self) -> Result<Option<Vec<JsonEvent<T>>>, Error> {
        Ok(self.watcher.batch().await?.map(|events| events.into_iter().map(JsonEvent::from).collect()))
    }

    /// Returns the revision up to which all events have been delivered.
    pub fn revision(&self) -> i64 {
        self.watcher.revision()
    }
}

impl<T: DeserializeOwned> Stream for JsonWatcher<T> {
    type Item = Result<JsonEvent<T>, Error>;
    fn poll_next(mut self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<Option<Self::Item>> {
        Pin::new(&mut self.watcher).poll_next(cx).map_ok(JsonEvent::from)
    }
}

impl<T> fmt::Debug for JsonWatcher<T> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_tuple("JsonWatcher").field(&self.watcher).finish()
    }
}
