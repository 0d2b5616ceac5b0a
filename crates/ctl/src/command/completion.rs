//! Implements `completion`. The scripts run `etcdctl __complete` with the words typed so far to get candidates for the
//! last word.

use cetera_args::exit::Exit;
use cetera_args::{Command, Invocation, completion_script, print};

use super::UTILITY;

pub(super) const COMMAND: Command = Command {
    usage: "completion [bash|zsh|fish|powershell]",
    short: "Generate completion script",
    long: "Prints a shell script that enables tab completion for etcdctl.

To enable it in the current shell:

  bash         source <(etcdctl completion bash)
  zsh          source <(etcdctl completion zsh)
  fish         etcdctl completion fish | source
  PowerShell   etcdctl completion powershell | Out-String | Invoke-Expression

To enable it in every new shell:

  bash         etcdctl completion bash > /etc/bash_completion.d/etcdctl
  zsh          etcdctl completion zsh > \"${fpath[1]}/_etcdctl\"
  fish         etcdctl completion fish > ~/.config/fish/completions/etcdctl.fish
  PowerShell   etcdctl completion powershell >> $PROFILE",
    group: UTILITY,
    run: Some(run),
    ..Command::EMPTY
};

fn run(invocation: &Invocation) -> Result<(), Exit> {
    let count = invocation.args.len();
    if count != 1 {
        return Err(Exit::error(format!("accepts 1 arg(s), received {count}")));
    }
    let (shell, name) = (invocation.arg(0), crate::program::full_name(&invocation.path));
    let unknown = || Exit::error(format!("invalid argument {shell:?} for \"{name}\""));
    print(completion_script(&shell, "etcdctl").ok_or_else(unknown)?.as_bytes())
}
