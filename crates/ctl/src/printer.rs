//! Renders command output. Each output format has its own module.

pub(crate) mod columns;
mod fields;
mod json;
mod listing;
mod protobuf;
mod simple;
mod space;
mod table;

pub(crate) use cetera_args::bytes_text;
pub(crate) use json::message::kv_fields;
pub(crate) use json::writer::Object;
pub(crate) use listing::{Listing, Row};
pub(crate) use table::{PAIR_TITLES, lease_text, leases as lease_table, pair_cells};

use cetera_args::exit::{BAD_FEATURE, Exit};
use cetera_proto::ceterapb::FoldersResponse;
use cetera_proto::etcdserverpb::{
    AlarmResponse, AlarmType, AuthRoleGetResponse, AuthRoleListResponse, AuthStatusResponse, AuthUserGetResponse,
    AuthUserListResponse, DeleteRangeResponse, DowngradeResponse, HashKvResponse, LeaseGrantResponse,
    LeaseKeepAliveResponse, LeaseLeasesResponse, LeaseTimeToLiveResponse, MemberAddResponse, MemberListResponse,
    MemberPromoteResponse, MemberRemoveResponse, MemberUpdateResponse, MoveLeaderResponse, PutResponse, RangeResponse,
    ResponseHeader, StatusResponse, TxnResponse, WatchResponse,
};

