//! Detects that a backup directory belongs to a file system that is not mounted yet.

use std::fs;
use std::path::{Path, PathBuf};

/// Fails if `/etc/fstab` promises a mount at or above `dir` that is missing. Passes if the system does not say.
pub(super) fn require_mounted(dir: &Path) -> Result<(), String> {
    let [Ok(fstab), Ok(mounts)] = ["/etc/fstab", "/proc/self/mounts"].map(fs::read_to_string) else { return Ok(()) };
    let Some(point) = missing(&super::target::resolve(dir).0, &fstab, &mounts) else { return Ok(()) };
    Err(format!("{} is in /etc/fstab but not mounted; mount it, or remove that entry", point.display()))
}

fn missing(dir: &Path, fstab: &str, mounts: &str) -> Option<PathBuf> {
    let mounted = mount_points(mounts).filter(|point| dir.starts_with(point)).max().unwrap_or_else(|| "/".into());
    // These paths are not resolved, because an unrelated network file system may hang.
    mount_points(fstab).find(|point| dir.starts_with(point) && !mounted.starts_with(point))
}

fn mount_points(table: &str) -> impl Iterator<Item = PathBuf> {
    table.lines().filter(|line| !line.trim_start().starts_with('#')).filter_map(|line| {
        let mut fields = line.split_whitespace();
        let (point, options) = (fields.nth(1)?, fields.nth(1).unwrap_or_default());
        options.split(',').all(|option| option != "noauto").then(|| point.replace("\\040", " ").into())
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_a_promised_mount_above_the_directory_is_missing() {
        for (fstab, mounts, is_missing) in [
            ("host:/ /mnt/a\\040b/ nfs nofail 0 0", "sda / ext4 rw", true),
            ("host:/ /mnt/a\\040b nfs", "sdb /mnt ext4 rw", true),
            ("sdb /mnt ext4", "sda / ext4 rw\nsdb /mnt ext4 rw", false),
            ("sdb /mnt ext4", "sdc /mnt/a\\040b ext4 rw", false),
            ("#sdb /mnt ext4\nsdb /mnt ext4 rw,noauto\nsdc /mnt/a ext4\nsda / ext4\nsdd none swap", "", false),
        ] {
            assert_eq!(missing("/mnt/a b/backup".as_ref(), fstab, mounts).is_some(), is_missing, "{fstab}");
        }
    }
}
