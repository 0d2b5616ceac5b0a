//! Uploads an object in parts. One part is in flight while the caller fills the next.

use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use http::Method;
use serde::Deserialize;

use super::bucket::{Bucket, e_tag};
use super::page::root_element;
use super::request::Request;
use super::transport::RETRIES;
use crate::store::failure::{Failure, describe_response, unexpected};
use crate::store::{Mode, Parts, runtime::Task, time_to_send, timeout_to_complete};

/// Some stores require parts of equal size, so the size never grows.
pub(super) const PART_BYTES: usize = 8 << 20;
/// S3's limit, which allows objects of 78 GiB.
const PARTS_MAX: usize = 10_000;

pub(super) struct Multipart {
    bucket: Arc<Bucket>,
    key: String,
    id: String,
    /// The tags of the parts that the store has acknowledged.
    e_tags: Vec<String>,
    in_flight: Option<Task<String>>,
}

#[derive(Deserialize)]
#[serde(rename_all = "PascalCase")]
struct Started {
    upload_id: String,
}

impl Multipart {
    pub(super) fn start(bucket: Arc<Bucket>, key: String) -> Result<Self, Failure> {
        let request = bucket.new_object(Method::POST, &key).query("uploads", "").body(Bytes::new());
        let Started { upload_id: id } =
            quick_xml::de::from_str(&bucket.text(request, bucket.timeout)?).map_err(|_| unexpected())?;
        Ok(Self { bucket, key, id, e_tags: Vec::new(), in_flight: None })
    }

    fn request(&self, method: Method) -> Request {
        Request::new(method, &self.key).query("uploadId", &self.id)
    }

    fn await_part(&mut self) -> Result<(), Failure> {
        let timeout = self.bucket.timeout + time_to_send(PART_BYTES);
        self.e_tags.extend(self.in_flight.take().map(|part| part.wait(timeout)).transpose()?);
        Ok(())
    }
}

impl Parts for Multipart {
    fn send(&mut self, part: Bytes) -> Result<(), Failure> {
        let request = self.request(Method::PUT).data(part);
        self.await_part()?;
        if self.e_tags.len() == PARTS_MAX {
            let gib = (PARTS_MAX as u64 * PART_BYTES as u64) >> 30;
            return Err(Failure::unavailable(format!("it exceeds the limit of {gib} GiB")));
        }
        let request = request.query("partNumber", &(self.e_tags.len() + 1).to_string());
        self.in_flight = Some(self.bucket.spawn(request, e_tag));
        Ok(())
    }

    fn complete(&mut self) -> Result<(), Failure> {
        self.await_part()?;
        let part = |(number, e_tag): (usize, &String)| {
            let e_tag = quick_xml::escape::partial_escape(e_tag);
            format!("<Part><ETag>{e_tag}</ETag><PartNumber>{number}</PartNumber></Part>")
        };
        let parts: String = (1..).zip(&self.e_tags).map(part).collect();
        let body = format!("<CompleteMultipartUpload>{parts}</CompleteMultipartUpload>");
        let timeout = timeout_to_complete(self.bucket.timeout, self.e_tags.len() as u64 * PART_BYTES as u64);
        self.bucket.publish(&self.key, self.request(Method::POST).body(body.into()), Mode::Replace, |request| {
            // S3 sends the status before it assembles the object, so only the body tells whether that worked.
            let mut response = self.bucket.text(request.clone(), timeout)?;
            for _ in 0..RETRIES {
                if response.contains("<Code>InternalError<") || response.contains("<Code>SlowDown<") {
                    response = self.bucket.text(request.clone(), timeout)?;
                }
            }
            match root_element(&response).as_deref() {
                Some("Error") => Err(describe_response(200, &response)),
                Some(_) if response.contains("</ETag>") => Ok(()),
                _ => Err(unexpected()),
            }
        })
    }

    fn discard(&mut self, timeout: Duration) -> Result<(), Failure> {
        self.in_flight = None;
        self.bucket.text(self.request(Method::DELETE), timeout).map(drop)
    }
}
