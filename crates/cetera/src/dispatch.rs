//! Runs the command or the server that a command line selects, under any program name other than etcd's three.

use std::ffi::OsString;

use cetera_args::warn_ignored;
use cetera_config::flags::{Note, Stop, Values};

use crate::commands::{self, Handler, Selection};
use crate::{completion, dev, usage};

/// Returns the exit code. With `is_like_etcd`, for a name such as `etcd-3.7`, the server prints all help and errors.
pub(crate) fn run(mut args: Vec<OsString>, is_like_etcd: bool) -> i32 {
    if args.first().is_some_and(|word| word == completion::WORD) {
        return completion::complete(args.split_off(1));
    }
    let handler = match commands::select(&mut args) {
        Selection::Command(handler) => handler,
        _ if is_like_etcd => return cetera_server::main(args),
        Selection::Unknown(word) => return usage::unknown_command(&word),
        Selection::Server => return serve(args),
    };
    match handler {
        Handler::Client => client(args),
        Handler::Ctl => client(args.split_off(1)),
        Handler::Dev => dev::main(args.split_off(1)),
        Handler::Util => cetera_util::main(args.split_off(1)),
        #[cfg(feature = "backup")]
        Handler::Backup => cetera_backup::main(args),
        #[cfg(not(feature = "backup"))]
        Handler::Backup => {
            eprintln!("Error: this build has no backup support; rebuild it with the Cargo feature `backup`");
            1
        }
        Handler::Migrate => cetera_migrate::main(args),
        Handler::Config => cetera_server::show_config(&args[1..]),
        Handler::Proxy => cetera_proxy::main(args),
        Handler::Help => run(help_line(&args[1..]), is_like_etcd),
        Handler::Version if args.get(1).is_some_and(is_help_flag) => run(vec!["--help".into()], is_like_etcd),
        Handler::Version => {
            warn_ignored(&commands::bytes(&args[1..]), "version takes no arguments");
            cetera_server::main(vec!["--version".into()])
        }
        Handler::Completion => completion::script(&args[1..]),
    }
}

fn client(args: Vec<OsString>) -> i32 {
    // The client runs the user's commands, as in `lock NAME COMMAND`.
    cetera_server::memory::pages::restore_huge_pages();
    cetera_ctl::main_as_cetera(args)
}

fn serve(args: Vec<OsString>) -> i32 {
    let mut notes = Vec::new();
    match Values::defaults().parse(&args, &mut notes) {
        // The server explains this flag, whose value may look like a stray argument.
        _ if notes.contains(&Note::Ignored("config")) => {}
        Err(Stop::Failure(error)) => return usage::stray_argument(&error),
        // The server continues the text with its flags.
        Err(Stop::Help | Stop::HelpAll) => drop(cetera_args::print(usage::overview().as_bytes())),
        _ => {}
    }
    cetera_server::main(args)
}

/// Returns the command line that prints the help for `topic`.
fn help_line(topic: &[OsString]) -> Vec<OsString> {
    // After `--` or a flag that takes a value, `--help` would be an argument, and the command would run.
    let words = topic.iter().take_while(|word| !word.as_encoded_bytes().starts_with(b"-"));
    words.cloned().chain(["--help".into()]).collect()
}

fn is_help_flag(word: &OsString) -> bool {
    word == "--help" || word == "-h"
}
