//! Prints the shell completion scripts of `cetera`, and the candidates that they request.

use std::ffi::OsString;

use cetera_args::{completion_script, print};
use cetera_config::flags::table::SECTIONS;

use crate::commands::{self, Handler, MANUAL, Selection, is_client_flag, is_server_flag};
use crate::{dev, usage};

/// The hidden command that requests candidates.
pub(crate) const WORD: &str = "__complete";

const SHELLS: [&str; 4] = ["bash", "zsh", "fish", "powershell"];

/// Runs `cetera completion SHELL`.
pub(crate) fn script(args: &[OsString]) -> i32 {
    if let [shell] = args
        && let Some(text) = completion_script(&shell.to_string_lossy(), "cetera")
    {
        return output(&text);
    }
    usage::bad_choice("completion", args.first().filter(|_| args.len() == 1), &SHELLS)
}

/// Prints the candidates for the last word, in the format of [`cetera_args::complete`].
pub(crate) fn complete(mut words: Vec<OsString>) -> i32 {
    let done = words.len().saturating_sub(1);
    let selection = commands::select(&mut words[..done]);
    let [first, last] =
        [words.first(), words.last()].map(|word| word.map(|it| it.to_string_lossy()).unwrap_or_default());
    let request = |skipped: usize| [&[OsString::from(WORD)][..], &words[skipped..]].concat();
    let all_commands =
        || commands::names().map(|name| (name.to_owned(), MANUAL.page(name).map_or("", |it| it.summary)));
    let server_flags = SECTIONS.iter().flat_map(|section| section.flags).map(|flag| (format!("--{}", flag.name), ""));
    let is_flag = last.starts_with('-');
    let candidates: Vec<(String, &str)> = match selection {
        Selection::Command(Handler::Client) => return cetera_ctl::main_as_cetera(request(0)),
        Selection::Command(Handler::Ctl) => return cetera_ctl::main_as_cetera(request(1)),
        Selection::Command(Handler::Util) => return cetera_util::main(request(1)),
        #[cfg(feature = "backup")]
        Selection::Command(Handler::Backup) => return cetera_backup::main(request(0)),
        Selection::Command(Handler::Migrate) => return cetera_migrate::main(request(0)),
        Selection::Command(Handler::Proxy) => return cetera_proxy::main(request(0)),
        Selection::Command(Handler::Dev) if !words[..done].contains(&"--".into()) => {
            return output(&cetera_args::complete(&dev::COMMAND, commands::bytes(&words[1..])));
        }
        Selection::Command(Handler::Help) if done == 1 => all_commands().collect(),
        Selection::Command(Handler::Completion) if done == 1 => SHELLS.map(|shell| (shell.to_owned(), "")).into(),
        Selection::Command(Handler::Config) if done == 1 => vec![("show".to_owned(), "")],
        Selection::Server if is_client_flag(&first) && !is_server_flag(&first) => {
            return cetera_ctl::main_as_cetera(request(0));
        }
        Selection::Server if done == 0 && is_flag => {
            let client_flags = cetera_ctl::root().persistent.iter().map(|flag| (format!("--{}", flag.name), ""));
            server_flags.chain(client_flags.filter(|(name, _)| !is_server_flag(name))).collect()
        }
        Selection::Server if done == 0 => all_commands().collect(),
        Selection::Server | Selection::Command(Handler::Config | Handler::Dev) if is_flag => server_flags.collect(),
        _ => Vec::new(),
    };
    // PowerShell passes an empty word as `""`.
    let typed = if last == "\"\"" { "" } else { &*last };
    let matching = candidates.iter().filter(|(word, _)| word.starts_with(typed));
    let lines: String = matching.map(|(word, about)| format!("{word}\t{about}\n")).collect();
    let directive = if lines.is_empty() { ":0\n" } else { ":4\n" };
    output(&(lines + directive))
}

fn output(text: &str) -> i32 {
    i32::from(print(text.as_bytes()).is_err())
}
