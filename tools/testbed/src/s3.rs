//! Serves one in-memory S3 bucket on loopback, with the behaviors of providers that tests cannot run.
//!
//! It checks no signatures and no checksums, and does not escape XML. The tests against SeaweedFS cover those.

use std::collections::BTreeMap;
use std::io::{self, BufRead, BufReader, Write};
use std::net::{TcpListener, TcpStream};
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::thread::spawn;
use std::time::Duration;

use percent_encoding::percent_decode_str;

/// A status and an error code.
pub type Refusal = (u16, &'static str);

/// How Google Cloud Storage refuses to replace or delete an object under a retention policy.
pub const GCS_RETENTION: Refusal = (403, "RetentionPolicyNotMet");
/// How Cloudflare R2 refuses to replace or delete an object under a bucket lock.
pub const R2_LOCK: Refusal = (409, "ObjectLockedByBucketPolicy");
/// How Backblaze B2 refuses a conditional write.
pub const NOT_IMPLEMENTED: Refusal = (501, "NotImplemented");
pub const ACCESS_DENIED: Refusal = (403, "AccessDenied");

#[derive(Clone, Debug, Default)]
pub struct Behavior {
    /// Requires a checksum with every upload, as Object Lock does.
    pub object_lock: bool,
    /// Refuses to replace or delete an object, before it evaluates any condition.
    pub write_once: Option<Refusal>,
    pub conditions: Conditions,
    /// Accepts the bucket only in the host name, as Alibaba OSS does.
    pub virtual_hosts_only: bool,
    /// Starts each listing with this many empty pages, as delete markers can. Each takes [`S3Double::MARKER_DELAY`].
    pub marker_pages: usize,
    /// Refuses every upload.
    pub broken: Option<Refusal>,
}

/// The treatment of `If-None-Match`.
#[derive(Clone, Copy, Debug, Default, Eq, PartialEq)]
pub enum Conditions {
    #[default]
    Supported,
    Rejected(Refusal),
    /// As under a bucket policy with `s3:if-none-match`.
    Required,
}

/// A running server. Its threads end with the process.
#[derive(Debug)]
pub struct S3Double {
    pub port: u16,
    state: Arc<Mutex<State>>,
}

#[derive(Debug, Default)]
struct State {
    behavior: Behavior,
    objects: BTreeMap<String, (Vec<u8>, jiff::Timestamp)>,
    /// The parts of the uploads in progress, by key and number.
    parts: BTreeMap<(String, usize), Vec<u8>>,
    requests: Vec<String>,
}

struct Request {
    method: String,
    path: String,
    query: BTreeMap<String, String>,
    headers: BTreeMap<String, String>,
    body: Vec<u8>,
}

impl S3Double {
    pub const BUCKET: &str = "backups";
    pub const CREDENTIALS: [(&str, &str); 2] = [("AWS_ACCESS_KEY_ID", "id"), ("AWS_SECRET_ACCESS_KEY", "secret")];
    pub const MARKER_DELAY: Duration = Duration::from_millis(50);

    /// Starts a server with an empty bucket.
    ///
    /// # Errors
    /// No port is available.
    pub fn start(behavior: Behavior) -> io::Result<Self> {
        let listener = TcpListener::bind("127.0.0.1:0")?;
        let state = Arc::new(Mutex::new(State { behavior, ..State::default() }));
        let server = Self { port: listener.local_addr()?.port(), state: state.clone() };
        spawn(move || {
            for stream in listener.incoming().map_while(Result::ok) {
                let state = state.clone();
                spawn(move || serve(&stream, &state));
            }
        });
        Ok(server)
    }

    /// Returns the backup URL of the prefix `prod`.
    pub fn url(&self) -> String {
        format!("s3://{}/prod?endpoint=http://127.0.0.1:{}", Self::BUCKET, self.port)
    }

    pub fn set(&self, behavior: Behavior) {
        lock(&self.state).behavior = behavior;
    }

    pub fn keys(&self) -> Vec<String> {
        lock(&self.state).objects.keys().cloned().collect()
    }

    /// Returns the requests since the last call, each as its method and its path or prefix. A listing is a `LIST`.
    pub fn take_requests(&self) -> Vec<String> {
        std::mem::take(&mut lock(&self.state).requests)
    }
}

fn lock(state: &Mutex<State>) -> MutexGuard<'_, State> {
    state.lock().unwrap_or_else(PoisonError::into_inner)
}

fn serve(mut stream: &TcpStream, state: &Mutex<State>) -> Option<()> {
    let mut input = BufReader::new(stream);
    loop {
        let request = Request::read(&mut input)?;
        let (status, body) = lock(state)
            .respond(request)
            .unwrap_or_else(|(status, code)| (status, format!("<Error><Code>{code}</Code></Error>").into()));
        if body.starts_with(b"<ListBucketResult><IsTruncated>true") {
            std::thread::sleep(S3Double::MARKER_DELAY);
        }
        let head = format!("HTTP/1.1 {status} X\r\nETag: \"1\"\r\nContent-Length: {}\r\n\r\n", body.len());
        stream.write_all(&[head.as_bytes(), &body].concat()).ok()?;
    }
}

