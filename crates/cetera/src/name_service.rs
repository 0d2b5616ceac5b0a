//! Keeps a statically linked glibc from loading the host's name service modules, which need the host's own glibc.

use std::ffi::{c_char, c_int};

/// Overrides `/etc/nsswitch.conf`. Host names then resolve through `/etc/hosts` and DNS, as in etcd's release binaries.
#[allow(unsafe_code)]
pub(crate) fn use_built_in_sources() {
    // SAFETY: the declaration matches `nss.h`.
    unsafe extern "C" {
        fn __nss_configure_lookup(database: *const c_char, sources: *const c_char) -> c_int;
    }
    for (database, sources) in [(c"hosts", c"files dns"), (c"services", c"files"), (c"passwd", c"files")] {
        // SAFETY: both strings are terminated, and no other thread is running yet.
        unsafe { __nss_configure_lookup(database.as_ptr(), sources.as_ptr()) };
    }
}
