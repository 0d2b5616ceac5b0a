//! Builds a standalone `etcdctl` for this crate's tests. Users install the `cetera` binary instead.

fn main() {
    std::process::exit(cetera_ctl::main(std::env::args_os().skip(1).collect()));
}
