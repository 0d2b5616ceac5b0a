//! Exposes the parsers and output formats to fuzz targets. Only they enable the `fuzz` feature.

use cetera_proto::etcdserverpb::{
    AlarmResponse, DeleteRangeResponse, LeaseTimeToLiveResponse, MemberListResponse, PutResponse, RangeResponse,
    StatusResponse, TxnResponse, WatchResponse,
};
use cetera_proto::etcdserverpb::{Compare, RequestOp as Op};
use prost::{DecodeError, Message};

use crate::printer::{Format, Output as Answer};

/// Parses a line of `txn` input as both a comparison and an operation.
pub fn txn_line(line: &[u8]) -> (Option<Compare>, Option<Op>) {
    crate::command::txn::read_line(line)
}

/// Splits a line into arguments.
pub fn words(line: &[u8]) -> Result<Vec<Vec<u8>>, String> {
    crate::go::argify(line)
}

/// Parses a command line without running it, and returns the positional arguments.
///
/// # Errors
/// Returns the text that would be printed.
pub fn command_line(args: Vec<Vec<u8>>) -> Result<Vec<Vec<u8>>, String> {
    crate::cli::read(&crate::command::ROOT, args)
}

/// Quotes `bytes` like Go's `%q`.
pub fn quote(bytes: &[u8]) -> String {
    crate::go::quote(bytes)
}

/// Decodes a response of the type that `kind` selects, and returns it in every output format.
pub fn show(kind: u8, bytes: &[u8]) -> Result<Vec<Vec<u8>>, DecodeError> {
    Ok(match kind % 11 {
        0 => all(&Answer::Get(&RangeResponse::decode(bytes)?)),
        1 => all(&Answer::Values(&RangeResponse::decode(bytes)?)),
        2 => all(&Answer::Put(&PutResponse::decode(bytes)?)),
        3 => all(&Answer::Delete(&DeleteRangeResponse::decode(bytes)?)),
        4 => all(&Answer::Txn(&TxnResponse::decode(bytes)?)),
        5 => all(&Answer::Watch(&WatchResponse::decode(bytes)?)),
        6 => all(&Answer::TimeToLive(&LeaseTimeToLiveResponse::decode(bytes)?, true)),
        7 => all(&Answer::MemberList(&MemberListResponse::decode(bytes)?)),
        8 => all(&Answer::Status(&[("http://a:1".to_string(), StatusResponse::decode(bytes)?)])),
        9 => all(&Answer::Alarm(&AlarmResponse::decode(bytes)?)),
        _ => all(&Answer::TimeToLive(&LeaseTimeToLiveResponse::decode(bytes)?, false)),
    })
}

fn all(answer: &Answer<'_>) -> Vec<Vec<u8>> {
    let formats = ["simple", "fields", "json", "protobuf", "table"];
    let formats = formats.iter().flat_map(|name| [Format::named(name, false), Format::named(name, true)]);
    formats.flatten().filter_map(|format| format.text(answer).ok()).map(|text| text.out).collect()
}
