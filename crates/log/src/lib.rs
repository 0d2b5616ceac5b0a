//! Writes the server log in the format of etcd's logger (zap), so that existing log processors keep working.
//!
//! This crate is internal to Cetera; see `docs/reference/stability.md`.
//!
//! Each line goes to each output in a single write. Logging never fails: a line that an output rejects is lost. It
//! takes a global lock, so keep it off hot paths. The calling thread waits for the outputs, unless the process has
//! called [`write_in_background`].
//!
//! Invariant: no stored value or password appears in a log. Callers must not pass them; [`write()`] redacts only
//! private keys and the passwords that [`redact`] recognizes.

#![forbid(unsafe_code)]

mod queue;
mod record;
mod rotation;
pub mod tool;

use std::fmt::Write as _;
use std::fs::{File, OpenOptions};
use std::io::{self, Write as _};
use std::path::Path;
use std::sync::{LazyLock, Mutex, MutexGuard, OnceLock, PoisonError};
use std::time::Duration;

use cetera_formats::{JsonStyle, escape_json, format_duration, redact, write_json_string};
use jiff::tz::{Offset, TimeZone};
use jiff::{Timestamp, ZonedDateTime};

use self::queue::{Entry, Queue};
pub use self::record::Record;
pub use self::rotation::{RotatingFile, Rotation};

/// The size of the lines that may wait for the writer thread.
const QUEUE_BYTES_MAX: usize = 1 << 20;
/// How long a blocked output may delay the exit of the process.
const FLUSH_TIMEOUT: Duration = Duration::from_secs(5);

#[derive(Copy, Clone, Debug, Eq, Ord, PartialEq, PartialOrd)]
pub enum Level {
    Debug,
    Info,
    Warn,
    Error,
    Fatal,
}

impl Level {
    /// Parses a `--log-level` value. `dpanic` and `panic` are treated as `fatal`.
    pub fn parse(text: &str) -> Option<Level> {
        Some(match text {
            "debug" => Level::Debug,
            "info" => Level::Info,
            "warn" => Level::Warn,
            "error" => Level::Error,
            "dpanic" | "panic" | "fatal" => Level::Fatal,
            _ => return None,
        })
    }

    fn name(self) -> &'static str {
        match self {
            Level::Debug => "debug",
            Level::Info => "info",
            Level::Warn => "warn",
            Level::Error => "error",
            Level::Fatal => "fatal",
        }
    }
}

#[derive(Copy, Clone, Debug, Eq, PartialEq)]
pub enum Format {
    Json,
    /// Tab-separated: time, level, caller, message, fields as JSON.
    Console,
    /// Human-readable: time of day, level, message and fields.
    Terminal,
}

enum Output {
    /// Stderr, for lack of a configuration.
    Fallback,
    Stderr,
    Stdout,
    File(LogFile),
    Other(Box<dyn FnMut(&str) + Send>),
}

pub enum LogFile {
    Growing(File),
    Rotating(RotatingFile),
}

impl LogFile {
    /// Opens `path` for appending, and creates it if necessary.
    pub fn open(path: &Path, rotation: Option<&Rotation>) -> io::Result<LogFile> {
        match rotation {
            Some(rotation) => RotatingFile::open(path, rotation.clone()).map(LogFile::Rotating),
            None => OpenOptions::new().create(true).append(true).open(path).map(LogFile::Growing),
        }
    }

    /// Works like [`LogFile::open`], but keeps the file and its backups from users outside their group. Only the owner
    /// can read a new file.
    pub fn open_private(path: &Path, rotation: Option<&Rotation>) -> io::Result<LogFile> {
        if rotation.is_some() {
            path.parent().map_or(Ok(()), std::fs::create_dir_all)?;
        }
        // The handle stays open, so that the reader of a pipe does not see it end.
        let _created = rotation::open_private(path)?;
        // Rotation must replace a link's target, and not the link. A link to a pipe may have no canonical path.
        let path = &*std::fs::canonicalize(path).ok().filter(|it| it.is_file()).unwrap_or_else(|| path.to_owned());
        let backups = rotation::list_backups(path).unwrap_or_default();
        for file in backups.iter().map(|backup| &**backup).chain([path]) {
            if let Err(error) = rotation::exclude_others(file) {
                warning!("cannot make a log private", "path" = Shown(file.display()), "error" = Shown(error));
            }
        }
        LogFile::open(path, rotation)
    }

