//! Provides the output meant for people: the short help, the startup banner and the log format for terminals.

use std::fmt::Write as _;
use std::io::IsTerminal as _;

use super::is_called_etcd;
use cetera_config::{Config, Url, VERSION};
use cetera_log::{self as log, Format, Level};

/// The end of `cetera --help`. The binary prints its commands first.
pub(super) const HELP: &str = "\
Common server flags:
  --name NAME                     Name of this member
  --data-dir DIR                  Data directory (default: NAME.etcd)
  --listen-client-urls URLS       URLs to listen on; also set the next flag
  --advertise-client-urls URLS    URLs at which clients reach this member
  --config-file FILE              Read all settings from a YAML or JSON file
  --help-all                      List all flags and their defaults
";

/// The informational messages that scripts and test frameworks wait for. A terminal shows them along with the warnings.
const AWAITED_MESSAGES: &[&str] = &[
    "established TCP streaming connection with remote peer",
    "published local member to cluster through raft",
    "ready to serve client requests",
    "serving client traffic",
    "closed etcd server",
];

/// Returns whether a person is likely to read standard error. Under etcd's name, the output never depends on where it
/// goes, because supervisors and test frameworks run etcd on a pseudo-terminal and parse its log.
fn is_interactive() -> bool {
    !is_called_etcd() && std::io::stderr().is_terminal()
}

/// Configures the logger. Interactive output is human-readable unless `--log-format` or `--log-outputs` is set, and
/// brief unless `--log-level` is set.
pub(super) fn configure_logging(config: &mut Config) -> std::io::Result<()> {
    let is_explicit = ["log-format", "log-outputs"].iter().any(|name| config.flags.is_set(name));
    let mut exempt: &[&str] = &[];
    if !is_explicit && is_interactive() {
        config.log_format = Format::Terminal;
        if !config.flags.is_set("log-level") {
            config.log_level = Level::Warn;
            exempt = AWAITED_MESSAGES;
        }
    }
    log::configure(config.log_level, config.log_format, &config.log_outputs, config.log_rotation.as_ref())?;
    log::exempt_from_level(exempt);
    Ok(())
}

pub(super) fn banner(config: &Config) -> String {
    let urls = |urls: &[Url]| urls.iter().map(Url::to_string).collect::<Vec<_>>().join(", ");
    let mut text = format!("Cetera {} (compatible with etcd {VERSION})\n", env!("CARGO_PKG_VERSION"));
    let _ = writeln!(text, "  clients  {}", urls(&config.listen_client));
    let _ = writeln!(text, "  peers    {}", urls(&config.listen_peer));
    let _ = writeln!(text, "  data     {}", config.data_dir.display());
    if let Some(url) = config.console_url() {
        let _ = writeln!(text, "  console  {url}");
    }
    let endpoint = match config.listen_client.first() {
        Some(url) if url.port != 2379 => format!("--endpoints {url} "),
        _ => String::new(),
    };
    text + &format!("Ready. In another terminal, try: cetera ctl {endpoint}put greeting hello\n")
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_banner_shows_urls_the_data_directory_and_a_next_step() {
        let flags = ["--listen-client-urls=http://127.0.0.1:12379", "--advertise-client-urls=http://127.0.0.1:12379"];
        let config = Config::read(&flags.map(Into::into), std::iter::empty(), &mut Vec::new()).expect("valid");
        let text = banner(&config);
        assert!(text.contains("clients  http://127.0.0.1:12379\n") && text.contains("data     default.etcd\n"));
        assert!(text.ends_with("cetera ctl --endpoints http://127.0.0.1:12379 put greeting hello\n"));
    }

    #[test]
    fn the_banner_shows_the_console_only_if_it_is_on() {
        let text =
            |flag: &str| banner(&Config::read(&[flag.into()], std::iter::empty(), &mut Vec::new()).expect("valid"));
        assert!(text("--console=auto").contains("\n  console  http://localhost:2379/ui/\n"));
        assert!(!text("--console=off").contains("console"));
    }
}
