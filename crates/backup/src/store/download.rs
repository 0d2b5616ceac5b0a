//! Streams an object, and resumes where it stopped if the connection breaks.

use std::io::{self, Read};

use bytes::{Buf, Bytes};
use futures_util::TryStreamExt;
use futures_util::stream::BoxStream;
use object_store::{GetOptions, GetRange, GetResult, GetResultPayload};

use super::{Client, failure::Failure};

/// `object_store` reads files in pieces of 8 KiB, each of which would cost several thread switches.
const FILE_READ_BYTES: u64 = 256 << 10;

pub(super) struct Download {
    client: Client,
    path: String,
    size: u64,
    e_tag: Option<String>,
    received: u64,
    buffer: Bytes,
    /// `None` after a failure.
    body: Option<Body>,
    /// The offset at which `body` started.
    requested: u64,
}

enum Body {
    File(std::fs::File),
    Stream(BoxStream<'static, object_store::Result<Bytes>>),
}

impl Download {
    pub(super) fn start(client: Client, path: &str) -> Result<Self, Failure> {
        let GetResult { payload, meta, .. } = get(&client, path, GetOptions::default())?;
        let (path, size, e_tag, body) = (path.to_owned(), meta.size, meta.e_tag, Some(payload.into()));
        Ok(Self { client, path, size, e_tag, received: 0, buffer: Bytes::new(), body, requested: 0 })
    }

    fn next(&mut self) -> Result<Bytes, Failure> {
        let body = match self.body.take() {
            Some(body) => body,
            None => {
                self.requested = self.received;
                let range = Some(GetRange::Offset(self.received));
                let options = GetOptions { range, if_match: self.e_tag.clone(), ..GetOptions::default() };
                let changed = |failure: Failure| failure.replace_exists("it was replaced during the download");
                get(&self.client, &self.path, options).map_err(changed)?.payload.into()
            }
        };
        let (data, body) = self.client.runtime.run(self.client.timeout, body.next())?;
        self.received += data.len() as u64;
        self.body = Some(body);
        Ok(data)
    }
}

impl Read for Download {
    fn read(&mut self, out: &mut [u8]) -> io::Result<usize> {
        while self.buffer.is_empty() && self.received < self.size {
            match self.next() {
                Ok(data) => self.buffer = data,
                // Only a request that made progress is retried, so the loop ends.
                Err(_) if self.received > self.requested && self.e_tag.is_some() => {}
                Err(failure) => return Err(io::Error::other(failure.of("read", &self.path))),
            }
        }
        let len = out.len().min(self.buffer.len());
        self.buffer.copy_to_slice(&mut out[..len]);
        Ok(len)
    }
}

impl Body {
    /// Returns more data. The caller expects some, so the end of the body is an error.
    async fn next(self) -> Result<(Bytes, Self), Failure> {
        let (data, body) = match self {
            Self::Stream(mut stream) => (stream.try_next().await?, Self::Stream(stream)),
            Self::File(file) => {
                let read = tokio::task::spawn_blocking(move || {
                    let mut data = Vec::with_capacity(FILE_READ_BYTES as usize);
                    let len = (&file).take(FILE_READ_BYTES).read_to_end(&mut data)?;
                    io::Result::Ok(((len > 0).then(|| data.into()), Self::File(file)))
                });
                read.await.map_err(io::Error::other)??
            }
        };
        Ok((data.ok_or_else(|| Failure::unavailable("the download ended early"))?, body))
    }
}

fn get(client: &Client, path: &str, options: GetOptions) -> Result<GetResult, Failure> {
    let (key, objects) = (client.begin(path)?, client.objects.clone());
    client.runtime.run(client.timeout, async move {
        let mut result = objects.get_opts(&key, options).await?;
        if let GetResultPayload::File(file, _) = &mut result.payload {
            io::Seek::seek(file, io::SeekFrom::Start(result.range.start))?;
        }
        Ok(result)
    })
}

impl From<GetResultPayload> for Body {
    fn from(payload: GetResultPayload) -> Self {
        match payload {
            GetResultPayload::File(file, _) => Self::File(file),
            GetResultPayload::Stream(stream) => Self::Stream(stream),
        }
    }
}
