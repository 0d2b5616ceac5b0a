//! Runs other programs and locates the workspace's directories.

use std::fs;
use std::io::{Read as _, Write as _};
use std::path::{Path, PathBuf};
use std::process::{Command, Stdio};
use std::sync::Mutex;
use std::time::Instant;

/// The result of a task, with a human-readable error.
pub(crate) type Result<T = ()> = std::result::Result<T, String>;

/// Returns the repository root.
pub(crate) fn root() -> PathBuf {
    Path::new(env!("CARGO_MANIFEST_DIR")).parent().expect("xtask is inside the repository").to_owned()
}

/// Prints to standard output.
pub(crate) fn say(text: &str) {
    // Ignore errors, because the reader may have closed the pipe.
    let _ = std::io::stdout().write_all(text.as_bytes());
}

/// Prints a command, runs it and prints its duration. Returns an error if it fails.
pub(crate) fn run(command: &mut Command) -> Result {
    let words = std::iter::once(command.get_program()).chain(command.get_args());
    let shown = words.map(|word| word.to_string_lossy()).collect::<Vec<_>>().join(" ");
    say(&format!("$ {shown}\n"));
    let started = Instant::now();
    let status = as_from_a_shell(command).status().map_err(|error| format!("{shown}: {error}"))?;
    say(&format!("  took {:.0} s\n", started.elapsed().as_secs_f64()));
    if status.success() { Ok(()) } else { Err(format!("`{shown}` failed: {status}")) }
}

/// Runs a program like [`run`], but returns its output, so that it does not interleave with a concurrent step's.
pub(crate) fn run_captured(command: &mut Command) -> (String, Result) {
    let shown = format!("{command:?}");
    let mut text = format!("$ {shown}\n").into_bytes();
    let status = std::io::pipe().and_then(|(mut reader, writer)| {
        let mut child = as_from_a_shell(command).stdout(writer.try_clone()?).stderr(writer).spawn()?;
        // Close this process's copies of the pipe, or the read would never end.
        command.stdout(Stdio::null()).stderr(Stdio::null());
        reader.read_to_end(&mut text)?;
        child.wait()
    });
    let result = match status {
        Ok(status) if status.success() => Ok(()),
        Ok(status) => Err(format!("`{shown}` failed: {status}")),
        Err(error) => Err(format!("{shown}: {error}")),
    };
    (String::from_utf8_lossy(&text).into_owned(), result)
}

/// Removes the variables that cargo sets for xtask itself. Some dependencies' build scripts read them, so alternating
/// between `cargo test` and a task would otherwise rebuild those crates and their dependents.
fn as_from_a_shell(command: &mut Command) -> &mut Command {
    for (name, _) in std::env::vars_os() {
        if ["CARGO_PKG_", "CARGO_MANIFEST_"].iter().any(|own| name.to_string_lossy().starts_with(own)) {
            command.env_remove(name);
        }
    }
    command
}

/// Runs cargo in the repository root.
pub(crate) fn cargo(args: &[&str], rest: &[String]) -> Result {
    run(Command::new(env!("CARGO")).current_dir(root()).args(args).args(rest))
}

/// Returns the command for a file in `scripts/`.
pub(crate) fn script(name: &str) -> Command {
    Command::new(root().join("scripts").join(name))
}

/// Returns the command for a file in `conformance/`.
pub(crate) fn conformance(name: &str) -> Command {
    Command::new(root().join("conformance").join(name))
}

/// Runs a script that installs a program, and returns the path that it prints.
pub(crate) fn locate(name: &str, args: &[&str]) -> Result<String> {
    Ok(output(script(name).args(args))?.trim().to_owned())
}

/// Runs a command and returns its standard output.
pub(crate) fn output(command: &mut Command) -> Result<String> {
    let out = as_from_a_shell(command).stderr(Stdio::inherit()).output().map_err(|error| error.to_string())?;
    if !out.status.success() {
        return Err(format!("`{}` failed: {}", command.get_program().to_string_lossy(), out.status));
    }
    String::from_utf8(out.stdout).map_err(|error| error.to_string())
}

/// Returns the number of CPUs that this process may use.
pub(crate) fn cores() -> usize {
    std::thread::available_parallelism().map_or(1, usize::from)
}

/// Starts `work` on the items in order, `workers` at a time, and returns the results in any order.
pub(crate) fn in_parallel<I: Sync, T: Send>(items: &[I], workers: usize, work: impl Fn(&I) -> T + Sync) -> Vec<T> {
    let queue = Mutex::new(items.iter());
    let next = || queue.lock().expect("no worker panics while it holds the lock").next();
    let worker = || std::iter::from_fn(next).map(&work).collect::<Vec<_>>();
    std::thread::scope(|scope| {
        let workers: Vec<_> = (0..workers).map(|_| scope.spawn(worker)).collect();
        workers.into_iter().flat_map(|worker| worker.join().expect("a worker panicked")).collect()
    })
}

/// Returns whether this process runs as root.
pub(crate) fn is_root() -> Result<bool> {
    Ok(output(Command::new("id").arg("-u"))?.trim() == "0")
}

/// Returns cargo's target directory.
pub(crate) fn target_dir() -> PathBuf {
    std::env::var_os("CARGO_TARGET_DIR").map_or_else(|| root().join("target"), PathBuf::from)
}

/// Returns the directory that holds the user's cached tools.
pub(crate) fn cache_dir() -> Result<PathBuf> {
    let variable = |name| std::env::var_os(name).filter(|value| !value.is_empty()).map(PathBuf::from);
    let base = variable("XDG_CACHE_HOME").or_else(|| Some(variable("HOME")?.join(".cache")));
    Ok(base.ok_or("cannot find a cache directory; set HOME or XDG_CACHE_HOME")?.join("cetera"))
}

/// Returns the Rust toolchain's directory.
pub(crate) fn sysroot() -> Result<PathBuf> {
    Ok(output(Command::new("rustc").args(["--print", "sysroot"]))?.trim().into())
}

/// Creates an empty directory.
pub(crate) fn recreate(directory: &Path) -> Result {
    if directory.exists() {
        fs::remove_dir_all(directory).map_err(at(directory))?;
    }
    fs::create_dir_all(directory).map_err(at(directory))
}

/// Returns a function that adds the path to an error.
pub(crate) fn at(path: &Path) -> impl Fn(std::io::Error) -> String {
    move |error| format!("{}: {error}", path.display())
}

/// Builds the server in the release profile and returns its path.
pub(crate) fn server() -> Result<String> {
    cargo(&["build", "--locked", "--quiet", "-p", "cetera", "--release"], &[])?;
    Ok(target_dir().join("release/cetera").to_string_lossy().into_owned())
}

/// Returns whether a program is installed and succeeds with this argument.
pub(crate) fn has(program: &str, argument: &str) -> bool {
    let quiet = Command::new(program).arg(argument).stdout(Stdio::null()).stderr(Stdio::null()).status();
    quiet.is_ok_and(|status| status.success())
}
