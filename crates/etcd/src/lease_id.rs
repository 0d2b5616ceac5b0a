//! Defines the lease ID type.

use std::fmt;
use std::num::ParseIntError;
use std::str::FromStr;

/// The ID of a lease. It is displayed and parsed in hexadecimal, as in `etcdctl`.
///
/// ```
/// use cetera_etcd::LeaseId;
///
/// let id: LeaseId = "694da2071be9eeca".parse()?;
/// assert_eq!(id.to_string(), "694da2071be9eeca");
/// # Ok::<(), std::num::ParseIntError>(())
/// ```
#[derive(Copy, Clone, Debug, Default, Eq, Hash, Ord, PartialEq, PartialOrd)]
pub struct LeaseId(i64);

impl LeaseId {
    /// Creates an ID from its numeric value.
    pub const fn new(id: i64) -> LeaseId {
        LeaseId(id)
    }
    /// Returns the numeric value.
    pub const fn get(self) -> i64 {
        self.0
    }
}

impl fmt::Display for LeaseId {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        fmt::LowerHex::fmt(&self.0, f)
    }
}

impl fmt::LowerHex for LeaseId {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        fmt::LowerHex::fmt(&self.0, f)
    }
}

impl FromStr for LeaseId {
    type Err = ParseIntError;
    fn from_str(hex: &str) -> Result<LeaseId, ParseIntError> {
        Ok(LeaseId(u64::from_str_radix(hex, 16)?.cast_signed()))
    }
}

impl From<i64> for LeaseId {
    fn from(id: i64) -> LeaseId {
        LeaseId(id)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn ids_are_formatted_as_in_etcdctl() {
        assert_eq!(LeaseId::new(0x694d_a207_1be9_eeca).to_string(), "694da2071be9eeca");
        assert_eq!(format!("{:016x} {:>4}", LeaseId::new(7), LeaseId::new(7)), "0000000000000007    7");
    }

    #[test]
    fn formatted_ids_round_trip() {
        for id in [0, 7, i64::MAX, -7].map(LeaseId::new) {
            assert_eq!(id.to_string().parse(), Ok(id));
        }
        assert!("".parse::<LeaseId>().is_err() && "0x7".parse::<LeaseId>().is_err());
    }
}
