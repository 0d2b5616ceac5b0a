//! Runs SeaweedFS on loopback as an S3 server for tests.

use std::fs::File;
use std::io::{self, Read, Write};
use std::net::TcpStream;
use std::os::unix::process::CommandExt;
use std::path::Path;
use std::process::{Command, Stdio};
use std::time::{Duration, Instant};

use crate::process::{Guarded, done, free_port};

/// It starts in about three seconds on an idle machine.
const START_TIMEOUT: Duration = Duration::from_secs(90);

/// A running S3 server with one bucket. It is killed when it is dropped, or when the thread that started it ends.
#[derive(Debug)]
pub struct SeaweedFs {
    process: Guarded,
    port: u16,
}

impl SeaweedFs {
    pub const BUCKET: &str = "backups";
    pub const KEY_ID: &str = "AKIACETERATESTKEY";
    pub const SECRET: &str = "cetera/test+secret";
    /// The environment variables that give a client full access.
    pub const CREDENTIALS: [(&str, &str); 2] =
        [("AWS_ACCESS_KEY_ID", Self::KEY_ID), ("AWS_SECRET_ACCESS_KEY", Self::SECRET)];
    /// A key that may only read and list. It has the same secret.
    pub const READER_KEY_ID: &str = "AKIACETERATESTREADER";

    /// Starts the binary named by the `SEAWEEDFS` variable with its data in `dir`, and waits until it accepts writes.
    ///
    /// # Errors
    /// The variable is not set, or the server does not become ready.
    pub fn start(dir: &Path) -> io::Result<Self> {
        let program = std::env::var_os("SEAWEEDFS")
            .ok_or_else(|| io::Error::other("this test needs SeaweedFS: set SEAWEEDFS=$(scripts/seaweedfs)"))?;
        std::fs::create_dir_all(dir)?;
        let identity = |key: &str, actions: &str| {
            let credentials = format!(r#"{{"accessKey":"{key}","secretKey":"{}"}}"#, Self::SECRET);
            format!(r#"{{"name":"{key}","credentials":[{credentials}],"actions":[{actions}]}}"#)
        };
        let identities = [identity(Self::KEY_ID, r#""Admin""#), identity(Self::READER_KEY_ID, r#""Read","List""#)];
        std::fs::write(dir.join("identities.json"), format!(r#"{{"identities":[{}]}}"#, identities.join(",")))?;

        let mut command = Command::new(program);
        command.args(["-logtostderr", "server", "-dir=.", "-ip=127.0.0.1", "-ip.bind=127.0.0.1"]);
        command.args(["-master.peers=none", "-master.telemetry=false", "-master.volumeSizeLimitMB=64"]);
        command.args(["-volume.max=64", "-volume.minFreeSpace=0", "-filer.localSocket=filer.sock"]);
        command.args(["-s3", "-s3.config=identities.json", "-s3.port.iceberg=0", "-s3.localSocket=s3.sock"]);
        let [master, volume, filer, port] = [free_port()?, free_port()?, free_port()?, free_port()?];
        for (service, port) in [("master", master), ("volume", volume), ("filer", filer), ("s3", port)] {
            // The default gRPC port is 10,000 higher, and may be in use.
            command.arg(format!("-{service}.port={port}")).arg(format!("-{service}.port.grpc={}", free_port()?));
        }
        // It would read credentials and settings from the environment and the home directory.
        command.env_clear().env("HOME", dir).current_dir(dir);
        let log = File::create(dir.join("log"))?;
        command.stdin(Stdio::null()).stdout(log.try_clone()?).stderr(log);
        // SAFETY: prctl with these arguments changes only the new process and is async-signal-safe.
        unsafe { command.pre_exec(|| done(libc::prctl(libc::PR_SET_PDEATHSIG, libc::SIGKILL))) };

        let (mut server, started) = (Self { process: Guarded(command.spawn()?), port }, Instant::now());
        // Storing a file through the filer creates the bucket, and succeeds only once a volume is writable.
        let probe = format!("/buckets/{}/.ready", Self::BUCKET);
        while !(status(port, "GET", "/", "") == Some(403) && status(filer, "PUT", &probe, "ready") == Some(201)) {
            if server.process.try_wait()?.is_some() || started.elapsed() > START_TIMEOUT {
                let log = std::fs::read_to_string(dir.join("log"))?;
                return Err(io::Error::other(format!("SeaweedFS did not start:\n{log}")));
            }
            std::thread::sleep(Duration::from_millis(50));
        }
        Ok(server)
    }

    /// Returns the address of the S3 API, as `host:port`.
    pub fn address(&self) -> String {
        format!("127.0.0.1:{}", self.port)
    }

    /// Returns the backup URL of a prefix in the bucket.
    pub fn url(&self, prefix: &str) -> String {
        format!("s3://{}/{prefix}?endpoint=http://{}", Self::BUCKET, self.address())
    }
}

/// Sends an unsigned HTTP request and returns the status of the response.
fn status(port: u16, method: &str, path: &str, body: &str) -> Option<u16> {
    let mut stream = TcpStream::connect(("127.0.0.1", port)).ok()?;
    stream.set_read_timeout(Some(START_TIMEOUT)).ok()?;
    let headers = format!("Host: 127.0.0.1:{port}\r\nContent-Length: {}\r\n", body.len());
    stream.write_all(format!("{method} {path} HTTP/1.0\r\n{headers}\r\n{body}").as_bytes()).ok()?;
    let mut response = String::new();
    stream.read_to_string(&mut response).ok()?;
    response.split(' ').nth(1)?.parse().ok()
}
