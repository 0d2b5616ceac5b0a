//! Connects the build script of `raft-proto` 0.7.0 to rust-protobuf's own parser, so that it does not run `protoc`.
//!
//! The workspace patches this crate in for `protobuf-build` 0.14, which panics if `PROTOC` names any version but 3.x,
//! and has no `protoc` to fall back on for Apple silicon. Remove it when a release of `raft` builds without `protoc`.
//!
//! The generated code differs in one way: its parser accepts unknown enum values. That has no effect, because `raft`
//! parses only messages that `crates/raft/src/convert.rs` has encoded.

use std::path::{Path, PathBuf};
use std::{env, fs};

/// Provides only the methods that `raft-proto` calls.
#[derive(Default)]
pub struct Builder(protobuf_codegen_pure::Codegen);

impl Builder {
    pub fn new() -> Builder {
        Builder::default()
    }

    /// Selects the only schema that `raft-proto` has.
    pub fn search_dir_for_protos(&mut self, directory: &str) -> &mut Builder {
        self.0.input(Path::new(directory).join("eraftpb.proto"));
        self
    }

    pub fn includes(&mut self, directories: &[String]) -> &mut Builder {
        self.0.includes(directories);
        self
    }

    /// Does nothing, because the parser has these schemas built in.
    pub fn include_google_protos(&mut self) -> &mut Builder {
        self
    }

    /// Writes the module that `raft-proto` includes.
    pub fn generate(&mut self) {
        let output = PathBuf::from(env::var_os("OUT_DIR").expect("Cargo sets it for build scripts")).join("protos");
        fs::create_dir_all(&output)
            .and_then(|()| self.0.out_dir(&output).run())
            .and_then(|()| fs::write(output.join("mod.rs"), "pub mod eraftpb;\n"))
            .unwrap_or_else(|error| panic!("cannot generate {}: {error}", output.display()));
    }
}
