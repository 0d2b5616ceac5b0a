//! Exposes the parsers and output formats to fuzz targets. Only they enable the `fuzz` feature.

pub use cetera_formats::quote;
use cetera_proto::etcdserverpb::{
    AlarmResponse, DeleteRangeResponse, LeaseTimeToLiveResponse, MemberListResponse, PutResponse, RangeResponse,
    StatusResponse, TxnResponse, WatchResponse,
};
use cetera_proto::etcdserverpb::{Compare, RequestOp};
use prost::{DecodeError, Message};

use crate::printer::{Format, Output};

/// Parses a line of `txn` input as both a comparison and an operation.
pub fn txn_line(line: &[u8]) -> (Option<Compare>, Option<RequestOp>) {
    cetera_args::silence_warnings();
    crate::command::txn::read_line(line)
}

pub fn words(line: &[u8]) -> Result<Vec<Vec<u8>>, String> {
    crate::argify::argify(line)
}

/// Parses a command line without running it, and returns the positional arguments.
///
/// # Errors
/// Returns the text that would be printed.
pub fn command_line(args: Vec<Vec<u8>>) -> Result<Vec<Vec<u8>>, String> {
    cetera_args::read(&crate::command::ROOT, args)
}

/// Decodes a response of the type that `kind` selects, and returns it in every output format.
pub fn show(kind: u8, bytes: &[u8]) -> Result<Vec<Vec<u8>>, DecodeError> {
    Ok(match kind % 11 {
        0 => all(&Output::Get(&RangeResponse::decode(bytes)?)),
        1 => all(&Output::Values(&RangeResponse::decode(bytes)?)),
        2 => all(&Output::Put(&PutResponse::decode(bytes)?)),
        3 => all(&Output::Delete(&DeleteRangeResponse::decode(bytes)?)),
        4 => all(&Output::Txn(&TxnResponse::decode(bytes)?)),
        5 => all(&Output::Watch(&WatchResponse::decode(bytes)?)),
        6 => all(&Output::TimeToLive(&LeaseTimeToLiveResponse::decode(bytes)?, true)),
        7 => all(&Output::MemberList(&MemberListResponse::decode(bytes)?)),
        8 => all(&Output::Status(&[("http://a:1".to_string(), StatusResponse::decode(bytes)?)])),
        9 => all(&Output::Alarm(&AlarmResponse::decode(bytes)?)),
        _ => all(&Output::TimeToLive(&LeaseTimeToLiveResponse::decode(bytes)?, false)),
    })
}

fn all(output: &Output<'_>) -> Vec<Vec<u8>> {
    let formats = ["simple", "fields", "json", "protobuf", "table"];
    let formats = formats.iter().flat_map(|name| [Format::named(name, false), Format::named(name, true)]);
    formats.flatten().filter_map(|format| format.text(output).ok()).map(|text| text.out).collect()
}
