//! Writes an export to stdout, a pipe or a file. A file appears under its name only when it is complete and durable.

use crate::transfer::{Ticker, line};
use cetera_args::exit::Exit;
use cetera_etcd::raw::Destination;
use cetera_proto::mvccpb::KeyValue;
use std::fs::File;
use std::io::{self, BufWriter, Write};
use std::os::fd::AsFd;
use std::path::{Path, PathBuf};
use tempfile::TempPath;

/// The size of a pipe's buffer on Linux.
const BUFFER_BYTES: usize = 64 << 10;

pub(super) struct Output {
    writer: BufWriter<File>,
    /// The temporary file, which is deleted on drop, and its final name.
    rename: Option<(TempPath, PathBuf)>,
    name: String,
    keys: u64,
    bytes: u64,
    ticker: Ticker,
}

impl Output {
    /// Opens `path`, or stdout if it is empty or `-`.
    pub(super) fn create(path: &Path) -> Result<Output, Exit> {
        let (name, opened) = if path == Path::new("") || path == Path::new("-") {
            ("standard output".to_owned(), io::stdout().as_fd().try_clone_to_owned().map(|fd| (fd.into(), None)))
        } else {
            (path.display().to_string(), open(path))
        };
        let (file, rename) = opened.map_err(|error| failed(&name, error))?;
        let writer = BufWriter::with_capacity(BUFFER_BYTES, file);
        Ok(Output { writer, rename, name, keys: 0, bytes: 0, ticker: Ticker::new() })
    }

    /// Writes one of `total` pairs.
    pub(super) fn write(&mut self, pair: &KeyValue, total: u64) -> Result<(), Exit> {
        let line = line::format(pair);
        self.writer.write_all(line.as_bytes()).map_err(|error| failed(&self.name, error))?;
        self.keys += 1;
        self.bytes += line.len() as u64;
        self.ticker.tick(|| format!("Exported {} of {total} keys", self.keys));
        Ok(())
    }

    /// Completes the output, and returns the number of keys and bytes.
    pub(super) fn finish(mut self) -> Result<(u64, u64), Exit> {
        let finished = self.writer.flush().and_then(|()| {
            let Some((temporary, path)) = self.rename else { return Ok(()) };
            self.writer.get_ref().sync_all()?;
            temporary.persist(&path)?;
            File::open(directory(&path))?.sync_all()
        });
        finished.map_err(|error| failed(&self.name, error))?;
        Ok((self.keys, self.bytes))
    }
}

fn open(path: &Path) -> io::Result<(File, Option<(TempPath, PathBuf)>)> {
    let Destination::File(path) = Destination::of(path) else { return Ok((Destination::open_stream(path)?, None)) };
    if path.is_dir() {
        return Err(io::ErrorKind::IsADirectory.into());
    }
    // The file has mode 0600, because values may be secrets.
    let temporary = tempfile::Builder::new().prefix("export-").suffix(".part").tempfile_in(directory(&path))?;
    let (file, temporary) = temporary.into_parts();
    Ok((file, Some((temporary, path))))
}

fn directory(path: &Path) -> &Path {
    path.parent().filter(|parent| *parent != Path::new("")).unwrap_or(Path::new("."))
}

fn failed(name: &str, error: io::Error) -> Exit {
    match error.kind() {
        io::ErrorKind::BrokenPipe => error.into(),
        _ => Exit::error(format!("cannot write to {name}: {error}")),
    }
}
