//! Runs the command or the server that a command line selects, under any program name other than etcd's three.

use std::ffi::OsString;

use cetera_args::program::Program;
use cetera_args::warn_ignored;
use cetera_config::flags::{Note, Stop, Values};

use crate::commands::{self, Handler, MANUAL, Selection};
use crate::{completion, dev, usage};

/// Returns the exit code. Under a `name` such as `etcd-3.7`, the server and the proxies print etcd's help and errors.
pub(crate) fn run(mut args: Vec<OsString>, name: &[u8]) -> i32 {
    if args.first().is_some_and(|word| word == completion::WORD) {
        install(name, args.get(1).and_then(|word| commands::find(word.to_str()?)));
        return completion::complete(args.split_off(1));
    }
    let (selection, is_like_etcd) = (commands::select(&mut args), name.starts_with(b"etcd"));
    let wants_help = args.iter().skip(1).any(is_help_flag);
    let has_topic = args.get(1).is_some_and(|word| !is_help_flag(word));
    match selection {
        Selection::Command(Handler::Help) if has_topic || !wants_help => return run(help_line(&args[1..]), name),
        Selection::Command(Handler::Proxy) if is_like_etcd => {}
        Selection::Command(handler) => install(name, Some(handler)),
        _ if is_like_etcd => return cetera_server::main(args),
        _ => install(name, None),
    }
    let handler = match selection {
        Selection::Command(handler) => handler,
        Selection::Unknown(word) if wants_help => return usage::page(&word),
        Selection::Unknown(word) => return usage::unknown_command(&word),
        Selection::Server => return usage::unknown_server_flag(&args).unwrap_or_else(|| serve(args)),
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
        Handler::Config => config(&args[1..]),
        Handler::Proxy => cetera_proxy::main(args),
        Handler::Help => usage::page("help"),
        Handler::Version if wants_help => usage::page("version"),
        Handler::Completion if wants_help => usage::page("completion"),
        Handler::Version => {
            warn_ignored(&commands::bytes(&args[1..]), "version takes no arguments");
            cetera_server::main(vec!["--version".into()])
        }
        Handler::Completion => completion::script(&args[1..]),
    }
}

/// Makes help and errors use the words that the user typed.
fn install(name: &[u8], handler: Option<Handler>) {
    let name = if name.is_empty() { "cetera".to_owned() } else { cetera_formats::shell_word(name) };
    let client = commands::all().filter(|(_, handler)| *handler == Handler::Client).map(|(name, _)| name);
    let (tool, shortcuts) = match handler {
        Some(Handler::Ctl) => (Some("ctl"), client.collect()),
        Some(Handler::Util) => (Some("util"), Vec::new()),
        _ => (None, Vec::new()),
    };
    Program { name, tool, shortcuts, manual: MANUAL }.install();
}

fn config(args: &[OsString]) -> i32 {
    match args {
        [word, ..] if word == "help" || is_help_flag(word) => usage::page("config"),
        [word, flags @ ..] if word == "show" => match Values::defaults().parse(flags, &mut Vec::new()) {
            Err(Stop::Help) => usage::page("config show"),
            _ => usage::unknown_server_flag(flags).unwrap_or_else(|| cetera_server::show_config(args)),
        },
        _ => usage::bad_choice("config", args.first(), &["show"]),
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
