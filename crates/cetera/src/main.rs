//! Dispatches to the server or a subcommand, based on the first argument and the program name.
//!
//! A link named `etcd`, `etcdctl` or `etcdutl` behaves as that program.

#![deny(unsafe_code)]

mod dev;
#[cfg(all(target_env = "gnu", target_feature = "crt-static"))]
mod name_service;
mod usage;

use std::ffi::OsString;
use std::path::Path;

/// The server constantly frees small buffers on a different thread than the one that allocated them.
#[global_allocator]
static ALLOCATOR: mimalloc::MiMalloc = mimalloc::MiMalloc;

// SAFETY: the declaration matches `mimalloc.h`, and any thread may call the function at any time.
#[allow(unsafe_code)]
unsafe extern "C" {
    /// Returns free memory to the operating system. The `mimalloc` crate does not expose it.
    safe fn mi_collect(force: bool);
}

/// Runs before the allocator's own constructor, which would otherwise fault in two huge pages.
// SAFETY: the section holds pointers to C functions. This one makes two system calls and needs no runtime.
#[cfg(target_os = "linux")]
#[allow(unsafe_code)]
#[unsafe(link_section = ".init_array.00100")]
#[used]
static DISABLE_HUGE_PAGES: extern "C" fn() = cetera_server::memory::pages::disable_huge_pages;

fn main() {
    #[cfg(all(target_env = "gnu", target_feature = "crt-static"))]
    name_service::use_built_in_sources();
    cetera_server::memory::set_purge(|force| mi_collect(force));
    cetera_config::set_commit(env!("CETERA_COMMIT"));
    let mut args: Vec<OsString> = std::env::args_os().collect();
    let called = if args.is_empty() { OsString::new() } else { args.remove(0) };
    let name = Path::new(&called).file_name().unwrap_or_default();
    if !matches!(name.to_str(), Some("etcd" | "etcdctl" | "etcdutl")) {
        args = usage::expand(args);
    }
    let first = args.first().and_then(|word| word.to_str());
    // A link named `etcd` offers only etcd's subcommands.
    let word = first.filter(|word| name != "etcd" || cetera_proxy::knows(word));
    // The client runs the user's commands, as in `lock NAME COMMAND`.
    if name == "etcdctl" || word == Some("ctl") {
        cetera_server::memory::pages::restore_huge_pages();
    }
    let code = match word {
        _ if name == "etcdctl" => cetera_ctl::main(args),
        _ if name == "etcdutl" => {
            cetera_args::silence_warnings();
            cetera_util::main(args)
        }
        Some("util") => cetera_util::main(args.split_off(1)),
        Some("ctl") => cetera_ctl::main_as_cetera(args.split_off(1)),
        Some("completion") => usage::completion(&args[1..]),
        Some("__complete") => usage::complete(&args[1..]),
        Some(word) if cetera_proxy::knows(word) => cetera_proxy::main(args),
        Some("migrate") => cetera_migrate::main(args),
        #[cfg(feature = "backup")]
        Some("backup") => cetera_backup::main(args),
        #[cfg(not(feature = "backup"))]
        Some("backup") => {
            eprintln!("Error: this build has no backup support; rebuild it with the Cargo feature `backup`");
            1
        }
        Some("dev") => dev::main(args.split_off(1)),
        Some("config") => cetera_server::show_config(&args.split_off(1)),
        _ => cetera_server::main(args),
    };
    std::process::exit(code);
}
