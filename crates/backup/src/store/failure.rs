//! Turns errors into short messages with a remedy. A response can echo credentials, so only its status and its error
//! code are ever quoted.

use std::error::Error;
use std::{fmt, io};

use cetera_archive::store::StoreError;
use cetera_archive::store::StoreErrorKind::{self, Denied, Exists, NotFound, Unavailable};
use object_store::client::{HttpError, HttpErrorKind};

const WRONG_REGION: &str = "the bucket is in another region; set region= in the URL or AWS_REGION";
/// The mount comes first, because opening a bare mount point would send the backup to the local disk.
const OPEN_DIRECTORY: &str = "check that the file system is mounted; if it is, give the directory to this user, or to \
                              a common group with mode 2770";
const NOT_S3: &str = "check that the endpoint is an S3 API";

/// The cause of a failed call.
#[derive(Clone, Debug)]
pub(super) struct Failure {
    pub(super) kind: StoreErrorKind,
    pub(super) refusal: Option<Refusal>,
    /// Whether the store responded that it is overloaded or has an internal problem.
    pub(super) is_busy: bool,
    cause: String,
}

/// A complete message that passes through the HTTP or TLS library.
#[derive(Debug)]
pub(super) struct Described(pub(super) String);

impl Described {
    pub(super) fn certificate(refusal: &cetera_pki::Refusal) -> Self {
        let advice = match refusal {
            cetera_pki::Refusal::Authority(_) => "; for a private CA or a self-signed certificate, set AWS_CA_BUNDLE",
            _ => "",
        };
        let reason = refusal.to_string();
        Self(format!("TLS failed: {}{advice}", reason.trim_start_matches("failed to verify certificate: x509: ")))
    }
}

impl fmt::Display for Described {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(&self.0)
    }
}

impl Error for Described {}

/// The refusals that the S3 client works around.
#[derive(Copy, Clone, Debug, Eq, PartialEq)]
pub(super) enum Refusal {
    /// The store accepts a bucket only as part of the host name.
    PathStyle,
    /// The store does not implement `If-None-Match`.
    Unsupported,
    /// An access policy forbids the request.
    Policy,
    /// The object is under a retention period or a hold.
    Locked,
    /// The code says nothing specific. Some stores report a locked object like this.
    Other,
}

impl Failure {
    pub(super) fn new(kind: StoreErrorKind, cause: impl Into<String>) -> Self {
        Self { kind, refusal: None, is_busy: false, cause: cause.into() }
    }

    pub(super) fn unavailable(cause: impl Into<String>) -> Self {
        Self::new(Unavailable, cause)
    }

    pub(super) fn busy(self, is_busy: bool) -> Self {
        Self { is_busy, ..self }
    }

    pub(super) fn with_kind(self, kind: StoreErrorKind) -> Self {
        Self { kind, ..self }
    }

    /// Marks the failure of a preparatory request, whose status says nothing about the object.
    pub(super) fn unrelated(self) -> Self {
        Self::new(if self.kind == Denied { Denied } else { Unavailable }, self.cause).busy(self.is_busy)
    }

    pub(super) fn context(self, context: impl fmt::Display) -> Self {
        Self::new(self.kind, format!("{context}: {}", self.cause)).busy(self.is_busy)
    }

    /// Names the operation and the object.
    pub(super) fn of(self, operation: &str, path: &str) -> StoreError {
        let kind = match (self.kind, operation) {
            (NotFound, "read") | (Exists, "create" | "write") | (Denied, _) => self.kind,
            _ => Unavailable,
        };
        let message = cetera_formats::report_line(&format!("cannot {operation} {path}: {}", self.cause));
        StoreError { kind, message }
    }
}

impl From<io::Error> for Failure {
    fn from(error: io::Error) -> Self {
        match error.kind() {
            io::ErrorKind::PermissionDenied => Self::new(Denied, format!("permission denied; {OPEN_DIRECTORY}")),
            io::ErrorKind::StorageFull => Self::unavailable("the disk is full"),
            _ => Self::unavailable(error.to_string()),
        }
    }
}

