//! Implements `--root-password-file`, which enables authentication before a member serves its first client.

use std::fs::File;
use std::io::Read as _;
use std::time::{Duration, Instant};

use cetera_config::Config;
use cetera_log as log;
use cetera_proto::etcdserverpb::{self as pb, InternalRaftRequest as Request};
use cetera_proto::services::MethodId;
use cetera_services::PASSWORD_BYTES_MAX;
use cetera_state::auth::ROOT;
use cetera_state::version::AUTH_FEATURE_LEVEL;

use crate::proposer::{ProposeError, Proposer};
use crate::requests::audit::Line;
use crate::versions;

const FILE_BYTES_MAX: u64 = 4 << 10;
const RETRY: Duration = Duration::from_millis(200);
/// How long a member's copy of the file may lag behind another's. The kubelet refreshes a Secret within this time.
const FILE_LAG: Duration = Duration::from_secs(150);

pub(crate) struct RootPassword(String);

impl RootPassword {
    /// Returns `None` without the flag.
    pub(crate) fn read(config: &Config) -> Result<Option<RootPassword>, String> {
        let path = config.flags.text("root-password-file");
        if path.is_empty() {
            return Ok(None);
        }
        let mut bytes = Vec::new();
        let read = File::open(path).and_then(|file| file.take(FILE_BYTES_MAX).read_to_end(&mut bytes));
        let password = read.map_err(|error| error.to_string()).and_then(|_| parse(&bytes));
        password.map(|it| Some(RootPassword(it))).map_err(|error| format!("--root-password-file={path}: {error}"))
    }

    /// Retries until authentication is enabled. Other members may be taking the same steps.
    pub(crate) fn enable_auth(self, proposer: &Proposer) -> Result<(), String> {
        let mut has_set_password = false;
        while !proposer.node.published().auth.is_enabled() {
            let request = self.next_request(proposer, has_set_password);
            let sets_password =
                request.iter().any(|it| it.auth_user_add.is_some() || it.auth_user_change_password.is_some());
            match request.and_then(|request| propose(proposer, request)) {
                Ok(()) => has_set_password |= sets_password,
                Err(ProposeError::Failed(error)) if !proposer.node.has_ended() => {
                    log::info!("retrying to enable authentication", "error" = error);
                    proposer.node.wait_for_end(RETRY);
                }
                Err(_) => return Err("the node has stopped".to_owned()),
            }
        }
        Ok(())
    }

    fn next_request(&self, proposer: &Proposer, has_set_password: bool) -> Result<Request, ProposeError> {
        let (published, mut request, name) = (proposer.node.published(), Request::default(), ROOT.to_owned());
        let hash = || proposer.node.logins().hash_password(&self.0);
        match published.auth.users().find(|user| user.name == ROOT) {
            _ if published.feature_level < AUTH_FEATURE_LEVEL && !published.migrating => {
                let supported = versions::check_support(&proposer.node, AUTH_FEATURE_LEVEL);
                supported.map_err(|error| ProposeError::Failed(error.row().1.to_owned()))?;
                request.feature_level_set = Some(pb::FeatureLevelSetRequest { level: AUTH_FEATURE_LEVEL });
            }
            None => {
                let add = pb::AuthUserAddRequest { name, hashed_password: hash(), ..Default::default() };
                request.auth_user_add = Some(add.into());
            }
            Some(_) if !has_set_password => {
                let change = pb::AuthUserChangePasswordRequest { name, hashed_password: hash(), ..Default::default() };
                request.auth_user_change_password = Some(change.into());
            }
            Some(root) if !root.roles.contains(&name) => {
                request.auth_user_grant_role =
                    Some(pb::AuthUserGrantRoleRequest { user: name.clone(), role: name }.into());
            }
            Some(_) => request.auth_enable = Some(pb::AuthEnableRequest {}),
        }
        Ok(request)
    }
}

/// Follows changes to the file while authentication is enabled.
#[derive(Default)]
pub(crate) struct PasswordWatch {
    /// The file's password when it last was root's, and that time.
    matched: Option<(String, Instant)>,
    /// The last password and hash that were compared, and whether they matched. Comparing is slow.
    compared: Option<(String, Vec<u8>, bool)>,
}

