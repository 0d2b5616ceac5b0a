//! Takes one cluster from etcd to this release, with every feature on, under load and faults.

use std::path::PathBuf;
use std::process::ExitCode;
use std::time::Duration;

use cetera_chaos::everything::{Episode, Options, run};
use cetera_testbed::cli::{self, Command, option, value};

fn main() -> ExitCode {
    cli::report(options().and_then(|options| run(&options)))
}

fn options() -> Result<Options, String> {
    let args =
        cli::parse(
            Command::new("everything").args([
                option::<PathBuf>("etcd", "Directory of etcd's binaries").required(true),
                option::<PathBuf>("previous", "Server of the last release").required(true),
                option::<PathBuf>("kubernetes", "Directory that contains kube-apiserver").required(true),
                option::<PathBuf>("go-clients", "Program built from conformance/go/everything").required(true),
                cli::server_option(),
                cli::dir_option(),
                option::<u64>("seed", "Random seed").default_value("1"),
                option::<u8>("minutes", "Keep injecting faults for this long after the upgrade").default_value("0"),
                option::<Episode>("faults", "Episodes to run after the upgrade, such as full+kill,lost")
                    .value_delimiter(','),
            ]),
        );
    Ok(Options {
        etcd: value::<PathBuf>(&args, "etcd").join("etcd"),
        previous: value(&args, "previous"),
        server: cli::program(&args, "server", "cetera")?,
        apiserver: value::<PathBuf>(&args, "kubernetes").join("kube-apiserver"),
        go_clients: value(&args, "go-clients"),
        dir: cli::dir(&args),
        seed: value(&args, "seed"),
        duration: Duration::from_secs(60 * u64::from(value::<u8>(&args, "minutes"))),
        episodes: args.get_many("faults").into_iter().flatten().cloned().collect(),
    })
}
