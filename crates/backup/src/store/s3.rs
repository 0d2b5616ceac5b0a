//! Stores objects in an S3 bucket.
//!
//! The S3 client of `object_store` cannot send `Content-MD5`, complete an upload conditionally or detect a truncated
//! listing. This module therefore makes its own requests, and uses that library for signatures and credentials.

mod bucket;
mod credentials;
mod download;
mod multipart;
mod page;
mod request;
mod settings;
mod tls;
mod transport;

use std::collections::HashSet;
use std::sync::Arc;
use std::time::{Duration, Instant};

use bytes::Bytes;
use cetera_archive::store::{Object, StoreErrorKind};
use http::Method;

pub(super) use self::settings::Variables;
use self::{bucket::Bucket, download::ObjectDownload, multipart::Multipart, request::Request};
use super::failure::{Failure, Refusal, unexpected};
use super::{Backend, Download, Mode, Parts, runtime::Runtime, time_to_send};
use crate::location;

/// Ends a listing that never does. A store may return an empty page for every 1,000 delete markers.
const PAGES_MAX: usize = 100_000;
const PAGE_RETRY_DELAY: Duration = Duration::from_millis(200);

pub(super) struct S3(Arc<Bucket>);

impl S3 {
    pub(super) fn new(
        bucket: &location::Bucket,
        prefix: &str,
        variables: Variables,
        runtime: Arc<Runtime>,
        timeout: Duration,
    ) -> Result<Self, String> {
        Ok(Self(Arc::new(Bucket::new(bucket, prefix, variables, runtime, timeout)?)))
    }
}

impl Backend for S3 {
    fn list(&self, dir: &str, after: Option<&str>, on_page: Option<&dyn Fn()>) -> Result<Vec<Object>, Failure> {
        let prefix = self.0.key(&if dir.is_empty() { String::new() } else { format!("{dir}/") });
        let (first, root) = (bucket::listing(&prefix), self.0.key(""));
        let mut request = after.iter().fold(first.clone(), |it, after| it.query("start-after", &self.0.key(after)));
        let (mut objects, mut tokens) = (Vec::new(), HashSet::new());
        let mut retry_until = Instant::now();
        loop {
            let page = match self.0.page(request.clone()) {
                // A rejected token does not become valid again.
                Err(failure) if Instant::now() < retry_until && failure.refusal != Some(Refusal::Other) => {
                    std::thread::sleep(PAGE_RETRY_DELAY);
                    continue;
                }
                page => page?,
            };
            for entry in page.contents {
                let path = entry.key.strip_prefix(&root).filter(|_| entry.key.starts_with(&prefix));
                let path = path.ok_or_else(|| page::incomplete("it contains a key outside the prefix"))?.to_owned();
                let modified: jiff::Timestamp = entry.last_modified.parse().map_err(|_| unexpected())?;
                let modified_ms = modified.as_millisecond().try_into().unwrap_or(0);
                // Web consoles create a folder as an object whose name ends in a slash.
                if !entry.key.ends_with('/') {
                    objects.push(Object { path, bytes: entry.size, modified_ms });
                }
            }
            let Some(token) = page.next_continuation_token else { return Ok(objects) };
            request = first.clone().query("continuation-token", &token);
            if !tokens.insert(token) || tokens.len() == PAGES_MAX {
                return Err(page::incomplete("its pages do not end"));
            }
            if let Some(on_page) = on_page {
                on_page();
                retry_until = Instant::now() + self.0.timeout;
            }
        }
    }

    fn read(&self, path: &str) -> Result<Box<dyn Download>, Failure> {
        Ok(Box::new(ObjectDownload::start(self.0.clone(), self.0.key(path))?))
    }

    fn write(&self, path: &str, data: Bytes, mode: Mode) -> Result<(), Failure> {
        let (key, timeout) = (self.0.key(path), self.0.timeout + time_to_send(data.len()));
        let request = self.0.new_object(Method::PUT, &key).data(data);
        self.0.publish(&key, request, mode, |request| self.0.spawn(request, bucket::e_tag).wait(timeout).map(drop))
    }

    fn part_bytes(&self) -> usize {
        multipart::PART_BYTES
    }

    fn start_upload(&self, path: &str) -> Result<Box<dyn Parts>, Failure> {
        Ok(Box::new(Multipart::start(self.0.clone(), self.0.key(path))?))
    }

    fn delete(&self, path: &str) -> Result<(), Failure> {
        match self.0.text(Request::new(Method::DELETE, &self.0.key(path)), self.0.timeout) {
            Err(failure) if failure.kind == StoreErrorKind::NotFound => Ok(()),
            Err(failure) if failure.refusal == Some(Refusal::Other) => Err(failure.with_kind(StoreErrorKind::Denied)),
            result => result.map(drop),
        }
    }
}
