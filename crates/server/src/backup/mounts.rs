//! Detects that a backup directory belongs to a file system that is not mounted yet.

use std::fs;
use std::path::{Component, Path, PathBuf};

/// Linux follows this many symbolic links in one path.
const LINKS_MAX: usize = 40;

/// Fails if `/etc/fstab` promises a mount at or above `dir` that is missing. Passes if the system does not say.
pub(super) fn require_mounted(dir: &Path) -> Result<(), String> {
    let [Ok(fstab), Ok(mounts)] = ["/etc/fstab", "/proc/self/mounts"].map(fs::read_to_string) else { return Ok(()) };
    let Some(point) = missing(dir, &fstab, &mounts) else { return Ok(()) };
    Err(format!(
        "{} is in /etc/fstab but not mounted; mount it or, if the entry is obsolete, remove it or mark it noauto",
        point.display()
    ))
}

fn missing(given: &Path, fstab: &str, mounts: &str) -> Option<PathBuf> {
    let dir = super::target::resolve(given).0;
    let mounted = mount_points(mounts).filter(|point| dir.starts_with(point)).max().unwrap_or_else(|| "/".into());
    let unrelated: Vec<_> = mount_points(mounts).filter(|it| !dir.starts_with(it) && !given.starts_with(it)).collect();
    mount_points(fstab).filter(|point| point.is_absolute()).find(|point| {
        follow(point, &unrelated, LINKS_MAX)
            .is_some_and(|point| dir.starts_with(&point) && !mounted.starts_with(&point))
    })
}

/// Resolves symbolic links. Gives up at an `unrelated` mount, because a network file system may hang.
fn follow(path: &Path, unrelated: &[PathBuf], links_left: usize) -> Option<PathBuf> {
    let (mut resolved, mut parts) = (PathBuf::new(), path.components());
    while let Some(part) = parts.next() {
        if part == Component::ParentDir {
            resolved.pop();
            continue;
        }
        let next = resolved.join(part);
        if unrelated.contains(&next) {
            return None;
        }
        if let Ok(target) = fs::read_link(&next) {
            return follow(&resolved.join(target).join(parts.as_path()), unrelated, links_left.checked_sub(1)?);
        }
        resolved = next;
    }
    Some(resolved)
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
    fn an_entry_may_go_through_a_symbolic_link() {
        let temp = tempfile::tempdir().unwrap();
        let root = temp.path().canonicalize().unwrap();
        fs::create_dir_all(root.join("real/volume")).unwrap();
        std::os::unix::fs::symlink("real/../real", root.join("link")).unwrap();
        std::os::unix::fs::symlink("loop", root.join("loop")).unwrap();
        let entry = |point| format!("sdb {} ext4 rw\n", root.join(point).display());
        let fstab = entry("loop") + &entry("link/volume");
        for dir in ["real/volume/backup", "link/volume/backup"].map(|dir| root.join(dir)) {
            assert_eq!(missing(&dir, &fstab, ""), Some(root.join("link/volume")));
            assert_eq!(missing(&dir, &fstab, &entry("real/volume")), None);
        }
    }

    #[test]
    fn only_a_promised_mount_above_the_directory_is_missing() {
        for (fstab, mounts, is_missing) in [
            ("host:/ /mnt/a\\040b/ nfs nofail 0 0", "sda / ext4 rw", true),
            ("host:/ /mnt/a\\040b nfs", "sdb /mnt ext4 rw", true),
            ("sdb /mnt ext4", "sda / ext4 rw\nsdb /mnt ext4 rw", false),
            ("sdb /mnt ext4", "sdc /mnt/a\\040b ext4 rw", false),
            ("host:/ /mnt nfs x-systemd.automount", "systemd-1 /mnt autofs rw", false),
            ("host:/ /mnt nfs noauto,x-systemd.automount", "", false),
            ("#sdb /mnt ext4\nsdb /mnt ext4 rw,noauto\nsdc /mnt/a ext4\nsda / ext4\nsdd none swap", "", false),
        ] {
            assert_eq!(missing("/mnt/a b/backup".as_ref(), fstab, mounts).is_some(), is_missing, "{fstab}");
        }
    }
}