impl From<HttpError> for Failure {
    fn from(error: HttpError) -> Self {
        describe_transport(&error)
    }
}

/// Describes a failure to get credentials.
impl From<object_store::Error> for Failure {
    fn from(error: object_store::Error) -> Self {
        if let Some(http) = chain(&error).find_map(|error| error.downcast_ref::<HttpError>()) {
            return describe_transport(http);
        }
        // The type that holds a response is private, so this reads its text.
        let innermost = innermost(&error);
        let response = innermost.strip_prefix("Server returned non-2xx status code: ").unwrap_or_default();
        match response.get(..3).and_then(|status| status.parse().ok()) {
            Some(status) => describe_response(status, response),
            None => Self::unavailable("the response is malformed"),
        }
    }
}

fn chain<'a>(error: &'a (dyn Error + 'static)) -> impl Iterator<Item = &'a (dyn Error + 'static)> {
    std::iter::successors(Some(error), |&error| {
        // The `source` methods of these two types skip the errors that they wrap.
        match (error.downcast_ref::<io::Error>(), error.downcast_ref()) {
            (Some(io), _) => io.get_ref().map(|inner| inner as &dyn Error),
            (_, Some(rustls::Error::Other(other))) => Some(&*other.0 as &dyn Error),
            _ => error.source(),
        }
    })
}

fn innermost(error: &(dyn Error + 'static)) -> String {
    chain(error).last().map(ToString::to_string).unwrap_or_default()
}

fn describe_transport(error: &HttpError) -> Failure {
    // This text comes from the operating system, or from the HTTP or TLS library.
    let detail = innermost(error);
    let has_io = |kind| chain(error).filter_map(|error| error.downcast_ref::<io::Error>()).any(|io| io.kind() == kind);
    Failure::unavailable(match (error.kind(), chain(error).find_map(|error| error.downcast_ref::<rustls::Error>())) {
        (HttpErrorKind::Timeout, _) => "timed out connecting to the endpoint".to_owned(),
        _ if chain(error).any(|error| error.is::<Described>()) => detail,
        (_, Some(rustls::Error::InvalidMessage(_))) => "TLS failed; if the endpoint has no TLS, use http://".to_owned(),
        (_, Some(_)) => format!("TLS failed: {detail}"),
        (HttpErrorKind::Connect, _) if has_io(io::ErrorKind::UnexpectedEof) => format!("TLS failed: {detail}"),
        _ if has_io(io::ErrorKind::ConnectionRefused) => {
            "connection refused by the endpoint; check its host and port, and that the store is running".to_owned()
        }
        (HttpErrorKind::Connect, _) => format!("cannot connect to the endpoint: {detail}"),
        _ => format!("the connection failed: {detail}"),
    })
}

pub(super) fn unexpected() -> Failure {
    Failure::unavailable(format!("unexpected response; {NOT_S3}"))
}

pub(super) fn describe_response(status: u16, body: &str) -> Failure {
    let code = error_code(body);
    let mentions = |word: &str| body.to_ascii_lowercase().contains(word);
    let mut refusal = None;
    let mut refused = |reason, kind, cause| {
        refusal = Some(reason);
        (kind, cause)
    };
    let (kind, cause) = match (status, code.unwrap_or_default()) {
        (404, "NoSuchKey") => return Failure::new(NotFound, "it does not exist"),
        (304 | 412, _) => return Failure::new(Exists, "it already exists"),
        (_, "NoSuchBucket") => (Unavailable, "the bucket does not exist"),
        (_, "NoSuchUpload") => (Unavailable, "the upload was cancelled; check the bucket's lifecycle rules"),
        (_, "InvalidAccessKeyId") => (Denied, "the access key ID is unknown; check AWS_ACCESS_KEY_ID"),
        (_, "SignatureDoesNotMatch") => (Denied, "the secret key is wrong; check AWS_SECRET_ACCESS_KEY"),
        (_, "ExpiredToken" | "InvalidToken" | "InvalidTokenId" | "TokenRefreshRequired") => {
            (Denied, "the session token is invalid or expired; check AWS_SESSION_TOKEN")
        }
        (_, "InvalidIdentityToken" | "ExpiredTokenException") => (Denied, "the token is invalid or expired"),
        (_, "RequestTimeTooSkewed") => (Denied, "this machine's clock differs too much from the store's"),
        (_, "AuthorizationHeaderMalformed" | "PermanentRedirect" | "InvalidRegion")
        | (_, "IllegalLocationConstraintException")
        | (301, "") => (Unavailable, WRONG_REGION),
        (300..400, _) => (Unavailable, "the endpoint redirects elsewhere; check the endpoint and the region"),
        (_, "SecondLevelDomainForbidden" | "PathStyleDomainForbidden" | "PathStyleRequestNotAllowed")
        | (_, "VirtualHostDomainRequired" | "InvalidPathAccess") => {
            refused(Refusal::PathStyle, Unavailable, "the store needs a host name as endpoint and addressing=virtual")
        }
        (_, code) if code.to_ascii_lowercase().contains("kms") => {
            (Unavailable, "the bucket's KMS key is unusable; check its state and its key policy")
        }
        (403, _) if mentions("perform: kms:") => {
            (Denied, "permission denied for the bucket's KMS key; allow kms:GenerateDataKey and kms:Decrypt")
        }
        (_, "InvalidObjectState") => {
            (Unavailable, "the object is in an archival storage class; thaw it, and check the lifecycle rules")
        }
        (_, "RetentionPolicyNotMet" | "ObjectUnderActiveHold" | "ObjectLockedByBucketPolicy" | "FileImmutable") => {
            refused(Refusal::Locked, Denied, "the object is locked")
        }
        (507, _) | (_, "QuotaExceeded" | "XMinioAdminBucketQuotaExceeded") => (Unavailable, "the store is full"),
        (403, _) if mentions("cap exceeded") => (Unavailable, "the account has reached a usage cap; raise it"),
        (_, "AllAccessDisabled" | "AccountProblem" | "UserSuspended") => (Denied, "the account is disabled"),
        (401 | 403, _) => {
            refused(Refusal::Policy, Denied, "permission denied; check the credentials and their access policy")
        }
        (_, "BadDigest" | "XAmzContentSHA256Mismatch" | "IncompleteBody") => {
            (Unavailable, "the data was damaged in transit")
        }
        // The competing request may fail too, so the object need not exist.
        (409, "ConditionalRequestConflict" | "OperationAborted") => {
            (Unavailable, "the request conflicted with another one")
        }
        (408, _) | (_, "RequestTimeout") => (Unavailable, "the store timed out waiting for the request"),
        (429, _) | (_, "SlowDown") => (Unavailable, "the store is throttling requests"),
        (501, _) | (_, "NotImplemented" | "UnsupportedHeader") => {
            refused(Refusal::Unsupported, Unavailable, "the store does not support the request")
        }
        (400, _) if mentions("if-none-match") && (mentions("unsupported") || mentions("not supported")) => {
            refused(Refusal::Unsupported, Unavailable, "the store does not support conditional writes")
        }
        (200 | 500.., _) => (Unavailable, "the server failed"),
        (..300 | 404, "") => return Failure::unavailable(format!("unexpected response (HTTP {status}); {NOT_S3}")),
        _ => refused(Refusal::Other, Unavailable, "the server rejected the request"),
    };
    let code = code.map(|code| format!(" {code}")).unwrap_or_default();
    Failure { kind, refusal, is_busy: false, cause: format!("{cause} (HTTP {status}{code})") }
}

/// Returns the error code in an XML body, if it looks like one, as `KMS.DisabledException` does and a key does not.
fn error_code(body: &str) -> Option<&str> {
    let (code, _) = body.split_once("<Code>")?.1.split_once("</Code>")?;
    let has = |class: fn(&u8) -> bool| code.as_bytes().iter().any(class);
    let is_word = !has(|byte| !byte.is_ascii_alphanumeric() && !b".:_".contains(byte)) && has(u8::is_ascii_lowercase);
    (is_word && code.len() < if has(u8::is_ascii_digit) { 32 } else { 64 }).then_some(code)
}
