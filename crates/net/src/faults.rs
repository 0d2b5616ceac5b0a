//! Injects disk and clock faults into a running server. Only test builds include this module.
//!
//! [`VARIABLE`] names a file of `name value` lines; every value defaults to 0. The server reads the file at startup and
//! every few milliseconds afterward, and creates `<file>.on` to show that it supports faults. A new delay also applies
//! to the operations in progress, so a test can end a hang.
//!
//! | Name | Effect |
//! | --- | --- |
//! | `sync_delay_us` | Delays every fsync |
//! | `write_delay_us` | Delays every write |
//! | `sync_error` | Fails every fsync with this `errno`; the data may or may not be durable |
//! | `write_error` | Fails every write, create, rename and preallocation with this `errno` |
//! | `space_error` | Fails every create, preallocation and write that needs new space with this `errno` |
//! | `no_free_space` | If 1, reports that the disk has no free space |
//! | `wall_offset_ms` | Shifts the wall clock; may be negative |
//! | `clock_jump_ms` | Advances the monotonic clock; never decreases within a process |
//! | `clock_drift_ppm` | Speeds up the monotonic clock, or slows it if negative; read only at startup |

use std::path::{Path, PathBuf};
use std::sync::OnceLock;
use std::sync::atomic::{AtomicI64, Ordering};
use std::time::Duration;

pub const VARIABLE: &str = "CETERA_TEST_FAULTS";
const LOOK_EVERY: Duration = Duration::from_millis(3);

#[derive(Debug, Default)]
pub struct Faults {
    pub sync_delay_us: AtomicI64,
    pub write_delay_us: AtomicI64,
    pub sync_error: AtomicI64,
    pub write_error: AtomicI64,
    pub space_error: AtomicI64,
    pub no_free_space: AtomicI64,
    wall_offset_ms: AtomicI64,
    clock_jump_ms: AtomicI64,
    clock_drift_ppm: AtomicI64,
}

impl Faults {
    fn named(&self, name: &str) -> Option<&AtomicI64> {
        Some(match name {
            "sync_delay_us" => &self.sync_delay_us,
            "write_delay_us" => &self.write_delay_us,
            "sync_error" => &self.sync_error,
            "write_error" => &self.write_error,
            "space_error" => &self.space_error,
            "no_free_space" => &self.no_free_space,
            "wall_offset_ms" => &self.wall_offset_ms,
            "clock_jump_ms" => &self.clock_jump_ms,
            "clock_drift_ppm" => &self.clock_drift_ppm,
            _ => return None,
        })
    }

    /// Reloads the settings, ignoring an unreadable file and malformed lines.
    fn look(&self, path: &Path, starts: bool) {
        let Ok(text) = std::fs::read_to_string(path) else { return };
        for line in text.lines() {
            let Some((name, value)) = line.split_once(' ') else { continue };
            let (Some(fault), Ok(value)) = (self.named(name), value.parse::<i64>()) else { continue };
            match name {
                "clock_jump_ms" => drop(fault.fetch_max(value, Ordering::Relaxed)),
                "clock_drift_ppm" if !starts => {}
                _ => fault.store(value, Ordering::Relaxed),
            }
        }
    }
}

pub fn faults() -> &'static Faults {
    static FAULTS: OnceLock<&'static Faults> = OnceLock::new();
    FAULTS.get_or_init(|| {
        let faults: &'static Faults = Box::leak(Box::default());
        let Some(path) = std::env::var_os(VARIABLE).map(PathBuf::from) else { return faults };
        faults.look(&path, true);
        let mut on = path.clone().into_os_string();
        on.push(".on");
        // If this fails, the test assumes that faults are unsupported.
        let _ = std::fs::write(on, "");
        std::thread::spawn(move || {
            loop {
                std::thread::sleep(LOOK_EVERY);
                faults.look(&path, false);
            }
        });
        faults
    })
}

/// Applies the injected drift and jump to `elapsed`.
pub(crate) fn monotonic(elapsed: Duration) -> Duration {
    let faults = faults();
    let micros = elapsed.as_micros() as i64;
    let gained = micros * faults.clock_drift_ppm.load(Ordering::Relaxed) / 1_000_000;
    let micros = micros + gained + faults.clock_jump_ms.load(Ordering::Relaxed) * 1000;
    Duration::from_micros(micros.max(0) as u64)
}

pub(crate) fn wall_offset_ms() -> i64 {
    faults().wall_offset_ms.load(Ordering::Relaxed)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_file_injects_and_clears_faults() {
        let dir = tempfile::tempdir().unwrap();
        let path = dir.path().join("faults");
        let faults = Faults::default();
        std::fs::write(&path, "sync_error 5\nclock_jump_ms 70\nclock_drift_ppm 9\nnonsense\nother 1\n").unwrap();
        faults.look(&path, true);
        assert_eq!(faults.sync_error.load(Ordering::Relaxed), 5);
        std::fs::write(&path, "sync_error 0\nclock_jump_ms 50\nclock_drift_ppm 0\n").unwrap();
        faults.look(&path, false);
        assert_eq!(faults.sync_error.load(Ordering::Relaxed), 0);
        assert_eq!(faults.clock_jump_ms.load(Ordering::Relaxed), 70);
        assert_eq!(faults.clock_drift_ppm.load(Ordering::Relaxed), 9);
    }
}
