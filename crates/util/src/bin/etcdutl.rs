//! Runs `etcdutl` standalone, for this crate's tests. Users install `cetera` instead.

fn main() {
    std::process::exit(cetera_util::main(std::env::args_os().skip(1).collect()));
}
