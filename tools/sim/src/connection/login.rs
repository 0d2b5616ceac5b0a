//! Logs a connection in before its first call, and again when its token becomes invalid.

use bytes::Bytes;
use cetera_proto::etcdserverpb as pb;
use cetera_proto::services::MethodId;
use cetera_services::status::{Code, Error};
use prost::Message as _;

use super::{COMPLETE, Connections};
use crate::client::Conn;
use crate::packet::{Packet, ServerPacket};

#[derive(Debug, Default)]
pub(super) enum Login {
    /// The next call must log in first.
    #[default]
    Needed,
    /// Other packets wait until this call ends.
    InFlight { call: u64, token: Option<Bytes>, waiting: Vec<(u64, Packet)> },
    /// There is no token if auth was not enabled yet.
    Done(Option<Bytes>),
}

impl Login {
    /// Requires a new login if the error calls for one.
    pub(super) fn rejected(&mut self, why: &str) {
        if needs_login(why) && matches!(self, Login::Done(_)) {
            *self = Login::Needed;
        }
    }
}

impl Connections {
    /// Returns the packet to send now: `packet` with the token, a login, or nothing while a login is in flight.
    pub(crate) fn as_user(&mut self, conn: Conn, call: u64, packet: Packet) -> Option<(u64, Packet)> {
        let connection = &mut self.all[conn.0 as usize];
        match &mut connection.login {
            Login::Needed => {
                let number = connection.next_call;
                connection.next_call += 1;
                connection.login = Login::InFlight { call: number, token: None, waiting: vec![(call, packet)] };
                let name = &self.users[connection.client];
                let request = pb::AuthenticateRequest { name: name.clone(), password: name.clone() };
                Some((number, Packet::open(MethodId::Authenticate, request.encode_to_vec().into())))
            }
            Login::InFlight { waiting, .. } => {
                waiting.push((call, packet));
                None
            }
            Login::Done(token) => Some(match packet {
                Packet::Open { method, body, half_close, timeout_ms, .. } => {
                    (call, Packet::Open { method, body, half_close, token: token.clone(), timeout_ms })
                }
                packet => (call, packet),
            }),
        }
    }

    pub(crate) fn has_logged_in(&self, conn: Conn) -> bool {
        matches!(self.get(conn).login, Login::Done(_))
    }

    pub(crate) fn is_login(&self, conn: Conn, call: u64) -> bool {
        matches!(&self.get(conn).login, Login::InFlight { call: login, .. } if *login == call)
    }

    /// Handles a response to the login. Returns the packets that waited for it, or the error.
    pub(crate) fn login(&mut self, conn: Conn, packet: ServerPacket) -> Result<Vec<(u64, Packet)>, String> {
        let connection = self.get_mut(conn);
        let Login::InFlight { token, waiting, .. } = &mut connection.login else {
            unreachable!("checked by the caller");
        };
        match packet {
            ServerPacket::Message(body) => {
                let response = pb::AuthenticateResponse::decode(body).expect(COMPLETE);
                *token = Some(response.token.into());
                Ok(Vec::new())
            }
            ServerPacket::End(status)
                if status.code == Code::Ok as u32 || is_error(&status.message, Error::AuthNotEnabled) =>
            {
                let (token, waiting) = (token.take(), std::mem::take(waiting));
                connection.login = Login::Done(token);
                Ok(waiting)
            }
            ServerPacket::End(status) => Err(status.message),
        }
    }
}

fn is_error(why: &str, error: Error) -> bool {
    why.contains(error.row().1)
}

/// Whether a new login may resolve the error.
pub(super) fn needs_login(why: &str) -> bool {
    [Error::InvalidAuthToken, Error::UserEmpty, Error::AuthOldRevision].into_iter().any(|error| is_error(why, error))
}
