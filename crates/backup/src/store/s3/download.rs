//! Streams an object, and resumes where it stopped if the connection breaks.

use std::sync::Arc;

use bytes::Bytes;
use cetera_archive::store::StoreErrorKind;
use futures_util::TryStreamExt;
use futures_util::stream::BoxStream;
use http::Method;
use object_store::client::{HttpError, HttpResponse};

use super::bucket::Bucket;
use super::request::{Request, header};
use crate::store::Download;
use crate::store::failure::{Failure, unexpected};

pub(super) struct ObjectDownload {
    bucket: Arc<Bucket>,
    key: String,
    size: u64,
    e_tag: Option<String>,
    received: u64,
    /// `None` after a failure.
    body: Option<BoxStream<'static, Result<Bytes, HttpError>>>,
    /// The offset at which `body` started.
    requested: u64,
}

impl ObjectDownload {
    pub(super) fn start(bucket: Arc<Bucket>, key: String) -> Result<Self, Failure> {
        let response = get(&bucket, Request::new(Method::GET, &key))?;
        let size = header(&response, "content-length").and_then(|len| len.parse().ok());
        let size = size.filter(|_| response.status() == 200).ok_or_else(unexpected)?;
        let (e_tag, body) = (header(&response, "etag"), Some(response.into_body().bytes_stream()));
        Ok(Self { bucket, key, size, e_tag, received: 0, body, requested: 0 })
    }

    fn resume(&mut self) -> Result<HttpResponse, Failure> {
        self.requested = self.received;
        let replaced = || Failure::unavailable("it was replaced during the download");
        let e_tag = self.e_tag.clone().ok_or_else(|| Failure::unavailable("an earlier read failed"))?;
        let request = Request::new(Method::GET, &self.key).header("range", format!("bytes={}-", self.received));
        let response = get(&self.bucket, request.header("if-match", &e_tag));
        let response = response.map_err(|it| if it.kind == StoreErrorKind::Exists { replaced() } else { it })?;
        if header(&response, "etag").is_some_and(|found| found != e_tag) {
            return Err(replaced());
        }
        let range = format!("bytes {}-{}/{}", self.received, self.size - 1, self.size);
        if header(&response, "content-range") == Some(range) { Ok(response) } else { Err(unexpected()) }
    }

    fn receive(&mut self) -> Result<Bytes, Failure> {
        let mut body = match self.body.take() {
            Some(body) => body,
            None => self.resume()?.into_body().bytes_stream(),
        };
        let (data, body) =
            self.bucket.runtime.run(self.bucket.timeout, async { Ok((body.try_next().await?, body)) })?;
        let data = data.ok_or_else(|| Failure::unavailable("the download ended early"))?;
        (self.received, self.body) = (self.received + data.len() as u64, Some(body));
        Ok(data)
    }
}

impl Download for ObjectDownload {
    fn next(&mut self) -> Result<Bytes, Failure> {
        while self.received < self.size {
            match self.receive() {
                Ok(data) if data.is_empty() => {}
                // Only a request that made progress is retried, so the loop ends.
                Err(_) if self.received > self.requested && self.e_tag.is_some() => {}
                result => return result,
            }
        }
        Ok(Bytes::new())
    }
}

fn get(bucket: &Bucket, request: Request) -> Result<HttpResponse, Failure> {
    bucket.spawn(request, async |response| Ok(response)).wait(bucket.timeout)
}
