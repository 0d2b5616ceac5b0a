//! Selects the program to run by the name under which the binary is invoked.
//!
//! A link named `etcd`, `etcdctl` or `etcdutl` behaves as that program.

#![deny(unsafe_code)]

mod commands;
mod completion;
mod dev;
mod dispatch;
#[cfg(all(target_env = "gnu", target_feature = "crt-static"))]
mod name_service;
mod usage;

use std::ffi::{OsString, c_long};
use std::path::Path;
use std::sync::LazyLock;

/// The server constantly frees small buffers on a different thread than the one that allocated them.
#[global_allocator]
static ALLOCATOR: mimalloc::MiMalloc = mimalloc::MiMalloc;

/// Runs before the allocator's own constructor, which would otherwise fault in two huge pages.
// SAFETY: the section holds pointers to C functions. This one makes two system calls and needs no runtime.
#[cfg(target_os = "linux")]
#[allow(unsafe_code)]
#[unsafe(link_section = ".init_array.00100")]
#[used]
static DISABLE_HUGE_PAGES: extern "C" fn() = cetera_server::memory::pages::disable_huge_pages;

/// Returns free memory to the operating system. While memory `is_short`, the allocator also returns it as soon as it is
/// freed, because a busy member frees tens of megabytes between two calls.
fn purge(is_short: bool) {
    const DELAY: mimalloc::sys::mi_option_t = mimalloc::sys::mi_option_purge_delay;
    static USUAL_DELAY_MS: LazyLock<c_long> = LazyLock::new(|| mimalloc::option_get(DELAY));
    let usual_delay_ms = *USUAL_DELAY_MS;
    // Collect first, because the allocator skips its scheduled purges once the delay is zero.
    mimalloc::collect(is_short);
    mimalloc::option_set(DELAY, if is_short { 0 } else { usual_delay_ms });
}

fn main() {
    #[cfg(all(target_env = "gnu", target_feature = "crt-static"))]
    name_service::use_built_in_sources();
    cetera_server::memory::set_purge(purge);
    cetera_proxy::grpc::set_default_memory_limit(cetera_server::memory::cgroup_limit);
    cetera_config::set_commit(env!("CETERA_COMMIT"));
    let mut args: Vec<OsString> = std::env::args_os().collect();
    let called = if args.is_empty() { OsString::new() } else { args.remove(0) };
    let name = Path::new(&called).file_name().unwrap_or_default();
    let is_proxy = args.first().and_then(|word| word.to_str()).is_some_and(cetera_proxy::knows);
    let code = match name.to_str() {
        Some("etcdctl") => {
            // The client runs the user's commands, as in `lock NAME COMMAND`.
            cetera_server::memory::pages::restore_huge_pages();
            cetera_ctl::main(args)
        }
        Some("etcdutl") => {
            cetera_args::silence_warnings();
            cetera_util::main(args)
        }
        Some("etcd") if is_proxy => cetera_proxy::main(args),
        Some("etcd") => cetera_server::main(args),
        _ => dispatch::run(args, name.as_encoded_bytes()),
    };
    std::process::exit(code);
}
