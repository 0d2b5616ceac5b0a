//! Tests the audit lines of writes whose response does not reach the client.

use cetera_proto::etcdserverpb::{DeleteRangeResponse, ResponseHeader};
use cetera_services::status::too_long;
use cetera_services::summary::RequestSummary;
use cetera_services::transport::{CallId, CallMetadata, Inbound, Mail, Outbound, Services};
use prost::Message as _;

use super::*;
use crate::front::Frontend;
use crate::front::message::prefix;
use crate::metrics::FrontendCounters;
use crate::requests::RequestObserver;

struct Idle;

impl Services for Idle {
    fn handle(&mut self, _: &mut Vec<Inbound>, _: &mut Vec<Outbound>) {}
    fn deliver(&mut self, _: &mut Vec<Mail>, _: &mut Vec<Outbound>) {}
    fn tick(&mut self, _: u64, _: &mut Vec<Outbound>) {}
    fn full(&mut self, _: CallId) {}
}

/// Returns the only audit line of a DeleteRange whose client disconnects after `output`.
fn line_after(output: impl FnOnce(CallId) -> Outbound) -> String {
    let audit = AuditLog::new(false);
    let observer = RequestObserver { audit: Some(Arc::clone(&audit)), ..RequestObserver::default() };
    let frontend = Frontend::new(1 << 20, FrontendCounters::register(), observer, Arc::default());
    let call = frontend.open_local(MethodId::DeleteRange.method(), CallMetadata::default(), None);
    frontend.deliver(&mut vec![output(CallId(0))], &mut Idle);
    drop(call);
    let (queue, mut text) = (audit.lock(), String::new());
    assert_eq!(queue.lines.len(), 1);
    queue.lines[0].render(&mut text);
    text
}

#[test]
fn a_write_is_logged_when_its_response_starts() {
    let header = Some(ResponseHeader { revision: 7, ..Default::default() });
    let start = DeleteRangeResponse { header, ..Default::default() }.encode_to_vec();
    let data = [&prefix(1 << 20)[..], &start].concat().into();
    let line = line_after(|call| Outbound::Part { call, data, is_last: false });
    assert!(line.ends_with("\"revision\":7,\"result\":\"OK\"}\n"), "{line}");
}

#[test]
fn a_write_with_an_oversized_response_is_logged_as_executed() {
    let line = line_after(|call| Outbound::Finish { call, status: too_long(1 << 31) });
    assert!(line.contains("ResourceExhausted") && line.ends_with("\"executed\":true}\n"), "{line}");
}

#[test]
fn a_flood_of_denials_leaves_room_for_changes_and_is_counted_before_them() {
    let (audit, denials) = (AuditLog::new(false), 100_000);
    (0..denials).for_each(|_| audit.add(Line::of_page(None, "/", "denied")));
    let summary = RequestSummary::default().keys("put", vec![b'k'; 2 * QUEUE_BYTES_MAX].into(), Default::default());
    let record = crate::requests::RequestRecord { may_run: true, ..Default::default() };
    audit.add(Line::of_call(MethodId::Put.method(), &record, summary, Some(&cetera_services::status::ok())));
    let (lines, missing) = audit.take(false).expect("the log is open");
    let change = lines.back().filter(|line| line.is_change).expect("the change is queued");
    assert_eq!((change.missing_before + lines.len() as u64 - 1, missing), (denials, 0));
}
