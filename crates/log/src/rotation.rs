//! A log file that begins anew when it is full (`--enable-log-rotation`).
//!
//! Full files are named as etcd's (lumberjack's) are: `etcd.log` becomes `etcd-2026-11-23T05-06-01.993.log`, and with
//! `compress` `etcd-2026-11-23T05-06-01.993.log.gz`. Names, limits and defaults are the same, so that what collects or
//! removes such files goes on doing so.

use std::fs::{self, File, OpenOptions};
use std::io::{self, Write as _};
use std::path::{Path, PathBuf};
use std::time::{Duration, SystemTime};

use flate2::Compression;
use flate2::write::GzEncoder;
use jiff::ZonedDateTime;
use jiff::tz::TimeZone;

/// Size at which a file is full if none is given.
const MIB_DEFAULT: u64 = 100;
/// When a file was full, in its name.
const MOMENT: &str = "%Y-%m-%dT%H-%M-%S%.3f";
/// What `2026-11-23T05-06-01.993` is long.
const MOMENT_BYTES: usize = 23;
const DAY: Duration = Duration::from_secs(24 * 60 * 60);

/// `--log-rotation-config-json`.
#[derive(Clone, Debug, Eq, PartialEq)]
pub struct Rotation {
    max_bytes: u64,
    /// Older files go; zero keeps them.
    max_age: Duration,
    /// More files go, the oldest first; 0 keeps them.
    backups: usize,
    /// Names have the local time, not UTC.
    local_time: bool,
    compress: bool,
}

impl Rotation {
    /// Reads the flag.
    ///
    /// # Errors
    /// It is no JSON, or a value has another type, in etcd's words.
    pub fn parse(json: &str) -> Result<Rotation, String> {
        let read: serde_json::Value =
            serde_json::from_str(json).map_err(|error| format!("improperly formatted log rotation config: {error}"))?;
        let invalid = |key: &str, wanted: &str| format!("invalid log rotation config: {key} is not {wanted}");
        let number = |key: &str| match read.get(key) {
            None => Ok(0),
            Some(value) => value.as_u64().ok_or_else(|| invalid(key, "a number")),
        };
        let flag = |key: &str| match read.get(key) {
            None => Ok(false),
            Some(value) => value.as_bool().ok_or_else(|| invalid(key, "true or false")),
        };
        let mib = match number("maxsize")? {
            0 => MIB_DEFAULT,
            mib => mib,
        };
        Ok(Rotation {
            max_bytes: mib.saturating_mul(1 << 20),
            max_age: DAY.saturating_mul(u32::try_from(number("maxage")?).unwrap_or(u32::MAX)),
            backups: usize::try_from(number("maxbackups")?).unwrap_or(usize::MAX),
            local_time: flag("localtime")?,
            compress: flag("compress")?,
        })
    }
}

/// The file that is written now.
pub struct RotatingFile {
    path: PathBuf,
    file: File,
    bytes: u64,
    rotation: Rotation,
}

impl RotatingFile {
    /// Goes on with the file, or makes it.
    pub(super) fn open(path: &Path, rotation: Rotation) -> io::Result<RotatingFile> {
        let file = OpenOptions::new().create(true).append(true).open(path)?;
        let bytes = file.metadata()?.len();
        Ok(RotatingFile { path: path.to_owned(), file, bytes, rotation })
    }

    pub(super) fn write(&mut self, line: &str) -> io::Result<()> {
        if self.bytes > 0 && self.bytes + line.len() as u64 > self.rotation.max_bytes {
            self.rotate()?;
        }
        self.file.write_all(line.as_bytes())?;
        self.bytes += line.len() as u64;
        Ok(())
    }

    fn rotate(&mut self) -> io::Result<()> {
        let zone = if self.rotation.local_time { TimeZone::system() } else { TimeZone::UTC };
        let moment = ZonedDateTime::now().with_time_zone(zone).strftime(MOMENT).to_string();
        let (stem, extension) = parts(&self.path);
        fs::rename(&self.path, self.path.with_file_name(format!("{stem}-{moment}{extension}")))?;
        self.file = OpenOptions::new().create(true).append(true).open(&self.path)?;
        self.bytes = 0;
        let (path, rotation) = (self.path.clone(), self.rotation.clone());
        // Who logs does not wait for it. What fails is tried again with the next full file.
        let tidy = move || drop(tidy(&path, &rotation));
        std::thread::Builder::new().name("log-rotation".into()).spawn(tidy).map(drop)
    }
}

/// `etcd` and `.log` of `etcd.log`.
fn parts(path: &Path) -> (String, String) {
    let text = |part: Option<&std::ffi::OsStr>| part.unwrap_or_default().to_string_lossy().into_owned();
    let extension = path.extension().map(|extension| format!(".{}", extension.to_string_lossy()));
    (text(path.file_stem()), extension.unwrap_or_default())
}

