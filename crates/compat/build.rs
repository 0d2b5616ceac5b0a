//! Generates the protobuf messages with `Vec<u8>` fields, as `etcd-client` has them. Cetera's own messages use `Bytes`.

use std::error::Error;

const FILES: &[&str] = &[
    "proto/authpb.proto",
    "proto/mvccpb.proto",
    "proto/rpc.proto",
    "proto/v3electionpb.proto",
    "proto/v3lockpb.proto",
];

fn main() -> Result<(), Box<dyn Error>> {
    println!("cargo:rerun-if-changed=proto");
    let mut descriptors = protox::compile(FILES, ["proto"])?;
    let messages = descriptors.file.iter_mut().flat_map(|file| &mut file.message_type);
    for field in messages.flat_map(|message| &mut message.field) {
        // Derive the Rust name from the name in etcd's proto files, so that `peerURLs` becomes `peer_ur_ls`.
        field.name = field.json_name.clone();
    }
    prost_build::Config::new().compile_fds(descriptors)?;
    Ok(())
}
