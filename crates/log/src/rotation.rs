//! Rotates a log file when it reaches its size limit (`--enable-log-rotation`, F-22).
//!
//! Names, limits and defaults match etcd's (lumberjack's), so that existing collection and cleanup jobs keep working:
//! `etcd.log` becomes `etcd-2026-11-23T05-06-01.993.log`, with `.gz` appended if it is compressed.

use std::fs::{self, File, OpenOptions, Permissions};
use std::io::{self, Write as _};
use std::os::unix::fs::{MetadataExt as _, OpenOptionsExt as _, PermissionsExt as _, fchown};
use std::path::{Path, PathBuf};
use std::time::{Duration, SystemTime};

use cetera_formats::{Unit, parse_bool, parse_unsigned_duration};
use flate2::Compression;
use flate2::write::GzEncoder;
use jiff::ZonedDateTime;
use jiff::tz::TimeZone;

const DEFAULT_MAX_MIB: u64 = 100;
/// The timestamp in a backup's name, and its length.
const TIME_FORMAT: &str = "%Y-%m-%dT%H-%M-%S%.3f";
const TIME_BYTES: usize = 23;
const DAY: Duration = Duration::from_secs(24 * 60 * 60);

#[derive(Clone, Debug, Eq, PartialEq)]
pub struct Rotation {
    max_bytes: u64,
    /// Zero means no age limit.
    max_age: Duration,
    /// Zero means no limit on the number of backups.
    backups: usize,
    /// Backup names use local time instead of UTC.
    local_time: bool,
    compress: bool,
}

impl Rotation {
    /// Parses the flag's value. Errors start with etcd's text.
    pub fn parse(json: &str) -> Result<Rotation, String> {
        let read: serde_json::Value =
            serde_json::from_str(json).map_err(|error| format!("improperly formatted log rotation config: {error}"))?;
        let invalid = |key: &str, expected: &str| {
            format!("invalid log rotation config: {key} in --log-rotation-config-json must be {expected}")
        };
        // As in Go, keys are case-insensitive and null is the same as absent. A negative limit is no limit.
        let get = |key: &str| {
            let mut pairs = read.as_object().into_iter().flatten();
            pairs.rfind(|(name, value)| name.eq_ignore_ascii_case(key) && !value.is_null()).map(|(_, value)| value)
        };
        let number = |key: &str| match get(key) {
            None => Ok(0),
            Some(value) => value.as_u64().or(value.as_i64().map(|_| 0)).ok_or_else(|| invalid(key, "an integer")),
        };
        let text = |key: &str| get(key).and_then(serde_json::Value::as_str);
        let flag = |key: &str| match get(key) {
            None => Ok(false),
            Some(value) => {
                value.as_bool().or_else(|| parse_bool(text(key)?).ok()).ok_or_else(|| invalid(key, "true or false"))
            }
        };
        let max_bytes = match text("maxsize").and_then(|text| Unit::Bytes.count(text)) {
            Some(bytes) => bytes.unsigned_abs(),
            None => number("maxsize")?.saturating_mul(1 << 20),
        };
        Ok(Rotation {
            max_bytes: if max_bytes == 0 { DEFAULT_MAX_MIB << 20 } else { max_bytes },
            max_age: match text("maxage").and_then(parse_unsigned_duration) {
                Some(age) => age,
                None => DAY.saturating_mul(u32::try_from(number("maxage")?).unwrap_or(u32::MAX)),
            },
            backups: usize::try_from(number("maxbackups")?).unwrap_or(usize::MAX),
            local_time: flag("localtime")?,
            compress: flag("compress")?,
        })
    }
}

pub struct RotatingFile {
    path: PathBuf,
    file: File,
    bytes: u64,
    rotation: Rotation,
}

impl RotatingFile {
    pub(super) fn open(path: &Path, rotation: Rotation) -> io::Result<RotatingFile> {
        // As in etcd, rotation creates the directory, which may be a data directory that does not exist yet.
        path.parent().map_or(Ok(()), fs::create_dir_all)?;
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
        let time = ZonedDateTime::now().with_time_zone(zone).strftime(TIME_FORMAT).to_string();
        let (stem, extension) = parts(&self.path);
        fs::rename(&self.path, self.path.with_file_name(format!("{stem}-{time}{extension}")))?;
        self.file = open_like(&self.path, &self.file)?;
        self.bytes = 0;
        let (path, rotation) = (self.path.clone(), self.rotation.clone());
        // Clean up in the background so that logging does not block. The next rotation retries any failure.
        let clean_up = move || drop(clean_up(&path, &rotation));
        std::thread::Builder::new().name("log-rotation".into()).spawn(clean_up).map(drop)
    }
}

/// Opens a file for appending. If it is new, only its owner can read it.
pub(super) fn open_private(path: &Path) -> io::Result<File> {
    OpenOptions::new().create(true).append(true).mode(0o600).open(path)
}

/// Opens a file for appending, and gives it the group and mode of `model`, so that a log collector keeps its access.
fn open_like(path: &Path, model: &File) -> io::Result<File> {
    let (file, model) = (open_private(path)?, model.metadata()?);
    // Another group must not inherit the access. Some file systems have no modes.
    let has_group = fchown(&file, None, Some(model.gid())).is_ok();
    let _ = file.set_permissions(Permissions::from_mode(model.mode() & if has_group { 0o777 } else { 0o707 }));
    Ok(file)
}

/// Removes all access for users outside a regular file's group.
pub(super) fn exclude_others(path: &Path) -> io::Result<()> {
    let metadata = fs::metadata(path)?;
    match metadata.is_file() && metadata.mode() & 0o007 != 0 {
        true => fs::set_permissions(path, Permissions::from_mode(metadata.mode() & 0o770)),
        false => Ok(()),
    }
}

