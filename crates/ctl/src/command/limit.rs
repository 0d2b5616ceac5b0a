//! Implements `limit set`, `limit list` and `limit remove`.

use std::os::unix::ffi::OsStringExt as _;

use cetera_args::exit::{BAD_FEATURE, Exit};
use cetera_args::report::{json_line, note};
use cetera_args::{Command, Flag, Invocation, print, warn};
use cetera_formats::{Size, printable, report_line};
use cetera_proto::ceterapb::{Limit, LimitListRequest, LimitRemoveRequest, LimitSetRequest, LimitUsage};
use cetera_state::usage_limits::{CLEAR, validate_client};
use serde_json::{Value, json};

use super::MAINTENANCE;
use crate::connect::Session;
use crate::printer::columns;

const PREFIX: Flag = Flag::text("prefix", "", "The keys that the limit applies to");
const CLIENT: Flag = Flag::text("client", "", "The user, certificate name or IP address that the limit applies to");
const WITH_ALLOWANCE: &str = "Each existing key may still grow by up to 1KiB past a size limit.";
const WITHOUT_ALLOWANCE: &str = "existing keys cannot grow at all under a full prefix, which keeps Kubernetes from deleting \
    pods. Set --bytes again while every member is running";

pub(super) const COMMAND: Command = Command {
    usage: "limit <subcommand>",
    short: "Limits what a key prefix or a client may use",
    long: "Limits what a key prefix or a client may use. Requires a Cetera server.",
    group: MAINTENANCE,
    needs_full_name: true,
    children: &[
        Command {
            long: "Sets limits on a prefix or a client. Values that are not given stay as they are, and \"none\" clears one.
A client's limits apply on each member separately.",
            example: "  cetera limit set --prefix /tenant-a/ --bytes 1GiB --keys 100000
  cetera limit set --client batch --writes-per-second 200 --watches 1000",
            flags: &[
                PREFIX,
                CLIENT,
                Flag::text("bytes", "", "The size of the prefix's live keys and values, such as 500MB or 1GiB").bytes(),
                Flag::text("keys", "", "The number of the prefix's keys"),
                Flag::text("writes-per-second", "", "The client's writes per second"),
                Flag::text("reads-per-second", "", "The client's reads per second"),
                Flag::text("watches", "", "The client's open watches"),
            ],
            ..Command::new("set", "Sets limits on a prefix or a client", set)
        },
        Command::new("list", "Lists each limit with its current usage", list),
        Command::new("remove", "Removes all limits of a prefix or a client", remove).flags(&[PREFIX, CLIENT]),
    ],
    ..Command::EMPTY
};

/// Returns the name, the value and the usage of each quantity that is limited.
fn values(limit: &Limit, used: &LimitUsage) -> impl Iterator<Item = (&'static str, i64, i64)> {
    let all = [
        ("bytes", limit.bytes, used.bytes),
        ("keys", limit.keys, used.keys),
        ("writes-per-second", limit.writes_per_second, used.writes_per_second),
        ("reads-per-second", limit.reads_per_second, used.reads_per_second),
        ("watches", limit.watches, used.watches),
    ];
    all.into_iter().filter(|(_, value, _)| *value > 0)
}

fn amount(name: &str, value: i64) -> String {
    if name == "bytes" { Size(value as usize).to_string() } else { value.to_string() }
}

fn subject(limit: &Limit) -> String {
    match limit.prefix.is_empty() {
        true => format!("client {}", printable(limit.client.as_bytes())),
        false => format!("prefix {}", printable(&limit.prefix)),
    }
}

/// Reads `--prefix` or `--client`.
fn read_subject(invocation: &Invocation) -> Result<Limit, Exit> {
    invocation.require_args(0, "name the keys with --prefix, or the client with --client")?;
    let (prefix, client) =
        (invocation.flags.path("prefix").into_os_string().into_vec(), invocation.flags.text("client"));
    if prefix.is_empty() == client.is_empty() {
        return Err(Exit::bad_args("set either --prefix or --client, to a value that is not empty"));
    }
    Ok(Limit { prefix: prefix.into(), client: client.to_owned(), ..Limit::default() })
}

fn open(invocation: &Invocation) -> Result<Session, Exit> {
    let session = Session::open(invocation)?;
    match session.format.is_fields() || session.format == crate::printer::Format::Protobuf {
        true => Err(Exit::new(BAD_FEATURE, "limit supports only the simple, table and json formats")),
        false => Ok(session),
    }
}

