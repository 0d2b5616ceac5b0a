//! Provides the protobuf primitives that hot paths use instead of the generated types: varints, field keys, and the
//! field numbers of a log entry.

use bytes::BufMut;

/// Returns the length of `value` encoded as a varint.
#[inline]
pub const fn varint_len(value: u64) -> usize {
    (64 - (value | 1).leading_zeros() as usize).div_ceil(7)
}

/// Appends `value` as a varint.
#[inline]
pub fn put_varint(out: &mut impl BufMut, mut value: u64) {
    while value >= 0x80 {
        out.put_u8(value as u8 | 0x80);
        value >>= 7;
    }
    out.put_u8(value as u8);
}

/// Consumes a varint from the start of `input`. Returns `None` and consumes nothing if the varint is truncated or
/// longer than ten bytes.
#[inline]
pub fn take_varint(input: &mut &[u8]) -> Option<u64> {
    let value;
    (value, *input) = match *input {
        [only @ ..0x80, rest @ ..] => (u64::from(*only), rest),
        [low, high @ ..0x80, rest @ ..] => (u64::from(*high) << 7 | u64::from(low & 0x7f), rest),
        longer => split_varint(longer)?,
    };
    Some(value)
}

fn split_varint(input: &[u8]) -> Option<(u64, &[u8])> {
    let mut value = 0u64;
    for at in 0..10 {
        let byte = *input.get(at)?;
        value |= u64::from(byte & 0x7f) << (7 * at);
        if byte < 0x80 {
            return Some((value, &input[at + 1..]));
        }
    }
    None
}

/// Returns the one-byte key of an integer field. `number` must be below 16.
#[inline]
pub const fn int_key(number: u8) -> u8 {
    assert!(0 < number && number < 16, "the field number must be from 1 to 15 to fit a one-byte key");
    number << 3
}

/// Returns the one-byte key of a length-delimited field (bytes, string or message). `number` must be below 16.
#[inline]
pub const fn bytes_key(number: u8) -> u8 {
    int_key(number) | 2
}

/// Appends an integer field with a one-byte key. Omits a zero value, as Go does.
#[inline]
pub fn put_int_field(out: &mut impl BufMut, key: u8, value: u64) {
    if value != 0 {
        out.put_u8(key);
        put_varint(out, value);
    }
}

/// Returns the number of bytes that [`put_int_field`] appends.
#[inline]
pub const fn int_field_len(value: u64) -> usize {
    if value == 0 { 0 } else { 1 + varint_len(value) }
}

/// Field numbers of [`InternalRaftRequest`](crate::etcdserverpb::InternalRaftRequest), the payload of a log entry
/// (D-7).
#[allow(missing_docs)]
pub mod raft_request {
    pub const ID: u32 = 1;
    pub const RANGE: u32 = 3;
    pub const PUT: u32 = 4;
    pub const DELETE_RANGE: u32 = 5;
    pub const TXN: u32 = 6;
    pub const COMPACTION: u32 = 7;
    pub const LEASE_GRANT: u32 = 8;
    pub const LEASE_REVOKE: u32 = 9;
    pub const ALARM: u32 = 10;
    pub const LEASE_CHECKPOINT: u32 = 11;
    pub const HEADER: u32 = 100;
    pub const AUTH_ENABLE: u32 = 1000;
    pub const AUTH_DISABLE: u32 = 1011;
    pub const AUTHENTICATE: u32 = 1012;
    pub const AUTH_USER_ADD: u32 = 1100;
    pub const AUTH_USER_DELETE: u32 = 1101;
    pub const AUTH_USER_CHANGE_PASSWORD: u32 = 1103;
    pub const AUTH_USER_GRANT_ROLE: u32 = 1104;
    pub const AUTH_USER_REVOKE_ROLE: u32 = 1105;
    pub const AUTH_ROLE_ADD: u32 = 1200;
    pub const AUTH_ROLE_DELETE: u32 = 1201;
    pub const AUTH_ROLE_GRANT_PERMISSION: u32 = 1203;
    pub const AUTH_ROLE_REVOKE_PERMISSION: u32 = 1204;
    pub const CLUSTER_VERSION_SET: u32 = 1300;
    pub const CLUSTER_MEMBER_ATTR_SET: u32 = 1301;
    pub const DOWNGRADE_INFO_SET: u32 = 1302;
    pub const DOWNGRADE_VERSION_TEST: u32 = 9900;
    pub const FEATURE_LEVEL_SET: u32 = 20_001;
    /// A `ceterapb.Limit`. `InternalRaftRequest` has no such field, because a new one would break its literals.
    pub const LIMIT_SET: u32 = 20_002;
}

