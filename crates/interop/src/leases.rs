//! Translates forwarded lease requests into the HTTP calls that an etcd leader serves on its peer port (P-10).

use bytes::Bytes;
use cetera_proto::ceterapb::{LeaseTime, lease_question::Question, lease_reply::Reply};
use cetera_proto::etcdserverpb::{LeaseKeepAliveRequest, LeaseKeepAliveResponse, LeaseTimeToLiveRequest};
use cetera_proto::leasepb::{LeaseInternalRequest, LeaseInternalResponse};
use prost::Message as _;

/// etcd's own limit. A response can list every key that is attached to a lease.
pub const RESPONSE_BYTES_MAX: usize = 100 << 20;

/// One `POST` to the leader.
#[derive(Copy, Clone, Debug)]
pub enum LeaseCall {
    Renew(i64),
    TimeToLive { lease: i64, keys: bool },
}

impl LeaseCall {
    /// Returns `None` for the list of leases, which etcd members never request from the leader.
    pub fn of(question: Question) -> Option<Self> {
        match question {
            Question::Renew(lease) => Some(Self::Renew(lease)),
            Question::TimeToLive(lease) => Some(Self::TimeToLive { lease, keys: false }),
            Question::TimeToLiveAndKeys(lease) => Some(Self::TimeToLive { lease, keys: true }),
            Question::Leases(_) => None,
        }
    }

    pub fn path(self) -> &'static str {
        match self {
            Self::Renew(_) => "/leases",
            Self::TimeToLive { .. } => "/leases/internal",
        }
    }

    pub fn body(self) -> Bytes {
        match self {
            Self::Renew(id) => LeaseKeepAliveRequest { id }.encode_to_vec().into(),
            Self::TimeToLive { lease: id, keys } => {
                let request = Some(LeaseTimeToLiveRequest { id, keys });
                LeaseInternalRequest { lease_time_to_live_request: request }.encode_to_vec().into()
            }
        }
    }

    /// Decodes the leader's response. Returns `None` if the call failed and should be retried.
    pub(crate) fn reply(self, status: u16, body: Bytes) -> Option<Reply> {
        // A proxy or a member that is still starting can also respond with 404.
        let is_missing = status == 404 && body.trim_ascii_end() == b"lease not found";
        match self {
            Self::Renew(_) if is_missing => Some(Reply::Renewed(0)),
            Self::TimeToLive { .. } if is_missing => Some(Reply::Time(LeaseTime { ttl: -1, ..LeaseTime::default() })),
            _ if status != 200 => None,
            Self::Renew(lease) => {
                let renewed = LeaseKeepAliveResponse::decode(body).ok()?;
                (renewed.id == lease && renewed.ttl > 0).then_some(Reply::Renewed(renewed.ttl))
            }
            Self::TimeToLive { lease, .. } => {
                let found = LeaseInternalResponse::decode(body).ok()?.lease_time_to_live_response?;
                let time = LeaseTime { ttl: found.ttl, granted: found.granted_ttl, keys: found.keys };
                (found.id == lease).then_some(Reply::Time(time))
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_the_lessors_own_error_reports_a_lease_as_missing() {
        let (renew, query) = (LeaseCall::Renew(5), LeaseCall::TimeToLive { lease: 5, keys: false });
        assert_eq!(renew.reply(404, "lease not found\n".into()), Some(Reply::Renewed(0)));
        let missing = LeaseTime { ttl: -1, granted: 0, keys: Vec::new() };
        assert_eq!(query.reply(404, "lease not found\n".into()), Some(Reply::Time(missing)));
        for (status, body) in [
            (404, "404 page not found\n"),
            (400, "not a primary lessor\n"),
            (500, "not a primary lessor\n"),
            (408, "waiting for node to catch up its applied index has timed out\n"),
            (200, ""),
            (200, "<html>"),
        ] {
            assert_eq!((renew.reply(status, body.into()), query.reply(status, body.into())), (None, None), "{body}");
        }
        let renewed = |id| LeaseKeepAliveResponse { header: None, id, ttl: 9 }.encode_to_vec().into();
        assert_eq!((renew.reply(200, renewed(5)), renew.reply(200, renewed(6))), (Some(Reply::Renewed(9)), None));
    }
}
