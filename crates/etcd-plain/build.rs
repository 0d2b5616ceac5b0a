//! Compiles TLS out of the source that this package shares with `cetera-etcd`.

fn main() {
    println!("cargo::rustc-cfg=no_tls");
    println!("cargo::rerun-if-changed=build.rs");
}
