//! How a connection logs in, where clients do: before its first call, and again when its token is no good any more.

use bytes::Bytes;
use cetera_proto::etcdserverpb as pb;
use cetera_proto::services::MethodId;
use cetera_services::status::{Code, Error};
use prost::Message as _;

use super::{Connections, WHOLE};
use crate::client::Conn;
use crate::packet::{Answer, Packet};

/// How far a connection is with it.
#[derive(Debug, Default)]
pub(super) enum Login {
    /// What is sent next begins with it.
    #[default]
    Needed,
    /// Under way as this call; everything else waits for its end.
    UnderWay { call: u64, token: Option<Bytes>, waiting: Vec<(u64, Packet)> },
    /// Done; without a token there were no users yet.
    Done(Option<Bytes>),
}

impl Login {
    /// The server refused something for this reason.
    pub(super) fn refused(&mut self, why: &str) {
        if wants_login(why) && matches!(self, Login::Done(_)) {
            *self = Login::Needed;
        }
    }
}

impl Connections {
    /// What is to be sent now when a client that logs in wants to send this.
    pub(crate) fn as_user(&mut self, conn: Conn, call: u64, packet: Packet) -> Option<(u64, Packet)> {
        let connection = &mut self.all[conn.0 as usize];
        match &mut connection.login {
            Login::Needed => {
                let number = connection.next_call;
                connection.next_call += 1;
                connection.login = Login::UnderWay { call: number, token: None, waiting: vec![(call, packet)] };
                let name = &self.users[connection.client];
                let request = pb::AuthenticateRequest { name: name.clone(), password: name.clone() };
                let (method, body) = (MethodId::Authenticate, request.encode_to_vec().into());
                Some((number, Packet::Open { method, body, half_close: true, token: None }))
            }
            Login::UnderWay { waiting, .. } => {
                waiting.push((call, packet));
                None
            }
            Login::Done(shown) => Some(match packet {
                Packet::Open { method, body, half_close, .. } => {
                    (call, Packet::Open { method, body, half_close, token: shown.clone() })
                }
                packet => (call, packet),
            }),
        }
    }

    /// Whether a call is the login under way.
    pub(crate) fn is_login(&self, conn: Conn, call: u64) -> bool {
        matches!(&self.get(conn).login, Login::UnderWay { call: login, .. } if *login == call)
    }

    /// A member answers the login under way; what waited for it, or why it failed.
    pub(crate) fn login(&mut self, conn: Conn, answer: Answer) -> Result<Vec<(u64, Packet)>, String> {
        let connection = self.get_mut(conn);
        let Login::UnderWay { token, waiting, .. } = &mut connection.login else {
            unreachable!("the caller looked");
        };
        match answer {
            Answer::Message(body) => {
                let answer = pb::AuthenticateResponse::decode(body).expect(WHOLE);
                *token = Some(answer.token.into());
                Ok(Vec::new())
            }
            Answer::End(status) if status.code == Code::Ok as u32 || says(&status.message, Error::AuthNotEnabled) => {
                let (token, waiting) = (token.take(), std::mem::take(waiting));
                connection.login = Login::Done(token);
                Ok(waiting)
            }
            Answer::End(status) => Err(status.message),
        }
    }
}

/// Whether a refusal is this one.
fn says(why: &str, error: Error) -> bool {
    why.contains(error.row().1)
}

/// Whether who logs in anew may fare better.
pub(super) fn wants_login(why: &str) -> bool {
    [Error::InvalidAuthToken, Error::UserEmpty, Error::AuthOldRevision].into_iter().any(|error| says(why, error))
}
