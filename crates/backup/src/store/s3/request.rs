//! Signs, addresses and retries S3 requests.

use std::sync::OnceLock;
use std::time::Duration;

use base64::prelude::{BASE64_STANDARD, Engine};
use bytes::Bytes;
use cetera_archive::store::StoreErrorKind::NotFound;
use futures_util::TryStreamExt;
use http::Method;
use md5::{Digest, Md5};
use object_store::aws::{AwsAuthorizer, AwsCredential};
use object_store::client::{HttpErrorKind, HttpResponse, HttpService};
use percent_encoding::{AsciiSet, NON_ALPHANUMERIC, utf8_percent_encode};

use super::credentials::Credentials;
use super::settings::{Environment, Settings, Variables};
use super::transport::{RETRIES, Route, Transport};
use crate::location::{Addressing, Bucket};
use crate::store::failure::{Failure, Refusal, describe_response, unexpected};

/// The characters that Signature Version 4 escapes.
const IN_QUERY: &AsciiSet = &NON_ALPHANUMERIC.remove(b'-').remove(b'.').remove(b'_').remove(b'~');
const IN_PATH: &AsciiSet = &IN_QUERY.remove(b'/');
/// Far more than a page of 1,000 keys takes.
const TEXT_BYTES_MAX: usize = 16 << 20;
const RETRY_DELAY: Duration = Duration::from_millis(100);
/// Some stores allow one write per second to an object, and answer 429 otherwise.
const THROTTLED_DELAY: Duration = Duration::from_millis(500);

#[derive(Clone)]
pub(super) struct Request {
    method: Method,
    /// Empty for a request to the bucket.
    key: String,
    query: Vec<String>,
    headers: Vec<(&'static str, String)>,
    body: Bytes,
}

impl Request {
    pub(super) fn new(method: Method, key: &str) -> Self {
        Self { method, key: key.to_owned(), query: Vec::new(), headers: Vec::new(), body: Bytes::new() }
    }

    pub(super) fn query(mut self, name: &str, value: &str) -> Self {
        self.query.push(format!("{name}={}", utf8_percent_encode(value, IN_QUERY)));
        self
    }

    pub(super) fn header(mut self, name: &'static str, value: impl Into<String>) -> Self {
        self.headers.push((name, value.into()));
        self
    }

    /// Object Lock requires a checksum, and `Content-MD5` is the only one that every store accepts.
    pub(super) fn data(self, data: Bytes) -> Self {
        self.header("content-md5", BASE64_STANDARD.encode(Md5::digest(&data))).body(data)
    }

    pub(super) fn body(self, body: Bytes) -> Self {
        Self { body: body.clone(), ..self }.header("content-length", body.len().to_string())
    }

    /// Makes a write fail if the object exists.
    pub(super) fn conditional(self) -> Self {
        self.header("if-none-match", "*")
    }

    fn is_conditional(&self) -> bool {
        self.headers.iter().any(|(name, _)| *name == "if-none-match")
    }
}

pub(super) struct Connection {
    credentials: Credentials,
    settings: Settings,
    transport: Transport,
    /// Set by the URL, or once the store has shown which style it needs.
    addressing: OnceLock<Addressing>,
    /// A request that succeeds only with the right addressing style.
    probe: Request,
}

impl Connection {
    pub(super) fn new(bucket: &Bucket, variables: Variables, probe: Request) -> Result<Self, String> {
        let env = Environment(variables);
        let (settings, transport) =
            (Settings::new(bucket, &env)?, Transport::new(env.get("AWS_CA_BUNDLE").as_deref(), Route::Environment)?);
        let credentials = Credentials::new(bucket, &settings, &env, transport.clone())?;
        let addressing = bucket.addressing.map(OnceLock::from).unwrap_or_default();
        Ok(Self { credentials, settings, transport, addressing, probe })
    }

