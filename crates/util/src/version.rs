//! Implements `version` and `completion`.

use cetera_args::exit::Exit;
use cetera_args::program::full_name;
use cetera_args::{API_VERSION, VERSION, completion_script};
use cetera_args::{Command, Invocation, misused, print};

pub(super) const COMMAND: Command = Command::new("version", "Prints the version of etcdutl", version);

pub(super) const COMPLETION: Command =
    Command::new("completion [bash|zsh|fish|powershell]", "Generate completion script", completion);

fn version(invocation: &Invocation) -> Result<(), Exit> {
    invocation.warn_after_args(0);
    print(format!("etcdutl version: {VERSION}\nAPI version: {API_VERSION}\n").as_bytes())
}

fn completion(invocation: &Invocation) -> Result<(), Exit> {
    let count = invocation.args.len();
    if count != 1 {
        return misused(invocation, &format!("accepts 1 arg(s), received {count}"));
    }
    let shell = invocation.arg(0);
    match completion_script(&shell, "etcdutl") {
        Some(script) => print(script.as_bytes()),
        None => misused(invocation, &format!("invalid argument {shell:?} for \"{}\"", full_name(&invocation.path))),
    }
}