/// Returns the length of a `grpc-timeout` unit in nanoseconds, or `None` if the unit is unknown.
pub const fn grpc_unit_ns(unit: u8) -> Option<u64> {
    Some(match unit {
        b'H' => 3_600_000_000_000,
        b'M' => 60_000_000_000,
        b'S' => 1_000_000_000,
        b'm' => 1_000_000,
        b'u' => 1_000,
        b'n' => 1,
        _ => return None,
    })
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::etcdserverpb::InternalRaftRequest;
    use prost::Message as _;

    #[test]
    fn varints_of_every_width() {
        for shift in 0..64 {
            for value in [1u64 << shift, (1u64 << shift) - 1, (1u64 << shift) + 1, u64::MAX >> shift] {
                let (mut out, mut want) = (Vec::new(), Vec::new());
                put_varint(&mut out, value);
                prost::encoding::encode_varint(value, &mut want);
                assert_eq!(out, want, "{value}");
                assert_eq!(out.len(), varint_len(value), "{value}");
                let mut rest = &out[..];
                assert_eq!(take_varint(&mut rest), Some(value));
                assert!(rest.is_empty());
                assert_eq!(take_varint(&mut &out[..out.len() - 1]), None);
            }
        }
        assert_eq!(take_varint(&mut &[0xff; 12][..]), None);
    }

    #[test]
    fn int_field_len_matches_the_encoding() {
        for value in [0, 1, 127, 128, u64::MAX] {
            let mut out = Vec::new();
            put_int_field(&mut out, int_key(15), value);
            assert_eq!(out.len(), int_field_len(value), "{value}");
        }
    }

    #[test]
    fn field_numbers_match_the_generated_message() {
        macro_rules! check {
            ($($field:ident $number:ident,)+) => {$(
                let request = InternalRaftRequest { $field: Some(Default::default()), ..Default::default() };
                let key = take_varint(&mut &request.encode_to_vec()[..]);
                assert_eq!(key, Some(u64::from(raft_request::$number << 3 | 2)), stringify!($field));
            )+};
        }
        check! {
            range RANGE,
            put PUT,
            delete_range DELETE_RANGE,
            txn TXN,
            compaction COMPACTION,
            lease_grant LEASE_GRANT,
            lease_revoke LEASE_REVOKE,
            alarm ALARM,
            lease_checkpoint LEASE_CHECKPOINT,
            header HEADER,
            auth_enable AUTH_ENABLE,
            auth_disable AUTH_DISABLE,
            authenticate AUTHENTICATE,
            auth_user_add AUTH_USER_ADD,
            auth_user_delete AUTH_USER_DELETE,
            auth_user_change_password AUTH_USER_CHANGE_PASSWORD,
            auth_user_grant_role AUTH_USER_GRANT_ROLE,
            auth_user_revoke_role AUTH_USER_REVOKE_ROLE,
            auth_role_add AUTH_ROLE_ADD,
            auth_role_delete AUTH_ROLE_DELETE,
            auth_role_grant_permission AUTH_ROLE_GRANT_PERMISSION,
            auth_role_revoke_permission AUTH_ROLE_REVOKE_PERMISSION,
            cluster_version_set CLUSTER_VERSION_SET,
            cluster_member_attr_set CLUSTER_MEMBER_ATTR_SET,
            downgrade_info_set DOWNGRADE_INFO_SET,
            downgrade_version_test DOWNGRADE_VERSION_TEST,
            feature_level_set FEATURE_LEVEL_SET,
        }
        let old = InternalRaftRequest { id: 1, ..Default::default() }.encode_to_vec();
        assert_eq!(take_varint(&mut &old[..]), Some(u64::from(raft_request::ID << 3)));
    }
}
