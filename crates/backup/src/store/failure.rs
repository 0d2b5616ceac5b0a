//! Turns the errors of `object_store` into short messages. A response can echo credentials, so only its status and its
//! error code are ever used.

use std::error::Error;
use std::{fmt, io};

use cetera_archive::store::StoreError;
use cetera_archive::store::StoreErrorKind::{self, Denied, Exists, NotFound, Unavailable};
use object_store::client::{HttpError, HttpErrorKind};

const WRONG_REGION: &str = "the bucket is in another region; set region= in the URL or AWS_REGION";
const NOT_S3: &str = "check that the endpoint is an S3 API";

/// The cause of a failed call.
#[derive(Clone, Debug)]
pub(super) struct Failure {
    pub(super) kind: StoreErrorKind,
    cause: String,
}

impl Failure {
    pub(super) fn new(kind: StoreErrorKind, cause: impl Into<String>) -> Self {
        Self { kind, cause: cause.into() }
    }

    pub(super) fn unavailable(cause: impl Into<String>) -> Self {
        Self::new(Unavailable, cause)
    }

    pub(super) fn context(self, context: impl fmt::Display) -> Self {
        Self::new(self.kind, format!("{context}: {}", self.cause))
    }

    /// Explains a failed precondition of a request other than a create.
    pub(super) fn replace_exists(self, cause: &str) -> Self {
        if self.kind == Exists { Self::unavailable(cause) } else { self }
    }

    /// Names the operation and the object.
    pub(super) fn of(self, operation: &str, path: &str) -> StoreError {
        let kind = match (self.kind, operation) {
            (NotFound, "read") | (Exists, "create") | (Denied, _) => self.kind,
            _ => Unavailable,
        };
        let mut message = String::new();
        for it in format!("cannot {operation} {path}: {}", self.cause).chars() {
            if it.is_control() { message.extend(it.escape_default()) } else { message.push(it) }
        }
        StoreError { kind, message }
    }

    fn from_io(error: &io::Error) -> Self {
        match error.kind() {
            io::ErrorKind::PermissionDenied => Self::new(Denied, "permission denied"),
            io::ErrorKind::StorageFull => Self::unavailable("the disk is full"),
            _ => Self::unavailable(error.to_string()),
        }
    }
}

impl From<io::Error> for Failure {
    fn from(error: io::Error) -> Self {
        Self::from_io(&error)
    }
}

impl From<object_store::Error> for Failure {
    fn from(error: object_store::Error) -> Self {
        let chain: Vec<_> = std::iter::successors(Some(&error as &dyn Error), |&error| error.source()).collect();
        let innermost = chain.last().map(ToString::to_string).unwrap_or_default();
        if let Some(http) = chain.iter().find_map(|error| error.downcast_ref::<HttpError>()) {
            return Self::unavailable(describe_transport(http.kind(), &innermost));
        }
        // The type that holds a response is private, so this reads its text.
        if let Some(response) = innermost.strip_prefix("Server returned ") {
            let status = response.strip_prefix("non-2xx status code: ").and_then(|rest| rest.get(..3)?.parse().ok());
            return describe_response(status.unwrap_or(200), error_code(response));
        }
        match (&error, chain.iter().find_map(|error| error.downcast_ref::<io::Error>())) {
            (object_store::Error::NotFound { .. }, _) => Self::new(NotFound, "it does not exist"),
            (object_store::Error::AlreadyExists { .. }, _) => Self::new(Exists, "it already exists"),
            (_, Some(error)) => Self::from_io(error),
            (object_store::Error::Generic { store: "S3", .. }, _) if innermost.starts_with("Received redirect") => {
                Self::unavailable(WRONG_REGION)
            }
            (object_store::Error::Generic { store: "LocalFileSystem", .. }, _) => Self::unavailable(innermost),
            (object_store::Error::Precondition { .. }, _) => Self::new(Exists, "it already exists"),
            (object_store::Error::InvalidPath { .. }, _) => Self::unavailable("it contains an invalid object name"),
            _ => Self::unavailable(format!("unexpected response; {NOT_S3}")),
        }
    }
}

/// `detail` comes from the operating system, or from the HTTP or TLS library.
fn describe_transport(kind: HttpErrorKind, detail: &str) -> String {
    match kind {
        HttpErrorKind::Timeout => "timed out connecting to the endpoint".to_owned(),
        _ if detail.contains("certificate") => format!("TLS failed: {detail}; for a private CA, set AWS_CA_BUNDLE"),
        _ if detail.contains("corrupt message") => "TLS failed; if the endpoint has no TLS, use http://".to_owned(),
        _ if detail.contains("fatal alert") || detail.contains("handshake") => format!("TLS failed: {detail}"),
        _ if detail.contains("Connection refused") => "connection refused by the endpoint".to_owned(),
        HttpErrorKind::Connect => format!("cannot connect to the endpoint: {detail}"),
        _ => format!("the connection failed: {detail}"),
    }
}

fn describe_response(status: u16, code: Option<&str>) -> Failure {
    let (kind, cause) = match (status, code.unwrap_or_default()) {
        (_, "NoSuchKey") => return Failure::new(NotFound, "it does not exist"),
        (304 | 412, _) => return Failure::new(Exists, "it already exists"),
        (_, "NoSuchBucket") => (Unavailable, "the bucket does not exist"),
        (_, "InvalidAccessKeyId") => (Denied, "the access key ID is unknown; check AWS_ACCESS_KEY_ID"),
        (_, "SignatureDoesNotMatch") => (Denied, "the secret key is wrong; check AWS_SECRET_ACCESS_KEY"),
        (_, "ExpiredToken" | "InvalidToken" | "InvalidTokenId" | "TokenRefreshRequired") => {
            (Denied, "the session token is invalid or expired; check AWS_SESSION_TOKEN")
        }
        (_, "InvalidIdentityToken" | "ExpiredTokenException") => (Denied, "the token is invalid or expired"),
        (_, "RequestTimeTooSkewed") => (Denied, "this machine's clock differs too much from the store's"),
        (_, "AuthorizationHeaderMalformed" | "PermanentRedirect" | "InvalidRegion") => (Unavailable, WRONG_REGION),
        (507, _) | (_, "QuotaExceeded" | "XMinioAdminBucketQuotaExceeded") => (Unavailable, "the store is full"),
        (401 | 403, _) => (Denied, "permission denied; check the credentials and their access policy"),
        // The competing request may fail too, so the object need not exist.
        (409, _) => (Unavailable, "the request conflicted with another one"),
        (429, _) | (_, "SlowDown") => (Unavailable, "the store is throttling requests"),
        (501, _) => (Unavailable, "the store does not support the request"),
        (200 | 500.., _) => (Unavailable, "the server failed"),
        (_, "") => return Failure::unavailable(format!("unexpected response (HTTP {status}); {NOT_S3}")),
        _ => (Unavailable, "the server rejected the request"),
    };
    Failure::new(kind, format!("{cause} (HTTP {status}{})", code.map(|code| format!(" {code}")).unwrap_or_default()))
}

/// Returns the error code in an XML body, if it looks like one.
fn error_code(body: &str) -> Option<&str> {
    let (code, _) = body.split_once("<Code>")?.1.split_once("</Code>")?;
    let is_word = matches!(code.as_bytes(), [b'A'..=b'Z', ..]) && code.bytes().all(|byte| byte.is_ascii_alphabetic());
    (is_word && code.len() < 40 && code.bytes().any(|byte| byte.is_ascii_lowercase())).then_some(code)
}