pub(crate) enum Output<'a> {
    Get(&'a RangeResponse),
    /// `get --print-value-only`.
    Values(&'a RangeResponse),
    Put(&'a PutResponse),
    Delete(&'a DeleteRangeResponse),
    Txn(&'a TxnResponse),
    Watch(&'a WatchResponse),
    Grant(&'a LeaseGrantResponse),
    KeepAlive(&'a LeaseKeepAliveResponse),
    /// The flag is set if the keys were requested.
    TimeToLive(&'a LeaseTimeToLiveResponse, bool),
    Leases(&'a LeaseLeasesResponse),
    MemberAdd(&'a MemberAddResponse),
    MemberRemove(u64, &'a MemberRemoveResponse),
    MemberUpdate(u64, &'a MemberUpdateResponse),
    MemberPromote(u64, &'a MemberPromoteResponse),
    MemberList(&'a MemberListResponse),
    MoveLeader {
        from: u64,
        to: u64,
        response: &'a MoveLeaderResponse,
    },
    Health(&'a [Health]),
    Status(&'a [(String, StatusResponse)]),
    HashKv(&'a [(String, HashKvResponse)]),
    Alarm(&'a AlarmResponse),
    /// `du`.
    Space(&'a FoldersResponse),
    /// The confirmation message for a response that has only a header, such as a change to a user.
    Changed(String, &'a Option<ResponseHeader>),
    AuthStatus(&'a AuthStatusResponse),
    User(&'a str, &'a AuthUserGetResponse),
    Users(&'a AuthUserListResponse),
    Role(&'a str, &'a AuthRoleGetResponse),
    Roles(&'a AuthRoleListResponse),
    /// The string is the action: `validate`, `enable` or `cancel`.
    Downgrade(&'static str, &'a DowngradeResponse),
}

pub(crate) struct Health {
    pub(crate) endpoint: String,
    pub(crate) healthy: bool,
    /// The latency of the read, formatted as a Go duration.
    pub(crate) took: String,
    /// Empty if the endpoint is healthy.
    pub(crate) error: String,
}

#[derive(Copy, Clone, Debug, Eq, PartialEq)]
pub(crate) enum Format {
    Simple { hex: bool },
    Fields { hex: bool },
    Json { hex: bool },
    Protobuf,
    Table { hex: bool },
}

/// The bytes to write to stdout and stderr.
#[derive(Debug, Default)]
pub(crate) struct Text {
    pub(crate) out: Vec<u8>,
    pub(crate) err: Vec<u8>,
}

impl Format {
    pub(crate) fn named(name: &str, hex: bool) -> Option<Format> {
        match name {
            "simple" => Some(Format::Simple { hex }),
            "fields" => Some(Format::Fields { hex }),
            "json" => Some(Format::Json { hex }),
            "protobuf" => Some(Format::Protobuf),
            "table" => Some(Format::Table { hex }),
            _ => None,
        }
    }

    pub(crate) fn is_simple(self) -> bool {
        matches!(self, Format::Simple { .. })
    }

    pub(crate) fn is_json(self) -> bool {
        matches!(self, Format::Json { .. })
    }

    pub(crate) fn is_fields(self) -> bool {
        matches!(self, Format::Fields { .. })
    }

    /// Renders the output, or fails if this format does not support it.
    pub(crate) fn text(self, output: &Output<'_>) -> Result<Text, Exit> {
        let (name, out) = match self {
            Format::Simple { hex } => return Ok(simple::text(output, hex)),
            Format::Fields { hex } => ("fields", fields::text(output, hex)),
            Format::Json { hex } => ("json", json::text(output, hex)),
            Format::Protobuf => ("protobuf", protobuf::bytes(output)),
            Format::Table { hex } => ("table", table::text(output, hex)),
        };
        match out {
            Some(out) => Ok(Text { out, err: Vec::new() }),
            None => Err(Exit::new(BAD_FEATURE, format!("{name} not supported as output format"))),
        }
    }
}

/// Formats a key or a value for one line of a terminal, or for `--hex`.
pub(crate) fn printable(bytes: &[u8], hex: bool) -> String {
    if hex { bytes.iter().map(|byte| format!("\\x{byte:02x}")).collect() } else { cetera_formats::printable(bytes) }
}

fn member_rows(list: &MemberListResponse) -> (Vec<&'static str>, Vec<Vec<String>>) {
    let rows = list.members.iter().map(|m| {
        vec![
            format!("{:x}", m.id),
            if m.name.is_empty() { "unstarted" } else { "started" }.to_string(),
            m.name.clone(),
            m.peer_urls.join(","),
            m.client_urls.join(","),
            m.is_learner.to_string(),
        ]
    });
    (vec!["ID", "Status", "Name", "Peer Addrs", "Client Addrs", "Is Learner"], rows.collect())
}

fn health_rows(list: &[Health]) -> (Vec<&'static str>, Vec<Vec<String>>) {
    let row = |h: &Health| vec![h.endpoint.clone(), h.healthy.to_string(), h.took.clone(), h.error.clone()];
    (vec!["endpoint", "health", "took", "error"], list.iter().map(row).collect())
}

fn status_rows(list: &[(String, StatusResponse)]) -> (Vec<&'static str>, Vec<Vec<String>>) {
    let titles = vec![
        "endpoint",
        "ID",
        "version",
        "storage version",
        "db size",
        "in use",
        "percentage not in use",
        "quota",
        "is leader",
        "is learner",
        "raft term",
        "raft index",
        "raft applied index",
        "errors",
        "downgrade target version",
        "downgrade enabled",
    ];
    let row = |(endpoint, s): &(String, StatusResponse)| {
        let member = s.header.map_or(0, |h| h.member_id);
        let downgrade = s.downgrade_info.clone().unwrap_or_default();
        vec![
            endpoint.clone(),
            format!("{member:x}"),
            s.version.clone(),
            s.storage_version.clone(),
            bytes_text(s.db_size),
            bytes_text(s.db_size_in_use),
            format!("{}%", 100 - (s.db_size_in_use * 100).checked_div(s.db_size).unwrap_or(0)),
            bytes_text(s.db_size_quota),
            (s.leader == member).to_string(),
            s.is_learner.to_string(),
            s.raft_term.to_string(),
            s.raft_index.to_string(),
            s.raft_applied_index.to_string(),
            s.errors.join(", "),
            downgrade.target_version,
            downgrade.enabled.to_string(),
        ]
    };
    (titles, list.iter().map(row).collect())
}

fn hash_rows(list: &[(String, HashKvResponse)]) -> (Vec<&'static str>, Vec<Vec<String>>) {
    let row = |(endpoint, h): &(String, HashKvResponse)| {
        vec![endpoint.clone(), h.hash.to_string(), h.hash_revision.to_string()]
    };
    (vec!["endpoint", "hash", "hash_revision"], list.iter().map(row).collect())
}

fn alarm_name(alarm: i32) -> String {
    AlarmType::try_from(alarm).map_or_else(|_| alarm.to_string(), |a| a.as_str_name().to_string())
}
