//! Computes the fingerprints that are summed into the state hash. A sum does not depend on the order of insertions and
//! removals, so it can be maintained with one fingerprint per change.
//!
//! The fingerprints detect accidental divergence and are not cryptographic: an attacker who chooses keys can produce
//! collisions.

/// The type of the fingerprinted item. It keeps equal data of different types distinct.
#[derive(Copy, Clone)]
pub(crate) enum Kind {
    Lease = 1,
    Attachment = 2,
    Member = 3,
    RemovedMember = 4,
    Voter = 5,
    Learner = 6,
    Alarm = 7,
    ClusterVersion = 8,
    Downgrade = 9,
    FeatureLevel = 10,
    Auth = 11,
    User = 12,
    Role = 13,
    Request = 14,
    Outline = 15,
    Origin = 16,
    Migrating = 17,
    Limit = 18,
    Allowance = 19,
}

const MULTIPLY: u64 = 0x9e37_79b9_7f4a_7c15;
const FINISH: u64 = 0xd6e8_feb8_6659_fd93;

/// Returns the 64-bit fingerprint of an item that consists of numbers and bytes.
pub(crate) fn fingerprint(kind: Kind, numbers: &[u64], bytes: &[u8]) -> u64 {
    let mut state = fold(kind as u64 ^ FINISH, MULTIPLY);
    for &number in numbers {
        state = fold(state ^ number, MULTIPLY).wrapping_add(number);
    }
    let (chunks, rest) = bytes.as_chunks();
    for chunk in chunks {
        let number = u64::from_le_bytes(*chunk);
        state = fold(state ^ number, MULTIPLY).wrapping_add(number);
    }
    let mut tail = [0; 8];
    tail[..rest.len()].copy_from_slice(rest);
    state = fold(state ^ u64::from_le_bytes(tail), MULTIPLY);
    fold(state ^ bytes.len() as u64, FINISH)
}

fn fold(a: u64, b: u64) -> u64 {
    let product = u128::from(a) * u128::from(b);
    product as u64 ^ (product >> 64) as u64
}

#[cfg(test)]
mod tests {
    use super::*;
    use std::collections::BTreeSet;

    #[test]
    fn every_input_affects_the_fingerprint() {
        let mut seen = BTreeSet::new();
        for kind in [Kind::Lease, Kind::Attachment] {
            for numbers in [&[][..], &[0], &[1], &[0, 1], &[1, 0]] {
                for bytes in [&b""[..], b"\0", b"\0\0", b"a", b"b", b"12345678", b"12345678\0", b"12345679"] {
                    assert!(seen.insert(fingerprint(kind, numbers, bytes)), "{numbers:?} {bytes:?}");
                }
            }
        }
    }

    #[test]
    fn similar_inputs_have_unrelated_fingerprints() {
        let mut total = 0;
        for n in 0..1000u64 {
            total += (fingerprint(Kind::Lease, &[n], b"") ^ fingerprint(Kind::Lease, &[n + 1], b"")).count_ones();
        }
        let mean = f64::from(total) / 1000.0;
        assert!((30.0..34.0).contains(&mean), "{mean} of 64 bits differ");
    }
}
