//! Checks that `generated/` matches `proto/`. It is checked in to keep the protobuf compiler out of users' builds.

use std::error::Error;
use std::path::Path;
use std::{env, fs};

#[test]
fn the_generated_code_is_current() -> Result<(), Box<dyn Error>> {
    let fresh = tempfile::tempdir()?;
    let descriptors = protox::compile(["opentelemetry/proto/collector/trace/v1/trace_service.proto"], ["proto"])?;
    // Rustdoc would run the indented parts of the comments as tests.
    prost_build::Config::new().out_dir(fresh.path()).disable_comments(["."]).compile_fds(descriptors)?;
    for file in fs::read_dir(fresh.path())? {
        let file = file?;
        let (expected, path) = (fs::read_to_string(file.path())?, Path::new("generated").join(file.file_name()));
        if env::var_os("UPDATE").is_some() {
            fs::write(&path, &expected)?;
        }
        assert!(fs::read_to_string(&path)? == expected, "{} is stale; run this test with UPDATE=1", path.display());
    }
    Ok(())
}
