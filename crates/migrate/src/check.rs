//! Implements `cetera migrate check`, which finds what would stop a migration and changes nothing.

mod directory;
mod flags;
mod live;
mod mixed;
pub(crate) mod procedure;

use std::ffi::OsString;
use std::os::unix::ffi::OsStringExt;
use std::path::PathBuf;

use cetera_args::exit::{ERROR, Exit};
use cetera_args::{Command, Flag, Invocation, Values};
use serde_json::json;

use self::directory::Directory;
use self::flags::{Flags, GIVE_FLAGS};
use self::live::Live;
use self::procedure::Procedure;
use crate::findings::{Findings, Severity};
use crate::output::{Text, count};
use crate::session::{Session, read_flags};

pub(crate) const COMMAND: Command = Command {
    long: "Check whether a cluster, a data directory and a member's flags are ready for Cetera. Changes nothing.

The cluster is checked if endpoints are given, or if nothing else is. The data directory may be in
use by etcd. Flags after `--` are read as the server would read them, with the ETCD_* variables.

Exits with 0 if there are no blockers.",
    flags: &[
        Flag::bool("allow-managed-data-dir", "accept a directory that RKE2, K3s or Gardener's sidecar has managed"),
        Flag::text("data-dir", "", "etcd's data directory on this host"),
        Flag::text("wal-dir", "", "etcd's WAL directory, if it is outside the data directory"),
        Flag::text("config-file", "", "etcd's configuration file"),
    ],
    ..Command::new("check [DATA_DIR] [-- ETCD_FLAGS]", "Find the blockers of a migration; changes nothing", run)
};

fn run(invocation: &Invocation) -> Result<(), Exit> {
    let (options, format) = read_flags(invocation)?;
    let (positional, arguments) = invocation.args.split_at(invocation.dash.unwrap_or(invocation.args.len()));
    let mut findings = Findings::default();
    let has_flags = invocation.dash.is_some() || options.changed("config-file");
    let given = has_flags.then(|| given_flags(&options, arguments, &mut findings)).flatten();
    let directory = check_directory(&options, positional, given.as_ref(), &mut findings)?;

    let has_endpoints = |flags: &Values| flags.changed("endpoints") || flags.changed("discovery-srv");
    let (live, mut members) = match has_endpoints(&options) || !(has_flags || directory.is_some()) {
        true => {
            let session = Session::open(invocation, &options)?;
            let (live, members) = session.runtime.block_on(Live::check(&session, given.as_ref(), &mut findings));
            // A stopped member's directory is often checked in a shell that has ETCDCTL_ENDPOINTS set.
            let is_waived = live.is_silent() && directory.is_some() && !has_endpoints(&invocation.flags);
            if is_waived {
                findings.waive("no-endpoint");
            }
            ((!is_waived).then_some(live), members)
        }
        false => {
            let message = "The cluster's versions, health and hashes were not checked.";
            findings.add(Severity::Unchecked, "cluster-unchecked", "", message, "Add --endpoints.");
            (None, Vec::new())
        }
    };
    if live.is_none() && !has_flags {
        findings.add(Severity::Unchecked, "flags-unread", "", "The flags were not checked.", GIVE_FLAGS);
    }
    if let (Some(live), Some(summary)) = (&live, directory.as_ref().and_then(Directory::summary))
        && live.excludes(summary.cluster_id, summary.member_id)
    {
        let message = "The data directory does not belong to a member of the cluster at --endpoints.";
        findings.add(Severity::Blocker, "other-cluster", "", message, "Correct the directory or the endpoints.");
    }
    if let Some(given) = given {
        mixed::check_member(&given.subject, Some(&given), "", &mut findings);
        members.push(given);
    }
    let procedure = live.as_ref().map(|live| live.procedure);
    mixed::compare(&members, procedure == Some(Procedure::Rolling), &mut findings);

    let mut text = Text::default();
    live.iter().for_each(|live| live.write(&mut text));
    directory.iter().for_each(|directory| directory.write(&mut text));
    findings.write(&mut text);
    text.section("");
    procedure.iter().for_each(|procedure| text.paragraph("Procedure: ", &procedure.description()));
    text.paragraph("Result:    ", &verdict(&findings));
    let json = json!({
        "ok": !findings.is_blocked(),
        "procedure": procedure.map(Procedure::name),
        "cluster": live.as_ref().map(Live::json),
        "directory": directory.as_ref().map(Directory::json),
        "findings": findings.json(),
    });
    format.print(&text, &json)?;
    if findings.is_blocked() { Err(Exit::silent(ERROR)) } else { Ok(()) }
}

/// Checks the directory that the command names, or else the one in the `given` flags.
fn check_directory(
    options: &Values,
    positional: &[Vec<u8>],
    given: Option<&Flags>,
    findings: &mut Findings,
) -> Result<Option<Directory>, Exit> {
    let option = |name| options.changed(name).then(|| options.path(name));
    let flag = |name| given.map(|flags| flags.values.text(name)).filter(|path| !path.is_empty()).map(PathBuf::from);
    let named = match (positional, option("data-dir")) {
        ([], path) => path,
        ([path], None) => Some(OsString::from_vec(path.clone()).into()),
        _ => return Err(Exit::error("check takes one data directory; put etcd's flags after `--`")),
    };
    if named.as_ref().is_some_and(|path| path.as_os_str().is_empty()) {
        return Err(Exit::error("the path of the data directory is empty"));
    }
    // The flags may describe another host, or paths inside a container.
    let Some(path) = named.or(flag("data-dir").filter(|path| !matches!(path.try_exists(), Ok(false)))) else {
        if options.changed("wal-dir") {
            return Err(Exit::error("--wal-dir requires a data directory"));
        }
        let message = "No data directory was checked, so its contents and free disk space are unknown.";
        let remedy = "On each member's host, run `cetera migrate check DATA_DIR`. etcd can keep running.";
        findings.add(Severity::Unchecked, "directory-unchecked", "", message, remedy);
        return Ok(None);
    };
    let wal_dir = option("wal-dir").or(flag("wal-dir")).filter(|path| !path.as_os_str().is_empty());
    let directory = Directory::check(&path, wal_dir.as_deref(), findings);
    let allow = "allow-managed-data-dir";
    directory.check_unmanaged(options.bool(allow) || given.is_some_and(|flags| flags.values.bool(allow)), findings);
    Ok(Some(directory))
}

fn given_flags(options: &Values, arguments: &[Vec<u8>], findings: &mut Findings) -> Option<Flags> {
    let mut arguments: Vec<_> = arguments.iter().cloned().map(OsString::from_vec).collect();
    let mut subject = "given flags";
    if options.changed("config-file") {
        arguments.extend(["--config-file".into(), options.path("config-file").into()]);
        subject = options.text("config-file");
    }
    let text = |text: OsString| text.to_string_lossy().into_owned();
    let environment = std::env::vars_os().map(|(name, value)| (text(name), text(value)));
    Flags::local(subject, &arguments, environment, findings)
}

fn verdict(findings: &Findings) -> String {
    let [blockers, warnings, unchecked] =
        [Severity::Blocker, Severity::Warning, Severity::Unchecked].map(|severity| findings.of(severity).count());
    let start = if blockers > 0 { format!("Not ready: {}", count(blockers, "blocker")) } else { "No blockers".into() };
    format!("{start}, {}, {} not checked.", count(warnings, "warning"), count(unchecked, "item"))
}