    /// Appends `text`, rotating the file first if necessary.
    pub fn write(&mut self, text: &str) -> io::Result<()> {
        match self {
            LogFile::Growing(file) => file.write_all(text.as_bytes()),
            LogFile::Rotating(file) => file.write(text),
        }
    }
}

struct Logger {
    level: Level,
    format: Format,
    outputs: Vec<Output>,
    /// Messages that start with one of these are written at any level.
    exempt: &'static [&'static str],
    /// Whether lines go to [`QUEUE`]. The writer thread then owns the outputs.
    is_queued: bool,
    /// Looked up once, because the lookup reads files.
    zone: TimeZone,
}

impl Logger {
    fn new(level: Level, format: Format, outputs: Vec<Output>) -> Logger {
        Logger { level, format, outputs, exempt: &[], is_queued: false, zone: TimeZone::system() }
    }
}

static LOGGER: LazyLock<Mutex<Logger>> =
    LazyLock::new(|| Mutex::new(Logger::new(Level::Info, Format::Json, vec![Output::Fallback])));
static QUEUE: Queue = Queue::new(QUEUE_BYTES_MAX);
static FORWARD: OnceLock<fn(&Record<'_>)> = OnceLock::new();

fn logger() -> MutexGuard<'static, Logger> {
    LOGGER.lock().unwrap_or_else(PoisonError::into_inner)
}

/// Configures the global logger. Until then, it writes JSON to stderr at the info level.
///
/// An output is `default`, `stderr`, `stdout`, `systemd/journal` (stderr, which the journal collects) or a file to
/// append to.
pub fn configure(level: Level, format: Format, outputs: &[String], rotation: Option<&Rotation>) -> io::Result<()> {
    let mut opened = Vec::new();
    for output in outputs {
        opened.push(match output.as_str() {
            "stdout" => Output::Stdout,
            stream if !is_file(stream) => Output::Stderr,
            path => {
                let opened = LogFile::open(path.as_ref(), rotation).map(Output::File);
                opened.map_err(|error| io::Error::new(error.kind(), format!("open {path}: {error}")))?
            }
        });
    }
    *logger() = Logger::new(level, format, opened);
    Ok(())
}

/// Returns whether an item of `--log-outputs` is a path.
pub fn is_file(output: &str) -> bool {
    !matches!(output, "default" | "stderr" | "stdout" | "systemd/journal")
}

/// Exempts the messages that start with one of `prefixes` from the level, until the logger is configured again.
pub fn exempt_from_level(prefixes: &'static [&'static str]) {
    logger().exempt = prefixes;
}

/// Replaces all outputs with the callback `write`.
pub fn hand_to(level: Level, format: Format, write: impl FnMut(&str) + Send + 'static) {
    let outputs = vec![Output::Other(Box::new(write))];
    *logger() = Logger::new(level, format, outputs);
}

