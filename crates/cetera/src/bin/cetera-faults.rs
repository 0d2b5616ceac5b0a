//! Runs the server with fault injection for tests (`cetera_server::faults`). This binary is not shipped.

#[global_allocator]
static ALLOCATOR: mimalloc::MiMalloc = mimalloc::MiMalloc;

fn main() {
    std::process::exit(cetera_server::main(std::env::args_os().skip(1).collect()));
}
