//! Implements `cetera backup keygen`, which creates a key file for encrypted backups.

use std::fs::File;
use std::io::{self, Write};
use std::path::Path;

use cetera_args::exit::Exit;
use cetera_args::{Command, Flag, Invocation};
use serde_json::json;

use super::output::Format;
use super::scratch::Scratch;
use crate::generate_key;

pub(super) const COMMAND: Command = Command {
    long: "Create a private key in the age format, and print its public key.

Members need only the public key to encrypt. The verify and restore commands need the private key,
so keep a copy outside the cluster. The command never overwrites a file.",
    flags: &[Flag::text("output", "", "key file to create (required)")],
    ..Command::new("keygen --output FILE", "Create a key for encrypted backups", run)
};

fn run(invocation: &Invocation) -> Result<(), Exit> {
    invocation.require_args(0, "keygen takes no arguments; name the key file with --output")?;
    let flags = &invocation.flags;
    let (format, output) = (Format::named(flags.text("write-out"))?, flags.path("output"));
    if matches!(output.as_os_str().as_encoded_bytes(), b"" | b"-" | [.., b'/']) || output.is_dir() {
        return Err(Exit::error("--output must name the key file to create, such as backup.key"));
    }
    if flags.changed("key-file") || flags.changed("timeline") {
        return Err(Exit::error("--key-file and --timeline do not apply to keygen"));
    }
    let ((secret, public), name) = (generate_key(), output.display());
    write(&output, &secret).map_err(|error| match error.kind() {
        io::ErrorKind::AlreadyExists => Exit::error(format!("{name} already exists; choose another --output")),
        _ => Exit::error(format!("cannot write {name}: {error}")),
    })?;
    let lines = [
        format!("Wrote the private key to {name}"),
        format!("Public key: {public}"),
        String::new(),
        "Save the public key in a file on each member, and pass that file as --backup-key-file.".to_owned(),
        "Keep the private key outside the cluster. The backups cannot be restored without it.".to_owned(),
    ];
    format.print(&lines, &json!({ "output": output.to_string_lossy(), "public_key": public }))
}

/// Creates the file durably with mode 0600, unless it exists.
fn write(output: &Path, text: &str) -> io::Result<()> {
    let dir = output.parent().filter(|dir| !dir.as_os_str().is_empty()).unwrap_or(Path::new("."));
    let staging = Scratch::create(dir)?;
    let mut file = tempfile::NamedTempFile::new_in(staging.path())?;
    file.write_all(text.as_bytes())?;
    file.as_file().sync_all()?;
    file.persist_noclobber(output)?;
    File::open(dir)?.sync_all()
}

#[cfg(test)]
mod tests {
    use std::os::unix::fs::PermissionsExt;

    #[test]
    fn the_key_is_private_and_is_never_overwritten() {
        let dir = tempfile::tempdir().unwrap();
        let keygen = |name: &str| {
            let args = ["backup", "keygen", "--output", dir.path().join(name).to_str().unwrap()].map(Vec::from);
            cetera_args::run(&crate::command::ROOT, args.into()).map_err(|exit| exit.text.unwrap())
        };
        let path = dir.path().join("key");
        let recipients = || crate::load_keys(&path).unwrap().recipients();
        keygen("key").unwrap();
        let first = recipients();
        assert_eq!(path.metadata().unwrap().permissions().mode() & 0o777, 0o600);
        for (name, cause) in [("key", "already exists"), ("", "must name"), ("missing/key", "cannot write")] {
            assert!(keygen(name).unwrap_err().contains(cause), "{name}");
        }
        assert_eq!((recipients(), dir.path().read_dir().unwrap().count()), (first, 1));
    }
}