impl PasswordWatch {
    /// Gives root the file's password if root still has the file's previous one. Any other difference may be an
    /// operator's change, or a wrong file. Returns whether there is such a difference to report.
    pub(crate) fn check(&mut self, config: &Config, proposer: &Proposer) -> bool {
        let (auth, logins) = (proposer.node.published().auth.clone(), proposer.node.logins());
        let Some(root) = auth.users().find(|user| user.name == ROOT).filter(|_| auth.is_enabled()) else {
            return false;
        };
        let password = match RootPassword::read(config) {
            Ok(Some(RootPassword(password))) => password,
            other => return other.is_err(),
        };
        let hash = root.password.to_vec();
        let known = self.compared.take().filter(|(old, old_hash, _)| (old, old_hash) == (&password, &hash));
        let matches = known.as_ref().map_or_else(|| logins.is_password(&password, &hash), |(.., matches)| *matches);
        let is_previous = |(old, _): &(String, Instant)| *old != password && logins.is_password(old, &hash);
        if matches {
            self.matched = Some((password.clone(), Instant::now()));
        } else if known.is_none() && self.matched.as_ref().is_some_and(is_previous) {
            let (name, hashed_password) = (ROOT.to_owned(), logins.hash_password(&password));
            let change = pb::AuthUserChangePasswordRequest { name, hashed_password, ..Default::default() };
            let request = Request { auth_user_change_password: Some(change.into()), ..Request::default() };
            if propose(proposer, request).is_ok() {
                log::info!("changed root's password, because --root-password-file has changed");
            }
            return false;
        }
        self.compared = Some((password, hash, matches));
        !matches && self.matched.as_ref().is_none_or(|(_, at)| at.elapsed() > FILE_LAG)
    }
}

fn propose(proposer: &Proposer, request: Request) -> Result<(), ProposeError> {
    let methods = [
        (request.auth_user_add.is_some(), MethodId::UserAdd),
        (request.auth_user_change_password.is_some(), MethodId::UserChangePassword),
        (request.auth_user_grant_role.is_some(), MethodId::UserGrantRole),
        (request.auth_enable.is_some(), MethodId::AuthEnable),
    ];
    if let Some((_, method)) = methods.into_iter().find(|(is_set, _)| *is_set) {
        proposer.node.audit(|| Line::of_member("root-password-file", method, vec![("name", ROOT.to_owned())]));
    }
    proposer.propose(request)
}

/// Returns the only line of a password file.
fn parse(bytes: &[u8]) -> Result<String, String> {
    let text = cetera_formats::decode_text(bytes)?;
    let mut lines = text.split(['\r', '\n']).filter(|line| !line.trim().is_empty());
    match (lines.next(), lines.next()) {
        (None, _) => Err("it is empty".to_owned()),
        (_, Some(_)) => Err("it has more than one line".to_owned()),
        (Some(line), _) if line.len() > PASSWORD_BYTES_MAX => {
            Err(format!("the password exceeds {PASSWORD_BYTES_MAX} bytes"))
        }
        (Some(line), _) if line != line.trim() => Err("the password starts or ends with whitespace".to_owned()),
        (Some(line), _) => Ok(line.to_owned()),
    }
}

#[cfg(test)]
mod tests {
    use super::parse;

    #[test]
    fn line_endings_and_a_bom_are_not_part_of_the_password() {
        for text in ["a b", "a b\n", "\u{feff}a b\r\n", "\n \na b\r\r"] {
            assert_eq!(parse(text.as_bytes()).as_deref(), Ok("a b"), "{text:?}");
        }
        assert_eq!(parse(b"\xff\xfea\0\xe9\0\r\0\n\0").as_deref(), Ok("aé"));
        for (bytes, cause) in [
            (&b"\n"[..], "empty"),
            (b"a\nb", "one line"),
            (b"a ", "whitespace"),
            (b"a\0", "UTF-8"),
            (&[b'a'; 73], "72 bytes"),
        ] {
            assert!(parse(bytes).unwrap_err().contains(cause), "{cause}");
        }
    }
}