/// Passes every line to `forward`, at any level and without holding a lock. Configured outputs still receive their
/// lines, but an unconfigured logger stops writing to stderr. Only the first call has an effect.
pub fn forward_to(forward: fn(&Record<'_>)) {
    FORWARD.get_or_init(|| forward);
    logger().outputs.retain(|output| !matches!(output, Output::Fallback));
}

/// Moves the outputs to a writer thread, so that a hung disk or a full pipe blocks no thread that logs. While the queue
/// is full, lines are dropped, and a warning later takes their place.
///
/// Call this once, after [`configure`], and call [`flush`] before the process exits. A panic flushes the queue itself.
pub fn write_in_background() -> io::Result<()> {
    let run = || {
        let (format, zone, mut outputs) = {
            let mut logger = logger();
            (logger.format, logger.zone.clone(), std::mem::take(&mut logger.outputs))
        };
        loop {
            QUEUE.drain(|entry| match entry {
                Entry::Line(text) => write_to(&mut outputs, &text),
                Entry::Dropped(lines) => {
                    let message = "dropped log lines because a log output was blocked or too slow";
                    let now = Timestamp::now().to_zoned_datetime(zone.clone());
                    let text =
                        render(format, Level::Warn, &now, file!(), core::line!(), message, &[("dropped", &lines)]);
                    write_to(&mut outputs, &text);
                }
            });
        }
    };
    // The lock keeps the thread from taking the outputs before lines go to the queue.
    let mut logger = logger();
    std::thread::Builder::new().name("server-log".into()).spawn::<_, ()>(run)?;
    logger.is_queued = true;
    let report = std::panic::take_hook();
    std::panic::set_hook(Box::new(move |panic| {
        flush();
        report(panic);
    }));
    Ok(())
}

/// Waits until the lines logged so far are written. Gives up after a few seconds if an output is blocked.
pub fn flush() {
    QUEUE.flush(FLUSH_TIMEOUT);
}

/// Returns the number of lines that were dropped because the queue was full.
pub fn dropped_lines() -> u64 {
    QUEUE.dropped()
}

/// Writes one line, with private keys and passwords redacted. Most callers use a macro such as [`info!`].
pub fn write(level: Level, file: &str, line: u32, message: &str, fields: &[(&str, &dyn Field)]) {
    if let Some(forward) = FORWARD.get() {
        forward(&Record { level, file, line, message, fields });
    }
    let mut logger = logger();
    let has_output = logger.is_queued || !logger.outputs.is_empty();
    if !has_output || level < logger.level && !logger.exempt.iter().any(|prefix| message.starts_with(prefix)) {
        return;
    }
    let now = Timestamp::now().to_zoned_datetime(logger.zone.clone());
    let text = render(logger.format, level, &now, file, line, message, fields);
    let text = redact(&text);
    if logger.is_queued {
        QUEUE.push(&text, level);
    } else {
        write_to(&mut logger.outputs, &text);
    }
}

fn write_to(outputs: &mut [Output], text: &str) {
    for output in outputs {
        let _ = match output {
            Output::Fallback | Output::Stderr => io::stderr().write_all(text.as_bytes()),
            Output::Stdout => io::stdout().write_all(text.as_bytes()),
            Output::File(file) => file.write(text),
            Output::Other(write) => {
                write(text);
                Ok(())
            }
        };
    }
}

fn render(
    format: Format,
    level: Level,
    now: &ZonedDateTime,
    file: &str,
    line: u32,
    message: &str,
    fields: &[(&str, &dyn Field)],
) -> String {
    let mut out = String::with_capacity(160);
    match format {
        Format::Json => {
            out.push_str("{\"level\":\"");
            out.push_str(level.name());
            out.push_str("\",\"ts\":\"");
            timestamp(now, &mut out);
            let _ = write!(out, "\",\"caller\":\"{}:{line}\",\"msg\":", short(file));
            quote(message, &mut out);
            for (name, value) in fields {
                out.push(',');
                quote(name, &mut out);
                out.push(':');
                value.render(&mut out);
            }
            out.push_str("}\n");
        }
        Format::Console => {
            timestamp(now, &mut out);
            let message = cetera_formats::message(message);
            let _ = write!(out, "\t{}\t{}:{line}\t{message}", level.name(), short(file));
            for (at, (name, value)) in fields.iter().enumerate() {
                out.push_str(if at == 0 { "\t{" } else { ", " });
                quote(name, &mut out);
                out.push_str(": ");
                value.render(&mut out);
            }
            if !fields.is_empty() {
                out.push('}');
            }
            out.push('\n');
        }
        Format::Terminal => {
            let message = cetera_formats::message(message);
            let _ = write!(out, "{} {}: {message}", now.strftime("%H:%M:%S"), level.name());
            for (at, (name, value)) in fields.iter().enumerate() {
                let _ = write!(out, "{}{name} ", if at == 0 { " (" } else { ", " });
                value.render(&mut out);
            }
            out.push_str(if fields.is_empty() { "\n" } else { ")\n" });
        }
    }
    out
}

/// Returns the last two path components other than `src`, like zap's short caller: `server/front.rs`.
fn short(file: &str) -> String {
    let parts: Vec<&str> = file.split('/').filter(|part| *part != "src").collect();
    parts[parts.len().saturating_sub(2)..].join("/")
}

/// Formats a time in UTC as Go's JSON encoder does.
pub fn rfc3339(since_epoch: Duration) -> String {
    let since_epoch = since_epoch.try_into().unwrap_or_default();
    Timestamp::from_duration(since_epoch).unwrap_or_default().to_string()
}

/// Appends the time as `2006-01-02T15:04:05.000000Z0700` (`logutil.DefaultZapLoggerConfig`).
fn timestamp(now: &ZonedDateTime, out: &mut String) {
    let offset = if now.offset() == Offset::UTC { "Z" } else { "%z" };
    let _ = write!(out, "{}", now.strftime(&format!("%Y-%m-%dT%H:%M:%S%.6f{offset}")));
}

pub trait Field {
    fn render(&self, out: &mut String);
}

/// Appends a JSON string in which every control character is escaped.
pub fn quote(text: &str, out: &mut String) {
    write_json_string(text, JsonStyle::Zap, |piece| out.push_str(&escape_json(piece)));
}

impl Field for str {
    fn render(&self, out: &mut String) {
        quote(self, out);
    }
}

impl Field for String {
    fn render(&self, out: &mut String) {
        quote(self, out);
    }
}

impl<T: Field + ?Sized> Field for &T {
    fn render(&self, out: &mut String) {
        (**self).render(out);
    }
}

impl<T: Field> Field for [T] {
    fn render(&self, out: &mut String) {
        out.push('[');
        for (at, item) in self.iter().enumerate() {
            if at > 0 {
                out.push(',');
            }
            item.render(out);
        }
        out.push(']');
    }
}

impl<T: Field> Field for Vec<T> {
    fn render(&self, out: &mut String) {
        self.as_slice().render(out);
    }
}

impl Field for Duration {
    fn render(&self, out: &mut String) {
        quote(&format_duration(*self), out);
    }
}

/// Logs any `Display` value as a string.
pub struct Shown<T>(pub T);

impl<T: std::fmt::Display> Field for Shown<T> {
    fn render(&self, out: &mut String) {
        quote(&self.0.to_string(), out);
    }
}

/// Logs a member or cluster ID as etcd does: lowercase hex without padding (ID-4).
pub struct Hex(pub u64);

impl Field for Hex {
    fn render(&self, out: &mut String) {
        let _ = write!(out, "\"{:x}\"", self.0);
    }
}

macro_rules! plain_fields {
    ($($kind:ty),*) => {$(
        impl Field for $kind {
            fn render(&self, out: &mut String) {
                let _ = write!(out, "{self}");
            }
        }
    )*};
}

plain_fields!(bool, u16, u32, u64, usize, i32, i64);

/// Logs a message and `"name" = value` fields at the given [`Level`].
#[macro_export]
macro_rules! line {
    ($level:ident, $message:expr $(, $name:literal = $value:expr)* $(,)?) => {
        $crate::write(
            $crate::Level::$level,
            file!(),
            ::core::line!(),
            $message,
            &[$(($name, &$value as &dyn $crate::Field)),*],
        )
    };
}

/// Logs a message and `"name" = value` fields at [`Level::Debug`].
#[macro_export]
macro_rules! debug { ($($rest:tt)*) => { $crate::line!(Debug, $($rest)*) }; }

/// Logs a message and `"name" = value` fields at [`Level::Info`].
#[macro_export]
macro_rules! info { ($($rest:tt)*) => { $crate::line!(Info, $($rest)*) }; }

/// Logs a message and `"name" = value` fields at [`Level::Warn`].
#[macro_export]
macro_rules! warning { ($($rest:tt)*) => { $crate::line!(Warn, $($rest)*) }; }

/// Logs a message and `"name" = value` fields at [`Level::Error`].
#[macro_export]
macro_rules! error { ($($rest:tt)*) => { $crate::line!(Error, $($rest)*) }; }

/// Logs a message and `"name" = value` fields at [`Level::Fatal`].
#[macro_export]
macro_rules! fatal { ($($rest:tt)*) => { $crate::line!(Fatal, $($rest)*) }; }

#[cfg(test)]
mod tests {
    use super::*;

    fn at(micros: i64, zone: TimeZone) -> ZonedDateTime {
        Timestamp::from_microsecond(micros).expect("a moment").to_zoned_datetime(zone)
    }

    #[test]
    fn timestamps_match_zap() {
        let text = |now: &ZonedDateTime| {
            let mut out = String::new();
            timestamp(now, &mut out);
            out
        };
        assert_eq!(text(&at(1_795_410_361_993_640, TimeZone::UTC)), "2026-11-23T05:06:01.993640Z");
        let offset = TimeZone::fixed(Offset::from_seconds(5 * 3_600 + 1_800).expect("an offset"));
        assert_eq!(text(&at(1_795_410_361_000_000, offset)), "2026-11-23T10:36:01.000000+0530");
        assert_eq!(rfc3339(Duration::from_millis(1_795_410_361_500)), "2026-11-23T05:06:01.5Z");
    }

    #[test]
    fn users_text_stays_text_in_every_format() {
        let text = "\x1b[2J\u{9b}\n\u{202e}";
        for format in [Format::Json, Format::Console, Format::Terminal] {
            let line = render(format, Level::Warn, &at(0, TimeZone::UTC), "a.rs", 1, text, &[("k", &text)]);
            assert!(!line.trim_end().contains(|c| text.contains(c) && cetera_formats::is_control(c)), "{line:?}");
        }
    }

    #[test]
    fn a_line_is_one_json_object() {
        let urls = vec!["http://a".to_string()];
        let line = render(
            Format::Json,
            Level::Info,
            &at(1_000_000, TimeZone::UTC),
            "crates/server/src/front/http2.rs",
            7,
            "say \"hi\"\n",
            &[("n", &3u64), ("urls", &urls), ("id", &Hex(255)), ("took", &Duration::from_millis(100)), ("up", &true)],
        );
        assert_eq!(
            line,
            "{\"level\":\"info\",\"ts\":\"1970-01-01T00:00:01.000000Z\",\"caller\":\"front/http2.rs:7\",\"msg\":\"say \\\"hi\\\"\\n\",\
             \"n\":3,\"urls\":[\"http://a\"],\"id\":\"ff\",\"took\":\"100ms\",\"up\":true}\n"
        );
        let line = render(Format::Console, Level::Warn, &at(0, TimeZone::UTC), "src/a.rs", 1, "m", &[("k", &"v")]);
        assert_eq!(line, "1970-01-01T00:00:00.000000Z\twarn\ta.rs:1\tm\t{\"k\": \"v\"}\n");
        let line = render(
            Format::Terminal,
            Level::Warn,
            &at(0, TimeZone::UTC),
            "src/a.rs",
            1,
            "m",
            &[("k", &"v"), ("n", &1u64)],
        );
        assert_eq!(line, "00:00:00 warn: m (k \"v\", n 1)\n");
    }
}
