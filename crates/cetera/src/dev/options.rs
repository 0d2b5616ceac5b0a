//! The command line of `cetera dev`.

use std::ffi::OsString;
use std::os::unix::ffi::OsStringExt as _;
use std::path::PathBuf;
use std::time::Duration;

use cetera_cli::{Command, Flag, Values, parse_line};
use cetera_go::parse_unsigned_duration;

/// `cetera dev --help`.
pub(super) const HELP: &str = "\
Usage: cetera dev [--members N] [--data-dir DIR] [--port PORT] [--binary PATH] [--for DURATION] [-- FLAG...]

Runs a cluster of N members on the loopback address and takes commands for it.

  --members N      how many members, 1 to 9 (default 3)
  --data-dir DIR   keep the members' data and logs in DIR, and go on with what is there; without it they lie in a
                   temporary directory that is removed at the end
  --port PORT      client port of the first member; its peer port is the next one, and each further member is 10 above
                   (default 2379, or free ports if one of these is taken; 0: free ports)
  --binary PATH    the server to run: any program with etcd's flags (default: this program)
  --for DURATION   end after this time, as 90s or 1h30m
  -- FLAG...       the rest goes to every member

Commands are read from standard input, one a line; `help` lists them. The end of the input ends the cluster if it came
from a terminal; otherwise the cluster runs until a signal, `quit` or --for ends it. The exit code is 0 after an orderly
end, and 1 if the cluster did not start or, without a terminal, if a command failed or a member ended by itself.
";

/// Members at most.
const MAX_MEMBERS: usize = 9;

/// A cluster as it was asked for.
#[derive(Clone, Debug, Eq, PartialEq)]
pub(super) struct Options {
    /// How many members; None: as many as the directory has, or three.
    pub(super) members: Option<usize>,
    /// Where to keep them.
    pub(super) data_dir: Option<PathBuf>,
    /// The first client port. 0: free ports. None: the usual ones if they are free.
    pub(super) port: Option<u16>,
    /// The server to run in place of this program.
    pub(super) binary: Option<PathBuf>,
    /// When to end.
    pub(super) lifetime: Option<Duration>,
    /// Flags for every member.
    pub(super) flags: Vec<OsString>,
}

/// What was asked for.
#[derive(Debug, Eq, PartialEq)]
pub(super) enum Wanted {
    Help,
    Cluster(Options),
}

static COMMAND: Command = Command {
    usage: "dev",
    flags: &[
        Flag::text("members", "", ""),
        Flag::text("data-dir", "", ""),
        Flag::text("port", "", ""),
        Flag::text("binary", "", ""),
        Flag::text("for", "", ""),
    ],
    ..Command::EMPTY
};

/// Parses the arguments. Anything after a request for help is ignored.
pub(super) fn read(args: Vec<OsString>) -> Result<Wanted, String> {
    let args: Vec<Vec<u8>> = args.into_iter().map(OsString::into_vec).collect();
    let parse = |end: usize| parse_line(&COMMAND, args[..end].to_vec());
    // The word does not count if it is the value of a flag or follows `--`.
    let help = (0..args.len()).find(|&at| {
        matches!(args[at].split(|byte| *byte == b'=').next(), Some(b"-h" | b"--help" | b"help"))
            && parse(at).is_ok_and(|before| before.dash.is_none())
    });
    let line = parse(help.unwrap_or(args.len()))?;
    if line.dash.unwrap_or(line.args.len()) > 0 {
        return Err(format!("unknown argument {:?}", line.arg(0)));
    }
    let path = |name| line.flags.changed(name).then(|| line.flags.path(name));
    let members = |text: &str| text.parse().ok().filter(|count| (1..=MAX_MEMBERS).contains(count));
    let options = Options {
        members: value(&line.flags, "members", "a number from 1 to 9", members)?,
        data_dir: path("data-dir"),
        port: value(&line.flags, "port", "a port", |text| text.parse().ok())?,
        binary: path("binary"),
        lifetime: value(&line.flags, "for", "a duration, as 90s", parse_unsigned_duration)?,
        flags: line.args.into_iter().map(OsString::from_vec).collect(),
    };
    Ok(if help.is_some() || line.flags.changed("help") { Wanted::Help } else { Wanted::Cluster(options) })
}

/// Parses the value of a flag, if the flag was given. `expected` describes valid values for the error message.
fn value<T>(
    flags: &Values,
    name: &str,
    expected: &str,
    parse: impl Fn(&str) -> Option<T>,
) -> Result<Option<T>, String> {
    let text = flags.changed(name).then(|| flags.text(name));
    text.map(|text| parse(text).ok_or_else(|| format!("--{name}: {text:?} is not {expected}"))).transpose()
}

#[cfg(test)]
mod tests {
    use super::*;

    fn given(args: &[&str]) -> Result<Wanted, String> {
        read(args.iter().map(OsString::from).collect())
    }

    #[test]
    fn arguments() {
        let Wanted::Cluster(options) =
            given(&["--members", "5", "--for=1m30s", "--port=0", "--", "--log-level", "warn"]).unwrap()
        else {
            panic!("no help was asked for");
        };
        assert_eq!((options.members, options.port), (Some(5), Some(0)));
        assert_eq!(options.lifetime, Some(Duration::from_secs(90)));
        assert_eq!(options.flags, ["--log-level", "warn"]);
        assert_eq!(given(&["--members", "3", "--help"]), Ok(Wanted::Help));
        for (args, part) in [
            (&["--members", "0"][..], "1 to 9"),
            (&["--members", "10"], "1 to 9"),
            (&["--members"], "needs an argument"),
            (&["--port", "70000"], "a port"),
            (&["--for", "soon"], "a duration"),
            (&["3"], "unknown"),
        ] {
            assert!(given(args).unwrap_err().contains(part), "{args:?}");
        }
    }

    #[test]
    fn help_ends_the_command_line_unless_it_is_a_value() {
        for args in [&["help"][..], &["-h", "--unknown"], &["--port=0", "--help=x", "3"]] {
            assert_eq!(given(args), Ok(Wanted::Help), "{args:?}");
        }
        for args in [&["--data-dir", "help"], &["--", "--help"]] {
            assert!(matches!(given(args), Ok(Wanted::Cluster(_))), "{args:?}");
        }
        assert!(given(&["--members", "0", "--help"]).is_err());
    }

    #[test]
    fn paths_need_not_be_utf8() {
        let dir = OsString::from_vec(b"dir\xff".to_vec());
        let Ok(Wanted::Cluster(options)) = read(vec!["--data-dir".into(), dir.clone()]) else { panic!("rejected") };
        assert_eq!(options.data_dir, Some(dir.into()));
    }
}