/// Removes full files that are too old or too many, and compresses the others.
fn tidy(path: &Path, rotation: &Rotation) -> io::Result<()> {
    for (place, full) in full_files(path)?.iter().rev().enumerate() {
        let modified = fs::metadata(full)?.modified()?;
        let is_old = !rotation.max_age.is_zero()
            && SystemTime::now().duration_since(modified).is_ok_and(|age| age > rotation.max_age);
        if is_old || (rotation.backups > 0 && place >= rotation.backups) {
            fs::remove_file(full)?;
        } else if rotation.compress && full.extension().is_none_or(|extension| extension != "gz") {
            compress(full)?;
        }
    }
    Ok(())
}

/// The oldest first.
fn full_files(path: &Path) -> io::Result<Vec<PathBuf>> {
    let (stem, extension) = parts(path);
    let is_full = |name: &str| {
        let moment = name.strip_prefix(&stem).and_then(|rest| rest.strip_prefix('-'));
        moment.and_then(|rest| rest.split_at_checked(MOMENT_BYTES)).is_some_and(|(moment, rest)| {
            let is_moment = jiff::civil::DateTime::strptime(MOMENT, moment).is_ok();
            is_moment && (rest == extension || rest == format!("{extension}.gz"))
        })
    };
    let dir = path.parent().filter(|dir| !dir.as_os_str().is_empty()).unwrap_or(Path::new("."));
    let names = fs::read_dir(dir)?.filter_map(|entry| entry.ok()?.file_name().into_string().ok());
    let mut full: Vec<PathBuf> = names.filter(|name| is_full(name)).map(|name| dir.join(name)).collect();
    full.sort();
    Ok(full)
}

/// A crash leaves the file as it was: the compressed one gets its name when it is whole.
fn compress(full: &Path) -> io::Result<()> {
    let name =
        |ending: &str| full.with_file_name(format!("{}{ending}", full.file_name().unwrap_or_default().display()));
    let unfinished = name(".gz.tmp");
    let mut encoder = GzEncoder::new(File::create(&unfinished)?, Compression::default());
    io::copy(&mut File::open(full)?, &mut encoder)?;
    encoder.finish()?;
    fs::rename(&unfinished, name(".gz"))?;
    fs::remove_file(full)
}

#[cfg(test)]
mod tests {
    use std::io::Read as _;

    use super::*;

    fn rotation(json: &str) -> Rotation {
        Rotation { max_bytes: 100, ..Rotation::parse(json).expect("valid") }
    }

    #[test]
    fn the_flag_is_read_as_by_etcd() {
        let read = Rotation::parse("{\"maxsize\": 5, \"maxage\": 2, \"maxbackups\": 3, \"compress\": true}");
        let days = Duration::from_secs(2 * 24 * 60 * 60);
        let wanted = Rotation { max_bytes: 5 << 20, max_age: days, backups: 3, local_time: false, compress: true };
        assert_eq!(read, Ok(wanted));
        assert_eq!(Rotation::parse("{}").expect("defaults").max_bytes, 100 << 20);
        assert!(Rotation::parse("{").expect_err("no JSON").starts_with("improperly formatted log rotation config"));
        assert!(
            Rotation::parse("{\"maxsize\": \"x\"}").expect_err("a text").starts_with("invalid log rotation config")
        );
    }

    #[test]
    fn a_full_file_is_put_aside() {
        let dir = tempfile::tempdir().expect("a directory");
        let path = dir.path().join("etcd.log");
        let mut log = RotatingFile::open(&path, rotation("{}")).expect("made");
        for line in ["a", "b", "c"] {
            log.write(&format!("{}\n", line.repeat(59))).expect("written");
        }
        assert_eq!(fs::read_to_string(&path).expect("there"), format!("{}\n", "c".repeat(59)));
        let full = full_files(&path).expect("listed");
        assert!(!full.is_empty() && full.len() <= 2, "two in one millisecond have one name: {full:?}");
        // One that is there is gone on with.
        drop(log);
        let mut log = RotatingFile::open(&path, rotation("{}")).expect("opened");
        log.write("d\n").expect("written");
        assert!(fs::read_to_string(&path).expect("there").ends_with("c\nd\n"));
    }

    #[test]
    fn old_files_go_and_others_are_compressed() {
        let dir = tempfile::tempdir().expect("a directory");
        let path = dir.path().join("etcd.log");
        for name in
            ["etcd-2026-11-20T05-06-01.993.log", "etcd-2026-11-21T05-06-01.993.log", "etcd-2026-11-22T05-06-01.993.log"]
        {
            fs::write(dir.path().join(name), name).expect("written");
        }
        fs::write(dir.path().join("etcd-notes.log"), "mine").expect("written");
        tidy(&path, &rotation("{\"maxbackups\": 2, \"compress\": true}")).expect("done");
        let mut names: Vec<_> = fs::read_dir(dir.path()).expect("there").map(|e| e.expect("one").file_name()).collect();
        names.sort();
        let kept = ["etcd-2026-11-21T05-06-01.993.log.gz", "etcd-2026-11-22T05-06-01.993.log.gz", "etcd-notes.log"];
        assert_eq!(names, kept);
        let mut text = String::new();
        let file = File::open(dir.path().join(kept[0])).expect("there");
        flate2::read::GzDecoder::new(file).read_to_string(&mut text).expect("compressed");
        assert_eq!(text, "etcd-2026-11-21T05-06-01.993.log");
    }
}