impl Request {
    fn read(input: &mut impl BufRead) -> Option<Self> {
        let decode = |text: &str| percent_decode_str(text).decode_utf8_lossy().into_owned();
        let mut lines = input.by_ref().lines().map_while(Result::ok).take_while(|line| !line.is_empty());
        let first = lines.next()?;
        let (method, target) = first.rsplit_once(' ')?.0.split_once(' ')?;
        let (path, query) = target.split_once('?').unwrap_or((target, ""));
        let query = query.split('&').filter_map(|pair| pair.split_once('='));
        let query = query.map(|(name, value)| (name.to_owned(), decode(value))).collect();
        let header = |line: String| line.split_once(": ").map(|(name, value)| (name.to_lowercase(), value.to_owned()));
        let headers: BTreeMap<_, _> = lines.filter_map(header).collect();
        let mut body = vec![0; headers.get("content-length").map_or(Some(0), |len| len.parse().ok())?];
        input.read_exact(&mut body).ok()?;
        Some(Self { method: method.to_owned(), path: decode(path), query, headers, body })
    }

    fn parameter(&self, name: &str) -> &str {
        self.query.get(name).map_or("", String::as_str)
    }
}

impl State {
    fn respond(&mut self, request: Request) -> Result<(u16, Vec<u8>), Refusal> {
        self.requests.push(match request.query.get("prefix") {
            Some(prefix) => format!("LIST {prefix}"),
            None => format!("{} {}", request.method, request.path),
        });
        let path = &request.path[1..];
        let key = match self.behavior.virtual_hosts_only {
            true if request.headers["host"].starts_with(S3Double::BUCKET) => path,
            true => return Err((403, "SecondLevelDomainForbidden")),
            false => path.strip_prefix(S3Double::BUCKET).ok_or((404, "NoSuchBucket"))?.trim_start_matches('/'),
        };
        let (key, is_part) = (key.to_owned(), request.query.contains_key("uploadId"));
        if request.method == "PUT" {
            self.behavior.broken.map_or(Ok(()), Err)?;
            let is_checksum = |name: &String| name == "content-md5" || name.starts_with("x-amz-checksum-");
            if self.behavior.object_lock && !request.headers.keys().any(is_checksum) {
                return Err((400, "InvalidRequest"));
            }
        }
        let body = match (&*request.method, is_part) {
            ("GET", _) if key.is_empty() => self.list(&request),
            ("GET", _) => return Ok((200, self.objects.get(&key).ok_or((404, "NoSuchKey"))?.0.clone())),
            ("POST", false) => "<Result><UploadId>a+b</UploadId></Result>".to_owned(),
            ("PUT", true) => {
                let number = request.parameter("partNumber").parse().map_err(|_| (400, "InvalidArgument"))?;
                self.parts.insert((key, number), request.body);
                String::new()
            }
            ("PUT" | "POST", _) => {
                self.admit(&key, request.headers.contains_key("if-none-match"))?;
                let data = if is_part { self.take_parts(&key) } else { request.body };
                self.objects.insert(key, (data, jiff::Timestamp::now()));
                "<CompleteMultipartUploadResult><ETag>1</ETag></CompleteMultipartUploadResult>".to_owned()
            }
            ("DELETE", true) => {
                self.take_parts(&key);
                String::new()
            }
            ("DELETE", false) => {
                self.behavior.write_once.filter(|_| self.objects.contains_key(&key)).map_or(Ok(()), Err)?;
                self.objects.remove(&key);
                String::new()
            }
            _ => return Err((405, "MethodNotAllowed")),
        };
        Ok((200, body.into()))
    }

    fn admit(&self, key: &str, is_conditional: bool) -> Result<(), Refusal> {
        match (self.behavior.conditions, is_conditional, self.objects.contains_key(key), self.behavior.write_once) {
            (Conditions::Rejected(refusal), true, ..) => Err(refusal),
            (Conditions::Required, false, ..) => Err(ACCESS_DENIED),
            (_, _, true, Some(refusal)) => Err(refusal),
            (_, true, true, None) => Err((412, "PreconditionFailed")),
            _ => Ok(()),
        }
    }

    fn take_parts(&mut self, key: &str) -> Vec<u8> {
        let parts: Vec<_> = (1..).map_while(|number| self.parts.remove(&(key.to_owned(), number))).collect();
        parts.concat()
    }

    /// Returns all keys in one page. A token is the number of pages so far and the key to start after.
    fn list(&self, request: &Request) -> String {
        let token = request.parameter("continuation-token").split_once(':');
        let (pages, after) = token.unwrap_or(("0", request.parameter("start-after")));
        let pages = pages.parse().unwrap_or(0) + 1;
        let page = if pages <= self.behavior.marker_pages {
            format!("<IsTruncated>true</IsTruncated><NextContinuationToken>{pages}:{after}</NextContinuationToken>")
        } else {
            let is_listed = |key: &str| key.starts_with(request.parameter("prefix")) && key > after;
            let entries = self.objects.iter().filter(|(key, _)| is_listed(key)).map(|(key, (data, time))| {
                let size = data.len();
                format!("<Contents><Key>{key}</Key><Size>{size}</Size><LastModified>{time}</LastModified></Contents>")
            });
            format!("<IsTruncated>false</IsTruncated>{}", entries.collect::<String>())
        };
        format!("<ListBucketResult>{page}</ListBucketResult>")
    }
}
