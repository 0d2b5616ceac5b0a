//! Finds the limits of the process's cgroup, in either version of the cgroup interface.

use std::fs;
use std::path::{Component, Path, PathBuf};

/// Version 1 reports "no limit" as the largest multiple of the page size below 2^63.
const UNLIMITED_MIN: u64 = 1 << 62;

/// Returns the lowest memory limit of the cgroup and its ancestors, and the file that sets it. `root` is the root of the
/// file system.
pub(crate) fn limit(root: &Path) -> Option<(usize, PathBuf)> {
    // Version 1 includes the ancestors that a container cannot see in `memory.stat`.
    lowest(root, "memory", &["memory.max", "memory.high", "memory.limit_in_bytes", "memory.stat"])
}

/// Returns the most threads that the cgroup allows.
pub(crate) fn thread_limit(root: &Path) -> Option<usize> {
    lowest(root, "pids", &["pids.max"]).map(|(threads, _)| threads)
}

fn lowest(root: &Path, controller: &str, names: &[&str]) -> Option<(usize, PathBuf)> {
    let groups = fs::read_to_string(root.join("proc/self/cgroup")).ok()?;
    let mounts = fs::read(root.join("proc/self/mountinfo")).ok()?;
    let mounts = String::from_utf8_lossy(&mounts);
    let mut files = Vec::new();
    for mount in mounts.lines().filter_map(|line| Mount::parse(line, controller)) {
        let Some(group) = mount.group(&groups, controller) else { continue };
        let top = root.join(mount.point.trim_start_matches('/'));
        for group in group.ancestors() {
            files.extend(names.iter().map(|name| top.join(group).join(name)));
        }
    }
    files.into_iter().filter_map(|file| Some((read_limit(&file)?, file))).min_by_key(|(bytes, _)| *bytes)
}

fn read_limit(file: &Path) -> Option<usize> {
    let text = fs::read_to_string(file).ok()?;
    let value = text.lines().find_map(|line| line.strip_prefix("hierarchical_memory_limit ")).unwrap_or(&text);
    let bytes = value.trim().parse().ok().filter(|bytes| (1..UNLIMITED_MIN).contains(bytes))?;
    usize::try_from(bytes).ok()
}

/// A mounted hierarchy that may have the controller.
struct Mount {
    /// The cgroup that appears at the mount point.
    top: String,
    point: String,
    is_v2: bool,
}

impl Mount {
    /// Parses a line of `mountinfo`; see proc(5).
    fn parse(line: &str, controller: &str) -> Option<Mount> {
        let (place, source) = line.split_once(" - ")?;
        let is_v2 = match source.split(' ').collect::<Vec<_>>()[..] {
            ["cgroup2", ..] => true,
            ["cgroup", _, options] if has(options, controller) => false,
            _ => return None,
        };
        let mut paths = place.split(' ').skip(3).map(|path| path.replace("\\040", " ").replace("\\134", "\\"));
        Some(Mount { top: paths.next()?, point: paths.next()?, is_v2 })
    }

    /// Returns the process's cgroup relative to the mount point, or `None` if this mount does not contain it.
    fn group<'a>(&self, groups: &'a str, controller: &str) -> Option<&'a Path> {
        let path = groups.lines().find_map(|line| {
            let (controllers, path) = line.split_once(':')?.1.split_once(':')?;
            (if self.is_v2 { controllers.is_empty() } else { has(controllers, controller) }).then_some(path)
        })?;
        let path = Path::new(path).strip_prefix(&self.top).ok()?;
        path.components().all(|part| part != Component::ParentDir).then_some(path)
    }
}

fn has(list: &str, controller: &str) -> bool {
    list.split(',').any(|name| name == controller)
}

#[cfg(test)]
mod tests {
    use super::*;

    const V2: &str = "30 23 0:26 / /cg rw,nosuid shared:4 - cgroup2 cgroup2 rw,nsdelegate\n";
    const V1_UNLIMITED: &str = "9223372036854771712";

    /// Returns the limit and its file, given the two files in `/proc` and the files under `/cg`.
    fn found(groups: &str, mounts: &str, files: &[(&str, &str)]) -> Option<String> {
        let root = tempfile::tempdir().expect("a directory");
        let files = files.iter().map(|(name, text)| (format!("cg/{name}"), *text));
        for (name, text) in files.chain([("proc/self/cgroup".into(), groups), ("proc/self/mountinfo".into(), mounts)]) {
            let path = root.path().join(name);
            fs::create_dir_all(path.parent().expect("a parent")).expect("created");
            fs::write(path, format!("{text}\n")).expect("written");
        }
        let (bytes, file) = limit(root.path())?;
        Some(format!("{bytes} {}", file.strip_prefix(root.path().join("cg")).expect("a cgroup file").display()))
    }

    #[test]
    fn version_2_takes_the_lowest_limit_of_all_ancestors() {
        let service = |files: &[_]| found("0::/a.slice/b.service", V2, files);
        let (max, high) = ("a.slice/b.service/memory.max", "a.slice/b.service/memory.high");
        assert_eq!(service(&[(max, "max"), (high, "max"), ("other/memory.max", "5")]), None);
        assert_eq!(service(&[(max, "900"), (high, "800")]), Some(format!("800 {high}")));
        assert_eq!(service(&[(max, "900"), ("a.slice/memory.max", "700")]).as_deref(), Some("700 a.slice/memory.max"));
        // A container has its own cgroup namespace, which a process may have left.
        assert_eq!(found("0::/", V2, &[("memory.max", "600")]).as_deref(), Some("600 memory.max"));
        assert_eq!(found("0::/../other", V2, &[("memory.max", "600")]), None);
    }

    #[test]
    fn version_1_is_found_in_a_container_beside_version_2() {
        let mounts = format!("{V2}40 36 0:36 /docker/a\\134x2db /cg/memory ro - cgroup cgroup rw,memory");
        let container = |own, inherited| {
            let stat = format!("cache 1\nhierarchical_memory_limit {inherited}");
            let files = [("memory/memory.limit_in_bytes", own), ("memory/memory.stat", stat.as_str())];
            found("5:cpu:/\n4:memory:/docker/a\\x2db\n0::/", &mounts, &files)
        };
        assert_eq!(container(V1_UNLIMITED, V1_UNLIMITED), None);
        assert_eq!(container("500", "500").as_deref(), Some("500 memory/memory.limit_in_bytes"));
        assert_eq!(container(V1_UNLIMITED, "400").as_deref(), Some("400 memory/memory.stat"));
    }
}
