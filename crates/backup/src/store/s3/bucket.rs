//! Runs S3 requests for blocking callers, and adapts writes to the conditions that the bucket rejects or requires.

use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering::Relaxed};
use std::time::Duration;

use cetera_archive::layout;
use cetera_archive::store::StoreErrorKind::Exists;
use http::Method;
use object_store::client::HttpResponse;

use super::page::Page;
use super::request::{Connection, Request, header, text};
use super::settings::Variables;
use crate::location;
use crate::store::Mode;
use crate::store::failure::{Failure, Refusal, unexpected};
use crate::store::runtime::{Runtime, Task};

pub(super) struct Bucket {
    pub(super) runtime: Arc<Runtime>,
    pub(super) timeout: Duration,
    connection: Arc<Connection>,
    /// Empty, or ends in a slash.
    prefix: String,
    /// The headers that request server-side encryption.
    encryption: Vec<(&'static str, String)>,
    /// Whether the last write needed `If-None-Match`, which a bucket policy can require.
    needs_condition: AtomicBool,
    /// Whether the store has refused `If-None-Match` with a code that does not say so.
    rejects_condition: AtomicBool,
}

impl Bucket {
    pub(super) fn new(
        bucket: &location::Bucket,
        prefix: &str,
        variables: Variables,
        runtime: Arc<Runtime>,
        timeout: Duration,
    ) -> Result<Self, String> {
        let prefix = if prefix.is_empty() { String::new() } else { format!("{prefix}/") };
        let probe = listing(&format!("{prefix}{}/", layout::TIMELINES)).query("max-keys", "1");
        let connection = Arc::new(Connection::new(bucket, variables, probe)?);
        let (needs_condition, rejects_condition) = Default::default();
        let encryption = [
            ("x-amz-server-side-encryption", &bucket.sse),
            ("x-amz-server-side-encryption-aws-kms-key-id", &bucket.sse_kms_key_id),
        ];
        let encryption = encryption.into_iter().filter_map(|(name, value)| Some((name, value.clone()?))).collect();
        Ok(Self { runtime, timeout, connection, prefix, encryption, needs_condition, rejects_condition })
    }

    pub(super) fn key(&self, path: &str) -> String {
        format!("{}{path}", self.prefix)
    }

    /// Returns a request that starts a new object. S3 rejects the encryption headers on reads and on parts.
    pub(super) fn new_object(&self, method: Method, key: &str) -> Request {
        self.encryption.iter().fold(Request::new(method, key), |request, (name, value)| request.header(name, value))
    }

    /// Starts a request, whose successful response goes to `read`.
    pub(super) fn spawn<T: Send + 'static, F: Future<Output = Result<T, Failure>> + Send>(
        &self,
        request: Request,
        read: impl FnOnce(HttpResponse) -> F + Send + 'static,
    ) -> Task<T> {
        let connection = self.connection.clone();
        self.runtime.spawn(async move { read(connection.send(&request).await?).await })
    }

    pub(super) fn text(&self, request: Request, timeout: Duration) -> Result<String, Failure> {
        self.spawn(request, text).wait(timeout)
    }

    pub(super) fn page(&self, request: Request) -> Result<Page, Failure> {
        Page::parse(&self.text(request, self.timeout)?)
    }

    /// Sends the request that makes an object visible.
    pub(super) fn publish(
        &self,
        key: &str,
        request: Request,
        mode: Mode,
        send: impl Fn(Request) -> Result<(), Failure>,
    ) -> Result<(), Failure> {
        let attempt = |conditional| send(if conditional { request.clone().conditional() } else { request.clone() });
        let is = |result: &Result<(), Failure>, refusal| result.as_ref().is_err_and(|it| it.refusal == Some(refusal));
        let exists = |result: &Result<(), Failure>| result.as_ref().is_err_and(|failure| failure.kind == Exists);
        let conditional = mode == Mode::Create || self.needs_condition.load(Relaxed);
        let mut result = attempt(conditional);
        if conditional && (is(&result, Refusal::Unsupported) || (mode == Mode::Replace && exists(&result))) {
            result = attempt(false);
            self.needs_condition.fetch_and(result.is_err(), Relaxed);
        } else if conditional && is(&result, Refusal::Other) {
            // The refusal may have another cause, so the first test of the condition must not replace anything.
            if self.rejects_condition.load(Relaxed) || self.contains(key) == Some(false) {
                result = attempt(false);
                self.rejects_condition.fetch_or(result.is_ok(), Relaxed);
            }
        } else if !conditional && is(&result, Refusal::Policy) {
            let second = attempt(true);
            self.needs_condition.store(second.is_ok(), Relaxed);
            // An existing object leaves the first answer standing: the policy forbids replacing it.
            if !exists(&second) && !is(&second, Refusal::Unsupported) {
                result = second;
            }
        }
        // Stores refuse to replace a locked object with many different codes, some before they evaluate the condition.
        result.map_err(|failure| match (failure.refusal, mode) {
            (Some(Refusal::Locked), _) => failure.with_kind(Exists),
            (Some(Refusal::Other), _) | (Some(Refusal::Policy), Mode::Create) if self.contains(key) == Some(true) => {
                failure.with_kind(Exists)
            }
            _ => failure,
        })
    }

    /// Returns `None` if the store does not say.
    fn contains(&self, key: &str) -> Option<bool> {
        let page = self.page(listing(key).query("max-keys", "1")).ok()?;
        let is_listed = page.contents.iter().any(|entry| entry.key == key);
        (!page.contents.is_empty() || page.next_continuation_token.is_none()).then_some(is_listed)
    }
}

pub(super) fn listing(prefix: &str) -> Request {
    Request::new(Method::GET, "").query("list-type", "2").query("prefix", prefix)
}

/// Reads the response to a PUT. The tag tells a store from a web server that accepts anything.
pub(super) async fn e_tag(response: HttpResponse) -> Result<String, Failure> {
    header(&response, "etag").ok_or_else(unexpected)
}