fn set(invocation: &Invocation) -> Result<(), Exit> {
    let subject_only = read_subject(invocation)?;
    // The server checks this too, but its error cannot name the flag.
    let client = &subject_only.client;
    validate_client(client).map_err(|problem| Exit::bad_args(format!("--client: {problem}")))?;
    if client == "localhost" {
        warn("localhost is taken as a user or certificate name; to limit this host, use 127.0.0.1 or ::1");
    }
    let value = |name: &str, is_of_prefix: bool| {
        let text = invocation.flags.text(name);
        let (parsed, example) = match name {
            _ if !invocation.flags.changed(name) => return Ok(0),
            _ if is_of_prefix == subject_only.prefix.is_empty() => {
                let needed = if is_of_prefix { "--prefix" } else { "--client" };
                return Err(Exit::bad_args(format!("--{name} applies only to a {needed}")));
            }
            _ if text == "none" => return Ok(CLEAR),
            "bytes" => (Size::parse(text).and_then(|size| i64::try_from(size.0).ok()), "a positive size such as 1GiB"),
            _ => (text.trim().parse().ok(), "a whole number of at least 1"),
        };
        let invalid =
            || Exit::bad_args(format!("--{name}: {text:?} is invalid; use {example}, or \"none\" to clear it"));
        parsed.filter(|value| *value > 0).ok_or_else(invalid)
    };
    let change = Limit {
        bytes: value("bytes", true)?,
        keys: value("keys", true)?,
        writes_per_second: value("writes-per-second", false)?,
        reads_per_second: value("reads-per-second", false)?,
        watches: value("watches", false)?,
        ..subject_only.clone()
    };
    if change == subject_only {
        return Err(Exit::bad_args(match change.prefix.is_empty() {
            true => "set at least one of --writes-per-second, --reads-per-second and --watches",
            false => "set at least one of --bytes and --keys",
        }));
    }
    let session = open(invocation)?;
    let limit = session.call_own("limit", &LimitSetRequest { limit: Some(change) })?.limit.unwrap_or_default();
    if limit.has_allowance {
        note(WITH_ALLOWANCE);
    }
    warn_without_allowance([&limit]);
    let usage = LimitUsage::default();
    let values: Vec<_> =
        values(&limit, &usage).map(|(name, value, _)| format!("{name}={}", amount(name, value))).collect();
    let scope = if limit.prefix.is_empty() { ", on each member" } else { "" };
    let text = match values.is_empty() {
        _ if session.format.is_json() => json_line(&limit_json(&limit, None).to_string()),
        true => format!("Removed the limits of {}\n", subject(&limit)),
        false => format!("Limited {} to {}{scope}\n", subject(&limit), values.join(" ")),
    };
    print(text.as_bytes())
}

fn warn_without_allowance<'a>(limits: impl IntoIterator<Item = &'a Limit>) {
    if limits.into_iter().any(|limit| limit.bytes > 0 && !limit.has_allowance) {
        warn(WITHOUT_ALLOWANCE);
    }
}

fn remove(invocation: &Invocation) -> Result<(), Exit> {
    let (limit, session) = (read_subject(invocation)?, open(invocation)?);
    session.call_own("limit", &LimitRemoveRequest { prefix: limit.prefix.clone(), client: limit.client.clone() })?;
    let text = match session.format.is_json() {
        true => json_line(&limit_json(&limit, None).to_string()),
        false => format!("Removed the limits of {}\n", subject(&limit)),
    };
    print(text.as_bytes())
}

fn list(invocation: &Invocation) -> Result<(), Exit> {
    invocation.require_args(0, "limit list takes no arguments")?;
    let session = open(invocation)?;
    let response = session.call_own("limit", &LimitListRequest {})?;
    if session.format.is_json() {
        let list = json!({"limits": usages_json(&response.limits), "missing": response.missing});
        return print(json_line(&list.to_string()).as_bytes());
    }
    response.missing.iter().for_each(|sentence| warn(report_line(sentence)));
    warn_without_allowance(response.limits.iter().flat_map(|usage| &usage.limit));
    let lines = match session.format.is_simple() {
        true if response.limits.is_empty() => vec!["No limits are set.".to_owned()],
        true => lines(&response.limits),
        false => return print(cetera_args::narrow_table_text(&TITLES, &rows(&response.limits)).as_bytes()),
    };
    print((lines.join("\n") + "\n").as_bytes())
}

const TITLES: [&str; 4] = ["REJECTED", "ID", "USED/LIMIT", "SUBJECT"];

fn rows(limits: &[LimitUsage]) -> Vec<Vec<String>> {
    let row = |usage: &LimitUsage| {
        let limit = usage.limit.as_ref()?;
        let value = |(name, value, used)| format!("{name}={}/{}", amount(name, used), amount(name, value));
        let values: Vec<_> = values(limit, usage).map(value).collect();
        Some(vec![usage.rejected.to_string(), usage.id.clone(), values.join(","), subject(limit)])
    };
    limits.iter().filter_map(row).collect()
}

pub(super) fn lines(limits: &[LimitUsage]) -> Vec<String> {
    let has_clients = limits.iter().flat_map(|usage| &usage.limit).any(|limit| limit.prefix.is_empty());
    let note = "A client's limits apply on each member, and its usage is that on the busiest one.";
    columns::lines(&TITLES, 1, &rows(limits)).into_iter().chain(has_clients.then(|| note.to_owned())).collect()
}

pub(super) fn usages_json(limits: &[LimitUsage]) -> Vec<Value> {
    limits.iter().filter_map(|usage| Some(limit_json(usage.limit.as_ref()?, Some(usage)))).collect()
}

fn limit_json(limit: &Limit, usage: Option<&LimitUsage>) -> Value {
    let mut object = usage.map_or_else(|| json!({}), |usage| json!({"id": usage.id, "rejected": usage.rejected}));
    match limit.prefix.is_empty() {
        true => object["client"] = limit.client.clone().into(),
        false => columns::add_name(&mut object, "prefix", &limit.prefix),
    }
    for (name, value, used) in values(limit, usage.unwrap_or(&LimitUsage::default())) {
        object[name.replace('-', "_")] = value.into();
        if usage.is_some() {
            object["usage"][name.replace('-', "_")] = used.into();
        }
    }
    object
}
