//! Serializes users and roles in a checkpoint as length-prefixed records. The first record has the enabled flag and the
//! auth revision. All roles follow, and then all users. Long lists are split into continuation records.

use bytes::{Buf, Bytes};
use cetera_proto::authpb;
use prost::Message;

use super::AuthStore;

/// A chunk ends after the record that takes it past this size in bytes.
const CHUNK_BYTES: usize = 1 << 20;
/// Approximate limit in bytes on the permissions or role names in one record.
const RECORD_BYTES: usize = 256 << 10;

/// Exactly one of the first three fields is set.
#[derive(Clone, PartialEq, prost::Message)]
struct Record {
    #[prost(message, optional, tag = "1")]
    settings: Option<Settings>,
    #[prost(message, optional, tag = "2")]
    role: Option<authpb::Role>,
    #[prost(message, optional, tag = "3")]
    user: Option<authpb::User>,
    /// Whether this continues the role or user of the previous record.
    #[prost(bool, tag = "4")]
    continued: bool,
}

#[derive(Clone, PartialEq, prost::Message)]
struct Settings {
    #[prost(bool, tag = "1")]
    enabled: bool,
    #[prost(uint64, tag = "2")]
    revision: u64,
}

/// Passes the chunks of a store to `sink` in order. Writes nothing if the store has never changed.
pub(crate) fn write_records(
    store: &AuthStore,
    sink: &mut dyn FnMut(&[u8]) -> std::io::Result<()>,
) -> std::io::Result<()> {
    if store.is_pristine() {
        return Ok(());
    }
    let mut out = Vec::new();
    let mut write = |record: Record| -> std::io::Result<()> {
        out.extend_from_slice(&record.encode_length_delimited_to_vec());
        if out.len() >= CHUNK_BYTES {
            sink(&out)?;
            out.clear();
        }
        Ok(())
    };
    let settings = Settings { enabled: store.is_enabled(), revision: store.revision() };
    write(Record { settings: Some(settings), ..Record::default() })?;
    for role in store.roles() {
        for (at, piece) in pieces(&role.key_permission, Message::encoded_len).into_iter().enumerate() {
            let role = authpb::Role { name: role.name.clone(), key_permission: piece.to_vec() };
            write(Record { role: Some(role), continued: at > 0, ..Record::default() })?;
        }
    }
    for user in store.users() {
        for (at, piece) in pieces(&user.roles, String::len).into_iter().enumerate() {
            let user = authpb::User { roles: piece.to_vec(), ..user.clone() };
            write(Record { user: Some(user), continued: at > 0, ..Record::default() })?;
        }
    }
    if out.is_empty() { Ok(()) } else { sink(&out) }
}

/// Splits a list into pieces of about [`RECORD_BYTES`]. An empty list yields one empty piece.
fn pieces<T>(list: &[T], bytes: impl Fn(&T) -> usize) -> Vec<&[T]> {
    let (mut pieces, mut start, mut sum) = (Vec::new(), 0, 0);
    for (at, item) in list.iter().enumerate() {
        sum += bytes(item);
        if sum >= RECORD_BYTES {
            pieces.push(&list[start..=at]);
            (start, sum) = (at + 1, 0);
        }
    }
    if start < list.len() || pieces.is_empty() {
        pieces.push(&list[start..]);
    }
    pieces
}

/// Rebuilds a store from the chunks that [`write_records`] produced.
pub(crate) fn read_records(chunks: Vec<Vec<u8>>) -> Result<AuthStore, &'static str> {
    const BAD: &str = "invalid user or role record";
    let (mut settings, mut roles, mut users) = (None, Vec::<authpb::Role>::new(), Vec::<authpb::User>::new());
    for chunk in chunks {
        let mut input = Bytes::from(chunk);
        while input.has_remaining() {
            match Record::decode_length_delimited(&mut input).map_err(|_| BAD)? {
                Record { settings: Some(found), role: None, user: None, .. } if settings.is_none() => {
                    settings = Some(found);
                }
                Record { settings: None, role: Some(role), user: None, continued: false } => roles.push(role),
                Record { settings: None, role: Some(role), user: None, .. } => {
                    let before = roles.last_mut().filter(|before| before.name == role.name).ok_or(BAD)?;
                    before.key_permission.extend(role.key_permission);
                }
                Record { settings: None, role: None, user: Some(user), continued: false } => users.push(user),
                Record { settings: None, role: None, user: Some(user), .. } => {
                    let before = users.last_mut().filter(|before| before.name == user.name).ok_or(BAD)?;
                    before.roles.extend(user.roles);
                }
                _ => return Err(BAD),
            }
        }
    }
    match settings {
        None if roles.is_empty() && users.is_empty() => Ok(AuthStore::default()),
        None => Err(BAD),
        Some(Settings { enabled, revision }) => {
            AuthStore::import(enabled, revision, users, roles).map_err(|error| error.0)
        }
    }
}
