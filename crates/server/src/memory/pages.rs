//! Keeps pages that the process does not use out of its resident memory. Both measures need Linux, and a failure
//! only costs memory.

use std::sync::atomic::{AtomicBool, Ordering};

static HAD_HUGE_PAGES: AtomicBool = AtomicBool::new(false);

/// Disables transparent huge pages, which make every thread's heap and every connection's buffers resident in full,
/// and save little CPU time even with millions of keys. Call this before the allocator starts.
#[cfg(target_os = "linux")]
pub extern "C" fn disable_huge_pages() {
    HAD_HUGE_PAGES.store(rustix::thread::transparent_huge_pages_are_disabled() == Ok(false), Ordering::Relaxed);
    let _ = rustix::thread::disable_transparent_huge_pages(true);
}

/// Restores the setting that the process started with, because child processes inherit it.
pub fn restore_huge_pages() {
    if HAD_HUGE_PAGES.load(Ordering::Relaxed) {
        #[cfg(target_os = "linux")]
        let _ = rustix::thread::disable_transparent_huge_pages(false);
    }
}

/// Unmaps the executable's pages, most of which only startup needed. They stay in the page cache, where the kernel
/// reclaims them first, and those in use are mapped again.
#[allow(unsafe_code)]
pub(super) fn release_startup_code() {
    let (Ok(maps), Ok(path)) = (std::fs::read_to_string("/proc/self/smaps"), std::env::current_exe()) else { return };
    for (start, end) in unmodified_mappings(&maps, &path.to_string_lossy()) {
        // SAFETY: the executable stays mapped. This part is read-only and equals the file, so it reads the same again.
        unsafe { libc::madvise(start as *mut libc::c_void, end - start, libc::MADV_DONTNEED) };
    }
}

/// Returns the read-only mappings of a file that have no private pages, as relocations and breakpoints create.
fn unmodified_mappings(smaps: &str, path: &str) -> Vec<(usize, usize)> {
    let (mut found, mut current) = (Vec::new(), None);
    let address = |text| usize::from_str_radix(text, 16).ok();
    for line in smaps.lines() {
        let mut fields = line.split_ascii_whitespace();
        match (fields.next().unwrap_or_default(), fields.next().unwrap_or_default()) {
            (range, "r--p" | "r-xp") if line.ends_with(path) => {
                current = range.split_once('-').and_then(|(start, end)| address(start).zip(address(end)));
            }
            ("Anonymous:" | "Swap:", size) if size != "0" => current = None,
            ("VmFlags:", _) => found.extend(current.take()),
            _ => {}
        }
    }
    found
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_mappings_that_equal_the_executable_are_released() {
        let mapping = |(head, path, anonymous, swap)| {
            format!(
                "{head} 00000000 fe:00 7 {path}\nRss: 8 kB\nAnonymous: {anonymous} kB\nSwap: {swap} kB\nVmFlags: rd\n"
            )
        };
        let all = [
            ("10-20 r--p", "/my bin/cetera", 0, 0),
            ("20-30 r-xp", "/my bin/cetera", 0, 0),
            ("30-40 r--p", "/my bin/cetera", 4, 0),
            ("40-50 r--p", "/my bin/cetera", 0, 4),
            ("50-60 rw-p", "/my bin/cetera", 0, 0),
            ("60-70 r-xp", "", 0, 0),
        ];
        assert_eq!(unmodified_mappings(&all.map(mapping).concat(), "/my bin/cetera"), [(0x10, 0x20), (0x20, 0x30)]);
    }
}