    /// Returns a response with a status of success.
    pub(super) async fn send(&self, request: &Request) -> Result<HttpResponse, Failure> {
        let credential = &*self.credentials.get().await?;
        if self.settings.is_ambiguous && self.addressing.get().is_none() {
            let _ = self.addressing.set(self.detect(credential).await?);
        }
        let known = self.addressing.get().copied();
        let can_switch = known.is_none() && self.settings.virtual_hosted.is_some();
        match self.retry(credential, known.unwrap_or(Addressing::Path), request).await {
            Err(failure) if can_switch && failure.refusal == Some(Refusal::PathStyle) => {
                let _ = self.addressing.set(Addressing::Virtual);
                self.retry(credential, Addressing::Virtual, request).await
            }
            result => result,
        }
    }

    /// Finds the style in which the bucket can be listed. With the wrong one, a write could go to another key.
    async fn detect(&self, credential: &AwsCredential) -> Result<Addressing, Failure> {
        let attempt = async |addressing| {
            let page = text(self.retry(credential, addressing, &self.probe).await?).await?;
            super::page::Page::parse(&page).map(|_| addressing)
        };
        match attempt(Addressing::Path).await {
            Err(failure) => attempt(Addressing::Virtual).await.map_err(|other| {
                let is_wrong_style = failure.kind == NotFound || failure.refusal == Some(Refusal::PathStyle);
                if is_wrong_style { other } else { failure }.unrelated()
            }),
            found => found,
        }
    }

    async fn retry(
        &self,
        credential: &AwsCredential,
        addressing: Addressing,
        request: &Request,
    ) -> Result<HttpResponse, Failure> {
        let mut url = self.settings.bucket_url(addressing).to_owned();
        if !request.key.is_empty() || addressing == Addressing::Virtual {
            url = format!("{url}/{}", utf8_percent_encode(&request.key, IN_PATH));
        }
        if !request.query.is_empty() {
            url = format!("{url}?{}", request.query.join("&"));
        }
        let invalid = || Failure::unavailable("cannot form a valid request; check the bucket name and the endpoint");
        // The signer panics on a URL that it cannot parse.
        url::Url::parse(&url).map_err(|_| invalid())?;
        let builder = http::Request::builder().method(&request.method).uri(url);
        let builder = request.headers.iter().fold(builder, |builder, (name, value)| builder.header(*name, value));
        let mut signed = builder.body(request.body.clone().into()).map_err(|_| invalid())?;
        let signer = AwsAuthorizer::new(credential, "s3", &self.settings.region);
        signer.try_authorize(&mut signed, None).map_err(|_| invalid())?;

        let mut retries = 0;
        loop {
            let (failure, delay) = match self.transport.call(signed.clone()).await {
                Ok(response) if response.status().is_success() => return Ok(response),
                Ok(response) => {
                    let status = response.status().as_u16();
                    let delay = match status {
                        429 => Some(THROTTLED_DELAY),
                        408 | 500 | 502.. => Some(RETRY_DELAY),
                        _ => None,
                    };
                    (describe_response(status, &text(response).await?).busy(delay.is_some()), delay)
                }
                Err(error) => {
                    let may_retry = match error.kind() {
                        HttpErrorKind::Connect | HttpErrorKind::Request => true,
                        // A conditional write that took effect would fail when repeated.
                        HttpErrorKind::Timeout | HttpErrorKind::Interrupted => !request.is_conditional(),
                        _ => false,
                    };
                    (error.into(), may_retry.then_some(RETRY_DELAY))
                }
            };
            let Some(delay) = delay.filter(|_| retries < RETRIES) else { return Err(failure) };
            retries += 1;
            tokio::time::sleep(delay * retries as u32).await;
        }
    }
}

pub(super) async fn text(response: HttpResponse) -> Result<String, Failure> {
    let (mut body, mut text) = (response.into_body().bytes_stream(), Vec::new());
    while let Some(data) = body.try_next().await? {
        text.extend_from_slice(&data);
        if text.len() > TEXT_BYTES_MAX {
            return Err(unexpected());
        }
    }
    Ok(String::from_utf8_lossy(&text).into_owned())
}

pub(super) fn header(response: &HttpResponse, name: &str) -> Option<String> {
    Some(response.headers().get(name)?.to_str().ok()?.to_owned())
}