/// Splits `etcd.log` into `etcd` and `.log`.
fn parts(path: &Path) -> (String, String) {
    let text = |part: Option<&std::ffi::OsStr>| part.unwrap_or_default().to_string_lossy().into_owned();
    let extension = path.extension().map(|extension| format!(".{}", extension.to_string_lossy()));
    (text(path.file_stem()), extension.unwrap_or_default())
}

/// Deletes the backups that exceed the age or count limit, and compresses the rest if configured.
fn clean_up(path: &Path, rotation: &Rotation) -> io::Result<()> {
    for (index, backup) in list_backups(path)?.iter().rev().enumerate() {
        let modified = fs::metadata(backup)?.modified()?;
        let is_old = !rotation.max_age.is_zero()
            && SystemTime::now().duration_since(modified).is_ok_and(|age| age > rotation.max_age);
        if is_old || (rotation.backups > 0 && index >= rotation.backups) {
            fs::remove_file(backup)?;
        } else if rotation.compress && backup.extension().is_none_or(|extension| extension != "gz") {
            compress(backup)?;
        }
    }
    Ok(())
}

/// Returns the backups, oldest first.
pub(super) fn list_backups(path: &Path) -> io::Result<Vec<PathBuf>> {
    let (stem, extension) = parts(path);
    let is_backup = |name: &str| {
        let time = name.strip_prefix(&stem).and_then(|rest| rest.strip_prefix('-'));
        time.and_then(|rest| rest.split_at_checked(TIME_BYTES)).is_some_and(|(time, rest)| {
            let is_time = jiff::civil::DateTime::strptime(TIME_FORMAT, time).is_ok();
            is_time && (rest == extension || rest == format!("{extension}.gz"))
        })
    };
    let dir = path.parent().filter(|dir| !dir.as_os_str().is_empty()).unwrap_or(Path::new("."));
    let names = fs::read_dir(dir)?.filter_map(|entry| entry.ok()?.file_name().into_string().ok());
    let mut backups: Vec<PathBuf> = names.filter(|name| is_backup(name)).map(|name| dir.join(name)).collect();
    backups.sort();
    Ok(backups)
}

/// Compresses through a temporary file, so that a process crash cannot leave a truncated backup.
fn compress(backup: &Path) -> io::Result<()> {
    let name =
        |suffix: &str| backup.with_file_name(format!("{}{suffix}", backup.file_name().unwrap_or_default().display()));
    let temporary = name(".gz.tmp");
    let mut plain = File::open(backup)?;
    let file = open_like(&temporary, &plain)?;
    file.set_len(0)?;
    let mut encoder = GzEncoder::new(file, Compression::default());
    io::copy(&mut plain, &mut encoder)?;
    encoder.finish()?;
    fs::rename(&temporary, name(".gz"))?;
    fs::remove_file(backup)
}

#[cfg(test)]
mod tests {
    use std::io::Read as _;

    use super::*;

    fn rotation(json: &str) -> Rotation {
        Rotation { max_bytes: 100, ..Rotation::parse(json).expect("valid") }
    }

    #[test]
    fn the_flag_is_parsed_as_in_etcd() {
        let read = Rotation::parse("{\"maxsize\": 5, \"maxage\": 2, \"maxbackups\": 3, \"compress\": true}");
        let days = Duration::from_secs(2 * 24 * 60 * 60);
        let expected = Rotation { max_bytes: 5 << 20, max_age: days, backups: 3, local_time: false, compress: true };
        assert_eq!(read, Ok(expected));
        assert_eq!(Rotation::parse("{}").expect("defaults").max_bytes, 100 << 20);
        let unusual = Rotation::parse(r#"{"MaxSize": 5, "maxage": -1, "compress": null}"#);
        assert_eq!(unusual, Rotation::parse(r#"{"maxsize": 5}"#));
        assert!(Rotation::parse("{").expect_err("no JSON").starts_with("improperly formatted log rotation config"));
        assert!(
            Rotation::parse("{\"maxsize\": \"x\"}").expect_err("a text").starts_with("invalid log rotation config")
        );
    }

    #[test]
    fn a_full_file_is_rotated() {
        let dir = tempfile::tempdir().expect("a directory");
        let path = dir.path().join("etcd.log");
        let mut log = RotatingFile::open(&path, rotation("{}")).expect("made");
        for line in ["a", "b", "c"] {
            log.write(&format!("{}\n", line.repeat(59))).expect("written");
        }
        assert_eq!(fs::read_to_string(&path).expect("there"), format!("{}\n", "c".repeat(59)));
        let backups = list_backups(&path).expect("listed");
        assert!(!backups.is_empty() && backups.len() <= 2, "two in one millisecond have one name: {backups:?}");
        // Reopening appends to the existing file.
        drop(log);
        let mut log = RotatingFile::open(&path, rotation("{}")).expect("opened");
        log.write("d\n").expect("written");
        assert!(fs::read_to_string(&path).expect("there").ends_with("c\nd\n"));
    }

    #[test]
    fn old_files_are_deleted_and_the_rest_are_compressed() {
        let dir = tempfile::tempdir().expect("a directory");
        let path = dir.path().join("etcd.log");
        for name in
            ["etcd-2026-11-20T05-06-01.993.log", "etcd-2026-11-21T05-06-01.993.log", "etcd-2026-11-22T05-06-01.993.log"]
        {
            fs::write(dir.path().join(name), name).expect("written");
        }
        fs::write(dir.path().join("etcd-notes.log"), "mine").expect("written");
        clean_up(&path, &rotation("{\"maxbackups\": 2, \"compress\": true}")).expect("done");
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
