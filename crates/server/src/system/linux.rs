//! Measures memory through `/proc`.

use std::fs;

/// Returns the resident memory that no file backs, which the kernel cannot reclaim.
pub(crate) fn anonymous_bytes() -> Option<usize> {
    anonymous_bytes_in(|path| fs::read_to_string(path).ok())
}

fn anonymous_bytes_in(read: impl Fn(&str) -> Option<String>) -> Option<usize> {
    total(&read("/proc/self/status")?, "RssAnon:").or_else(|| {
        // gVisor and kernels before 4.5 have only upper bounds. gVisor rounds each mapping's figure up to 2 MiB, but
        // its total is exact, and covers only the sandbox.
        let bounds = [("/proc/self/smaps", "Anonymous:"), ("/proc/meminfo", "AnonPages:")];
        bounds.into_iter().filter_map(|(path, label)| total(&read(path)?, label)).min()
    })
}

/// Returns the size of the machine's memory.
pub(crate) fn installed_bytes() -> Option<usize> {
    total(&fs::read_to_string("/proc/meminfo").ok()?, "MemTotal:").filter(|bytes| *bytes > 0)
}

/// Adds up the sizes in the lines that start with `label`, if there are any.
fn total(text: &str, label: &str) -> Option<usize> {
    let kib = |line: &str| line.strip_prefix(label)?.split_whitespace().next()?.parse::<usize>().ok();
    text.lines().filter_map(kib).reduce(usize::saturating_add).map(|kib| kib.saturating_mul(1 << 10))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn mapped_files_are_not_counted_on_linux_or_under_gvisor() {
        let smaps = "Rss:  900 kB\nAnonymous:  0 kB\nRss:  100 kB\nAnonymous:  100 kB\nAnonHugePages:  0 kB\n";
        for status in ["VmRSS:\t1000 kB\nRssAnon:\t100 kB\nRssFile:\t900 kB\n", "VmRSS:\t1000 kB\n"] {
            let read = |path: &str| Some(if path.ends_with("status") { status } else { smaps }.to_owned());
            assert_eq!(anonymous_bytes_in(read), Some(100 << 10));
        }
        for (sandbox, expected) in [(60, 60), (5_000, 100)] {
            let read = |_: &str| Some(format!("{smaps}AnonPages: {sandbox} kB\n"));
            assert_eq!(anonymous_bytes_in(read), Some(expected << 10));
        }
        assert_eq!(anonymous_bytes_in(|_| Some(String::new())), None);
        assert!(anonymous_bytes() > Some(0) && anonymous_bytes() < installed_bytes());
    }
}
