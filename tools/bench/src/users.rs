//! Users of a server under test: made, and logged in.

use cetera_proto::services::MethodId;

use crate::load::requests::Requests;
use crate::load::wire;
use crate::serving::call;

/// The user that may do everything.
const ROOT: &str = "root";

/// Makes `root` and so many others, each with its name for a password, and turns users on. Returns a token of `root`.
///
/// # Errors
/// The server refuses.
pub async fn turn_on(address: &str, others: usize) -> Result<String, String> {
    for name in std::iter::once(ROOT.to_owned()).chain((0..others).map(name)) {
        ask(address, MethodId::UserAdd, &[&name, &name]).await?;
    }
    ask(address, MethodId::UserGrantRole, &[ROOT, ROOT]).await?;
    ask(address, MethodId::AuthEnable, &[]).await?;
    let answer = ask(address, MethodId::Authenticate, &[ROOT, ROOT]).await?;
    token(&answer).ok_or_else(|| "a login without a token".to_owned())
}

fn name(number: usize) -> String {
    format!("user{number}")
}

/// Asks for something whose request begins with these texts.
async fn ask(address: &str, method: MethodId, texts: &[&str]) -> Result<Vec<u8>, String> {
    let mut body = Vec::new();
    (1..).zip(texts).for_each(|(field, text)| wire::bytes(&mut body, field, text.as_bytes()));
    let path = method.method().path;
    let answer = call(address, path, &body).await.map_err(|error| format!("{path}: {error}"))?;
    answer.ok_or_else(|| format!("{path} was refused"))
}

/// The token in an `AuthenticateResponse`.
fn token(answer: &[u8]) -> Option<String> {
    let token = wire::message(answer, 2).filter(|token| !token.is_empty())?;
    String::from_utf8(token.to_vec()).ok()
}

/// Logins: each slot once, as one of the users in turn.
#[derive(Clone, Debug)]
pub struct LogIns {
    users: usize,
    left: usize,
}

impl LogIns {
    /// So many logins of so many users.
    pub fn new(count: usize, users: usize) -> LogIns {
        LogIns { users, left: count }
    }
}

impl Requests for LogIns {
    fn next(&mut self, slot: usize, body: &mut Vec<u8>) -> Option<&'static str> {
        self.left = self.left.checked_sub(1)?;
        let name = name(slot % self.users);
        wire::bytes(body, 1, name.as_bytes());
        wire::bytes(body, 2, name.as_bytes());
        Some(MethodId::Authenticate.method().path)
    }

    fn answered(&mut self, _slot: usize, _bytes: usize, message: &[u8]) -> Result<(), String> {
        token(message).map(drop).ok_or_else(|| "a login without a token".to_owned())
    }

    fn wants_answers(&self) -> bool {
        true
    }

    fn largest(&self) -> usize {
        64
    }
}
